package mailstore

import (
	"encoding/binary"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
	"posthouse/mesh/panics"
	"posthouse/transport"
)

// Folder is one folder of a mailbox. It stays usable after a rename; after its
// removal every call returns ErrNoFolder. Safe for concurrent use.
type Folder struct {
	mb   *Mailbox
	id   uint32 // unique within the mailbox; the basis of its UIDVALIDITY
	used atomic.Uint64

	// mb.mu guards the following fields. Except for reservations, only Apply changes them.
	removed       bool
	removing      bool // its removal is pending, so it accepts no deliveries
	name          string
	use           SpecialUse
	uidNext       UID
	mod           ModSeq // HIGHESTMODSEQ
	forgottenUpTo ModSeq // expunges up to here are forgotten
	messages      uint32
	unseen        uint32
	deleted       uint32
	size          int64
	keywords      keywordTable
	excessNames   keywordTable // the latest keywords that messages have had as excess
	touchedAt     uint64       // sequence number of the last record that changed it

	// Reservations are ahead of the state while records are pending.
	nextUID UID
	nextMod ModSeq
	pending int // pending records, and callers that need the messages loaded

	// The messages, while loaded.
	loaded            bool
	loading           chan struct{} // closed when a load ends
	loadErr           error
	addedUnindexed    []msg // added by the last record while not loaded: the view may lack them
	addedWhileLoading []msg // added since a load began
	msgs              []msg // by UID
	expungedRuns      []expunged
	runs              int      // in expungedRuns
	recent            []change // changes after base, by ModSeq; entries may be superseded
	base              ModSeq   // recent is complete after it

	keywordUses [MaxKeywords]uint32 // number of messages with each keyword; valid while loaded

	byDate   sortOrder // while loaded
	byRecord sortOrder // also while not loaded

	sets     map[bits][]Flag // cached results of keywords.flags
	watchers map[*watcher]struct{}
}

// change records that a message got a ModSeq.
type change struct {
	mod ModSeq
	uid UID
}

func (f *Folder) validity() uint32 { return f.id + (f.mb.base+f.mb.s.epoch.Load())*renewStep }

func (f *Folder) status() Status {
	return Status{
		Name: f.name, UIDValidity: f.validity(), UIDNext: f.uidNext,
		Messages: f.messages, Unseen: f.unseen, Deleted: f.deleted, Size: f.size, HighestModSeq: f.mod,
	}
}

func (f *Folder) info(m *msg) Info {
	return Info{
		UID: m.uid, ModSeq: m.mod, Flags: f.flags(m), Size: m.size, Received: time.Unix(m.received, 0).UTC(),
		Record: m.seq, RecordCRC: m.crc,
	}
}

func (f *Folder) flags(m *msg) []Flag {
	flags := f.flagsOfBits(m.flags)
	for _, w := range m.excess.words() {
		flags = append(slices.Clip(flags), Flag(w))
	}
	return flags
}

func (f *Folder) flagsOfBits(b bits) []Flag {
	if b == 0 {
		return nil
	}
	fs, ok := f.sets[b]
	if !ok {
		if f.sets == nil || len(f.sets) >= 1024 {
			f.sets = map[bits][]Flag{}
		}
		fs = f.keywords.flags(b)
		f.sets[b] = fs
	}
	return fs
}

// find returns the index of a UID; f is loaded.
func (f *Folder) find(uid UID) (int, bool) {
	// UIDs are usually dense at the end, so try the index counted from there first.
	n := len(f.msgs)
	if n == 0 || uid > f.msgs[n-1].uid {
		return n, false
	}
	if i := n - 1 - int(f.msgs[n-1].uid-uid); i >= 0 && f.msgs[i].uid == uid {
		return i, true
	}
	return slices.BinarySearchFunc(f.msgs, uid, func(m msg, u UID) int {
		if m.uid < u {
			return -1
		}
		if m.uid > u {
			return 1
		}
		return 0
	})
}

func (f *Folder) uids() []UID {
	us := make([]UID, len(f.msgs))
	for i := range f.msgs {
		us[i] = f.msgs[i].uid
	}
	return us
}

// lock takes mb.mu, unless it fails.
func (f *Folder) lock() error {
	f.mb.mu.Lock()
	if f.removed {
		f.mb.mu.Unlock()
		return ErrNoFolder
	}
	return nil
}

// lockLoaded takes mb.mu, unless it fails, and loads the messages.
func (f *Folder) lockLoaded() error {
	f.used.Store(f.mb.s.tick.Add(1))
	if err := f.lock(); err != nil {
		return err
	}
	if err := f.load(); err != nil {
		f.mb.mu.Unlock()
		return err
	}
	if f.removed {
		f.mb.mu.Unlock()
		return ErrNoFolder
	}
	return nil
}

// keepLoaded keeps the messages loaded until unkeepLoaded.
func (f *Folder) keepLoaded() error {
	if err := f.lockLoaded(); err != nil {
		return err
	}
	f.pending++
	f.mb.mu.Unlock()
	return nil
}

