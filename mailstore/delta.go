package mailstore

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"

	"posthouse/mailstore/log"
	"posthouse/transport"
)

// Delta describes what changed in a mailbox since a Position, without message bodies. Store.BeginUpdate
// applies it to a replica. Applying a delta twice, or after part of it, is harmless.
type Delta struct {
	// These fields have the meaning that they have in Position.
	Epoch    uint32 `cbor:"1,keyasint"`
	Counter  uint32 `cbor:"2,keyasint"`
	Record   uint64 `cbor:"3,keyasint,omitempty"`
	Day      uint32 `cbor:"4,keyasint,omitempty"`
	ShapeSum uint64 `cbor:"5,keyasint,omitempty"`
	// IsPartial reports that the delta only adds messages, and that more changes remain. It removes
	// nothing, so a message that was moved is never missing from both folders.
	IsPartial bool `cbor:"6,keyasint,omitempty"`
	// IsCheck reports that Messages are ones that the replica should already have, each with its Sum.
	IsCheck bool `cbor:"7,keyasint,omitempty"`
	// Shape is nil if no folder or subscription was added, renamed or removed.
	Shape   *Shape        `cbor:"8,keyasint,omitempty"`
	Folders []FolderDelta `cbor:"9,keyasint,omitempty"`
	// Messages has the new messages by folder and UID, and then the recoverable deleted ones.
	Messages []DeltaMessage `cbor:"10,keyasint,omitempty"`
	// Delivered has the format of State.Delivered.
	Delivered []byte `cbor:"11,keyasint,omitempty"`
}

// Shape lists all folders and subscriptions of a mailbox.
type Shape struct {
	Folders    []ShapeFolder `cbor:"1,keyasint"`
	Subscribed []string      `cbor:"2,keyasint,omitempty"`
}

// ShapeFolder is one folder of a Shape.
type ShapeFolder struct {
	ID   uint32     `cbor:"1,keyasint"`
	Name string     `cbor:"2,keyasint"`
	Use  SpecialUse `cbor:"3,keyasint,omitempty"`
}

func (s *Shape) ids() map[uint32]bool {
	ids := make(map[uint32]bool, len(s.Folders))
	for _, f := range s.Folders {
		ids[f.ID] = true
	}
	return ids
}

func (s *Shape) sum() uint64 {
	var b []byte
	for _, f := range s.Folders {
		b = append(binary.BigEndian.AppendUint32(b, f.ID), f.Name...)
		b = append(append(append(b, 0), f.Use...), 0)
	}
	for _, name := range s.Subscribed {
		b = append(append(b, name...), 0)
	}
	h := fnv.New64a()
	h.Write(b)
	return h.Sum64()
}

// FolderDelta has a folder's new position and the changes to its earlier messages.
type FolderDelta struct {
	FolderPosition
	Keywords []string `cbor:"4,keyasint,omitempty"` // names the keyword bits in Changed
	Changed  []byte   `cbor:"5,keyasint,omitempty"` // in the format of FolderState.Messages
	// Expunged has the first and last UID of each expunged range.
	Expunged [][2]UID `cbor:"6,keyasint,omitempty"`
	// ListsAll reports that Changed has every earlier message, so any other was expunged.
	ListsAll bool `cbor:"7,keyasint,omitempty"`
	// HasAllExpunges reports, along with ListsAll, that Expunged is complete too. A message that is in neither list is then one that
	// the source does not know.
	HasAllExpunges bool `cbor:"8,keyasint,omitempty"`
	// Excess belongs to Changed, in the format of FolderState.Excess.
	Excess []byte `cbor:"9,keyasint,omitempty"`
}

// DeltaMessage describes a message that a replica may lack.
type DeltaMessage struct {
	Folder   uint32   `cbor:"1,keyasint"`
	UID      UID      `cbor:"2,keyasint"`
	ModSeq   ModSeq   `cbor:"3,keyasint,omitempty"`
	Created  ModSeq   `cbor:"4,keyasint,omitempty"`
	System   uint8    `cbor:"5,keyasint,omitempty"` // system flags
	Keywords []string `cbor:"6,keyasint,omitempty"`
	Size     int64    `cbor:"7,keyasint"`
	Received int64    `cbor:"8,keyasint"` // Unix seconds
	// DeletedOn is the day on which a recoverable message was deleted from Folder, and otherwise 0.
	DeletedOn uint32 `cbor:"9,keyasint,omitempty"`
	// Sum is the start of the message's SHA-256. It is set if the replica probably has the same bytes,
	// as after a move between folders.
	Sum []byte `cbor:"10,keyasint,omitempty"`
	// IsDamaged replaces Sum if the source cannot read the message. The replica then goes by date and size.
	IsDamaged bool `cbor:"11,keyasint,omitempty"`
	// Offer is set if other mailboxes probably have the same bytes.
	Offer *BodyOffer `cbor:"12,keyasint,omitempty"`
	// Excess has the keywords without a bit at the source. In Keywords, they would displace others at a replica that has only bits.
	Excess []string `cbor:"13,keyasint,omitempty"`

	ref log.Ref // only at the source
}

