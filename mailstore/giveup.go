package mailstore

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"posthouse/mailstore/log"
	"posthouse/mesh"
)

// This file ends the recovery of deleted messages early, for a full disk or an administrator.

// Recoverable describes some recoverable messages.
type Recoverable struct {
	Messages int
	// Bytes counts only the content that nothing else needs.
	Bytes int64
	// LastDay is when the last of them was deleted: midnight, UTC.
	LastDay time.Time
}

// deletedBody is content that only recoverable messages refer to.
type deletedBody struct {
	seq  uint64
	size int64
	day  uint32   // of the last deletion
	keys [][]byte // of those messages' rows
}

// deletedBodies returns the content that giving up recoverable messages would free, oldest deletion first. It reads all rows.
func (s *Store) deletedBodies() ([]*deletedBody, error) {
	bodies := map[uint64]*deletedBody{}
	var kept []uint64
	err := s.scanRecoverable([]byte("mG"), func(key []byte, m *msg) {
		b := cmp.Or(bodies[m.bodySeq()], &deletedBody{seq: m.bodySeq(), size: m.size})
		b.day = max(b.day, deletedDay(key))
		b.keys = append(b.keys, slices.Clone(key))
		bodies[b.seq] = b
		if !s.opt.MayErase(mailboxOfRow(key), m.seq) {
			kept = append(kept, b.seq)
		}
	})
	if err != nil || len(bodies) == 0 {
		return nil, err
	}

	for _, seq := range kept {
		delete(bodies, seq)
	}
	if err := s.scanMessages([]byte("mM"), func(_ []byte, m *msg) { delete(bodies, m.bodySeq()) }); err != nil {
		return nil, err
	}
	if err := s.j.LiveOutside(s, func(seq uint64, _ int64) { delete(bodies, seq) }); err != nil {
		return nil, err
	}
	return slices.SortedFunc(maps.Values(bodies), func(a, b *deletedBody) int {
		return cmp.Or(cmp.Compare(a.day, b.day), cmp.Compare(a.seq, b.seq))
	}), nil
}

func (r *Recoverable) add(b *deletedBody) {
	r.Messages += len(b.keys)
	r.Bytes += b.size
	r.LastDay = time.Unix(int64(b.day)*secondsPerDay, 0).UTC()
}

// Recoverable returns the messages that take space only because they are recoverable. It reads all rows.
func (s *Store) Recoverable() (all Recoverable, err error) {
	bodies, err := s.deletedBodies()
	for _, b := range bodies {
		all.add(b)
	}
	return all, err
}

// GiveUpOldest ends the recovery of the messages that were deleted first, until compaction can free wantedBytes. It gives up
// no safeguarded message, and nothing if that would free less than leastBytes. announce is called before, and stops it by an error.
func (s *Store) GiveUpOldest(ctx context.Context, leastBytes, wantedBytes int64, announce func(Recoverable) error) error {
	bodies, err := s.deletedBodies()
	if err != nil {
		return err
	}

	var chosen Recoverable
	var keys [][]byte
	isSafeguarded := func(key []byte) bool { return markOf(key) == safeguardMark || markOf(key) == offeredMark }
	compactable := s.j.Disk().Compactable
	for _, b := range bodies {
		if chosen.Bytes < wantedBytes && b.seq <= compactable && !slices.ContainsFunc(b.keys, isSafeguarded) {
			chosen.add(b)
			keys = append(keys, b.keys...)
		}
	}
	if len(keys) == 0 || chosen.Bytes < leastBytes {
		return nil
	}
	if err := announce(chosen); err != nil {
		return err
	}
	return s.forgetRows(ctx, keys)
}

// GiveUp ends the recovery of all deleted messages in the mailboxes that isChosen accepts, and returns their number.
func (s *Store) GiveUp(ctx context.Context, isChosen func(mesh.MailboxID) bool) (int, error) {
	var keys [][]byte
	err := s.scanRecoverable([]byte("mG"), func(key []byte, deleted *msg) {
		if m := mailboxOfRow(key); isChosen(m) && s.opt.MayErase(m, deleted.seq) {
			keys = append(keys, slices.Clone(key))
		}
	})
	if err != nil {
		return 0, err
	}
	return len(keys), s.forgetRows(ctx, keys)
}

// forgetRows removes rows of deleted messages. A recovery that comes later in the log finds nothing.
func (s *Store) forgetRows(ctx context.Context, keys [][]byte) error {
	suffixes := map[mesh.MailboxID][][]byte{}
	for _, key := range keys {
		m := mailboxOfRow(key)
		suffixes[m] = append(suffixes[m], key[len(deletedPrefix(m)):])
	}

	for m, all := range suffixes {
		for part := range slices.Chunk(all, perRecord) {
			meta := encode(&expungeRecord{Version: recordVersion, Mailbox: m, Forget: part})
			if err := s.j.AdmitRemoval(ctx, int64(len(meta))); err != nil {
				return err
			}
			if err := s.j.Append(log.Entry{Kind: log.KindExpunge, Meta: meta}).Applied(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// RemovalMark changes whenever Records may have lost an entry.
type RemovalMark struct {
	lastRemoval uint64
	recoverable int
}

// RemovalMark returns the current mark. It reads only the rows of deleted messages.
func (s *Store) RemovalMark() (mark RemovalMark, err error) {
	mark.lastRemoval = min(s.lastRemoval.Load(), s.j.View().Applied()) // lower until the rows have changed
	err = s.scanRecoverable([]byte("mG"), func([]byte, *msg) { mark.recoverable++ })
	return mark, err
}
