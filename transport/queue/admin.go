package queue

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"posthouse/mesh"
	"posthouse/transport"
)

func beUint64(b []byte) uint64 { return binary.BigEndian.Uint64(b) }

// DestRow describes a destination for administrators.
type DestRow struct {
	Destination string                `json:"destination"`
	Key         transport.Destination `json:"-"`
	Counts
	Queued  int           `json:"-"` // messages that Queue.Waiting returns
	Bytes   int64         `json:"bytes"`
	Oldest  time.Duration `json:"oldest_ns"`            // age of the oldest message in Counts.Messages, or of any message if that is 0
	Error   string        `json:"last_error,omitempty"` // as the remote side reported it
	ErrorAt time.Time     `json:"last_error_at,omitzero"`
	Active  bool          `json:"active"` // a carry is running
	RetryIn time.Duration `json:"retry_in_ns,omitempty"`
}

// List returns the destinations that have legs, those with the most waiting recipients first.
func (q *Queue) List() ([]DestRow, error) {
	var out []DestRow
	if err := q.lock(); err != nil {
		q.mu.Unlock()
		return nil, err
	}
	now := q.clock.now()
	for key, d := range q.dests {
		if d.rows == 0 || key.Scope == 0 {
			continue
		}
		out = append(out, DestRow{Destination: key.String(), Key: key, Counts: d.counts, Queued: d.queued, Bytes: d.bytes,
			Error: d.lastErr, ErrorAt: d.lastErrAt, Active: d.running, RetryIn: max(d.notBefore-now, 0)})
	}
	q.mu.Unlock()
	for i := range out {
		var first uint64
		if err := q.j.View().Scan(destKey(out[i].Key), nil, func(k, v []byte) bool {
			if h, _, err := decodeHead(v); err == nil && h.counts.Messages == 0 && out[i].Messages > 0 {
				return true // skip older legs that are on hold
			}
			_, first, _ = parseLegKey(k)
			return false
		}); err != nil {
			return nil, err
		}
		if r, err := q.peek(legID{out[i].Key, first}); err != nil {
			return nil, err
		} else if r != nil {
			out[i].Oldest = now - r.Accepted
			if out[i].Error == "" {
				for k := range r.Rcpts {
					if x := &r.Rcpts[k]; x.State != Done && x.Last.Text != "" {
						out[i].Error = lastReply(&x.Last)
						break
					}
				}
			}
		}
	}
	slices.SortFunc(out, func(a, b DestRow) int {
		if a.Waiting != b.Waiting {
			return b.Waiting - a.Waiting
		}
		return slices.Compare(destKey(a.Key), destKey(b.Key))
	})
	return out, nil
}

func lastReply(r *transport.Result) string {
	s := r.Text
	if r.Code != 0 {
		s = fmt.Sprintf("%d %s", r.Code, s)
	}
	if r.By != "" {
		s = r.By + ": " + s
	}
	return s
}

// RcptRow describes a recipient for administrators.
type RcptRow struct {
	Address  string        `json:"address"`
	State    State         `json:"state"`
	Attempts int           `json:"attempts,omitempty"`
	RetryIn  time.Duration `json:"retry_in_ns,omitempty"`
	Error    string        `json:"last_error,omitempty"`
	// Mailbox is zero for an external recipient. NoRoom is set if the last attempt found the mailbox full.
	Mailbox mesh.MailboxID `json:"-"`
	NoRoom  bool           `json:"no_room,omitempty"`
	// IsHidden is transport.Recipient.IsHidden.
	IsHidden bool `json:"-"`
	// ThrottledUser is Copy.ThrottledUser.
	ThrottledUser string `json:"-"`
}

// LegRow describes a leg for administrators.
type LegRow struct {
	Queue       ID                  `json:"queue"`
	Destination string              `json:"destination"`
	Message     transport.MessageID `json:"message"`
	From        string              `json:"from"`
	Size        int64               `json:"size"`
	Accepted    time.Time           `json:"accepted"` // by this node's clock
	Age         time.Duration       `json:"age_ns"`
	OfferedBy   mesh.NodeID         `json:"offered_by,omitempty"` // the origin, if this gateway sends for another node
	Recipients  []RcptRow           `json:"recipients"`
	// Original is transport.Envelope.Original.
	Original transport.MessageID `json:"-"`
	// Unverified is set while the leg is quarantined because of this sender.
	Unverified transport.UnverifiedSender `json:"-"`
}

// Quarantined reports whether any recipient of the leg is in quarantine.
func (l *LegRow) Quarantined() bool {
	return slices.ContainsFunc(l.Recipients, func(r RcptRow) bool { return r.State == Quarantined })
}

