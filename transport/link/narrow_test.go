package link

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quic-go/quic-go/testutils/simnet"

	"posthouse/transport/link/tunnel"
)

// narrowSite is a node behind a line of 64 kbit/s each way, whose buffers hold two packets.
type narrowSite struct {
	*world
	up, down *line
	narrow   *node
	peers    []*node
}

// behindNarrowLine runs f with nodes that have not started. They offer echo/1, and their tunnels are refused.
func behindNarrowLine(t *testing.T, peers int, f func(t *testing.T, s *narrowSite)) {
	run(t, peers+1, func(t *testing.T, w *world) {
		newLine := func(isUplink bool) *line {
			return &line{rate: 8000, rtt: 35 * time.Millisecond, buffer: 300 * time.Millisecond, isUplink: isUplink,
				random: rand.New(rand.NewPCG(1, 2))}
		}
		s := &narrowSite{world: w, up: newLine(true), down: newLine(false)}
		s.dropFrom(2 * packet)
		members := w.peers()
		for i := range members {
			members[i].HTTPSPort = 443
		}
		delay := func(p simnet.Packet) time.Duration { return s.up.delay(p) + s.down.delay(p) }
		for i, n := range w.nodes {
			n.stop()
			n = w.makeOn(n.id, n.addr, 1, simnet.NodeBiDiLinkSettings{LatencyFunc: delay})
			n.deps.Tunnels = tunnel.NewMux(func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("refused") })
			n.SetPeers(n.id, members)
			n.echo(t.Context(), "echo/1")
			w.nodes[i] = n
		}
		s.narrow, s.peers = w.nodes[0], w.nodes[1:]
		f(t, s)
	})
}

// dropFrom drops the packets that have at least minBytes or overflow a buffer.
func (s *narrowSite) dropFrom(minBytes int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.router = func(p *simnet.Packet) bool {
		return len(p.Data) < minBytes && !(s.up.carries(*p) && s.up.drops() || s.down.carries(*p) && s.down.drops())
	}
}

// callUntilDirect repeats a request, as a queue does, until it succeeds without a third node.
func (s *narrowSite) callUntilDirect(from, to *node, class Class) {
	for began := time.Now(); time.Since(began) < 3*time.Minute; time.Sleep(2 * time.Second) {
		if _, via, err := from.call(to.id, "echo/1", class, "hello"); err == nil && via == 0 {
			return
		}
	}
	s.t.Errorf("node %v cannot reach node %v", from.id, to.id)
}

func TestHandshakesDoNotCongestANarrowLineForGood(t *testing.T) {
	behindNarrowLine(t, 4, func(t *testing.T, s *narrowSite) {
		s.startAll()
		var wg sync.WaitGroup
		for _, n := range s.peers {
			wg.Go(func() { s.callUntilDirect(s.narrow, n, Bulk) })
			wg.Go(func() { s.callUntilDirect(n, s.narrow, Bulk) })
		}
		wg.Wait()
	})
}

func TestDialingLostPeersLeavesMostOfANarrowLine(t *testing.T) {
	behindNarrowLine(t, 3, func(t *testing.T, s *narrowSite) {
		s.narrow.start()
		s.peers[0].start()
		for class := Bulk; class < classes; class++ {
			s.callUntilDirect(s.narrow, s.peers[0], class)
		}
		s.checkDialsToLostPeers()
	})
}

// A node's own dials can all lose the race against those of its peer. Here, it has no address to dial.
func TestAcceptedHandshakesRevealANarrowLine(t *testing.T) {
	behindNarrowLine(t, 3, func(t *testing.T, s *narrowSite) {
		members := s.world.peers()
		members[1].Addrs = nil
		s.narrow.SetPeers(s.narrow.id, members[:2])
		s.narrow.start()
		s.peers[0].start()
		s.connected()

		s.narrow.SetPeers(s.narrow.id, members)
		s.checkDialsToLostPeers()
	})
}

// checkDialsToLostPeers checks that dials to the stopped peers leave half of the uplink, and that a peer connects when it starts.
func (s *narrowSite) checkDialsToLostPeers() {
	began, before := time.Now(), s.up.carried()
	for range 300 {
		s.narrow.SendDatagram(s.peers[1].id, []byte("ping"))
		time.Sleep(time.Second)
	}
	share := float64(s.up.carried()-before) / s.up.rate / time.Since(began).Seconds()
	s.t.Logf("dials take %.0f%% of the uplink", 100*share)
	if share > 0.5 {
		s.t.Error("that is too much")
	}

	s.peers[1].start()
	s.until("the peer is back", time.Minute, func() bool { return s.narrow.up(s.peers[1].id) })
}

func TestCongestionIsNotMistakenForASizeLimit(t *testing.T) {
	behindNarrowLine(t, 1, func(t *testing.T, s *narrowSite) {
		s.startAll()
		s.connected()
		hasDropped := func() bool {
			events, _, _ := s.narrow.seen()
			return slices.Contains(events, "down 2")
		}
		send := func(size int, d time.Duration) {
			for began := time.Now(); time.Since(began) < d && !hasDropped(); time.Sleep(250 * time.Millisecond) {
				s.narrow.SendDatagram(2, []byte("ping"))
				s.peers[0].SendDatagram(1, []byte("ping"))
				time.Sleep(250 * time.Millisecond)
				s.narrow.SendDatagram(2, make([]byte, size))
			}
		}
		send(1, 20*time.Second) // on an empty line
		s.up.setRTT(400 * time.Millisecond)
		send(1, 70*time.Second)
		s.dropFrom(1000)
		send(1000, 25*time.Second)
		s.dropFrom(2 * packet)
		if send(1, 20*time.Second); hasDropped() {
			t.Errorf("a short loss of large packets has closed the connection: %s", s.narrow.info(s.peers[0]).Err)
		}
		s.dropFrom(1000)
		if send(1000, 3*time.Minute); !hasDropped() {
			t.Error("a lasting size limit was not noticed")
		}
	})
}
