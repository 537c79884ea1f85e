package queue

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"posthouse/mesh"
	"posthouse/mesh/panics"
	"posthouse/transport"
)

// Memory limits. Legs beyond them are read from the view, in order, when needed.
const (
	maxWindow  = 1024  // legs of one destination
	maxWindows = 20000 // legs of all destinations
	scanRows   = 512   // rows read at once
)

// maxBounceAddresses bounds one attempt to an external domain. Each bounce address takes an SMTP
// transaction, and a mailing list has one per member. Results are recorded when the attempt ends,
// so a crash repeats at most this many transactions.
const maxBounceAddresses = 50

// Counts holds the number of recipients in each state.
type Counts struct {
	Messages      int `json:"messages"` // messages with a Waiting recipient
	Waiting       int `json:"waiting"`
	Held          int `json:"held,omitempty"`
	Undeliverable int `json:"undeliverable,omitempty"`
}

func (c *Counts) add(s State, n int) {
	switch s {
	case Waiting:
		c.Waiting += n
	case Held:
		c.Held += n
	case Undeliverable:
		c.Undeliverable += n
	}
}

// countMessage sets Messages for the counts of a single leg.
func (c *Counts) countMessage() {
	if c.Messages = 0; c.Waiting > 0 {
		c.Messages = 1
	}
}

// queuedLegs returns 1 if the counts of a single leg include any recipient, and otherwise 0.
func (c Counts) queuedLegs() int { return min(1, c.Waiting+c.Held+c.Undeliverable) }

func (c *Counts) plus(o Counts, sign int) {
	c.Messages += sign * o.Messages
	c.Waiting += sign * o.Waiting
	c.Held += sign * o.Held
	c.Undeliverable += sign * o.Undeliverable
}

// dest is one destination's queue in memory. All fields are guarded by Queue.mu.
type dest struct {
	key    transport.Destination
	full   func(transport.Destination, mesh.MailboxID) bool // Deps.Full
	counts Counts
	rows   int   // leg rows
	queued int   // those of rows with a waiting, held or undeliverable recipient
	bytes  int64 // of the bodies

	// The window holds the legs with a due recipient, ordered by seq. A pass over the rows fills it.
	window  []*leg
	bySeq   map[uint64]*leg
	cursor  uint64        // the current pass has read the rows up to this seq
	scanned bool          // the pass has seen every row
	due     time.Duration // earliest due time of the recipients that the pass skipped
	rescan  bool          // another pass is needed

	lastStarted [transport.Lanes]uint64 // seq of each lane's latest leg

	filling bool
	added   uint64              // lowest seq of the rows that were added while filling, or 0
	changed map[uint64]struct{} // rows that changed while filling

	listed, running bool
	interrupt       context.CancelFunc // ends the latest carry; nil before the first
	retrying        bool               // the running carry counts in Queue.retrying
	woken           bool               // Wake was called during the carry
	timer           time.Duration      // earliest pending timer, 0 for none
	failures        int                // consecutive
	isFailing       bool               // the last carry failed, and there has been no result or news since
	notBefore       time.Duration
	room            time.Duration // recipients deferred before this time are due; see Queue.Room
	lastErr         string        // why the last carry ended
	lastErrAt       time.Time
	wake            chan struct{} // closed on every change
}

// leg is a leg in a window.
type leg struct {
	seq          uint64
	row          *row
	meta         *acceptMeta    // nil until read from the log
	inFlight     *transport.Leg // the current attempt, or nil
	carried      []int          // rcpt.N of inFlight.Rcpts, until their results are applied
	attemptStart time.Duration  // start of the attempt
	lane         int            // of the attempt
	blocker      blocker
}

func (q *Queue) newDest(key transport.Destination) *dest {
	return &dest{key: key, full: q.d.Full, bySeq: map[uint64]*leg{}, due: never, wake: make(chan struct{})}
}

// idle reports whether the destination has neither legs nor a running carry.
func (d *dest) idle() bool { return d.rows == 0 && !d.running }

// signal wakes the goroutines that wait for a change, such as those in Next.
func (d *dest) signal() {
	close(d.wake)
	d.wake = make(chan struct{})
}

// rewind starts another pass over the rows. Legs in flight stay.
func (q *Queue) rewind(d *dest) {
	d.cursor, d.scanned, d.rescan, d.due = 0, false, false, never
	keep := d.window[:0]
	for _, l := range d.window {
		if l.inFlight != nil || q.busy[legID{d.key, l.seq}] > 0 {
			keep = append(keep, l)
			d.noteDue(l.row, q.clock.now())
			continue
		}
		delete(d.bySeq, l.seq)
		q.windowLegs--
	}
	clear(d.window[len(keep):])
	d.window = keep
}

