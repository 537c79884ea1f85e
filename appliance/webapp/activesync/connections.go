package activesync

import (
	"context"
	"net/http"

	"posthouse/appliance/monitor/connections"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/portal"
)

// Connections lists an office's open connections; see connections.Registry.
type Connections interface {
	// Add registers a connection and the function that ends it, until remove is called.
	Add(c connections.Connection, disconnect func()) (remove func())
}

// trackConnection lists the request as an open connection until done is called. Disconnecting it cancels r.ctx.
func (r *request) trackConnection(authenticated *http.Request) (done func()) {
	ctx, disconnect := context.WithCancel(r.ctx)
	r.ctx = ctx

	remove := r.d.Connections.Add(connections.Connection{
		Protocol: string(signin.ActiveSync),
		User:     r.who.ID,
		Client:   portal.ClientAddr(authenticated),
	}, disconnect)

	return func() {
		remove()
		disconnect()
	}
}
