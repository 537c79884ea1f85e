package mailstore

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"posthouse/mailstore/log"
	"posthouse/mesh"
)

// A deleted message is recoverable for Options.KeepDeleted days: a row refers to it, which keeps its body in the log.
// giveup.go ends that period early.

// unknownKeyword stands for a keyword of a deleted message whose name is lost.
const unknownKeyword = ""

// DeletedMessage is a recoverable message that is no longer in any folder.
type DeletedMessage struct {
	Key      string    // identifies it for Restore
	Day      time.Time // when it was deleted: midnight, UTC
	Folder   string    // its former folder; "" if that was deleted too
	Info     Info      // without flags
	flags    bits
	mod      ModSeq // its last one in the folder, or 0 if it was deleted at another office
	keywords []string
	ref      log.Ref
	mb       *Mailbox
}

// Message reads the message.
func (d *DeletedMessage) Message() (*Message, error) {
	m, err := d.mb.s.content(d.ref)
	if err != nil {
		return nil, fmt.Errorf("read a deleted message of %s: %w", d.mb.id, err)
	}
	m.Info = d.Info
	return m, nil
}

// SystemFlags returns the system flags that the message had when it was deleted.
func (d *DeletedMessage) SystemFlags() (flags []Flag) {
	for i, flag := range systemFlags {
		if d.flags&(1<<i) != 0 {
			flags = append(flags, flag)
		}
	}
	return flags
}

func deletedPrefix(m mesh.MailboxID) []byte { return append([]byte("mG"), m[:]...) }

func deletedKey(m mesh.MailboxID, day, folder uint32, uid UID) []byte {
	k := binary.BigEndian.AppendUint32(deletedPrefix(m), day)
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(k, folder), uint32(uid))
}

const deletedKeySize = 2 + 16 + 4 + 4 + 4

func deletedDay(k []byte) uint32 { return binary.BigEndian.Uint32(k[18:]) }

// today returns the current day since 1970, or 0 if deleted messages are not kept.
func (s *Store) today() uint32 {
	if s.opt.KeepDeleted == 0 {
		return 0
	}
	return uint32(s.opt.Now().Unix() / (24 * 3600))
}

// erasure synchronizes recovery with compaction.
type erasure struct {
	sync.RWMutex             // read-locked while messages are being recovered
	isPending    atomic.Bool // Live has marked a recoverable message
}

// oldestDeleted is the first day whose deleted messages can be recovered.
func (s *Store) oldestDeleted() uint32 {
	keep, today := uint32(s.opt.KeepDeleted), min(s.today(), uint32(max(s.opt.TrustedNow().Unix(), 0)/secondsPerDay))
	return max(max(today, keep)-keep, 1)
}

// oldestKept is the first day whose deleted messages stay in the log: one more, because a user may be about to recover them.
func (s *Store) oldestKept() uint32 {
	if s.opt.KeepDeleted == 0 {
		return math.MaxUint32
	}
	return s.oldestDeleted() - 1
}

// Deleted returns the recoverable messages, most recently deleted first. It omits those that still have a copy in the
// mailbox, because mail clients move a message by copying and deleting it.
func (mb *Mailbox) Deleted() (out []DeletedMessage, err error) {
	there := map[uint64]bool{} // by the record with its structure, which copies share
	names := map[uint32]string{}
	tables := map[uint32]keywordTable{}
	for _, x := range mb.Folders() {
		f, err := mb.Folder(x.Name)
		if errors.Is(err, ErrNoFolder) {
			continue // a name without a folder
		}
		if err == nil {
			err = f.lockLoaded()
		}
		if errors.Is(err, ErrNoFolder) {
			continue
		}
		if err != nil {
			return nil, err
		}
		names[f.id] = f.name
		tables[f.id] = slices.Clone(f.keywords)
		if len(f.keywords) == MaxKeywords { // in a full table, a bit may have gone to another keyword
			tables[f.id] = slices.Repeat([]string{unknownKeyword}, MaxKeywords)
		}
		for i := range f.msgs {
			there[f.msgs[i].seq] = true
		}
		mb.mu.Unlock()
	}
	var bad error
	var offered []DeletedMessage
	first := mb.s.oldestDeleted()
	err = mb.s.j.View().Scan(deletedPrefix(mb.id), deletedKey(mb.id, first, 0, 0), func(k, v []byte) bool {
		var m msg
		bad = m.parse(0, v)
		d, folder := mb.deletedMessage(k, &m), binary.BigEndian.Uint32(k[22:])
		d.Folder, d.keywords = names[folder], tables[folder].keywordsOf(&m)
		if markOf(k) == offeredMark { // it precedes any row of the same message that a stolen home has chosen
			offered = append(offered, d)
		} else if markOf(k) != safeguardMark {
			out = append(out, d)
		}
		return bad == nil
	})
	if err = errors.Join(err, bad); err != nil {
		return nil, err
	}
	out = append(out, offered...)
	slices.Reverse(out)
	return slices.DeleteFunc(out, func(d DeletedMessage) bool { had := there[d.ref.Seq]; there[d.ref.Seq] = true; return had }), nil
}

// deletedMessage describes a row, without its folder and keywords.
func (mb *Mailbox) deletedMessage(key []byte, m *msg) DeletedMessage {
	return DeletedMessage{
		Key:   string(key[18:]),
		Day:   time.Unix(int64(deletedDay(key))*secondsPerDay, 0).UTC(),
		Info:  Info{UID: UID(binary.BigEndian.Uint32(key[26:])), Size: m.size, Received: time.Unix(m.received, 0).UTC()},
		flags: m.flags,
		mod:   m.mod,
		ref:   m.ref(),
		mb:    mb,
	}
}

