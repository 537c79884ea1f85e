// Package relay transfers messages between nodes over streams opened by link.
//
// The client is the transport.Carrier for other home nodes and for gateways. The server delivers
// incoming messages to this node's mailboxes (Home) or, for external recipients, has this gateway
// send them (Gateway). The package stores nothing: queue keeps messages durably, and queue and the
// home node deduplicate.
//
// DESIGN.md in this directory describes the frames and the effect of a crash at each step.
package relay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"sync"
	"time"

	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/mesh/panics"
	"posthouse/transport"
)

// Service is the name under which streams are opened.
const Service = "relay"

// Times and bounds of a stream.
const (
	stallTimeout   = 5 * time.Second  // without any: failed, and link takes another path
	piece          = 8 << 10          // bytes of one write: that many are progress, so a line of 13 kbit/s is alive
	keepAliveEvery = 2 * time.Second  // between signs of life while something comes in or is logged
	idleStream     = 10 * time.Minute // the server's patience with a silent client; link sees a dead one sooner
	window         = 64               // messages unanswered
	windowSize     = 8 << 20          // bytes unanswered from which no further message starts
)

// Home takes messages for the mailboxes of this node.
type Home interface {
	// Start fixes a message's place in the order of its mailboxes without waiting
	// for the disk, as mailstore.Store.StartDelivery does. Calls for one mailbox
	// come one at a time. With an error body is still the caller's.
	Start(ctx context.Context, env transport.Envelope, rcpts []transport.Recipient, body *log.Draft, s *mime.Structure) (Started, error)
	// Where returns the home of a mailbox, for answers that it moved.
	Where(m mesh.MailboxID) (home mesh.NodeID, version uint64, ok bool)
}

// Started is a delivery whose place is fixed; *mailstore.Pending is one.
type Started interface {
	// Synced returns one result a recipient once they are on disk. It is always
	// called.
	Synced(ctx context.Context) ([]transport.Result, error)
}

// Gateway sends outside mail of other nodes; *queue.Queue is one.
type Gateway interface {
	// Take returns one result a recipient: transport.Taken, or how it ended if it
	// was taken before. The body is used up or discarded.
	Take(ctx context.Context, by mesh.NodeID, env transport.Envelope, rcpts []transport.Recipient, body *log.Draft,
		s *mime.Structure) ([]transport.Result, error)
	// Outcomes says how recipients stand that by had it send.
	Outcomes(by mesh.NodeID, id transport.MessageID, keys []string) ([]transport.Result, error)
}

// Deps is what relay needs from its surroundings.
type Deps struct {
	Self mesh.NodeID
	// Dial opens a stream to a node. ctx bounds the opening only.
	Dial func(ctx context.Context, node mesh.NodeID, service string) (net.Conn, error)
	// Name returns a node's name for people.
	Name   func(mesh.NodeID) string
	Member func(mesh.NodeID) bool
	// Gateways returns the gateways to offer outside legs to, best first.
	Gateways func() []mesh.NodeID
	// IsGateway reports whether this node takes outside legs now.
	IsGateway func() bool
	// LoggedIn reports whether a node is believed when it says that the user with that
	// address has logged in; nil: it is. A message of others comes as nobody's.
	LoggedIn func(peer mesh.NodeID, address string) bool
	Home     Home
	Gateway  Gateway
	NewDraft func() *log.Draft
	// Trace returns the header fields that this hop puts before a message from
	// that peer: complete lines, CRLF. Nil: one Received field.
	Trace func(peer mesh.NodeID, env *transport.Envelope) []byte
	// Now is the wall clock, for that field. Nil: time.Now.
	Now    func() time.Time
	Logger *slog.Logger
}

// Relay is both ends of the relay on one node. Safe for concurrent use.
type Relay struct {
	d       Deps
	buffers sync.Pool // of *[bufferSize]byte

	mu sync.Mutex
	// Gateways that failed us, until when the others go first.
	demoted map[mesh.NodeID]time.Time
}

// New returns a relay.
func New(d Deps) *Relay {
	if d.Logger == nil {
		d.Logger = slog.New(slog.DiscardHandler)
	}
	if d.Now == nil {
		d.Now = time.Now
	}
	r := &Relay{d: d, demoted: map[mesh.NodeID]time.Time{}}
	if r.d.Trace == nil {
		r.d.Trace = r.trace
	}
	return r
}

