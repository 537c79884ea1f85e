package link

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/quic-go/quic-go"
)

// priority determines how a pacer shares a line with other traffic.
type priority struct {
	delay  time.Duration // queuing delay that it may add
	period time.Duration // between measurements of the baseline
	// yields makes the baseline the lowest round trip of two periods, so that the queues of other traffic count as its own.
	yields bool
}

// priority returns the priority of a paced class.
func (c Class) priority() priority {
	if c == Copy {
		return priority{delay: 30 * time.Millisecond, period: 16 * time.Second, yields: true}
	}
	return priority{delay: 150 * time.Millisecond, period: 4 * time.Second}
}

const (
	packet        = 1150 // stream bytes that fit in a packet
	minWindow     = 2 * packet
	burst         = 5 * packet // sent at once after a pause: a typical message, or 0.8 s at 64 kbit/s
	initialWindow = burst + packet
	maxWindow     = 64 << 20
	chunk         = 28 * packet // maximum bytes in one paced write
)

// pacer keeps a connection from filling the buffers on its path, where votes and pings would wait behind mail. It holds
// writers back, in order of arrival, so that the bytes in flight stay within a window: what the path delivers during
// its baseline round trip plus the allowed delay. QUIC's congestion control applies as well, and handles loss.
// See "Pacing" in DESIGN.md.
type pacer struct {
	priority
	stats func() quic.ConnectionStats
	turn  chan struct{} // held by the writer that is next

	mu       sync.Mutex
	window   float64   // bytes
	isTested bool      // the window has been in use
	flights  []flight  // oldest first
	inFlight int       // sum of their bytes
	next     time.Time // when the next chunk is due
	sentAt   time.Time // of the last chunk

	polledAt   time.Time
	received   uint64    // packets at that time
	receivedAt time.Time // when that number was seen to change

	base          time.Duration // round trip without our queue
	lowest, prior time.Duration // lowest round trip in this period and in the one before; 0 if unknown
	periodStart   time.Time
	isDraining    bool // nothing is sent until nothing is in flight
	hasQueued     bool // the path has shown a queue in this period
}

// flight is a chunk that has probably not been acknowledged yet.
type flight struct {
	at    time.Time
	bytes int
	total int // bytes in flight just after it was sent
}

// newPacer starts with half the window that the peer's previous connection reached, which may be 0.
func newPacer(prio priority, stats func() quic.ConnectionStats, learned float64) *pacer {
	rtt := stats().MinRTT
	return &pacer{priority: prio, stats: stats, turn: make(chan struct{}, 1), window: max(initialWindow, learned/2), base: rtt, lowest: rtt}
}

// learnedWindow returns the window, or 0 if too little was sent to test it.
func (p *pacer) learnedWindow() float64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.isTested {
		return 0
	}
	return p.window
}

// allowedDelay grows with the baseline, because the queues of other traffic vary in proportion to their length.
func (p *pacer) allowedDelay() time.Duration {
	if p.yields {
		return max(p.delay, p.base/8)
	}
	return max(p.delay, p.base/2)
}

// rate returns the estimated bytes per second that the path has for this connection.
func (p *pacer) rate() float64 { return p.window / (p.base + p.allowedDelay()).Seconds() }

// spacing returns the time over which bytes are spread. They are sent at twice the estimated rate, which lets the estimate grow.
func (p *pacer) spacing(bytes float64) time.Duration {
	return time.Duration(bytes / (2 * p.rate()) * float64(time.Second))
}

// headStart returns how early a chunk may be sent, so that a short burst after a pause does not wait.
func (p *pacer) headStart() time.Duration { return p.spacing(max(burst-packet, p.window/8)) }

// isFasterThan reports whether the path carries more than the given bytes per second. A local network is assumed to do
// so until it shows a queue, because small messages never reveal its capacity.
func (p *pacer) isFasterThan(rate float64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.rate() > rate || p.stats().MinRTT < time.Millisecond && !p.hasQueued
}

// chunkBytes returns the size of the next write: whole packets, and little enough for other streams to get their turn.
func (p *pacer) chunkBytes() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return min(chunk, max(1, int(p.window)/8/packet)*packet)
}

// wait returns when n bytes may be sent, or when ctx has ended.
func (p *pacer) wait(ctx context.Context, n int) {
	select {
	case p.turn <- struct{}{}:
		defer func() { <-p.turn }()
	case <-ctx.Done():
		return
	}
	for d := p.admit(time.Now(), n); d > 0 && sleep(ctx, d); d = p.admit(time.Now(), n) {
	}
}

