// Package internet tells which offices have an Internet connection. An office without one makes its users' web requests
// through another office, as it does for mail.
package internet

import "posthouse/mesh"

// IsOffline reports whether the office with the given view is known to have no Internet connection.
func IsOffline(v *mesh.View) bool {
	m, _ := v.Member(v.Self)
	return m.Offline
}

// OtherOffices returns the other offices that are in service and have an Internet connection.
func OtherOffices(v *mesh.View) (online []mesh.NodeID) {
	for _, m := range v.Members {
		if m.ID != v.Self && m.State == mesh.Serving && !m.Offline {
			online = append(online, m.ID)
		}
	}
	return online
}
