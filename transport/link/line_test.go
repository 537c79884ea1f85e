package link

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quic-go/quic-go/testutils/simnet"
)

// line is the bottleneck in front of one node, with a drop-tail buffer. All other nodes share it.
type line struct {
	mu        sync.Mutex
	rate      float64       // bytes per second
	rtt       time.Duration // when empty
	buffer    time.Duration
	loss      float64
	jitter    time.Duration // the mean of a random extra delay that changes every 10 ms, as on a radio link
	extra     time.Duration // its current value
	arrival   time.Time     // of the last packet, less the round trip
	isUplink  bool          // it carries the node's outgoing packets instead
	back      *line         // the other direction, if that is limited too; it drops nothing
	random    *rand.Rand
	free      time.Time // when the last packet has been transmitted
	bytes     int
	overflows atomic.Int64 // packets that found the buffer full
}

func (l *line) drops() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Until(l.free) > l.buffer {
		l.overflows.Add(1)
		return true
	}
	return l.random.Float64() < l.loss
}

func (l *line) carries(p simnet.Packet) bool {
	if l.isUplink {
		return addrPort(p.From) == addrOfNode(1)
	}
	return addrPort(p.To) == addrOfNode(1)
}

func (l *line) delay(p simnet.Packet) time.Duration {
	if !l.carries(p) && l.back != nil {
		return l.back.delay(p)
	}
	if !l.carries(p) {
		return time.Microsecond
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	slot := l.free.Truncate(10 * time.Millisecond)
	if l.free.Before(time.Now()) {
		l.free = time.Now()
	}
	l.bytes += len(p.Data) + 28
	l.free = l.free.Add(time.Duration(float64(len(p.Data)+28) / l.rate * float64(time.Second)))
	if l.jitter > 0 && l.free.Sub(slot) >= 10*time.Millisecond {
		l.extra = time.Duration(l.random.Float64() * 2 * float64(l.jitter))
	}
	if due := l.free.Add(l.extra); due.After(l.arrival) {
		l.arrival = due
	}
	l.arrival = l.arrival.Add(time.Nanosecond) // keeps the order
	return l.rtt + time.Until(l.arrival)
}

func (l *line) setRTT(rtt time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rtt = rtt
}

func (l *line) carried() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.bytes
}

// watch samples the queue for d and returns the median and the maximum.
func (l *line) watch(d time.Duration) (median, worst time.Duration) {
	var queues []time.Duration
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(37 * time.Millisecond) {
		l.mu.Lock()
		queues = append(queues, max(0, time.Until(l.free)))
		l.mu.Unlock()
	}
	slices.Sort(queues)
	return queues[len(queues)/2], queues[len(queues)-1]
}

// site is a node behind a line, and the nodes that send to it.
type site struct {
	*line
	t       *testing.T
	ctx     context.Context // ends before the nodes stop
	w       *world
	sink    *node
	senders []*node
}

// behindLine runs f with connected nodes.
func behindLine(t *testing.T, l *line, senders int, f func(*site)) {
	l.random = rand.New(rand.NewPCG(1, 2))
	run(t, senders+1, func(t *testing.T, w *world) {
		for i, n := range w.nodes {
			n.stop()
			w.nodes[i] = w.makeOn(n.id, n.addr, 1, simnet.NodeBiDiLinkSettings{LatencyFunc: l.delay})
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		s := &site{line: l, t: t, ctx: ctx, w: w, sink: w.nodes[0], senders: w.nodes[1:]}
		w.router = func(p *simnet.Packet) bool { return !l.carries(*p) || !l.drops() }
		for _, n := range w.nodes {
			n.SetPeers(n.id, w.peers())
		}
		for _, n := range w.nodes {
			go discard(t.Context(), n.listen("sink/1"))
		}
		w.startAll()
		w.connected()
		f(s)
	})
}

func discard(ctx context.Context, l *Listener) {
	for {
		c, err := l.Accept(ctx)
		if err != nil {
			return
		}
		go func() {
			defer c.Close()
			io.Copy(io.Discard, c)
		}()
	}
}

// send returns how long it takes until the sink has confirmed the data.
func (s *site) send(from *node, class Class, data []byte) time.Duration {
	s.t.Helper()
	start := time.Now()
	c, err := from.Dial(s.t.Context(), s.sink.id, "sink/1", class)
	if err != nil {
		s.t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Write(data); err != nil {
		s.t.Fatal(err)
	}
	c.CloseWrite()
	if _, err := c.Read(make([]byte, 1)); err != io.EOF {
		s.t.Fatal(err)
	}
	return time.Since(start)
}

// flow is a transfer that lasts until it is stopped.
type flow struct {
	bytes atomic.Int64
	stop  context.CancelFunc
}

// flood starts a flow. Class Control is not paced, so it fills the buffer as a TCP transfer does.
func (s *site) flood(from *node, class Class) *flow { return s.floodTo(from, s.sink, class) }

func (s *site) floodTo(from, to *node, class Class) *flow {
	ctx, stop := context.WithCancel(s.ctx)
	f := &flow{stop: stop}
	go func() {
		c, err := from.Dial(ctx, to.id, "sink/1", class)
		for i := 0; i < 3 && errors.Is(err, ErrUnreachable); i++ { // a full buffer can drop the handshake, so the queue also retries
			c, err = from.Dial(ctx, to.id, "sink/1", class)
		}
		if err != nil {
			s.t.Error(err)
			return
		}
		context.AfterFunc(ctx, c.Reset)
		for data := make([]byte, 8*packet); err == nil; f.bytes.Store(c.BytesWritten()) {
			_, err = c.Write(data)
		}
		if ctx.Err() == nil {
			s.t.Errorf("the transfer to node %d failed: %v", to.id, err)
		}
	}()
	return f
}

// shares returns the part of the line that each flow gets while during runs.
func (s *site) shares(during func(), flows ...*flow) []float64 {
	start, shares := time.Now(), make([]float64, len(flows))
	for i, f := range flows {
		shares[i] = float64(f.bytes.Load())
	}
	during()
	for i, f := range flows {
		shares[i] = (float64(f.bytes.Load()) - shares[i]) / s.rate / time.Since(start).Seconds()
	}
	return shares
}

func lasting(d time.Duration) func() { return func() { time.Sleep(d) } }

const mbit = 125_000 // bytes per second

func dsl() *line { return &line{rate: 2 * mbit, rtt: 30 * time.Millisecond, buffer: time.Minute} }

func bloated() *line {
	return &line{rate: 4 * mbit, rtt: 20 * time.Millisecond, buffer: 400 * time.Millisecond}
}
