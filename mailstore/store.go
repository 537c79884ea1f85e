package mailstore

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"posthouse/mailstore/journal"
	"posthouse/mailstore/kv"
	"posthouse/mailstore/log"
	"posthouse/mesh"
	"posthouse/mesh/panics"
)

// Options configure a Store. The zero value is usable.
type Options struct {
	// Quota returns the limit of a mailbox in bytes, 0 for none. Nil: none.
	Quota func(mesh.MailboxID) int64
	// Self is this node, as Home names it.
	Self mesh.NodeID
	// Home returns a mailbox's home according to this node, and the version of that information; zero if unknown.
	// Deliveries to a mailbox with another home get Moved, even if its folders are still on this disk. If Home is nil,
	// every stored mailbox is local.
	Home func(mesh.MailboxID) (home mesh.NodeID, version uint64)
	// Now is the wall clock. Nil: time.Now.
	Now func() time.Time
	// TrustedNow is the time by which deleted messages expire. Nil: Now.
	TrustedNow func() time.Time
	// FullChanged, if not nil, is called when the result of Full or FoundRoom may have changed. It must not block.
	FullChanged func()
	// Renamed, if not nil, is called before RenameFolder returns, once for a folder and its children. It is not called
	// for INBOX, or for a move into Trash, which users regard as a deletion.
	Renamed func(ctx context.Context, m mesh.MailboxID, from, to string)
	// Cached bounds the folders whose messages are kept in memory without a
	// watcher. Default 256.
	Cached int
	// KeepDeleted is the number of days for which deleted messages are recoverable. Default 0.
	KeepDeleted int
	// MayErase reports whether a recoverable message may be given up early. record is its DeletedMessage.Record. Nil: always.
	MayErase func(m mesh.MailboxID, record uint64) bool
	// Held returns the mailboxes whose deleted messages do not expire by themselves, and since when; see held.go. Nil: none.
	Held func() map[mesh.MailboxID]time.Time
}

// Store holds the mailboxes of this node. It is safe for concurrent use.
type Store struct {
	j   *journal.Journal
	opt Options

	epoch atomic.Uint32 // added to every UIDVALIDITY, times renewStep
	tick  atomic.Uint64 // logical clock for the LRU order of folders
	seq   atomic.Uint64 // of the record being applied, or the last one

	batchBytes atomic.Int64 // memory held by all AppendBatches

	erased      erasure
	lastRemoval atomic.Uint64                                    // the sequence of the last record that can remove messages
	stored      func(Stored)                                     // see OnStored
	onKeywords  []func(mesh.MailboxID, []string)                 // see OnKeywords
	onOmitted   func(mesh.MailboxID, string, SpecialUse, string) // see OnOmittedKeyword
	changed     func(mesh.MailboxID, Event)                      // see OnChange

	buffers sync.Pool // of *[log.BufferSize]byte, for reading records

	sums       bodyCache // of the bodies that this node offers to replicas
	structures bodyCache // of the shared bodies of replicas that were found intact

	// Only Apply uses these. What the previous record touched stays resident until the view has its rows.
	touched        []*Mailbox
	grown          []*Folder
	forgotten      uint32 // all deliveries before this day are purged; 0: unknown
	purgeHeldUntil uint32 // the day whose records purge nothing
	purgingDay     uint32 // the day that is being purged
	lastPurged     []byte // its key; Badger would step over every deleted row before it

	mu     sync.Mutex
	boxes  map[mesh.MailboxID]weak.Pointer[Mailbox]
	recent [1024]*Mailbox // keeps recently used mailboxes in memory
	next   int
	busy   map[*Mailbox]struct{} // with pending records
	loaded map[*Folder]struct{}  // with messages in memory

	claims  claims
	holds   holds
	refused refusals
	signals signals
	wg      sync.WaitGroup // of undoIfRefused
}

// New registers the store with j, which must be open and not started yet.
func New(j *journal.Journal, opt Options) *Store {
	if opt.Cached <= 0 {
		opt.Cached = 256
	}
	if opt.Now == nil {
		opt.Now = time.Now
	}
	if opt.TrustedNow == nil {
		opt.TrustedNow = opt.Now
	}
	if opt.MayErase == nil {
		opt.MayErase = func(mesh.MailboxID, uint64) bool { return true }
	}
	if opt.Held == nil {
		opt.Held = func() map[mesh.MailboxID]time.Time { return nil }
	}
	s := &Store{
		j: j, opt: opt, stored: func(Stored) {}, changed: func(mesh.MailboxID, Event) {},
		boxes:  map[mesh.MailboxID]weak.Pointer[Mailbox]{},
		busy:   map[*Mailbox]struct{}{},
		loaded: map[*Folder]struct{}{},
	}
	s.claims.byKey = map[claimKey]*claim{}
	s.holds.held = map[mesh.MailboxID]chan struct{}{}
	s.refused.boxes = map[mesh.MailboxID]refusal{}
	if s.opt.FullChanged == nil {
		s.opt.FullChanged = func() {}
	}
	j.Register(s, log.KindDeliver, log.KindAppend, log.KindFlags, log.KindExpunge, log.KindCopy, log.KindFolder, log.KindMailbox,
		log.KindContent)
	return s
}

