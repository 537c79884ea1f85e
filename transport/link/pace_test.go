package link

import (
	"fmt"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/testutils/simnet"
)

// narrow returns a link of the given bytes per second with an unlimited buffer.
func narrow(rate float64, latency time.Duration) simnet.NodeBiDiLinkSettings {
	var mu sync.Mutex
	var free time.Time
	return simnet.NodeBiDiLinkSettings{LatencyFunc: func(p simnet.Packet) time.Duration {
		mu.Lock()
		defer mu.Unlock()
		now := time.Now()
		if free.Before(now) {
			free = now
		}
		free = free.Add(time.Duration(float64(len(p.Data)) / rate * float64(time.Second)))
		return latency + free.Sub(now)
	}}
}

// On links with unlimited buffers, bulk traffic uses most of the capacity without filling the buffer. A second
// connection starts from the rate that the first has learned.
func TestBulkLeavesLinkUsableForOtherTraffic(t *testing.T) {
	for _, tc := range []struct {
		rate  float64 // bytes/s
		size  int
		share float64       // minimum share of the link that bulk traffic uses
		later float64       // the same for a second connection
		worst time.Duration // maximum duration of a concurrent small request
	}{
		{500_000, 10 << 20, 0.8, 0.88, 400 * time.Millisecond},
		{64_000, 1 << 20, 0.65, 0.8, time.Second},
		{8_000, 160 << 10, 0.7, 0.65, 2500 * time.Millisecond}, // one packet takes 160 ms
	} {
		t.Run(fmt.Sprintf("%.0f kbit a second", tc.rate*8/1000), func(t *testing.T) {
			bulkBeside(t, tc.rate, tc.size, tc.share, tc.later, tc.worst)
		})
	}
}

// A copy under a rate limit rarely adjusts its window, so a smaller one would keep sending half-filled packets.
func TestACopyThatStartsBesideMailSendsWholePackets(t *testing.T) {
	now, shared := time.Now(), new(uplink)
	shared.occupy(now.Add(time.Second))
	p := newPacer(Copy.priority(), func() quic.ConnectionStats { return quic.ConnectionStats{} }, shared, 20*time.Millisecond, 0)
	if n, _ := p.admit(now, burst); n != packet || p.chunkBytes() != packet {
		t.Errorf("the first chunk has %d bytes and the next %d, want %d", n, p.chunkBytes(), packet)
	}
}

func TestACopyGrowsWhenItsWholeWindowReturnsAtOnce(t *testing.T) {
	st := quic.ConnectionStats{LatestRTT: 22 * time.Millisecond, MinRTT: 20 * time.Millisecond, CongestionWindow: 1 << 20}
	p, now := newPacer(Copy.priority(), func() quic.ConnectionStats { return st }, new(uplink), st.MinRTT, 0), time.Now()
	for range 4 {
		for p.inFlight+packet <= int(p.window) {
			p.inFlight += packet
			p.flights = append(p.flights, flight{at: now, bytes: packet, total: p.inFlight})
		}
		now = now.Add(st.LatestRTT)
		p.polledAt, st.PacketsReceived = now, st.PacketsReceived+1
		p.observe(now, st)
	}
	if p.window < 2*initialWindow {
		t.Errorf("the window stays at %.0f bytes on an empty line", p.window)
	}
}

func TestALossDuringThePauseExtendsIt(t *testing.T) {
	st := quic.ConnectionStats{LatestRTT: 400 * time.Millisecond, MinRTT: 30 * time.Millisecond}
	p := newPacer(Bulk.priority(), func() quic.ConnectionStats { return st }, new(uplink), st.MinRTT, 0)
	start := time.Now().Truncate(p.period)
	p.heldAt, p.sentAt = start, start
	sendsAt := func(d time.Duration) bool { n, _ := p.admit(start.Add(d), packet); return n > 0 }
	if sendsAt(0) {
		t.Fatal("a busy connection with a queue does not pause")
	}
	st.PacketsLost++
	if sendsAt(400*time.Millisecond) || sendsAt(800*time.Millisecond) || !sendsAt(900*time.Millisecond) {
		t.Error("the pause does not end a little over a round trip after the loss")
	}
}

