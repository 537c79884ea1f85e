// Package log implements the message log, the source of truth for a node's mail. Every change is
// recorded here before it is acknowledged to a client or peer.
//
// It handles segments, group commit, syncing and recovery, but does not interpret records. Engines
// write through mailstore/journal, which keeps the log and the view in order. DESIGN.md in this
// directory describes the format and rationale.
package log

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"posthouse/mesh/panics"
	"posthouse/transport"
)

// Kind identifies the engine that a record belongs to and the content of its Meta. The numbers are stored: never reuse
// one.
type Kind uint8

// The kinds of records.
const (
	KindAccept  Kind = 1  // queue: an accepted message, with its legs
	KindLeg     Kind = 2  // queue: results for the recipients of a leg
	KindDeliver Kind = 3  // mailstore: a delivery to one or more mailboxes; it also ends the queue's local leg
	KindAppend  Kind = 4  // mailstore: a message from IMAP APPEND
	KindFlags   Kind = 5  // mailstore
	KindExpunge Kind = 6  // mailstore
	KindCopy    Kind = 7  // mailstore: copy or move between folders
	KindFolder  Kind = 8  // mailstore: folder created, renamed, deleted or subscribed
	KindMailbox Kind = 9  // mailstore: mailbox created or removed
	KindSeen    Kind = 10 // queue: IDs of external legs that a gateway remembers

	KindRows    Kind = 13 // rows: small values that engines store with the mail
	KindArchive Kind = 14 // archive: whether it is enabled, and its read position
	KindWaiting Kind = 15 // queuecopies: a copy of another node's waiting message, or a change of one

	KindCheckpoint Kind = 11 // journal: the view's rows at a position
	KindContent    Kind = 12 // a body that other records refer to, written by compaction or for replicas
)

// Ref is the location of a record. Engines store it in the view and pass it back to read; they never compute one.
type Ref struct {
	_       struct{} `cbor:",toarray"`
	Segment uint64
	Offset  int64 // bytes from the segment's start to the record
	Seq     uint64
	CRC     uint32 // CRC32C of the record's header and meta
}

// IsZero reports whether r refers to no record.
func (r Ref) IsZero() bool { return r.Segment == 0 && r.Offset == 0 && r.Seq == 0 }

// Record is a record that was read back or has just been synced.
type Record struct {
	// Seq increases by one per record, with gaps after a full disk, the loss of the log's end, and compaction.
	Seq      uint64
	Kind     Kind
	Meta     []byte // the engine's own encoding; must not be modified
	BodySize int64  // bytes of the body; 0 for none
	Ref      Ref
	// Compacted means that the record was rewritten: it describes existing state, not a new event. Only Replay sets it.
	Compacted bool
	// Decoded is the value that Meta encodes, which saves decoding it. It is nil unless Options.Synced receives the
	// record and its Entry had one.
	Decoded any
}

// Entry is a record to be written.
type Entry struct {
	Kind Kind
	Meta []byte // at most MaxMeta bytes; Append takes ownership
	Body *Draft // sealed, and used in no other entry; nil for none
	// Decoded is passed on as Record.Decoded. It must not be modified after Append.
	Decoded any
}

// ErrDamaged is wrapped by every error that reports corrupt data on disk. The message names the file and offset.
var ErrDamaged = errors.New("damaged")

// ErrClosed is returned after Close, or after a failed write or sync has stopped the log. The error then also wraps the
// cause.
var ErrClosed = errors.New("log closed")

// Options configure a Log.
type Options struct {
	Dir string // directory of the segments; created if missing
	// Synced is called with the records of each group, in order and from one goroutine, once they are on disk and their
	// tickets are complete. It may keep the slice. It may block, which eventually blocks Admit. It must not call Admit
	// or Close.
	Synced func([]Record)

	// Refused, if not nil, is called whenever a group or a large body does not fit on the disk. It must not block.
	Refused func()
	// Damaged, if not nil, is called with each range of records in which a read, a replay or a compaction finds damage. It
	// must not block or use the log.
	Damaged func(first, last uint64)

	FS FS // nil: Disk
	// Position is the sequence up to which the view is durable, or 0 without a view. Damage at or before it is never
	// treated as a torn write.
	Position uint64
	// Epoch of new segments; 0: the highest found, 1 in a new log. A node that
	// was rolled back starts a higher one.
	Epoch uint64
	// Above is a number that all new file numbers exceed; 0: the highest in use. It keeps a log that was restored from
	// a backup from reusing names that were assigned after the backup.
	Above uint64

	SegmentSize    int64 // bytes after which a new segment begins; 0: 64 MiB
	SpoolThreshold int64 // largest body kept inside a record, bytes; 0: 256 KiB, at most 64 MiB
	OpenFiles      int   // segments kept open for reading; 0: 64
	// Patience is how long the writer may delay entries from AppendBehind; 0: 2 ms, negative: no delay.
	Patience time.Duration
	Rand     io.Reader    // for salts; nil: crypto/rand
	Logger   *slog.Logger // nil: silent
}

