package simtest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"posthouse/appliance/core/config"
	"posthouse/simtest/bufpipe"
)

// listener is a TCP port of the simulated network, or a control socket.
type listener struct {
	*bufpipe.Listener
	w      *World
	at     string
	closed func()
}

func (l *listener) Close() error {
	l.closed()
	return l.Listener.Close()
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	s := &served{Conn: c, w: l.w, at: l.at}
	l.w.mu.Lock()
	l.w.served[s] = true
	l.w.mu.Unlock()
	return s, nil
}

// served is the accepting end of a connection, counted until it is closed.
type served struct {
	net.Conn
	w  *World
	at string // the listener's address
}

func (s *served) Close() error {
	s.w.mu.Lock()
	delete(s.w.served, s)
	s.w.mu.Unlock()
	return s.Conn.Close()
}

// conn is the dialing end of a TCP connection that the world can break.
type conn struct {
	*bufpipe.Conn
	w        *World
	from, to netip.Addr
	node     bool // opened by a node rather than a client
	isTunnel bool // from a node to an office's HTTPS port
}

// Read is delayed in a tunnel, because QUIC cannot measure a round trip that takes no time.
func (c *conn) Read(p []byte) (int, error) {
	if c.isTunnel {
		defer time.Sleep(100 * time.Microsecond)
	}
	return c.Conn.Read(p)
}

func (c *conn) Close() error {
	c.w.mu.Lock()
	delete(c.w.conns, c)
	c.w.mu.Unlock()
	return c.Conn.Close()
}

// breakConns breaks both ends of the TCP connections that f selects. f is called with w.mu held.
func (w *World) breakConns(f func(from, to netip.Addr) bool) {
	w.mu.Lock()
	var gone []*conn
	for c := range w.conns {
		if f(c.from, c.to) {
			gone = append(gone, c)
			delete(w.conns, c)
		}
	}
	w.mu.Unlock()
	for _, c := range gone {
		c.Conn.Close()
	}
}

func (w *World) listen(address string) (net.Listener, error) {
	var addr net.Addr = &net.UnixAddr{Name: address, Net: "unix"}
	if a, err := netip.ParseAddrPort(address); err == nil {
		addr = net.TCPAddrFromAddrPort(a)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.tcp[address] != nil {
		return nil, fmt.Errorf("listen %s: %w", address, syscall.EADDRINUSE)
	}
	l := bufpipe.Listen(addr)
	w.tcp[address] = l
	return &listener{l, w, address, sync.OnceFunc(func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.tcp[address] == l {
			delete(w.tcp, address)
		}
	})}, nil
}

// unlisten closes all listeners of a machine, as a power cut does.
func (w *World) unlisten(a netip.Addr, socket string) {
	w.mu.Lock()
	var gone []*bufpipe.Listener
	for at, l := range w.tcp {
		if p, err := netip.ParseAddrPort(at); at == socket || at == config.MailSocket(socket) || err == nil && p.Addr() == a {
			gone = append(gone, l)
			delete(w.tcp, at)
		}
	}
	w.mu.Unlock()
	for _, l := range gone {
		l.Close()
	}
}

// nodePort is the source port of nodes. Clients in an office use others.
const nodePort = 40000

var errRefused = errors.New("connection refused")

// dial connects to a listener. On a cut line it blocks until ctx ends. Users are inside their office, so cuts do not
// affect them.
func (w *World) dial(ctx context.Context, from netip.AddrPort, address string) (net.Conn, error) {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, err
	}
	at, open := w.forwarded(to)
	if at != to {
		to, address = at, at.String()
	}
	w.mu.Lock()
	l, cut := w.tcp[address], !open || w.lines[[2]netip.Addr{from.Addr(), to.Addr()}].cut || w.lines[[2]netip.Addr{to.Addr(), from.Addr()}].cut
	w.mu.Unlock()
	if cut {
		<-ctx.Done()
		return nil, os.ErrDeadlineExceeded
	}
	if l == nil || w.refusesTunnels && from.Port() == nodePort && to.Port() == 443 {
		return nil, errRefused
	}
	p, err := l.Dial(net.TCPAddrFromAddrPort(from))
	if err != nil {
		return nil, errRefused
	}
	c := &conn{Conn: p, w: w, from: from.Addr(), to: to.Addr(), node: from.Port() == nodePort}
	c.isTunnel = c.node && to.Addr() != outsideAddr && (to.Port() == 443 || to.Port() == 8443)
	w.mu.Lock()
	w.conns[c] = true
	w.mu.Unlock()
	return c, nil
}

