package mailstore

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"posthouse/mailstore/kv"
	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/transport"
)

// A mailbox is copied to another node with all the state that mail clients cache. The destination is made to match the
// source's State, in as many rounds as necessary.

// State is a mailbox without message bodies.
type State struct {
	Epoch      uint32        `cbor:"1,keyasint"` // of its UIDVALIDITYs
	Counter    uint32        `cbor:"2,keyasint"` // the highest ID that a folder has had
	Subscribed []string      `cbor:"3,keyasint,omitempty"`
	Folders    []FolderState `cbor:"4,keyasint"`
	// Delivered is the delivery history. Each entry is the day (4 bytes) and the message ID.
	Delivered []byte `cbor:"5,keyasint,omitempty"`
}

// FolderState is a folder of a State.
type FolderState struct {
	ID       uint32     `cbor:"1,keyasint"`
	Name     string     `cbor:"2,keyasint"`
	Use      SpecialUse `cbor:"3,keyasint,omitempty"`
	UIDNext  UID        `cbor:"4,keyasint"`
	ModSeq   ModSeq     `cbor:"5,keyasint"`
	Keywords []string   `cbor:"6,keyasint,omitempty"`
	// Messages has four uvarints per message: the gap from the previous UID, the ModSeq, the ModSeq minus that of its
	// creation, and the flags.
	Messages []byte `cbor:"7,keyasint,omitempty"`
	// Excess has the keywords of Messages that have no bit; see packExcess.
	Excess []byte `cbor:"8,keyasint,omitempty"`
}

const deliveredSize = 4 + 16

// State returns the current state. Each folder is a consistent snapshot; the whole is one only while the mailbox is
// held.
func (mb *Mailbox) State() (*State, error) {
	mb.mu.Lock()
	st := &State{Epoch: mb.base + mb.s.epoch.Load(), Counter: mb.counter, Subscribed: sortedNames(mb.subscribed)}
	var fs []*Folder
	for _, f := range mb.folders {
		fs = append(fs, f)
		st.Folders = append(st.Folders, FolderState{ID: f.id, Name: f.name, Use: f.use})
	}
	mb.mu.Unlock()
	for i, f := range fs {
		if err := f.lockLoaded(); errors.Is(err, ErrNoFolder) {
			st.Folders[i].ID = 0
			continue
		} else if err != nil {
			return nil, err
		}
		x := &st.Folders[i]
		x.UIDNext, x.ModSeq, x.Keywords = f.uidNext, f.mod, slices.Clone(f.keywords)
		x.Messages, x.Excess = packMessages(f.msgs), packExcess(f.msgs)
		mb.mu.Unlock()
	}
	st.Folders = slices.DeleteFunc(st.Folders, func(f FolderState) bool { return f.ID == 0 })
	slices.SortFunc(st.Folders, func(a, b FolderState) int { return cmp.Compare(a.ID, b.ID) })
	var bad error
	err := mb.s.j.View().Scan(dayPrefix, nil, func(k, _ []byte) bool {
		day, c, err := parseDayKey(k)
		if bad = err; err == nil && c.mailbox == mb.id {
			st.Delivered = append(binary.BigEndian.AppendUint32(st.Delivered, day), c.id[:]...)
		}
		return err == nil
	})
	return st, errors.Join(err, bad)
}

func packMessages(msgs []msg) []byte {
	b := make([]byte, 0, 8*len(msgs))
	before := UID(0)
	for i := range msgs {
		m := &msgs[i]
		b = binary.AppendUvarint(b, uint64(m.uid-before))
		b = binary.AppendUvarint(b, uint64(m.mod))
		b = binary.AppendUvarint(b, uint64(m.mod-m.created))
		b = binary.AppendUvarint(b, uint64(m.flags))
		before = m.uid
	}
	return b
}

var errState = errors.New("the description of a mailbox makes no sense")

func unpackMessages(b, packedExcess []byte, next UID) (ms []msg, err error) {
	r := rowReader{b: b}
	uid := uint64(0)
	for len(r.b) > 0 && !r.bad {
		gap, m := r.uint(), msg{}
		m.mod = ModSeq(r.uint())
		since := ModSeq(r.uint())
		m.flags = bits(r.uint())
		if gap == 0 || gap > 1<<32 || uid+gap >= uint64(next) || since > m.mod {
			return nil, errState
		}
		uid += gap
		m.uid, m.created = UID(uid), m.mod-since
		ms = append(ms, m)
	}
	if r.bad {
		return nil, errState
	}
	return ms, unpackExcess(packedExcess, ms)
}

