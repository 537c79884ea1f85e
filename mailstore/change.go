package mailstore

import (
	"context"
	"fmt"
	"slices"

	"posthouse/mailstore/log"
	"posthouse/mesh/panics"
)

// This file has the changes that sessions make. Each call checks the state under the mailbox's lock, reserves what it
// needs, writes its records and waits until they are applied. Apply decides the outcome: it skips a message that was
// expunged meanwhile.

// writer is commit or write.
type writer func(ctx context.Context, entries []log.Entry, acts []*recordEffect) error

// commit is write for sessions. It returns ErrNotHome if the mailbox is held, or has moved since mayChange.
func (mb *Mailbox) commit(ctx context.Context, entries []log.Entry, acts []*recordEffect) error {
	if mb.s.Held(mb.id) || mb.s.livesElsewhere(mb.id) {
		mb.mu.Unlock()
		for _, a := range acts {
			if a.shape {
				<-mb.folderLock
			}
		}
		return ErrNotHome
	}
	return mb.write(ctx, entries, acts)
}

// write writes the entries and waits until they are applied. It is called with mb.mu held, and releases it.
func (mb *Mailbox) write(ctx context.Context, entries []log.Entry, acts []*recordEffect) error {
	defer panics.Abort()
	t := mb.s.j.Append(entries...)
	mb.lastChange = t
	for i, a := range acts {
		mb.addPending(t.First()+uint64(i), a)
	}
	mb.mu.Unlock()
	err := t.Applied(ctx)
	if err != nil {
		mb.s.undoIfRefused(ctx, t, func() {
			mb.mu.Lock()
			defer mb.mu.Unlock()
			for i, a := range acts {
				mb.undoRecord(t.First()+uint64(i), a)
			}
		})
	}
	return err
}

// reserveUIDs reserves n UIDs. mb.mu is held.
func (f *Folder) reserveUIDs(n int) (first UID, err error) {
	if uint64(f.nextUID)+uint64(n) >= 1<<32-1 {
		return 0, ErrTooMany
	}
	first = f.nextUID
	f.nextUID += UID(n)
	return first, nil
}

func (f *Folder) reserveMod() ModSeq { f.nextMod++; return f.nextMod - 1 }

// Append atomically adds messages from a client, and returns their UIDs once they are on disk and visible.
func (f *Folder) Append(ctx context.Context, msgs []AppendMessage) (uidValidity uint32, uids []UID, err error) {
	return f.append(ctx, msgs, nil)
}

// Replace atomically adds a message and permanently removes an older version of it, which need not exist.
func (f *Folder) Replace(ctx context.Context, old UID, m AppendMessage) (uidValidity uint32, uid UID, err error) {
	was, err := f.Infos([]UID{old})
	if err != nil {
		return 0, 0, err
	}
	uidValidity, uids, err := f.append(ctx, []AppendMessage{m}, was)
	if err != nil {
		return 0, 0, err
	}
	return uidValidity, uids[0], nil
}

// preparedAppend is a message and its record, which still lacks the UID and the ModSeq.
type preparedAppend struct {
	record       appendRecord
	draft        *log.Draft
	allowsExcess bool
}

func (p *preparedAppend) quotaBytes() int64 { return p.record.Size + int64(len(p.record.Structure)) }

func (f *Folder) prepareAppend(m AppendMessage) (preparedAppend, error) {
	sys, words, err := splitFlags(m.Flags)
	if err != nil {
		return preparedAppend{}, err
	}
	structure, err := m.Structure.MarshalBinary()
	if err != nil {
		return preparedAppend{}, fmt.Errorf("structure of a message to append: %w", err)
	}
	if m.Received.IsZero() {
		m.Received = f.mb.s.opt.Now()
	}
	return preparedAppend{draft: m.Draft, allowsExcess: m.AllowsExcess, record: appendRecord{
		Version: recordVersion, Mailbox: f.mb.id, Folder: f.id,
		System: sys, Keywords: words, Size: m.Draft.Size(), Time: m.Received.Unix(), Structure: structure,
	}}, nil
}

// append atomically adds msgs and removes old.
func (f *Folder) append(ctx context.Context, msgs []AppendMessage, old []Info) (uidValidity uint32, uids []UID, err error) {
	prepared := make([]preparedAppend, len(msgs))
	for i, m := range msgs {
		if prepared[i], err = f.prepareAppend(m); err != nil {
			return 0, nil, err
		}
	}
	return f.appendPrepared(ctx, prepared, old)
}