// pushServices forwards requests to the world's current push services.
type pushServices struct{ w *World }

func (p pushServices) RoundTrip(r *http.Request) (*http.Response, error) {
	p.w.mu.Lock()
	services := p.w.push
	p.w.mu.Unlock()
	if services == nil {
		return nil, errRefused
	}
	return services.RoundTrip(r)
}

// names is the simulated DNS as one office sees it. It has the offices' hosts and the external mail exchanger, which an
// office without Internet access cannot resolve. Each machine has a search list that leads to a wildcard, so an MX
// query without a trailing dot always returns the external mail exchanger.
type names struct {
	w    *World
	from netip.Addr
}

// cut waits until ctx ends if the office has no Internet.
func (n names) cut(ctx context.Context) error {
	n.w.mu.Lock()
	cut := n.w.lines[[2]netip.Addr{n.from, outsideAddr}].cut
	n.w.mu.Unlock()
	if !cut {
		return nil
	}
	<-ctx.Done()
	return &net.DNSError{Err: "i/o timeout", Name: outsideDomain, IsTimeout: true}
}

func (n names) notFound(name string) error {
	return &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
}

func (n names) LookupMX(ctx context.Context, name string) ([]*net.MX, error) {
	if full, absolute := strings.CutSuffix(name, "."); full == outsideDomain || !absolute {
		if err := n.cut(ctx); err != nil {
			return nil, err
		}
		return []*net.MX{{Host: "mx." + outsideDomain + ".", Pref: 10}}, nil
	}
	if offices := n.w.exchangers.Load(); offices != nil && name == Domain+"." {
		if err := n.cut(ctx); err != nil {
			return nil, err
		}
		var records []*net.MX
		for i, office := range *offices {
			records = append(records, &net.MX{Host: office + "." + Domain + ".", Pref: uint16(10 * (i + 1))})
		}
		return records, nil
	}
	return nil, n.notFound(name)
}

// txtFailure takes the place of a TXT record whose lookup fails.
type txtFailure func(context.Context) error

func (n names) LookupTXT(ctx context.Context, name string) ([]string, error) {
	if record, ok := n.w.txt.Load(name); ok {
		if fail, isFailure := record.(txtFailure); isFailure {
			return nil, fail(ctx)
		}
		return []string{record.(string)}, nil
	}
	return nil, n.notFound(name)
}

func (n names) LookupSRV(_ context.Context, _, _, name string) (string, []*net.SRV, error) {
	return "", nil, n.notFound(name)
}

func (n names) LookupAddr(_ context.Context, addr string) ([]string, error) {
	return nil, n.notFound(addr)
}

func (n names) LookupHost(ctx context.Context, host string) ([]string, error) {
	addrs, err := n.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return nil, err
	}
	return []string{addrs[0].String()}, nil
}

func (n names) LookupNetIP(ctx context.Context, _, host string) ([]netip.Addr, error) {
	if n.w.noDNS.Load() {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	host = strings.TrimSuffix(host, ".")
	if host == "mx."+outsideDomain {
		if err := n.cut(ctx); err != nil {
			return nil, err
		}
		return []netip.Addr{outsideAddr}, nil
	}
	if a, ok := n.w.otherHosts[host]; ok {
		return []netip.Addr{a}, nil
	}
	for _, o := range n.w.Offices {
		if o.cfg.Host == host {
			return []netip.Addr{n.w.seenAt(o).Addr()}, nil
		}
	}
	if strings.HasSuffix(host, ".com") { // only the Internet knows that the name does not exist
		if err := n.cut(ctx); err != nil {
			return nil, err
		}
	}
	return nil, n.notFound(host)
}
