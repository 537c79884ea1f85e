package link

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/testutils/simnet"

	"posthouse/mesh"
	"posthouse/simtest/bufpipe"
	"posthouse/simtest/testcert"
	"posthouse/transport/link/tunnel"
)

// web is the TCP side of a world.
type web struct {
	*world
	dials     atomic.Int64
	listeners map[string]*bufpipe.Listener

	connsMu sync.Mutex
	conns   []net.Conn
}

// runWithTunnels is like run, but nodes can dial tunnels. Only the first accepts them. Each has the service echo/1.
func runWithTunnels(t *testing.T, n int, f func(t *testing.T, w *web)) {
	run(t, n, func(t *testing.T, udp *world) {
		w := &web{world: udp, listeners: map[string]*bufpipe.Listener{}}
		peers := w.peers()
		for i := range peers {
			peers[i].HTTPSPort = 443
		}
		for _, n := range w.nodes {
			n.deps.Tunnels = tunnel.NewMux(w.dialFrom(n.addr.Addr()))
			n.SetPeers(n.id, peers)
			n.echo(t.Context(), "echo/1")
		}
		at := net.TCPAddrFromAddrPort(w.target().Addr)
		l := bufpipe.Listen(at)
		w.listeners[at.String()] = l
		server := &http.Server{Handler: w.nodes[0].deps.Tunnels.Wrap(http.NotFoundHandler()), ErrorLog: log.New(io.Discard, "", 0)}
		config, _ := testcert.For("other.example")
		go server.Serve(tls.NewListener(l, config))
		defer server.Close()
		f(t, w)
	})
}

func (w *web) target() tunnel.Target {
	return tunnel.Target{Addr: netip.AddrPortFrom(w.nodes[0].addr.Addr(), 443)}
}

func (w *web) dialFrom(from netip.Addr) tunnel.DialFunc {
	return func(_ context.Context, _, address string) (net.Conn, error) {
		w.dials.Add(1)
		l := w.listeners[address]
		if l == nil {
			return nil, errors.New("connection refused")
		}
		c, err := l.Dial(net.TCPAddrFromAddrPort(netip.AddrPortFrom(from, 50000)))
		if err != nil {
			return nil, err
		}
		w.connsMu.Lock()
		defer w.connsMu.Unlock()
		w.conns = append(w.conns, c)
		return slowConn{c}, nil
	}
}

// slowConn delays each read, because QUIC cannot measure a round trip that takes no time.
type slowConn struct{ net.Conn }

func (c slowConn) Read(p []byte) (int, error) {
	defer time.Sleep(100 * time.Microsecond)
	return c.Conn.Read(p)
}

// dropUDP drops the packets from and to n that have at least minBytes.
func (w *web) dropUDP(n *node, minBytes int) {
	w.setRouter(func(p *simnet.Packet) bool {
		return len(p.Data) < minBytes || addrPort(p.From) != n.addr && addrPort(p.To) != n.addr
	})
}

func (w *web) setRouter(f func(*simnet.Packet) bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.router = f
}

func (n *node) info(of *node) PeerInfo {
	for _, p := range n.Peers() {
		if p.ID == of.id {
			return p
		}
	}
	return PeerInfo{}
}

// untilPath waits until the first two nodes are connected, through a tunnel for the given reason or else over UDP.
func (w *web) untilPath(fault UDPFault, limit time.Duration) time.Duration {
	w.t.Helper()
	a, b := w.nodes[0], w.nodes[1]
	defer func() {
		if w.t.Failed() {
			w.t.Logf("%+v\n%+v", a.info(b), b.info(a))
		}
	}()
	return w.until("connected with the fault "+string(fault), limit, func() bool {
		x, y := a.info(b), b.info(a)
		return x.Connected && y.Connected && x.UDPFault == fault && y.UDPFault == fault
	})
}

// exchange sends 100 kB in each class and direction.
func (w *web) exchange(a, b *node) {
	w.t.Helper()
	body := strings.Repeat("0123456789", 10_000)
	for class := Control; class < classes; class++ {
		for _, pair := range [][2]*node{{a, b}, {b, a}} {
			if got, _, err := pair[0].call(pair[1].id, "echo/1", class, body); err != nil || got != body {
				w.t.Fatalf("class %d from node %v: %d bytes, %v", class, pair[0].id, len(got), err)
			}
		}
	}
}

