package placement

import (
	"posthouse/appliance/core/setting"
	"posthouse/mesh/domain"
)

// MeteredLine is set for an office whose line is billed by volume. Package membership declares and writes it.
var MeteredLine = setting.Key[bool]{Name: "metered.", Codec: setting.Flag("yes"), Owner: setting.Office,
	Label: setting.Label{Name: "metered line"}}

// IsMetered reports whether an office saves traffic, at the cost of a slower detection of outages and older backups. Only a
// branch-only office can.
func IsMetered(state *domain.Machine, x *domain.Node) bool {
	return !x.Candidate() && MeteredLine.For(x.ID.String()).Get(state)
}
