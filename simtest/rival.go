package simtest

import (
	"math"
	"time"
)

// The rival's congestion control is CUBIC (RFC 9438), without slow start and fast convergence.
const (
	cubicBeta = 0.7 // section 4.6: what remains of the window after a loss
	cubicC    = 0.4 // section 5.1
	renoAlpha = 3 * (1 - cubicBeta) / (1 + cubicBeta)

	rivalRTT     = 20 * time.Millisecond // with an empty buffer
	rivalSegment = 1500                  // bytes, with headers
)

// rival is an endless TCP transfer of another user, which keeps the buffer of a pipe nearly full. It has no packets,
// goroutine or timer: its segments are added to the pipe's queue in arrears, whenever a node's packet arrives.
type rival struct {
	segment int       // bytes; larger on a fast pipe, so that a second takes at most about 1,000 steps
	next    time.Time // when the next segment is sent
	peak    float64   // the window at the last loss, in segments
	regain  float64   // seconds from that loss until the window is back at peak
	cutAt   time.Time // when the window was last reduced
	lossAt  time.Time // when a drop will be noticed; zero if there was none
}

// newRival returns a transfer whose window has just grown to fill the buffer.
func newRival(bandwidth int64, now time.Time) *rival {
	r := &rival{segment: max(rivalSegment, int(bandwidth/8/1000)), next: now}
	r.cut(now, (rivalRTT+lineBuffer).Seconds()*float64(bandwidth)/8/float64(r.segment)/cubicBeta)
	return r
}

func (r *rival) cut(at time.Time, window float64) {
	r.peak, r.regain, r.cutAt, r.lossAt = window, math.Cbrt(window*(1-cubicBeta)/cubicC), at, time.Time{}
}

// window returns the segments that may be in flight (sections 4.2 and 4.3).
func (r *rival) window(at time.Time, rtt time.Duration) float64 {
	t := at.Sub(r.cutAt).Seconds()
	d := t - r.regain
	return max(1, r.peak+cubicC*d*d*d, r.peak*cubicBeta+renoAlpha*t/rtt.Seconds())
}

// catchUp queues the segments that were due until now. A window is spread over a round trip, which includes the queue.
func (r *rival) catchUp(p *pipe, now time.Time) {
	for at := r.next; !at.After(now); at = r.next {
		rtt := rivalRTT + max(0, p.free.Sub(at))
		if !r.lossAt.IsZero() && !at.Before(r.lossAt) {
			r.cut(at, r.window(at, rtt))
		}
		// A segment must fit entirely, or large ones would lock the nodes' packets out and never be dropped themselves.
		if p.free.Sub(at)+p.transmissionTime(r.segment) <= lineBuffer {
			p.enqueue(at, r.segment)
		} else if r.lossAt.IsZero() && at.Sub(r.cutAt) > rtt { // the drops of one round trip are one loss
			r.lossAt = at.Add(rtt)
		}
		r.next = at.Add(max(time.Microsecond, time.Duration(float64(rtt)/r.window(at, rtt))))
	}
}
