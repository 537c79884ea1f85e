package resend

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
	"posthouse/transport"
)

const (
	// maxHold is how long queued mail waits for the resend to its mailbox.
	maxHold = 30 * time.Second
	// postponementValidity is how long queued mail passes after a home has postponed the resend. It then has the home asked again.
	postponementValidity = time.Second
	// alertAfter is how long a home may defer resent mail before an administrator is alerted.
	alertAfter = 15 * time.Minute
)

// progress summarizes the pins of a mailbox. The mailbox is unsettled while a pin is older than its home version.
type progress struct {
	// oldest is at most the lowest version among the pins, and recent the lowest among those written
	// since the current attempt began.
	oldest, recent uint64
	// released is the last home version for which queued mail need not wait.
	released uint64
	// deferredSince is when the new home first deferred a resent message, or zero if none is waiting.
	deferredSince time.Time
	// postponedAt is when the home last postponed the resend.
	postponedAt time.Time
}

// versions maps mailboxes to their home versions.
type versions map[mesh.MailboxID]uint64

func (s *Service) loadProgress() error {
	if err := s.loadLosses(); err != nil {
		return err
	}
	return eachPage(s.h.Store.Rows(), func(page []*pin) error {
		for _, p := range page {
			s.note(p)
		}
		return nil
	})
}

func (s *Service) note(p *pin) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range p.Targets {
		x := s.mailboxes[t.Mailbox]
		if x == nil {
			x = &progress{oldest: t.Version, recent: t.Version}
			s.mailboxes[t.Mailbox] = x
		}
		x.oldest, x.recent = min(x.oldest, t.Version), min(x.recent, t.Version)
	}
}

// onPinWritten also catches a reply that the former home sent just before the failover.
func (s *Service) onPinWritten(_ string, value []byte) {
	var p pin
	if value == nil || cbor.Unmarshal(value, &p) != nil {
		return
	}
	s.note(&p)
	if slices.ContainsFunc(p.Targets, func(t target) bool {
		_, version, _ := s.d.Home(t.Mailbox)
		return t.Version < version
	}) {
		s.wake.Notify()
	}
}

// unsettled returns the unsettled mailboxes by their homes.
func (s *Service) unsettled() map[mesh.NodeID]versions {
	s.mu.Lock()
	defer s.mu.Unlock()
	byHome := map[mesh.NodeID]versions{}
	for m, x := range s.mailboxes {
		if office, version, ok := s.d.Home(m); ok && x.oldest < version {
			if byHome[office] == nil {
				byHome[office] = versions{}
			}
			byHome[office][m] = version
		}
	}
	return byHome
}

// update changes the progress of mailboxes that have pins, and wakes the waiting mail.
func (s *Service) update(mailboxes versions, change func(m mesh.MailboxID, x *progress, version uint64)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for m, version := range mailboxes {
		if x := s.mailboxes[m]; x != nil {
			change(m, x, version)
		}
	}
	close(s.changed)
	s.changed = make(chan struct{})
}

// beginAttempt returns when every pin is either readable or will be counted in progress.recent.
func (s *Service) beginAttempt(ctx context.Context, mailboxes versions) error {
	s.update(mailboxes, func(_ mesh.MailboxID, x *progress, _ uint64) { x.recent = math.MaxUint64 })
	// onPinWritten runs just before a row is readable. Any later record is applied after that.
	return s.save(ctx, []*pin{{key: pinPrefix}})
}

// endAttempt records that all readable pins of the mailboxes were handled, except those of the deferred ones.
func (s *Service) endAttempt(mailboxes versions, deferred map[mesh.MailboxID]bool) {
	s.update(mailboxes, func(m mesh.MailboxID, x *progress, version uint64) {
		if x.released = version; !deferred[m] {
			x.oldest, x.deferredSince = min(x.recent, version), time.Time{}
		} else if x.deferredSince.IsZero() {
			x.deferredSince = time.Now()
		}
	})
}

// pinned returns the mailboxes that may have pins.
func (s *Service) pinned() versions {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := versions{}
	for m := range s.mailboxes {
		all[m] = 0
	}
	return all
}

