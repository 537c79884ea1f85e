package resend

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/core/peer"
	"posthouse/mailstore/log"
	"posthouse/mesh"
	"posthouse/transport"
)

// This file is the role of the office that relayed the messages.

// settleAll makes one attempt for each unsettled mailbox, and reports whether none is left.
func (s *Service) settleAll(ctx context.Context) bool {
	s.hasPostponed = false
	lossErr := s.handleLosses(ctx)
	if lossErr != nil && ctx.Err() == nil {
		s.h.Log.Warn("cannot prepare relayed messages for a resend; will retry", "err", lossErr)
	}
	byHome := s.unsettled()
	for _, office := range slices.Sorted(maps.Keys(byHome)) {
		err := s.settle(ctx, office, byHome[office])
		if err != nil && ctx.Err() == nil && !errors.Is(err, peer.ErrOffline) {
			s.h.Log.Info("cannot resend mail to a new home; will retry", "peer", office.String(), "err", err)
		}
	}
	return lossErr == nil && len(s.unsettled()) == 0
}

// attempt is one pass over the pins for the mailboxes of one home.
type attempt struct {
	*Service
	office    mesh.NodeID
	versions  versions
	takeovers map[mesh.MailboxID][]takeoverAge
	// asked is the queue time before the home reported the ages, and uptime how long this office had run by then.
	asked, uptime time.Duration
	deferred      map[mesh.MailboxID]bool
}

// settle resends what a home lacks after takeovers, and advances the pins to the given home versions.
func (s *Service) settle(ctx context.Context, office mesh.NodeID, mailboxes versions) (err error) {
	a := &attempt{Service: s, office: office, versions: versions{}, takeovers: map[mesh.MailboxID][]takeoverAge{},
		uptime: time.Since(s.started), deferred: map[mesh.MailboxID]bool{}}
	if a.asked, err = s.h.Store.Queue().Now(); err != nil {
		return err
	}
	for batch := range slices.Chunk(slices.Collect(maps.Keys(mailboxes)), maxMailboxes) {
		r, err := s.call(ctx, office, &request{Mailboxes: batch})
		if err != nil {
			return err
		}
		for _, m := range batch {
			switch h, ok := r.Hosted[m]; {
			case !ok || h.Version < mailboxes[m]: // that office has not caught up yet
			case h.Awaits != "":
				s.postpone(versions{m: mailboxes[m]}, h.Awaits)
			default:
				a.versions[m], a.takeovers[m] = mailboxes[m], h.Takeovers
			}
		}
	}
	if len(a.versions) == 0 {
		return nil
	}
	if err := s.beginAttempt(ctx, a.versions); err != nil {
		return err
	}
	if err := eachPage(s.h.Store.Rows(), func(page []*pin) error { return a.settlePage(ctx, page) }); err != nil {
		return err
	}
	s.endAttempt(a.versions, a.deferred)
	return nil
}

// isAtRisk reports whether a takeover may have lost a pinned message.
func (a *attempt) isAtRisk(p *pin, t target) bool {
	// The queue time may count too much for a restart, if the clock was set meanwhile. The uptime cannot.
	age := min(a.asked-p.At, a.uptime)
	return slices.ContainsFunc(a.takeovers[t.Mailbox], func(x takeoverAge) bool {
		return x.Version > t.Version && int64((age-margin)/time.Second) <= x.RoundAgeSeconds
	})
}

// offer is a delivery that the home may lack.
type offer struct {
	pin    *pin
	target *target
}

// confirm records that the home has answered for an offer, which a later takeover may lose again.
func (a *attempt) confirm(o offer, now time.Duration) {
	o.target.Version, o.pin.At = a.versions[o.target.Mailbox], now
}

func (a *attempt) settlePage(ctx context.Context, page []*pin) error {
	var offers []offer
	var changed []*pin
	for _, p := range page {
		for i := range p.Targets {
			switch t := &p.Targets[i]; {
			case t.Version >= a.versions[t.Mailbox]:
			case a.isAtRisk(p, *t):
				offers = append(offers, offer{p, t})
			default:
				t.Version, changed = a.versions[t.Mailbox], append(changed, p)
			}
		}
	}
	for batch := range slices.Chunk(offers, maxDeliveries) {
		confirmed, err := a.resend(ctx, batch)
		if err != nil {
			return err
		}
		now, err := a.h.Store.Queue().Now()
		if err != nil {
			return err
		}
		for i, o := range batch {
			if confirmed[i] {
				a.confirm(o, now)
				changed = append(changed, o.pin)
			} else {
				a.deferred[o.target.Mailbox] = true
			}
		}
	}
	return a.save(ctx, slices.Compact(changed))
}

