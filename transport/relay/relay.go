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

// Timeouts and limits of a stream.
const (
	stallTimeout   = 5 * time.Second  // without progress; the stream then fails, and link may use another path
	stallChecks    = 20               // per stallTimeout
	keepAliveEvery = 2 * time.Second  // while data arrives or a message is being stored
	idleStream     = 10 * time.Minute // the server's idle timeout; link detects a dead client sooner

	window     = transport.LaneLegs  // maximum unanswered messages
	windowSize = transport.LaneBytes // unanswered bytes at which no further message starts
)

// Conn is a stream to another node. *link.Conn implements it.
type Conn interface {
	net.Conn
	// BytesRead and BytesWritten count the bytes on the line. They grow during a Read or Write, which can take a minute.
	BytesRead() int64
	BytesWritten() int64
}

// Home stores messages in this node's mailboxes.
type Home interface {
	// Start fixes a message's position in its mailboxes without waiting for the disk, like mailstore.Store.StartDelivery.
	// Calls for one mailbox are sequential. After an error, the caller still owns body.
	Start(ctx context.Context, env transport.Envelope, rcpts []transport.Recipient, body *log.Draft, s *mime.Structure) (Started, error)
	// Where returns the home of a mailbox, for Moved results.
	Where(m mesh.MailboxID) (home mesh.NodeID, version uint64, ok bool)
}

// Started is a delivery whose position is fixed. *mailstore.Pending implements it.
type Started interface {
	// Synced returns one result per recipient once the delivery is on disk. The relay always calls it.
	Synced(ctx context.Context) ([]transport.Result, error)
}

// Gateway sends external mail for other nodes. *queue.Queue implements it.
type Gateway interface {
	// Take returns one result per recipient: transport.Taken, or the outcome if the recipient was offered before. It
	// consumes or discards body. ctx is from Deps.Disk; a message that fails because of it must not be sent.
	Take(ctx context.Context, by mesh.NodeID, env transport.Envelope, rcpts []transport.Recipient, body *log.Draft,
		s *mime.Structure) ([]transport.Result, error)
	// Outcomes returns the status of recipients that node by has offered.
	Outcomes(by mesh.NodeID, id transport.MessageID, keys []string) ([]transport.Result, error)
}

// Offer describes a message that a peer is about to send.
type Offer struct {
	Peer       mesh.NodeID
	Envelope   *transport.Envelope
	Recipients []transport.Recipient
	// StateIndex is the peer's Deps.StateIndex, or 0.
	StateIndex uint64
}

// Senders checks the senders of messages between nodes.
type Senders interface {
	// Vouch amends the envelope of a message that is about to go to a peer.
	Vouch(peer mesh.NodeID, env *transport.Envelope, body transport.Body) error
	// Check amends the envelope of a sealed message from a peer, whose Deps.StateIndex is stateIndex. It returns body, or
	// discards that and returns another sealed draft.
	Check(ctx context.Context, peer mesh.NodeID, stateIndex uint64, env *transport.Envelope, rcpts []transport.Recipient,
		body *log.Draft) (*log.Draft, error)
}

