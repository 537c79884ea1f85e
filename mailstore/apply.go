package mailstore

import (
	"fmt"
	"slices"

	"posthouse/mailstore/kv"
	"posthouse/mailstore/log"
	"posthouse/mesh"
)

// Apply implements journal.Engine: the only place where mailboxes change.
func (s *Store) Apply(rec log.Record, kb *kv.Batch, live bool) error {
	s.settle(rec.Seq)
	b := &batch{Batch: kb, seq: rec.Seq, isCompacted: rec.Compacted, isLive: live}
	if rec.Kind == log.KindExpunge || rec.Kind == log.KindFolder || rec.Kind == log.KindMailbox {
		s.lastRemoval.Store(rec.Seq)
	}
	switch rec.Kind {
	case log.KindDeliver:
		r, ok := rec.Decoded.(*deliverRecord)
		if !ok {
			r = new(deliverRecord)
			if err := decode(rec.Meta, r); err != nil {
				return err
			}
		}
		return s.applyDeliver(rec, r, b)
	case log.KindContent:
		return s.applyContent(rec, b)
	case log.KindAppend:
		return inMailbox(s, rec, b, func(mb *Mailbox, r *appendRecord, res *result, b *batch) error {
			return mb.applyAppend(rec.Ref, r, res, b)
		})
	case log.KindFlags:
		return inMailbox(s, rec, b, (*Mailbox).applyFlags)
	case log.KindExpunge:
		return inMailbox(s, rec, b, (*Mailbox).applyExpunge)
	case log.KindCopy:
		return inMailbox(s, rec, b, (*Mailbox).applyCopy)
	case log.KindFolder:
		return inMailbox(s, rec, b, (*Mailbox).applyFolder)
	case log.KindMailbox:
		var r mailboxRecord
		if err := decode(rec.Meta, &r); err != nil {
			return err
		}
		if r.Op == opRenew {
			s.epoch.Store(max(s.epoch.Load(), r.Epoch))
			b.Put(epochKey, epochRow(s.epoch.Load()))
			s.changed(mesh.MailboxID{}, Event{})
			return nil
		}
		return s.with(r.Mailbox, b, func(mb *Mailbox, res *result) error {
			if r.Op == opDelete {
				return mb.applyRemoved(b)
			}
			return mb.applyCreate(&r, res, b)
		})
	}
	return nil
}

// inMailbox decodes a record that concerns one mailbox and applies it with f.
func inMailbox[R any, P interface {
	*R
	record
	mailbox() mesh.MailboxID
}](s *Store, rec log.Record, b *batch, f func(*Mailbox, P, *result, *batch) error) error {
	r := P(new(R))
	if err := decode(rec.Meta, r); err != nil {
		return err
	}
	return s.with(r.mailbox(), b, func(mb *Mailbox, res *result) error { return f(mb, r, res, b) })
}

// with calls f with the mailbox locked, and writes the rows of the folders that f changed.
func (s *Store) with(id mesh.MailboxID, b *batch, f func(*Mailbox, *result) error) error {
	mb, err := s.touch(id)
	if err != nil {
		return err
	}
	mb.mu.Lock()
	defer mb.mu.Unlock()
	b.folders = b.folders[:0]
	if err := f(mb, mb.takePending(b.seq)); err != nil {
		return err
	}
	for _, f := range b.folders {
		f.touchedAt = b.seq
		s.signals.signal(f.watchers)
		if !f.removed {
			b.Put(folderKey(mb.id, f.id), f.row())
		}
	}
	s.signals.signal(mb.watchers)
	s.changed(id, Event{})
	if _, waits := s.refused.get(mb.id); waits {
		s.opt.FullChanged() // there may be space now
	}
	return nil
}

// loadedFolder returns a folder with its messages loaded, or nil if it no longer exists.
func (mb *Mailbox) loadedFolder(id uint32) (*Folder, error) {
	f := mb.folders[id]
	if f == nil {
		return nil, nil
	}
	f.used.Store(mb.s.tick.Add(1))
	return f, f.load()
}

