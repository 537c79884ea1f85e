package link

import (
	"cmp"
	"context"
	"math"
	"sync"
	"time"

	"github.com/quic-go/quic-go"

	"posthouse/mesh"
)

// priority determines how a pacer shares a line with other traffic.
type priority struct {
	delay  time.Duration // queuing delay that it may add
	period time.Duration // between measurements of the baseline
	least  float64       // smallest window, in bytes
	// yields makes the baseline the lowest round trip of two periods, so that the queues of other traffic count as its own.
	yields bool
}

// priority returns the priority of a paced class.
func (c Class) priority() priority {
	if c == Copy {
		return priority{delay: 30 * time.Millisecond, period: 16 * time.Second, least: 2 * packet, yields: true}
	}
	return priority{delay: 150 * time.Millisecond, period: 4 * time.Second, least: packet / 2}
}

const (
	packet        = 1150       // stream bytes that fit in a packet
	burst         = 5 * packet // sent at once after a pause: a typical message, or 0.8 s at 64 kbit/s
	initialWindow = burst + packet
	narrowWindow  = 2 * packet // replaces initialWindow on a narrow path
	maxWindow     = 64 << 20
	chunk         = 28 * packet // maximum bytes in one paced write

	// The first chunk after draining is so small that it delays no other connection's, and is acknowledged on its own.
	probeBytes = 32
	probeGap   = 30 * time.Millisecond // above the peer's acknowledgment delay
)

// pacer keeps a connection from filling the buffers on its path, where votes and pings would wait behind mail. It holds
// writers back, in order of arrival, so that the bytes in flight stay within a window: what the path delivers during
// its baseline round trip plus the allowed delay. QUIC's congestion control applies as well, and handles the loss
// that package repair does not hide. See "Pacing" in DESIGN.md.
type pacer struct {
	priority
	stats  func() quic.ConnectionStats
	uplink *uplink
	turn   chan struct{} // held by the writer that is next
	times  pathTimes     // of the peer; set before the first write

	mu       sync.Mutex
	window   float64   // bytes
	first    float64   // the initial window
	flights  []flight  // oldest first
	inFlight int       // sum of their bytes
	next     time.Time // when the next chunk is due
	heldAt   time.Time // when a writer last had to wait, for the pacer or for QUIC
	sentAt   time.Time // of the last chunk
	isNarrow bool      // the path's buffer probably holds only a few packets
	wasFast  bool      // the rate has exceeded wideRate

	polledAt   time.Time
	received   uint64    // packets at that time
	receivedAt time.Time // when that number was seen to change
	lostBytes  uint64    // at polledAt; narrow paths only
	overflowAt time.Time // of the last loss beside a queue; narrow paths only

	base          time.Duration // round trip without our queue
	lowest, prior time.Duration // lowest round trip in this period and in the one before; 0 if unknown
	periodStart   time.Time
	isDraining    bool   // nothing is sent until nothing is in flight and the uplink's pause has ended
	lost          uint64 // packets at the start of the period
	hasQueued     bool   // the path has shown a queue in this period
}

// flight is a chunk that has probably not been acknowledged yet.
type flight struct {
	at    time.Time
	bytes int
	total int // bytes in flight just after it was sent
}

// newPacer starts with a baseline of rtt, and half the window that the peer's previous connection reached, which may be 0.
func newPacer(prio priority, stats func() quic.ConnectionStats, u *uplink, rtt time.Duration, learned float64) *pacer {
	window := max(initialWindow, learned/2)
	return &pacer{priority: prio, stats: stats, uplink: u, turn: make(chan struct{}, 1), window: window, first: window, base: rtt, lowest: rtt}
}

// learnedWindow returns the window, or 0 if too little was sent to correct what the previous connection learned.
func (p *pacer) learnedWindow() float64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.window >= p.first && p.window < 2*p.first {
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

// chunkBytes returns the size of the next write: whole packets if the window allows, and little enough for other streams to get their turn.
func (p *pacer) chunkBytes() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return min(chunk, max(1, int(p.window)/8/packet)*packet, int(p.window)/2)
}

