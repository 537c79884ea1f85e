package link

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quic-go/quic-go"

	"posthouse/mesh"
	"posthouse/transport/link/tunnel"
)

const (
	// Two connections that come up within settle were dialed simultaneously, and the one dialed by the smaller node ID is
	// used. A later one replaces the first, which the peer must have lost, because a connected peer is never dialed.
	settle = 10 * time.Second
	// linger is how long a replaced connection stays open without streams, so that both sides can switch to the new one.
	linger = 15 * time.Second
	// bulkIdle is how long a connection other than Control stays open without streams.
	bulkIdle = time.Minute
	// idleMargin is how long before bulkIdle a connection stops getting new streams. The peer may
	// already be closing it, which would reset a stream that is on its way.
	idleMargin = 5 * time.Second
	// maxSessions limits a peer's connections per class. Beyond it, the least preferred is closed.
	maxSessions = 4
	// maxLearned is the number of addresses stored in addition to the configured ones.
	maxLearned = 3
)

// peer is an admitted node. Endpoint.mu guards all fields except id, key, wake, admitting and copies.
type peer struct {
	id  mesh.NodeID
	key mesh.KeyHash

	wake      chan struct{} // wakes the dial loop
	admitting chan struct{} // holds a token while a connection is admitted
	copies    throttle      // of what this node sends to it in class Copy

	addrs         []netip.AddrPort
	learned       []netip.AddrPort // most recent first
	removed       bool
	isMetered     bool // it is, or this node is
	stop          context.CancelFunc
	kicked        bool          // dial now
	lastDial      time.Time     // start of the last round of attempts
	tried         chan struct{} // closed when a round has failed or the peer is up; replaced when it goes down
	up            bool
	met           bool // it has been up at least once
	since         time.Time
	nonce         [16]byte
	sessions      [classes][]*session // by class; the first is the one in use
	err           error               // of the last round
	via           mesh.NodeID         // last node that forwarded a stream to it
	viaAt         time.Time
	spliced       map[*Conn]struct{} // streams to it through other nodes
	seen          netip.AddrPort     // address that a neighbor reported
	seenAt        time.Time          // time of that report
	introductions int                // since it went down, or since another peer came up
	introducedAt  time.Time          // of the last one
	windows       [classes]float64   // that the pacers of its last connections reached; 0 if unknown
	times         pathTimes
	fallback
	twins
}

func newPeer(n Peer) *peer {
	p := &peer{
		id: n.ID, key: n.Key, since: time.Now(), stop: func() {},
		wake: make(chan struct{}, 1), admitting: make(chan struct{}, 1), tried: make(chan struct{}),
		spliced: map[*Conn]struct{}{}, fallback: fallback{host: n.Host, httpsPort: n.HTTPSPort},
	}
	p.setAddrs(n.Addrs, n.Learned)
	return p
}

// setAddrs updates the addresses and reports whether any of them is new.
func (p *peer) setAddrs(addrs, learned []netip.AddrPort) bool {
	before := p.candidates()
	p.addrs = slices.Clone(addrs)
	for _, a := range learned {
		if !slices.Contains(p.learned, a) && len(p.learned) < maxLearned {
			p.learned = append(p.learned, a)
		}
	}
	for _, a := range p.candidates() {
		if !slices.Contains(before, a) {
			return true
		}
	}
	return false
}

// candidates returns the addresses to dial: the most recently learned one, the configured ones, then older learned
// ones.
func (p *peer) candidates() []netip.AddrPort {
	var all []netip.AddrPort
	add := func(addrs ...netip.AddrPort) {
		for _, a := range addrs {
			if a = netip.AddrPortFrom(a.Addr().Unmap(), a.Port()); a.IsValid() && a.Port() != 0 && !slices.Contains(all, a) {
				all = append(all, a)
			}
		}
	}
	add(p.learned[:min(1, len(p.learned))]...)
	add(p.addrs...)
	add(p.learned...)
	return all
}

func (p *peer) lastAddr() netip.AddrPort {
	if s := p.current(Control); s != nil && s.socket == nil {
		return s.addr()
	}
	if all := p.candidates(); len(all) > 0 {
		return all[0]
	}
	return netip.AddrPort{}
}

func (p *peer) current(c Class) *session {
	for _, s := range p.sessions[c] {
		if s.conn.Context().Err() == nil {
			return s
		}
	}
	return nil
}

func (p *peer) all() []*session {
	return slices.Concat(p.sessions[:]...)
}

