package removal

import (
	"context"
	"errors"
	"slices"
	"time"

	"posthouse/appliance/core/takeover"
	"posthouse/appliance/core/task"
	"posthouse/mailstore"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// This file decides which mailboxes need work, and carries out the orders there.

const (
	retryDelay = 5 * time.Second
	// maxUnexamined bounds the stored messages that wait to be compared. Beyond it, their mailboxes are scanned instead.
	maxUnexamined = 100_000
)

// applyOrders carries out what is left to do at this office, and publishes the progress.
func (s *Service) applyOrders(ctx context.Context) (time.Duration, error) {
	current := s.orders()
	s.hasOrders.Store(len(current.all) > 0) // before the scans, so that no message is missed by both
	if len(current.all) == 0 {
		s.hasRun = true
		return task.UntilWoken, s.publishProgress(ctx, nil, nil, nil)
	}

	hosted := s.hostedUsers()
	if err := s.forgetDeparted(hosted, current.all); err != nil {
		return 0, err
	}
	if err := s.announceOrders(ctx, current.all); err != nil && ctx.Err() == nil { // the removal matters more
		s.h.Log.Warn("cannot publish the progress of a removal", "err", err)
	}

	unfinished := map[string]bool{}
	failure := s.holdExternalMail(ctx, current)
	if failure != nil {
		for _, o := range current.active {
			unfinished[o.ID] = true
		}
	}

	scanners := map[string]*scanner{}
	for _, u := range hosted {
		due := s.takeDue(u.Mailbox, current.all)
		if len(due) == 0 {
			continue
		}
		err := s.applyTo(ctx, u.Mailbox, due, scanners)
		if err == nil {
			continue
		}

		s.invalidate(u.Mailbox, due)
		for _, o := range due {
			unfinished[o.ID] = true
		}
		if ctx.Err() != nil {
			return 0, err
		} else if !isTemporary(err) {
			failure = err
		}
	}

	failure = errors.Join(failure, s.publishProgress(ctx, current.all, hosted, unfinished), s.clearHandledAlerts(current.active))
	if len(unfinished) > 0 && failure == nil {
		return retryDelay, nil
	}
	return task.UntilWoken, failure
}

func isTemporary(err error) bool {
	return errors.Is(err, errBusy) || errors.Is(err, mailstore.ErrNotHome) || errors.Is(err, rows.ErrHeld) ||
		errors.Is(err, context.DeadlineExceeded)
}

// forgetDeparted drops what is known about mailboxes that have left. In the first round after a start, it also skips the settled
// orders that this office still confirms, unless it has lost data since. A rollback to 1.6 withdraws the confirmation.
func (s *Service) forgetDeparted(hosted []*domain.User, all orders) error {
	lastLoss, err := s.h.Store.Rows().Epoch()
	if err != nil {
		return err
	}
	isSkipped := map[string]bool{}
	for _, o := range all {
		if !s.hasRun && o.IsSettled && int64(lastLoss) < o.At {
			p, _ := s.progressAt(s.h.Offices.Self(), &o)
			isSkipped[o.ID] = p.IsDone
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	applied := make(map[mesh.MailboxID]map[string]bool, len(hosted))
	for _, u := range hosted {
		known := map[string]bool{}
		for _, o := range all {
			isApplied, isKnown := s.applied[u.Mailbox][o.key()]
			known[o.key()] = isApplied || !isKnown && isSkipped[o.ID]
		}
		applied[u.Mailbox] = known
	}
	s.applied = applied
	s.hasRun = true
	return nil
}

// takeDue returns the orders that a mailbox needs, and marks them as applied. An invalidation during the work therefore lasts.
func (s *Service) takeDue(m mesh.MailboxID, all orders) orders {
	s.mu.Lock()
	defer s.mu.Unlock()
	applied := s.applied[m]

	// An undo may put back what another order covers too.
	hasUndo := slices.ContainsFunc(all, func(o order) bool { return o.IsUndone && !applied[o.key()] })
	due := all.where(func(o order) bool { return !applied[o.key()] || hasUndo && !o.IsSettled })
	for _, o := range due {
		applied[o.key()] = true
	}
	return due
}

// invalidate makes orders due again for a mailbox. The caller wakes the task.
func (s *Service) invalidate(m mesh.MailboxID, due orders) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.applied[m] == nil {
		s.applied[m] = map[string]bool{}
	}
	for _, o := range due {
		s.applied[m][o.key()] = false
	}
}

// applyTo carries out orders in one mailbox. The mailboxes that need the same orders share a scanner.
func (s *Service) applyTo(ctx context.Context, m mesh.MailboxID, due orders, scanners map[string]*scanner) error {
	isHosted, err := s.d.PrepareMailbox(ctx, m)
	if err != nil {
		return err
	}
	if !isHosted || !s.h.Store.Mail().IsWritable(m) {
		return errBusy
	}
	box, err := s.h.Store.Mail().Mailbox(m)
	if err != nil {
		return err
	}

	var ids string
	for _, o := range due {
		ids += o.ID
	}
	if scanners[ids] == nil {
		scanners[ids] = due.scanner()
	}
	sc := scanners[ids]

	for _, o := range due.where(func(o order) bool { return o.IsUndone }) {
		if err := s.putBack(ctx, box, sc, &o); err != nil {
			return err
		}
	}

	active := due.where(func(o order) bool { return !o.IsUndone })
	if len(active) == 0 {
		return nil
	}
	if err := s.removeFromFolders(ctx, box, sc, active); err != nil {
		return err
	}
	removed, err := sc.inDeleted(box)
	if err != nil {
		return err
	}
	for _, o := range active {
		if err := s.removeEvents(ctx, m, &o, o.copiesIn(removed)); err != nil {
			return err
		}
	}
	return nil
}

// cleanReplica implements part.Part.OnTakeover, so that the user never sees what the lost home had not removed. A failure must not
// stop the failover, and the task repeats the work anyway.
func (s *Service) cleanReplica(ctx context.Context, m mesh.MailboxID, _ *takeover.Record) error {
	current := s.orders()
	s.invalidate(m, current.all)
	defer s.wake.Notify()

	open := current.active.open()
	if len(open) == 0 {
		return nil
	}
	box, err := s.h.Store.Mail().Mailbox(m)
	if err == nil {
		err = s.removeFromFolders(ctx, box, open.scanner(), open)
	}
	if err != nil {
		s.h.Log.Warn("cannot remove messages during a takeover; will retry", "mailbox", m.String(), "err", err)
	}
	return nil
}

// noteStored is called for each new message in the store, however it came: by a restore, a handover, an import or a mail client.
func (s *Service) noteStored(x mailstore.Stored) {
	if !s.hasOrders.Load() {
		return
	}
	defer s.wakeExaminer.Notify()

	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.unexamined) < maxUnexamined {
		s.unexamined = append(s.unexamined, x)
		return
	}
	for key := range s.applied[x.Mailbox] {
		s.applied[x.Mailbox][key] = false
	}
	s.wake.Notify()
}

// examineStored makes an order due again for each mailbox that has got one of its messages.
func (s *Service) examineStored(context.Context) (time.Duration, error) {
	s.mu.Lock()
	stored := s.unexamined
	s.unexamined = nil
	s.mu.Unlock()

	all := s.orders().all
	for _, x := range stored {
		home, _, _ := s.h.Company.State().Home(x.Mailbox)
		if len(all) == 0 || home != s.h.Offices.Self() {
			continue
		}

		var due orders
		m, err := s.h.Store.Mail().Content(x)
		if err == nil {
			due, _, err = all.matching(m.Structure, m.Body, x.Received)
		}
		if err != nil && !isUnreadable(err) {
			due = all // the scan reports the error if it lasts
		}
		if len(due) > 0 {
			s.invalidate(x.Mailbox, due)
			s.wake.Notify()
		}
	}
	return task.UntilWoken, nil
}
