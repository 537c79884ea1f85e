package mailstore

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"

	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/transport"
)

// Update applies a Delta to a replica. It adds before it removes, adds each folder's messages in UID
// order, and writes a delivery ID together with its message, so the replica is usable wherever the
// update stops. Nothing else may change the mailbox meanwhile. It is not safe for concurrent use.
type Update struct {
	// Missing has the indexes of the delta's messages whose bytes are needed, in ascending order.
	Missing []int
	// Repaired counts the messages that differed from what the replica's position promised.
	Repaired int
	// Untrusted, if the caller sets it, is the office whose removals are safeguarded.
	Untrusted mesh.NodeID

	mb     *Mailbox
	d      *Delta
	since  *Position
	pinned []*Folder

	present map[int]log.Ref // messages that the replica has in the right place, by index
	sources map[int]source  // messages that it has in another place, by index
	next    int             // the first message that is neither written nor in entries

	bodies *SharedBodies
	shared map[int]*sharedBody // messages that get their bytes from bodies, by index

	entries   []log.Entry
	removed   [][]byte // the keys of the messages that entries remove
	size      int64    // of the bodies in entries, and of the structures of shared ones
	delivered map[transport.MessageID]bool
}

// source is where a replica has the bytes of a message.
type source struct {
	folder     uint32
	uid        UID
	deletedKey []byte // instead of folder and uid
}

const (
	// An update writes once it has collected this much.
	updateEntries = 256
	updateBytes   = 4 << 20
	// maxPeerModSeq leaves room for the jumps of later takeovers.
	maxPeerModSeq = 1 << 60
)

// BeginUpdate creates the replica if necessary, gives it the delta's new folders, and determines which
// messages it lacks. since is the replica's position. The caller must call Close.
func (s *Store) BeginUpdate(ctx context.Context, id mesh.MailboxID, since *Position, d *Delta) (_ *Update, err error) {
	if err := cmp.Or(d.check(), s.loadEpoch()); err != nil {
		return nil, err
	}
	mb, err := s.resident(id)
	if err != nil {
		return nil, err
	}
	if !mb.isPresent() {
		if since.Counter != 0 {
			return nil, ErrNoMailbox
		}
		r := mailboxRecord{Version: recordVersion, Op: opCreate, Mailbox: id, New: []newFolder{{ID: inboxID, Name: inbox}},
			Epoch: d.Epoch - s.epoch.Load()}
		if err := s.j.Append(log.Entry{Kind: log.KindMailbox, Meta: encode(r)}).Applied(ctx); err != nil {
			return nil, err
		}
	}
	if since.Counter == 0 && (mb.Epoch() != d.Epoch || d.Shape == nil) || since.Counter != 0 && since.Epoch != d.Epoch {
		return nil, ErrDiverged
	}
	u := &Update{mb: mb, d: d, since: since, present: map[int]log.Ref{}, sources: map[int]source{}, shared: map[int]*sharedBody{},
		delivered: map[transport.MessageID]bool{}}
	if err = u.addFolders(ctx); err == nil {
		err = u.findMessages()
	}
	if err != nil {
		u.Close()
		return nil, err
	}
	return u, nil
}

// check refuses a delta that no mailbox could have produced.
func (d *Delta) check() error {
	if d.Counter == 0 || len(d.Delivered)%deliveredSize != 0 || len(d.Folders) > MaxFolders || d.IsCheck && !d.IsPartial {
		return errState
	}
	if d.Shape != nil {
		st := State{Counter: d.Counter, Subscribed: d.Shape.Subscribed}
		for _, f := range d.Shape.Folders {
			st.Folders = append(st.Folders, FolderState{ID: f.ID, Name: f.Name, Use: f.Use, UIDNext: 1, ModSeq: 1})
		}
		if err := st.check(); err != nil {
			return err
		}
	}
	for i := range d.Folders {
		if f := &d.Folders[i]; f.UIDNext == 0 || f.ModSeq > maxPeerModSeq || len(f.Expunged) > 2*maxRuns || !areKeywords(f.Keywords) {
			return errState
		}
	}
	for i := range d.Messages {
		m := &d.Messages[i]
		if m.Size < 0 || m.UID == 0 || m.UID == 1<<32-1 || m.ModSeq > maxPeerModSeq || m.Created > m.ModSeq ||
			!areKeywords(m.allKeywords()) || m.DeletedOn != 0 && d.IsPartial || m.DeletedOn == 0 && i >= maxDeltaMessages {
			return errState
		}
		if i > 0 && m.DeletedOn == 0 {
			if p := &d.Messages[i-1]; p.DeletedOn != 0 || cmp.Or(cmp.Compare(p.Folder, m.Folder), cmp.Compare(p.UID, m.UID)) >= 0 {
				return errState
			}
		}
	}
	return nil
}

