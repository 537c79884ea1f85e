package relay

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"posthouse/mesh"
	"posthouse/transport"
)

// ErrNoGateway means that no gateway is reachable, so external mail waits.
var ErrNoGateway = errors.New("no gateway is reachable")

// Carry implements transport.Carrier for ScopeNode and ScopeGateway.
func (r *Relay) Carry(ctx context.Context, dest transport.Destination, src transport.Source) error {
	switch {
	case dest.Scope == transport.ScopeNode:
		return r.carryTo(ctx, dest.Node, frameLeg, src)
	case dest.Node != 0:
		return r.carryTo(ctx, dest.Node, frameAsk, src)
	}
	err := ErrNoGateway
	for _, g := range r.gateways() {
		s, e := r.open(ctx, g)
		if e != nil {
			err = e
			continue
		}
		if err = r.carry(ctx, s, frameOffer, src); err != nil && ctx.Err() == nil {
			r.demote(g)
		}
		return err
	}
	return err
}

// demoteFor is longer than the link takes to notice that a node has died.
const demoteFor = 15 * time.Second

// demote moves a failed gateway behind the others for demoteFor, or until PeerUp. The next attempt may come before link
// has detected that the node is down.
func (r *Relay) demote(g mesh.NodeID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.demoted[g] = time.Now().Add(demoteFor)
}

// PeerUp notifies the relay that a node is reachable.
func (r *Relay) PeerUp(n mesh.NodeID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.demoted, n)
}

// gateways returns the gateways to offer external mail to, best first and demoted ones last.
func (r *Relay) gateways() []mesh.NodeID {
	gs := slices.Clone(r.d.Gateways())
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	slices.SortStableFunc(gs, func(a, b mesh.NodeID) int {
		x, y := now.Before(r.demoted[a]), now.Before(r.demoted[b])
		switch {
		case x == y:
			return 0
		case x:
			return 1
		}
		return -1
	})
	return gs
}

func (r *Relay) carryTo(ctx context.Context, node mesh.NodeID, kind byte, src transport.Source) error {
	s, err := r.open(ctx, node)
	if err != nil {
		return err
	}
	return r.carry(ctx, s, kind, src)
}

// message sends one leg, or requests its outcome. The response is passed to src.Finish.
func (s *stream) message(ctx context.Context, leg *transport.Leg, kind byte, src transport.Source) error {
	if kind != frameAsk && leg.Body.Size() > maxBody { // the peer would end the stream, and the queue would retry for weeks
		fault := transport.Faultf(552, "5.3.4", "The message exceeds the size limit of %d MiB for mail between offices", MaxMessageBytes>>20)
		src.Finish(leg, repeatResult(len(leg.Rcpts), fault.Result(s.r.d.Name(s.r.d.Self))))
		return nil
	}
	if err := s.waitRoom(ctx); err != nil {
		return err
	}
	answer := func(k byte, p []byte) error {
		var a resultsFrame
		if k != frameResults {
			return fmt.Errorf("%w: frame %d for a message", errProtocol, k)
		}
		if err := decode(p, &a); err != nil {
			return err
		}
		if len(a.Results) != len(leg.Rcpts) {
			return fmt.Errorf("%w: %d results for %d recipients", errProtocol, len(a.Results), len(leg.Rcpts))
		}
		for i := range a.Results {
			if a.Results[i].Outcome != transport.Taken {
				continue
			}
			if kind == frameLeg {
				return fmt.Errorf("%w: a home has taken mail for others", errProtocol)
			}
			a.Results[i].Home = s.peer
		}
		src.Finish(leg, a.Results)
		return nil
	}
	if kind == frameAsk {
		f := askFrame{N: s.call(0, answer), ID: leg.Envelope.ID}
		for i := range leg.Rcpts {
			f.Keys = append(f.Keys, leg.Rcpts[i].Key())
		}
		b, err := appendFrame(nil, kind, &f)
		if err != nil {
			return err
		}
		return s.send(ctx, b)
	}
	f := legFrame{Envelope: leg.Envelope, Rcpts: leg.Rcpts, Size: leg.Body.Size()}
	body, err := s.openBody(&f.Envelope, leg.Body)
	if err != nil {
		// A damaged message must not block later ones. It is deferred, and the log's own alert names the file.
		src.Finish(leg, repeatResult(len(leg.Rcpts), transport.AsFault(fmt.Errorf("open message: %w", err)).Result(s.r.d.Name(s.r.d.Self))))
		return nil
	}
	defer body.Close()
	if s.r.d.StateIndex != nil {
		f.StateIndex = s.r.d.StateIndex()
	}
	f.N = s.call(f.Size, answer)
	b, err := appendFrame(s.r.newBuffer(), kind, &f)
	if err != nil {
		return err
	}
	for left := f.Size; left > 0; {
		if len(b)+frameHead >= bufferSize {
			if err := s.send(ctx, b); err != nil {
				return err
			}
			b = s.r.newBuffer()
		}
		n := min(int(left), maxData, bufferSize-len(b)-frameHead)
		b = appendHead(b, frameData, n)
		b = slices.Grow(b, n)
		at := len(b)
		b = b[:at+n]
		if _, err := io.ReadFull(body, b[at:]); err != nil {
			return fmt.Errorf("read message %s: %w", leg.Envelope.ID, noEOF(err))
		}
		left -= int64(n)
	}
	if kind == frameOffer {
		// Without a response, the gateway may still have the message and send it. The queue asks it before trying another one.
		s.onNoAnswer(f.N, func() {
			src.Finish(leg, repeatResult(len(leg.Rcpts),
				transport.Result{Outcome: transport.Deferred, Home: s.peer, Text: s.r.d.Name(s.peer) + " has not confirmed receipt of the message"}))
		})
	}
	return s.send(ctx, b)
}

// openBody vouches for a message in its envelope, and opens it.
func (s *stream) openBody(env *transport.Envelope, body transport.Body) (transport.BodyReader, error) {
	if s.r.d.Senders != nil {
		if err := s.r.d.Senders.Vouch(s.peer, env, body); err != nil {
			return nil, err
		}
	}
	return body.Open()
}

// bufferSize is the size of a write, and of link's compressed blocks. A write never holds parts of two messages, so
// that the compressed size of one reveals nothing about the other.
const bufferSize = 128 << 10

// newBuffer returns an empty buffer for frames. The stream's writer releases it.
func (r *Relay) newBuffer() []byte {
	if b, ok := r.buffers.Get().(*[bufferSize]byte); ok {
		return b[:0]
	}
	return make([]byte, 0, bufferSize)
}

// releaseBuffer makes b available for reuse if it has the size that newBuffer returns.
func (r *Relay) releaseBuffer(b []byte) {
	if cap(b) == bufferSize {
		r.buffers.Put((*[bufferSize]byte)(b[:bufferSize]))
	}
}

func repeatResult(n int, r transport.Result) []transport.Result {
	rs := make([]transport.Result, n)
	for i := range rs {
		rs[i] = r
	}
	return rs
}
