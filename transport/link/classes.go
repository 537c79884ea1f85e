package link

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"posthouse/mesh"
)

// This file dials the connections other than Control, when a stream needs one.

// classDial is an attempt to make such a connection. It outlasts the callers that wait for it, because a handshake that is
// abandoned and repeated adds to the congestion that made it slow.
type classDial struct {
	addr   string
	cancel context.CancelFunc // abandons the handshake
	done   chan struct{}
	err    error // valid after done
}

// session returns the connection to p for class, dialing one if necessary.
func (e *Endpoint) session(ctx context.Context, p *peer, class Class) (*session, error) {
	e.awaitProbe(ctx, p)
	control, err := e.control(ctx, p)
	if err != nil || class == Control {
		return control, err
	}
	e.mu.Lock()
	if s := p.current(class); s != nil && !s.isExpiring() && !s.predatesOutage(control) && (s.socket == nil || control.socket != nil) {
		e.mu.Unlock()
		return s, nil
	}
	d := control.dial(class, true)
	e.mu.Unlock()
	err = control.await(ctx, d)
	e.mu.Lock()
	defer e.mu.Unlock()
	if s := p.current(class); s != nil {
		return s, nil
	}
	return nil, fmt.Errorf("%w: dial for bulk: %w", ErrUnreachable, cmp.Or(err, errors.New("the connection has ended")))
}

// dialTime returns how long a handshake and hello, which take three round trips, may last beside the control connection s.
func (s *session) dialTime() time.Duration {
	return max(directWait, 6*s.conn.ConnectionStats().SmoothedRTT)
}

// await waits for an attempt. It gives up early if the control connection s is silent too, because the path has then
// failed although s has not timed out yet.
func (s *session) await(ctx context.Context, d *classDial) error {
	tick := time.NewTicker(s.dialTime() / 2)
	defer tick.Stop()
	var received uint64
	for ticks := 1; ; ticks++ {
		select {
		case <-d.done:
			return d.err
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
		if now := s.conn.ConnectionStats().PacketsReceived; ticks == 1 {
			received = now
		} else if now == received {
			return context.DeadlineExceeded
		}
	}
}

// dial returns the attempt that is in progress for class at the current address of the control connection s, or starts one.
// The caller holds e.mu.
func (s *session) dial(class Class, mayCallBack bool) *classDial {
	e, addr := s.e, s.conn.RemoteAddr()
	if d := s.dials[class]; d != nil && d.addr == addr.String() {
		return d
	}
	e.learn(s.peer, s)
	attempt, cancel := context.WithCancel(s.conn.Context())
	d := &classDial{addr: addr.String(), cancel: cancel, done: make(chan struct{})}
	s.dials[class] = d
	wait := e.takeTurn()
	isStarted := e.spawnLocked(func(ctx context.Context) {
		defer close(d.done)
		defer cancel()
		mesh.Sleep(attempt, wait)
		if d.err = attempt.Err(); d.err == nil {
			if mayCallBack {
				e.spawn(func(context.Context) { s.askIfSlow(attempt, class) })
			}
			e.mu.Lock()
			s.protectHandshake()
			e.mu.Unlock()

			var c *session
			if c, d.err = e.connect(ctx, attempt, s.peer, addr, class); d.err == nil && c.peer != s.peer {
				d.err = errWrongNode
			}
		}
		e.mu.Lock()
		defer e.mu.Unlock()
		if s.dials[class] == d {
			s.dials[class] = nil
		}
	})
	if !isStarted {
		d.err = ErrClosed
		close(d.done)
	}
	return d
}

// askIfSlow asks the peer to dial this node for class, unless the attempt ends soon. The peer's router may block
// unsolicited packets, or may have assigned an address that the control connection s has not seen yet.
func (s *session) askIfSlow(attempt context.Context, class Class) {
	half := s.dialTime() / 2
	if !mesh.Sleep(attempt, half) {
		return
	}
	check := time.AfterFunc(half, func() {
		if s.socket == nil {
			s.requestCheck() // a handshake needs full-size packets
		}
	})
	s.request(attempt, header{kind: kindCallBack, class: class}) // its connection ends the attempt
	<-attempt.Done()
	check.Stop()
}

// answerCallBack handles kindCallBack. It ends the stream once the connection is established.
func answerCallBack(c *Conn, class Class) {
	c.s.e.mu.Lock()
	d := c.s.dial(class, false)
	c.s.e.mu.Unlock()
	<-d.done
	if d.err != nil {
		c.reset(streamNoRoute)
		return
	}
	c.Close()
}

// request sends a header and waits for the peer to end the stream (success) or reset it.
func (s *session) request(ctx context.Context, h header) error {
	c, err := s.openStream(ctx, h)
	if err != nil {
		return err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, c.Reset)()
	c.CloseWrite()
	if _, err := c.Read(make([]byte, 1)); err != io.EOF {
		return cmp.Or(err, errors.New("unexpected response"))
	}
	return nil
}
