package mailstore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
)

// A mailbox that is copied to another node takes its recoverable deleted messages along. They keep
// their keys, and therefore their folder and the day on which they expire.

// CopiedDeleted is a deleted message that SyncDeleted reported as missing.
type CopiedDeleted struct {
	Key       []byte // DeletedMessage.Key at the source
	Flags     []Flag // only system flags are stored
	Received  time.Time
	Draft     *log.Draft
	Structure *mime.Structure
}

// SyncDeleted compares the copy's deleted messages with those at the source, which are given by
// their DeletedMessage.Key. It forgets the messages that the source no longer has, and returns the
// indexes of the keys that are missing here.
func (in *Incoming) SyncDeleted(ctx context.Context, keys [][]byte) (missing []int, err error) {
	mb := in.mb
	prefix := deletedPrefix(mb.id)
	wanted := map[string]bool{}
	for _, key := range keys {
		if len(prefix)+len(key) != deletedKeySize {
			return nil, errState
		}
		wanted[string(key)] = markOf(key) != safeguardMark
	}
	var stale [][]byte
	err = mb.s.j.View().Scan(prefix, nil, func(k, _ []byte) bool {
		key := k[len(prefix):]
		if !wanted[string(key)] && markOf(key) != safeguardMark {
			stale = append(stale, slices.Clone(key))
		}
		delete(wanted, string(key))
		return true
	})
	if err != nil {
		return nil, err
	}
	for part := range slices.Chunk(stale, perRecord) {
		r := expungeRecord{Version: recordVersion, Mailbox: mb.id, Forget: part}
		if err := mb.s.j.Append(log.Entry{Kind: log.KindExpunge, Meta: encode(&r)}).Applied(ctx); err != nil {
			return nil, err
		}
	}
	for i, key := range keys {
		if wanted[string(key)] {
			missing = append(missing, i)
		}
	}
	return missing, nil
}

// AddDeleted stores deleted messages, so that they can be restored at this node. It takes ownership
// of the drafts.
func (in *Incoming) AddDeleted(ctx context.Context, messages []CopiedDeleted) error {
	mb := in.mb
	var entries []log.Entry
	size := int64(0)
	for _, m := range messages {
		if len(deletedPrefix(mb.id))+len(m.Key) != deletedKeySize {
			return errState
		}
		system, _, err := splitFlags(m.Flags)
		if err != nil {
			return err
		}
		structure, err := m.Structure.MarshalBinary()
		if err != nil {
			return fmt.Errorf("structure of a deleted message: %w", err)
		}
		size += m.Draft.Size() + 1024
		entries = append(entries, log.Entry{Kind: log.KindAppend, Body: m.Draft, Meta: encode(&appendRecord{
			Version: recordVersion, Mailbox: mb.id, Deleted: m.Key, System: system, Size: m.Draft.Size(), Time: m.Received.Unix(),
			Structure: structure,
		})})
		entries = append(entries, mb.s.keepRows(mb.id, safeguardMark, in.untrusted, append(deletedPrefix(mb.id), m.Key...))...)
	}
	if err := mb.s.j.Admit(ctx, size); err != nil {
		return err
	}
	return mb.s.j.Append(entries...).Applied(ctx)
}

// applyDeletedCopy applies a record that AddDeleted wrote.
func (mb *Mailbox) applyDeletedCopy(ref log.Ref, r *appendRecord, b *batch) {
	key := append(deletedPrefix(mb.id), r.Deleted...)
	if !mb.exists || len(key) != deletedKeySize || markOf(key) == safeguardMark {
		return
	}
	m := msg{flags: r.System & systemMask, size: r.Size, received: r.Time}
	m.setRef(ref)
	b.Put(key, m.row())
	mb.s.stored(m.stored(mb.id))
	mb.s.changed(mb.id, deletionEvent(r.Deleted, m))
}

// adoptedKey returns the key under which AdoptDeleted stores a message. It sets the highest bit of the
// folder ID, because a mailbox that was created again reuses its folder IDs and UIDs.
func adoptedKey(key []byte) []byte {
	key = slices.Clone(key)
	key[4] |= 0x80
	return key
}

// HasDeleted reports whether the mailbox has a deleted message from one of its backups.
func (mb *Mailbox) HasDeleted(d *DeletedMessage) (bool, error) {
	for _, key := range [][]byte{[]byte(d.Key), adoptedKey([]byte(d.Key))} {
		var m msg
		v, ok, err := mb.s.j.View().Get(append(deletedPrefix(mb.id), key...))
		if err != nil {
			return false, err
		}
		if ok && m.parse(d.Info.UID, v) == nil && m.size == d.Info.Size && m.received == d.Info.Received.Unix() {
			return true, nil
		}
	}
	return false, nil
}

// AdoptDeleted stores deleted messages from a backup of the mailbox. They expire on their original
// day but no longer name a folder. It takes ownership of the drafts.
func (mb *Mailbox) AdoptDeleted(ctx context.Context, messages []CopiedDeleted) error {
	messages = slices.Clone(messages)
	for i, m := range messages {
		if len(deletedPrefix(mb.id))+len(m.Key) != deletedKeySize {
			return errState
		}
		messages[i].Key = adoptedKey(m.Key)
	}
	return (&Incoming{mb: mb}).AddDeleted(ctx, messages)
}
