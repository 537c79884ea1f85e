package imapd

import (
	"net"
	"net/netip"
	"sync"
)

// limits counts connections.
type limits struct {
	mu      sync.Mutex
	waiting map[netip.Addr]int // not logged in
	users   map[string]int
}

func (l *limits) init() {
	l.waiting, l.users = map[netip.Addr]int{}, map[string]int{}
}

// addressOf returns the peer's address.
func addressOf(c net.Conn) netip.Addr {
	ap, _ := netip.ParseAddrPort(c.RemoteAddr().String())
	return ap.Addr().Unmap().WithZone("")
}

// networkOf returns the address under which a client is counted. For IPv6 this is its /64, because one
// customer controls the whole prefix.
func networkOf(a netip.Addr) netip.Addr {
	if a.Is6() && !a.IsLoopback() {
		if p, err := a.Prefix(64); err == nil {
			return p.Addr()
		}
	}
	return a
}

// arrive counts a connection that is not logged in; false means too many.
func (l *limits) arrive(a netip.Addr, most int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.waiting[a] >= most && !a.IsLoopback() && a.IsValid() {
		return false
	}
	l.waiting[a]++
	return true
}

// depart reverses arrive, when the connection has ended or logged in.
func (l *limits) depart(a netip.Addr) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.waiting[a]--; l.waiting[a] <= 0 {
		delete(l.waiting, a)
	}
}

// login counts a connection of a user; false means too many.
func (l *limits) login(user string, most int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.users[user] >= most {
		return false
	}
	l.users[user]++
	return true
}

// logout reverses login.
func (l *limits) logout(user string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.users[user]--; l.users[user] <= 0 {
		delete(l.users, user)
	}
}
