package link

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"posthouse/mesh"
)

// Two nodes behind routers that admit only replies can connect by dialing each other's public address at about the same
// time (hole punching). A router may choose any public port, which only connected nodes can see. A node that cannot
// reach a peer therefore asks a neighbor of both to send each the other's address.

const (
	// introduceAgain is the delay after the first introduction. It doubles with each further one, introduceDoublings
	// times (to 11 minutes), because introductions cannot help with a router that uses a different port for each
	// destination.
	introduceAgain     = 5 * time.Second
	introduceDoublings = 7
	// seenFor is how long an address is dialed after a neighbor has reported it.
	seenFor = 10 * time.Second
)

// carrierNAT is the shared address space of carrier-grade NAT (RFC 6598).
var carrierNAT = netip.MustParsePrefix("100.64.0.0/10")

// isPublic reports whether an address means the same to every node, so that it may be passed to others and dialed on
// their advice.
func isPublic(at netip.AddrPort) bool {
	a := at.Addr()
	return at.Port() != 0 && a.Zone() == "" && !a.Is4In6() && a.IsGlobalUnicast() && !a.IsPrivate() && !carrierNAT.Contains(a)
}

// seekIntroduction asks a neighbor to introduce this node and p, if p is not connected over UDP and the back-off has elapsed.
func (e *Endpoint) seekIntroduction(ctx context.Context, p *peer) {
	e.mu.Lock()
	due := !p.isOnUDP() && !p.removed &&
		(p.introductions == 0 || time.Since(p.introducedAt) >= introduceAgain<<min(p.introductions-1, introduceDoublings))
	if due {
		p.introductions, p.introducedAt = p.introductions+1, time.Now()
	}
	e.mu.Unlock()
	if !due {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, e.cfg.HandshakeTimeout)
	defer cancel()
	for _, m := range e.routesTo(ctx, p.id) {
		e.mu.Lock()
		s := m.current(Control)
		e.mu.Unlock()
		if s != nil && s.request(ctx, header{kind: kindIntroduce, class: Control, node: p.id}) == nil {
			return
		}
	}
}

// introduce handles kindIntroduce. If this node is connected to both the requester and node id at public addresses, it
// sends each of them the other's address.
func (e *Endpoint) introduce(ctx context.Context, c *Conn, id mesh.NodeID) {
	e.mu.Lock()
	var other *session
	if p := e.peers[id]; p != nil && p != c.peer {
		other = p.current(Control)
	}
	e.mu.Unlock()
	if other == nil || !isPublic(other.addr()) || !isPublic(c.s.addr()) {
		c.reset(streamNoRoute)
		return
	}
	ctx, cancel := context.WithTimeout(ctx, e.cfg.HandshakeTimeout)
	defer cancel()
	var both sync.WaitGroup
	tell := func(to, about *session) {
		both.Go(func() {
			stream, err := to.openStream(ctx, header{kind: kindSeenAt, class: Control, node: about.peer.id, name: about.addr().String()})
			if err == nil {
				stream.Close()
			}
		})
	}
	tell(c.s, other)
	tell(other, c.s)
	both.Wait()
	c.Close()
}

// seenAt handles kindSeenAt by dialing the reported address, while the other node does the same. For the back-off, it
// counts as an introduction that this node requested.
func (e *Endpoint) seenAt(c *Conn, h header) {
	defer c.Close()
	at, err := netip.ParseAddrPort(h.name)
	if err != nil {
		return // already validated by readHeader
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	p := e.peers[h.node]
	if p == nil || p.isOnUDP() || time.Since(p.seenAt) < hintGap {
		return
	}
	now := time.Now()
	if now.Sub(p.introducedAt) >= introduceAgain {
		p.introductions, p.introducedAt = p.introductions+1, now
	}
	p.seen, p.seenAt = at, now
	p.kick(0)
	if s := p.current(Control); s != nil {
		s.requestCheck()
	}
}

// toDial returns the candidates, preceded by the address that a neighbor has just reported, if any.
func (p *peer) toDial() []netip.AddrPort {
	all := p.candidates()
	if time.Since(p.seenAt) >= seenFor {
		return all
	}
	return slices.Insert(slices.DeleteFunc(all, func(a netip.AddrPort) bool { return a == p.seen }), 0, p.seen)
}