func (f *Folder) unkeepLoaded() { f.mb.mu.Lock(); f.pending--; f.mb.mu.Unlock() }

// load reads the messages from the view. mb.mu is held, but is released during the read. Messages that a concurrent
// Apply adds are taken from addedUnindexed and addedWhileLoading; see also Store.resident.
func (f *Folder) load() error {
	defer panics.Abort()
	mb := f.mb
	for !f.loaded && !f.removed {
		if ch := f.loading; ch != nil {
			mb.mu.Unlock()
			<-ch
			mb.mu.Lock()
			if f.loading == nil && !f.loaded && f.loadErr != nil {
				return f.loadErr
			}
			continue
		}
		done := make(chan struct{})
		f.loading, f.loadErr = done, nil
		f.addedWhileLoading = slices.Clone(f.addedUnindexed)
		n := int(f.messages)
		mb.mu.Unlock()
		msgs, tombs, err := mb.s.readFolder(mb, f.id, n)
		mb.mu.Lock()
		f.loading = nil
		if err != nil {
			f.loadErr, f.addedWhileLoading = fmt.Errorf("read folder %s of %s: %w", f.name, mb.id, err), nil
			close(done)
			return f.loadErr
		}
		for _, m := range f.addedWhileLoading {
			if len(msgs) == 0 || msgs[len(msgs)-1].uid < m.uid {
				msgs = append(msgs, m)
			}
		}
		f.addedWhileLoading, f.addedUnindexed = nil, nil
		f.msgs, f.expungedRuns, f.runs = msgs, nil, 0
		clear(f.keywordUses[:])
		for i := range msgs {
			f.countKeywords(msgs[i].flags, 1)
		}
		for _, t := range tombs {
			if t.mod > f.forgottenUpTo {
				f.expungedRuns = append(f.expungedRuns, t)
				f.runs += len(t.runs)
			}
		}
		f.recent, f.base = nil, f.mod
		f.loaded = true
		close(done)
		mb.mu.Unlock()
		mb.s.cache(f)
		mb.mu.Lock()
	}
	return nil
}

func (f *Folder) unload() {
	f.loaded, f.msgs, f.expungedRuns, f.runs, f.recent = false, nil, nil, 0, nil
	f.byDate = sortOrder{}
}

func (s *Store) readFolder(mb *Mailbox, id uint32, n int) (msgs []msg, tombs []expunged, err error) {
	var bad error
	if n > 0 {
		msgs = make([]msg, 0, n+n/16+8)
	}
	prefix := messagePrefix(mb.id, id)
	if err := s.j.View().Scan(prefix, nil, func(k, row []byte) bool {
		msgs = append(msgs, msg{})
		bad = msgs[len(msgs)-1].parse(UID(binary.BigEndian.Uint32(k[len(prefix):])), row)
		return bad == nil
	}); err != nil {
		return nil, nil, err
	}
	if bad != nil {
		return nil, nil, bad
	}
	prefix = tombPrefix(mb.id, id)
	if err := s.j.View().Scan(prefix, nil, func(k, row []byte) bool {
		var t expunged
		bad = t.parse(ModSeq(binary.BigEndian.Uint64(k[len(prefix):])), row)
		tombs = append(tombs, t)
		return bad == nil
	}); err != nil {
		return nil, nil, err
	}
	return msgs, tombs, bad
}

// Status returns the current status, without scanning the messages.
func (f *Folder) Status() (Status, error) {
	if err := f.lock(); err != nil {
		return Status{}, err
	}
	defer f.mb.mu.Unlock()
	return f.status(), nil
}

// List returns all messages in ascending UID order, and the status at the same instant.
func (f *Folder) List() (Status, []Info, error) {
	if err := f.lockLoaded(); err != nil {
		return Status{}, nil, err
	}
	defer f.mb.mu.Unlock()
	infos := make([]Info, len(f.msgs))
	for i := range f.msgs {
		infos[i] = f.info(&f.msgs[i])
	}
	return f.status(), infos, nil
}

// ListFrom fills buf with the messages from a UID on, in ascending order, and returns the part that it
// used. Unlike List, it needs no memory in proportion to the folder.
func (f *Folder) ListFrom(first UID, buf []Info) ([]Info, error) {
	if err := f.lockLoaded(); err != nil {
		return nil, err
	}
	defer f.mb.mu.Unlock()
	start, _ := f.find(first)
	buf = buf[:min(len(buf), len(f.msgs)-start)]
	for i := range buf {
		buf[i] = f.info(&f.msgs[start+i])
	}
	return buf, nil
}

// Infos returns those of the messages that exist, in ascending UID order.
func (f *Folder) Infos(uids []UID) ([]Info, error) {
	return f.AppendInfos(make([]Info, 0, len(uids)), uids)
}

