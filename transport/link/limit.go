package link

import (
	"context"
	"math"
	"sync"
	"time"

	"posthouse/mesh"
)

// SetCopyLimits sets the offices' limits for streams of class Copy, in bytes per second on the line. This node's own
// limit applies to the sum of what it sends, and a peer's limit to what this node sends to that peer. Offices that are
// absent have no limit. Open streams follow at once.
func (e *Endpoint) SetCopyLimits(limits map[mesh.NodeID]int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.copyLimits = limits
	e.applyCopyLimits()
}

// SaturatedCopyLimit returns the limit that has been holding back copies to a peer for the last several seconds, or 0 if
// there is none or the copies are slower for another reason.
func (e *Endpoint) SaturatedCopyLimit(to mesh.NodeID) int64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	if p := e.peers[to]; p != nil && p.copies.isSaturated() {
		return e.copyLimits[to]
	}
	if e.copies.isSaturated() {
		return e.copyLimits[e.self]
	}
	return 0
}

// applyCopyLimits updates the throttles. The caller holds e.mu.
func (e *Endpoint) applyCopyLimits() {
	e.copies.setRate(e.copyLimits[e.self])
	for id, p := range e.peers {
		p.copies.setRate(e.copyLimits[id])
	}
}

// packetOnLine is the size of a full packet with its UDP and IPv6 headers.
const packetOnLine = 1200 + 48

// throttle limits the rate of several streams together. The zero value has no limit.
type throttle struct {
	mu   sync.Mutex
	rate float64   // stream bytes per second
	next time.Time // when the next chunk is due
	load float64   // the recently used share of rate, as of next
}

// loadPeriod is the time constant of throttle.load.
const loadPeriod = 5 * time.Second

// loadAt returns the load after it has decayed until the given time. The caller holds mu.
func (t *throttle) loadAt(at time.Time) float64 {
	return t.load * math.Exp(-max(at.Sub(t.next), 0).Seconds()/loadPeriod.Seconds())
}

func (t *throttle) isSaturated() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.rate > 0 && t.loadAt(time.Now()) > 0.75
}

func (t *throttle) setRate(onLine int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.rate = float64(onLine) * packet / packetOnLine
}

// chunkBytes returns the most bytes to send at once, so that the limit also holds over short periods.
func (t *throttle) chunkBytes() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.rate <= 0 {
		return chunk
	}
	return min(chunk, max(1, int(t.rate)/50/packet)*packet)
}

func (t *throttle) isBelow(rate float64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.rate > 0 && t.rate < rate
}

// wait returns when n bytes may be sent, or when ctx has ended.
func (t *throttle) wait(ctx context.Context, n int) {
	t.mu.Lock()
	var d time.Duration
	if t.rate > 0 {
		// A little unused time is saved, so that late timers and a second throttle do not lower the rate.
		if earliest := time.Now().Add(-20 * time.Millisecond); t.next.Before(earliest) {
			t.load, t.next = t.loadAt(earliest), earliest
		}
		d = time.Until(t.next)
		seconds := float64(n) / t.rate
		t.next = t.next.Add(time.Duration(seconds * float64(time.Second)))
		t.load += (1 - t.load) * seconds / loadPeriod.Seconds()
	}
	t.mu.Unlock()
	if d > 0 {
		mesh.Sleep(ctx, d)
	}
}
