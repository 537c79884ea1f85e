package link

import (
	"cmp"
	"net"
	"time"

	"github.com/quic-go/quic-go"

	"posthouse/transport/link/repair"
)

// A handshake takes five full-size packets, and an unanswered one ten. QUIC's congestion control does not limit them,
// because each belongs to a new connection. On a narrow line, this node therefore spaces its handshakes.
const (
	// A line counts as narrow from minHandshakeCost, which is about 500 kbit/s. maxHandshakeCost is about 50 kbit/s.
	minHandshakeCost = 100 * time.Millisecond
	maxHandshakeCost = time.Second
	// The pacer treats a path as narrow from narrowPathCost. That is lower, because only one direction may be slow.
	narrowPathCost = 50 * time.Millisecond
	// wideRate, in bytes per second, is twice the rate of such a path.
	wideRate = 250_000
	// handshakePackets converts the cost of a handshake to that of one full-size packet.
	handshakePackets = 5
	// roundCosts is the pause per unreachable peer, in handshakes. It leaves most of the line for other traffic.
	roundCosts = 8
)

// pathTimes holds the shortest times that were measured to a peer, or 0. They may be of different connections, because
// the queue that a handshake causes also lengthens its round trips. Endpoint.mu guards it.
type pathTimes struct {
	dialed, accepted, rtt time.Duration
	// fullRTT is the round trip of this node's full-size packets in the latest handshake, or 0. A narrow line lengthens
	// both it and the handshake, whereas a lost packet lengthens only the handshake.
	fullRTT time.Duration
}

// isWide reports whether this node's packets of a handshake cost less than limit, given the round trip of small packets.
// An unmeasured path may be narrow. So may one whose round trips exceed those of a handshake, because they have all waited in a queue.
func (t *pathTimes) isWide(rtt, limit time.Duration) bool {
	isHandshakeFast := t.dialed > 0 && (t.dialed-rtt).Abs() < limit
	hasSmallSample := rtt < t.fullRTT // the first round trips of an accepted connection are all those of its handshake
	return isHandshakeFast || hasSmallSample && t.fullRTT-rtt < limit/handshakePackets
}

// handshake prefers the time of a dialed handshake. That of an accepted one omits the first packet, so it cannot prove that a path is wide.
func (t *pathTimes) handshake() time.Duration { return cmp.Or(t.dialed, t.accepted) }

// observeHandshake records how long a connection's handshake took. Both ends do so, because a node whose dials
// yield to the peer's may never complete one of its own.
func (e *Endpoint) observeHandshake(conn *quic.Conn, took time.Duration, isDialer bool) {
	p, err := e.peerOf(conn)
	if err != nil {
		return // the hello fails with the same error
	}

	e.mu.Lock()
	defer e.mu.Unlock()
	shortest := &p.times.accepted
	if isDialer {
		shortest = &p.times.dialed
	}
	*shortest = min(took, cmp.Or(*shortest, took))
	if st := conn.ConnectionStats(); st.MeanDeviation > 0 { // otherwise it may be QUIC's initial guess
		p.times.fullRTT = st.LatestRTT
	}
}

func (t *pathTimes) observeRTT(s *session) {
	if st := s.conn.ConnectionStats(); st.MeanDeviation > 0 { // otherwise it may be QUIC's initial guess
		t.rtt = min(st.MinRTT, cmp.Or(t.rtt, st.MinRTT))
	}
}

// handshakeCost estimates how long a handshake occupies this node's line. It is 0 unless the paths to all measured peers
// are narrow. The caller holds e.mu.
func (e *Endpoint) handshakeCost() (cost time.Duration) {
	for _, p := range e.peers {
		if s := p.current(Control); s != nil {
			p.times.observeRTT(s)
		}
		if p.times.handshake() == 0 {
			continue
		}
		excess := p.times.handshake() - p.times.rtt
		if excess < minHandshakeCost || p.times.rtt == 0 {
			return 0
		}
		cost = min(excess, cmp.Or(cost, maxHandshakeCost))
	}
	return cost
}

// takeTurn returns how long a handshake for a class must wait until the earlier ones have probably left the line. The caller holds e.mu.
func (e *Endpoint) takeTurn() time.Duration {
	wait := max(0, time.Until(e.nextTurn))
	e.nextTurn = time.Now().Add(wait + 2*e.handshakeCost())
	return wait
}

// roundGap returns the least time between rounds of attempts to one unreachable peer. The caller holds e.mu.
func (e *Endpoint) roundGap() (gap time.Duration) {
	if cost := e.handshakeCost(); cost > 0 {
		for _, p := range e.peers {
			if !p.up {
				gap += roundCosts * cost
			}
		}
	}
	return min(gap, dialLate)
}

// congestedDelay is the queuing delay from which a path counts as congested.
const congestedDelay = 80 * time.Millisecond

// isCongested reports whether the connection's packets have recently waited in a queue.
func (s *session) isCongested() bool {
	st := s.conn.ConnectionStats()
	return st.SmoothedRTT-st.MinRTT > congestedDelay
}

// protectHandshake sends a handshake beside the control connection s twice, if the path is long and has room. The caller holds e.mu.
func (s *session) protectHandshake() {
	rtt := s.conn.ConnectionStats().MinRTT
	hasRoom := s.peer.times.isWide(rtt, minHandshakeCost) && !s.isCongested() && !s.peer.isMetered
	if hasRoom && s.socket == nil && rtt >= repair.LongRoundTrip {
		s.e.repair.ProtectHandshake(s.conn.RemoteAddr(), s.dialTime())
	}
}

// protectAnswerEvery limits the duplicates that packets with a peer's forged address can cause.
const protectAnswerEvery = time.Second

// protectAnswer is protectHandshake for the accepting end, which may be the one that has much to send.
func (e *Endpoint) protectAnswer(from net.Addr) {
	addr := udpAddrPort(from)
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, p := range e.peers {
		s := p.current(Control)
		if s != nil && s.addr() == addr && time.Since(s.answeredAt) >= protectAnswerEvery {
			s.answeredAt = time.Now()
			s.protectHandshake()
		}
	}
}
