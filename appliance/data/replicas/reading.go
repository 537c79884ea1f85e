package replicas

import (
	"cmp"
	"slices"

	"posthouse/appliance/core/placement"
	"posthouse/appliance/core/setting"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// IsReadingOff keeps users from reading their replicas while their home is unreachable.
var IsReadingOff = setting.Key[bool]{Name: "outage-access", Codec: setting.Flag("off"),
	Label: setting.Label{Name: "outage access setting", Sentences: map[string]string{
		"off": "Turned off outage access", "none": "Turned on outage access"}}}

// IsReadable reports whether users may read their replicas while their home is unreachable.
func IsReadable(state *domain.Machine) bool { return IsEnabled(state) && !IsReadingOff.Get(state) }

// ReadingOffices returns the offices at which the users of home can read their replicas. Those that are most likely
// to be reachable from the Internet come first, and among equals the one that stores the replicas.
func ReadingOffices(state *domain.Machine, home mesh.NodeID) (offices []*domain.Node) {
	holder := PlacementOf(state, home).Office
	if holder == 0 || !IsReadable(state) {
		return nil
	}
	for _, office := range state.Members() {
		if office.Candidate() && office.ID != home {
			offices = append(offices, office)
		}
	}
	rank := func(office *domain.Node) int {
		isRelayServer := !placement.CanKeepCopies(state, office)
		isHolder := office.ID == holder
		return slices.Index([]bool{isRelayServer, office.MX && isHolder, office.MX, isHolder, true}, true)
	}
	slices.SortStableFunc(offices, func(a, b *domain.Node) int { return cmp.Compare(rank(a), rank(b)) })
	return offices
}