// admit counts n bytes as sent and returns 0, or returns how long to sleep before asking again.
func (p *pacer) admit(now time.Time, n int) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	st := p.stats()
	p.observe(now, st)
	p.renewBaseline(now, st)
	// QUIC does not report acknowledgments, so a waiting writer polls for them.
	poll := max(time.Millisecond, st.LatestRTT/16)
	if len(p.flights) > 0 && (p.isDraining || float64(p.inFlight+n) > p.window) {
		return max(poll, now.Sub(p.flights[0].at)/16)
	}
	if p.next.Before(now) {
		p.next = now
	}
	if early := p.next.Sub(now) - p.headStart(); early >= time.Millisecond {
		return min(early, poll)
	}
	p.next, p.sentAt = p.next.Add(p.spacing(float64(n))), now
	p.inFlight += n
	p.flights = append(p.flights, flight{at: now, bytes: n, total: p.inFlight})
	return 0
}

// observe removes the flights that were sent more than a round trip before the last packet arrived, and adjusts the window.
func (p *pacer) observe(now time.Time, st quic.ConnectionStats) {
	rtt := max(st.LatestRTT, time.Microsecond)
	// After a longer gap, the round trip may be that of a keep-alive on an empty line.
	isTimely := now.Sub(p.polledAt) <= max(rtt/2, 20*time.Millisecond)
	p.polledAt = now
	if st.PacketsReceived != p.received {
		p.received, p.receivedAt = st.PacketsReceived, now
	}
	total, delivered := 0, 0
	for len(p.flights) > 0 && p.receivedAt.Sub(p.flights[0].at) >= rtt {
		if delivered < 3*packet { // of a burst, only the first packets may have arrived
			total = p.flights[0].total
		}
		delivered += p.flights[0].bytes
		p.flights = p.flights[1:]
	}
	p.inFlight -= delivered
	if delivered > 0 && isTimely {
		p.adjust(rtt, total, delivered)
	}
}

// adjust updates the baseline and the window, given that the round trip was rtt with total bytes in flight.
func (p *pacer) adjust(rtt time.Duration, total, delivered int) {
	p.lowest = min(rtt, cmp.Or(p.lowest, rtt))
	p.base = min(p.lowest, cmp.Or(p.prior, rtt))
	queued, allowed := rtt-p.base, p.allowedDelay()
	// The path delivered total bytes per rtt. The extra packet evens out the shares of connections on one line.
	target := float64(total)*float64(p.base+allowed)/float64(rtt) + packet
	if queued < allowed/4 {
		target = max(target, 2*float64(total))
	}
	switch {
	case queued < allowed/2: // the writers may have been the limit, so the sample can only raise the window
		p.window = max(p.window, target)
	case queued > allowed || target > p.window:
		p.window += (target - p.window) * min(1, float64(delivered)/p.window)
		p.hasQueued = true
	}
	p.window = min(max(p.window, minWindow), maxWindow)
	p.isTested = p.isTested || float64(total) > p.window/2
}

// renewBaseline forgets old round trips at a moment when none of our bytes are queued on the path. If the connection
// is not idle, it first drains them. Periods follow the wall clock, so all connections of all offices drain together,
// and none mistakes the queue of another for the baseline.
func (p *pacer) renewBaseline(now time.Time, st quic.ConnectionStats) {
	period := p.period
	for period < 16*st.MinRTT { // draining leaves the line idle for a round trip
		period *= 2
	}
	isDue := false
	if start := now.Truncate(period); !start.Equal(p.periodStart) {
		p.periodStart = start
		p.isDraining = st.LatestRTT-st.MinRTT > p.delay/2
		isDue = p.yields && !p.isDraining
	}
	isEmpty := len(p.flights) == 0
	wasIdle := isEmpty && now.Sub(p.sentAt) > 2*st.LatestRTT
	if isDue || isEmpty && p.isDraining || wasIdle && !p.yields {
		if p.yields {
			p.prior = p.lowest
		}
		if !wasIdle {
			p.next = now.Add(p.headStart()) // a burst would spoil the measurements of other connections
		}
		p.lowest, p.isDraining, p.hasQueued = 0, false, false
	}
}

// sleep waits for d and reports whether ctx is still live.
func sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}