// addFolders applies the delta's shape, except that it keeps the deleted folders, whose messages may
// have been moved elsewhere.
func (u *Update) addFolders(ctx context.Context) error {
	mb, shape := u.mb, u.d.Shape
	mb.mu.Lock()
	current := mb.shape(mb.sortedFolders())
	mb.mu.Unlock()
	if shape == nil {
		if mb.Epoch() == u.d.Epoch {
			return nil
		}
		shape = current
	}
	all := Shape{Folders: slices.Clone(shape.Folders), Subscribed: shape.Subscribed}
	ids, names := shape.ids(), map[string]bool{}
	for _, f := range shape.Folders {
		names[f.Name] = true
	}
	for _, f := range current.Folders {
		if ids[f.ID] {
			continue
		}
		for n := f.ID; names[f.Name]; n++ {
			f.Name = fmt.Sprintf("Deleted folder %d", n)
		}
		names[f.Name], f.Use = true, ""
		all.Folders = append(all.Folders, f)
	}
	if len(all.Folders) > 2*MaxFolders {
		return errState
	}
	u.entries = append(u.entries, u.shapeEntry(&all))
	return u.write(ctx)
}

func (u *Update) shapeEntry(s *Shape) log.Entry {
	r := folderRecord{Op: opShape, Counter: u.d.Counter, Subscribed: s.Subscribed, Base: new(u.d.Epoch - u.mb.s.epoch.Load())}
	for _, f := range s.Folders {
		r.All = append(r.All, shapedFolder{ID: f.ID, Name: f.Name, Use: f.Use, UIDNext: 1, ModSeq: 1})
	}
	return u.mb.folderEntry(r)
}

// lookUp returns a message of the replica. It loads the folder only if the UID has been used.
func (u *Update) lookUp(folder uint32, uid UID) (m msg, found bool, err error) {
	f, err := u.mb.Numbered(folder)
	if err != nil {
		return m, false, err
	}
	u.mb.mu.Lock()
	defer u.mb.mu.Unlock()
	if uid >= f.uidNext {
		return m, false, nil
	}
	if err := u.keepLoaded(f); err != nil {
		return m, false, err
	}
	i, found := f.find(uid)
	if found {
		m = f.msgs[i]
	}
	return m, found, nil
}

// keepLoaded loads a folder until Close. mb.mu is held.
func (u *Update) keepLoaded(f *Folder) error {
	if !slices.Contains(u.pinned, f) {
		f.pending++
		u.pinned = append(u.pinned, f)
	}
	return f.load()
}

// findMessages sorts the delta's messages into present, sources and Missing.
func (u *Update) findMessages() error {
	wanted := map[stamp][]int{}
	var absent []int
	for i := range u.d.Messages {
		m := &u.d.Messages[i]
		have, found, err := u.lookUp(m.Folder, m.UID)
		if err != nil && (m.DeletedOn == 0 || err != ErrNoFolder) {
			return err
		}
		if found {
			isOtherMessage := have.received != m.Received || have.size != m.Size
			if isOtherMessage && m.DeletedOn == 0 { // the source has used the UID twice
				return ErrDiverged
			}
			u.present[i] = have.ref()
			if !u.d.IsCheck || m.Sum == nil {
				continue
			}
			if sum, _ := u.mb.s.sumOf(have.ref()); bytes.Equal(m.Sum, sum) { // an unreadable copy differs too
				continue
			}
			u.mb.s.structures.clear() // its body may be a shared one, which must not get more holders
		} else if m.DeletedOn != 0 {
			if _, found, err = u.mb.s.j.View().Get(deletedKey(u.mb.id, m.DeletedOn, m.Folder, m.UID)); err != nil {
				return err
			} else if found {
				continue
			}
		} else if (m.Sum != nil || m.IsDamaged) && !u.d.IsCheck {
			wanted[stamp{m.Received, m.Size}] = append(wanted[stamp{m.Received, m.Size}], i)
		}
		absent = append(absent, i)
	}
	if err := u.findSources(wanted); err != nil {
		return err
	}
	u.Missing = slices.DeleteFunc(absent, func(i int) bool { _, ok := u.sources[i]; return ok })
	return nil
}

