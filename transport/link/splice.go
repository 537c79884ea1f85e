package link

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/quic-go/quic-go"

	"posthouse/mesh"
)

const (
	// routeFresh is how long a neighbor's list of peers is cached.
	routeFresh = 10 * time.Second
	// routeNone replaces routeFresh if no list contains the target, which may have just connected.
	routeNone = time.Second
	// routeWait is the timeout of a request for that list.
	routeWait = 2 * time.Second
	// routeAsk is the number of neighbors that are queried, nearest first. routeTry is the number of those connected to
	// the target that are tried.
	routeAsk = 16
	routeTry = 3
)

// routeAnswer lists the peers that a neighbor is connected to.
type routeAnswer struct {
	at    time.Time
	peers []mesh.NodeID
}

// dialThrough opens a stream to p through a neighbor that is connected to it.
func (e *Endpoint) dialThrough(ctx context.Context, p *peer, service string, class Class) (*Conn, error) {
	err := fmt.Errorf("%w: no connected node can relay to it", ErrUnreachable)
	for _, m := range e.routesTo(ctx, p.id) {
		var c *Conn
		if c, err = e.spliceThrough(ctx, m, p, service, class); err == nil {
			return c, nil
		}
		e.mu.Lock()
		delete(e.routes, m.id) // query it again next time
		e.mu.Unlock()
		if ctx.Err() != nil {
			return nil, err // cancellation does not show that the path is broken
		}
	}
	e.mu.Lock()
	p.via = 0
	e.mu.Unlock()
	return nil, err
}

// DialVia is like Dial, but always goes through the given node, even if there is a direct connection. That node sees
// the volume and timing of the traffic, but not its content.
func (e *Endpoint) DialVia(ctx context.Context, via, node mesh.NodeID, service string, class Class) (*Conn, error) {
	p, err := e.target(node, service, class)
	if err != nil {
		return nil, err
	}
	m, err := e.target(via, service, class)
	if err != nil {
		return nil, err
	}
	c, err := e.spliceThrough(ctx, m, p, service, class)
	if err != nil {
		return nil, fmt.Errorf("dial %s at %v: %w", service, node, err)
	}
	return c, nil
}

// routesTo returns the neighbors that report a connection to node, nearest first.
func (e *Endpoint) routesTo(ctx context.Context, node mesh.NodeID) []*peer {
	type neighbor struct {
		p   *peer
		s   *session
		rtt time.Duration
	}
	var near []neighbor
	e.mu.Lock()
	for _, p := range e.peers {
		if s := p.current(Control); s != nil && p.id != node {
			near = append(near, neighbor{p: p, s: s})
		}
	}
	e.mu.Unlock()
	for i := range near {
		near[i].rtt = near[i].s.conn.ConnectionStats().SmoothedRTT
	}
	slices.SortFunc(near, func(a, b neighbor) int { return cmp.Or(cmp.Compare(a.rtt, b.rtt), cmp.Compare(a.p.id, b.p.id)) })
	near = near[:min(len(near), routeAsk)]

	has := make([]bool, len(near))
	for _, maxAge := range []time.Duration{routeFresh, routeNone} {
		var wg sync.WaitGroup
		for i, n := range near {
			wg.Go(func() { has[i] = slices.Contains(e.peersOf(ctx, n.p, n.s, maxAge), node) })
		}
		wg.Wait()
		if slices.Contains(has, true) {
			break
		}
	}
	var routes []*peer
	for i, n := range near {
		if has[i] && len(routes) < routeTry {
			routes = append(routes, n.p)
		}
	}
	return routes
}

// peersOf returns the peers that a neighbor is connected to. It uses a cached list that is younger than maxAge.
func (e *Endpoint) peersOf(ctx context.Context, p *peer, s *session, maxAge time.Duration) []mesh.NodeID {
	e.mu.Lock()
	known, ok := e.routes[p.id]
	e.mu.Unlock()
	if ok && time.Since(known.at) < maxAge {
		return known.peers
	}
	ctx, cancel := context.WithTimeout(ctx, routeWait)
	defer cancel()
	c, err := s.openStream(ctx, header{kind: kindPeers, class: Control})
	if err != nil {
		return nil
	}
	defer c.Close()
	c.CloseWrite()
	c.SetReadDeadline(time.Now().Add(routeWait))
	stop := context.AfterFunc(ctx, c.Reset)
	defer stop()
	ids, err := readPeerList(c)
	if err != nil {
		return nil
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if !p.removed {
		e.routes[p.id] = routeAnswer{at: time.Now(), peers: ids}
	}
	return ids
}

// answerPeers handles kindPeers.
func (e *Endpoint) answerPeers(c *Conn) {
	defer c.Close()
	e.mu.Lock()
	var ids []mesh.NodeID
	for id, p := range e.peers {
		if id != c.peer.id && p.current(Control) != nil {
			ids = append(ids, id)
		}
	}
	e.mu.Unlock()
	c.SetWriteDeadline(time.Now().Add(routeWait))
	c.Write(encodePeerList(ids))
}

// spliceThrough opens a stream that m forwards to p, and runs TLS with p inside it.
func (e *Endpoint) spliceThrough(ctx context.Context, m, p *peer, service string, class Class) (*Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, e.cfg.HandshakeTimeout)
	defer cancel()
	outer := class &^ Compressed
	s, err := e.session(ctx, m, outer)
	if err != nil {
		return nil, fmt.Errorf("through %v: %w", m.id, err)
	}
	under, err := s.openStream(ctx, header{kind: kindVia, class: outer, node: p.id})
	if err != nil {
		return nil, fmt.Errorf("through %v: %w", m.id, err)
	}
	config := e.deps.Identity.ClientTLS(func(key mesh.KeyHash) error {
		if key != p.key {
			return ErrNotAdmitted
		}
		return nil
	}, alpnSplice)
	t := tls.Client(under, config)
	err = t.HandshakeContext(ctx)
	inner := header{kind: kindService, class: class, name: service}
	if err == nil {
		// The handshake's context no longer applies, so the header needs a deadline of its own.
		under.SetWriteDeadline(time.Now().Add(e.cfg.HandshakeTimeout))
		_, err = t.Write(inner.encode())
		under.SetWriteDeadline(time.Time{})
	}
	if err != nil {
		under.Reset()
		if ctx.Err() != nil {
			err = fmt.Errorf("%w: %w", ErrUnreachable, err)
		}
		return nil, fmt.Errorf("through %v: %w", m.id, streamError(err))
	}
	c := &Conn{s: s, tls: t, under: under, peer: p}
	c.applyHeader(inner)
	if !e.trackSplice(c) {
		return nil, fmt.Errorf("through %v: %w", m.id, ErrNotAdmitted)
	}
	e.mu.Lock()
	p.via, p.viaAt = m.id, time.Now()
	e.mu.Unlock()
	return c, nil
}