// dueOf returns when a waiting recipient is due: at its scheduled time, or immediately if Queue.Room was called after
// its last attempt began.
func (d *dest) dueOf(rc *rcpt) time.Duration {
	if rc.Tried > 0 && rc.Tried < d.room && (d.full == nil || !d.full(d.key, rc.R.Mailbox)) {
		return 0
	}
	return rc.Due
}

func (d *dest) isDue(rc *rcpt, now time.Duration) bool {
	return rc.State == Waiting && d.dueOf(rc) <= now
}

// noteDue lowers d.due to the earliest future due time among a leg's recipients.
func (d *dest) noteDue(r *row, now time.Duration) {
	for i := range r.Rcpts {
		if rc := &r.Rcpts[i]; rc.State == Waiting {
			if due := d.dueOf(rc); due > now {
				d.due = min(d.due, due)
			}
		}
	}
}

// ready returns the numbers of the recipients that may be tried now.
func (d *dest) ready(r *row, now time.Duration) (ns []int) {
	for i := range r.Rcpts {
		if rc := &r.Rcpts[i]; d.isDue(rc, now) {
			ns = append(ns, rc.N)
		}
	}
	return ns
}

// batch returns the numbers of the recipients for one attempt: those that are ready, up to maxBounceAddresses.
func (d *dest) batch(r *row, now time.Duration) []int {
	ns := d.ready(r, now)
	if d.key.Scope != transport.ScopeOutside || len(ns) <= maxBounceAddresses {
		return ns
	}
	bounces, taken := map[string]bool{}, 0
	for i := 0; i < len(r.Rcpts) && taken < len(ns); i++ { // ns is in the order of r.Rcpts
		if rc := &r.Rcpts[i]; rc.N == ns[taken] {
			if bounces[rc.R.Bounces] = true; len(bounces) > maxBounceAddresses {
				break
			}
			taken++
		}
	}
	return ns[:taken]
}

// next returns when the destination's next carry is due. Legs that wait for a record to be applied do not count,
// because commit rechecks the destination.
func (q *Queue) next(d *dest, now time.Duration) time.Duration {
	at := d.due
	if q.needsScan(d) || q.hasReady(d, now) {
		at = 0
	}
	return max(at, d.notBefore)
}

// needsScan reports whether the view may have due legs that the window lacks and has room for.
func (q *Queue) needsScan(d *dest) bool { return (d.rescan || !d.scanned) && !q.full(d) }

// insert adds a leg to the window, in seq order.
func (q *Queue) insert(d *dest, l *leg) {
	i, _ := slices.BinarySearchFunc(d.window, l.seq, func(l *leg, s uint64) int {
		switch {
		case l.seq < s:
			return -1
		case l.seq > s:
			return 1
		}
		return 0
	})
	d.window = slices.Insert(d.window, i, l)
	d.bySeq[l.seq] = l
	q.windowLegs++
}

func (q *Queue) remove(d *dest, l *leg) {
	if i := slices.Index(d.window, l); i >= 0 {
		d.window = slices.Delete(d.window, i, i+1)
		delete(d.bySeq, l.seq)
		q.windowLegs--
	}
}

func (q *Queue) full(d *dest) bool {
	return len(d.window) >= maxWindow || q.windowLegs >= maxWindows && len(d.window) > 0
}

// hasEnough reports whether the window currently needs no further rows. If all its ready legs must wait, a later one
// may fit another lane, but rows are read for that only when the window has room for a whole batch.
func (q *Queue) hasEnough(d *dest, now time.Duration) bool {
	if !q.hasReady(d, now) {
		return false
	}
	if !d.hasLanes() || len(d.window)+scanRows > maxWindow || q.windowLegs+scanRows > maxWindows {
		return true
	}
	l, _, _ := q.findNext(d, now)
	return l != nil
}