func (m *DeltaMessage) allKeywords() []string { return slices.Concat(m.Keywords, m.Excess) }

const (
	sumSize = 16
	// maxDeltaMessages bounds the new messages in one delta, and so the memory at both ends.
	maxDeltaMessages = 4096
)

// DeltaOptions tell Mailbox.Delta what is known about the changes.
type DeltaOptions struct {
	// Events are the mailbox's events since the position. Earlier ones do no harm.
	Events []Event
	// LacksEvents reports that Events may be incomplete, so the store's history is scanned.
	LacksEvents bool
	// ListsAll makes the delta list everything, which also corrects a replica that differs from its position.
	ListsAll bool
	// MaxBytes makes the delta partial if its new messages are larger. It has at least one.
	MaxBytes int64
}

// ErrDiverged reports that a mailbox is not a continuation of a position, as after a restore.
var ErrDiverged = errors.New("the mailbox is not a continuation of its replica")

// Delta returns the changes from a position up to one instant. since is the zero value for a new
// replica. The cost depends on the folders that changed, and deliveries alone load no folder.
func (mb *Mailbox) Delta(since *Position, o DeltaOptions) (*Delta, error) {
	d, err := mb.snapshot(since, &o)
	if err != nil || d.IsPartial {
		return d, err
	}
	events := o.Events
	if o.LacksEvents || o.ListsAll {
		firstDay := max(since.Day, 1) - 1 // allows for the clock of a previous home
		if o.ListsAll {
			firstDay = 0
		}
		history, err := mb.history(firstDay)
		if err != nil {
			return nil, fmt.Errorf("read the history of %s: %w", mb.id, err)
		}
		events = append(history, events...)
		// A delivery ID must not reach the replica before its message, or a resend would be dropped.
		if d, err = mb.snapshot(since, &o); err != nil || d.IsPartial {
			return d, err
		}
	}
	d.addEvents(events)
	return d, nil
}

// expunges reports whether the delta names a message as expunged.
func (d *Delta) expunges(folder uint32, uid UID) bool {
	return slices.ContainsFunc(d.Folders, func(f FolderDelta) bool {
		return f.ID == folder && slices.ContainsFunc(f.Expunged, func(r [2]UID) bool { return r[0] <= uid && uid <= r[1] })
	})
}

func (d *Delta) addEvents(events []Event) {
	isNew := map[uint64]bool{} // by record
	for i := range d.Messages {
		isNew[d.Messages[i].ref.Seq] = true
	}
	for i := range events {
		switch e := &events[i]; {
		case !e.isDeletion:
			d.Delivered = append(binary.BigEndian.AppendUint32(d.Delivered, e.day), e.delivered[:]...)
		case !isNew[e.msg.seq]: // otherwise it was copied first, which is how many clients move a message
			m := describeMessage(e.folder, &e.msg, nil)
			m.DeletedOn = e.day
			d.Messages = append(d.Messages, m)
		}
	}
}

func describeMessage(folder uint32, m *msg, keywords keywordTable) DeltaMessage {
	return DeltaMessage{Folder: folder, UID: m.uid, ModSeq: m.mod, Created: m.created, System: uint8(m.flags & systemMask),
		Keywords: keywords.words(m.flags), Excess: m.excess.words(), Size: m.size, Received: m.received, ref: m.ref()}
}

// snapshot describes the folders at one instant. It loads the folders that it needs, and starts again
// whenever that has released the lock.
func (mb *Mailbox) snapshot(since *Position, o *DeltaOptions) (*Delta, error) {
	record := mb.s.j.Applied()
	mb.mu.Lock()
	defer mb.mu.Unlock()
	b := deltaBuilder{since: since, DeltaOptions: o}
	defer func() {
		for _, f := range b.pinned {
			f.pending--
		}
	}()
	for {
		if !mb.exists || mb.removals > 0 {
			return nil, ErrNoMailbox
		}
		if !mb.continues(since) {
			return nil, ErrDiverged
		}
		b.d = &Delta{Epoch: mb.epoch(), Counter: mb.counter, Record: record, Day: uint32(max(mb.s.opt.Now().Unix(), 0) / secondsPerDay)}
		b.wasUnlocked = false
		if err := b.build(mb); err != nil || !b.wasUnlocked {
			return b.d, err
		}
	}
}

