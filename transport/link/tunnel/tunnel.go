// Package tunnel carries packets between two nodes over WebSockets (RFC 6455), for networks that block UDP. A Mux
// presents all WebSockets of a node as one net.PacketConn, on which package link runs QUIC.
//
// It authenticates nothing and never forwards a packet: each one travels between a WebSocket and the local reader. It
// limits what the other end can hold open until link admits it. See "When UDP fails" in transport/link/DESIGN.md.
package tunnel

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/coder/websocket"
)

const (
	// path and protocol identify the endpoint on the HTTPS port. Each binary message is one packet.
	path     = "/mesh/tunnel"
	protocol = "posthouse-quic.1"

	maxPacketBytes = 1500
	// sendBacklog is the number of packets that may wait for one WebSocket. Further ones are dropped, as by a router.
	sendBacklog = 256
	// strangerTimeout is how long a new Socket stays open without Hold. A handshake takes three round trips.
	strangerTimeout = 10 * time.Second
	// flushTime is how long a Socket stays open after its last Hold, so that its last packets are sent.
	flushTime = time.Second

	// A stranger is an incoming Socket that has not been admitted. Beyond maxStrangers, the oldest is closed, because an
	// office is admitted within moments and must not be locked out by those that wait.
	maxStrangers        = 256
	maxStrangersPerAddr = 4
)

// DialFunc opens a TCP connection.
type DialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// Mux is a net.PacketConn whose addresses are of type *Socket. It is safe for concurrent use.
type Mux struct {
	dial     DialFunc
	incoming chan packet // unbuffered, so a slow reader slows down TCP
	ctx      context.Context
	cancel   context.CancelFunc

	// mu guards the fields below and the marked fields of the sockets.
	mu        sync.Mutex
	wg        sync.WaitGroup // add to it only before ctx ends
	count     uint64         // of all sockets so far
	strangers []*Socket      // oldest first
}

type packet struct {
	from *Socket
	data []byte
}

// NewMux returns a Mux without sockets.
func NewMux(dial DialFunc) *Mux {
	m := &Mux{dial: dial, incoming: make(chan packet)}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	return m
}

// Wrap returns a handler that accepts tunnels and passes every other request to next.
func (m *Mux) Wrap(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == path && r.Header.Get("Sec-WebSocket-Protocol") == protocol {
			m.accept(w, r)
		} else {
			next.ServeHTTP(w, r)
		}
	})
}

// accept serves an incoming tunnel until it ends.
func (m *Mux) accept(w http.ResponseWriter, r *http.Request) {
	from, err := netip.ParseAddrPort(r.RemoteAddr) // never a header, which the sender chooses
	var s *Socket
	if err == nil {
		s, err = m.add(netip.AddrPortFrom(from.Addr().Unmap(), from.Port()), true)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	defer s.remove()
	defer context.AfterFunc(r.Context(), s.Close)()
	if ws, err := websocket.Accept(w, r, &websocket.AcceptOptions{Subprotocols: []string{protocol}}); err == nil {
		s.run(ws)
	}
}

// Dial opens a tunnel to another node. ctx limits only the dial.
func (m *Mux) Dial(ctx context.Context, to Target) (*Socket, error) {
	ws, err := to.open(ctx, m.dial)
	if err != nil {
		return nil, err
	}
	s, err := m.add(to.Addr, false)
	if err != nil {
		ws.CloseNow()
		return nil, err
	}
	go func() {
		defer s.remove()
		s.run(ws)
	}()
	return s, nil
}

// add registers a new socket. The caller must call its remove method.
func (m *Mux) add(remote netip.AddrPort, isIncoming bool) (*Socket, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.ctx.Err() != nil {
		return nil, net.ErrClosed
	}
	m.count++
	s := &Socket{mux: m, number: m.count, remote: remote}
	if isIncoming {
		same := 0
		for _, x := range m.strangers {
			if networkOf(x.remote) == networkOf(remote) {
				same++
			}
		}
		if same >= maxStrangersPerAddr {
			return nil, errors.New("too many tunnels from this address")
		}
		if len(m.strangers) >= maxStrangers {
			m.strangers[0].Close()
			m.strangers = slices.Delete(m.strangers, 0, 1)
		}
		m.strangers = append(m.strangers, s)
	}
	s.outgoing = make(chan []byte, sendBacklog)
	s.ctx, s.cancel = context.WithCancel(m.ctx)
	s.expiry = time.AfterFunc(strangerTimeout, s.Close)
	m.wg.Add(1)
	return s, nil
}

// networkOf returns the addresses that count as one sender. An IPv6 customer has at least a /64.
func networkOf(at netip.AddrPort) netip.Prefix {
	p, _ := at.Addr().Prefix(min(64, at.Addr().BitLen()))
	return p
}

// ReadFrom implements net.PacketConn. It has no deadline, and returns net.ErrClosed after Close.
func (m *Mux) ReadFrom(b []byte) (int, net.Addr, error) {
	select {
	case p := <-m.incoming:
		return copy(b, p.data), p.from, nil
	case <-m.ctx.Done():
		return 0, nil, net.ErrClosed
	}
}

// WriteTo implements net.PacketConn. It never blocks: as with UDP, a packet that cannot be sent is lost.
func (m *Mux) WriteTo(b []byte, to net.Addr) (int, error) {
	s, ok := to.(*Socket)
	if !ok {
		return 0, errors.New("write to tunnel: the address is not a WebSocket")
	}
	select {
	case s.outgoing <- bytes.Clone(b):
	default:
	}
	return len(b), nil
}

// Close closes all sockets and waits for their goroutines.
func (m *Mux) Close() error {
	m.mu.Lock()
	m.cancel()
	m.mu.Unlock()
	m.wg.Wait()
	return nil
}

// LocalAddr implements net.PacketConn. The address has no meaning.
func (m *Mux) LocalAddr() net.Addr { return new(net.TCPAddr) }

// SetDeadline does nothing; only Close ends a read.
func (m *Mux) SetDeadline(time.Time) error { return nil }

// SetReadDeadline does nothing; only Close ends a read.
func (m *Mux) SetReadDeadline(time.Time) error { return nil }

// SetWriteDeadline does nothing, because writes never block.
func (m *Mux) SetWriteDeadline(time.Time) error { return nil }

// SetReadBuffer does nothing. quic-go prints a warning if the method is missing.
func (m *Mux) SetReadBuffer(int) error { return nil }

// SetWriteBuffer does nothing. quic-go prints a warning if the method is missing.
func (m *Mux) SetWriteBuffer(int) error { return nil }
