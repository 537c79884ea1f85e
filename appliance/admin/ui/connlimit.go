package ui

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"
)

// Connection limits. At a limit, a new connection replaces one that has no request in progress. Idle clients therefore cannot
// lock others out, and clients reconnect by themselves.
const (
	// strangersPerAddr limits the unauthenticated connections from one address, except a proxy's (see isProxy). An address
	// can be that of a whole office.
	strangersPerAddr = 50
	maxConns         = 2000 // in total
)

// door counts the connections of the HTTPS port.
type door struct {
	mu        sync.Mutex
	inside    map[*visitor]struct{}
	strangers map[netip.Addr]int
}

// LimitListener wraps l to limit the number of open connections, in total and for each client
// address. Pass it the plain listener, before TLS is added. The http.Server must also use the
// ConnContext and ConnState hooks.
func (s *Server) LimitListener(l net.Listener) net.Listener { return &limited{l, &s.door} }

type limited struct {
	net.Listener
	d *door
}

// Accept implements net.Listener: it returns the next connection that is within the connection
// limits, and closes those that exceed them.
func (l *limited) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if v := l.d.enter(c); v != nil {
			return v, nil
		}
		c.Close()
	}
}

// visitor is a counted connection.
type visitor struct {
	net.Conn
	d    *door
	addr netip.Addr

	// Guarded by door.mu.
	stranger, gone bool
	busy           bool      // a request is in progress
	since          time.Time // when it became idle; meaningless while it is busy
}

// isProxy reports whether the connection may serve many users: it comes from a listed HTTP proxy or from this machine.
func (v *visitor) isProxy() bool { return v.addr.IsUnspecified() || v.addr.IsLoopback() }

func (d *door) enter(c net.Conn) *visitor {
	v := &visitor{Conn: c, d: d, addr: addrOf(c.RemoteAddr().String()), stranger: true, since: time.Now()}
	if v.addr.Is6() && !v.addr.IsLoopback() {
		p, _ := v.addr.Prefix(64) // one customer's network
		v.addr = p.Addr()
	}
	gone, in := d.take(v)
	if gone != nil {
		gone.Conn.Close()
	}
	if !in {
		return nil
	}
	return v
}

// take counts a new connection, if the limits allow it, and returns the connection that it replaces, if any.
func (d *door) take(v *visitor) (out *visitor, in bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	full := true
	switch {
	case d.strangers[v.addr] >= strangersPerAddr && !v.isProxy():
		out = d.waits(func(x *visitor) bool { return x.stranger && x.addr == v.addr })
	case len(d.inside) >= maxConns:
		out = d.waits(func(*visitor) bool { return true })
	default:
		full = false
	}
	if out != nil {
		out.leave()
	} else if full {
		return nil, false
	}
	if d.strangers == nil {
		d.strangers, d.inside = map[netip.Addr]int{}, map[*visitor]struct{}{}
	}
	d.inside[v] = struct{}{}
	d.strangers[v.addr]++
	return out, true
}

// waits selects the idle connection to close among those that may accepts, or returns nil if all are busy. It prefers
// unauthenticated ones, then the address that has the most of them, then the longest idle time.
func (d *door) waits(may func(*visitor) bool) (out *visitor) {
	crowd := func(v *visitor) int {
		if !v.stranger || v.isProxy() {
			return 0
		}
		return d.strangers[v.addr]
	}
	for v := range d.inside {
		if v.busy || !may(v) {
			continue
		}
		if out == nil || cmp.Or(cmp.Compare(crowd(v), crowd(out)), out.since.Compare(v.since)) > 0 {
			out = v
		}
	}
	return out
}

// known marks the connection as authenticated.
func (v *visitor) known() {
	v.d.mu.Lock()
	defer v.d.mu.Unlock()
	v.noStranger()
}

func (v *visitor) noStranger() {
	if !v.stranger {
		return
	}
	v.stranger = false
	if v.d.strangers[v.addr]--; v.d.strangers[v.addr] <= 0 {
		delete(v.d.strangers, v.addr)
	}
}

// Close implements net.Conn: it closes the connection and stops counting it against the connection limits.
func (v *visitor) Close() error {
	v.d.mu.Lock()
	v.leave()
	v.d.mu.Unlock()
	return v.Conn.Close()
}

func (v *visitor) leave() {
	if !v.gone {
		v.gone = true
		delete(v.d.inside, v)
		v.noStranger()
	}
}

type visitorKey struct{}

// ConnContext is the http.Server hook that stores the connection in the context of its requests.
func (s *Server) ConnContext(ctx context.Context, c net.Conn) context.Context {
	if v := visitorOf(c); v != nil {
		return context.WithValue(ctx, visitorKey{}, v)
	}
	return ctx
}

func visitorOf(c net.Conn) *visitor {
	if t, ok := c.(interface{ NetConn() net.Conn }); ok { // TLS
		c = t.NetConn()
	}
	v, _ := c.(*visitor)
	return v
}

// ConnState is the http.Server hook that tracks which connections are idle.
func (s *Server) ConnState(c net.Conn, state http.ConnState) {
	v := visitorOf(c)
	if v == nil || state != http.StateActive && state != http.StateIdle {
		return
	}
	s.door.mu.Lock()
	defer s.door.mu.Unlock()
	v.busy, v.since = state == http.StateActive, time.Now()
}

// MarkAuthenticated records that the request's connection belongs to a signed-in user. Such
// connections are exempt from the per-address limit.
func MarkAuthenticated(r *http.Request) {
	if v, ok := r.Context().Value(visitorKey{}).(*visitor); ok {
		v.known()
	}
}