// AppendInfos is Infos that appends to dst.
func (f *Folder) AppendInfos(dst []Info, uids []UID) ([]Info, error) {
	if err := f.visit(sortedUnique(uids), func(m *msg) { dst = append(dst, f.info(m)) }); err != nil {
		return nil, err
	}
	return dst, nil
}

// ChangesSince returns the changes after since, including expunges. A message that was both added and expunged is in
// neither list. The cost is proportional to the changes if the folder has been loaded since then; otherwise all
// messages are scanned in memory.
func (f *Folder) ChangesSince(since ModSeq) (Changes, error) {
	if err := f.lockLoaded(); err != nil {
		return Changes{}, err
	}
	defer f.mb.mu.Unlock()
	c := Changes{Status: f.status()}
	if since >= f.mod {
		return c, nil
	}
	if since > 0 && since < f.forgottenUpTo {
		c.Forgotten = true
	} else {
		first := len(f.expungedRuns)
		for first > 0 && f.expungedRuns[first-1].mod > since {
			first--
		}
		for i := first; i < len(f.expungedRuns); i++ {
			c.Expunged = f.expungedRuns[i].since(since, c.Expunged)
		}
		slices.Sort(c.Expunged)
	}
	if since < f.base {
		for i := range f.msgs {
			if f.msgs[i].mod > since {
				c.add(f, &f.msgs[i], since)
			}
		}
		return c, nil
	}
	var uids []UID
	for i := len(f.recent) - 1; i >= 0 && f.recent[i].mod > since; i-- {
		uids = append(uids, f.recent[i].uid)
	}
	slices.Sort(uids)
	for _, u := range slices.Compact(uids) {
		if i, ok := f.find(u); ok {
			c.add(f, &f.msgs[i], since)
		}
	}
	return c, nil
}

func (c *Changes) add(f *Folder, m *msg, since ModSeq) {
	c.Changed = append(c.Changed, f.info(m))
	if m.created > since {
		c.New = append(c.New, m.uid)
	}
}

// Use returns the folder's special use.
func (f *Folder) Use() SpecialUse {
	f.mb.mu.Lock()
	defer f.mb.mu.Unlock()
	return f.use
}

// Message reads a message's structure from its log record, or returns ErrExpunged.
func (f *Folder) Message(uid UID) (*Message, error) {
	info, ref, err := f.locate(uid)
	if err != nil {
		return nil, err
	}
	msg, err := f.mb.s.content(ref)
	if err != nil {
		return nil, fmt.Errorf("read message %d of %s: %w", uid, f.mb.id, err)
	}
	msg.Info = info
	return msg, nil
}

// locate returns a message and the place of its record, or ErrExpunged.
func (f *Folder) locate(uid UID) (info Info, ref log.Ref, err error) {
	if err = f.visit([]UID{uid}, func(m *msg) { info, ref = f.info(m), m.ref() }); err == nil && info.UID == 0 {
		err = ErrExpunged
	}
	return info, ref, err
}

// content reads the message in the record at ref.
func (s *Store) content(ref log.Ref) (*Message, error) {
	// What is decoded below is copied, so one buffer serves many messages.
	buf, ok := s.buffers.Get().(*[log.BufferSize]byte)
	if !ok {
		buf = new([log.BufferSize]byte)
	}
	defer s.buffers.Put(buf)
	rec, err := s.j.RecordInto(ref, buf[:])
	if err != nil {
		return nil, err
	}
	msg, _, err := s.decodeContent(ref, &rec, decodeStructure)
	return msg, err
}

// decodeContent returns the message in the record at ref, and the record that has its body. structureOf decodes the structure; if
// it is nil, the message has none.
func (s *Store) decodeContent(ref log.Ref, rec *log.Record, structureOf func([]byte) (*mime.Structure, error)) (*Message, log.Ref, error) {
	switch rec.Kind {
	case log.KindAppend:
		msg := &Message{Body: s.j.BodyOfSize(ref, rec.BodySize)}
		if structureOf == nil {
			return msg, ref, nil
		}
		var r appendedPart
		if err := decode(rec.Meta, &r); err != nil {
			return nil, ref, err
		}
		var err error
		msg.Structure, err = structureOf(r.Structure)
		return msg, ref, err
	case log.KindDeliver:
		var r deliverRecord
		if err := decode(rec.Meta, &r); err != nil {
			return nil, ref, err
		}
		msg := &Message{}
		msg.Body, ref = s.servedBody(ref, &r)
		if structureOf == nil {
			return msg, ref, nil
		}
		var err error
		if msg.Structure, err = structureOf(r.Structure); err != nil {
			return nil, ref, err
		}
		shiftStructure(msg.Structure, r.shift(), r.Trace)
		return msg, ref, nil
	}
	return nil, ref, fmt.Errorf("record %d is of kind %d: %w", ref.Seq, rec.Kind, log.ErrDamaged)
}

var _ transport.Body = (*composed)(nil)
