package link

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quic-go/quic-go"

	"posthouse/mesh"
)

const (
	joinVersion     = 1
	maxJoinsPerAddr = 2               // concurrent
	joinEvery       = time.Second / 4 // average interval between new joins
	joinBurst       = 16              // joins that may begin at once
	joinGrace       = 2 * time.Second // time for the joiner to read the last response
	exporterLabel   = "EXPORTER-posthouse-join"
)

// JoinConn is the first stream of a join, used before either side has admitted the other. Its connection gives access
// to no service and ends after Config.JoinLifetime. The joiner sends first.
type JoinConn struct {
	*quic.Stream
	conn     *quic.Conn
	Key      mesh.KeyHash   // the remote key, authenticated by the handshake
	Addr     netip.AddrPort // through a tunnel, its port is 0, because the other side's UDP port is unknown
	Exporter []byte         // 32 bytes, equal at both ends and unique to this session (RFC 8446 section 7.5)
	isDialer bool
	lifetime time.Duration
	isKept   atomic.Bool // see KeepOpen
	closed   chan struct{}
	once     sync.Once
}

// Close ends the join. Written data is still sent: the admitting side keeps the connection open until the joiner closes
// it, for at most two seconds.
func (j *JoinConn) Close() error {
	j.once.Do(func() {
		j.Stream.Close()
		j.Stream.CancelRead(streamClosed)
		close(j.closed)
	})
	return nil
}

// KeepOpen exempts the connection from Config.JoinLifetime, for a caller that has authorized the other side.
func (j *JoinConn) KeepOpen() { j.isKept.Store(true) }

// OpenStream opens another stream on the connection. The other side must call AcceptStream, and sees the stream once it has data.
func (j *JoinConn) OpenStream(ctx context.Context) (net.Conn, error) {
	st, err := j.conn.OpenStreamSync(ctx)
	if err != nil {
		return nil, err
	}
	return joinStream{st, j.conn}, nil
}

// AcceptStream waits for a stream that the other side has opened with OpenStream. It fails when the connection ends.
func (j *JoinConn) AcceptStream(ctx context.Context) (net.Conn, error) {
	st, err := j.conn.AcceptStream(ctx)
	if err != nil {
		return nil, err
	}
	return joinStream{st, j.conn}, nil
}

// joinStream is a further stream of a join's connection.
type joinStream struct {
	*quic.Stream
	conn *quic.Conn
}

// Close ends both directions. Written data is still sent.
func (s joinStream) Close() error {
	s.CancelRead(streamClosed)
	return s.Stream.Close()
}

// LocalAddr implements net.Conn.
func (s joinStream) LocalAddr() net.Addr { return s.conn.LocalAddr() }

// RemoteAddr implements net.Conn.
func (s joinStream) RemoteAddr() net.Addr { return s.conn.RemoteAddr() }

// supervise closes the connection when the join ends or exceeds its lifetime.
func (j *JoinConn) supervise(ctx context.Context) {
	defer j.conn.CloseWithError(codeBye, "")
	defer j.Close()
	lifetime := time.NewTimer(j.lifetime)
	defer lifetime.Stop()
	for isOpen := true; isOpen; {
		select {
		case <-lifetime.C:
			if !j.isKept.Load() {
				return
			}
		case <-j.conn.Context().Done():
			return
		case <-ctx.Done():
			return
		case <-j.closed:
			isOpen = false
		}
	}
	if j.isDialer {
		return
	}
	lifetime.Reset(joinGrace)
	select {
	case <-lifetime.C:
	case <-j.conn.Context().Done():
	case <-ctx.Done():
	}
}

// joinGate limits joins: in total, per address, and by rate on the monotonic clock.
type joinGate struct {
	mu     sync.Mutex
	open   int
	from   map[netip.Addr]int
	credit float64
	last   time.Time
}

func (g *joinGate) enter(now time.Time, from netip.Addr, limit int) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.last.IsZero() {
		g.credit, g.from = joinBurst, map[netip.Addr]int{}
	} else {
		g.credit = min(joinBurst, g.credit+float64(now.Sub(g.last))/float64(joinEvery))
	}
	g.last = now
	if g.credit < 1 || g.open >= limit || g.from[from] >= maxJoinsPerAddr {
		return false
	}
	g.credit--
	g.open++
	g.from[from]++
	return true
}

