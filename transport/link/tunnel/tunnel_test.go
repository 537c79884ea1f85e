package tunnel

import (
	"context"
	"crypto/tls"
	"io"
	"log"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"

	"posthouse/simtest/bufpipe"
	"posthouse/simtest/testcert"
)

var target = Target{Addr: netip.MustParseAddrPort("192.0.2.1:443"), Host: "hq.example"}

// server is an HTTPS port in a synctest bubble.
type server struct {
	*Mux
	t        *testing.T
	listener *bufpipe.Listener
}

func serve(t *testing.T, handler func(*Mux) http.Handler) server {
	s := server{NewMux(nil), t, bufpipe.Listen(net.TCPAddrFromAddrPort(target.Addr))}
	config, _ := testcert.For("other.example")
	web := &http.Server{Handler: handler(s.Mux), ErrorLog: log.New(io.Discard, "", 0)}
	go web.Serve(tls.NewListener(s.listener, config))
	t.Cleanup(func() { web.Close(); s.Close() })
	return s
}

func run(t *testing.T, f func(*testing.T, server)) {
	synctest.Test(t, func(t *testing.T) {
		f(t, serve(t, func(m *Mux) http.Handler { return m.Wrap(http.NotFoundHandler()) }))
	})
}

func (s server) dialFrom(from netip.Addr) DialFunc {
	return func(context.Context, string, string) (net.Conn, error) {
		c, err := s.listener.Dial(net.TCPAddrFromAddrPort(netip.AddrPortFrom(from, 50000)))
		if err == nil {
			c.SetReadWindow(64 << 10)
		}
		return c, err
	}
}

// connect opens a tunnel and returns both ends, or nil if it is refused.
func (s server) connect(from netip.Addr) (*websocket.Conn, *Socket) {
	ws, err := target.open(s.t.Context(), s.dialFrom(from))
	if err != nil {
		return nil, nil
	}
	s.t.Cleanup(func() { ws.CloseNow() })
	ws.Write(s.t.Context(), websocket.MessageBinary, []byte("first"))
	b := make([]byte, maxPacketBytes)
	n, addr, err := s.ReadFrom(b)
	if err != nil || string(b[:n]) != "first" || addr.(*Socket).Remote().Addr() != from {
		s.t.Fatalf("read %q from %v: %v", b[:n], addr, err)
	}
	return ws, addr.(*Socket)
}

func isOpen(s *Socket) bool {
	synctest.Wait()
	return s.ctx.Err() == nil
}

var client = netip.MustParseAddr("198.51.100.1")

func TestSocketLastsOnlyWhileItIsHeld(t *testing.T) {
	run(t, func(t *testing.T, s server) {
		_, idle := s.connect(client)
		_, held := s.connect(client)
		ctx, release := context.WithCancel(t.Context())
		held.Hold(ctx, func() { t.Error("it closed while it was held") })
		time.Sleep(strangerTimeout)
		if isOpen(idle) || !isOpen(held) {
			t.Errorf("idle is open: %v; held is open: %v", isOpen(idle), isOpen(held))
		}
		release()
		time.Sleep(flushTime)
		if isOpen(held) {
			t.Error("it is open after its release")
		}
	})
}

func TestStrangersAreLimitedPerAddress(t *testing.T) {
	run(t, func(t *testing.T, s server) {
		from := netip.MustParseAddr("2001:db8::")
		var last *Socket
		for range maxStrangersPerAddr {
			from = from.Next()
			_, last = s.connect(from)
		}
		if _, extra := s.connect(from.Next()); last == nil || extra != nil {
			t.Fatalf("the last within the limit is %v, and the next %v", last, extra)
		}
		last.Admit()
		if _, next := s.connect(from); next == nil {
			t.Error("an admitted socket counts as a stranger")
		}
	})
}

func TestOldestStrangerMakesRoom(t *testing.T) {
	run(t, func(t *testing.T, s server) {
		_, member := s.connect(client)
		member.Admit()
		var all []*Socket
		for i := range maxStrangers + 1 {
			_, socket := s.connect(netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}))
			all = append(all, socket)
		}
		if !isOpen(member) || isOpen(all[0]) || !isOpen(all[1]) || !isOpen(all[maxStrangers]) {
			t.Error("the oldest stranger, and only that, must be closed")
		}
	})
}

func TestInvalidMessageClosesTheSocket(t *testing.T) {
	run(t, func(t *testing.T, s server) {
		for kind, size := range map[websocket.MessageType]int{websocket.MessageText: 1, websocket.MessageBinary: maxPacketBytes + 1} {
			ws, socket := s.connect(client)
			ws.Write(t.Context(), kind, []byte(strings.Repeat("x", size)))
			if isOpen(socket) {
				t.Errorf("it is open after a %v of %d bytes", kind, size)
			}
		}
	})
}

func TestPacketsAreDroppedWhileTheOtherEndDoesNotRead(t *testing.T) {
	run(t, func(t *testing.T, s server) {
		ws, socket := s.connect(client)
		for range 10 * sendBacklog {
			s.WriteTo(make([]byte, 1200), socket)
			synctest.Wait()
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		count := 0
		for _, _, err := ws.Read(ctx); err == nil; _, _, err = ws.Read(ctx) {
			count++
		}
		if count < sendBacklog || count > 2*sendBacklog {
			t.Errorf("%d packets were queued", count)
		}
		if _, err := s.WriteTo([]byte{1}, net.UDPAddrFromAddrPort(target.Addr)); err == nil {
			t.Error("a packet for a UDP address was accepted")
		}
	})
}

// Another web server answers with an error page or a redirect to its sign-in page.
func TestDialFailsAtAPortWithoutTunnels(t *testing.T) {
	for _, handler := range []http.Handler{http.NotFoundHandler(), http.RedirectHandler("https://other.example/", http.StatusFound)} {
		synctest.Test(t, func(t *testing.T) {
			s := serve(t, func(*Mux) http.Handler { return handler })
			if err := target.Probe(t.Context(), s.dialFrom(client)); err == nil || !strings.Contains(err.Error(), "status code") {
				t.Errorf("got %v", err)
			}
		})
	}
}