func TestTunnelCarriesAllClassesWhereUDPIsBlocked(t *testing.T) {
	runWithTunnels(t, 3, func(t *testing.T, w *web) {
		hq, blocked, other := w.nodes[0], w.nodes[1], w.nodes[2]
		w.dropUDP(blocked, 0)
		w.startAll()
		w.untilPath(UDPBlocked, 3*time.Second)
		w.exchange(hq, blocked)
		w.exchange(other, blocked) // through hq
		time.Sleep(5 * time.Minute)
		w.exchange(hq, blocked)
		if events, _, learned := blocked.seen(); len(events) != 1 || len(learned) != 0 {
			t.Errorf("events %v, learned addresses %v", events, learned)
		}
		if info := hq.info(other); info.UDPFault != "" {
			t.Errorf("a node with UDP uses a tunnel: %+v", info)
		}

		w.connsMu.Lock()
		for _, c := range w.conns {
			c.Close()
		}
		w.connsMu.Unlock()
		time.Sleep(time.Second)
		w.untilPath(UDPBlocked, 0)
		w.exchange(hq, blocked)

		hq.SetPeers(hq.id, w.peers(blocked.id))
		time.Sleep(time.Minute)
		if info := blocked.info(hq); info.Connected || !info.Refused {
			t.Errorf("after its removal: %+v", info)
		}
	})
}

func TestPeersMoveToATunnelAndBack(t *testing.T) {
	runWithTunnels(t, 2, func(t *testing.T, w *web) {
		hq, branch := w.nodes[0], w.nodes[1]
		w.startAll()
		w.untilPath("", time.Second)
		w.exchange(hq, branch)
		if n := w.dials.Load(); n != 0 {
			t.Errorf("%d TCP dials although UDP works", n)
		}
		w.dropUDP(branch, 0)
		t.Logf("in a tunnel after %v", w.untilPath(UDPBlocked, 20*time.Second))
		w.exchange(hq, branch)
		time.Sleep(10 * time.Minute)
		var open [classes]*Conn
		for _, class := range []Class{Control, Client} {
			c, err := hq.Dial(t.Context(), branch.id, "echo/1", class)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			open[class] = c
		}
		works := func(class Class) bool {
			open[class].Write([]byte{1})
			_, err := open[class].Read(make([]byte, 1))
			return err == nil
		}

		before, _, _ := hq.seen()
		w.setRouter(nil)
		t.Logf("on UDP after %v", w.untilPath("", returnLate+time.Second))
		w.exchange(hq, branch)
		for class := Control; class < classes; class++ {
			if s, err := hq.session(t.Context(), hq.peers[branch.id], class); err != nil || s.socket != nil {
				t.Errorf("new streams of class %d stay in the tunnel: %v", class, err)
			}
		}
		if !works(Control) || !works(Client) {
			t.Error("the return has ended a stream")
		}
		time.Sleep(stableAfter + time.Minute)
		if works(Control) || !works(Client) {
			t.Error("only a user's session may stay in the tunnel")
		}
		if after, _, _ := hq.seen(); len(after) != len(before) {
			t.Errorf("the return was reported as an outage: %v", after)
		}
	})
}

func TestLossOfFullSizePacketsLeadsToATunnel(t *testing.T) {
	for name, isWarm := range map[string]bool{"open connection": true, "new connection": false} {
		for sender := range 2 {
			t.Run(name, func(t *testing.T) {
				runWithTunnels(t, 2, func(t *testing.T, w *web) {
					from, to := w.nodes[sender], w.nodes[1-sender]
					w.startAll()
					w.untilPath("", time.Second)
					if isWarm {
						w.exchange(from, to)
					}
					time.Sleep(15 * time.Second)
					w.dropUDP(to, 1173) // an MTU of 1,200
					go from.call(to.id, "echo/1", Bulk, strings.Repeat("x", 100_000))
					t.Logf("in a tunnel after %v", w.untilPath(UDPSizeLimited, 20*time.Second))
					time.Sleep(time.Minute)
					w.exchange(from, to)
					w.setRouter(nil)
					w.untilPath("", returnLate)
				})
			})
		}
	}
}

func TestLossAndShortOutagesDoNotLeadToATunnel(t *testing.T) {
	runWithTunnels(t, 2, func(t *testing.T, w *web) {
		hq, branch := w.nodes[0], w.nodes[1]
		w.startAll()
		w.untilPath("", time.Second)
		var count atomic.Int64
		for range 10 {
			w.setRouter(func(*simnet.Packet) bool { return count.Add(1)%20 != 0 })
			w.exchange(hq, branch)
			w.dropUDP(branch, 0)
			go hq.call(branch.id, "echo/1", Bulk, strings.Repeat("x", 10_000))
			time.Sleep(5 * time.Second)
			w.setRouter(nil)
			time.Sleep(7 * time.Second)
		}
		if events, _, _ := hq.seen(); len(events) != 1 || w.dials.Load() != 0 {
			t.Errorf("events %v, %d TCP dials", events, w.dials.Load())
		}
	})
}