// wait returns when up to n bytes may be sent, or when ctx has ended, and reports how many. The caller then writes
// them and calls wrote.
func (p *pacer) wait(ctx context.Context, n int) int {
	select {
	case p.turn <- struct{}{}:
		defer func() { <-p.turn }()
	case <-ctx.Done():
		return n
	}
	for {
		if admitted, d := p.admit(time.Now(), n); admitted > 0 || !mesh.Sleep(ctx, d) {
			return cmp.Or(admitted, n)
		}
	}
}

// wrote records that QUIC has taken a chunk, which its congestion control may have delayed.
func (p *pacer) wrote(n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if now.Sub(p.sentAt) >= time.Millisecond {
		p.heldAt = now
	}
	if p.sentAt, p.polledAt = now, now; !p.yields && n > probeBytes {
		p.uplink.occupy(now.Add(p.stats().LatestRTT))
	}
}

// admit counts up to n bytes as sent and returns their number, or returns 0 and how long to sleep before asking again.
func (p *pacer) admit(now time.Time, n int) (admitted int, _ time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	defer func() {
		if admitted == 0 {
			p.heldAt = now
		}
	}()
	st := p.stats()
	if p.sentAt.IsZero() && p.window == initialWindow && now.Before(p.uplink.busyUntil()) {
		p.window, n = max(packet, p.least), min(n, packet) // several first bursts together would overflow a narrow line
	}
	p.detectNarrowPath(st)
	p.observe(now, st)
	hasDrained := p.renewBaseline(now, st)
	// QUIC does not report acknowledgments, so a waiting writer polls for them.
	poll := max(time.Millisecond, st.LatestRTT/16)
	if len(p.flights) > 0 && (p.isDraining || float64(p.inFlight+n) > p.window) {
		return 0, max(poll, now.Sub(p.flights[0].at)/16)
	}
	if p.isDraining {
		return 0, min(poll, p.uplink.pausedUntil().Sub(now))
	}
	if p.next.Before(now) || hasDrained {
		p.next = now
	}
	if early := p.next.Sub(now) - p.headStart(); early >= time.Millisecond {
		return 0, min(early, poll)
	}
	p.next, p.sentAt = p.next.Add(p.spacing(float64(n))), now
	if hasDrained {
		n, p.next = min(n, probeBytes), now.Add(probeGap+p.headStart())
	}
	p.inFlight += n
	p.flights = append(p.flights, flight{at: now, bytes: n, total: p.inFlight})
	return n, 0
}

// detectNarrowPath compares the handshake with the shortest round trip so far. The first ones may have waited in a queue.
// So may the handshake itself, on a busy line, so a high rate overrules it.
func (p *pacer) detectNarrowPath(st quic.ConnectionStats) {
	p.wasFast = p.wasFast || p.rate() > wideRate
	if p.wasFast {
		p.isNarrow = false
		return
	}

	// A TCP transfer's queue varies by less than half. A path with a lower cost also carries ten packets per round trip.
	rtt := min(st.MinRTT, p.base)
	isHandshakeSlow := p.times.handshake()-rtt >= max(narrowPathCost, rtt/2)
	if p.isNarrow || !isHandshakeSlow || p.times.isWide(rtt, narrowPathCost) {
		return
	}

	p.isNarrow = true
	if p.window == initialWindow {
		p.window = narrowWindow
	}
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
	// A copy's small window can leave and return as one burst in every round trip, and would then never grow.
	if p.yields && rtt-p.base < p.allowedDelay()/4 {
		total = max(total, delivered)
	}
	p.inFlight -= delivered

	if p.isNarrow {
		p.observeLoss(now, st, isTimely)
	}
	if delivered > 0 && isTimely {
		limit := p.windowLimit(now, rtt, delivered)
		p.adjust(rtt, total, float64(delivered)/min(p.window, float64(st.CongestionWindow)))
		p.window = min(p.window, limit)
	}
}

