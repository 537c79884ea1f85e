package queue

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"posthouse/mesh"
	"posthouse/transport"
)

// Action is what an administrator does to a recipient. The values are sent between nodes: never change one.
type Action string

// The actions. The zero value changes nothing.
const (
	ActionHold    Action = "hold"
	ActionRelease Action = "release" // of a held or undeliverable recipient, not of a quarantined one
	ActionRetry   Action = "retry"
	ActionDelete  Action = "delete"
	// ActionYield ends a held recipient, because another copy of the message was released. A gateway forgets it.
	ActionYield Action = "yield"
	// ActionGiveBack returns a waiting recipient to the node that offered it. Only the gateway itself decides that.
	ActionGiveBack Action = "give-back"
)

// Order is an action, with the user who decided it.
type Order struct {
	Action Action
	By     string
}

// textDeleted is the result of a deleted recipient. It is stored, and a gateway reports it to the origin: never change it.
const textDeleted = "deleted by an administrator"

// WasSent reports whether a gateway's outcome means that the recipient's server has accepted the message.
func WasSent(r transport.Result) bool { return r.Outcome == transport.Relayed && r.Text != textDeleted }

// Copy is a message in this node's queue, for one recipient that has not ended. Message and Key are the same at all nodes.
type Copy struct {
	Queue     ID
	Dest      transport.Destination
	Message   transport.MessageID
	OfferedBy mesh.NodeID // the origin, if this gateway sends for another node
	Key       string      // transport.Recipient.Key
	Address   string
	State     State
	// ThrottledUser is set while the recipient waits for this user's hourly limit.
	ThrottledUser string
	// IsUnverified is set while the recipient is quarantined with ReasonUnverified.
	IsUnverified bool
}

func copyOf(n legID, r *row, x *rcpt) Copy {
	return Copy{
		Queue:         ID(n.seq),
		Dest:          n.dest,
		Message:       r.ID,
		OfferedBy:     r.OfferedBy,
		Key:           x.R.Key(),
		Address:       x.R.Address,
		State:         x.State,
		ThrottledUser: x.ThrottledUser,
		IsUnverified:  x.isHeldAsUnverified(),
	}
}

// Gateway returns the gateway that has taken the message from this node, or may have. It is 0 if there is none.
func (c Copy) Gateway() mesh.NodeID {
	if !takenByGateway(c.Dest) {
		return 0
	}
	return c.Dest.Node
}

// Copies returns the recipients of a message that have not ended.
func (q *Queue) Copies(id ID) (copies []Copy, _ error) {
	err := q.eachRow(id, func(n legID, r *row) error {
		for i := range r.Rcpts {
			if x := &r.Rcpts[i]; x.State != Done {
				copies = append(copies, copyOf(n, r, x))
			}
		}
		return nil
	})
	return copies, err
}

// messageRow returns the zero value if the message has ended.
func (q *Queue) messageRow(id ID) (m msgRow, _ error) {
	value, exists, err := q.j.View().Get(msgKey(uint64(id)))
	if err != nil || !exists {
		return m, err
	}
	if err := decMode.Unmarshal(value, &m); err != nil {
		return m, fmt.Errorf("queue row: %w", err)
	}
	return m, nil
}

