package appliance

import (
	"net/http"

	"posthouse/appliance/webapp/unsubscribe"
	"posthouse/mesh"
)

func newUnsubscribe(n *Node) *unsubscribe.Service {
	return unsubscribe.New(unsubscribe.Deps{
		Transport: n.env.WebTransport(), LookupTXT: n.env.Resolver.LookupTXT, IsOffline: n.isOffline, OnlineOffices: n.onlineOffices,
		OfficeTransport: func(office mesh.NodeID, user string) http.RoundTripper { return n.userData.Transport(office, user) },
		Log:             n.logger("unsubscribe"),
	})
}

// isOffline reports whether this office is known to have no Internet connection.
func (n *Node) isOffline() bool {
	m, _ := n.peers.View.Load().Member(n.id)
	return m.Offline
}

// onlineOffices returns the other offices that are reachable and have an Internet connection.
func (n *Node) onlineOffices() (online []mesh.NodeID) {
	for _, m := range n.peers.View.Load().Members {
		if m.ID != n.id && m.State == mesh.Serving && !m.Offline {
			online = append(online, m.ID)
		}
	}
	return online
}