// Numbered returns the folder with the given FolderState.ID, or ErrNoFolder.
func (mb *Mailbox) Numbered(id uint32) (*Folder, error) {
	mb.mu.Lock()
	defer mb.mu.Unlock()
	if f := mb.folders[id]; f != nil {
		return f, nil
	}
	return nil, ErrNoFolder
}

// NumberedFolders yields the folders with their IDs, in ascending order.
func (mb *Mailbox) NumberedFolders() iter.Seq2[uint32, *Folder] {
	return func(yield func(uint32, *Folder) bool) {
		mb.mu.Lock()
		folders := mb.sortedFolders()
		mb.mu.Unlock()

		for _, f := range folders {
			if !yield(f.id, f) {
				return
			}
		}
	}
}

// check refuses a state that no mailbox could have.
func (st *State) check() error {
	ids, names := map[uint32]bool{}, map[string]bool{}
	for i := range st.Folders {
		f := &st.Folders[i]
		name, err := FolderName(f.Name)
		if err != nil || name != f.Name || names[name] || ids[f.ID] || f.ID == 0 || f.ID > st.Counter || f.UIDNext == 0 || f.ModSeq == 0 ||
			!areKeywords(f.Keywords) || len(f.Use) > maxUseBytes || (f.ID == inboxID) != (name == inbox) {
			return errState
		}
		ids[f.ID], names[name] = true, true
	}
	rowBytes := 32 // released versions do not enforce MaxSubscribedBytes, so only the row's limit applies
	for _, name := range st.Subscribed {
		rowBytes += len(name) + 3
	}
	if !ids[inboxID] || len(st.Folders) > MaxFolders || len(st.Delivered)%deliveredSize != 0 || rowBytes > kv.MaxValue ||
		len(st.Subscribed) > maxRecordElements || st.Counter>>24 >= safeguardMark {
		return errState
	}
	return nil
}

// maxUseBytes is above any special use. A folder's row must stay within the view's limit, or applying it
// would stop the store.
const maxUseBytes = 256

func areKeywords(words []string) bool {
	return len(words) <= MaxKeywords && !slices.ContainsFunc(words, func(w string) bool { return w == "" || len(w) > MaxKeyword })
}

// Continues reports whether the mailbox that st describes can have passed through a position.
func (st *State) Continues(p *Position) bool {
	return st.Epoch == p.Epoch && st.Counter >= p.Counter && !slices.ContainsFunc(st.Folders, func(f FolderState) bool {
		x := p.Folder(f.ID)
		return f.UIDNext < x.UIDNext || f.ModSeq < x.ModSeq
	})
}

// Incoming is a local mailbox that is being made a copy of another. Nothing else may change it. It is not safe for
// concurrent use.
type Incoming struct {
	mb  *Mailbox
	st  *State
	all map[uint32][]msg // the source's messages, by folder
	// last is the highest local UID in each folder for which Missing was called.
	last      map[uint32]UID
	untrusted mesh.NodeID // see Receive
}

// ErrOtherCopy means that the local mailbox is not a copy of the source.
var ErrOtherCopy = errors.New("a different mailbox already exists at the destination")

// Receive creates the local mailbox if necessary, and gives it the folders of st. What the copy removes is safeguarded for the
// office untrusted, unless that is 0.
func (s *Store) Receive(ctx context.Context, id mesh.MailboxID, st *State, untrusted mesh.NodeID) (*Incoming, error) {
	if err := st.check(); err != nil {
		return nil, err
	}
	in := &Incoming{st: st, all: map[uint32][]msg{}, last: map[uint32]UID{}, untrusted: untrusted}
	for _, f := range st.Folders {
		ms, err := unpackMessages(f.Messages, f.Excess, f.UIDNext)
		if err != nil {
			return nil, err
		}
		in.all[f.ID] = ms
	}
	if err := s.loadEpoch(); err != nil {
		return nil, err
	}
	mb, err := s.resident(id)
	if err != nil {
		return nil, err
	}
	if in.mb = mb; !mb.isPresent() {
		r := mailboxRecord{Version: recordVersion, Op: opCreate, Mailbox: id, New: []newFolder{{ID: inboxID, Name: inbox}},
			Epoch: st.Epoch - s.epoch.Load()}
		if err := s.j.Append(log.Entry{Kind: log.KindMailbox, Meta: encode(r)}).Applied(ctx); err != nil {
			return nil, err
		}
	}
	mb.mu.Lock()
	same := mb.base+s.epoch.Load() == st.Epoch
	var gone []*Folder
	for _, f := range mb.folders {
		if _, there := in.all[f.id]; !there {
			gone = append(gone, f)
		}
	}
	mb.mu.Unlock()
	if !same {
		return nil, ErrOtherCopy
	}
	for _, f := range gone {
		if err := f.keepLoaded(); err != nil {
			return nil, err
		}
		defer f.unkeepLoaded()
	}
	return in, mb.reshape(ctx, mb.write, func() ([]log.Entry, []*recordEffect, error) {
		var entries []log.Entry
		var acts []*recordEffect
		for _, f := range gone { // in records of bounded size
			kept := s.keepRows(id, safeguardMark, untrusted, mb.messageKeys(f.id, f.uids())...)
			es, as := f.expunge(f.uids(), true, 0, nil)
			entries, acts = slices.Concat(entries, kept, es), slices.Concat(acts, noEffects(len(kept)), as)
		}
		r := folderRecord{Op: opShape, Counter: st.Counter, Subscribed: st.Subscribed}
		for _, f := range st.Folders {
			r.All = append(r.All, shapedFolder{ID: f.ID, Name: f.Name, Use: f.Use, UIDNext: f.UIDNext, ModSeq: f.ModSeq})
		}
		return append(entries, mb.folderEntry(r)), append(acts, &recordEffect{}), nil
	})
}