// eachRow calls visit with all current legs of a message, including those that are not listed.
func (q *Queue) eachRow(id ID, visit func(legID, *row) error) error {
	var legs []legID
	q.mu.Lock()
	for n := range q.lastRows { // the view may be one record behind
		if n.seq == uint64(id) {
			legs = append(legs, n)
		}
	}
	q.mu.Unlock()
	m, err := q.messageRow(id)
	if err != nil {
		return err
	}
	for _, dest := range m.Dests {
		legs = append(legs, legID{dest, uint64(id)})
	}
	slices.SortFunc(legs, func(a, b legID) int { return slices.Compare(destKey(a.dest), destKey(b.dest)) })

	for _, n := range slices.Compact(legs) {
		r, err := q.peek(n)
		if r != nil && err == nil {
			err = visit(n, r)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Find returns the queued messages whose message ID is wanted, oldest first. It reads the whole queue.
func (q *Queue) Find(ctx context.Context, isWanted func(transport.MessageID) bool) (found []ID, _ error) {
	var all []ID
	err := q.j.View().Scan([]byte(preMsg), nil, func(k, _ []byte) bool {
		all = append(all, ID(beUint64(k[len(preMsg):])))
		return true
	})
	if err != nil {
		return nil, err
	}

	for _, id := range all {
		var copies []Copy
		for try := 0; try < 2 && len(copies) == 0 && err == nil; try++ { // its only leg may have been rerouted during the read
			copies, err = q.Copies(id)
		}
		if err != nil || ctx.Err() != nil {
			return nil, errors.Join(err, context.Cause(ctx))
		}
		if len(copies) > 0 && isWanted(copies[0].Message) {
			found = append(found, id)
		}
	}
	return found, nil
}

// EntryNode returns the node at which a queued message entered, or 0 if the message has ended.
func (q *Queue) EntryNode(id ID) (mesh.NodeID, error) {
	m, err := q.messageRow(id)
	if err != nil || len(m.Dests) == 0 {
		return 0, err
	}
	leg, err := q.Reread(m.Ref)
	if err != nil {
		return 0, err
	}
	return leg.Envelope.EntryNode, nil
}

// Effects lists the recipients that Act had to change, as they were before.
type Effects struct {
	Changed []Copy
	// Busy were not changed, because their delivery attempt is still in progress.
	Busy []Copy
}

// Act performs on each recipient of the messages the order that decide returns. It waits for attempts in progress, but
// for no longer than patience in total. decide may be called more than once for a recipient, and must not call the queue.
func (q *Queue) Act(ctx context.Context, ids []ID, patience time.Duration, decide func(Copy) Order) (Effects, error) {
	effects, err := q.changeRecipients(ctx, ids, patience, func(now time.Duration, c Copy, x *rcpt) (*change, Event) {
		return decide(c).changeOf(now, c, x)
	})

	isWoken := map[transport.Destination]bool{}
	for _, c := range effects.Changed {
		switch action := decide(c).Action; {
		case action == ActionRelease: // homes may have changed meanwhile
			q.rerouteSoon(legID{c.Dest, uint64(c.Queue)})
		case action == ActionRetry && !isWoken[c.Dest]:
			isWoken[c.Dest] = true
			q.Wake(c.Dest)
		}
	}
	return effects, err
}

// changeOf returns what the order does to a recipient, or nil, and the line for the mail log.
func (o Order) changeOf(now time.Duration, c Copy, x *rcpt) (*change, Event) {
	isSuspended := x.State == Held || x.State == Undeliverable
	due := &change{N: x.N, State: Waiting, Due: now}
	if takenByGateway(c.Dest) {
		due.Attempts = 1 // the gateway tries again now, so the outcome is asked for at short intervals
	}

	switch {
	case o.Action == ActionHold && x.canHold():
		return &change{N: x.N, State: Held}, Event{}
	case o.Action == ActionRetry && x.State == Waiting:
		return due, Event{}
	case o.Action == ActionRelease && isSuspended:
		due.Released = now
		return due, Event{}
	case o.Action == ActionYield && x.State == Held:
		last := transport.Result{Outcome: transport.Moved, Text: "another copy was released"}
		return &change{N: x.N, State: Done, Last: &last}, Event{}
	case o.Action == ActionGiveBack && x.State == Waiting && c.OfferedBy != 0:
		return new(giveBack(c.OfferedBy, x, "its office no longer waits for this one")), Event{}
	case o.Action == ActionDelete:
		// The outcome is not Failed, so that the origin of an offered message sends no report either.
		last := transport.Result{Outcome: transport.Relayed, Text: textDeleted, DSN: true}
		return &change{N: x.N, State: Done, Last: &last}, Event{What: "deleted", Result: transport.Result{By: o.By}}
	}
	return nil, Event{}
}

// changeBatch is the number of messages that are changed before waiting for their records, so that they share log
// syncs.
const changeBatch = 1000

// decider returns the change for a recipient that has not ended, or nil. The event is logged if its What is set.
type decider func(now time.Duration, c Copy, x *rcpt) (*change, Event)

// bulkChange is the state of changeRecipients.
type bulkChange struct {
	q         *Queue
	decide    decider
	isChanged map[recipientID]bool
	effects   Effects
}

type recipientID struct {
	seq uint64
	n   int
}

// changeRecipients changes each recipient of the messages at most once. A recipient can move to another leg at any time, as
// when a gateway takes it, so a message is read again until nothing is left to change. Idle legs never wait for busy ones.
func (q *Queue) changeRecipients(ctx context.Context, ids []ID, patience time.Duration, decide decider) (Effects, error) {
	waiting, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	b := &bulkChange{q: q, decide: decide, isChanged: map[recipientID]bool{}}

	for isFirstPass := true; len(ids) > 0; isFirstPass = false {
		isLastPass := !isFirstPass && waiting.Err() != nil
		b.effects.Busy = nil
		var unsettled []ID
		for part := range slices.Chunk(ids, changeBatch) {
			found, err := b.pass(ctx, part)
			if err != nil {
				return b.effects, err
			}
			unsettled = append(unsettled, found...)
		}
		if isLastPass {
			return b.effects, context.Cause(ctx)
		}
		if !isFirstPass {
			ids = unsettled
		}

		if len(b.effects.Busy) > 0 {
			first := b.effects.Busy[0]
			_, err := q.changeIdle(waiting, legID{first.Dest, uint64(first.Queue)}, func(time.Duration, *row) []change { return nil })
			if err != nil && waiting.Err() == nil {
				return b.effects, err
			}
		}
	}
	return b.effects, nil
}

// pass changes the idle legs of the messages, and waits for the records. It returns the messages that needed a change.
func (b *bulkChange) pass(ctx context.Context, ids []ID) (unsettled []ID, err error) {
	q := b.q
	if err := q.j.AdmitRemoval(ctx, int64(len(ids))*256); err != nil { // allowed on a full disk, as it may free space
		return nil, err
	}

	var changed []legID
	var events []Event
	for i := 0; i < len(ids) && err == nil; i++ {
		err = q.eachRow(ids[i], func(n legID, r *row) error {
			p := b.plan(q.clockStamp().Q, n, r)
			if len(p.changes) == 0 {
				return nil
			}
			unsettled = append(unsettled, ids[i])

			isRecorded, err := q.change(n, func(now time.Duration, current *row) []change {
				p = b.plan(now, n, current)
				return p.changes
			})
			if errors.Is(err, errBusy) {
				b.effects.Busy = append(b.effects.Busy, p.copies...)
				return nil
			}
			if isRecorded {
				b.note(n, p)
				changed = append(changed, n)
				events = append(events, p.events...)
			}
			return err
		})
	}

	if err := errors.Join(err, q.awaitRecords(ctx, changed)); err != nil {
		return nil, err
	}
	for _, e := range events {
		q.d.Event(e)
	}
	return slices.Compact(unsettled), nil
}

// legPlan holds the changes to one leg, and the recipients that they affect.
type legPlan struct {
	changes []change
	copies  []Copy
	events  []Event
}

func (b *bulkChange) plan(now time.Duration, n legID, r *row) (p legPlan) {
	for i := range r.Rcpts {
		x := &r.Rcpts[i]
		if x.State == Done || b.isChanged[recipientID{n.seq, x.N}] {
			continue
		}
		before := copyOf(n, r, x)
		c, e := b.decide(now, before, x)
		if c == nil || n.dest.Scope == 0 && c.State != Done { // no carrier serves such a leg, so it can only end
			continue
		}

		p.changes = append(p.changes, *c)
		p.copies = append(p.copies, before)
		if e.What != "" {
			e.ID, e.Queue, e.Dest, e.Recipient, e.Waited = r.ID, ID(n.seq), n.dest, x.R.Address, now-r.Accepted
			e.Original = r.Original
			p.events = append(p.events, e)
		}
	}
	return p
}

func (b *bulkChange) note(n legID, p legPlan) {
	for _, c := range p.changes {
		b.isChanged[recipientID{n.seq, c.N}] = true
	}
	b.effects.Changed = append(b.effects.Changed, p.copies...)
}

// awaitRecords waits until the view, from which the queue is listed, has the records that were appended for the legs.
func (q *Queue) awaitRecords(ctx context.Context, legs []legID) (err error) {
	q.mu.Lock()
	last := q.lastRecord
	q.mu.Unlock()
	for _, n := range legs {
		err = errors.Join(err, q.waitApplied(ctx, n))
	}
	if len(legs) > 0 && err == nil {
		// Apply frees a leg just before its row reaches the view. An error only means that the log refused this ticket;
		// waitApplied has seen the retry.
		_ = last.Applied(ctx)
	}
	return err
}