// observeLoss shrinks the window by the bytes that a full buffer has dropped, but at most by half. The round trip cannot
// show that excess, and QUIC's own window takes seconds to shrink to a few packets.
func (p *pacer) observeLoss(now time.Time, st quic.ConnectionStats, isTimely bool) {
	lost := float64(st.BytesLost) - float64(p.lostBytes) // negative if a packet has arrived after all
	p.lostBytes = st.BytesLost
	hasQueue := st.LatestRTT-st.MinRTT > congestedDelay
	if lost > 0 && hasQueue && isTimely {
		p.window = max(p.window-lost, p.window/2, p.least)
		p.overflowAt = now
	}
}

// windowLimit returns the size to which the delivered bytes may raise the window. On a narrow path, the short round trip of
// one small packet would otherwise raise it to several times the buffer.
func (p *pacer) windowLimit(now time.Time, rtt time.Duration, delivered int) float64 {
	switch {
	case !p.isNarrow:
		return maxWindow
	case now.Sub(p.overflowAt) < 2*rtt: // QUIC is retransmitting
		return p.window
	}
	return p.window + float64(delivered)/2
}

// adjust updates the baseline and the window, given that the round trip was rtt with total bytes in flight.
// weight is the part of a round trip's bytes that this sample covers.
func (p *pacer) adjust(rtt time.Duration, total int, weight float64) {
	p.lowest = min(rtt, cmp.Or(p.lowest, rtt))
	p.base = min(p.lowest, cmp.Or(p.prior, rtt))
	queued, allowed := rtt-p.base, p.allowedDelay()
	// The path delivered total bytes per rtt. The extra bytes favor small windows, which evens out the shares of a line.
	target := float64(total)*float64(p.base+allowed)/float64(rtt) + min(8*math.Sqrt(p.window), packet)
	if queued < allowed/4 {
		target = max(target, 2*float64(total))
	}
	switch {
	case queued < allowed/2: // the writers may have been the limit, so the sample can only raise the window
		p.window = max(p.window, target)
	case queued > allowed || target > p.window:
		p.window += (target - p.window) * min(1, weight)
		p.hasQueued = true
	}
	p.window = min(max(p.window, p.least), maxWindow)
}

// renewBaseline forgets old round trips at a moment when none of this node's bytes are queued on the path. If the
// connection is not idle, it first drains them, and reports when that has ended. Periods follow the wall clock, so all
// connections of all offices drain together, and none mistakes the queue of another for the baseline.
func (p *pacer) renewBaseline(now time.Time, st quic.ConnectionStats) (hasDrained bool) {
	period := p.period
	for period < 16*st.MinRTT { // draining leaves the line idle for a round trip
		period *= 2
	}
	isEmpty := len(p.flights) == 0
	wasIdle := isEmpty && !p.isDraining && now.Sub(p.sentAt) > 2*st.LatestRTT
	isDue := wasIdle && !p.yields && !now.Before(p.uplink.busyUntil())
	if start := now.Truncate(period); !start.Equal(p.periodStart) {
		pause := st.LatestRTT * 5 / 4
		if st.PacketsLost != p.lost { // QUIC retransmits for another round trip
			pause += st.LatestRTT
		}
		p.periodStart, p.lost = start, st.PacketsLost
		isBusy := now.Sub(p.heldAt) < 2*st.LatestRTT // otherwise a pause would only delay a user's click
		hasQueue := st.LatestRTT-min(st.MinRTT, p.base) > p.delay/2
		p.isDraining = p.isDraining || isBusy && hasQueue && p.uplink.joinPause(start, now, pause)
		isDue = isDue || p.yields && !p.isDraining
	}
	// Another loss extends the pause, or its retransmission would be queued when the baseline is measured.
	if p.isDraining && st.PacketsLost != p.lost && now.Sub(p.periodStart) < period/2 {
		p.lost = st.PacketsLost
		p.uplink.joinPause(p.periodStart, now, st.LatestRTT*5/4)
	}
	if p.isDraining && isEmpty {
		late := now.Sub(p.uplink.pausedUntil())
		// After probeGap, the other connections fill the queue again.
		p.isDraining, hasDrained = late < 0, late >= 0 && (late < probeGap || p.yields)
	}
	if isDue || hasDrained {
		if p.yields {
			p.prior = p.lowest
		}
		p.lowest, p.hasQueued = 0, false
	}
	return hasDrained
}