func (o *Options) defaults() error {
	if o.Dir == "" {
		return errors.New("no folder for the log")
	}
	if o.FS == nil {
		o.FS = Disk{}
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Rand == nil {
		o.Rand = rand.Reader
	}
	if o.Synced == nil {
		o.Synced = func([]Record) {}
	}
	if o.Patience == 0 {
		o.Patience = patience
	}
	if o.Damaged == nil {
		o.Damaged = func(uint64, uint64) {}
	}
	if o.Refused == nil {
		o.Refused = func() {}
	}
	if o.SegmentSize <= 0 {
		o.SegmentSize = 64 << 20
	}
	if o.SpoolThreshold <= 0 {
		o.SpoolThreshold = 256 << 10
	}
	o.SpoolThreshold = min(o.SpoolThreshold, 64<<20)
	if o.OpenFiles <= 0 {
		o.OpenFiles = 64
	}
	return nil
}

// Log is an append-only sequence of records on disk.
type Log struct {
	opt   Options
	fs    FS
	lock  io.Closer
	epoch uint64
	files *files

	buffers      sync.Pool // of *[recordReadBytes]byte, for record headers
	chunkBuffers sync.Pool // of *chunkBuffer, for readers of body segments
	spoolBuffers sync.Pool // of *[spoolBlock]byte, for drafts

	mu         sync.Mutex
	segs       []*segment // log segments in order
	lost       []uint64   // log segments without a header
	holes      bool       // segments were missing or without a header at open
	compacting bool
	stuck      bool                // a replaced segment could not be removed
	rolling    bool                // the next group begins a segment
	pending    []batch             // appended, not yet taken by the writer
	urgent     int                 // number of pending batches that a caller waits for
	spare      []batch             // the writer's previous batches, for reuse
	waiting    int64               // bytes of pending, of the group being written, and of metas not yet applied
	handed     [][]Record          // synced, not yet taken by the applier
	next       uint64              // sequence of the next record
	number     uint64              // of the next segment
	live       map[uint64]struct{} // body segments whose draft has no synced record yet
	room       chan struct{}       // closed when waiting shrinks; nil if no Admit is blocked
	mark       uint64              // view position for the next group
	marked     bool                // mark has not been written yet
	closing    bool
	dead       error
	report     Report
	stats      Stats

	chunks  chan struct{} // semaphore for writes to spool files
	spools  chan struct{} // semaphore for syncs of spool files
	wake    chan struct{} // wakes the writer
	apply   chan struct{} // wakes the applier
	written chan struct{} // closed when the writer has exited
	applied chan struct{} // closed when the applier has exited
	failed  chan struct{}
	closed  sync.Once
	w       writer // of the writer goroutine
}

// Open opens or creates the log in opt.Dir and repairs a torn tail, ready for Replay and Append. The first record of a
// new log has Seq 1. Damage does not prevent opening; see Report. If the disk has no space for the repair, Open fails
// with transport.ErrNoSpace and leaves the records unchanged.
func Open(ctx context.Context, opt Options) (*Log, error) {
	if err := opt.defaults(); err != nil {
		return nil, err
	}
	l := &Log{
		opt: opt, fs: opt.FS, live: map[uint64]struct{}{},
		chunks: make(chan struct{}, 1), spools: make(chan struct{}, 1),
		wake: make(chan struct{}, 1), apply: make(chan struct{}, 1),
		written: make(chan struct{}), applied: make(chan struct{}), failed: make(chan struct{}),
	}
	if err := l.open(ctx); err != nil {
		return nil, fmt.Errorf("open log %s: %w", opt.Dir, noSpace(err))
	}
	go l.write()
	go l.runApplier()
	return l, nil
}

func (l *Log) open(ctx context.Context) (err error) {
	if err := l.fs.MkdirAll(l.opt.Dir); err != nil {
		return err
	}
	if l.lock, err = l.fs.Lock(l.opt.Dir); err != nil {
		return err
	}
	l.files = newFiles(l)
	if err := l.recover(ctx); err != nil {
		l.files.close()
		l.lock.Close()
		return err
	}
	return nil
}

func (l *Log) path(number uint64, ext string) string {
	return filepath.Join(l.opt.Dir, fileName(number, ext))
}

func (l *Log) syncDir() error {
	return l.fs.SyncDir(l.opt.Dir)
}

// End returns the sequence number of the last record appended; 0 for an empty
// log.
func (l *Log) End() uint64 { l.mu.Lock(); defer l.mu.Unlock(); return l.next - 1 }

// Report returns what Open, and Replay since then, found.
func (l *Log) Report() Report {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.report
	r.Damage = append([]Damage(nil), r.Damage...)
	r.Cut = append([]Cut(nil), r.Cut...)
	return r
}

// Append assigns consecutive sequence numbers to the entries and queues them for the writer, without waiting for the
// disk. They are written in one group, so all or none survive a crash. The log order is the order of calls, so a caller
// that holds its own lock while it chooses a UID and appends gets UIDs in log order.
//
// On a full disk the ticket fails with transport.ErrNoSpace, the log continues, and the numbers are never reused. The
// caller must therefore not expose the records, or make later ones depend on them, before they are synced.
func (l *Log) Append(entries ...Entry) *Ticket { return l.append(true, entries) }

// AppendBehind is Append for entries that no client or peer waits for, such as the record that ends a leg. The writer
// may delay them briefly, so that they share the sync of an urgent entry.
func (l *Log) AppendBehind(entries ...Entry) *Ticket { return l.append(false, entries) }

func (l *Log) append(urgent bool, entries []Entry) *Ticket {
	defer panics.Abort()
	b := batch{t: &Ticket{done: make(chan struct{})}, entries: entries, urgent: urgent}
	err := b.check()
	l.mu.Lock()
	b.t.first = l.next
	switch {
	case l.dead != nil:
		err = l.dead
	case l.closing:
		err = ErrClosed
	}
	if err == nil {
		l.next += uint64(len(entries))
		l.pending = append(l.pending, b)
		l.waiting += b.size
		if urgent {
			l.urgent++
		}
	}
	isHeld := len(l.pending) > 1 && l.mayHold() // the writer has already been woken for the first
	l.mu.Unlock()
	if err != nil {
		b.t.complete(err)
		return b.t
	}
	if !isHeld {
		poke(l.wake)
	}
	return b.t
}

func poke(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// maxWaitingBytes is how much may wait for the writer and the applier before Admit blocks.
const maxWaitingBytes = 16 << 20

// Admit blocks while too many bytes wait for the writer or for Synced. Call it before taking locks, with the size about
// to be appended. It reserves nothing.
func (l *Log) Admit(ctx context.Context, size int64) error {
	for {
		l.mu.Lock()
		if l.dead != nil || l.closing {
			err := l.dead
			l.mu.Unlock()
			if err == nil {
				err = ErrClosed
			}
			return err
		}
		if l.waiting == 0 || l.waiting+min(size, l.opt.SpoolThreshold) <= maxWaitingBytes {
			l.mu.Unlock()
			return ctx.Err()
		}
		if l.room == nil {
			l.room = make(chan struct{})
		}
		room := l.room
		l.mu.Unlock()
		select {
		case <-room:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// release subtracts n from l.waiting and wakes Admit. l.mu is held.
func (l *Log) release(n int64) {
	l.waiting -= n
	if l.room != nil {
		close(l.room)
		l.room = nil
	}
}

// Mark records that the view is durable up to n, so that the next start can detect an older view. The mark is stored in
// the next group, which is empty if there are no records to write. Mark does not wait.
func (l *Log) Mark(n uint64) {
	l.mu.Lock()
	more := n > l.mark
	if more {
		l.mark, l.marked = n, true
	}
	l.mu.Unlock()
	if more {
		poke(l.wake)
	}
}

// Failed is closed when a failed write or sync has stopped the log. The state of unacknowledged records is then
// unknown, so the process should exit and open the log again.
func (l *Log) Failed() <-chan struct{} { return l.failed }

// Err returns the error that stopped the log, or nil.
func (l *Log) Err() error { l.mu.Lock(); defer l.mu.Unlock(); return l.dead }

// Close writes the pending records, passes them to Synced, seals the last segment and closes all files. It returns Err.
func (l *Log) Close() error {
	l.closed.Do(func() {
		l.mu.Lock()
		l.closing = true
		l.release(0)
		l.mu.Unlock()
		poke(l.wake)
		<-l.written
		poke(l.apply)
		<-l.applied
		l.files.close()
		l.lock.Close()
	})
	return l.Err()
}

// noRoom is noSpace for a spooled body. It also calls Refused, because the sender waits to be notified of free space.
func (l *Log) noRoom(err error) error {
	err = noSpace(err)
	if errors.Is(err, transport.ErrNoSpace) {
		l.opt.Refused()
	}
	return err
}

// noSpace wraps err in transport.ErrNoSpace if the disk is full.
func noSpace(err error) error {
	if err != nil && isDiskFull(err) && !errors.Is(err, transport.ErrNoSpace) {
		return fmt.Errorf("%w: %w", transport.ErrNoSpace, err)
	}
	return err
}

// Ticket reports the outcome of an Append.
type Ticket struct {
	first uint64
	err   error
	done  chan struct{}
}

func (t *Ticket) complete(err error) {
	t.err = err
	close(t.done)
}

// First returns the sequence number of the first entry.
func (t *Ticket) First() uint64 { return t.first }

// Done is closed when the entries are on disk or never will be.
func (t *Ticket) Done() <-chan struct{} { return t.done }

// Err returns why the entries were not written. It is valid only after Done. With transport.ErrNoSpace they never will
// be, and the log continues. With ErrClosed the next Open may find either all of them or none.
func (t *Ticket) Err() error { return t.err }