// applyShape gives the mailbox exactly these folders.
func (mb *Mailbox) applyShape(r *folderRecord, b *batch) error {
	stay := map[uint32]bool{}
	for _, x := range r.All {
		stay[x.ID] = true
	}
	for id := range mb.folders {
		if stay[id] {
			continue
		}
		f, err := mb.loadedFolder(id)
		if err != nil {
			return err
		}
		mb.drop(f, b)
	}
	clear(mb.names)
	for _, x := range r.All {
		f := mb.folders[x.ID]
		if f == nil {
			f = &Folder{mb: mb, id: x.ID, uidNext: 1, nextUID: 1, mod: 1, nextMod: 2}
		}
		f.name, f.use = x.Name, x.Use
		f.uidNext = max(f.uidNext, x.UIDNext)
		f.nextUID = max(f.nextUID, f.uidNext)
		f.advance(x.ModSeq)
		// Expunges are not copied, so a client that is out of date is told the current contents.
		f.forgottenUpTo = max(f.forgottenUpTo, x.ModSeq)
		mb.put(f)
		b.folder(f)
	}
	clear(mb.subscribed)
	for _, n := range r.Subscribed {
		mb.subscribed[n] = struct{}{}
	}
	mb.counter = max(mb.counter, r.Counter)
	if r.Base != nil {
		mb.base = *r.Base
	}
	return nil
}

// Missing returns the UIDs that a local folder still lacks, in ascending order.
func (in *Incoming) Missing(folder uint32) (uids []UID, err error) {
	f, err := in.folder(folder)
	if err != nil {
		return nil, err
	}
	defer in.mb.mu.Unlock()
	in.last[folder] = 0
	if n := len(f.msgs); n > 0 {
		in.last[folder] = f.msgs[n-1].uid
	}
	for _, m := range in.all[folder] {
		if _, there := f.find(m.uid); there {
			continue
		}
		if m.uid < in.last[folder] {
			return nil, ErrOtherCopy // a copy receives its messages in UID order
		}
		uids = append(uids, m.uid)
	}
	return uids, nil
}

// folder returns a loaded folder, with mb.mu held.
func (in *Incoming) folder(id uint32) (*Folder, error) {
	in.mb.mu.Lock()
	f := in.mb.folders[id]
	in.mb.mu.Unlock()
	if f == nil {
		return nil, ErrNoFolder
	}
	return f, f.lockLoaded()
}

// Copied is a message that Missing reported.
type Copied struct {
	Folder    uint32
	UID       UID
	Received  time.Time
	Draft     *log.Draft
	Structure *mime.Structure
	// Origin is the message's Origin.ID at the source, or nil if it is unknown.
	Origin *transport.MessageID
}

