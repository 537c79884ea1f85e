package link

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quic-go/quic-go"

	"posthouse/mesh"
	"posthouse/mesh/panics"
)

// Conn is a stream between a service and a client on two nodes. It is a net.Conn with synthetic addresses (see Addr).
// Reads and writes return io.EOF and timeouts as net.Conn does; other errors wrap those of this package. One Read, one
// Write and any of the other methods may run concurrently.
type Conn struct {
	s      *session // to the peer, or to the forwarding node
	st     *quic.Stream
	tls    *tls.Conn // for a spliced stream, TLS with the peer over under; otherwise nil
	under  *Conn
	peer   *peer
	blocks *blockReader // nil unless the stream is compressed

	stall   atomic.Int64 // a time.Duration; see SetStallTimeout
	written atomic.Int64
	arrived atomic.Int64
	payload *atomic.Int64 // shared by the streams of one purpose

	wmu    sync.Mutex  // held by Write so that Close can detect it; Close never waits for it
	closed atomic.Bool // also set by Reset
}

var _ net.Conn = (*Conn)(nil)

// newConn wraps a stream that the caller has counted with session.used.
func newConn(s *session, st *quic.Stream) *Conn {
	return &Conn{s: s, st: st, peer: s.peer, payload: s.e.payloadCounter(purposeLink)}
}

// applyHeader turns on compression if the stream's header asks for it.
func (c *Conn) applyHeader(h header) {
	if h.class&Compressed != 0 {
		c.blocks = &blockReader{codec: c.s.e.codec, read: c.read}
	}
}

// direct returns the stream to the next node, which carries c if that is spliced.
func (c *Conn) direct() *Conn { return cmp.Or(c.under, c) }

// Peer returns the remote node, as authenticated by its key.
func (c *Conn) Peer() mesh.NodeID { return c.peer.id }

// Via returns the node that forwards the stream, or 0 if it is direct.
func (c *Conn) Via() mesh.NodeID {
	if c.tls == nil {
		return 0
	}
	return c.s.peer.id
}

// LocalAddr returns the synthetic address of this node.
func (c *Conn) LocalAddr() net.Addr {
	c.s.e.mu.Lock()
	defer c.s.e.mu.Unlock()
	return Addr(c.s.e.self)
}

// RemoteAddr returns the synthetic address of Peer.
func (c *Conn) RemoteAddr() net.Addr { return Addr(c.peer.id) }

// Read implements io.Reader.
func (c *Conn) Read(p []byte) (int, error) {
	var n int
	var err error
	if c.blocks != nil {
		n, err = c.blocks.Read(p)
	} else {
		n, err = c.read(p)
	}
	return n, streamError(err)
}

func (c *Conn) read(p []byte) (int, error) {
	if c.tls != nil {
		return c.tls.Read(p)
	}
	if d := c.stall.Load(); d > 0 {
		c.st.SetReadDeadline(time.Now().Add(time.Duration(d)))
	}
	n, err := c.st.Read(p)
	c.arrived.Add(int64(n))
	c.payload.Add(int64(n))
	return n, err
}

// Write implements io.Writer. Written data is sent even after Close, as long as the connection lasts, but only a
// response proves that it arrived.
func (c *Conn) Write(p []byte) (n int, err error) {
	c.wmu.Lock()
	defer c.wmu.Unlock()
	if c.blocks != nil {
		n, err = c.s.e.codec.writeBlocks(c.write, p, c.direct().isSlow)
	} else {
		n, err = c.write(p)
	}
	return n, streamError(err)
}

// WriteEach is a Write of each piece, except that they go to the line together, which is faster for small ones. It
// needs memory for all of them.
func (c *Conn) WriteEach(pieces [][]byte) error {
	c.wmu.Lock()
	defer c.wmu.Unlock()
	var all bytes.Buffer // its writes cannot fail
	for _, p := range pieces {
		all.Grow(len(p))
		if c.blocks != nil {
			c.s.e.codec.writeBlocks(all.Write, p, c.direct().isSlow)
		} else {
			all.Write(p)
		}
	}
	_, err := c.write(all.Bytes())
	return streamError(err)
}

