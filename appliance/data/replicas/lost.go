package replicas

import (
	"posthouse/appliance/core/setting"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// lostOffices is "yes" from an office's failover until the master reaches that office again.
var lostOffices = setting.Key[string]{Name: "replica.lost.", Codec: setting.Text, Owner: setting.Machine, IsReserved: true,
	Label: setting.Label{Name: "failover status", IsSecondary: true}}

// LostKey returns the setting that marks an office as lost.
func LostKey(office mesh.NodeID) setting.Key[string] { return lostOffices.For(office.String()) }

// IsLost reports whether an office was failed over and has not returned.
func IsLost(state *domain.Machine, office mesh.NodeID) bool {
	return LostKey(office).Get(state) != ""
}
