package link

import (
	"sync"
	"time"

	"github.com/quic-go/quic-go"
)

// pacer keeps bulk traffic from filling the buffers on a path. Congestion control alone fills them (SmoothedRTT far
// above MinRTT), and votes and pings then wait behind mail. The pacer delays writers before QUIC sees their data.
//
// All bulk streams of a connection share one pacer and are served in order of arrival. Each waiting byte gets a
// position, and the release position advances at the allowed rate, which may change during the wait.
type pacer struct {
	stats func() quic.ConnectionStats

	mu       sync.Mutex
	speed    speed
	first    float64   // initial rate
	released float64   // bytes that may have been sent by now
	taken    float64   // bytes that have been assigned a position
	now      time.Time // when released was last updated
	last     time.Time // when the path was last measured
	sent     uint64    // BytesSent at that time
	lost     uint64    // BytesLost at that time
	wait     time.Duration
}

// newPacer starts at half the rate learned on the peer's previous connection, or at rateStart if that is 0.
func newPacer(limit time.Duration, conn *quic.Conn, learned float64) *pacer {
	rate := float64(rateStart)
	if learned > 0 {
		rate = max(learned/2, rateFloor)
	}
	return &pacer{stats: conn.ConnectionStats, speed: speed{limit: limit, rate: rate, growing: true}, first: rate}
}

// learnedRate returns the measured capacity of the path, or 0 if too little was sent to test the initial rate.
func (p *pacer) learnedRate() float64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.speed.growing && p.speed.rate <= p.first {
		return 0
	}
	return p.speed.rate
}

const (
	rateStart    = 8 << 10 // bytes/s on an unknown path
	rateFloor    = 4 << 10
	rateMax      = 1 << 30 // no pacing above this
	paceTick     = 2 * time.Millisecond
	maxPaceSleep = 250 * time.Millisecond // longest sleep of a waiting writer
	quantum      = 50 * time.Millisecond  // transmission time of one chunk
	packet       = 1280                   // bytes in a full packet
	burst        = 8 << 10                // bytes sent at once on an unknown path: one second at 64 kbit/s
)

// speed is the rate controller. It does no I/O, so it can be tested step by step.
type speed struct {
	limit   time.Duration // maximum added delay
	rate    float64       // bytes/s allowed
	growing bool          // the rate doubles until the first congestion
	regain  float64       // bytes/s up to which the rate doubles again after a cut
	wasCut  bool          // the rate has not grown since the last cut
}

// cutFactor bounds what one bad moment costs: without a queue, a step divides the rate by at most
// this, and after any cut the rate quickly returns to this fraction of what it was.
const cutFactor = 4

// step adjusts the rate, given the time and the bytes sent and lost since the last step, and the current queuing delay.
//
// The delay is measured against that of the smallest packets, so the transmission time of a full packet is subtracted.
// On a slow link, that time alone exceeds the limit.
func (s *speed) step(dt, delay time.Duration, sent, lost uint64) {
	delay -= time.Duration(packet / s.rate * float64(time.Second))
	measured := float64(sent-min(lost, sent)) / dt.Seconds()
	switch {
	case delay > s.limit, lost > sent/5:
		if !s.wasCut {
			s.regain = s.rate / cutFactor
		}
		s.growing, s.wasCut = false, true
		least := float64(rateFloor)
		if delay <= s.limit {
			// A loss is detected a round trip after the packet was sent, so a short step
			// can show more lost than sent although the path carries nearly everything.
			least = max(least, s.rate/cutFactor)
		}
		// The measured throughput is the path's capacity. At 80% of it, the queue drains.
		s.rate = max(least, 0.8*min(s.rate, measured))
	case delay < s.limit/2 && measured > s.rate/2: // only a rate that is in use can be evaluated
		s.wasCut = false
		if s.growing || 2*s.rate <= s.regain {
			s.rate *= 2
		} else {
			s.rate *= 1.1
		}
		s.rate = min(s.rate, 2*rateMax)
	}
}

// advance updates the rate and the release position. The caller holds p.mu.
func (p *pacer) advance(now time.Time) {
	if dt := now.Sub(p.last); dt >= max(p.wait, paceTick) {
		st := p.stats()
		if !p.last.IsZero() {
			p.speed.step(dt, st.SmoothedRTT-st.MinRTT, st.BytesSent-p.sent, st.BytesLost-p.lost)
		}
		// A new rate takes one round trip to take effect and another to be observed.
		p.last, p.sent, p.lost, p.wait = now, st.BytesSent, st.BytesLost, min(st.SmoothedRTT, time.Second)
		if p.speed.growing {
			p.wait *= 2
		}
	}
	p.released += p.speed.rate * now.Sub(p.now).Seconds()
	p.now = now
	// Some unused allowance is saved, so that a short burst after a pause does not wait. On a path of known capacity,
	// only one quantum is saved.
	saved := p.speed.rate * quantum.Seconds()
	if p.speed.growing {
		saved = max(saved, min(chunk, max(burst, p.speed.rate/4)))
	}
	if p.released > p.taken+saved || p.speed.rate >= rateMax {
		p.released = p.taken + saved
	}
}

// take assigns positions to a chunk of up to n bytes, and returns its length and first position.
func (p *pacer) take(now time.Time, n int) (int, float64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.advance(now)
	n = min(n, chunk)
	if p.speed.rate < rateMax {
		n = min(n, max(1200, int(p.speed.rate*quantum.Seconds())))
	}
	first := p.taken
	p.taken += float64(n)
	return n, first
}

// due returns how long to sleep for the byte at a position, or 0 to send it now. The caller then asks again, because
// the rate may have risen.
func (p *pacer) due(now time.Time, number float64) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.advance(now)
	wait := time.Duration((number - p.released) / p.speed.rate * float64(time.Second))
	switch {
	case wait < time.Millisecond: // below timer resolution; later writes make up for it
		return 0
	case wait > 4*time.Millisecond:
		return min(wait/2, maxPaceSleep)
	}
	return wait
}

// write writes all of b in paced chunks.
func (p *pacer) write(st *quic.Stream, b []byte) (written int, err error) {
	for {
		n, number := p.take(time.Now(), len(b))
		for wait := p.due(time.Now(), number); wait > 0; wait = p.due(time.Now(), number) {
			nap := time.NewTimer(wait)
			select {
			case <-nap.C:
			case <-st.Context().Done(): // Write returns the reason
				nap.Stop()
				m, err := st.Write(b[:n])
				return written + m, err
			}
		}
		m, err := st.Write(b[:n])
		written += m
		if b = b[m:]; err != nil || len(b) == 0 {
			return written, err
		}
	}
}
