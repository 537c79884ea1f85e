package log

import (
	"slices"
	"time"
)

// A sync costs about the same for 4 records as for 40, so under load the writer lingers to collect more. It does so
// only after a group that at least lingerAfter Appends waited for, and only while more keep arriving, so a few clients
// never delay each other.
const (
	lingerAfter       = 18
	lingerMinArrivals = 4       // stop if fewer Appends arrive in one step
	lingerMaxAppends  = 64      // stop if this many Appends are waiting
	lingerMaxBytes    = 1 << 20 // stop if more bytes are waiting
	lingerStep        = time.Millisecond
	lingerSteps       = 3
)

// linger waits for more Appends to join the next group.
func (l *Log) linger() {
	had := 0
	for range lingerSteps {
		l.mu.Lock()
		n, end := l.urgent, l.closing || l.dead != nil || l.waiting > lingerMaxBytes || l.room != nil
		l.mu.Unlock()
		if end || n >= lingerMaxAppends || had > 0 && n-had < lingerMinArrivals {
			return
		}
		had = n
		time.Sleep(lingerStep)
	}
}

// patience is roughly the time between a reply and the client's next message. Deliveries start as soon as a group is
// synced, and a sync for them alone would delay those next messages.
const patience = 2 * time.Millisecond

// maxHeldBack is the number of pending AppendBehind calls that justifies a sync of their own.
const maxHeldBack = 16

// mayHold reports whether there are pending entries and all of them can wait. l.mu is held.
func (l *Log) mayHold() bool {
	n := len(l.pending)
	return n > 0 && n < maxHeldBack && l.urgent == 0 && !l.closing && l.dead == nil && l.waiting <= lingerMaxBytes && l.room == nil
}

// hold waits while all pending entries are from AppendBehind.
func (l *Log) hold() {
	var timer *time.Timer
	for {
		l.mu.Lock()
		now := !l.mayHold()
		l.mu.Unlock()
		if now {
			break
		}
		if timer == nil {
			timer = time.NewTimer(l.opt.Patience)
			defer timer.Stop()
		}
		select {
		case <-l.wake:
		case <-timer.C:
			return
		}
	}
}

func (l *Log) take() (bs []batch, waited int, mark uint64, marked, closing bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var n int
	var size int64
	for n < len(l.pending) && (n == 0 || size+l.pending[n].size <= maxGroupBytes) {
		size += l.pending[n].size
		if l.pending[n].urgent {
			waited++
		}
		n++
	}
	l.urgent -= waited
	if n == len(l.pending) { // reuse the slice of the previous round
		clear(l.spare)
		bs, l.pending, l.spare = l.pending, l.spare[:0], l.pending
	} else {
		bs = slices.Clone(l.pending[:n])
		l.pending = slices.Delete(l.pending, 0, n)
	}
	marked, l.marked = l.marked, false
	return bs, waited, l.mark, marked, l.closing
}