// Deps holds the relay's dependencies.
type Deps struct {
	Self mesh.NodeID
	// Dial opens a stream to a node. ctx bounds the opening only.
	Dial func(ctx context.Context, node mesh.NodeID, service string) (Conn, error)
	// Name returns a node's display name.
	Name func(mesh.NodeID) string
	// Member reports whether a node is or was a member. Mail that entered at a former one may have been taken over.
	Member func(mesh.NodeID) bool
	// Gateways returns the gateways to offer external mail to, best first.
	Gateways func() []mesh.NodeID
	// IsGateway reports whether this node currently accepts external mail from other nodes.
	IsGateway func() bool
	// LoggedIn reports whether a peer is trusted to assert that this user authenticated. If not, Envelope.Login is
	// cleared. If nil, every peer is trusted.
	LoggedIn func(peer mesh.NodeID, address string) bool
	// StateIndex, if set, returns the last change of the domain state that this node has applied.
	StateIndex func() uint64
	// Admit, if set, may refuse a valid message before its data is read.
	Admit func(Offer) *transport.Fault
	// Senders may be nil, and all senders are then believed.
	Senders Senders
	// Confirm, if set, makes everything that this node has stored a part of the history that its peers check. It precedes
	// the last result of a burst, and must return within a few seconds.
	Confirm  func(ctx context.Context, peer mesh.NodeID)
	Home     Home
	Gateway  Gateway
	NewDraft func() *log.Draft
	// Disk returns a context that ends when this node's disk hangs, and stays ended afterward. Its cause is the reply to new
	// messages. If nil, the disk never hangs.
	Disk func() context.Context
	// Trace returns the header fields, with CRLF, that this hop prepends to a message from peer. The default is one
	// Received field.
	Trace func(peer mesh.NodeID, env *transport.Envelope) []byte
	// Now is the clock for that field. The default is time.Now.
	Now    func() time.Time
	Logger *slog.Logger
}

// Relay is a node's relay client and server. It is safe for concurrent use.
type Relay struct {
	d       Deps
	buffers sync.Pool // of *[bufferSize]byte

	mu sync.Mutex
	// demoted holds the time until which each failed gateway is tried last.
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
	if d.Disk == nil {
		d.Disk = context.Background
	}
	r := &Relay{d: d, demoted: map[mesh.NodeID]time.Time{}}
	if r.d.Trace == nil {
		r.d.Trace = r.trace
	}
	return r
}

// trace returns this hop's Received field (RFC 5321 section 4.4).
func (r *Relay) trace(peer mesh.NodeID, env *transport.Envelope) []byte {
	return fmt.Appendf(nil, "Received: from %s by %s with QUIC\r\n\tid %s; %s\r\n",
		r.d.Name(peer), r.d.Name(r.d.Self), env.ID, r.d.Now().UTC().Format("Mon, 02 Jan 2006 15:04:05 -0700"))
}

// stream is the client's end of a stream.
type stream struct {
	r    *Relay
	peer mesh.NodeID
	c    Conn
	out  chan []byte   // to the writer
	dead chan struct{} // closed when the stream has failed or ended
	idle chan struct{} // signaled after each response

	mu      sync.Mutex
	err     error
	closing bool // nothing more is sent
	next    uint64
	waiting map[uint64]*call
	size    int64 // total bytes of the unanswered messages
}

// call is a request that awaits its response.
type call struct {
	size     int64
	answer   func(kind byte, p []byte) error
	noAnswer func() // optional; called if the stream ends without a response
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

// run starts the stream's reader and writer, calls drive to send the requests, and returns once the stream and all its
// goroutines have ended.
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
			<-s.dead // the server closes after its last response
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
	for _, c := range s.waiting { // no longer changes: the stream's goroutines have ended
		if c.noAnswer != nil {
			c.noAnswer()
		}
	}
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

// write passes each buffer to one Write, which link compresses on its own.
func (s *stream) write() {
	for {
		select {
		case b, ok := <-s.out:
			if !ok {
				return
			}
			if _, err := s.c.Write(b); err != nil {
				s.fail(fmt.Errorf("send to %s: %w", s.r.d.Name(s.peer), err))
				return
			}
			s.r.releaseBuffer(b)
		case <-s.dead:
			return
		}
	}
}

func (s *stream) isResponseDue() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err == nil && (len(s.waiting) > 0 || s.closing)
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
	}
}

// call registers a request and returns its number. answer runs on the reader's goroutine and must not wait for the
// network.
func (s *stream) call(size int64, answer func(kind byte, p []byte) error) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.next++
	s.waiting[s.next] = &call{size: size, answer: answer}
	s.size += size
	return s.next
}

// onNoAnswer sets the function to call if request n gets no response.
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
