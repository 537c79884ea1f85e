package mailstore

import (
	"context"
	"sync"

	"posthouse/mesh"
)

// holds tracks the mailboxes in which changes are temporarily blocked.
type holds struct {
	mu   sync.Mutex
	held map[mesh.MailboxID]chan struct{} // closed by Release
}

// Hold blocks changes to a mailbox until Release: sessions wait, and deliveries get Moved and are retried. Changes that
// began earlier precede, in the log, any record written after Hold returns. Hold is idempotent.
func (s *Store) Hold(id mesh.MailboxID) error {
	mb, err := s.resident(id)
	if err != nil {
		return err
	}
	mb.mu.Lock() // its holder may have checked for a hold but not appended yet
	defer mb.mu.Unlock()
	s.holds.mu.Lock()
	defer s.holds.mu.Unlock()
	if s.holds.held[id] == nil {
		s.holds.held[id] = make(chan struct{})
	}
	return nil
}

// Release ends Hold.
func (s *Store) Release(id mesh.MailboxID) {
	s.holds.mu.Lock()
	defer s.holds.mu.Unlock()
	if c := s.holds.held[id]; c != nil {
		close(c)
		delete(s.holds.held, id)
	}
}

// Held reports whether a mailbox is held.
func (s *Store) Held(id mesh.MailboxID) bool { return s.holds.of(id) != nil }

func (h *holds) of(id mesh.MailboxID) chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.held[id]
}

// mayChange waits while the mailbox is held. It returns ErrNotHome if the mailbox has moved, because a change would be
// lost.
func (mb *Mailbox) mayChange(ctx context.Context) error {
	for {
		c := mb.s.holds.of(mb.id)
		if c == nil {
			break
		}
		select {
		case <-c:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	if mb.s.livesElsewhere(mb.id) {
		return ErrNotHome
	}
	return nil
}

// IsWritable reports whether changes to a mailbox would be accepted now: it is neither held nor
// hosted at another office.
func (s *Store) IsWritable(id mesh.MailboxID) bool { return !s.Held(id) && !s.livesElsewhere(id) }

// IsLeaving reports whether a mailbox is held or hosted at another office. A deleted user's mailbox has
// no home, so it is not writable, but it is not leaving either.
func (s *Store) IsLeaving(id mesh.MailboxID) bool {
	if isHeld := s.Held(id); isHeld || s.opt.Home == nil {
		return isHeld
	}
	home, _ := s.opt.Home(id)
	return home != 0 && home != s.opt.Self
}
