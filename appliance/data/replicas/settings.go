// Package replicas defines the settings and states of replication, which several features read. Package
// replicator sends and stores replicas, and package failover has the administrator's operations.
package replicas

import (
	"strings"

	"posthouse/appliance/core/placement"
	"posthouse/appliance/core/setting"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

var (
	// EnabledKey is "on" while replicas are on.
	EnabledKey = setting.Key[string]{Name: "replicas", Codec: setting.Text,
		Label: setting.Label{Name: "replicas", Sentences: map[string]string{"on": "Turned on replicas", "none": "Turned off replicas"}}}
	// placements holds the ID of the office that stores a machine's replicas, followed by " chosen" if an administrator chose it.
	placements = setting.Key[string]{Name: "replica.", Codec: setting.Text, Owner: setting.Machine, IsReserved: true,
		Label: setting.Label{Name: "replica placement", IsSecondary: true, Show: setting.FirstWord}}
)

// Declared lists what the package stores in the domain state.
var Declared = setting.Declare(EnabledKey, IsReadingOff, placements, lostOffices)

// IsEnabled reports whether replicas are on.
func IsEnabled(state *domain.Machine) bool { return EnabledKey.Get(state) == "on" }

// Placement says where the replicas of an office's mailboxes are stored.
type Placement struct {
	// Office stores the replicas. It is zero if no office does.
	Office mesh.NodeID
	// IsChosen reports that an administrator chose Office, as opposed to automatic placement.
	IsChosen bool
}

// PlacementKey returns the key of an office's Placement in the company's settings.
func PlacementKey(home mesh.NodeID) setting.Key[string] { return placements.For(home.String()) }

// Value returns the form in which p is stored under PlacementKey. It is "" if there is no office.
func (p Placement) Value() string {
	switch {
	case p.Office == 0:
		return ""
	case p.IsChosen:
		return p.Office.String() + " chosen"
	}
	return p.Office.String()
}

// PlacementOf returns where the replicas of an office (home) are stored, according to the company's
// settings. It returns the zero value unless the setting names a different office that can become the
// master. Offices that cannot become the master are less trusted, and never receive a replica.
func PlacementOf(state *domain.Machine, home mesh.NodeID) Placement {
	id, mark, _ := strings.Cut(PlacementKey(home).Get(state), " ")
	for _, x := range state.Members() {
		if x.ID.String() == id && x.ID != home && placement.CanKeepCopies(state, x) {
			return Placement{Office: x.ID, IsChosen: mark == "chosen"}
		}
	}
	return Placement{}
}

// StoredAt returns the current and former offices whose replicas an office stores.
func StoredAt(state *domain.Machine, office mesh.NodeID) (of []*domain.Node) {
	if !IsEnabled(state) {
		return nil
	}
	for _, x := range state.Nodes() {
		if PlacementOf(state, x.ID).Office == office {
			of = append(of, x)
		}
	}
	return of
}