// Close waits for running calls of watchers. Call it after the journal is closed.
func (s *Store) Close() {
	s.wg.Wait()
	s.signals.wg.Wait()
}

// undoIfRefused calls undo if the log refuses the ticket's records. It waits for the outcome, or does so in the
// background if ctx has ended.
func (s *Store) undoIfRefused(ctx context.Context, t *journal.Ticket, undo func()) {
	wait := func() {
		if t.Synced(context.Background()) != nil {
			undo()
		}
	}
	if ctx.Err() == nil {
		wait()
		return
	}
	s.wg.Go(wait)
}

// Create creates a mailbox with INBOX, Drafts, Sent, Junk, Trash and Archive, all subscribed. It does nothing if the
// mailbox exists. epoch is added to the store's epoch in its UIDVALIDITYs: a mailbox that was lost at another node
// needs a later epoch than it had there.
func (s *Store) Create(ctx context.Context, id mesh.MailboxID, epoch uint32) error {
	if id.IsZero() {
		return ErrNoMailbox
	}
	mb, err := s.resident(id)
	if err != nil {
		return err
	}
	if mb.isPresent() {
		return nil
	}
	if err := s.loadEpoch(); err != nil { // the new UIDVALIDITYs are visible immediately
		return err
	}
	// The epoch is relative to the store's, because a node that lost the mailbox by going back to an older disk, and
	// was renewed, creates it again with the same argument.
	r := mailboxRecord{Version: recordVersion, Op: opCreate, Mailbox: id, Epoch: epoch}
	for i, f := range standardFolders {
		r.New = append(r.New, newFolder{ID: uint32(i + 1), Name: f.name, Use: f.use})
		r.Subscribe = append(r.Subscribe, f.name)
	}
	meta := encode(r)
	if err := s.j.Admit(ctx, int64(len(meta))); err != nil {
		return err
	}
	return s.j.Append(log.Entry{Kind: log.KindMailbox, Meta: meta}).Applied(ctx)
}

var standardFolders = []struct {
	name string
	use  SpecialUse
}{
	{inbox, ""}, {"Drafts", Drafts}, {"Sent", Sent}, {"Junk", Junk}, {"Trash", Trash}, {"Archive", Archive},
}

// Folder returns the name of the standard folder with this use, or "".
func (u SpecialUse) Folder() string {
	for _, x := range standardFolders {
		if u != "" && x.use == u {
			return x.name
		}
	}
	return ""
}

const (
	inbox   = "INBOX"
	inboxID = 1 // of each mailbox
)

// Has reports whether the mailbox exists here.
func (s *Store) Has(id mesh.MailboxID) bool {
	mb, err := s.resident(id)
	return err == nil && mb.isPresent()
}

// Mailbox opens a mailbox, or returns ErrNoMailbox if it is not here.
func (s *Store) Mailbox(id mesh.MailboxID) (*Mailbox, error) {
	mb, err := s.resident(id)
	if err != nil {
		return nil, err
	}
	if !mb.isPresent() {
		return nil, ErrNoMailbox
	}
	return mb, nil
}

// Mailboxes calls f with each mailbox of this node until it returns false.
func (s *Store) Mailboxes(f func(mesh.MailboxID) bool) error {
	prefix := []byte("mB")
	return s.j.View().Scan(prefix, nil, func(k, _ []byte) bool {
		var id mesh.MailboxID
		copy(id[:], k[len(prefix):])
		return f(id)
	})
}

// Renew gives every folder a new UIDVALIDITY, higher than any that it has had, even in lost log records. It must be
// called after the log has lost its end, before clients are served.
func (s *Store) Renew(ctx context.Context) error { return s.RenewAt(ctx, 0) }

// EpochsPerRollback is the distance between the epochs that RenewAt gives after successive rollbacks. The gap is for other
// renewals and for Mailbox.RaiseEpoch, whose records the next rollback may lose.
const EpochsPerRollback = 16

// RenewAt is Renew for a store that has been rolled back the given number of times, and may have lost the record of an earlier
// renewal.
func (s *Store) RenewAt(ctx context.Context, rollbacks uint32) error {
	epoch, err := s.NextEpoch(rollbacks)
	if err != nil {
		return err
	}
	return s.RenewTo(ctx, epoch)
}

// NextEpoch returns the epoch that RenewAt would give the store.
func (s *Store) NextEpoch(rollbacks uint32) (uint32, error) {
	err := s.loadEpoch()
	return max(s.epoch.Load()+1, rollbacks*EpochsPerRollback), err
}

