package link

import (
	"fmt"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/quic-go/quic-go/testutils/simnet"
)

func TestSpeedFollowsThePath(t *testing.T) {
	const limit = 150 * time.Millisecond
	s := speed{limit: limit, rate: rateStart, growing: true}
	for range 6 { // no congestion: the rate doubles
		s.step(50*time.Millisecond, 0, uint64(s.rate/20), 0)
	}
	if s.rate != rateStart*64 {
		t.Errorf("after six free steps %v", s.rate)
	}
	before := s.rate
	s.step(50*time.Millisecond, 0, 100, 0) // barely used: no information
	if s.rate != before {
		t.Errorf("an unused rate grew to %v", s.rate)
	}
	const line = 1 << 18
	s.step(time.Second, limit+10*time.Millisecond, line, 0) // congested at 256 KiB/s
	if s.rate != 0.8*line || s.growing {
		t.Errorf("after a full queue %v", s.rate)
	}
	s.step(time.Second, limit*3/4, line, 0) // moderate delay: unchanged
	if s.rate != 0.8*line {
		t.Errorf("in between %v", s.rate)
	}
	s.step(time.Second, 0, line, 0) // no congestion again: slow growth
	if got := s.rate / (0.8 * line); got < 1.05 || got > 1.15 {
		t.Errorf("grew by %v", got)
	}
	before = s.rate
	s.step(time.Second, 0, line, line/8) // an eighth is lost, as on a radio link
	if s.rate <= before {
		t.Errorf("sank to %v for a little loss", s.rate)
	}
	s.step(time.Second, 0, line, line/2) // a shallow buffer overflows
	if s.rate != 0.8*line/2 {
		t.Errorf("after much was lost %v", s.rate)
	}
	for range 1000 {
		s.step(time.Second, time.Hour, 0, 0)
	}
	if s.rate != rateFloor {
		t.Errorf("sank to %v", s.rate)
	}
	for range 20 { // 64 kbit/s: a full packet takes 160 ms, which is not queuing delay
		s.step(time.Second, 160*time.Millisecond, uint64(s.rate), 0)
	}
	if s.rate < 8<<10 || s.rate > 16<<10 {
		t.Errorf("on a narrow line %v", s.rate)
	}
}

// Otherwise each barely used connection would halve the initial rate of the next.
func TestBarelyUsedConnectionLearnsNoRate(t *testing.T) {
	p := pacer{speed: speed{limit: time.Second, rate: 1 << 20, growing: true}, first: 1 << 20}
	if got := p.learnedRate(); got != 0 {
		t.Errorf("before anything was sent %v", got)
	}
	p.speed.step(time.Second, 0, 100, 0)
	if got := p.learnedRate(); got != 0 {
		t.Errorf("after a little %v", got)
	}
	p.speed.step(time.Second, 0, 1<<20, 0)
	if got := p.learnedRate(); got != 2<<20 {
		t.Errorf("after a free step %v", got)
	}
	p.speed.step(time.Second, 2*time.Second, 1<<19, 0)
	if got := p.learnedRate(); got != 0.8*(1<<19) {
		t.Errorf("at the limit %v", got)
	}
}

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