func TestOnlyAnOverflowOfANarrowPathShrinksTheWindow(t *testing.T) {
	for name, c := range map[string]struct {
		isNarrow bool
		rtt      time.Duration
		lost     uint64
		want     float64
	}{
		"an overflow":      {true, 300 * time.Millisecond, packet, initialWindow - packet},
		"a large overflow": {true, 300 * time.Millisecond, 10 * packet, initialWindow / 2},
		"a random loss":    {true, 40 * time.Millisecond, packet, initialWindow},
		"a wide path":      {false, 300 * time.Millisecond, packet, initialWindow},
	} {
		st := quic.ConnectionStats{LatestRTT: c.rtt, MinRTT: 30 * time.Millisecond, BytesLost: c.lost}
		p := newPacer(Bulk.priority(), func() quic.ConnectionStats { return st }, new(uplink), st.MinRTT, 0)
		p.isNarrow = c.isNarrow
		p.polledAt = time.Now()

		p.observe(p.polledAt, st)
		if p.window != c.want {
			t.Errorf("%s: the window has %.0f bytes, want %.0f", name, p.window, c.want)
		}
	}
}

func TestAQueueDuringTheHandshakeDoesNotMakeAPathNarrow(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		handshake, rtt time.Duration
		window         float64
		isNarrow       bool
	}{
		"a narrow line":             {210 * ms, 20 * ms, initialWindow, true},
		"a narrow and busy line":    {1050 * ms, 300 * ms, initialWindow, true},
		"a queue that has shrunk":   {420 * ms, 300 * ms, initialWindow, false},
		"a queue that has vanished": {420 * ms, 20 * ms, 80_000, false},
	} {
		st := quic.ConnectionStats{LatestRTT: c.rtt, MinRTT: c.rtt}
		p := newPacer(Bulk.priority(), func() quic.ConnectionStats { return st }, new(uplink), c.rtt, 0)
		p.times = pathTimes{dialed: c.handshake, fullRTT: c.handshake}
		p.detectNarrowPath(st)

		p.window = c.window
		p.detectNarrowPath(st)
		if p.isNarrow != c.isNarrow {
			t.Errorf("%s: narrow is %v", name, p.isNarrow)
		}
	}
}

func bulkBeside(t *testing.T, rate float64, size int, share, later float64, most time.Duration) {
	run(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		b.stop()
		b = w.makeOn(2, b.addr, 1, narrow(rate, latency))
		w.nodes[1] = b
		b.SetPeers(b.id, w.peers())
		b.echo(t.Context(), "echo/1")
		l := b.listen("sink/1")
		w.startAll()
		w.connected()
		send := func(size int, beside func()) (took time.Duration) {
			start := time.Now()
			c, err := a.Dial(t.Context(), b.id, "sink/1", Bulk)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			go func() {
				c.Write(make([]byte, size))
				c.CloseWrite()
			}()
			done := make(chan struct{})
			go func() {
				defer close(done)
				c, err := l.Accept(t.Context())
				if err != nil {
					return
				}
				defer c.Close()
				if got, _ := io.Copy(io.Discard, c); got != int64(size) {
					t.Errorf("%d of %d bytes came", got, size)
				}
			}()
			beside()
			<-done
			return time.Since(start)
		}
		worst := time.Duration(0)
		took := send(size, func() {
			time.Sleep(2 * time.Second)
			for range 15 {
				t0 := time.Now()
				if _, _, err := a.call(b.id, "echo/1", Control, "x"); err != nil {
					t.Fatal(err)
				}
				worst = max(worst, time.Since(t0))
				time.Sleep(time.Second)
			}
		})
		time.Sleep(2 * bulkIdle) // the bulk connection closes
		// The first transfer has measured the cost of the baseline pauses. One pause would be a third of the second one at
		// 64 kbit/s, so that starts with a period.
		period := Bulk.priority().period
		time.Sleep(time.Until(time.Now().Truncate(period).Add(period)))
		again := send(size/10, func() {})
		used := func(size int, took time.Duration) float64 { return float64(size) / rate / took.Seconds() }
		t.Logf("%.0f %% of the line, a tenth of that later %.0f %%; worst answer %v", 100*used(size, took), 100*used(size/10, again), worst)
		if used(size, took) < share || used(size/10, again) < later {
			t.Errorf("%d bytes took %v, and a tenth of that later %v", size, took, again)
		}
		if worst > most {
			t.Errorf("an answer took %v beside bulk", worst)
		}
	})
}