// findSources looks for the wanted messages in other folders and among the deleted ones, starting with
// the folders that changed.
func (u *Update) findSources(wanted map[stamp][]int) error {
	if len(wanted) == 0 {
		return nil
	}
	mb, isClaimed := u.mb, map[string]bool{}
	for i := range u.d.Messages {
		isClaimed[string(u.d.Messages[i].Sum)] = true
	}
	offer := func(m *msg, from source) {
		key := stamp{m.received, m.size}
		if len(wanted[key]) == 0 {
			return
		}
		sum, _ := mb.s.sumOf(m.ref()) // nil if it is unreadable
		// A message that is damaged at the home has no Sum. Among others of its date and size, it is the one
		// that would otherwise be lost.
		isTaken := false
		wouldBeLost := func() bool { return !isClaimed[string(sum)] && u.d.expunges(from.folder, from.uid) }
		wanted[key] = slices.DeleteFunc(wanted[key], func(i int) bool {
			x := &u.d.Messages[i]
			if isTaken || sum == nil || !x.IsDamaged && !bytes.Equal(sum, x.Sum) {
				return false
			}
			if _, hasGuess := u.sources[i]; x.IsDamaged && !wouldBeLost() && (hasGuess || from.deletedKey == nil) {
				if !hasGuess {
					u.sources[i] = from
				}
				return false
			}
			u.sources[i], isTaken = from, from.deletedKey != nil || x.IsDamaged // a deleted message can be recovered only once
			return true
		})
		if len(wanted[key]) == 0 {
			delete(wanted, key)
		}
	}
	var ids []uint32
	for i := range u.d.Folders {
		ids = append(ids, u.d.Folders[i].ID)
	}
	mb.mu.Lock()
	for _, f := range mb.sortedFolders() {
		if !slices.Contains(ids, f.id) {
			ids = append(ids, f.id)
		}
	}
	mb.mu.Unlock()
	for _, id := range ids {
		f, err := mb.Numbered(id)
		if err == nil {
			err = f.lockLoaded()
		}
		if err != nil {
			return err
		}
		var candidates []msg
		for i := range f.msgs {
			if m := &f.msgs[i]; wanted[stamp{m.received, m.size}] != nil {
				candidates = append(candidates, *m)
			}
		}
		mb.mu.Unlock()
		for i := range candidates {
			offer(&candidates[i], source{folder: id, uid: candidates[i].uid})
		}
		if len(wanted) == 0 {
			return nil
		}
	}
	deleted, err := mb.Deleted()
	for _, x := range deleted {
		m := msg{size: x.Info.Size, received: x.Info.Received.Unix()}
		m.setRef(x.ref)
		offer(&m, source{deletedKey: []byte(x.Key)})
	}
	return err
}

// Add stores the bytes of the message at an index from Missing, and takes ownership of the draft. Calls
// follow the order of Missing, but may leave messages out. delivered is the ID from Store.DeltaBody.
func (u *Update) Add(ctx context.Context, index int, draft *log.Draft, structure *mime.Structure, delivered transport.MessageID) error {
	encoded, err := structure.MarshalBinary()
	if _, ok := slices.BinarySearch(u.Missing, index); !ok || index < u.next {
		err = errState
	} else if err == nil {
		err = u.copyUpTo(ctx, index)
	}
	if err != nil {
		draft.Discard()
		return err
	}
	u.next++
	m := &u.d.Messages[index]
	r := appendRecord{Version: recordVersion, Mailbox: u.mb.id, System: bits(m.System), Size: draft.Size(), Time: m.Received,
		Structure: encoded}
	if m.DeletedOn != 0 {
		r.Deleted = deletedKey(u.mb.id, m.DeletedOn, m.Folder, m.UID)[deletedKeySize-deletedSuffixSize:]
	} else {
		r.Folder, r.UID, r.ModSeq, r.Created, r.Keywords = m.Folder, m.UID, m.ModSeq, m.Created, m.allKeywords()
	}
	if _, isDamaged := u.present[index]; isDamaged {
		delete(u.present, index)
		u.expunge(m.Folder, []UID{m.UID}, m.ModSeq, 0)
	}
	if u.d.IsCheck {
		u.Repaired++
	}
	stored := adoptedRecord{appendRecord: r}
	if !delivered.IsZero() {
		stored.Origin = &delivered
	}
	u.entries = append(u.entries, log.Entry{Kind: log.KindAppend, Body: draft, Meta: encode(&stored)})
	u.size += draft.Size()
	if m.DeletedOn != 0 {
		u.entries = append(u.entries, u.mb.s.keepRows(u.mb.id, safeguardMark, u.Untrusted, append(deletedPrefix(u.mb.id), r.Deleted...))...)
	}
	if err := u.remember(delivered, m.Received); err != nil {
		return err
	}
	return u.writeIfFull(ctx)
}

func (u *Update) writeIfFull(ctx context.Context) error {
	if len(u.entries) < updateEntries && u.size < updateBytes {
		return nil
	}
	return u.write(ctx)
}