func (mb *Mailbox) epoch() uint32 { return mb.base + mb.s.epoch.Load() }

// Epoch returns the epoch of the mailbox's UIDVALIDITYs; see Position.
func (mb *Mailbox) Epoch() uint32 {
	mb.mu.Lock()
	defer mb.mu.Unlock()
	return mb.epoch()
}

// continues reports whether the mailbox can have passed through a position. mb.mu is held.
func (mb *Mailbox) continues(p *Position) bool {
	if p.Counter == 0 {
		return true
	}
	return p.Epoch == mb.epoch() && p.Counter <= mb.counter && !slices.ContainsFunc(p.Folders, func(x FolderPosition) bool {
		f := mb.folders[x.ID]
		return f != nil && (f.uidNext < x.UIDNext || f.mod < x.ModSeq)
	})
}

// sortedFolders returns the folders in ascending order of ID. mb.mu is held.
func (mb *Mailbox) sortedFolders() []*Folder {
	return slices.SortedFunc(maps.Values(mb.folders), func(a, b *Folder) int { return cmp.Compare(a.id, b.id) })
}

// shape returns the current shape. mb.mu is held.
func (mb *Mailbox) shape(folders []*Folder) *Shape {
	s := &Shape{Folders: make([]ShapeFolder, len(folders)), Subscribed: sortedNames(mb.subscribed)}
	for i, f := range folders {
		s.Folders[i] = ShapeFolder{ID: f.id, Name: f.name, Use: f.use}
	}
	return s
}

// deltaBuilder makes one attempt at a delta, with the mailbox locked.
type deltaBuilder struct {
	*DeltaOptions
	since       *Position
	d           *Delta
	pinned      []*Folder
	wasUnlocked bool
}

func (b *deltaBuilder) build(mb *Mailbox) error {
	folders := mb.sortedFolders()
	shape := mb.shape(folders)
	if b.d.ShapeSum = shape.sum(); b.d.ShapeSum != b.since.ShapeSum || b.d.Counter != b.since.Counter || b.ListsAll {
		b.d.Shape = shape
	}
	var changed []*Folder // by more than deliveries
	size := int64(0)
	for _, f := range folders {
		from := b.since.Folder(f.id)
		if f.mod == from.ModSeq && f.uidNext == from.UIDNext && !b.ListsAll {
			continue
		}
		added, isOnlyChange := b.deliveries(f, from)
		if isOnlyChange {
			b.d.Folders = append(b.d.Folders, FolderDelta{FolderPosition: f.position()})
		} else if changed = append(changed, f); f.uidNext > from.UIDNext {
			if err := b.load(f); err != nil {
				return err
			}
			first, _ := f.find(from.UIDNext)
			added = f.msgs[first:]
		}
		for i := range added {
			if size += added[i].size; len(b.d.Messages) == maxDeltaMessages || size > b.MaxBytes && len(b.d.Messages) > 0 {
				b.d.IsPartial, b.d.Folders = true, nil
				return nil
			}
			b.d.Messages = append(b.d.Messages, describeMessage(f.id, &added[i], f.keywords))
		}
	}
	for _, f := range changed {
		if err := b.load(f); err != nil {
			return err
		}
		b.d.Folders = append(b.d.Folders, f.changesSince(b.since.Folder(f.id), b.ListsAll))
	}
	return nil
}

func (b *deltaBuilder) load(f *Folder) error {
	f.used.Store(f.mb.s.tick.Add(1))
	f.pending++
	b.pinned = append(b.pinned, f)
	b.wasUnlocked = b.wasUnlocked || !f.loaded
	return f.load()
}

// deliveries returns the messages delivered to a folder since a position, if they account for every
// mod-sequence since then.
func (b *deltaBuilder) deliveries(f *Folder, from FolderPosition) (added []msg, isOnlyChange bool) {
	if b.ListsAll {
		return nil, false
	}
	for i := range b.Events {
		if e := &b.Events[i]; !e.isDeletion && e.folder == f.id && e.msg.mod > from.ModSeq {
			added = append(added, e.msg)
		}
	}
	if len(added) == 0 || ModSeq(len(added)) != f.mod-from.ModSeq || added[0].uid < from.UIDNext {
		return nil, false
	}
	return added, true
}