func (f *Folder) appendPrepared(ctx context.Context, msgs []preparedAppend, old []Info) (uidValidity uint32, uids []UID, err error) {
	size, quota := int64(0), f.mb.Quota()
	var freed int64
	for _, m := range old {
		freed += m.Size
	}
	var words keywordTable
	allowsExcess := !slices.ContainsFunc(msgs, func(m preparedAppend) bool { return !m.allowsExcess })
	for i := range msgs {
		if len(words) <= MaxKeywords { // more would only slow the search in words
			words = words.with(msgs[i].record.Keywords)
		}
		if len(msgs[i].record.Keywords) > MaxKeywords || len(words) > MaxKeywords && !allowsExcess {
			return 0, nil, ErrTooMany
		}
		size += msgs[i].quotaBytes()
	}
	if err := f.mb.mayChange(ctx); err != nil {
		return 0, nil, err
	}
	if err := f.mb.s.j.Admit(ctx, size); err != nil {
		return 0, nil, err
	}
	if err := f.lockForKeywords(words); err != nil {
		return 0, nil, err
	}
	if !f.mb.room(size-freed, quota) {
		f.mb.mu.Unlock()
		return 0, nil, ErrQuota
	}
	if err := f.checkKeywords(words); err != nil && !allowsExcess {
		f.mb.mu.Unlock()
		return 0, nil, err
	}
	first, err := f.reserveUIDs(len(msgs))
	if err != nil || len(msgs) == 0 {
		uidValidity = f.validity()
		f.mb.mu.Unlock()
		return uidValidity, nil, err
	}
	res := &result{}
	entries := make([]log.Entry, len(msgs))
	acts := make([]*recordEffect, len(msgs))
	uids = make([]UID, len(msgs))
	for i := range msgs {
		r := &msgs[i].record
		r.UID, r.ModSeq = first+UID(i), f.reserveMod()
		uids[i] = r.UID
		entries[i] = log.Entry{Kind: log.KindAppend, Meta: encode(r), Body: msgs[i].draft}
		acts[i] = &recordEffect{reserved: r.Size, folders: [2]*Folder{f}, result: res}
	}
	if len(old) > 0 {
		es, as := f.expunge(uidsOf(old), true, 0, res)
		entries, acts = append(entries, es...), append(acts, as...)
	}
	if err := f.mb.commit(ctx, entries, acts); err != nil {
		return 0, nil, fmt.Errorf("append to %s: %w", f.mb.id, err)
	}
	if res.gone {
		return 0, nil, ErrNoFolder
	}
	return res.validity, uids, nil
}

func uidsOf(infos []Info) []UID {
	uids := make([]UID, len(infos))
	for i := range infos {
		uids[i] = infos[i].UID
	}
	return uids
}

// Expunge removes those of uids that have \Deleted, and returns them. nil means all messages in the folder.
func (f *Folder) Expunge(ctx context.Context, uids []UID) ([]UID, error) {
	return f.expungeUIDs(ctx, uids, false)
}

// Remove removes messages regardless of their flags, and returns the UIDs of those that existed.
func (f *Folder) Remove(ctx context.Context, uids []UID) ([]UID, error) {
	if len(uids) == 0 {
		return nil, nil
	}
	return f.expungeUIDs(ctx, uids, true)
}

func (f *Folder) expungeUIDs(ctx context.Context, uids []UID, force bool) ([]UID, error) {
	if err := f.mb.mayChange(ctx); err != nil {
		return nil, err
	}
	if err := f.mb.s.j.AdmitRemoval(ctx, 256); err != nil {
		return nil, err
	}
	uids = sortedUnique(uids)
	if err := f.lockLoaded(); err != nil {
		return nil, err
	}
	var out []UID
	if uids == nil {
		for i := range f.msgs {
			if f.msgs[i].flags&bitDeleted != 0 {
				out = append(out, f.msgs[i].uid)
			}
		}
	} else {
		for _, u := range uids {
			if i, ok := f.find(u); ok && (force || f.msgs[i].flags&bitDeleted != 0) {
				out = append(out, u)
			}
		}
	}
	if len(out) == 0 {
		f.mb.mu.Unlock()
		return nil, nil
	}
	res := &result{}
	entries, acts := f.expunge(out, force, f.mb.s.today(), res)
	if err := f.mb.commit(ctx, entries, acts); err != nil {
		return nil, fmt.Errorf("expunge in %s: %w", f.mb.id, err)
	}
	if res.gone {
		return nil, ErrNoFolder
	}
	return res.removed, nil
}

