package mailstore

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"posthouse/mesh"
)

// fullMargin is the free space in bytes, or an eighth of the quota if that is less, below which other nodes are told
// that a mailbox is full. A mailbox that only refused a very large message still accepts small ones.
const fullMargin = 64 << 10

// refusals tracks the mailboxes that refused a message for quota. It is only an in-memory hint that tells senders when
// a retry is useless and when there is space again. Each delivery still checks the quota.
type refusals struct {
	n atomic.Int32 // len(boxes)

	mu    sync.Mutex
	boxes map[mesh.MailboxID]refusal
}

type refusal struct {
	least int64 // size of the smallest refused message
	full  bool  // almost nothing fits, and other nodes are notified
}

// add records a refused message, and reports whether that changed the mailbox's entry.
func (rs *refusals) add(id mesh.MailboxID, size int64, full bool) (isNew bool) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	old, had := rs.boxes[id]
	r := refusal{least: size, full: full || old.full}
	if had {
		r.least = min(size, old.least)
	}
	rs.boxes[id] = r
	rs.n.Store(int32(len(rs.boxes)))
	return !had || r != old
}

func (rs *refusals) get(id mesh.MailboxID) (r refusal, ok bool) {
	if rs.n.Load() == 0 {
		return r, false
	}
	rs.mu.Lock()
	defer rs.mu.Unlock()
	r, ok = rs.boxes[id]
	return r, ok
}

// all returns the entries whose full field has the given value.
func (rs *refusals) all(full bool) map[mesh.MailboxID]refusal {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	out := maps.Clone(rs.boxes)
	maps.DeleteFunc(out, func(_ mesh.MailboxID, r refusal) bool { return r.full != full })
	return out
}

// IsFull reports whether a delivery found a mailbox full, and Full has not found space in it since.
func (s *Store) IsFull(id mesh.MailboxID) bool {
	r, _ := s.refused.get(id)
	return r.full
}

// Full returns the sorted mailboxes that were found full and still are. It clears that state for those that have space
// again.
func (s *Store) Full() []mesh.MailboxID {
	ids := []mesh.MailboxID{}
	for id := range s.refused.all(true) {
		if mb, err := s.resident(id); err != nil || mb.nearQuota() {
			ids = append(ids, id) // an unreadable mailbox keeps its state
			continue
		}
		s.refused.mu.Lock()
		if r, ok := s.refused.boxes[id]; ok {
			r.full = false
			s.refused.boxes[id] = r
		}
		s.refused.mu.Unlock()
	}
	slices.SortFunc(ids, func(a, b mesh.MailboxID) int { return slices.Compare(a[:], b[:]) })
	return ids
}

// FoundRoom reports whether a mailbox that is not full now has space for a message that it refused. It reports each
// such mailbox once, and the caller should then retry the deliveries.
func (s *Store) FoundRoom() (found bool) {
	for id, r := range s.refused.all(false) {
		mb, err := s.resident(id)
		if err != nil || !mb.fits(r.least) {
			continue
		}
		found = true
		s.refused.mu.Lock()
		if s.refused.boxes[id] == r { // no other message was refused since
			delete(s.refused.boxes, id)
			s.refused.n.Store(int32(len(s.refused.boxes)))
		}
		s.refused.mu.Unlock()
	}
	return found
}

// fits reports whether a message fits, or the mailbox no longer exists.
func (mb *Mailbox) fits(size int64) bool {
	quota := mb.Quota()
	mb.mu.Lock()
	defer mb.mu.Unlock()
	return !mb.exists || mb.room(size, quota)
}

// nearQuota reports whether almost nothing fits.
func (mb *Mailbox) nearQuota() bool {
	quota := mb.Quota()
	mb.mu.Lock()
	defer mb.mu.Unlock()
	return mb.exists && mb.isFull(quota)
}

// isFull is nearQuota with mb.mu held.
func (mb *Mailbox) isFull(quota int64) bool { return !mb.room(min(fullMargin, quota/8), quota) }