// forget drops the progress of mailboxes that have no pins, unless one was written since beginAttempt.
func (s *Service) forget(mailboxes versions) {
	s.update(mailboxes, func(m mesh.MailboxID, x *progress, _ uint64) {
		if x.recent == math.MaxUint64 {
			delete(s.mailboxes, m)
		}
	})
}

// conditions reports the mailboxes whose new home keeps deferring resent mail.
func (s *Service) conditions(now time.Time, add func(alerts.Condition)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var addresses []string
	var longest time.Duration
	for m, x := range s.mailboxes {
		if x.deferredSince.IsZero() || time.Since(x.deferredSince) < alertAfter {
			continue
		}
		if u, ok := s.h.Company.State().UserByMailbox(m); ok && u.Deleted == 0 {
			addresses, longest = append(addresses, u.Address), max(longest, time.Since(x.deferredSince))
		}
	}
	if slices.Sort(addresses); len(addresses) > 0 {
		add(alerts.Warningf(alerts.ResendDelayed, "", "Mail that was missing after a failover cannot be delivered to %s.",
			apitypes.FormatList(addresses)).WithSince(now.Add(-longest)).
			WithNext("Check whether the mailbox or its office's disk is full. Delivery is retried for 30 days."))
	}
}

// release lets queued mail go to the mailboxes before their resend.
func (s *Service) release(mailboxes versions) {
	s.update(mailboxes, func(_ mesh.MailboxID, x *progress, version uint64) { x.released = version })
}

// postpone records that a home wants no resend yet. A mailbox that awaits its backup defers the queued mail too, so that mail
// can still follow the resend.
func (s *Service) postpone(mailboxes versions, what awaited) {
	s.hasPostponed = true
	s.update(mailboxes, func(_ mesh.MailboxID, x *progress, version uint64) {
		x.postponedAt = time.Now()
		if what != awaitedBackup {
			x.released = version
		}
	})
}

// Ordered wraps a carrier, which delivers the queue's mail, so that mail for a failed-over mailbox
// waits until the older messages have been resent. Otherwise a meeting's cancellation could overtake
// its invitation.
func (s *Service) Ordered(c transport.Carrier) transport.Carrier { return orderedCarrier{c, s} }

type orderedCarrier struct {
	transport.Carrier
	s *Service
}

// Carry implements transport.Carrier: it delivers mail from src. Mail for a failed-over mailbox waits
// until that mailbox's older messages have been resent.
func (c orderedCarrier) Carry(ctx context.Context, dest transport.Destination, src transport.Source) error {
	if err := c.s.load(); err != nil {
		return err
	}
	return c.Carrier.Carry(ctx, dest, orderedSource{src, c.s})
}

type orderedSource struct {
	transport.Source
	s *Service
}

// Next implements transport.Source: it returns the next delivery. If older mail for its recipients has
// yet to be resent after a failover, Next first waits for that, for up to 30 seconds (maxHold).
func (o orderedSource) Next(ctx context.Context) (*transport.Leg, error) {
	leg, err := o.Source.Next(ctx)
	if err != nil {
		return nil, err
	}
	var timeout <-chan time.Time
	for {
		office, changed := o.s.awaitedHome(leg)
		if changed == nil {
			return leg, nil
		}
		if timeout == nil {
			timeout = time.After(maxHold)
			o.s.wake.Notify()
		}
		select {
		case <-changed:
		case <-timeout:
			o.s.release(o.s.unsettled()[office])
			return leg, nil
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// awaitedHome returns the home whose resend a leg must wait for, and a channel that is closed when
// that may have changed. The channel is nil if the leg need not wait.
func (s *Service) awaitedHome(leg *transport.Leg) (mesh.NodeID, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range leg.Rcpts {
		m := leg.Rcpts[i].Mailbox
		if x := s.mailboxes[m]; x != nil && time.Since(x.postponedAt) >= postponementValidity {
			if office, version, ok := s.d.Home(m); ok && x.oldest < version && x.released < version {
				return office, s.changed
			}
		}
	}
	return 0, nil
}