// Some firewalls pass the first packets of a flow and drop the rest.
func TestUDPThatKeepsFailingIsTriedLessOften(t *testing.T) {
	runWithTunnels(t, 2, func(t *testing.T, w *web) {
		hq, branch := w.nodes[0], w.nodes[1]
		w.startAll()
		w.untilPath("", time.Second)
		relapses := 0
		for end := time.Now().Add(time.Hour); time.Now().Before(end); time.Sleep(time.Second) {
			if info := hq.info(branch); info.Connected && info.UDPFault == "" {
				relapses++
				w.dropUDP(branch, 0)
				w.untilPath(UDPBlocked, 20*time.Second)
				time.Sleep(dialRound)
				w.setRouter(nil)
			}
		}
		if relapses < 3 || relapses > 10 {
			t.Errorf("%d outages in an hour", relapses)
		}
	})
}

func TestUnreachablePeerIsRarelyDialedOverTCP(t *testing.T) {
	runWithTunnels(t, 3, func(t *testing.T, w *web) {
		w.nodes[0].start()
		w.nodes[1].start()
		time.Sleep(time.Hour)
		if n := w.dials.Load() / 2; n < 10 || n > 40 {
			t.Errorf("%d TCP dials per node in an hour", n)
		}
	})
}

func TestJoinThroughATunnel(t *testing.T) {
	runWithTunnels(t, 2, func(t *testing.T, w *web) {
		hq, joiner := w.nodes[0], w.nodes[1]
		hq.SetPeers(hq.id, nil)
		joiner.SetPeers(joiner.id, nil)
		l, err := hq.ListenJoin()
		if err != nil {
			t.Fatal(err)
		}
		w.startAll()
		wrong := errors.New("wrong key")
		dial := func(verdict error) (*JoinConn, error) {
			return joiner.DialJoinOrTunnel(t.Context(), hq.addr, "hq.example", 443, func(mesh.KeyHash) error { return verdict })
		}
		if _, err := dial(wrong); !errors.Is(err, wrong) || w.dials.Load() != 0 {
			t.Errorf("a wrong key over UDP: %v, %d TCP dials", err, w.dials.Load())
		}
		w.dropUDP(joiner, 0)
		if _, err := dial(wrong); !errors.Is(err, wrong) {
			t.Errorf("a wrong key in a tunnel: %v", err)
		}
		var last *JoinConn
		for range maxJoinsPerAddr {
			if last, err = dial(nil); err != nil {
				t.Fatal(err)
			}
			j, err := l.Accept(t.Context())
			if err != nil || j.Key != joiner.key.Hash() || j.Addr != netip.AddrPortFrom(joiner.addr.Addr(), 0) {
				t.Fatalf("%+v, %v", j, err)
			}
			go io.Copy(j, j)
		}
		if _, err := dial(nil); err == nil || !strings.Contains(err.Error(), "too many") {
			t.Errorf("one join too many from an address: %v", err)
		}
		time.Sleep(30 * time.Second) // longer than a tunnel without a handshake lasts
		last.Write([]byte{1})
		if _, err := last.Read(make([]byte, 1)); err != nil {
			t.Error(err)
		}
	})
}

func TestStrangerGetsOneHandshakePerTunnel(t *testing.T) {
	runWithTunnels(t, 1, func(t *testing.T, w *web) {
		hq := w.nodes[0]
		if _, err := hq.ListenJoin(); err != nil {
			t.Fatal(err)
		}
		w.startAll()
		mux := tunnel.NewMux(w.dialFrom(netip.MustParseAddr("192.0.2.1")))
		tr := &quic.Transport{Conn: mux}
		defer tr.Close()
		defer mux.Close()
		socket, err := mux.Dial(t.Context(), w.target())
		if err != nil {
			t.Fatal(err)
		}
		isClosed := make(chan struct{})
		socket.Hold(t.Context(), func() { close(isClosed) })
		for i := range 2 {
			_, err := tr.Dial(t.Context(), socket, keyOf(9).ClientTLS(func(mesh.KeyHash) error { return nil }, alpnJoin), nil)
			if (err == nil) != (i == 0) {
				t.Errorf("handshake %d: %v", i+1, err)
			}
		}
		select {
		case <-isClosed:
		case <-time.After(11 * time.Second):
			t.Error("a handshake without a join keeps the tunnel open")
		}
	})
}