// write sends p in chunks, each when the limits and the pacer allow it.
func (c *Conn) write(p []byte) (written int, err error) {
	if c.tls != nil {
		return c.tls.Write(p)
	}
	ctx := c.st.Context() // once it has ended, the stream's Write returns the reason
	pace, throttles := c.s.pacer, c.throttles()
	for {
		n := len(p) - written
		for _, t := range throttles {
			n = min(n, t.chunkBytes())
		}
		if pace != nil && n > 0 {
			n = min(n, pace.chunkBytes())
			for _, t := range throttles {
				t.wait(ctx, n)
			}
			n = pace.wait(ctx, n)
		}
		if d := c.stall.Load(); d > 0 {
			n = min(n, chunk)
			c.st.SetDeadline(time.Now().Add(time.Duration(d))) // a reply is not due before its request has been sent
		}
		n, err = c.st.Write(p[written : written+n])
		c.written.Add(int64(n))
		c.payload.Add(int64(n))
		if pace != nil {
			pace.wrote(n)
		}
		if written += n; err != nil || written == len(p) {
			return written, err
		}
	}
}

func (c *Conn) throttles() []*throttle {
	if c.s.class != Copy {
		return nil
	}
	return []*throttle{&c.peer.copies, &c.s.e.copies}
}

// isSlow reports whether compression would make the stream faster.
func (c *Conn) isSlow() bool {
	pace := c.s.pacer
	return pace == nil || !pace.isFasterThan(compressorRate) ||
		slices.ContainsFunc(c.throttles(), func(t *throttle) bool { return t.isBelow(compressorRate) })
}

// BytesWritten returns the bytes that have left for the line, after compression. It grows during a long Write.
func (c *Conn) BytesWritten() int64 { return c.direct().written.Load() }

// BytesRead returns the bytes that were read from the line, before decompression. It grows while a Read waits for the
// rest of a block.
func (c *Conn) BytesRead() int64 { return c.direct().arrived.Load() }

// SetStallTimeout replaces the deadlines: a Read or Write then fails only if the stream makes no progress for d,
// however long it takes in all. A Write does not count the time for which this node's pacing and limits hold it back.
// Zero ends this and clears the deadlines.
func (c *Conn) SetStallTimeout(d time.Duration) {
	c.direct().stall.Store(int64(d))
	if d == 0 {
		c.SetDeadline(time.Time{})
	}
}

// CloseWrite closes the sending side. The peer reads io.EOF after the written data.
func (c *Conn) CloseWrite() error {
	if c.tls != nil {
		return errors.Join(streamError(c.tls.CloseWrite()), c.under.CloseWrite())
	}
	return streamError(c.st.Close())
}

// Close closes the stream: written data is still sent, and further data from the peer is refused. A Write in progress
// is aborted, and the peer then reads ErrReset. Closing a spliced stream may take a few seconds. Further calls do
// nothing and return immediately, even during the first.
func (c *Conn) Close() error {
	if c.closed.Swap(true) {
		return nil
	}
	if c.tls != nil {
		c.untrackSplice()
		return streamError(c.tls.Close()) // closes under
	}
	if c.wmu.TryLock() {
		c.st.Close()
		c.wmu.Unlock()
	} else {
		c.st.CancelWrite(streamClosed)
	}
	c.st.CancelRead(streamClosed)
	c.s.used(-1)
	return nil
}

// Reset aborts the stream. Unsent data is discarded, and the peer reads ErrReset.
func (c *Conn) Reset() { c.reset(streamClosed) }

func (c *Conn) reset(code quic.StreamErrorCode) {
	if c.closed.Swap(true) {
		return
	}
	if c.tls != nil {
		c.untrackSplice()
		c.under.reset(code)
		return
	}
	c.st.CancelWrite(code)
	c.st.CancelRead(code)
	c.s.used(-1)
}

