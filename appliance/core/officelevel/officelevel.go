// Package officelevel keeps a feature from being turned on while an office would not enforce it.
// Each feature names the domain.Level that it needs, and calls Require before it changes a setting. The gate goes once
// domain.MinLevel has reached that level.
package officelevel

import (
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh/domain"
)

// UpdateCommand updates an office that is below domain.MinLevel. The package refuses to replace such a version while it runs.
const UpdateCommand = "apt-get update && systemctl stop posthouse && apt-get install posthouse; systemctl start posthouse"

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