// resend sends the offers that the home lacks, and reports for each whether it needs no further attempt.
func (a *attempt) resend(ctx context.Context, offers []offer) (isFinal []bool, err error) {
	q, affected := &request{}, map[transport.MessageID][]mesh.MailboxID{}
	for _, o := range offers {
		q.Deliveries = append(q.Deliveries, delivery{o.pin.ID, o.target.Mailbox})
		affected[o.pin.ID] = append(affected[o.pin.ID], o.target.Mailbox)
	}
	if err := a.d.BeforeResend(ctx, affected); err != nil {
		return nil, err
	}
	r, err := a.call(ctx, a.office, q)
	if err != nil {
		return nil, err
	}
	src := &source{attempt: a, offers: offers, isFinal: r.Has, inFlight: map[*transport.Leg][]int{}}
	if !slices.Contains(r.Has, false) {
		return r.Has, nil
	}
	dest := transport.Destination{Scope: transport.ScopeNode, Node: a.office}
	if a.office == a.h.Offices.Self() {
		dest = transport.Destination{Scope: transport.ScopeLocal}
	}
	err = a.d.Carrier(dest).Carry(ctx, dest, src)
	if src.resent > 0 {
		a.h.Log.Info("resent mail that a mailbox had lost", "peer", a.office.String(), "deliveries", src.resent)
	}
	return src.isFinal, err
}

// source implements transport.Source for the offers that a home lacks.
type source struct {
	*attempt
	offers []offer

	mu       sync.Mutex
	next     int                      // index into offers
	isFinal  []bool                   // for each offer
	inFlight map[*transport.Leg][]int // the offer of each recipient
	resent   int
}

// Next implements transport.Source: it returns the next message to resend, which is one that a
// failed-over mailbox lacks at its new home office. It returns io.EOF when there are no more.
func (s *source) Next(context.Context) (*transport.Leg, error) {
	for {
		p, lacking := s.nextMessage()
		if p == nil {
			return nil, io.EOF
		}
		leg, err := s.read(p)
		if errors.Is(err, log.ErrGone) || errors.Is(err, log.ErrDamaged) || errors.Is(err, fs.ErrNotExist) {
			// A release before 1.2 may have compacted the log, ignoring the pins.
			s.h.Log.Warn("cannot resend a message that is no longer stored", "msg_id", p.ID.String(), "err", err)
			s.mu.Lock()
			for _, i := range lacking {
				s.isFinal[i] = true
			}
			s.mu.Unlock()
			continue
		}
		if err != nil {
			return nil, err
		}
		var indexes []int
		leg.Rcpts = slices.DeleteFunc(leg.Rcpts, func(r transport.Recipient) bool {
			i, ok := lacking[r.Mailbox]
			if ok {
				indexes = append(indexes, i)
				delete(lacking, r.Mailbox)
			}
			return !ok
		})
		s.mu.Lock()
		s.inFlight[leg] = indexes
		s.mu.Unlock()
		return leg, nil
	}
}

// nextMessage returns the next pin that the home lacks, and the indexes of its offers. It returns nil after the last.
func (s *source) nextMessage() (p *pin, lacking map[mesh.MailboxID]int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	lacking = map[mesh.MailboxID]int{}
	for ; s.next < len(s.offers) && (p == nil || s.offers[s.next].pin == p); s.next++ {
		if o := s.offers[s.next]; !s.isFinal[s.next] {
			p, lacking[o.target.Mailbox] = o.pin, s.next
		}
	}
	return p, lacking
}

// read returns a pinned message. It verifies the body, because damage would end the stream at every attempt.
func (s *source) read(p *pin) (*transport.Leg, error) {
	leg, err := s.h.Store.Queue().Reread(p.Accepted)
	if err != nil {
		return nil, err
	}
	body, err := leg.Body.Open()
	if err != nil {
		return nil, err
	}
	defer body.Close()
	_, err = io.Copy(io.Discard, body)
	return leg, err
}

// Finish implements transport.Source: it records which recipients of a resent message need no further
// attempt.
func (s *source) Finish(leg *transport.Leg, results []transport.Result) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for k, i := range s.inFlight[leg] {
		switch s.isFinal[i] = results[k].Outcome.Final(); results[k].Outcome {
		case transport.Delivered:
			s.resent++
		case transport.Failed:
			s.h.Log.Warn("the new home refused a resent message", "msg_id", leg.Envelope.ID.String(), "rcpt", leg.Rcpts[k].Address,
				"text", results[k].Text)
		}
	}
	delete(s.inFlight, leg)
}
