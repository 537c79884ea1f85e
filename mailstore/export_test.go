package mailstore

import (
	"weak"

	"posthouse/mailstore/journal"
	"posthouse/mesh"
)

// Reader returns a second, read-only Store on a journal. It does not see later writes.
func Reader(j *journal.Journal) *Store {
	return &Store{
		j: j, opt: Options{Cached: 1},
		boxes: map[mesh.MailboxID]weak.Pointer[Mailbox]{}, busy: map[*Mailbox]struct{}{}, loaded: map[*Folder]struct{}{},
	}
}

// Busy returns the number of mailboxes with pending records.
func (s *Store) Busy() int { s.mu.Lock(); defer s.mu.Unlock(); return len(s.busy) }
