package removal

import (
	"context"
	"slices"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/task"
	"posthouse/appliance/mailflow/officemail"
	"posthouse/appliance/mailflow/tracking"
	"posthouse/mailstore"
	"posthouse/mesh"
	"posthouse/transport"
	"posthouse/transport/queue"
)

// This file stops the messages that are still on their way.

const inbox = "INBOX"

// intercept implements part.Part.OnArrival. It stores a removed message as a recoverable one, so that no rule, forward or
// notification sees it, and an undo can still deliver it.
func (s *Service) intercept(ctx context.Context, a *part.Arrival) error {
	received := s.h.Now()
	if a.Envelope.IsOld() {
		received = time.Unix(a.Envelope.ReceivedUnix, 0)
	}
	matched, m, err := s.orders().active.matching(a.Structure, a.Body, received)
	if len(matched) == 0 {
		return err
	}

	a.Done = true
	mailbox := a.Recipient.Mailbox
	if isRepeat, err := s.h.Store.Mail().Delivered(a.Envelope.ID, mailbox); isRepeat || err != nil {
		return err
	}
	box, err := s.h.Store.Mail().Mailbox(mailbox)
	if err != nil {
		return err
	}

	entry := removedCopy{stamp: stamp{m.content, received.Unix(), a.Body.Size()}, Delivery: a.Envelope.ID, Folder: inbox}
	for _, f := range box.Folders() {
		if a.Envelope.Junk && f.Use == mailstore.Junk {
			entry.Folder = f.Name
		}
	}
	err = s.editReceipt(ctx, mailbox, &matched[0], func(r *receipt) {
		r.Copies = slices.DeleteFunc(r.Copies, func(c removedCopy) bool { return c.Delivery == entry.Delivery }) // of a failed attempt
		if len(r.Copies) < maxReceiptCopies {
			r.Copies = append(r.Copies, entry)
		}
	})
	if err != nil {
		return err
	}

	if err := s.storeAsDeleted(ctx, box, a, received); err != nil {
		return err
	}
	s.trace(tracking.ActionRemoved, a.Envelope.ID, &a.Structure.Envelope, mailbox)
	return nil
}

func (s *Service) storeAsDeleted(ctx context.Context, box *mailstore.Mailbox, a *part.Arrival, received time.Time) error {
	text, err := a.Body.Open()
	if err != nil {
		return err
	}
	defer text.Close()

	draft, structure, err := officemail.NewDraft(ctx, s.h.Store.Journal(), text)
	if err != nil {
		return err
	}
	defer draft.Discard()

	m := mailstore.AppendMessage{Draft: draft, Structure: structure, Received: received}
	return box.Adopt(context.WithoutCancel(ctx), []mailstore.Adoption{{AppendMessage: m, ID: a.Envelope.ID}})
}

// eachQueued calls visit with the legs in this office's queue and quarantine whose message wants accepts.
func (s *Service) eachQueued(ctx context.Context, wants func(*header, time.Time) bool,
	visit func(transport.Destination, *queue.LegRow, *message)) error {
	q := s.h.Store.Queue()
	return q.EachLeg(ctx, func(dest transport.Destination, leg queue.LegRow) error {
		var m *message
		body, err := q.Body(leg.Queue)
		if body != nil {
			m, err = identify(nil, body, func(h *header) bool { return wants(h, leg.Accepted) })
		}
		if isUnreadable(err) {
			return nil
		}
		if m != nil && err == nil {
			visit(dest, &leg, m)
		}
		return err
	})
}

// holdExternalMail puts the external recipients of removed messages on hold, and counts those messages. It reads the queue only if
// the orders have changed, or Guard has stopped a message.
func (s *Service) holdExternalMail(ctx context.Context, current *decodedOrders) error {
	wasChecked := s.queueCheckedFor.Swap(current)
	if wasChecked != nil && wasChecked.version == current.version {
		return nil
	}

	var waiting []queue.ID
	held := map[string]int{}
	isCounted := map[queue.ID]bool{}
	now := s.h.Now()
	wants := func(h *header, _ time.Time) bool { return current.all.mayMatch(h, now) }
	err := s.eachQueued(ctx, wants, func(dest transport.Destination, leg *queue.LegRow, m *message) {
		has := func(state queue.State) bool {
			return slices.ContainsFunc(leg.Recipients, func(r queue.RcptRow) bool { return r.State == state })
		}
		isThrottled := slices.ContainsFunc(leg.Recipients, func(r queue.RcptRow) bool { return r.ThrottledUser != "" })
		for _, o := range current.all {
			if !isLeaving(dest) || !o.matches(m, now) {
				continue
			}
			mustHold := !o.IsUndone && (has(queue.Waiting) || isThrottled)
			if mustHold {
				waiting = append(waiting, leg.Queue)
			}
			if (mustHold || has(queue.Held)) && !isCounted[leg.Queue] {
				isCounted[leg.Queue] = true
				held[o.ID]++
			}
		}
	})

	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, writeTimeout) // an attempt in progress must end first
		defer cancel()
		_, err = s.h.Store.Queue().HoldExternal(ctx, slices.Compact(slices.Sorted(slices.Values(waiting)))...)
	}
	if err != nil {
		s.queueCheckedFor.Store(nil)
		return err
	}
	s.held = held
	return nil
}

