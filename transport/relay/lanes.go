package relay

import (
	"context"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"posthouse/mesh"
	"posthouse/mesh/panics"
	"posthouse/transport"
)

const (
	laneIdle    = 10 * time.Second // without a leg; the lane's stream then closes, long before the server's idleStream
	redialAfter = time.Second
)

// transfer carries the legs of one source to one node. Each lane has a stream of its own, and link shares the
// connection evenly among them.
type transfer struct {
	r       *Relay
	peer    mesh.NodeID
	kind    byte // of the request frames
	src     transport.Source
	streams [transport.Lanes]atomic.Pointer[stream] // the latest of each lane
}

// carry sends each leg of src in a frame of the given kind. s becomes the stream of lane 0. If one stream fails, all end.
func (r *Relay) carry(ctx context.Context, s *stream, kind byte, src transport.Source) error {
	t := &transfer{r: r, peer: s.peer, kind: kind, src: src}
	ctx, cancel := context.WithCancelCause(ctx)
	var watching, sending sync.WaitGroup
	defer watching.Wait()
	defer cancel(nil)
	watching.Go(func() { cancel(t.watch(ctx)) })
	run := func(f func() error) {
		if err := panics.Catch(r.d.Logger, "relay stream", f); err != nil {
			cancel(err)
		}
	}
	var lanes [transport.Lanes]chan *transport.Leg
	for i := range lanes {
		legs, first := make(chan *transport.Leg, transport.LaneLegs), s
		lanes[i], s = legs, nil
		sending.Go(func() { run(func() error { return t.runLane(ctx, i, first, legs) }) })
	}
	run(func() error { return t.dispatch(ctx, lanes) })
	for _, legs := range lanes {
		close(legs)
	}
	sending.Wait()
	return context.Cause(ctx)
}

// dispatch passes each leg of the source to its lane.
func (t *transfer) dispatch(ctx context.Context, lanes [transport.Lanes]chan *transport.Leg) error {
	for {
		leg, err := t.src.Next(ctx)
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		select {
		case lanes[leg.Lane] <- leg:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// runLane sends legs until the channel is closed. It begins with s, unless that is nil, and opens streams as needed.
func (t *transfer) runLane(ctx context.Context, lane int, s *stream, legs <-chan *transport.Leg) (err error) {
	for ; err == nil; s = nil {
		var leg *transport.Leg
		if s == nil {
			if leg = <-legs; leg == nil {
				return nil
			}
			if s, err = t.open(ctx); err != nil {
				return err
			}
		}
		t.streams[lane].Store(s)
		err = s.run(ctx, func(ctx context.Context) error { return t.send(ctx, s, leg, legs) })
	}
	return err
}

// open opens a further stream. It keeps trying while other lanes are at work: on a narrow line, their data can make a
// handshake through a third node time out, and failing would restart their messages.
func (t *transfer) open(ctx context.Context) (*stream, error) {
	for ctx.Err() == nil {
		s, err := t.r.open(ctx, t.peer)
		if _, isResponseDue := t.progress(); err == nil || !isResponseDue {
			return s, err
		}
		select {
		case <-time.After(redialAfter):
		case <-ctx.Done():
		}
	}
	return nil, context.Cause(ctx)
}

// send sends leg, unless it is nil, and then further legs until there are no more or the lane is idle.
func (t *transfer) send(ctx context.Context, s *stream, leg *transport.Leg, legs <-chan *transport.Leg) error {
	idle := time.NewTimer(laneIdle)
	defer idle.Stop()
	for isOpen := true; isOpen; {
		if leg != nil {
			if err := s.message(ctx, leg, t.kind, t.src); err != nil {
				return err
			}
			idle.Reset(laneIdle)
		}
		select {
		case leg, isOpen = <-legs:
		case <-idle.C:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// watch returns an error once a response is due and no byte has moved for stallTimeout. Bytes of any lane count,
// because the lanes divide one share of the line.
func (t *transfer) watch(ctx context.Context) error {
	tick := time.NewTicker(stallTimeout / stallChecks)
	defer tick.Stop()
	var last int64
	for silent := 0; silent < stallChecks; {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		bytes, isResponseDue := t.progress()
		if silent++; bytes != last || !isResponseDue {
			last, silent = bytes, 0
		}
	}
	return fmt.Errorf("%s is not responding", t.r.d.Name(t.peer))
}

// progress returns the bytes that the streams have moved in both directions, and whether one awaits a response.
func (t *transfer) progress() (bytes int64, isResponseDue bool) {
	for i := range t.streams {
		if s := t.streams[i].Load(); s != nil {
			bytes += s.c.BytesRead() + s.c.BytesWritten()
			isResponseDue = isResponseDue || s.isResponseDue()
		}
	}
	return bytes, isResponseDue
}
