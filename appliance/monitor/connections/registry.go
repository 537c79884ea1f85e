// Package connections lists the open client connections of all offices and disconnects them on request.
// Each listener adds its sessions to the office's Registry. The package does not decide whether a session
// may continue; that is the job of security/signin.
package connections

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/security/signin"
	"posthouse/mesh"
)

// Connection describes an open client session. Only the office that serves the session registers it,
// so a session that is proxied through another office is not listed twice.
type Connection struct {
	// Protocol is the protocol of the session: a signin.Protocol value or IncomingSMTP.
	Protocol string
	// User is the ID of the signed-in user, or zero for a client that does not sign in.
	User mesh.ID
	// Client is the IP address of the original client, even if another office proxies the session.
	Client netip.Addr
	// Via is the office that proxies the session, or 0.
	Via mesh.NodeID
	// Folder returns the name of the open folder, or "". It is nil for protocols without folders.
	Folder func() string
}

// IncomingSMTP is the Protocol of connections to port 25.
const IncomingSMTP = "smtp"

// Protocols returns the values of Connection.Protocol.
func Protocols() []string {
	return append(signin.ProtocolNamesWhere(signin.Protocol.HasConnections), IncomingSMTP)
}

// Registry holds the open connections of one office. The zero value is ready to use.
type Registry struct {
	mu     sync.Mutex
	lastID uint64
	open   map[uint64]entry
}

type entry struct {
	Connection
	id         uint64
	opened     time.Time // monotonic
	disconnect func()
}

// Add registers a connection until remove is called. disconnect must end the session without
// blocking. The Registry may call disconnect from any goroutine, more than once, and shortly after
// remove.
func (r *Registry) Add(c Connection, disconnect func()) (remove func()) {
	opened := time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.open == nil {
		r.open = map[uint64]entry{}
	}
	r.lastID++
	id := r.lastID
	r.open[id] = entry{c, id, opened, disconnect}
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.open, id)
	}
}

// entries returns a copy of the open connections, oldest first.
func (r *Registry) entries() []entry {
	r.mu.Lock()
	all := slices.Collect(maps.Values(r.open))
	r.mu.Unlock()
	slices.SortFunc(all, func(a, b entry) int { return cmp.Compare(a.id, b.id) })
	return all
}

// Tracker returns a function with which a protocol server registers the connection c without having to
// import this package. The function's argument and result are those of Add.
func (r *Registry) Tracker(c Connection) func(disconnect func()) (remove func()) {
	return func(disconnect func()) func() { return r.Add(c, disconnect) }
}

// IMAPTracker is Tracker for an IMAP session.
func (r *Registry) IMAPTracker(user mesh.ID, client netip.Addr, via mesh.NodeID) func(folder func() string, disconnect func()) func() {
	return func(folder func() string, disconnect func()) func() {
		return r.Add(Connection{Protocol: string(signin.IMAP), User: user, Client: client, Via: via, Folder: folder}, disconnect)
	}
}

// AddWebStream is Add for an event stream of the webmail.
func (r *Registry) AddWebStream(user mesh.ID, client netip.Addr, disconnect func()) (remove func()) {
	return r.Add(Connection{Protocol: string(signin.Web), User: user, Client: client}, disconnect)
}