func (g *joinGate) leave(from netip.Addr) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.open--
	if g.from[from]--; g.from[from] == 0 {
		delete(g.from, from)
	}
}

// JoinListener accepts join requests. Without one, they are rejected during the handshake.
type JoinListener struct {
	e    *Endpoint
	done chan struct{}
	once sync.Once
}

// ListenJoin starts accepting join requests. Only one listener may be open at a time.
func (e *Endpoint) ListenJoin() (*JoinListener, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.joining {
		return nil, fmt.Errorf("listen for joins: somebody does already")
	}
	e.joining = true
	return &JoinListener{e: e, done: make(chan struct{})}, nil
}

// Accept waits for the next join. Its error is ErrClosed or that of the context.
func (l *JoinListener) Accept(ctx context.Context) (*JoinConn, error) {
	l.e.mu.Lock()
	running := l.e.ctx
	l.e.mu.Unlock()
	var stopped <-chan struct{}
	if running != nil {
		stopped = running.Done()
	}
	for {
		select {
		case j := <-l.e.joins:
			if j.conn.Context().Err() == nil { // skip joiners that gave up while queued
				return j, nil
			}
		case <-l.done:
			return nil, ErrClosed
		case <-stopped:
			return nil, ErrClosed
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// Close stops accepting joins. Those already accepted continue.
func (l *JoinListener) Close() error {
	l.once.Do(func() {
		l.e.mu.Lock()
		l.e.joining = false
		close(l.done)
		l.e.mu.Unlock()
	})
	return nil
}

func (e *Endpoint) newJoin(conn *quic.Conn, st *quic.Stream, dialed bool) (*JoinConn, error) {
	cs := conn.ConnectionState().TLS
	key, err := e.deps.Identity.Peer(cs)
	if err != nil {
		return nil, err
	}
	exporter, err := cs.ExportKeyingMaterial(exporterLabel, nil, 32)
	if err != nil {
		return nil, fmt.Errorf("export keying material: %w", err)
	}
	j := &JoinConn{
		Stream: st, conn: conn, Key: key, Addr: joinAddrOf(conn), Exporter: exporter,
		isDialer: dialed, lifetime: e.cfg.JoinLifetime, closed: make(chan struct{}),
	}
	if !e.spawn(j.supervise) {
		return nil, ErrClosed
	}
	holdSocket(conn)
	return j, nil
}

func addrOf(conn *quic.Conn) netip.AddrPort { return udpAddrPort(conn.RemoteAddr()) }

// udpAddrPort returns the zero value unless addr is a UDP address.
func udpAddrPort(addr net.Addr) netip.AddrPort {
	a, ok := addr.(*net.UDPAddr)
	if !ok {
		return netip.AddrPort{}
	}
	ap := a.AddrPort()
	return netip.AddrPortFrom(ap.Addr().Unmap(), ap.Port())
}

func joinAddrOf(conn *quic.Conn) netip.AddrPort {
	if socket := socketOf(conn); socket != nil {
		return netip.AddrPortFrom(socket.Remote().Addr(), 0)
	}
	return addrOf(conn)
}

func (e *Endpoint) acceptJoin(ctx context.Context, conn *quic.Conn) {
	from := joinAddrOf(conn).Addr()
	if from.IsLoopback() && socketOf(conn) != nil {
		// Anyone on the Internet would pass the checks of the source address as this machine.
		conn.CloseWithError(codeRefused, "an office cannot join through a reverse proxy")
		return
	}
	if !e.joinGate.enter(time.Now(), from, e.cfg.Joins) {
		conn.CloseWithError(codeTooMany, "too many join requests: try again in a minute")
		return
	}
	defer e.joinGate.leave(from)
	j, err := e.firstJoinBytes(ctx, conn)
	if err != nil {
		e.log.Info("join refused", "addr", from.String(), "err", err)
		conn.CloseWithError(codeProtocol, "no proper join")
		return
	}
	// The channel has room for as many joins as the gate admits.
	select {
	case e.joins <- j:
		<-j.closed
	default:
		j.Close()
	}
}

func (e *Endpoint) firstJoinBytes(ctx context.Context, conn *quic.Conn) (*JoinConn, error) {
	ctx, cancel := context.WithTimeout(ctx, e.cfg.HandshakeTimeout)
	defer cancel()
	st, err := conn.AcceptStream(ctx)
	if err != nil {
		return nil, fmt.Errorf("wait for join: %w", err)
	}
	st.SetReadDeadline(time.Now().Add(e.cfg.HandshakeTimeout))
	var version [1]byte
	if _, err := st.Read(version[:]); err != nil {
		return nil, fmt.Errorf("read join: %w", err)
	}
	if version[0] != joinVersion {
		return nil, fmt.Errorf("read join: version %d", version[0])
	}
	st.SetReadDeadline(time.Time{})
	if _, err := st.Write([]byte{joinVersion}); err != nil {
		return nil, fmt.Errorf("answer join: %w", err)
	}
	return e.newJoin(conn, st, false)
}

// DialJoin connects over UDP to a node that may admit this one. expect checks that node's key during the handshake, and
// its error is returned. Run must be in progress, but no peers need to be set.
func (e *Endpoint) DialJoin(ctx context.Context, addr netip.AddrPort, expect func(mesh.KeyHash) error) (*JoinConn, error) {
	return e.dialJoin(ctx, net.UDPAddrFromAddrPort(addr), expect)
}

// DialJoinOrTunnel is like DialJoin. If the node does not answer, it tries a tunnel to httpsPort at the same IP address.
func (e *Endpoint) DialJoinOrTunnel(ctx context.Context, addr netip.AddrPort, host string, httpsPort uint16,
	expect func(mesh.KeyHash) error) (*JoinConn, error) {
	j, err := e.DialJoin(ctx, addr, expect)
	targets := tunnelTargets([]netip.AddrPort{addr}, host, httpsPort)
	if err == nil || isAnswer(err) || len(targets) == 0 || e.deps.Tunnels == nil {
		return j, err
	}
	opening, cancel := context.WithTimeout(ctx, e.cfg.HandshakeTimeout)
	defer cancel()
	socket, tunnelErr := e.deps.Tunnels.Dial(opening, targets[0])
	if tunnelErr != nil {
		return nil, fmt.Errorf("%w; %w", err, tunnelErr)
	}
	if j, err = e.dialJoin(ctx, socket, expect); err != nil {
		socket.Close()
	}
	return j, err
}

// isAnswer reports whether a connection failed because one side refused the other, which shows that the path works.
func isAnswer(err error) bool {
	broken, ok := errors.AsType[*quic.TransportError](err)
	return ok && (broken.Remote || broken.ErrorCode.IsCryptoError()) || errors.As(err, new(*quic.ApplicationError))
}

func (e *Endpoint) dialJoin(ctx context.Context, addr net.Addr, expect func(mesh.KeyHash) error) (*JoinConn, error) {
	e.mu.Lock()
	running := e.ctx != nil && e.ctx.Err() == nil
	e.mu.Unlock()
	if !running {
		return nil, ErrClosed
	}
	ctx, cancel := context.WithTimeout(ctx, dialRound)
	defer cancel()
	conn, err := e.transportTo(addr).Dial(ctx, addr, e.deps.Identity.ClientTLS(expect, alpnJoin), e.quicConfig())
	if err != nil {
		return nil, fmt.Errorf("join at %v: %w", addr, wireError(err))
	}
	st, err := conn.OpenStream()
	if err == nil {
		_, err = st.Write([]byte{joinVersion})
	}
	if err == nil {
		// In TLS 1.3, our handshake completes before the server has checked our key. Only its response shows that it
		// accepted us.
		var version [1]byte
		st.SetReadDeadline(time.Now().Add(e.cfg.HandshakeTimeout))
		if _, err = io.ReadFull(st, version[:]); err == nil && version[0] != joinVersion {
			err = fmt.Errorf("the peer uses protocol version %d", version[0])
		}
		st.SetReadDeadline(time.Time{})
	}
	var j *JoinConn
	if err == nil {
		j, err = e.newJoin(conn, st, true)
	}
	if err != nil {
		conn.CloseWithError(codeProtocol, "")
		return nil, fmt.Errorf("join at %v: %w", addr, wireError(err))
	}
	return j, nil
}