// trace is the Received field of RFC 5321 section 4.4, one a hop.
func (r *Relay) trace(peer mesh.NodeID, env *transport.Envelope) []byte {
	return fmt.Appendf(nil, "Received: from %s by %s with QUIC\r\n\tid %s; %s\r\n",
		r.d.Name(peer), r.d.Name(r.d.Self), env.ID, r.d.Now().UTC().Format("Mon, 02 Jan 2006 15:04:05 -0700"))
}

// stream is the client's end of a stream.
type stream struct {
	r    *Relay
	peer mesh.NodeID
	c    net.Conn
	out  chan []byte   // to the writer
	dead chan struct{} // closed when the stream has failed or ended
	idle chan struct{} // a token for each change of what is unanswered

	mu      sync.Mutex
	err     error
	closing bool // nothing more is sent
	next    uint64
	waiting map[uint64]*call
	size    int64 // bytes of the bodies unanswered
}

// call is a frame that waits for its answer.
type call struct {
	size     int64
	answer   func(kind byte, p []byte) error
	noAnswer func() // called when the stream ends without an answer; nil: nothing is to be done
}

func (r *Relay) open(ctx context.Context, node mesh.NodeID) (*stream, error) {
	dctx, cancel := context.WithTimeout(ctx, stallTimeout)
	defer cancel()
	c, err := r.d.Dial(dctx, node, Service)
	if err != nil {
		return nil, fmt.Errorf("reach %s: %w", r.d.Name(node), err)
	}
	return &stream{r: r, peer: node, c: c, out: make(chan []byte, 4), dead: make(chan struct{}), idle: make(chan struct{}, 1),
		waiting: map[uint64]*call{}}, nil
}

// run reads and writes until the stream ends. It owns all goroutines of it;
// drive is the one that sends.
func (s *stream) run(ctx context.Context, drive func(ctx context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var wg sync.WaitGroup
	wg.Go(func() { // ends blocked reads and writes
		select {
		case <-ctx.Done():
			s.fail(context.Cause(ctx))
		case <-s.dead:
			cancel(s.reason())
		}
		s.c.Close()
	})
	wg.Go(s.write)
	wg.Go(func() { s.fail(panics.Catch(s.r.d.Logger, "relay stream", s.read)) })
	err := s.send(ctx, []byte(preamble))
	if err == nil {
		err = panics.Catch(s.r.d.Logger, "relay stream", func() error { return drive(ctx) })
	}
	if err == nil {
		err = s.waitAnswered(ctx)
	}
	if err == nil {
		s.mu.Lock()
		s.closing = true
		s.mu.Unlock()
		err = s.send(ctx, appendHead(nil, frameClose, 0))
		if err == nil {
			close(s.out)
			<-s.dead // the server closes after its last answer
			if err = s.reason(); err == io.EOF {
				err = nil
			}
		}
	}
	if e := s.reason(); err != nil && e != nil && errors.Is(err, context.Canceled) {
		err = e
	}
	s.fail(cmp.Or(err, io.EOF))
	cancel(nil)
	wg.Wait()
	return err
}

func (s *stream) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err == nil {
		s.err = err
		close(s.dead)
	}
}

func (s *stream) reason() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

