// Package internet tells which offices have an Internet connection. An office without one makes its users' web requests
// through a master candidate.
package internet

import (
	"posthouse/appliance/core/part"
	"posthouse/mesh"
)

// IsOffline reports whether the office with the given view is known to have no Internet connection.
func IsOffline(v *mesh.View) bool {
	m, _ := v.Member(v.Self)
	return m.Offline
}

// OtherCandidates returns the other master candidates that are in service and have an Internet connection. A branch-only
// office may be stolen, so it must neither learn the private URLs of other offices' users nor supply the responses.
func OtherCandidates(offices part.Offices) (online []mesh.NodeID) {
	v := offices.View()
	for _, m := range v.Members {
		isOnline := m.State == mesh.Serving && !m.Offline
		if m.ID != v.Self && isOnline && offices.IsCandidate(m.ID) {
			online = append(online, m.ID)
		}
	}
	return online
}