// recordTarget returns the loaded folder and the UIDs that a record refers to. If the folder no longer exists, it
// returns nil and sets res.gone.
func (mb *Mailbox) recordTarget(id uint32, packed []byte, res *result) (f *Folder, uids []UID, err error) {
	if uids, err = unpackUIDs(packed); err != nil {
		return nil, nil, err
	}
	if f, err = mb.loadedFolder(id); err != nil {
		return nil, nil, err
	}
	res.gone = f == nil
	return f, uids, nil
}

func (mb *Mailbox) applyCreate(r *mailboxRecord, res *result, b *batch) error {
	if mb.exists {
		return nil
	}
	mb.exists, mb.base = true, r.Epoch
	for _, n := range r.Subscribe {
		mb.subscribed[n] = struct{}{}
	}
	mb.make(r.New, res, b)
	b.Put(boxKey(mb.id), mb.row())
	return nil
}

func (mb *Mailbox) applyAppend(ref log.Ref, r *appendRecord, res *result, b *batch) error {
	if r.Deleted != nil {
		mb.applyDeletedCopy(ref, r, b)
		return nil
	}
	f := mb.folders[r.Folder]
	if f == nil {
		res.gone = true
		return nil
	}
	if err := f.loadIfKeywordsOverflow(r.Keywords); err != nil {
		return err
	}
	m := msg{uid: r.UID, mod: r.ModSeq, created: r.ModSeq, size: r.Size, received: r.Time}
	f.addKeywords(r.Keywords)
	m.flags, m.excess = f.represent(r.System, r.Keywords, b)
	if r.Created != 0 {
		m.created = r.Created
	}
	m.setRef(ref)
	res.validity = f.validity()
	f.add(&m, b)
	return nil
}

func (mb *Mailbox) applyFlags(r *flagsRecord, res *result, b *batch) error {
	f, uids, err := mb.recordTarget(r.Folder, r.UIDs, res)
	if f == nil {
		return err
	}
	arg := r.System & systemMask
	if r.Op == FlagsRemove {
		arg |= f.keywords.known(r.Keywords)
	} else {
		arg |= f.addKeywords(r.Keywords)
	}
	f.applyFlags(r, uids, arg, res.flags, b)
	return nil
}

func (mb *Mailbox) applyExpunge(r *expungeRecord, res *result, b *batch) error {
	if len(r.Keep) > 0 {
		return mb.applyKeep(r, b)
	}
	for _, key := range r.Forget {
		b.Delete(append(deletedPrefix(mb.id), key...))
	}
	f, uids, err := mb.recordTarget(r.Folder, r.UIDs, res)
	if f == nil {
		return err
	}
	if !r.Force {
		uids = slices.DeleteFunc(uids, func(u UID) bool {
			i, ok := f.find(u)
			return !ok || f.msgs[i].flags&bitDeleted == 0
		})
	}
	if r.IsHeld {
		f.holdDeleted(uids, r.Day, b)
	} else if r.Day != 0 {
		if err := f.keepDeleted(uids, r.Day, b); err != nil {
			return err
		}
	}
	res.removed = append(res.removed, f.remove(uids, r.ModSeq, b)...)
	return nil
}

// advance raises the folder's ModSeq to mod.
func (f *Folder) advance(mod ModSeq) {
	f.mod = max(f.mod, mod)
	f.nextMod = max(f.nextMod, f.mod+1)
}

// count adds a message to the counters (by is 1) or subtracts it (by is -1).
func (f *Folder) count(m *msg, by int) {
	f.messages += uint32(by)
	f.size += int64(by) * m.size
	if m.flags&bitSeen == 0 {
		f.unseen += uint32(by)
	}
	if m.flags&bitDeleted != 0 {
		f.deleted += uint32(by)
	}
	f.countKeywords(m.flags, by)
	if by > 0 {
		f.noteExcess(m)
	}
}

