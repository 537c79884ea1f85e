package activesync

import (
	"context"
	"net/http"
	"net/netip"

	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/portal"
	"posthouse/mesh"
)

// Tracker returns the function that adds a session to the list of open connections; see connections.Registry.Tracker.
type Tracker func(p signin.Protocol, user mesh.ID, client netip.Addr, via mesh.NodeID) func(disconnect func()) (remove func())

// trackConnection lists the request as an open connection until done is called. Disconnecting it cancels r.ctx.
func (r *request) trackConnection(authenticated *http.Request) (done func()) {
	ctx, disconnect := context.WithCancel(r.ctx)
	r.ctx = ctx

	add := r.d.Track(signin.ActiveSync, r.who.ID, portal.ClientAddr(authenticated), 0)
	remove := add(disconnect)

	return func() {
		remove()
		disconnect()
	}
}
