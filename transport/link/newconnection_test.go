package link

import (
	"io"
	"math/rand/v2"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quic-go/quic-go/testutils/simnet"

	"posthouse/mesh"
)

// opening is what happens on a new connection before the large message.
type opening int

const (
	messageFirst  opening = iota // as in `make compare`
	senderFirst                  // the sender dials for a small exchange
	receiverFirst                // the receiver does
)

// lossyPair is two nodes on the lossy line of `make compare`, which is the same in both directions.
type lossyPair struct {
	*site
	back   *line
	sender *node
}

// onLossyLine restarts the sender, as `make compare` does, and runs f a second later. The sender then knows little about the line.
func onLossyLine(t *testing.T, loss float64, seed uint64, f func(*lossyPair)) {
	run(t, 2, func(t *testing.T, w *world) {
		p := &lossyPair{site: &site{line: farLine(loss), t: t, w: w}, back: farLine(loss)}
		p.back.isUplink = true
		for i, l := range []*line{p.line, p.back} {
			l.rtt /= 2
			l.random = rand.New(rand.NewPCG(seed, uint64(i)))
		}
		w.router = func(packet *simnet.Packet) bool {
			if p.carries(*packet) {
				return !p.drops()
			}
			return !p.back.drops()
		}
		boot := func(i int, l *line) *node {
			old := w.nodes[i]
			n := w.makeOn(old.id, old.addr, old.facts.BootCount+1, simnet.NodeBiDiLinkSettings{LatencyFunc: l.delay})
			n.facts.Seen = Mark{Seq: 1} // adds a step to the hello
			n.deps.Meet = func(mesh.NodeID, Facts) error {
				if l == p.line { // on a real machine, packets can arrive before the receiver has admitted the connection
					time.Sleep(time.Duration(seed%4) * 3 * time.Millisecond)
				}
				return nil
			}
			w.nodes[i] = n
			n.SetPeers(n.id, w.peers())
			go discard(t.Context(), n.listen("sink/1"))
			n.start()
			return n
		}

		w.nodes[0].stop()
		w.nodes[1].stop()
		p.sink = boot(0, p.line)
		p.sender = boot(1, p.back)
		w.connected()
		time.Sleep(time.Second)

		p.sender.stop()
		time.Sleep(time.Duration(100+seed*37%900) * time.Millisecond)
		p.sender = boot(1, p.back)
		time.Sleep(time.Second)
		f(p)
	})
}

const (
	relayBlockBytes = 99_000 // one write of an attachment, after compression
	blocksOf5MB     = 52
)

// deliver returns how long a message takes.
func (p *lossyPair) deliver(first opening, blocks int) time.Duration {
	switch first {
	case senderFirst:
		p.sender.call(p.sink.id, "sink/1", Bulk, "status")
	case receiverFirst:
		p.sink.call(p.sender.id, "sink/1", Bulk, "status")
	}

	start := time.Now()
	c, err := p.sender.Dial(p.t.Context(), p.sink.id, "sink/1", Bulk)
	if err != nil {
		p.t.Fatal(err)
	}
	defer c.Close()
	block := make([]byte, relayBlockBytes)
	for range blocks {
		if _, err := c.Write(block); err != nil {
			p.t.Fatal(err)
		}
	}
	c.CloseWrite()
	if _, err := c.Read(make([]byte, 1)); err != io.EOF {
		p.t.Fatal(err)
	}
	return time.Since(start)
}

// dropOnce drops the sender's packet with the given number, counted from now.
func (p *lossyPair) dropOnce(number int64) {
	var count atomic.Int64
	p.w.setCut(func(from, _ netip.AddrPort) bool { return from == p.sender.addr && count.Add(1) == number })
}

// QUIC counts a packet as lost only until it is acknowledged after all, which also restores slow start.
func TestNoEarlyLossEndsSlowStart(t *testing.T) {
	for _, first := range []opening{messageFirst, receiverFirst} {
		for number := int64(1); number <= 80; number++ {
			onLossyLine(t, 0, uint64(number), func(p *lossyPair) {
				p.dropOnce(number)
				p.deliver(first, 2)
				for _, s := range p.sender.sessions(p.sink.id) {
					if s.class == Bulk && s.conn.ConnectionStats().PacketsLost > 0 {
						t.Errorf("opening %d: the loss of packet %d was not repaired", first, number)
					}
				}
			})
		}
	}
}

// slowestOnBBR is the best that Postfix on BBR has achieved as the slowest of 15 new connections. The median here is 3.8 s.
const slowestOnBBR = 6200 * time.Millisecond

// A seed fixes which packets are lost, but not the order of goroutines, so it takes the same course in most runs only.
func TestUnluckyNewConnectionsAreNotSlow(t *testing.T) {
	for name, c := range map[string]struct {
		seed  uint64
		first opening
	}{
		"the receiver has missed the start of the first group": {seed: 2},
		"the control connection has no fast dialed handshake":  {seed: 64},
		"the handshake outlasts its protection":                {seed: 361},
		"many losses late in slow start":                       {seed: 466},
		"the first packet is lost":                             {seed: 596},
		"the accepting end loses a packet of its handshake":    {seed: 101, first: receiverFirst},
		"a gap is confirmed before its group is full":          {seed: 16, first: receiverFirst},
	} {
		onLossyLine(t, 0.01, c.seed, func(p *lossyPair) {
			if took := p.deliver(c.first, blocksOf5MB); took > slowestOnBBR {
				t.Errorf("%s: 5 MB took %v", name, took)
			}
		})
	}
}

func TestALostHandshakePacketDoesNotMakeAPathNarrow(t *testing.T) {
	const rtt = 150 * time.Millisecond
	const full = rtt + time.Millisecond
	for name, c := range map[string]struct {
		times  pathTimes
		isWide bool
	}{
		"unmeasured":                {},
		"a fast handshake":          {times: pathTimes{dialed: rtt, fullRTT: 2 * rtt}, isWide: true},
		"a lost packet":             {times: pathTimes{dialed: 3 * rtt, fullRTT: full}, isWide: true},
		"only accepted":             {times: pathTimes{accepted: full, fullRTT: full}, isWide: true},
		"no small packet yet":       {times: pathTimes{accepted: rtt, fullRTT: rtt}},
		"a narrow line":             {times: pathTimes{dialed: 3 * rtt, fullRTT: 2 * rtt}},
		"accepted on a narrow line": {times: pathTimes{accepted: 2 * rtt, fullRTT: 2 * rtt}},
		"a queue since then":        {times: pathTimes{dialed: rtt / 2, fullRTT: rtt / 2}},
	} {
		if got := c.times.isWide(rtt, narrowPathCost); got != c.isWide {
			t.Errorf("%s: wide is %v", name, got)
		}
	}
}

func TestIntegrationFewNewConnectionsAreSlowOnALossyLine(t *testing.T) {
	if testing.Short() {
		t.Skip("takes minutes with the race detector")
	}
	var slow []uint64
	for seed := range uint64(100) {
		onLossyLine(t, 0.01, seed, func(p *lossyPair) {
			if p.deliver(opening(seed%3), blocksOf5MB) > slowestOnBBR {
				slow = append(slow, seed)
			}
		})
	}
	if len(slow) > 1 {
		t.Errorf("these seeds were slow: %v", slow)
	}
}