func (s *stream) send(ctx context.Context, b []byte) error {
	select {
	case s.out <- b:
		return nil
	case <-s.dead:
		return s.reason()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (s *stream) write() {
	var speed writeSpeed
	for {
		var b []byte
		var ok bool
		select {
		case b, ok = <-s.out:
			if !ok {
				return
			}
		case <-s.dead:
			return
		}
		var moved time.Time // a line that is fast needs no deadline for each piece
		for rest := b; len(rest) > 0; {
			now := time.Now()
			if now.Sub(moved) > stallTimeout/20 {
				moved = now
				s.c.SetWriteDeadline(now.Add(stallTimeout))
				s.extendReadDeadline()
			}
			n, err := s.c.Write(rest[:min(len(rest), speed.pieceSize(now))])
			hasSlowedDown := n >= piece && errors.Is(err, os.ErrDeadlineExceeded) // during a large write, but is alive
			if err != nil && !hasSlowedDown {
				s.fail(fmt.Errorf("send to %s: %w", s.r.d.Name(s.peer), err))
				return
			}
			speed.add(n, time.Now())
			rest = rest[n:]
		}
		s.r.releaseBuffer(b)
		s.extendReadDeadline()
	}
}

// writeSpeed chooses the size of a stream's writes. Each write waits for the connection's goroutine,
// so small ones are costly on a fast path. Only a path that has just proven fast gets large ones,
// because a stream through a third node cannot continue after a write has timed out.
type writeSpeed struct {
	since     time.Time // start of the current measurement
	bytes     int       // written since then
	fastUntil time.Time
}

// A path is fast for fastPeriod after it has taken fastBytes within fastPeriod.
const (
	fastBytes  = 1 << 20
	fastPeriod = 250 * time.Millisecond
)

// add records that a write of n bytes has ended.
func (w *writeSpeed) add(n int, now time.Time) {
	if now.Sub(w.since) > fastPeriod {
		w.since, w.bytes = now, 0
	} else if w.bytes += n; w.bytes >= fastBytes {
		w.since, w.bytes, w.fastUntil = now, 0, now.Add(fastPeriod)
	}
}

// pieceSize returns the most bytes to write at once.
func (w *writeSpeed) pieceSize(now time.Time) int {
	if now.Before(w.fastUntil) {
		return bufferSize
	}
	return piece
}

// extendReadDeadline moves the time by which something must be heard: never while nothing
// is awaited.
func (s *stream) extendReadDeadline() {
	s.mu.Lock()
	wait := len(s.waiting) > 0 || s.closing
	s.mu.Unlock()
	if wait {
		s.c.SetReadDeadline(time.Now().Add(stallTimeout))
	} else {
		s.c.SetReadDeadline(time.Time{})
	}
}

// read passes responses to their calls and returns the reason why the stream ended.
func (s *stream) read() error {
	var buf []byte
	for {
		kind, p, err := readFrame(s.c, buf)
		if err != nil {
			var t interface{ Timeout() bool }
			if errors.As(err, &t) && t.Timeout() {
				err = fmt.Errorf("%s is not responding", s.r.d.Name(s.peer))
			} else if err != io.EOF {
				err = fmt.Errorf("read from %s: %w", s.r.d.Name(s.peer), err)
			}
			return err
		}
		buf = p
		if kind != frameKeepAlive {
			var h struct {
				N uint64 `cbor:"1,keyasint"`
			}
			if err := decode(p, &h); err != nil {
				return err
			}
			s.mu.Lock()
			c := s.waiting[h.N]
			s.mu.Unlock()
			if c == nil {
				return fmt.Errorf("%w: answer to nothing", errProtocol)
			}
			if err := c.answer(kind, p); err != nil {
				return err
			}
			s.mu.Lock()
			delete(s.waiting, h.N)
			s.size -= c.size
			s.mu.Unlock()
			select {
			case s.idle <- struct{}{}:
			default:
			}
		}
		s.extendReadDeadline()
	}
}

// call registers a frame that wants an answer and returns its number. answer
// runs on the reader: it must not wait for the network.
func (s *stream) call(size int64, answer func(kind byte, p []byte) error) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.next++
	s.waiting[s.next] = &call{size: size, answer: answer}
	s.size += size
	return s.next
}

// onNoAnswer says what is to be done if no answer comes to a call.
func (s *stream) onNoAnswer(n uint64, f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.waiting[n]; c != nil {
		c.noAnswer = f
	}
}

// waitRoom waits until another message may start. Its own size does not count, so that a large
// message is on its way while the peer commits the previous one.
func (s *stream) waitRoom(ctx context.Context) error {
	return s.waitUntil(ctx, func() bool { return len(s.waiting) < window && s.size < windowSize })
}

func (s *stream) waitAnswered(ctx context.Context) error {
	return s.waitUntil(ctx, func() bool { return len(s.waiting) == 0 })
}

func (s *stream) waitUntil(ctx context.Context, ok func() bool) error {
	for {
		s.mu.Lock()
		good := ok()
		s.mu.Unlock()
		if good {
			return nil
		}
		select {
		case <-s.idle:
		case <-s.dead:
			return s.reason()
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}
