// Package repair hides random packet loss from QUIC, whose congestion control would take it for a full line. It watches the
// packets of a UDP socket without changing them. While a path loses packets often and has no queue, it adds parity packets,
// from which the receiver rebuilds the lost ones.
//
// It has no goroutines or timers and authenticates nothing: QUIC verifies a rebuilt packet like any other. DESIGN.md has
// the rules and the wire format.
package repair

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/klauspost/reedsolomon"
	"github.com/quic-go/quic-go"
)

const (
	// minRoundTrip excludes local networks, where QUIC recovers quickly by itself and copying each packet would cost speed.
	minRoundTrip = 10 * time.Millisecond
	// refreshEvery is how soon a connection's new address is noticed.
	refreshEvery = time.Second
	// handshakeBytes is enough for a handshake and a hello, or for the first request, beside the small packets of other connections.
	handshakeBytes = 12_000
	// After Add, the peer still confirms parts of the handshake for firstRoundTrips, and parity after a loss would be too late.
	firstRoundTrips = 2
)

// Connection is the part of a QUIC connection that a Layer reads. Its methods must not block.
type Connection interface {
	RemoteAddr() net.Addr
	ConnectionStats() quic.ConnectionStats
}

// Layer repairs the paths of one socket. It is safe for concurrent use.
type Layer struct {
	code reedsolomon.Encoder

	mu          sync.Mutex
	connections []*watched
	paths       map[netip.AddrPort]*path
	refreshedAt time.Time
	duplicates  map[netip.AddrPort]*allowance
}

// New returns a Layer without connections.
func New() (*Layer, error) {
	code, err := reedsolomon.New(groupPackets, groupParity,
		reedsolomon.WithCauchyMatrix(), reedsolomon.WithMaxGoroutines(1), reedsolomon.WithInversionCache(false))
	if err != nil {
		return nil, fmt.Errorf("set up packet repair: %w", err)
	}
	return &Layer{code: code, duplicates: map[netip.AddrPort]*allowance{}}, nil
}

// Add repairs the path of a connection until remove is called. The other end must have agreed to do the same.
func (l *Layer) Add(c Connection) (remove func()) {
	w := &watched{Connection: c}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.connections = append(l.connections, w)
	l.refresh()

	addr := addrPort(c.RemoteAddr())
	if p := l.paths[addr]; p != nil {
		p.packets = 0
		p.lost = 0
	}
	if l.duplicates[addr] != nil {
		l.duplicates[addr] = &allowance{handshakeBytes, time.Now().Add(firstRoundTrips * c.ConnectionStats().MinRTT)}
	}
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.connections = slices.DeleteFunc(l.connections, func(other *watched) bool { return other == w })
		l.refresh()
	}
}

// allowance limits the packets that are sent twice.
type allowance struct {
	bytes int
	until time.Time
}

// ProtectHandshake sends the next few packets to an address twice, and the first ones after Add if that is called within the timeout.
// QUIC never undoes a cut for a loss in the handshake, and parity covers no packet before Add, so such a connection would begin
// without slow start.
func (l *Layer) ProtectHandshake(to net.Addr, timeout time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.duplicates[addrPort(to)] = &allowance{handshakeBytes, time.Now().Add(timeout)}
	l.refresh()
}

// duplicate returns copies of the packets that ProtectHandshake covers. The caller holds l.mu.
func (l *Layer) duplicate(now time.Time, to netip.AddrPort, run []byte, segment int) (copies [][]byte) {
	left := l.duplicates[to]
	if left == nil || now.After(left.until) {
		return nil
	}

	for packet := range slices.Chunk(run, segment) {
		if left.bytes < len(packet) {
			break
		}
		left.bytes -= len(packet)
		copies = append(copies, slices.Clone(packet))
	}
	return copies
}

// refresh assigns the connections to paths by their current addresses. The caller holds l.mu.
func (l *Layer) refresh() {
	now := time.Now()
	maps.DeleteFunc(l.duplicates, func(_ netip.AddrPort, a *allowance) bool { return now.After(a.until) })

	paths := map[netip.AddrPort]*path{}
	pathTo := func(addr netip.AddrPort) *path {
		if paths[addr] == nil {
			paths[addr] = cmp.Or(l.paths[addr], &path{code: l.code})
			paths[addr].connections = nil
		}
		return paths[addr]
	}
	for addr := range l.duplicates {
		pathTo(addr) // the peer may call Add first, and its parity is useless without the packets that it has sent since
	}
	for _, w := range l.connections {
		addr := addrPort(w.RemoteAddr())
		if !addr.IsValid() || w.ConnectionStats().MinRTT < minRoundTrip {
			continue
		}
		p := pathTo(addr)
		p.connections = append(p.connections, w)
	}
	l.paths = paths
	l.refreshedAt = now
}

// addrPort returns the zero value unless addr is a UDP address.
func addrPort(addr net.Addr) netip.AddrPort {
	udp, ok := addr.(*net.UDPAddr)
	if !ok {
		return netip.AddrPort{}
	}
	at := udp.AddrPort()
	return netip.AddrPortFrom(at.Addr().Unmap(), at.Port())
}

// Sending records a run of packets, each but the last of segment bytes. It returns the packets to send before them: the run may
// confirm the acknowledgment that revealed a loss, after which the peer ignores the lost packet (RFC 9000 section 13.2.4).
func (l *Layer) Sending(to net.Addr, run []byte, segment int) (extra [][]byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if now.Sub(l.refreshedAt) > refreshEvery {
		l.refresh()
	}
	if segment == 0 {
		return nil
	}
	addr := addrPort(to)
	extra = l.duplicate(now, addr, run, segment)
	p := l.paths[addr]
	if p == nil || len(p.connections) == 0 {
		return extra
	}

	extra = append(extra, p.extraPackets(now, (len(run)+segment-1)/segment)...)
	for packet := range slices.Chunk(run, segment) {
		p.sent.add(packet, now)
		p.packets++
	}
	p.noteSent(int64(len(run)))
	return extra
}

// Received records a packet, and returns the lost packets that it has made it possible to rebuild. The caller passes all of
// them to QUIC, which ignores the packets of this package.
func (l *Layer) Received(from net.Addr, packet []byte) (rebuilt [][]byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.paths[addrPort(from)]
	if p == nil || len(packet) == 0 {
		return nil
	}
	switch packet[0] {
	case kindParity:
		return p.receiveParity(packet)
	case kindReport:
		p.receiveReport(packet)
	default:
		p.received.add(packet, time.Time{})
		p.classifyLoss(time.Now())
	}
	return nil
}