func (f *Folder) position() FolderPosition {
	return FolderPosition{ID: f.id, UIDNext: f.uidNext, ModSeq: f.mod}
}

// changesSince describes the changes to the messages that a loaded folder had at a position.
func (f *Folder) changesSince(from FolderPosition, listsAll bool) FolderDelta {
	hasForgotten := from.ModSeq < f.forgottenUpTo
	x := FolderDelta{FolderPosition: f.position(), ListsAll: listsAll || hasForgotten, HasAllExpunges: listsAll && !hasForgotten}
	for i := len(f.expungedRuns) - 1; i >= 0 && f.expungedRuns[i].mod > from.ModSeq; i-- {
		for _, r := range f.expungedRuns[i].runs {
			x.Expunged = append(x.Expunged, [2]UID{r.lo, r.hi})
		}
	}
	end, _ := f.find(from.UIDNext)
	changed := f.msgs[:end]
	if !x.ListsAll && from.ModSeq > 0 {
		changed = nil
		for i := range end {
			if f.msgs[i].mod > from.ModSeq {
				changed = append(changed, f.msgs[i])
			}
		}
	}
	if len(changed) > 0 {
		x.Changed, x.Excess, x.Keywords = packMessages(changed), packExcess(changed), slices.Clone(f.keywords)
	}
	return x
}

// CheckDelta returns a partial delta with the messages that follow the given folder ID and UID among
// those that a replica at p has. It has no messages once the end is reached. Like Delta, it can return ErrDiverged.
func (mb *Mailbox) CheckDelta(p *Position, folder uint32, after UID, maxBytes int64) (*Delta, error) {
	mb.mu.Lock()
	isContinuation := mb.continues(p)
	mb.mu.Unlock()
	if !isContinuation {
		return nil, ErrDiverged
	}
	d := &Delta{Epoch: p.Epoch, Counter: p.Counter, IsPartial: true, IsCheck: true}
	size := int64(0)
	for _, x := range p.Folders {
		f, err := mb.Numbered(x.ID)
		if x.ID < folder || err != nil {
			continue
		}
		if err := f.lockLoaded(); errors.Is(err, ErrNoFolder) {
			continue
		} else if err != nil {
			return nil, err
		}
		i := 0
		if x.ID == folder {
			i, _ = f.find(after + 1)
		}
		for ; i < len(f.msgs) && f.msgs[i].uid < x.UIDNext && size < maxBytes && len(d.Messages) < maxDeltaMessages; i++ {
			d.Messages = append(d.Messages, describeMessage(f.id, &f.msgs[i], f.keywords))
			size += f.msgs[i].size
		}
		mb.mu.Unlock()
		if size >= maxBytes || len(d.Messages) == maxDeltaMessages {
			break
		}
	}
	return d, nil
}

// AddSums sets Sum for the messages that a replica at since probably has, and Offer for newer ones. It
// leaves out those that it cannot read.
func (s *Store) AddSums(d *Delta, since *Position) {
	for i := range d.Messages {
		if m := &d.Messages[i]; d.IsCheck || m.DeletedOn == 0 && m.ref.Seq <= since.Record {
			var err error
			m.Sum, err = s.sumOf(m.ref)
			m.IsDamaged = log.IsDamage(err)
		} else if m.ref.Seq > since.Record && m.Size >= minOfferBytes {
			m.Offer = s.offer(m)
		}
	}
}

// sumOf returns the start of a message's SHA-256.
func (s *Store) sumOf(ref log.Ref) ([]byte, error) {
	m, err := s.content(ref)
	if err != nil {
		return nil, err
	}
	sum, err := Sum(m.Body)
	if err != nil {
		return nil, err
	}
	return sum[:sumSize], nil
}

// DeltaBody returns the bytes of a message in a delta from this store, even if it has been expunged
// since. id is zero unless the message was delivered here.
func (s *Store) DeltaBody(m *DeltaMessage) (body transport.Body, id transport.MessageID, err error) {
	buf, ok := s.buffers.Get().(*[log.BufferSize]byte)
	if !ok {
		buf = new([log.BufferSize]byte)
	}
	defer s.buffers.Put(buf)
	rec, err := s.j.RecordInto(m.ref, buf[:])
	if err != nil {
		return nil, id, err
	}
	if rec.Kind == log.KindDeliver {
		delivered, err := DecodeDelivered(rec.Meta)
		if err != nil {
			return nil, id, err
		}
		id = delivered.ID
	}
	content, _, err := s.decodeContent(m.ref, &rec, nil)
	if err != nil {
		return nil, id, err
	}
	return content.Body, id, nil
}