// add adds a message, normally at the end, which needs no messages loaded. Only the repair of a
// replica adds one before the end.
func (f *Folder) add(m *msg, b *batch) {
	f.uidNext = max(f.uidNext, m.uid+1)
	f.nextUID = max(f.nextUID, f.uidNext)
	f.advance(m.mod)
	f.count(m, 1)
	f.byDate.add(dateEntry(m))
	f.byRecord.add(recordEntry(m))
	switch {
	case f.loaded:
		i, _ := f.find(m.uid)
		f.msgs = slices.Insert(f.msgs, i, *m)
		f.note(m)
	default:
		if len(f.addedUnindexed) == 0 {
			f.mb.s.grown = append(f.mb.s.grown, f)
		}
		f.addedUnindexed = append(f.addedUnindexed, *m)
		if f.loading != nil {
			f.addedWhileLoading = append(f.addedWhileLoading, *m)
		}
	}
	b.Put(messageKey(f.mb.id, f.id, m.uid), m.row())
	b.folder(f)
	if m.seq == b.seq { // otherwise it is a copy
		f.mb.s.stored(m.stored(f.mb.id))
	}
}

// note adds a change to f.recent.
func (f *Folder) note(m *msg) {
	if len(f.recent) > 256 && len(f.recent) > len(f.msgs)/4 {
		// Drop the older half, without splitting a ModSeq.
		half := len(f.recent) / 2
		f.base = f.recent[half-1].mod
		for half < len(f.recent) && f.recent[half].mod == f.base {
			half++
		}
		f.recent = append(f.recent[:0], f.recent[half:]...)
	}
	f.recent = append(f.recent, change{m.mod, m.uid})
}

// remove removes those of uids that exist and returns them. f is loaded.
func (f *Folder) remove(uids []UID, mod ModSeq, b *batch) (removed []UID) {
	f.advance(mod)
	b.folder(f)
	t := expunged{mod: mod}
	first := -1
	for _, u := range uids {
		i, ok := f.find(u)
		if !ok {
			continue
		}
		if first < 0 {
			first = i
		}
		m := &f.msgs[i]
		f.count(m, -1)
		t.add(u, m.created)
		removed = append(removed, u)
		b.Delete(messageKey(f.mb.id, f.id, u))
	}
	if len(removed) == 0 {
		return nil
	}
	f.byDate.remove(f, removed, dateEntry)
	f.byRecord.remove(f, removed, recordEntry)
	kept, k := f.msgs[:first], 0
	for _, m := range f.msgs[first:] {
		if k < len(removed) && m.uid == removed[k] {
			k++
			continue
		}
		kept = append(kept, m)
	}
	f.msgs = kept
	b.Put(tombKey(f.mb.id, f.id, mod), t.row())
	f.expungedRuns = append(f.expungedRuns, t)
	f.runs += len(t.runs)
	if f.runs > maxRuns {
		f.forget(b)
	}
	return removed
}

// forget drops the oldest expunges until at most three quarters of maxRuns remain.
func (f *Folder) forget(b *batch) {
	n := 0
	for n < len(f.expungedRuns) && f.runs > maxRuns*3/4 {
		f.runs -= len(f.expungedRuns[n].runs)
		mod := f.expungedRuns[n].mod
		f.forgottenUpTo = max(f.forgottenUpTo, mod)
		b.Delete(tombKey(f.mb.id, f.id, mod))
		n++
	}
	f.expungedRuns = append(f.expungedRuns[:0:0], f.expungedRuns[n:]...)
}

