package simtest

import (
	"net"
	"net/netip"
	"time"

	"github.com/quic-go/quic-go/testutils/simnet"
)

// router is a NAT router in front of an office. Other nodes see its address and port.
type router struct {
	outer    netip.AddrPort
	forwards bool                       // forwards all packets for outer to the office; otherwise only replies
	called   map[[2]netip.AddrPort]bool // source and destination of the packets sent since outer was assigned
}

// outside returns the public address of one of the office's ports. Only the mesh port's number can be translated.
func (r *router) outside(port uint16) netip.AddrPort {
	if port == meshPort {
		return r.outer
	}
	return netip.AddrPortFrom(r.outer.Addr(), port)
}

const meshPort = 44337

// Behind puts an office behind a router, or gives its router a new address and port. The DNS follows immediately. If
// forwards is true, any node can reach the office; otherwise only those that it has contacted can, as with
// carrier-grade NAT. The office advertises no address, as in the installed configuration. Line qualities and uplinks do
// not apply to it.
func (w *World) Behind(office, outer string, forwards bool) {
	w.tb.Helper()
	o := w.Office(office)
	if !o.Up() {
		c := *o.cfg
		c.Listen.Mesh, c.Advertise = ":44337", nil
		o.cfg = &c
	}
	w.note("%s has the public address %s", office, outer)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.renumbered = time.Now()
	w.routers[o.Addr] = &router{outer: netip.MustParseAddrPort(outer), forwards: forwards, called: map[[2]netip.AddrPort]bool{}}
}

// Renumber gives an office's router a new public address and port, as Behind does.
func (w *World) Renumber(office, outer string) {
	w.tb.Helper()
	w.mu.Lock()
	r := w.routers[w.Office(office).Addr]
	w.mu.Unlock()
	w.Behind(office, outer, r != nil && r.forwards)
}

// seenAt returns the address at which other nodes reach an office's mesh port.
func (w *World) seenAt(o *Office) netip.AddrPort {
	w.mu.Lock()
	defer w.mu.Unlock()
	if r := w.routers[o.Addr]; r != nil {
		return r.outer
	}
	return netip.AddrPortFrom(o.Addr, meshPort)
}

// forwarded returns the real destination of a TCP connection, and false if a router drops it.
func (w *World) forwarded(to netip.AddrPort) (netip.AddrPort, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for inner, r := range w.routers {
		if r.outer.Addr() == to.Addr() {
			return netip.AddrPortFrom(inner, to.Port()), r.forwards
		}
	}
	return to, true
}

// translate applies NAT to a packet. It returns false if a router drops the packet.
func (w *World) translate(p *simnet.Packet) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	to := p.To.(*net.UDPAddr).AddrPort()
	to = netip.AddrPortFrom(to.Addr().Unmap(), to.Port())
	if r := w.routers[udpAddr(p.From)]; r != nil {
		from := r.outside(p.From.(*net.UDPAddr).AddrPort().Port())
		r.called[[2]netip.AddrPort{from, to}] = true
		p.From = net.UDPAddrFromAddrPort(from)
	}
	if w.routers[to.Addr()] != nil {
		return false // a private address is not routable from outside
	}
	for inner, r := range w.routers {
		if r.outer.Addr() != to.Addr() {
			continue
		}
		from := p.From.(*net.UDPAddr).AddrPort()
		port := to.Port()
		if to == r.outer {
			port = meshPort
		}
		p.To = net.UDPAddrFromAddrPort(netip.AddrPortFrom(inner, port))
		return r.forwards && to == r.outer || r.called[[2]netip.AddrPort{to, netip.AddrPortFrom(from.Addr().Unmap(), from.Port())}]
	}
	return true
}