// trackSplice registers a spliced stream with its peer, so that revoking the peer ends it. If the peer is already
// revoked or has a twin, it resets the stream and returns false.
func (e *Endpoint) trackSplice(c *Conn) bool {
	e.mu.Lock()
	code := streamRefused
	ok := !c.peer.removed && e.ctx.Err() == nil
	if ok && e.isFenced(c.peer) {
		code = streamNoRoute // a refusal would tell the peer that it was revoked
		ok = false
	}
	if ok {
		c.peer.spliced[c] = struct{}{}
	}
	e.mu.Unlock()
	if !ok {
		c.reset(code)
	}
	return ok
}

func (c *Conn) untrackSplice() {
	e := c.s.e
	e.mu.Lock()
	delete(c.peer.spliced, c)
	e.mu.Unlock()
}

// acceptSpliced accepts a forwarded stream. Only the inner TLS handshake authenticates its sender.
func (e *Endpoint) acceptSpliced(ctx context.Context, under *Conn, h header) {
	ctx, cancel := context.WithTimeout(ctx, headerWait)
	defer cancel()
	t := tls.Server(under, e.deps.Identity.ServerTLS(e.check, alpnSplice))
	if err := t.HandshakeContext(ctx); err != nil {
		e.log.Info("spliced stream refused", "peer", h.node.String(), "via", under.peer.id.String(), "err", err)
		under.reset(streamRefused)
		return
	}
	key, err := e.deps.Identity.Peer(t.ConnectionState())
	if err != nil {
		under.reset(streamRefused)
		return
	}
	e.mu.Lock()
	p := e.byKey[key]
	e.mu.Unlock()
	if p == nil || p.id != h.node {
		under.reset(streamRefused)
		return
	}
	c := &Conn{s: under.s, tls: t, under: under, peer: p}
	if !e.trackSplice(c) {
		return
	}
	c.SetReadDeadline(time.Now().Add(headerWait))
	inner, err := readHeader(t)
	if err != nil || inner.kind != kindService {
		c.reset(streamProtocol)
		return
	}
	c.SetReadDeadline(time.Time{})
	c.applyHeader(inner)
	e.deliver(c, inner.name)
}

// forwardStream handles kindVia by copying data until both directions have ended. Paths have at most one intermediate
// node, because the stream arrives at the target as kindSpliced, which is never forwarded.
func (e *Endpoint) forwardStream(ctx context.Context, from *Conn, h header) {
	asker := from.peer.id
	e.mu.Lock()
	p := e.peers[h.node]
	connected := p != nil && h.node != asker && p.current(Control) != nil
	room := e.totalSplices < e.cfg.Splices && e.splices[asker] < max(1, e.cfg.Splices/4)
	if connected && room {
		e.totalSplices++
		e.splices[asker]++
	}
	e.mu.Unlock()
	switch {
	case !connected:
		from.reset(streamNoRoute)
		return
	case !room:
		from.reset(streamBusy)
		return
	}
	defer func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.totalSplices--
		if e.splices[asker]--; e.splices[asker] == 0 {
			delete(e.splices, asker)
		}
	}()
	dctx, cancel := context.WithTimeout(ctx, e.cfg.HandshakeTimeout)
	defer cancel()
	s, err := e.session(dctx, p, h.class)
	var to *Conn
	if err == nil {
		to, err = s.openStream(dctx, header{kind: kindSpliced, class: h.class, node: asker})
	}
	if err != nil {
		from.reset(streamNoRoute)
		return
	}
	var wg sync.WaitGroup
	wg.Go(func() { pump(to, from) })
	wg.Go(func() { pump(from, to) })
	wg.Wait()
	from.Close()
	to.Close()
}

// pump copies one direction and propagates its end or reset. If a write fails, it cancels the read side.
func pump(to, from *Conn) {
	buf := make([]byte, chunk)
	for {
		n, err := from.st.Read(buf)
		if n > 0 {
			if _, werr := to.write(buf[:n]); werr != nil {
				from.st.CancelRead(resetCode(werr))
				return
			}
		}
		if err == io.EOF {
			to.st.Close()
			return
		}
		if err != nil {
			to.st.CancelWrite(resetCode(err))
			return
		}
	}
}

func resetCode(err error) quic.StreamErrorCode {
	if reset, ok := errors.AsType[*quic.StreamError](err); ok {
		return reset.ErrorCode
	}
	return streamNoRoute // a connection has ended
}