// Add adds messages, which must be in the order of Missing within each folder. It takes ownership of the drafts.
func (in *Incoming) Add(ctx context.Context, cs []Copied) error {
	size := int64(0)
	for _, c := range cs {
		size += c.Draft.Size() + 1024
	}
	if err := in.mb.s.j.Admit(ctx, size); err != nil {
		return err
	}
	var entries []log.Entry
	var acts []*recordEffect
	for _, c := range cs {
		ms := in.all[c.Folder]
		i, there := slices.BinarySearchFunc(ms, c.UID, func(m msg, u UID) int { return cmp.Compare(m.uid, u) })
		if last, asked := in.last[c.Folder]; !there || !asked || c.UID <= last {
			return errState // it was not missing
		}
		in.last[c.Folder] = c.UID
		sys, words := in.flags(c.Folder, &ms[i])
		structure, err := c.Structure.MarshalBinary()
		if err != nil {
			return fmt.Errorf("structure of a copied message: %w", err)
		}
		r := appendRecord{
			Version: recordVersion, Mailbox: in.mb.id, Folder: c.Folder, UID: c.UID, ModSeq: ms[i].mod, Created: ms[i].created,
			System: sys, Keywords: words, Size: c.Draft.Size(), Time: c.Received.Unix(), Structure: structure,
		}
		entries = append(entries, log.Entry{Kind: log.KindAppend, Body: c.Draft, Meta: encode(&adoptedRecord{r, c.Origin})})
		acts = append(acts, &recordEffect{})
	}
	in.mb.mu.Lock()
	return in.mb.write(ctx, entries, acts)
}

func (in *Incoming) flags(folder uint32, m *msg) (sys bits, words []string) {
	for i := range in.st.Folders {
		if f := &in.st.Folders[i]; f.ID == folder {
			words = keywordTable(f.Keywords).keywordsOf(m)
		}
	}
	return m.flags & systemMask, words
}

// ErrIncomplete means that the copy lacks some of the source's messages.
var ErrIncomplete = errors.New("messages are missing from the copy")

// Finish copies the source's flags and delivery history, and removes the messages that the source no longer has. If
// whole is set, a missing message is an error.
func (in *Incoming) Finish(ctx context.Context, whole bool) error {
	for _, x := range in.st.Folders {
		if err := in.finish(ctx, &x, whole); err != nil {
			return fmt.Errorf("folder %s: %w", x.Name, err)
		}
	}
	return in.mb.RememberDeliveries(ctx, in.st.Delivered)
}

func (in *Incoming) finish(ctx context.Context, x *FolderState, whole bool) error {
	f, err := in.folder(x.ID)
	if err != nil {
		return err
	}
	groups := map[msg][]UID{} // by mod-sequence and flags
	there := map[UID]bool{}
	for _, m := range in.all[x.ID] {
		there[m.uid] = true
		i, ok := f.find(m.uid)
		if !ok && whole {
			in.mb.mu.Unlock()
			return ErrIncomplete
		}
		if !ok { // expunged at the source meanwhile
			continue
		}
		sys, words := in.flags(x.ID, &m)
		if have := &f.msgs[i]; have.mod != m.mod || !f.hasFlags(have, sys, words) {
			g := msg{mod: m.mod, flags: m.flags, excess: m.excess}
			groups[g] = append(groups[g], m.uid)
		}
	}
	var gone []UID
	for i := range f.msgs {
		if !there[f.msgs[i].uid] {
			gone = append(gone, f.msgs[i].uid)
		}
	}
	entries := in.mb.s.keepRows(in.mb.id, safeguardMark, in.untrusted, in.mb.messageKeys(x.ID, gone)...)
	for part := range slices.Chunk(gone, perRecord) {
		entries = append(entries, log.Entry{Kind: log.KindExpunge, Meta: encode(&expungeRecord{
			Version: recordVersion, Mailbox: in.mb.id, Folder: x.ID, ModSeq: x.ModSeq, UIDs: packUIDs(part), Force: true})})
	}
	for g, uids := range groups {
		sys, words := in.flags(x.ID, &g)
		for part := range slices.Chunk(uids, perRecord) {
			entries = append(entries, log.Entry{Kind: log.KindFlags, Meta: encode(&flagsRecord{
				Version: recordVersion, Mailbox: in.mb.id, Folder: x.ID, ModSeq: g.mod, Op: FlagsSet, System: sys, Keywords: words,
				UIDs: packUIDs(part), Exact: true})})
		}
	}
	if len(entries) > 0 {
		acts := make([]*recordEffect, len(entries))
		for i := range acts {
			acts[i] = &recordEffect{folders: [2]*Folder{f}}
		}
		if err := in.mb.write(ctx, entries, acts); err != nil {
			return err
		}
		if f, err = in.folder(x.ID); err != nil {
			return err
		}
	}
	// The changes did not arrive in ModSeq order, so readers must scan all messages.
	f.recent, f.base = nil, f.mod
	in.mb.mu.Unlock()
	return nil
}