// copyUpTo adds the messages before an index whose bytes this node has in another place.
func (u *Update) copyUpTo(ctx context.Context, index int) error {
	for ; u.next < index; u.next++ {
		m := &u.d.Messages[u.next]
		if body := u.shared[u.next]; body != nil {
			if err := u.addShared(ctx, m, body); err != nil {
				return err
			}
		}
		from, ok := u.sources[u.next]
		if !ok {
			continue
		}
		r := copyRecord{Version: recordVersion, Mailbox: u.mb.id, To: m.Folder, First: m.UID, ToModSeq: m.Created}
		if from.deletedKey != nil {
			r.Deleted = [][]byte{from.deletedKey}
		} else {
			r.From, r.UIDs = from.folder, packUIDs([]UID{from.uid})
		}
		u.entries = append(u.entries, log.Entry{Kind: log.KindCopy, Meta: encode(&r)})
		u.setFlags(m.Folder, []UID{m.UID}, m.ModSeq, bits(m.System), m.allKeywords())
	}
	return nil
}

func (u *Update) setFlags(folder uint32, uids []UID, mod ModSeq, system bits, keywords []string) {
	for part := range slices.Chunk(uids, perRecord) {
		u.entries = append(u.entries, log.Entry{Kind: log.KindFlags, Meta: encode(&flagsRecord{Version: recordVersion, Mailbox: u.mb.id,
			Folder: folder, ModSeq: mod, Op: FlagsSet, System: system & systemMask, Keywords: keywords, UIDs: packUIDs(part), Exact: true})})
	}
}

// expunge removes messages, which stay recoverable unless day is 0. A day in the future makes no other rows expire.
func (u *Update) expunge(folder uint32, uids []UID, mod ModSeq, day uint32) {
	u.removed = append(u.removed, u.mb.messageKeys(folder, uids)...)
	for part := range slices.Chunk(sortedUnique(uids), perRecord) {
		u.entries = append(u.entries, log.Entry{Kind: log.KindExpunge, Meta: encode(&expungeRecord{Version: recordVersion, Mailbox: u.mb.id,
			Folder: folder, ModSeq: mod, UIDs: packUIDs(part), Force: true, Day: day, IsHeld: day > u.mb.s.today()})})
	}
}

// remember records a delivery ID, as a delivery into no folder.
func (u *Update) remember(id transport.MessageID, unixTime int64) error {
	if id.IsZero() || u.delivered[id] {
		return nil
	}
	u.delivered[id] = true
	if known, err := u.mb.s.wasDelivered(claimKey{id, u.mb.id}); err != nil || known {
		return err
	}
	// A date in the future would make the store forget other mailboxes' deliveries early.
	u.entries = append(u.entries, log.Entry{Kind: log.KindDeliver, Meta: encode(&deliverRecord{
		Version: recordVersion, ID: id, Time: min(unixTime, u.mb.s.opt.Now().Unix()), Copies: []placed{{Mailbox: u.mb.id}}})})
	return nil
}

// write appends the collected entries to the log. Entries that belong together are adjacent, and only
// Add passes bodies, so a long list can be split after any entry that is not a message.
func (u *Update) write(ctx context.Context) error {
	if u.Untrusted != 0 {
		keys := slices.DeleteFunc(u.removed, u.mb.s.isNewDraft)
		u.entries = append(u.mb.s.keepRows(u.mb.id, safeguardMark, u.Untrusted, keys...), u.entries...)
	}
	for len(u.entries) > 0 {
		n := min(len(u.entries), perRecord)
		for n < len(u.entries) && (u.entries[n-1].Kind == log.KindAppend || u.entries[n].Kind == log.KindAppend) {
			n++
		}
		admit := u.mb.s.j.Admit
		if u.size == 0 {
			admit = u.mb.s.j.AdmitRemoval
		}
		if err := admit(ctx, u.size+int64(n)*256); err != nil {
			return err
		}
		entries := u.entries[:n]
		u.entries = u.entries[n:]
		u.mb.mu.Lock()
		// A takeover reads the replica as soon as the update has stopped, so no write may still be pending.
		if err := u.mb.write(context.WithoutCancel(ctx), entries, noEffects(n)); err != nil {
			return fmt.Errorf("update the replica of %s: %w", u.mb.id, err)
		}
	}
	u.entries, u.removed, u.size = nil, nil, 0
	return nil
}

func noEffects(n int) []*recordEffect {
	effects := make([]*recordEffect, n)
	for i := range effects {
		effects[i] = &recordEffect{}
	}
	return effects
}

// Close releases the update's resources and discards what it has not written.
func (u *Update) Close() {
	for _, e := range u.entries {
		if e.Body != nil {
			e.Body.Discard()
		}
	}
	for _, f := range u.pinned {
		f.unkeepLoaded()
	}
	u.entries, u.pinned = nil, nil
}