// fill reads rows into the window until it has enough, it is full or the pass is complete. Only one goroutine at a time
// fills a destination.
func (q *Queue) fill(ctx context.Context, d *dest) error {
	defer panics.Abort()
	for {
		q.mu.Lock()
		now := q.clock.now()
		if d.filling {
			w := d.wake
			q.mu.Unlock()
			select {
			case <-w:
			case <-ctx.Done():
				return context.Cause(ctx)
			}
			continue
		}
		if d.due <= now {
			d.rescan = true
		}
		if d.rescan {
			q.rewind(d)
		}
		if d.scanned || q.full(d) || q.hasEnough(d, now) {
			q.mu.Unlock()
			return nil
		}
		d.filling, d.added, d.changed = true, 0, map[uint64]struct{}{}
		from := d.cursor
		// The effects of the last record may not be visible in the view yet.
		over := map[uint64]*row{}
		for n, r := range q.lastRows {
			if n.dest == d.key {
				over[n.seq] = r
			}
		}
		q.mu.Unlock()
		found, end, err := q.scan(d.key, from)
		q.mu.Lock()
		for seq, r := range over {
			if seq > from && (end || len(found) > 0 && seq < found[len(found)-1].seq) {
				found = slices.DeleteFunc(found, func(l *leg) bool { return l.seq == seq })
				if r != nil {
					found = append(found, &leg{seq: seq, row: r})
				}
			}
		}
		slices.SortFunc(found, func(a, b *leg) int {
			if a.seq < b.seq {
				return -1
			}
			return 1
		})
		for _, l := range found {
			if q.full(d) {
				end = false
				break
			}
			d.cursor = l.seq
			if _, ok := d.changed[l.seq]; ok {
				d.rescan = true
				continue
			}
			if d.bySeq[l.seq] != nil || l.row == nil {
				continue
			}
			d.noteDue(l.row, now)
			if len(d.ready(l.row, now)) > 0 {
				q.insert(d, l)
			}
		}
		if d.added != 0 && d.added <= d.cursor { // a rerouted leg keeps its seq, so the scan may have passed its place
			d.rescan = true
		}
		d.scanned = end && d.added == 0 && err == nil
		d.filling, d.changed = false, nil
		d.signal()
		q.mu.Unlock()
		if err != nil {
			return err
		}
	}
}

// scan reads the rows after seq from. A leg without waiting recipients is returned with a nil row.
func (q *Queue) scan(key transport.Destination, from uint64) (found []*leg, end bool, err error) {
	type raw struct {
		seq uint64
		v   []byte
	}
	var raws []raw
	end = true
	var bad error
	err = q.j.View().Scan(destKey(key), legKey(key, from+1), func(k, v []byte) bool {
		if len(raws) == scanRows {
			end = false
			return false
		}
		h, _, err := decodeHead(v)
		if err != nil {
			bad = err
			return false
		}
		r := raw{seq: binary.BigEndian.Uint64(k[len(k)-8:])}
		if h.counts.Waiting > 0 {
			r.v = slices.Clone(v)
		}
		raws = append(raws, r)
		return true
	})
	if err = errors.Join(err, bad); err != nil {
		return nil, false, err
	}
	for _, w := range raws {
		l := &leg{seq: w.seq}
		if w.v != nil {
			if l.row, err = q.readRow(key, w.seq, w.v); err != nil {
				// The row changed concurrently, which d.changed records.
				l.row = nil
			}
		}
		found = append(found, l)
	}
	return found, end, nil
}

func (q *Queue) hasReady(d *dest, now time.Duration) bool {
	for _, l := range d.window {
		if l.inFlight == nil && q.busy[legID{d.key, l.seq}] == 0 && len(d.ready(l.row, now)) > 0 {
			return true
		}
	}
	return false
}

// prune removes the legs without a ready recipient from the window.
func (q *Queue) prune(d *dest, now time.Duration) {
	for _, l := range slices.Clone(d.window) {
		if l.inFlight == nil && q.busy[legID{d.key, l.seq}] == 0 && len(d.ready(l.row, now)) == 0 {
			d.noteDue(l.row, now)
			q.remove(d, l)
		}
	}
}

// pick marks the next leg of the window as in flight and returns it, or nil if none can start.
func (q *Queue) pick(d *dest, now time.Duration) *leg {
	l, ns, lane := q.findNext(d, now)
	if l != nil {
		l.carried, l.attemptStart, l.lane, l.blocker = ns, max(now, 1), lane, blocker{}
		l.inFlight = &transport.Leg{Lane: lane}
		d.lastStarted[lane] = l.seq
	}
	return l
}

// findNext returns the first leg of the window that can start, the numbers of its recipients for the attempt, and its lane.
func (q *Queue) findNext(d *dest, now time.Duration) (l *leg, ns []int, lane int) {
	isFull := d.fullLanes()
	for i := 0; i < len(d.window); i++ {
		l := d.window[i]
		if l.inFlight != nil || isFull[laneOf(l.row.Size)] || q.isSkipped(d, l) || q.isBlocked(d, l) {
			continue
		}
		if q.busy[legID{d.key, l.seq}] > 0 {
			break
		}
		if ns = d.batch(l.row, now); len(ns) == 0 {
			d.noteDue(l.row, now)
			q.remove(d, l)
			i--
		} else if lane, ok := q.chooseLane(d, i, isFull, now); ok {
			return l, ns, lane
		}
	}
	return nil, nil, 0
}

// isSkipped reports whether later legs may pass a leg that waits for a record: that of its results, or any record while
// the disk is full. To keep the order, they wait for a leg that maintenance is changing, which takes only a moment.
func (q *Queue) isSkipped(d *dest, l *leg) bool {
	return l.inFlight == nil && (l.carried != nil || len(q.refusedRecords) > 0) && q.busy[legID{d.key, l.seq}] > 0
}
