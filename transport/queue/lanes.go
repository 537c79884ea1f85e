package queue

import (
	"slices"
	"strings"
	"time"

	"posthouse/mesh"
	"posthouse/transport"
)

// laneSizes holds the largest message of each lane but the last, in bytes.
var laneSizes = [transport.Lanes - 1]int64{64 << 10, 1 << 20, 16 << 20}

// laneOf returns the lane for a message of the given size.
func laneOf(bytes int64) int {
	lane, _ := slices.BinarySearch(laneSizes[:], bytes)
	return lane
}

// hasLanes reports whether the destination's messages cross a line between offices.
func (d *dest) hasLanes() bool {
	return d.key.Scope == transport.ScopeNode || d.key == transport.Destination{Scope: transport.ScopeGateway}
}

// fullLanes reports for each lane whether it takes no further leg.
func (d *dest) fullLanes() (isFull [transport.Lanes]bool) {
	if !d.hasLanes() {
		return isFull
	}
	var legs, bytes [transport.Lanes]int64
	for _, l := range d.window {
		if l.inFlight != nil {
			legs[l.lane]++
			bytes[l.lane] += l.row.Size
			isFull[l.lane] = legs[l.lane] >= transport.LaneLegs || bytes[l.lane] >= transport.LaneBytes
		}
	}
	return isFull
}

// blocker is an earlier leg that a leg waits for, with its state at that time. While that state lasts, the search for
// it is not repeated, so a window full of blocked legs stays cheap.
type blocker struct {
	leg      *leg
	row      *row
	inFlight *transport.Leg
}

func (q *Queue) isBlocked(d *dest, l *leg) bool {
	b := l.blocker
	return b.leg != nil && b.leg.row == b.row && b.leg.inFlight == b.inFlight && d.bySeq[b.leg.seq] == b.leg && !q.isSkipped(d, b.leg)
}

// chooseLane returns the lane in which the i-th leg of the window can start now, or false if it must wait for its
// predecessors: the unanswered earlier legs with the same sender and a common recipient. Only a lane keeps order, so
// they must all be in flight in the one that it takes. That is the lane for its size, which must not be full, or a lane
// for larger messages in which it directly follows a predecessor. Otherwise a sender's backlog of mixed sizes would
// wait for a round trip at every change of size.
func (q *Queue) chooseLane(d *dest, i int, isFull [transport.Lanes]bool, now time.Duration) (lane int, ok bool) {
	if !d.hasLanes() {
		return 0, true
	}
	l := d.window[i]
	own, precedes := laneOf(l.row.Size), d.predecessorTest(l.row, now)
	var oldest *leg
	isMixed, isNext := false, false
	for _, p := range slices.Backward(d.window[:i]) {
		if !precedes(p.row) || q.isSkipped(d, p) {
			continue
		}
		isMixed = p.inFlight == nil || oldest != nil && oldest.lane != p.lane
		if oldest = p; isMixed {
			break
		}
		isNext = isNext || d.lastStarted[p.lane] == p.seq
	}
	switch {
	case oldest == nil:
		return own, true
	case !isMixed && (oldest.lane == own || oldest.lane > own && isNext && !isFull[oldest.lane]):
		return oldest.lane, true
	}
	l.blocker = blocker{oldest, oldest.row, oldest.inFlight}
	return 0, false
}

// predecessorTest returns a function that reports whether another row has r's sender and a due recipient in common with r.
func (d *dest) predecessorTest(r *row, now time.Duration) func(*row) bool {
	type key struct {
		mailbox mesh.MailboxID
		address string
	}
	keyOf := func(rc *rcpt) key {
		if rc.R.Mailbox.IsZero() {
			return key{address: strings.ToLower(rc.R.Address)}
		}
		return key{mailbox: rc.R.Mailbox}
	}
	keys := make(map[key]bool, len(r.Rcpts))
	for i := range r.Rcpts {
		if rc := &r.Rcpts[i]; d.isDue(rc, now) {
			keys[keyOf(rc)] = true
		}
	}
	return func(other *row) bool {
		if !strings.EqualFold(other.From, r.From) {
			return false
		}
		for i := range other.Rcpts {
			if rc := &other.Rcpts[i]; keys[keyOf(rc)] && d.isDue(rc, now) {
				return true
			}
		}
		return false
	}
}