// poke wakes the dial loop.
func (p *peer) poke() {
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// kick asks for a round of attempts now, unless one began within gap.
func (p *peer) kick(gap time.Duration) {
	if time.Since(p.lastDial) >= gap {
		p.kicked = true
		p.poke()
	}
}

func (p *peer) markTried() {
	select {
	case <-p.tried:
	default:
		close(p.tried)
	}
}

// session is a connection that has completed the hello. The fields above the separator are immutable.
type session struct {
	e       *Endpoint
	peer    *peer
	conn    *quic.Conn
	socket  *tunnel.Socket // nil over UDP
	class   Class
	dialer  mesh.NodeID
	seq     uint64
	nonce   [16]byte // of the peer's start
	machine uint64   // see hello.Era
	since   time.Time
	out     *datagramQueue // control only
	check   chan struct{}  // control only; see requestCheck
	pacer   *pacer         // nil for Control
	// --
	streams  atomic.Int64
	lastUsed atomic.Int64        // when a stream last began or ended, as a time.Duration after since
	poke     chan struct{}       // makes supervise check whether to close the connection
	retired  bool                // replaced by another connection; guarded by Endpoint.mu
	dials    [classes]*classDial // in progress; control only; guarded by Endpoint.mu

	answeredAt time.Time // see protectAnswer; control only; guarded by Endpoint.mu

	sentMark, receivedMark Mark // the latest of kindMark; guarded by Endpoint.mu
}

// addr returns the peer's current address. If the peer dialed the connection and its router assigns another address or
// port, QUIC follows (RFC 9000 section 9.3). In a tunnel, it is the zero value.
func (s *session) addr() netip.AddrPort { return addrOf(s.conn) }

// isPreferred reports whether a is used rather than b if both came up simultaneously. Both sides reach the same result.
func isPreferred(a, b *session) bool {
	if (a.socket == nil) != (b.socket == nil) {
		return a.socket == nil
	}
	if a.dialer != b.dialer {
		return a.dialer < b.dialer
	}
	return a.seq > b.seq
}

// isExpiring reports whether the connection has been idle for so long that the peer may be closing it.
func (s *session) isExpiring() bool {
	return s.streams.Load() == 0 && time.Since(s.since)-time.Duration(s.lastUsed.Load()) > bulkIdle-idleMargin
}

// predatesOutage reports whether the control connection had to be made again during the life of s. The
// peer may then have dropped s as well. The margins exclude control connections that both sides dialed
// at once, and ensure that a replacement takes precedence over s.
func (s *session) predatesOutage(control *session) bool {
	return control.since.Sub(s.since) > s.e.cfg.KeepAlive && time.Since(s.since) > settle
}

func (s *session) used(delta int64) {
	s.lastUsed.Store(int64(time.Since(s.since)))
	if s.streams.Add(delta) == 0 && delta < 0 {
		select {
		case s.poke <- struct{}{}:
		default:
		}
	}
}

func (e *Endpoint) newSession(p *peer, conn *quic.Conn, h *hello, dialer mesh.NodeID, seq uint64) *session {
	s := &session{e: e, peer: p, conn: conn, class: h.Class, dialer: dialer, seq: seq,
		nonce: [16]byte(h.Nonce), machine: h.Era, since: time.Now(), poke: make(chan struct{}, 1)}
	if s.class == Control {
		s.out, s.check = newDatagramQueue(), make(chan struct{}, 1)
	}
	if s.socket = holdSocket(conn); s.socket != nil {
		s.socket.Admit()
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	// The handshake may have waited behind this node's other mail. The control connection has seen the line empty.
	rtt := conn.ConnectionStats().MinRTT
	if control := p.current(Control); control != nil {
		rtt = min(rtt, control.conn.ConnectionStats().MinRTT)
	}
	if s.class != Control {
		s.pacer = newPacer(s.class.priority(), conn.ConnectionStats, &e.uplink, rtt, p.windows[s.class])
		s.pacer.times = p.times
	}
	return s
}

// establish adds s to its peer's connections and starts serving it.
func (e *Endpoint) establish(s *session) error {
	p := s.peer
	e.mu.Lock()
	if p.removed {
		e.mu.Unlock()
		return ErrNotAdmitted
	}
	if e.isFenced(p) {
		e.mu.Unlock()
		return refusal{errTwins}
	}
	p.noteMachine(s)
	e.lastTwins = nil
	if len(e.witnesses) == 0 {
		e.evidence.forgetIfProven()
	}
	var old []*session
	if s.nonce != p.nonce {
		// The peer has restarted, so its earlier connections are dead although they have not timed out yet.
		old = p.all()
		p.sessions = [classes][]*session{}
		p.nonce = s.nonce
	}
	list := p.sessions[s.class]
	at := 0
	for at < len(list) && s.since.Sub(list[at].since) < settle && isPreferred(list[at], s) {
		at++
	}
	list = slices.Insert(list, at, s)
	var extra []*session
	if len(list) > maxSessions {
		extra = list[maxSessions:]
		list = list[:maxSessions:maxSessions]
	}
	p.sessions[s.class] = list
	for i, x := range list {
		x.retired = i > 0
		select {
		case x.poke <- struct{}{}:
		default:
		}
	}
	for _, control := range p.sessions[Control] {
		if d := control.dials[s.class]; d != nil {
			d.cancel()
		}
	}
	started := e.spawnLocked(func(ctx context.Context) { s.serve(ctx) })
	if started && s.class == Control {
		e.markUp(p, s, len(old) > 0)
	} else if started && len(p.sessions[Control]) == 0 && p.up {
		e.markDown(p, errors.New("the peer restarted")) // its new control connection is not up yet
	}
	e.mu.Unlock()
	closeAll(old, codeReplaced, "you have started anew")
	closeAll(extra, codeTooMany, "too many connections")
	if !started {
		return ErrClosed
	}
	return nil
}

// markUp records that p has a control connection. The caller holds e.mu.
func (e *Endpoint) markUp(p *peer, s *session, hasRestarted bool) {
	p.err, p.via = nil, 0
	e.learn(p, s)
	e.notePath(p, p.sessions[Control][0])
	p.markTried()
	if !p.up || hasRestarted {
		p.up, p.met, p.since = true, true, time.Now()
		e.notify.event(Event{Peer: p.id, Up: true})
		e.log.Info("peer up", "peer", p.id.String(), "addr", s.conn.RemoteAddr().String(), "anew", hasRestarted)
		for _, x := range e.peers {
			x.introductions = 0 // the new peer may be able to introduce unreachable ones
		}
	}
	p.poke()
}

// learn records the peer's current address on a control connection. The caller holds e.mu.
func (e *Endpoint) learn(p *peer, s *session) {
	at := s.addr()
	if !at.IsValid() || slices.Contains(p.learned[:min(1, len(p.learned))], at) {
		return
	}
	p.learned = slices.DeleteFunc(p.learned, func(a netip.AddrPort) bool { return a == at })
	p.learned = slices.Insert(p.learned, 0, at)
	p.learned = p.learned[:min(len(p.learned), maxLearned)]
	e.notify.met(p.id, at)
}

// forget removes a session whose connection has ended.
func (e *Endpoint) forget(s *session) {
	p := s.peer
	e.mu.Lock()
	defer e.mu.Unlock()
	e.pastTraffic[s.class] = e.pastTraffic[s.class].plus(s)
	p.times.observeRTT(s)
	e.observeClose(s)
	if s.pacer != nil {
		p.windows[s.class] = cmp.Or(s.pacer.learnedWindow(), p.windows[s.class])
	}
	list := p.sessions[s.class]
	i := slices.Index(list, s)
	if i < 0 {
		return // replaced, or its peer was removed
	}
	list = slices.Delete(list, i, i+1)
	p.sessions[s.class] = list
	if len(list) > 0 {
		list[0].retired = false
	}
	var closed *quic.ApplicationError
	if s.class == Control && i == 0 && errors.As(context.Cause(s.conn.Context()), &closed) && closed.ErrorCode == codeSizeLimited {
		p.udpFault = UDPSizeLimited
	}
	if s.class == Control && i == 0 && len(list) > 0 {
		e.notePath(p, list[0])
	}
	if s.class == Control && len(list) == 0 && p.up && !p.removed {
		e.learn(p, s)
		e.markDown(p, context.Cause(s.conn.Context()))
	}
}

// markDown records that p has no control connection. The caller holds e.mu.
func (e *Endpoint) markDown(p *peer, why error) {
	p.up, p.since, p.err, p.introductions = false, time.Now(), wireError(why), 0
	if !errors.As(why, new(*quic.IdleTimeoutError)) {
		p.tried = make(chan struct{}) // it closed the connection or restarted, so a new attempt is likely to succeed
	}
	e.notify.event(Event{Peer: p.id})
	e.log.Info("peer down", "peer", p.id.String(), "err", p.err)
	p.poke()
}

// serve starts the connection's goroutines and returns when the connection has ended.
func (s *session) serve(ctx context.Context) {
	e := s.e
	e.spawn(func(context.Context) { s.acceptStreams() })
	if s.class == Control {
		e.spawn(func(context.Context) { s.out.run(s.conn) })
		e.spawn(func(context.Context) { s.receiveDatagrams() })
		e.spawn(func(context.Context) { s.receiveLargeDatagrams() })
		if s.socket != nil {
			e.spawn(s.seekUDP)
		} else if e.deps.Tunnels != nil {
			e.spawn(func(context.Context) { s.watchUDP() })
		}
	}
	if s.class != Control {
		remove := e.repair.Add(s.conn)
		defer remove()
	}
	s.supervise(ctx)
	e.forget(s)
}

// supervise closes the connection when it is no longer needed, and returns when it has ended.
func (s *session) supervise(ctx context.Context) {
	timer := time.NewTimer(time.Hour)
	timer.Stop()
	defer timer.Stop()
	for {
		select {
		case <-s.conn.Context().Done():
			return
		case <-ctx.Done():
			s.conn.CloseWithError(codeBye, "shutting down")
			return
		case <-s.poke:
			if _, wait, may := s.canClose(); may {
				timer.Reset(wait)
			} else {
				timer.Stop()
			}
		case <-timer.C:
			if code, _, may := s.canClose(); may {
				s.conn.CloseWithError(code, "not needed")
				return
			}
		}
	}
}

// canClose reports whether the connection is unused, and for how long it must stay so before it is closed.
func (s *session) canClose() (code quic.ApplicationErrorCode, wait time.Duration, may bool) {
	s.e.mu.Lock()
	retired := s.retired
	s.e.mu.Unlock()
	switch {
	case s.streams.Load() > 0:
		return 0, 0, false
	case retired:
		return codeDuplicate, linger, true
	case s.class != Control:
		return codeBye, bulkIdle, true
	}
	return 0, 0, false
}
