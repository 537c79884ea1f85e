package mailstore

import (
	"context"
	"encoding/binary"
	"slices"
	"time"

	"posthouse/mesh"
)

// In a mailbox of Options.Held, a deleted message outlasts its recovery period until ReleaseExpired gives it up. Users cannot
// see or recover it meanwhile.

func (s *Store) isHeld(m mesh.MailboxID) bool {
	_, isHeld := s.opt.Held()[m]
	return isHeld
}

// scanHeld calls visit for the rows of a mailbox's deleted messages that were recoverable at the start of its hold, or later.
func (s *Store) scanHeld(m mesh.MailboxID, since time.Time, visit func(key []byte, m *msg)) error {
	first := since.Unix()/secondsPerDay - int64(s.opt.KeepDeleted)
	return s.scanMessages(deletedPrefix(m), func(key []byte, deleted *msg) {
		if int64(deletedDay(key)) >= first {
			visit(key, deleted)
		}
	})
}

// holdDeleted makes the messages that a record deletes recoverable, and removes no expired ones.
func (f *Folder) holdDeleted(uids []UID, day uint32, b *batch) {
	for _, u := range uids {
		if i, ok := f.find(u); ok {
			b.Put(deletedKey(f.mb.id, day, f.id, u), f.msgs[i].row())
			f.mb.s.changed(f.mb.id, Event{isDeletion: true, day: day, folder: f.id, msg: f.msgs[i]})
		}
	}
}

// Retained returns the result of Deleted, followed by the expired messages that a hold keeps. Such a
// message cannot be read if it was compacted before this store knew of the hold.
func (mb *Mailbox) Retained() ([]DeletedMessage, error) {
	all, err := mb.Deleted()
	since, isHeld := mb.s.opt.Held()[mb.id]
	if err != nil || !isHeld {
		return all, err
	}

	names := map[uint32]string{}
	mb.mu.Lock()
	for id, f := range mb.folders {
		names[id] = f.name
	}
	mb.mu.Unlock()

	first := mb.s.oldestDeleted()
	err = mb.s.scanHeld(mb.id, since, func(key []byte, m *msg) {
		if deletedDay(key) < first && markOf(key) != safeguardMark {
			d := mb.deletedMessage(key, m)
			d.Folder = names[binary.BigEndian.Uint32(key[22:])]
			all = append(all, d)
		}
	})
	return all, err
}

// IsExpired reports whether the message's recovery period has ended.
func (d *DeletedMessage) IsExpired() bool {
	return d.Day.Unix()/secondsPerDay < int64(d.mb.s.oldestDeleted())
}

// ReleaseExpired gives up the expired messages of a held mailbox that Options.MayErase accepts.
func (s *Store) ReleaseExpired(ctx context.Context, m mesh.MailboxID) error {
	first := s.oldestKept()
	var keys [][]byte
	err := s.scanMessages(deletedPrefix(m), func(key []byte, deleted *msg) {
		if deletedDay(key) < first && s.opt.MayErase(m, deleted.seq) {
			keys = append(keys, slices.Clone(key))
		}
	})
	if err != nil {
		return err
	}
	return s.forgetRows(ctx, keys)
}
