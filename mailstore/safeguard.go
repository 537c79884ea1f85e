package mailstore

import (
	"context"
	"encoding/binary"
	"slices"
	"time"

	"posthouse/mailstore/log"
	"posthouse/mesh"
)

// A replica safeguards each message that an untrusted office removes. The message gets a hidden row among the deleted ones,
// which this node dates, and which outlasts rounds, moves, a full disk and the replica. In place of a folder and a UID, its key has
// a mark, the last two bytes of the office's ID and the last five of the record's number, so the office cannot overwrite it.
const (
	safeguardMark = 0x40
	offeredMark   = 0x41             // of a row that Offer has made visible
	minDraftAge   = 10 * time.Minute // younger drafts are not safeguarded, because each save replaces one
)

// markOf returns the mark of a row's key or of a DeletedMessage.Key.
func markOf[K string | []byte](key K) byte { return key[len(key)-8] }

// keepRows returns the records that copy message rows to deleted ones of today. It returns none for the office 0.
func (s *Store) keepRows(m mesh.MailboxID, mark byte, office mesh.NodeID, keys ...[]byte) (entries []log.Entry) {
	if office == 0 {
		return nil
	}
	prefix := binary.BigEndian.AppendUint32(nil, s.today())
	prefix = binary.BigEndian.AppendUint16(append(prefix, mark), uint16(office))
	for part := range slices.Chunk(keys, perRecord) {
		r := expungeRecord{Version: recordVersion, Mailbox: m, Keep: part, KeepAs: prefix}
		entries = append(entries, log.Entry{Kind: log.KindExpunge, Meta: encode(&r)})
	}
	return entries
}

// applyKeep applies a record from keepRows.
func (mb *Mailbox) applyKeep(r *expungeRecord, b *batch) error {
	for _, source := range r.Keep {
		var m msg
		row, ok, err := mb.s.j.View().Get(source)
		if err != nil {
			return err
		}
		if !ok || m.parse(0, row) != nil {
			continue
		}

		key := slices.Concat(r.KeepAs, binary.BigEndian.AppendUint64(nil, m.seq)[3:])
		b.Put(append(deletedPrefix(mb.id), key...), row)
		if markOf(key) == offeredMark {
			mb.s.changed(mb.id, deletionEvent(key, m))
		}
	}
	return nil
}

func (mb *Mailbox) messageKeys(folder uint32, uids []UID) (keys [][]byte) {
	for _, uid := range uids {
		keys = append(keys, messageKey(mb.id, folder, uid))
	}
	return keys
}

// isNewDraft reports whether a message row is that of a draft below minDraftAge. It goes by the flags with which the message
// arrived, because a home can change the current ones.
func (s *Store) isNewDraft(key []byte) bool {
	var m msg
	row, ok, err := s.j.View().Get(key)
	if err != nil || !ok || m.parse(0, row) != nil || s.opt.Now().Sub(time.Unix(m.received, 0)).Abs() >= minDraftAge {
		return false
	}
	var r appendRecord
	rec, err := s.j.Record(m.ref())
	return err == nil && rec.Kind == log.KindAppend && decode(rec.Meta, &r) == nil && r.System&bitDraft != 0
}

// SafeguardAll safeguards the messages of a replica that is about to be removed. It does nothing for the office 0.
func (s *Store) SafeguardAll(ctx context.Context, m mesh.MailboxID, office mesh.NodeID) error {
	var keys [][]byte
	err := s.scanMessages(append([]byte("mM"), m[:]...), func(key []byte, _ *msg) { keys = append(keys, slices.Clone(key)) })
	entries := s.keepRows(m, safeguardMark, office, keys...)
	if err != nil || len(entries) == 0 {
		return err
	}
	return s.j.Append(entries...).Applied(ctx)
}

// Safeguarded returns the safeguarded messages that isWanted accepts, including expired ones and those of removed mailboxes.
func (s *Store) Safeguarded(isWanted func(*DeletedMessage) bool) (map[mesh.MailboxID][]DeletedMessage, error) {
	all, reader := map[mesh.MailboxID][]DeletedMessage{}, &Mailbox{s: s}
	return all, s.scanMessages([]byte("mG"), func(key []byte, m *msg) {
		if d := reader.deletedMessage(key, m); markOf(key) == safeguardMark && isWanted(&d) {
			all[mailboxOfRow(key)] = append(all[mailboxOfRow(key)], d)
		}
	})
}

// WasRemovedBy reports whether an office removed a safeguarded message. One office in 65,536 is mistaken for it.
func (d *DeletedMessage) WasRemovedBy(office mesh.NodeID) bool {
	return binary.BigEndian.Uint16([]byte(d.Key[5:])) == uint16(office)
}

// Offer makes safeguarded messages of a live mailbox recoverable, as if they had been deleted today.
func (mb *Mailbox) Offer(ctx context.Context, office mesh.NodeID, safeguarded []DeletedMessage) error {
	entries := mb.s.keepRows(mb.id, offeredMark, office, deletedKeys(mb.id, safeguarded)...)
	mb.mu.Lock()
	return mb.commit(ctx, entries, noEffects(len(entries)))
}

// Forget ends the safeguarding of messages.
func (s *Store) Forget(ctx context.Context, m mesh.MailboxID, safeguarded []DeletedMessage) error {
	return s.forgetRows(ctx, deletedKeys(m, safeguarded))
}

func deletedKeys(m mesh.MailboxID, deleted []DeletedMessage) (keys [][]byte) {
	for i := range deleted {
		keys = append(keys, append(deletedPrefix(m), deleted[i].Key...))
	}
	return keys
}