// RenewTo is Renew to the given epoch, or to the next one if that is higher.
func (s *Store) RenewTo(ctx context.Context, epoch uint32) error {
	if err := s.loadEpoch(); err != nil {
		return err
	}
	meta := encode(mailboxRecord{Version: recordVersion, Op: opRenew, Epoch: max(s.epoch.Load()+1, epoch)})
	return s.j.Append(log.Entry{Kind: log.KindMailbox, Meta: meta}).Applied(ctx)
}

func (s *Store) loadEpoch() error {
	row, ok, err := s.j.View().Get(epochKey)
	if err != nil || !ok {
		return err
	}
	r := rowReader{b: row}
	r.version()
	e := uint32(r.uint())
	if r.bad {
		return fmt.Errorf("epoch row: %w", errRow)
	}
	if e > s.epoch.Load() {
		s.epoch.Store(e)
	}
	return nil
}

func epochRow(e uint32) []byte { return binary.AppendUvarint([]byte{rowVersion}, uint64(e)) }

// resident returns a mailbox's state, even if the mailbox does not exist. It loads it from the view if it is not in
// memory.
//
// This is safe concurrently with Apply, which changes only resident mailboxes and keeps them resident until the next
// record, when the view has their rows. A mailbox that is loaded from the view is therefore untouched by any record in
// progress, and Apply waits for a load in progress.
func (s *Store) resident(id mesh.MailboxID) (*Mailbox, error) {
	defer panics.Abort()
	s.mu.Lock()
	mb := s.boxes[id].Value()
	mine := mb == nil
	if mine {
		mb = newMailbox(s, id)
		s.boxes[id] = weak.Make(mb)
	}
	if s.recent[mb.slot] != mb {
		mb.slot = s.next
		s.recent[s.next] = mb
		s.next = (s.next + 1) % len(s.recent)
	}
	s.mu.Unlock()
	if !mine {
		<-mb.ready
		return mb, mb.err
	}
	if mb.err = mb.load(); mb.err != nil {
		mb.err = fmt.Errorf("read mailbox %s: %w", id, mb.err)
		s.mu.Lock()
		delete(s.boxes, id)
		s.mu.Unlock()
	}
	close(mb.ready)
	return mb, mb.err
}

// settle releases what was retained for the record before seq, whose rows are now in the view.
func (s *Store) settle(seq uint64) {
	s.seq.Store(seq)
	s.claims.settle()
	for _, f := range s.grown {
		f.mb.mu.Lock()
		f.addedUnindexed = nil
		f.mb.mu.Unlock()
	}
	s.grown = s.grown[:0]
	clear(s.touched)
	s.touched = s.touched[:0]
}

// touch makes a mailbox resident for Apply.
func (s *Store) touch(id mesh.MailboxID) (*Mailbox, error) {
	mb, err := s.resident(id)
	if err == nil {
		s.touched = append(s.touched, mb)
	}
	return mb, err
}

// pin keeps a mailbox in memory while it has pending records. The caller holds mb.mu, here and in unpin.
func (s *Store) pin(mb *Mailbox) { s.mu.Lock(); s.busy[mb] = struct{}{}; s.mu.Unlock() }

func (s *Store) unpin(mb *Mailbox) { s.mu.Lock(); delete(s.busy, mb); s.mu.Unlock() }

// cache notes that f is loaded, and unloads the least recently used folders if there are too many. No lock is held.
func (s *Store) cache(f *Folder) {
	s.mu.Lock()
	s.loaded[f] = struct{}{}
	var old []*Folder
	if over := len(s.loaded) - s.opt.Cached; over > 0 {
		for g := range s.loaded {
			if g != f {
				old = append(old, g)
			}
		}
		slices.SortFunc(old, func(a, b *Folder) int {
			if a.used.Load() < b.used.Load() {
				return -1
			}
			return 1
		})
		old = old[:min(len(old), over+s.opt.Cached/8)]
	}
	s.mu.Unlock()
	for _, g := range old {
		g.mb.mu.Lock()
		idle := g.loaded && g.loading == nil && g.pending == 0 && len(g.watchers) == 0 && g.touchedAt != s.seq.Load()
		if idle {
			g.unload()
		}
		g.mb.mu.Unlock()
		if idle {
			s.mu.Lock()
			delete(s.loaded, g)
			s.mu.Unlock()
		}
	}
}

func (s *Store) uncache(f *Folder) { s.mu.Lock(); delete(s.loaded, f); s.mu.Unlock() }

// batch collects a record's rows; a folder's own row is written once, last.
type batch struct {
	*kv.Batch
	seq         uint64
	folders     []*Folder
	isCompacted bool // see log.Record.Compacted
	isLive      bool // false during a replay
}

func (b *batch) folder(f *Folder) {
	if !slices.Contains(b.folders, f) {
		b.folders = append(b.folders, f)
	}
}