// Restore recovers deleted messages into the folder, and returns how many were still recoverable. It ignores the quota.
func (f *Folder) Restore(ctx context.Context, ds []DeletedMessage) (restored int, err error) {
	f.mb.s.erased.RLock()
	defer f.mb.s.erased.RUnlock()
	first, keys := f.mb.s.oldestDeleted(), []string(nil)
	keywords := map[string][]string{}
	for _, d := range ds {
		m, err := d.Message()
		if err == nil {
			var r io.ReadCloser
			if r, err = m.Body.Open(); err == nil {
				r.Close()
			}
		}
		if err == nil && deletedDay(append(deletedPrefix(f.mb.id), d.Key...)) >= first {
			keys = append(keys, d.Key)
			keywords[d.Key] = d.keywords
		}
	}
	for part := range slices.Chunk(keys, perRecord) {
		if err := f.mb.mayChange(ctx); err != nil {
			return restored, err
		}
		if err := f.mb.s.j.Admit(ctx, 256); err != nil {
			return restored, err
		}
		r := copyRecord{Version: recordVersion, Mailbox: f.mb.id, To: f.id}
		for _, k := range part {
			r.Deleted = append(r.Deleted, []byte(k))
		}
		if err := f.lock(); err != nil {
			return restored, err
		}
		if r.First, err = f.reserveUIDs(len(part)); err != nil {
			f.mb.mu.Unlock()
			return restored, err
		}
		r.ToModSeq = f.reserveMod()
		res := &result{}
		if err := f.mb.commit(context.WithoutCancel(ctx), []log.Entry{{Kind: log.KindCopy, Meta: encode(&r)}},
			[]*recordEffect{{folders: [2]*Folder{f}, result: res}}); err != nil {
			return restored, fmt.Errorf("restore in %s: %w", f.mb.id, err)
		}
		if res.gone {
			return restored, ErrNoFolder
		}
		restored += len(res.dest)
		if len(res.dest) == len(part) { // otherwise it is unknown which were recovered
			f.restoreKeywords(ctx, res.dest, part, keywords)
		}
	}
	return restored, nil
}

// restoreKeywords gives recovered messages the keywords that they had, by their keys.
func (f *Folder) restoreKeywords(ctx context.Context, uids []UID, keys []string, keywords map[string][]string) {
	owners := map[string][]UID{}
	for i, key := range keys {
		for _, keyword := range keywords[key] {
			owners[keyword] = append(owners[keyword], uids[i])
		}
	}
	for _, keyword := range slices.Sorted(maps.Keys(owners)) {
		if keyword == unknownKeyword {
			f.mb.mu.Lock()
			f.reportOmitted(keyword)
			f.mb.mu.Unlock()
			continue
		}
		change := FlagChange{UIDs: owners[keyword], Op: FlagsAdd, Flags: []Flag{Flag(keyword)}, AllowsExcess: true}
		f.ChangeFlags(ctx, change, maxModSeq) // a failure must not end the recovery
	}
}

// applyRestore is applyCopy for deleted messages.
func (mb *Mailbox) applyRestore(r *copyRecord, res *result, b *batch) error {
	f := mb.folders[r.To]
	if f == nil {
		res.gone = true
		return nil
	}
	for n, k := range r.Deleted {
		k = append(deletedPrefix(mb.id), k...)
		row, ok, err := mb.s.j.View().Get(k)
		if err != nil {
			return err
		}
		if !ok || len(k) != deletedKeySize {
			continue
		}
		var m msg
		if err := m.parse(r.First+UID(n), row); err != nil {
			return err
		}
		m.flags &= systemMask &^ bitDeleted // the keywords were those of the old folder
		m.mod, m.created = r.ToModSeq, r.ToModSeq
		f.add(&m, b)
		res.dest = append(res.dest, m.uid)
		b.Delete(k)
	}
	f.uidNext = max(f.uidNext, r.First+UID(len(r.Deleted)))
	f.nextUID = max(f.nextUID, f.uidNext)
	f.advance(r.ToModSeq)
	b.folder(f)
	return nil
}

// keepDeleted makes the messages that a record deletes recoverable, and removes some expired ones.
func (f *Folder) keepDeleted(uids []UID, day uint32, b *batch) error {
	f.holdDeleted(uids, day, b)
	view, prefix, keep := f.mb.s.j.View(), deletedPrefix(f.mb.id), f.mb.s.opt.KeepDeleted
	// Only the record's own date is known during a replay. A clock that jumps ahead makes every day look old, so the rows of
	// a day stay until keep later days have rows.
	var days []uint32
	for next := uint32(0); len(days) <= keep; next = days[len(days)-1] + 1 {
		known := len(days)
		err := view.Scan(prefix, deletedKey(f.mb.id, next, 0, 0), func(k, _ []byte) bool { days = append(days, deletedDay(k)); return false })
		if err != nil || len(days) == known || days[0]+uint32(keep) >= day {
			return err
		}
	}
	n := 0
	return view.Scan(prefix, nil, func(k, _ []byte) bool {
		if deletedDay(k) != days[0] {
			return false
		}
		b.Delete(slices.Clone(k))
		n++
		return n < 2*len(uids)+64
	})
}

// forgetDeleted removes the recoverable messages of a mailbox that is being removed, except for the safeguarded ones.
func (mb *Mailbox) forgetDeleted(b *batch) error {
	return mb.s.j.View().Scan(deletedPrefix(mb.id), nil, func(k, _ []byte) bool {
		if markOf(k) != safeguardMark {
			b.Delete(slices.Clone(k))
		}
		return true
	})
}
