package repair

import (
	"context"
	"errors"
	"slices"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore"
	"posthouse/mesh"
)

// MustCompare reports whether an office's replica may have messages that this office has lost. No round may be sent
// to it meanwhile.
func (s *Service) MustCompare(m mesh.MailboxID, office mesh.NodeID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state.LossRecord != 0 && !s.compared[copyAt{m, office}]
}

// IsDamaged reports whether a mailbox is known to have damaged messages that no administrator has acknowledged.
func (s *Service) IsDamaged(m mesh.MailboxID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, isAcknowledged := range s.state.Damaged[m] {
		if !isAcknowledged {
			return true
		}
	}
	return false
}

// NeedsCopy reports whether an office must keep its replica, because the mailbox is not known to be intact. It reads
// the mailbox unless it is reading another one; the office asks again.
func (s *Service) NeedsCopy(ctx context.Context, m mesh.MailboxID, office mesh.NodeID) (isNeeded bool) {
	s.setHolder(copyAt{m, office}, true)
	defer func() { s.setHolder(copyAt{m, office}, isNeeded) }()
	s.mu.Lock()
	hasLoss := s.state.HasLoss
	s.mu.Unlock()
	// Only the replicas of candidates are compared after a loss, so any other waits until the loss is acknowledged.
	if hasLoss && !s.Offices.IsCandidate(office) || s.MustCompare(m, office) || s.IsDamaged(m) {
		return true
	}
	select {
	case s.reading <- struct{}{}:
		defer func() { <-s.reading }()
	default:
		return true
	}
	isIntact, err := s.isIntact(ctx, m)
	return err != nil || !isIntact
}

// setHolder records whether repairs ask an office for its copy even if it is branch-only.
func (s *Service) setHolder(c copyAt, isHolder bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.holders[c] = true; !isHolder {
		delete(s.holders, c)
	}
}

// isIntact reads all messages of a mailbox, unless it has just done so. It ignores damage that was acknowledged.
func (s *Service) isIntact(ctx context.Context, m mesh.MailboxID) (bool, error) {
	s.mu.Lock()
	isRecent := time.Since(s.intactAt[m]) < checkLifetime && len(s.suspects) == 0 && s.state.Damaged[m] == nil
	s.mu.Unlock()
	if isRecent {
		return true, nil
	}
	damaged, err := s.Store.Mail().FindDamaged(ctx, m, func(uint64) bool { return true })
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil || slices.ContainsFunc(damaged, func(x mailstore.DamagedMessage) bool { return !s.state.Damaged[m][x.Info.Record] }) {
		return false, err
	}
	s.intactAt[m] = time.Now()
	return true, nil
}

// CheckDeparture repairs what is known to be damaged before a mailbox is moved away. If that is not possible, it returns
// an *apitypes.Error with the reason.
func (s *Service) CheckDeparture(ctx context.Context, m mesh.MailboxID) error {
	s.mu.Lock()
	hasWork := len(s.suspects) > 0 || s.state.Damaged[m] != nil || s.state.LossRecord != 0
	s.mu.Unlock()
	if !hasWork {
		return nil
	}
	if err := s.Repair(ctx); err != nil {
		return err
	}
	s.mu.Lock()
	damaged, awaited, isComparing := s.damaged[m], s.awaited(m, s.compared), s.state.LossRecord != 0
	s.mu.Unlock()
	switch {
	case len(damaged) > 0:
		return apitypes.Errorf(apitypes.Conflict, "move.damaged",
			"Damaged messages could not be repaired: %s. Restore them from a backup or delete them, then repeat the move.",
			apitypes.FormatList(s.describeAll(damaged)))
	case isComparing && len(awaited) > 0:
		return apitypes.Errorf(apitypes.Conflict, "move.damaged", "Mail that was lost in a rebuild of the index may be in the replicas at %s.",
			apitypes.FormatList(awaited))
	}
	return nil
}

// CheckReplica returns an error unless a replica is intact. A move that completes it sends none of its messages again.
func (s *Service) CheckReplica(ctx context.Context, m mesh.MailboxID) error {
	isIntact, err := s.isIntact(ctx, m)
	if err == nil && !isIntact {
		return errors.New("its replica of this mailbox is damaged, and must be repaired by a replica drill first")
	}
	return err
}

// RepairFrom reads a mailbox, and repairs it from a former home that is about to delete its own. It returns an error if
// that office may still have the only intact copy of a message.
func (s *Service) RepairFrom(ctx context.Context, m mesh.MailboxID, formerHome mesh.NodeID) error {
	if isIntact, err := s.isIntact(ctx, m); err != nil || isIntact {
		return err
	}
	s.setHolder(copyAt{m, formerHome}, true)
	defer s.setHolder(copyAt{m, formerHome}, false)
	if err := s.Repair(ctx); err != nil {
		return err
	}
	s.mu.Lock()
	wasAsked := s.asked[copyAt{m, formerHome}]
	s.mu.Unlock()
	if s.IsDamaged(m) && !wasAsked {
		return errors.New("the mailbox has damaged messages that could not be fetched from its former home yet")
	}
	return nil
}
