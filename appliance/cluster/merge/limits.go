package merge

import (
	"fmt"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh/domain"
)

// roomConflicts returns a sentence for each of the company's domain.Limits that the manifest would exceed. The joining
// server's own limits may be higher or lower.
func roomConflicts(state *domain.Machine, m *Manifest) (conflicts []string) {
	limits := state.Limits()
	// The record, the office's display name, and for each domain its DKIM keys and its routing of unknown addresses.
	values := state.ValueCount() + 2 + 2*len(m.Domains) + len(m.Values)
	for _, g := range m.Groups {
		if g.IsDynamic {
			values++
		}
	}
	if values > limits.Values {
		conflicts = append(conflicts, fmt.Sprintf("The company would exceed the limit of %d settings.", limits.Values))
	}
	for _, u := range m.Users {
		if len(u.Attributes) > limits.Attributes {
			conflicts = append(conflicts, fmt.Sprintf("A user can have at most %d attributes.", limits.Attributes))
			break
		}
	}
	return conflicts
}

// levelConflicts returns a sentence if the company could not admit a server with the given domain.Level.
func levelConflicts(name string, level uint32) []string {
	if err := domain.CheckJoinLevel(name, level); err != nil {
		return []string{apitypes.FormatSentence(err.Error())}
	}
	return nil
}
