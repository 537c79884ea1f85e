// Package officelevel keeps a feature from being turned on while an office would not enforce it.
// Each feature names the domain.Level that it needs, and calls Require before it changes a setting. A feature that runs
// out of room in the settings or an account calls SuggestFinalizing.
package officelevel

import (
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh/domain"
)

// Require returns an error with the given code that names the offices whose domain.Level is below
// minimum, or nil if there are none.
func Require(offices []*domain.Node, minimum uint32, code string) error {
	var older []string
	for _, office := range offices {
		if office.Level < minimum {
			older = append(older, office.Name)
		}
	}
	if len(older) == 0 {
		return nil
	}
	return apitypes.Errorf(apitypes.Conflict, code, "This feature requires the current version of Posthouse at every office. Update %s first.",
		strings.Join(older, ", "))
}