func (mb *Mailbox) applyCopy(r *copyRecord, res *result, b *batch) error {
	if len(r.Deleted) > 0 {
		return mb.applyRestore(r, res, b)
	}
	from, uids, err := mb.recordTarget(r.From, r.UIDs, res)
	if err != nil {
		return err
	}
	to := mb.folders[r.To]
	if from == nil || to == nil {
		res.gone = true
		return nil
	}
	arriving := keywordTable(from.keywords.words(from.usedKeywords()))
	for m := range from.each(uids) {
		if len(arriving) <= MaxKeywords { // more would only slow the search
			arriving = arriving.with(m.excess.words())
		}
	}
	from.pending++ // stays loaded while the mailbox is unlocked
	err = to.loadIfKeywordsOverflow(arriving)
	if from.pending--; err != nil {
		return err
	}
	res.validity = to.validity()
	var copied []UID
	for n, u := range uids {
		i, ok := from.find(u)
		if !ok {
			continue
		}
		m := from.msgs[i]
		if to != from {
			words := from.keywords.keywordsOf(&m)
			to.addKeywords(words)
			m.flags, m.excess = to.represent(m.flags, words, b)
		}
		m.uid, m.mod, m.created = r.First+UID(n), r.ToModSeq, r.ToModSeq
		to.add(&m, b)
		copied = append(copied, u)
		res.source = append(res.source, u)
		res.dest = append(res.dest, m.uid)
	}
	// The reserved UIDs are used up, even those of messages that no longer exist.
	to.uidNext = max(to.uidNext, r.First+UID(len(uids)))
	to.nextUID = max(to.nextUID, to.uidNext)
	to.advance(r.ToModSeq)
	b.folder(to)
	if r.Move {
		from.remove(copied, r.FromModSeq, b)
	}
	return nil
}

// make adds folders.
func (mb *Mailbox) make(nf []newFolder, res *result, b *batch) {
	mb.reshapes++ // every record that changes folders or subscriptions passes through here
	for _, n := range nf {
		mb.counter = max(mb.counter, n.ID)
		if b.isCompacted && mb.names[n.Name] != nil && mb.folders[n.ID] == nil { // Redact has not reached both records yet
			n.Name = fmt.Sprintf("%s (%d)", n.Name, n.ID)
		}
		if mb.names[n.Name] != nil {
			continue
		}
		f := &Folder{mb: mb, id: n.ID, name: n.Name, use: n.Use, uidNext: 1, nextUID: 1, mod: 1, nextMod: 2}
		if r := res.made; r != nil && r.id == n.ID {
			f.nextUID, f.nextMod = r.next, r.mod
		}
		mb.put(f)
		b.folder(f)
	}
}

func (mb *Mailbox) applyFolder(r *folderRecord, res *result, b *batch) error {
	mb.make(r.New, res, b)
	switch r.Op {
	case opDelete:
		f, err := mb.loadedFolder(r.Folder)
		if f == nil || err != nil {
			return err
		}
		mb.drop(f, b)
	case opRename:
		var moved []*Folder
		for n, f := range mb.names {
			if n == r.From || len(n) > len(r.From) && n[:len(r.From)+1] == r.From+"/" {
				moved = append(moved, f)
			}
		}
		slices.SortFunc(moved, func(a, b *Folder) int { return int(a.id) - int(b.id) })
		isTaken := func(f *Folder) bool { return mb.names[r.Name+f.name[len(r.From):]] != nil }
		if b.isCompacted && slices.ContainsFunc(moved, isTaken) { // as in make
			moved = nil
		}
		for _, f := range moved {
			delete(mb.names, f.name)
		}
		for _, f := range moved {
			f.name = r.Name + f.name[len(r.From):]
			mb.names[f.name] = f
			b.folder(f)
		}
	case opShape:
		if err := mb.applyShape(r, b); err != nil {
			return err
		}
	case opSubscribe:
		mb.subscribed[r.Name] = struct{}{}
	case opUnsubscribe:
		delete(mb.subscribed, r.Name)
	}
	b.Put(boxKey(mb.id), mb.row())
	return nil
}
