package mailstore

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"time"

	"posthouse/mailstore/log"
	"posthouse/mesh"
)

// DamagedMessage is a message in a folder that cannot be read.
type DamagedMessage struct {
	Mailbox mesh.MailboxID
	Folder  uint32 // see Mailbox.Numbered
	Info    Info   // without flags
	ref     log.Ref
}

// FindDamaged reads the messages whose structure or body is in a suspect log record, and returns those that are damaged.
// If id is zero it looks in all mailboxes, and so finds every holder of a shared body.
func (s *Store) FindDamaged(ctx context.Context, id mesh.MailboxID, isSuspect func(record uint64) bool) ([]DamagedMessage, error) {
	prefix := []byte("mM")
	if !id.IsZero() {
		prefix = append(prefix, id[:]...)
	}
	var suspects, damaged []DamagedMessage
	var bad error
	err := s.j.View().Scan(prefix, nil, func(k, v []byte) bool {
		var m msg
		if bad = m.parse(UID(binary.BigEndian.Uint32(k[22:])), v); bad == nil && (isSuspect(m.seq) || m.source != 0 && isSuspect(m.source)) {
			suspects = append(suspects, DamagedMessage{Mailbox: mesh.MailboxID(k[2:18]), Folder: binary.BigEndian.Uint32(k[18:]), ref: m.ref(),
				Info: Info{UID: m.uid, Size: m.size, Received: time.Unix(m.received, 0).UTC(), Record: m.seq}})
		}
		return bad == nil
	})
	if err = cmp.Or(err, bad); err != nil {
		return nil, err
	}
	for _, x := range suspects {
		if _, err := s.sumOf(x.ref); log.IsDamage(err) {
			damaged = append(damaged, x)
		} else if err != nil && !errors.Is(err, log.ErrGone) { // it was expunged meanwhile
			return nil, err
		}
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
	}
	return damaged, nil
}

// MatchesRecord compares text with the checksum in a damaged message's log record. isKnown is false if that is
// unreadable too, or covers header fields that are not served.
func (s *Store) MatchesRecord(x *DamagedMessage, text io.ReaderAt) (matches, isKnown bool) {
	var r deliverRecord
	rec, err := s.j.Record(x.ref)
	if err != nil || rec.Kind == log.KindDeliver && decode(rec.Meta, &r) != nil {
		return false, false
	}
	prefix := make([]byte, len(r.Prefix))
	if n, _ := text.ReadAt(prefix, 0); !bytes.Equal(prefix[:n], r.Prefix) {
		return false, true
	}
	if len(r.Cuts) > 0 {
		return false, false
	}
	matches, err = s.j.MatchesBody(*cmp.Or(r.Source, &x.ref), io.NewSectionReader(text, r.shift(), x.Info.Size-r.shift()))
	return matches, err == nil
}

// Reinstate adds a message that the folder has lost, with a body of its own and a new UID, regardless of the quota. Unless
// damaged is 0, the message atomically replaces the one with that UID and gets its flags; if that no longer exists, the
// error is ErrExpunged.
func (f *Folder) Reinstate(ctx context.Context, m AppendMessage, damaged UID) error {
	mb := f.mb
	p, err := f.prepareAppend(m)
	if err == nil {
		err = mb.s.j.Admit(ctx, p.quotaBytes())
	}
	if err == nil {
		err = f.lockLoaded()
	}
	if err != nil {
		return err
	}
	r := &p.record
	i, isFound := f.find(damaged)
	switch {
	case mb.s.IsLeaving(mb.id): // unlike commit, this admits the mailbox of a deleted user
		err = ErrNotHome
	case isFound:
		r.System, r.Keywords = f.msgs[i].flags&systemMask, f.keywords.keywordsOf(&f.msgs[i])
	case damaged != 0:
		err = ErrExpunged
	}
	if err == nil {
		r.UID, err = f.reserveUIDs(1)
	}
	if err != nil {
		mb.mu.Unlock()
		return err
	}
	r.ModSeq = f.reserveMod()
	res := &result{}
	entries := []log.Entry{{Kind: log.KindAppend, Meta: encode(r), Body: p.draft}}
	effects := []*recordEffect{{reserved: r.Size, folders: [2]*Folder{f}, result: res}}
	if isFound {
		es, as := f.expunge([]UID{damaged}, true, 0, nil)
		entries, effects = append(entries, es...), append(effects, as...)
	}
	if err = mb.write(context.WithoutCancel(ctx), entries, effects); err == nil && res.gone {
		return ErrNoFolder
	}
	return err
}

// SkipLostNumbers makes the UIDs, mod-sequences and folder IDs continue beyond any that lost log records can have
// assigned. The mailbox may be in use.
func (mb *Mailbox) SkipLostNumbers(ctx context.Context) error {
	mb.mu.Lock()
	p := Position{Counter: mb.counter}
	for _, f := range mb.sortedFolders() {
		p.Folders = append(p.Folders, f.position())
	}
	mb.mu.Unlock()
	_, err := mb.jumpCounters(ctx, &p)
	return err
}
