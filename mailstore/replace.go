package mailstore

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"posthouse/mailstore/journal"
	"posthouse/mailstore/log"
	"posthouse/transport"
)

// ErrAlreadyRead means that ReplaceUnread found a copy that is marked as read or answered.
var ErrAlreadyRead = errors.New("message was already read")

// foundCopy is a message in a folder, or a recoverable deleted one.
type foundCopy struct {
	msg
	folder     *Folder // nil for a deleted message
	isInTrash  bool    // or deleted, or flagged as deleted
	deletedKey []byte
}

// ReplaceUnread permanently removes all copies of a message, including recoverable deleted ones, and
// adds a notice, in one atomic change. The message is any that was received at or after since and for
// which match is true. It changes nothing and returns ErrAlreadyRead if a copy has been read, or
// ErrExpunged if there is none. No change that a session has begun is overtaken, and deliveries that
// were started before the call are included.
//
// newNotice is called at most once, with an unread copy; ReplaceUnread takes ownership of the draft.
// The notice gets the folder and internal date of that copy, and may exceed the quota.
func (mb *Mailbox) ReplaceUnread(ctx context.Context, since time.Time, match func(*Message) (bool, error),
	newNotice func(*Message) (AppendMessage, error)) error {
	var notice AppendMessage
	matches := map[uint64]*Message{} // by record; nil if it does not match
	for ctx.Err() == nil {
		if err := mb.mayChange(ctx); err != nil {
			return err
		}
		seen, err := mb.waitForChanges(ctx)
		if err != nil {
			return err
		}
		copies, err := mb.findCopies(since, match, matches)
		if err != nil {
			return err
		}
		isRead := slices.ContainsFunc(copies, func(c foundCopy) bool { return c.flags&(bitSeen|bitAnswered) != 0 })
		if len(copies) > 0 && !isRead && notice.Draft == nil {
			if notice, err = newNotice(matches[copies[0].seq]); err != nil {
				return err
			}
			defer notice.Draft.Discard()
			if err := mb.s.j.Admit(ctx, notice.Draft.Size()); err != nil {
				return err
			}
		}
		mb.mu.Lock()
		isCurrent := mb.lastChange == seen
		if isCurrent && len(copies) > 0 && !isRead {
			return mb.replaceCopies(context.WithoutCancel(ctx), copies, notice)
		}
		mb.mu.Unlock()
		switch {
		case isRead:
			return ErrAlreadyRead
		case isCurrent:
			return ErrExpunged
		}
	}
	return context.Cause(ctx)
}

// waitForChanges waits until the changes and deliveries that have begun are visible, and returns
// the value of mb.lastChange that this covers.
func (mb *Mailbox) waitForChanges(ctx context.Context) (*journal.Ticket, error) {
	mb.mu.Lock()
	change, delivery := mb.lastChange, mb.lastDelivery
	mb.mu.Unlock()
	for _, t := range []*journal.Ticket{change, delivery} {
		if t == nil {
			continue
		}
		if err := t.Applied(ctx); err != nil && !errors.Is(err, transport.ErrNoSpace) { // a refused record changes nothing
			return nil, err
		}
	}
	return change, nil
}

// findCopies returns the matching messages, those in Trash last. It reads only records that are not in matches.
func (mb *Mailbox) findCopies(since time.Time, match func(*Message) (bool, error), matches map[uint64]*Message) ([]foundCopy, error) {
	recent, err := mb.receivedSince(since.Unix())
	if err != nil {
		return nil, err
	}
	var kept, trashed []foundCopy
	for _, c := range recent {
		if _, isKnown := matches[c.seq]; !isKnown {
			m, err := mb.s.content(c.ref())
			isMatch := false
			if err == nil {
				m.Info = Info{Size: c.size, Received: time.Unix(c.received, 0).UTC(), Record: c.seq}
				isMatch, err = match(m)
			}
			if err != nil {
				return nil, fmt.Errorf("read message %d of %s: %w", c.uid, mb.id, err)
			}
			if matches[c.seq] = nil; isMatch {
				matches[c.seq] = m
			}
		}
		switch {
		case matches[c.seq] == nil:
		case c.isInTrash:
			trashed = append(trashed, c)
		default:
			kept = append(kept, c)
		}
	}
	return append(kept, trashed...), nil
}

// receivedSince lists the messages of all folders, and then the recoverable deleted ones.
func (mb *Mailbox) receivedSince(since int64) (recent []foundCopy, err error) {
	mb.mu.Lock()
	folders := slices.SortedFunc(maps.Values(mb.folders), func(a, b *Folder) int { return cmp.Compare(a.id, b.id) })
	mb.mu.Unlock()
	for _, f := range folders {
		if err := f.lockLoaded(); errors.Is(err, ErrNoFolder) {
			continue
		} else if err != nil {
			return nil, err
		}
		for i := range f.msgs {
			if m := &f.msgs[i]; m.received >= since {
				recent = append(recent, foundCopy{msg: *m, folder: f, isInTrash: f.use == Trash || m.flags&bitDeleted != 0})
			}
		}
		mb.mu.Unlock()
	}
	mb.s.erased.RLock()
	firstDay := mb.s.oldestDeleted()
	mb.s.erased.RUnlock()
	prefix := deletedPrefix(mb.id)
	var invalid error
	err = mb.s.j.View().Scan(prefix, deletedKey(mb.id, firstDay, 0, 0), func(k, v []byte) bool {
		var m msg
		invalid = m.parse(UID(binary.BigEndian.Uint32(k[deletedKeySize-4:])), v)
		if invalid == nil && m.received >= since && markOf(k) != safeguardMark {
			recent = append(recent, foundCopy{msg: m, isInTrash: true, deletedKey: slices.Clone(k[len(prefix):])})
		}
		return invalid == nil
	})
	return recent, errors.Join(err, invalid)
}

// replaceCopies writes the records of ReplaceUnread. mb.mu is held at the call and free at the return.
func (mb *Mailbox) replaceCopies(ctx context.Context, copies []foundCopy, notice AppendMessage) error {
	into := copies[0].folder
	if into == nil {
		into, _ = mb.placed(Place{Use: Trash})
	}
	structure, err := notice.Structure.MarshalBinary()
	var uid UID
	if into == nil {
		err = ErrNoMailbox
	} else if err == nil {
		uid, err = into.reserveUIDs(1)
	}
	if err != nil {
		mb.mu.Unlock()
		return fmt.Errorf("add notice to %s: %w", mb.id, err)
	}
	entries := []log.Entry{{Kind: log.KindAppend, Body: notice.Draft, Meta: encode(&appendRecord{
		Version: recordVersion, Mailbox: mb.id, Folder: into.id, UID: uid, ModSeq: into.reserveMod(), Size: notice.Draft.Size(),
		Time: copies[0].received, Structure: structure,
	})}}
	acts := []*recordEffect{{reserved: notice.Draft.Size(), folders: [2]*Folder{into}}}
	for _, c := range copies {
		if c.folder != nil {
			es, as := c.folder.expunge([]UID{c.uid}, true, 0, nil)
			entries, acts = append(entries, es...), append(acts, as...)
			continue
		}
		forget := &expungeRecord{Version: recordVersion, Mailbox: mb.id, Forget: [][]byte{c.deletedKey}}
		entries, acts = append(entries, log.Entry{Kind: log.KindExpunge, Meta: encode(forget)}), append(acts, &recordEffect{})
	}
	return mb.commit(ctx, entries, acts)
}