func (q *Queue) legRow(n legID, r *row) LegRow {
	q.mu.Lock()
	now := q.clock.now()
	q.mu.Unlock()
	l := LegRow{Queue: ID(n.seq), Destination: n.dest.String(), Message: r.ID, From: r.From, Size: r.Size,
		Accepted: time.Unix(r.Wall, 0).UTC(), Age: now - r.Accepted, OfferedBy: r.OfferedBy, Original: r.Original}
	for i := range r.Rcpts {
		x := &r.Rcpts[i]
		rr := RcptRow{Address: x.R.Address, State: x.State, Attempts: x.Attempts, Mailbox: x.R.Mailbox, IsHidden: x.R.IsHidden}
		rr.ThrottledUser = x.ThrottledUser
		if x.isHeldAsUnverified() {
			l.Unverified = r.Unverified
		}
		if x.Last.Text != "" {
			rr.Error = lastReply(&x.Last)
		}
		if x.State == Waiting {
			rr.RetryIn = max(x.Due-now, 0)
			rr.NoRoom = inMesh(n.dest) && x.Last.Enhanced == "4.2.2" // RFC 3463 section 3.3: mailbox full
		}
		l.Recipients = append(l.Recipients, rr)
	}
	return l
}

// EachLeg calls visit with the legs of all destinations, until it returns an error.
func (q *Queue) EachLeg(ctx context.Context, visit func(transport.Destination, LegRow) error) error {
	const batch = 1000
	destinations, err := q.List()
	if err != nil {
		return err
	}
	for _, d := range destinations {
		for after, isComplete := ID(0), false; !isComplete; {
			legs, err := q.Legs(ctx, d.Key, after, batch)
			for i := 0; i < len(legs) && err == nil; i++ {
				after = legs[i].Queue
				err = visit(d.Key, legs[i])
			}
			if err != nil {
				return err
			}
			isComplete = len(legs) == 0
		}
	}
	return nil
}

// Legs returns up to limit legs of a destination, in order, starting after the given queue ID.
func (q *Queue) Legs(ctx context.Context, dest transport.Destination, after ID, limit int) ([]LegRow, error) {
	var seqs []uint64
	if err := q.j.View().Scan(destKey(dest), legKey(dest, uint64(after)+1), func(k, _ []byte) bool {
		_, seq, _ := parseLegKey(k)
		seqs = append(seqs, seq)
		return len(seqs) < limit
	}); err != nil {
		return nil, err
	}
	var out []LegRow
	for _, s := range seqs {
		n := legID{dest, s}
		r, err := q.peek(n)
		if err != nil {
			return nil, err
		}
		if r != nil {
			out = append(out, q.legRow(n, r))
		}
	}
	return out, ctx.Err()
}

// Waiting returns a destination's waiting, held and undeliverable messages, in order. It omits quarantined ones.
func (q *Queue) Waiting(dest transport.Destination) (ids []ID, err error) {
	var bad error
	err = q.j.View().Scan(destKey(dest), nil, func(k, v []byte) bool {
		h, _, err := decodeHead(v)
		if bad = err; err == nil && h.counts.Waiting+h.counts.Held+h.counts.Undeliverable > 0 {
			_, seq, _ := parseLegKey(k)
			ids = append(ids, ID(seq))
		}
		return bad == nil
	})
	return ids, errors.Join(err, bad)
}

// Leg returns one leg, or nil if it has ended.
func (q *Queue) Leg(dest transport.Destination, id ID) (*LegRow, error) {
	n := legID{dest, uint64(id)}
	r, err := q.peek(n)
	if r == nil || err != nil {
		return nil, err
	}
	l := q.legRow(n, r)
	return &l, nil
}

// Show returns the remaining legs of a message. There are none if it is unknown or has ended.
func (q *Queue) Show(id ID) ([]LegRow, error) {
	var out []LegRow
	err := q.legsOf(id, func(n legID) error {
		r, err := q.peek(n)
		if r != nil {
			out = append(out, q.legRow(n, r))
		}
		return err
	})
	return out, err
}

func (q *Queue) legsOf(id ID, f func(legID) error) error {
	v, ok, err := q.j.View().Get(msgKey(uint64(id)))
	if err != nil || !ok {
		return err
	}
	var m msgRow
	if err := decMode.Unmarshal(v, &m); err != nil {
		return err
	}
	for _, d := range slices.DeleteFunc(m.Dests, isReturned) {
		if err := f(legID{d, uint64(id)}); err != nil {
			return err
		}
	}
	return nil
}

// Hold suspends delivery to the waiting recipients of messages until Unhold. Like the other methods that change
// messages, it returns the number of recipients changed.
func (q *Queue) Hold(ctx context.Context, ids ...ID) (int, error) {
	return q.actOnAll(ctx, ids, Order{Action: ActionHold})
}