// isLeaving reports whether this office decides when a destination's mail leaves the company. A gateway decides about what it has taken.
func isLeaving(dest transport.Destination) bool {
	return dest.Scope == transport.ScopeOutside || dest.Scope == transport.ScopeGateway && dest.Node == 0
}

var errRemoved = transport.Faultf(450, queue.StatusWithheld, "An administrator has removed this message")

// Guard returns a carrier that keeps removed messages from leaving the company, and from an office that would still deliver them.
func (s *Service) Guard(c transport.Carrier) transport.Carrier { return guardedCarrier{c, s} }

type guardedCarrier struct {
	transport.Carrier
	s *Service
}

// Carry implements transport.Carrier.
func (c guardedCarrier) Carry(ctx context.Context, dest transport.Destination, src transport.Source) error {
	return c.Carrier.Carry(ctx, dest, guardedSource{src, c.s})
}

type guardedSource struct {
	transport.Source
	s *Service
}

// Next implements transport.Source.
func (g guardedSource) Next(ctx context.Context) (*transport.Leg, error) {
	for {
		leg, err := g.Source.Next(ctx)
		if err != nil {
			return leg, err
		}
		o := g.s.stoppingOrder(leg)
		if o == nil {
			return leg, nil
		}

		g.Finish(leg, slices.Repeat([]transport.Result{errRemoved.Result(g.s.h.Offices.Name())}, len(leg.Rcpts)))
		if isLeaving(leg.Dest) {
			g.s.queueCheckedFor.Store(nil)
			g.s.wake.Notify()
		} else {
			g.s.withheld.Store(withheldLeg{queue.ID(leg.Seq), leg.Dest.Node, o.ID}, time.Now())
			g.s.wakeRetrier.Notify()
		}
	}
}

// stoppingOrder returns the order for which a leg must wait, or nil.
func (s *Service) stoppingOrder(leg *transport.Leg) *order {
	relevant := s.orders().active
	if len(relevant) == 0 || leg.Dest.Scope == transport.ScopeLocal {
		return nil
	}

	now := s.h.Now()
	m, err := identify(nil, leg.Body, func(h *header) bool { return relevant.mayMatch(h, now) })
	if m == nil || err != nil { // the carrier reports a message that cannot be read
		return nil
	}
	for _, o := range relevant {
		if o.matches(m, now) && (isLeaving(leg.Dest) || s.wouldDeliver(leg.Dest.Node, &o)) {
			return &o
		}
	}
	return nil
}

// wouldDeliver reports whether an office does not intercept the messages of an order yet.
func (s *Service) wouldDeliver(id mesh.NodeID, o *order) bool {
	_, isMember := s.h.Company.State().Node(id)
	_, isKnownThere := s.progressAt(id, o)
	return isMember && !isKnownThere
}

// withheldLeg is a message that waits until an office knows an order.
type withheldLeg struct {
	message queue.ID
	office  mesh.NodeID
	order   string
}

// retryWithheld ends the queue's back-off for the messages whose office has learned of the order, or whose order was undone.
func (s *Service) retryWithheld(ctx context.Context) (next time.Duration, err error) {
	const recordingTime = time.Second // of the deferral, which would undo an earlier retry
	next = task.UntilWoken
	var due []queue.ID
	for key, since := range s.withheld.Range {
		leg := key.(withheldLeg)
		stillStops := func(o order) bool { return o.ID == leg.order && s.wouldDeliver(leg.office, &o) }
		if time.Since(since.(time.Time)) < recordingTime || slices.ContainsFunc(s.orders().active, stillStops) {
			next = retryDelay
			continue
		}
		s.withheld.Delete(key)
		due = append(due, leg.message)
	}

	if len(due) > 0 {
		_, err = s.h.Store.Queue().Retry(ctx, due...)
	}
	return next, err
}
