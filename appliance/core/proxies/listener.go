package proxies

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/pires/go-proxyproto"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
)

const (
	// headerTimeout is ample, because a proxy sends its header as soon as it has connected.
	headerTimeout = 10 * time.Second
	// maxPending limits the connections of one listener whose header has not arrived. More are closed.
	maxPending = 1024
)

// ListenFunc is the type of environment.Environment.Listen.
type ListenFunc = func(ctx context.Context, network, address string) (net.Listener, error)

// Listen wraps listen so that the connections of its TCP listeners have the client's remote address.
//
// A listed proxy must send a header on the mail ports. On several of them the server speaks first, so it cannot tell
// that no header will come. On the web ports the header is optional, because an HTTP proxy names a client per request.
func (r *Resolver) Listen(listen ListenFunc) ListenFunc {
	return func(ctx context.Context, network, address string) (net.Listener, error) {
		inner, err := listen(ctx, network, address)
		switch {
		case err != nil || network != "tcp":
			return inner, err
		case len(r.listed) == 0:
			return directListener{inner, r}, nil
		}
		l := &listener{Listener: inner, r: r, needsHeader: !slices.Contains(r.webPorts, address), ready: make(chan accepted)}
		l.ctx, l.cancel = context.WithCancel(ctx)
		l.wg.Go(l.run)
		return l, nil
	}
}

// directListener is the listener of an office without proxies.
type directListener struct {
	net.Listener
	r *Resolver
}

func (l directListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.r.watch(c), nil
}

// listener reads headers in the background, so that a slow one delays no other connection and RemoteAddr never blocks.
type listener struct {
	net.Listener
	r           *Resolver
	needsHeader bool
	ready       chan accepted
	pending     atomic.Int32
	ctx         context.Context // done once the listener is closed
	cancel      context.CancelFunc
	wg          sync.WaitGroup
}

type accepted struct {
	conn net.Conn
	err  error
}

func (l *listener) run() {
	defer l.cancel()
	for l.ctx.Err() == nil {
		c, err := l.Listener.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil:
			l.deliver(accepted{err: err}) // the server decides whether to try again
		case !l.r.isListed(parseRemote(c.RemoteAddr().String()).Addr()):
			l.deliver(accepted{conn: l.r.watch(c)})
		case l.pending.Load() >= maxPending:
			c.Close()
		default:
			l.pending.Add(1)
			l.wg.Go(func() { l.admit(c) })
		}
	}
}

// admit reads the header of a listed proxy's connection.
func (l *listener) admit(c net.Conn) {
	defer l.pending.Add(-1)
	stop := context.AfterFunc(l.ctx, func() { c.Close() })
	proxied, ok := l.r.readHeader(c, l.needsHeader)
	if stop(); !ok {
		c.Close()
		return
	}
	l.deliver(accepted{conn: proxied})
}

func (l *listener) deliver(a accepted) {
	select {
	case l.ready <- a:
	case <-l.ctx.Done():
		if a.conn != nil {
			a.conn.Close()
		}
	}
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case a := <-l.ready:
		return a.conn, a.err
	case <-l.ctx.Done():
		return nil, net.ErrClosed
	}
}

// Close also closes the connections that Accept has not returned.
func (l *listener) Close() error {
	l.cancel()
	defer l.wg.Wait()
	return l.Listener.Close()
}

// readHeader returns a listed proxy's connection with the remote address from its header, or false if it must be closed.
func (r *Resolver) readHeader(c net.Conn, needsHeader bool) (net.Conn, bool) {
	proxy := parseRemote(c.RemoteAddr().String())
	c.SetReadDeadline(time.Now().Add(headerTimeout))
	defer c.SetReadDeadline(time.Time{})
	in := bufio.NewReaderSize(c, 512) // the library wants a version 1 header, at most 107 bytes, in one read
	if _, err := in.Peek(1); err != nil {
		if needsHeader && errors.Is(err, os.ErrDeadlineExceeded) { // a proxy that connects and closes is only probing the port
			r.warn(alerts.ProxyHeaderMissing, proxy.Addr())
		}
		return nil, false
	}
	remote := unnamed()
	switch header, err := proxyproto.Read(in); {
	case errors.Is(err, proxyproto.ErrNoProxyProtocol) && !needsHeader:
		remote = proxyItself(proxy.Port())
	case err != nil:
		r.warn(alerts.ProxyHeaderMissing, proxy.Addr())
		return nil, false
	case header.Command.IsProxy(): // the addresses of a LOCAL header must be ignored (PROXY protocol section 2.2)
		if source, _, ok := header.TCPAddrs(); ok {
			remote = r.remoteOf(source)
		}
	}
	unread, _ := in.Peek(in.Buffered())
	return &conn{Conn: c, remote: net.TCPAddrFromAddrPort(remote), unread: unread}, true
}

// remoteOf returns the remote address for the source in a PROXY header.
func (r *Resolver) remoteOf(source *net.TCPAddr) netip.AddrPort {
	switch from := parseRemote(source.String()); {
	case !isClient(from.Addr()):
		return unnamed()
	case r.isListed(from.Addr()):
		return proxyItself(from.Port())
	default:
		return from
	}
}

// watch returns an unlisted peer's connection, which raises a warning if it is local and starts with a PROXY header.
// The server receives those bytes like any others.
func (r *Resolver) watch(c net.Conn) net.Conn {
	peer := parseRemote(c.RemoteAddr().String()).Addr()
	if !apitypes.IsLocalAddr(peer) {
		return c
	}
	return &conn{Conn: c, remote: c.RemoteAddr(), onFirstBytes: func(b []byte) {
		if bytes.HasPrefix(b, []byte("PROXY ")) || bytes.HasPrefix(b, proxyproto.SIGV2) {
			r.warn(alerts.ProxyUnlisted, peer)
		}
	}}
}

// conn is an accepted connection. Only one goroutine may read at a time.
type conn struct {
	net.Conn
	remote       net.Addr
	unread       []byte       // what followed the header in the same read
	onFirstBytes func([]byte) // optional
}

func (c *conn) RemoteAddr() net.Addr { return c.remote }

func (c *conn) Read(b []byte) (int, error) {
	if len(c.unread) > 0 {
		n := copy(b, c.unread)
		c.unread = c.unread[n:]
		return n, nil
	}
	n, err := c.Conn.Read(b)
	if n > 0 && c.onFirstBytes != nil {
		c.onFirstBytes(b[:n])
		c.onFirstBytes = nil
	}
	return n, err
}

// CloseWrite lets the SMTP server deliver its last reply before it closes the connection.
func (c *conn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

// SyscallConn lets the IMAP server set socket options.
func (c *conn) SyscallConn() (syscall.RawConn, error) {
	if socket, ok := c.Conn.(syscall.Conn); ok {
		return socket.SyscallConn()
	}
	return nil, errors.ErrUnsupported
}