// HoldExternal is Hold for the external recipients alone.
func (q *Queue) HoldExternal(ctx context.Context, ids ...ID) (int, error) {
	return q.changeMessages(ctx, ids, Event{}, func(now time.Duration, x *rcpt) *change {
		if !x.canHold() || x.R.Mailbox != (mesh.MailboxID{}) {
			return nil
		}
		return &change{N: x.N, State: Held}
	})
}

// Unhold resumes delivery to held and undeliverable recipients.
func (q *Queue) Unhold(ctx context.Context, ids ...ID) (int, error) {
	return q.actOnAll(ctx, ids, Order{Action: ActionRelease})
}

// Release releases messages from quarantine. by names the user who decided this.
func (q *Queue) Release(ctx context.Context, by string, ids ...ID) (int, error) {
	return q.release(ctx, ids, by, func(*rcpt) bool { return true })
}

// ReleaseTo is like Release, but only for one mailbox and the hidden recipients, who would otherwise miss their copy.
func (q *Queue) ReleaseTo(ctx context.Context, by string, to mesh.MailboxID, ids ...ID) (int, error) {
	return q.release(ctx, ids, by, func(x *rcpt) bool { return x.R.Mailbox == to || x.R.IsHidden })
}

func (q *Queue) release(ctx context.Context, ids []ID, by string, selects func(*rcpt) bool) (int, error) {
	e := Event{What: "released", Result: transport.Result{By: by}}
	n, err := q.changeMessages(ctx, ids, e, func(now time.Duration, x *rcpt) *change {
		if x.State != Quarantined || !selects(x) {
			return nil
		}
		return &change{N: x.N, State: Waiting, Due: now, Released: now}
	})
	for _, id := range ids { // homes may have changed meanwhile
		err = errors.Join(err, q.legsOf(id, func(name legID) error { q.rerouteSoon(name); return nil }))
	}
	return n, err
}

// Retry makes the waiting recipients of messages due immediately.
func (q *Queue) Retry(ctx context.Context, ids ...ID) (int, error) {
	return q.actOnAll(ctx, ids, Order{Action: ActionRetry})
}

// Body returns the content of a queued message, or nil if it is unknown or has ended.
func (q *Queue) Body(id ID) (transport.Body, error) {
	v, ok, err := q.j.View().Get(msgKey(uint64(id)))
	if err != nil || !ok {
		return nil, err
	}
	var m msgRow
	if err := decMode.Unmarshal(v, &m); err != nil {
		return nil, fmt.Errorf("queue row: %w", err)
	}
	return q.j.Body(m.Ref), nil
}

// Delete removes messages from the queue without a report. by names the user who decided this.
func (q *Queue) Delete(ctx context.Context, by string, ids ...ID) (int, error) {
	return q.actOnAll(ctx, ids, Order{Action: ActionDelete, By: by})
}

func (q *Queue) actOnAll(ctx context.Context, ids []ID, order Order) (int, error) {
	effects, err := q.Act(ctx, ids, never, func(Copy) Order { return order })
	return len(effects.Changed), err
}

// changeMessages applies f to each recipient of the messages and returns the number changed. If e.What is set, it logs
// e for each of them. f may be called more than once for a recipient.
func (q *Queue) changeMessages(ctx context.Context, ids []ID, e Event, f func(time.Duration, *rcpt) *change) (int, error) {
	effects, err := q.changeRecipients(ctx, ids, never, func(now time.Duration, _ Copy, x *rcpt) (*change, Event) { return f(now, x), e })
	return len(effects.Changed), err
}

// changeIdle is like change, but waits while the leg is busy.
func (q *Queue) changeIdle(ctx context.Context, n legID, decide func(time.Duration, *row) []change) (bool, error) {
	for {
		err := q.lock()
		d := q.dests[n.dest]
		if d == nil || err != nil {
			q.mu.Unlock()
			return false, err
		}
		wake := d.wake
		q.mu.Unlock()
		if done, err := q.change(n, decide); !errors.Is(err, errBusy) {
			return done, err
		}
		if err := q.waitFor(ctx, wake); err != nil {
			return false, err
		}
	}
}

// waitApplied waits until the leg has no pending record.
func (q *Queue) waitApplied(ctx context.Context, n legID) error {
	for {
		q.mu.Lock()
		d := q.dests[n.dest]
		if d == nil || q.busy[n] == 0 {
			q.mu.Unlock()
			return nil
		}
		wake := d.wake
		q.mu.Unlock()
		if err := q.waitFor(ctx, wake); err != nil {
			return err
		}
	}
}

// peek returns the current row of a leg, or nil.
func (q *Queue) peek(n legID) (*row, error) {
	q.mu.Lock()
	r, known := q.lastRows[n]
	if d := q.dests[n.dest]; d != nil && d.bySeq[n.seq] != nil {
		r, known = d.bySeq[n.seq].row, true
	}
	q.mu.Unlock()
	if known {
		return r, nil
	}
	return q.getRow(n.dest, n.seq)
}