// expunge returns the records that remove uids, which stay recoverable unless day is 0. mb.mu is held.
func (f *Folder) expunge(uids []UID, force bool, day uint32, res *result) (entries []log.Entry, acts []*recordEffect) {
	isHeld := day != 0 && f.mb.s.isHeld(f.mb.id)
	for part := range slices.Chunk(uids, perRecord) {
		entries = append(entries, log.Entry{Kind: log.KindExpunge, Meta: encode(&expungeRecord{
			Version: recordVersion, Mailbox: f.mb.id, Folder: f.id, ModSeq: f.reserveMod(), UIDs: packUIDs(part), Force: force, Day: day,
			IsHeld: isHeld,
		})})
		acts = append(acts, &recordEffect{folders: [2]*Folder{f}, result: res})
	}
	return entries, acts
}

// Copy atomically copies messages, with their flags and internal dates, to a folder of the same mailbox. It skips
// messages that no longer exist.
//
// A copy may exceed the quota, because many mail clients delete by copying to Trash, and users must be able to empty a
// full mailbox. Copies share their bodies on disk but count in full, so new mail is still refused until there is space.
func (f *Folder) Copy(ctx context.Context, uids []UID, to string) (CopyResult, error) {
	return f.transfer(ctx, uids, to, false)
}

// Move is Copy and removal in one record (RFC 6851).
func (f *Folder) Move(ctx context.Context, uids []UID, to string) (CopyResult, error) {
	return f.transfer(ctx, uids, to, true)
}

func (f *Folder) transfer(ctx context.Context, uids []UID, to string, move bool) (CopyResult, error) {
	dest, err := f.mb.Folder(to)
	if err != nil {
		return CopyResult{}, err
	}
	if err := f.mb.mayChange(ctx); err != nil {
		return CopyResult{}, err
	}
	if err := f.mb.s.j.AdmitRemoval(ctx, 256); err != nil {
		return CopyResult{}, err
	}
	uids = sortedUnique(uids)
	if err := f.lockLoaded(); err != nil {
		return CopyResult{}, err
	}
	if dest.removed {
		f.mb.mu.Unlock()
		return CopyResult{}, ErrNoFolder
	}
	var there []UID
	for _, u := range uids {
		if _, ok := f.find(u); ok {
			there = append(there, u)
		}
	}
	if len(there) == 0 {
		v := dest.validity()
		f.mb.mu.Unlock()
		return CopyResult{UIDValidity: v}, nil
	}
	if uint64(dest.nextUID)+uint64(len(there)) >= 1<<32-1 {
		f.mb.mu.Unlock()
		return CopyResult{}, ErrTooMany
	}
	res := &result{}
	entries, acts := f.copy(there, &target{id: dest.id, folder: dest, next: dest.nextUID, mod: dest.nextMod}, move, res)
	if err := f.mb.commit(ctx, entries, acts); err != nil {
		return CopyResult{}, fmt.Errorf("copy in %s: %w", f.mb.id, err)
	}
	if res.gone {
		return CopyResult{}, ErrNoFolder
	}
	return CopyResult{UIDValidity: res.validity, Source: res.source, Dest: res.dest}, nil
}

// target is the destination of a copy: an existing folder, or one that an earlier record creates.
type target struct {
	id     uint32
	folder *Folder // nil: not created yet
	next   UID
	mod    ModSeq
}

// copy returns the records that copy or move uids, and advances the reservations in dest. mb.mu is held.
func (f *Folder) copy(uids []UID, dest *target, move bool, res *result) (entries []log.Entry, acts []*recordEffect) {
	for part := range slices.Chunk(uids, perRecord) {
		r := copyRecord{
			Version: recordVersion, Mailbox: f.mb.id, From: f.id, To: dest.id,
			First: dest.next, ToModSeq: dest.mod, UIDs: packUIDs(part), Move: move,
		}
		dest.next += UID(len(part))
		dest.mod++
		if dest.folder != nil {
			dest.folder.nextUID, dest.folder.nextMod = dest.next, dest.mod
		}
		if move {
			r.FromModSeq = f.reserveMod()
			if dest.folder == f {
				dest.mod = f.nextMod
			}
		}
		entries = append(entries, log.Entry{Kind: log.KindCopy, Meta: encode(&r)})
		acts = append(acts, &recordEffect{folders: [2]*Folder{f, dest.folder}, result: res})
	}
	return entries, acts
}