// SetDeadline implements net.Conn.
func (c *Conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// SetReadDeadline implements net.Conn.
func (c *Conn) SetReadDeadline(t time.Time) error {
	return c.direct().st.SetReadDeadline(t)
}

// SetWriteDeadline implements net.Conn. A paced write checks the deadline only after its pacing delay. A spliced or
// compressed stream cannot be written after a timeout.
func (c *Conn) SetWriteDeadline(t time.Time) error {
	return c.direct().st.SetWriteDeadline(t)
}

// streamError translates read and write errors to those of this package. io.EOF and timeouts are unchanged.
func streamError(err error) error {
	if err == nil || err == io.EOF {
		return err
	}
	var alert tls.AlertError
	switch {
	case errors.As(err, &alert):
		if alert == 42 { // bad_certificate: the peer rejected our key
			return fmt.Errorf("%w: %w", ErrNotAdmitted, err)
		}
		return fmt.Errorf("%w: %w", ErrReset, err)
	case errors.Is(err, io.ErrUnexpectedEOF):
		return fmt.Errorf("%w: %w", ErrReset, err)
	}
	if err = wireError(err); errors.Is(err, net.ErrClosed) {
		return fmt.Errorf("%w: %w", ErrClosed, err)
	}
	return err
}

// Listener accepts the streams for one service.
type Listener struct {
	e     *Endpoint
	name  string
	queue chan *Conn
	done  chan struct{}
	once  sync.Once
}

// Listen registers a service by its name and version, such as "relay/1", which may contain a-z, 0-9, '-', '.' and '/'.
// Up to Config.Backlog streams wait for Accept, and further ones are refused with ErrBusy. A slow service does not
// delay others.
func (e *Endpoint) Listen(service string) (*Listener, error) {
	if err := checkName(service); err != nil {
		return nil, fmt.Errorf("listen: %w", err)
	}
	l := &Listener{e: e, name: service, queue: make(chan *Conn, e.cfg.Backlog), done: make(chan struct{})}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.services[service] != nil {
		return nil, fmt.Errorf("listen: service %q is offered already", service)
	}
	e.services[service] = l
	return l, nil
}

// Accept waits for the next stream. It returns ErrClosed when the listener or the
// endpoint is closed, or the context's error.
func (l *Listener) Accept(ctx context.Context) (*Conn, error) {
	select {
	case <-l.done:
		return nil, ErrClosed
	default:
	}
	select {
	case c := <-l.queue:
		return c, nil
	case <-l.done:
		return nil, ErrClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Close unregisters the service and refuses the waiting streams.
func (l *Listener) Close() error {
	l.e.mu.Lock()
	if l.e.services[l.name] == l {
		delete(l.e.services, l.name)
	}
	l.shut()
	l.e.mu.Unlock()
	for {
		select {
		case c := <-l.queue:
			c.reset(streamNoService)
		default:
			return nil
		}
	}
}

func (l *Listener) shut() { l.once.Do(func() { close(l.done) }) }

// deliver hands c to the service, or refuses it.
func (e *Endpoint) deliver(c *Conn, service string) {
	e.mu.Lock()
	l := e.services[service]
	code := streamNoService
	if l != nil {
		c.payload = e.payloadCounter(service)
		select {
		case l.queue <- c:
			e.mu.Unlock()
			return
		default:
			code = streamBusy
		}
	}
	e.mu.Unlock()
	e.log.Warn("stream refused", "peer", c.Peer().String(), "service", service, "busy", code == streamBusy)
	c.reset(code)
}

// Dial opens a stream to a service of node, directly or else through a third node (see Conn.Via). It does not wait for
// a response, so ErrNoService and ErrBusy are returned by the first Read or a later Write. Its own errors wrap
// ErrUnreachable, ErrNotAdmitted or ErrClosed.
func (e *Endpoint) Dial(ctx context.Context, node mesh.NodeID, service string, class Class) (*Conn, error) {
	p, err := e.target(node, service, class)
	if err != nil {
		return nil, err
	}
	s, err := e.session(ctx, p, class&^Compressed)
	if err == nil {
		var c *Conn
		if c, err = s.openStream(ctx, header{kind: kindService, class: class, name: service}); err == nil {
			c.payload = e.payloadCounter(service)
			return c, nil
		}
	}
	if !errors.Is(err, ErrUnreachable) || ctx.Err() != nil {
		return nil, fmt.Errorf("dial %s at %v: %w", service, node, err)
	}
	c, verr := e.dialThrough(ctx, p, service, class)
	if verr != nil {
		return nil, fmt.Errorf("dial %s at %v: %w; via other nodes: %w", service, node, err, verr)
	}
	return c, nil
}

// target checks the arguments of a dial.
func (e *Endpoint) target(node mesh.NodeID, service string, class Class) (*peer, error) {
	if err := checkName(service); err != nil {
		return nil, fmt.Errorf("dial: %w", err)
	}
	if !(class &^ Compressed).valid() {
		return nil, fmt.Errorf("dial %s: class %d", service, class)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	p := e.peers[node]
	if p == nil {
		return nil, fmt.Errorf("dial %s at %v: %w", service, node, ErrNotAdmitted)
	}
	if e.isFenced(p) {
		return nil, fmt.Errorf("dial %s at %v: %w: %w", service, node, ErrUnreachable, errTwins)
	}
	return p, nil
}

// openStream opens a stream and sends its header. It waits while the peer's limit (Config.Streams) is reached.
func (s *session) openStream(ctx context.Context, h header) (*Conn, error) {
	s.used(1)
	st, err := s.conn.OpenStreamSync(ctx)
	if err != nil {
		s.used(-1)
		if ctx.Err() != nil {
			return nil, fmt.Errorf("%w: all streams are in use: %w", ErrBusy, ctx.Err())
		}
		return nil, wireError(err)
	}
	c := newConn(s, st)
	c.applyHeader(h)
	// The header is small, so this does not block, and it is sent together with the next write.
	if _, err := st.Write(h.encode()); err != nil {
		c.Reset()
		return nil, wireError(err)
	}
	return c, nil
}

// acceptStreams accepts the peer's streams until the connection ends. QUIC limits their number.
func (s *session) acceptStreams() {
	for {
		st, err := s.conn.AcceptStream(s.conn.Context())
		if err != nil {
			return
		}
		s.used(1)
		c := newConn(s, st)
		handle := func(ctx context.Context) {
			if panics.Catch(s.e.log, "stream from another office", func() error { s.incoming(ctx, c); return nil }) != nil {
				c.Reset()
			}
		}
		if !s.e.spawn(handle) {
			c.Reset()
		}
	}
}

// headerWait limits how long an admitted peer may take to send a hello or a stream's header, or to finish the handshake of a
// spliced stream. On a full line, its bytes can be dropped several times.
const headerWait = 30 * time.Second

// incoming reads a stream's header and dispatches the stream.
func (s *session) incoming(ctx context.Context, c *Conn) {
	e := s.e
	c.st.SetReadDeadline(time.Now().Add(headerWait))
	h, err := readHeader(c.st)
	if err != nil {
		e.log.Warn("stream refused", "peer", s.peer.id.String(), "err", err)
		c.reset(streamProtocol)
		return
	}
	c.st.SetReadDeadline(time.Time{})
	switch h.kind {
	case kindService:
		c.applyHeader(h)
		e.deliver(c, h.name)
	case kindVia:
		e.forwardStream(ctx, c, h)
	case kindSpliced:
		e.acceptSpliced(ctx, c, h)
	case kindPeers:
		e.answerPeers(c)
	case kindCallBack:
		answerCallBack(c, h.class)
	case kindIntroduce:
		e.introduce(ctx, c, h.node)
	case kindSeenAt:
		e.seenAt(c, h)
	case kindEcho:
		answerEcho(c)
	case kindMark:
		e.receiveMark(c, h)
	}
}
