// Package journal keeps the message log and the view consistent. Storage engines (the mailboxes,
// the queue) append records through it and receive every record back, in log order, to apply. The
// same code applies a new record and one that is replayed at startup.
//
// An engine must follow these rules:
//   - Choose IDs and UIDs before Append, under the engine's own lock, and call
//     Append while holding it, so that UID order matches log order.
//   - Change state, in memory and through the batch, only in Apply.
//   - Apply never waits for Append or Admit, does no I/O other than reading the
//     view, and is deterministic for a given record and state.
//
// The journal does not interpret records. DESIGN.md in this directory describes the startup
// sequence, the lock order and how each mismatch between log and view is handled.
package journal

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"posthouse/mailstore/kv"
	"posthouse/mailstore/log"
	"posthouse/transport"
)

// Engine applies records. Apply is called by one goroutine, in log order, once per record. live is false during replay.
// An error stops the journal, so it must mean a bug or a damaged record, never a full disk.
type Engine interface {
	Apply(rec log.Record, b *kv.Batch, live bool) error
}

// Renewer is an Engine that is notified when the log has lost records that clients may have seen. It renews what
// clients rely on, such as UIDVALIDITY. Start calls Renew after the replay. Renew may append and wait.
type Renewer interface {
	Renew(ctx context.Context) error
}

// ErrClosed is returned by a journal that was closed.
var ErrClosed = errors.New("journal closed")

// Journal ties a log and a view together. It is safe for concurrent use once
// started.
type Journal struct {
	lg   *log.Log
	view *kv.View
	slog *slog.Logger

	engines map[log.Kind][]Engine
	all     []Engine // each once, in order of registration
	renew   bool     // the log lost its end
	started atomic.Bool

	applied atomic.Uint64
	waiting atomic.Int32 // len(waiters), so that synced need not lock when there are none

	// Used only by the applying goroutine.
	marked        uint64
	unmarkedBytes int64 // bytes of records since the last mark

	turn          turn
	appendedBytes atomic.Int64 // about how much the log has grown since Start
	hasReleased   atomic.Bool  // since the engines were last asked, a record may have ended the need for another

	// Used only by the running Tidy or Copy.
	closedAt        uint64            // position up to which complete segments have every change
	checkpointDueAt int64             // the value of appendedBytes at which the log's size is read again
	isScanDue       bool              // the engines must be asked for their live records, also after an interruption
	surveys         map[uint64]survey // by segment
	segment         int64             // size of a segment
	spool           int64             // maximum size of an inline body
	verified        map[uint64]bool   // checkpoints that were read back
	incompressible  map[uint64]int64  // estimated live bytes of segments that compaction did not shrink; -1: damaged

	pins pins
	tail tailState

	space    func(full bool)
	refusals atomic.Uint64 // groups that the log refused because the disk was full
	short    chan struct{} // signals that a write was refused for lack of space
	removed  chan struct{} // see Removed
	full     atomic.Bool   // see Full

	done     chan struct{} // closed by fail and by Close
	watch    sync.WaitGroup
	once     sync.Once
	closeErr error // of Close

	mu         sync.Mutex
	waiters    []waiter
	failed     error
	conditions []Condition
	fullSince  time.Time
	disk       Disk
}

type waiter struct {
	seq uint64
	ch  chan error // has a buffer of one
}

// Options configure a Journal.
type Options struct {
	Log  log.Options // the journal sets Synced, Refused and Position
	View kv.Options  // the journal sets Damaged and Rebuilding
	// Space, if not nil, is called from one goroutine at the first refusal for lack of space, and when there is space
	// again.
	Space func(full bool)
	// Logger is also the default for the log and the view. Nil disables logging.
	Logger *slog.Logger
}

// Open opens the view and then the log, and resolves any mismatch between them. Register the engines next, then call
// Start.
func Open(ctx context.Context, opt Options) (*Journal, error) {
	if opt.Logger == nil {
		opt.Logger = slog.New(slog.DiscardHandler)
	}
	if opt.Log.Logger == nil {
		opt.Log.Logger = opt.Logger
	}
	if opt.View.Logger == nil {
		opt.View.Logger = opt.Logger
	}
	j := &Journal{
		slog: opt.Logger, engines: map[log.Kind][]Engine{}, space: opt.Space,
		done: make(chan struct{}), short: make(chan struct{}, 1), removed: make(chan struct{}, 1),
		segment: opt.Log.SegmentSize, spool: opt.Log.SpoolThreshold, verified: map[uint64]bool{}, incompressible: map[uint64]int64{},
		surveys: map[uint64]survey{},
	}
	if j.segment <= 0 {
		j.segment = 64 << 20
	}
	if j.spool <= 0 {
		j.spool = 256 << 10
	}
	opt.View.Damaged = func(err error) {
		j.note(CondViewDamaged, fmt.Sprintf("the mail store index is damaged and will be rebuilt at the next start: %v", err))
	}
	opt.View.Rebuilding = func(why string) {
		j.note(CondViewRebuilt, "the mail store index was set aside and rebuilt from the log: "+why)
	}
	var err error
	if j.view, err = openView(ctx, opt); err != nil {
		return nil, err
	}
	opt.Log.Synced, opt.Log.Refused, opt.Log.Position = j.synced, j.refusedByLog, j.view.Durable()
	if j.lg, err = log.Open(ctx, opt.Log); err != nil {
		j.view.Close()
		return nil, err
	}
	if err := j.reconcile(ctx); err != nil {
		j.lg.Close()
		j.view.Close()
		return nil, err
	}
	return j, nil
}

// openView opens the view. If space is short, it first removes the temporary file of an interrupted compaction.
func openView(ctx context.Context, opt Options) (*kv.View, error) {
	view, err := kv.Open(ctx, opt.View)
	if errors.Is(err, kv.ErrNoSpace) && log.RemoveUnfinished(opt.Log) == nil {
		return kv.Open(ctx, opt.View)
	}
	return view, err
}

// reconcile resolves a mismatch between the log and the view.
func (j *Journal) reconcile(ctx context.Context) error {
	r, at := j.lg.Report(), j.view.Applied()
	j.noteDamage(r)
	var why string
	switch {
	case r.LostEnd || at > r.End:
		// The log lost synced records, so numbers that clients have seen could be assigned again.
		j.renew = true
		why = fmt.Sprintf("the message log ends at record %d, but record %d had been stored", r.End, max(at, r.Mark))
		j.note(CondLogLostEnd, why+"; mail received just before the shutdown may be missing")
	case at > 0 && (at < r.Mark && !j.view.Building() || at < r.Compacted):
		why = fmt.Sprintf("the index ends at record %d, but had been stored up to %d", at, r.Mark)
		j.note(CondViewOld, why+"; the index is being rebuilt from the log, and no mail is missing")
	default:
		return nil
	}
	j.slog.Warn("log and view disagree: the view is rebuilt", "reason", why)
	if at == 0 {
		return nil
	}
	if err := j.view.Reset(ctx, why, true); err != nil {
		return fmt.Errorf("set view aside: %w", err)
	}
	return nil
}

// Register makes e apply the records of the given kinds. Engines that share a kind apply it in the order of
// registration. Register must be called before Start.
func (j *Journal) Register(e Engine, kinds ...log.Kind) {
	for _, k := range kinds {
		j.engines[k] = append(j.engines[k], e)
	}
	for _, had := range j.all {
		if had == e {
			return
		}
	}
	j.all = append(j.all, e)
}

// Start replays the records after the view's position, and then accepts new ones.
func (j *Journal) Start(ctx context.Context) error {
	return j.start(ctx, func(uint64, uint64) {})
}

// Rebuild is like Start, but sets the view aside first, so that every record is applied again. It calls progress
// periodically and at the end, with the current and the last sequence.
func (j *Journal) Rebuild(ctx context.Context, progress func(done, total uint64)) error {
	if err := j.view.Reset(ctx, "rebuild requested", true); err != nil {
		return fmt.Errorf("set view aside: %w", err)
	}
	return j.start(ctx, progress)
}

// progressEvery is the number of records between two calls of progress.
const progressEvery = 1 << 13

func (j *Journal) start(ctx context.Context, progress func(done, total uint64)) error {
	from, end := j.view.Applied(), j.lg.Report().End
	if from == 0 {
		var err error
		if from, err = j.restore(ctx); err != nil {
			return err
		}
	}
	if from == 0 {
		j.view.Target(end)
	}
	n, last, begun, whole := uint64(0), from, time.Now(), j.lg.Report().Compacted
	err := j.lg.Replay(ctx, from+1, func(r log.Record) error {
		if n++; n%progressEvery == 0 {
			progress(r.Seq, end)
		}
		if err := j.room(ctx); err != nil {
			return err
		}
		// Even if this record is unchanged, later ones may have been dropped.
		if r.Compacted = r.Compacted || r.Seq <= whole; !r.Compacted {
			if err := j.noteGap(last, r.Seq); err != nil {
				return err
			}
		}
		last = r.Seq
		return j.apply(r, false)
	})
	if err == nil {
		err = j.noteGap(last, end+1)
	}
	if err != nil {
		return fmt.Errorf("replay after record %d: %w", last, err)
	}
	progress(max(last, end), end)
	j.noteDamage(j.lg.Report())
	j.applied.Store(j.view.Applied())
	j.tail.lastChange.Store(j.view.Applied())
	j.marked = max(j.lg.Report().Mark, j.view.Durable())
	if n > 0 {
		j.slog.Info("log replayed", "records", n, "took", time.Since(begun))
	}
	j.started.Store(true)
	j.watch.Go(func() {
		select {
		case <-j.lg.Failed():
			j.fail(fmt.Errorf("message log: %w", j.lg.Err()))
		case <-j.done:
		}
	})
	j.watch.Go(j.watchSpace)
	if !j.renew {
		return nil
	}
	for _, e := range j.all {
		if r, ok := e.(Renewer); ok {
			if err := r.Renew(ctx); err != nil {
				return fmt.Errorf("renew after lost records: %w", err)
			}
		}
	}
	return nil
}

// roomPoll is how often a replay looks for space on a full disk.
const roomPoll = time.Second

// room waits until the view accepts more rows, even on a full disk: during replay there is no client to refuse.
func (j *Journal) room(ctx context.Context) error {
	for {
		err := j.view.Room(ctx)
		if !errors.Is(err, kv.ErrNoSpace) {
			return err
		}
		t := time.NewTimer(roomPoll)
		select {
		case <-t.C:
		case <-ctx.Done():
			t.Stop()
			return context.Cause(ctx)
		}
	}
}

func (j *Journal) apply(r log.Record, live bool) error {
	var b kv.Batch
	if r.Kind == log.KindCheckpoint {
		if err := j.applyCheckpoint(r, &b); err != nil {
			return fmt.Errorf("apply record %d: %w", r.Seq, err)
		}
	}
	for _, e := range j.engines[r.Kind] {
		if err := e.Apply(r, &b, live); err != nil {
			return fmt.Errorf("apply record %d: %w", r.Seq, err)
		}
	}
	j.noteChange(r)
	err := j.view.Apply(r.Seq, &b)
	if mayRelease(r.Kind) {
		j.hasReleased.Store(true)
	}
	return err
}

// synced applies a group that is on disk.
func (j *Journal) synced(rs []log.Record) {
	if len(rs) == 0 || j.Err() != nil {
		return
	}
	for _, r := range rs {
		if err := j.apply(r, true); err != nil {
			j.fail(err)
			return
		}
		size := int64(len(r.Meta)) + r.BodySize
		j.unmarkedBytes += size
		j.appendedBytes.Add(size + headerCost)
	}
	j.applied.Store(rs[len(rs)-1].Seq)
	if j.waiting.Load() > 0 {
		j.wakeWaiters()
	}
	j.mark()
}

// A mark is written when the view has advanced by this many records or bytes. It shares the next group's sync, so an
// idle journal writes none.
const (
	markRecords = 1024
	markBytes   = 8 << 20
)

func (j *Journal) mark() {
	d := j.view.Durable()
	if d >= j.marked+markRecords || d > j.marked && j.unmarkedBytes >= markBytes {
		j.marked, j.unmarkedBytes = d, 0
		j.lg.Mark(d)
	}
}

// wakeWaiters notifies the waiters whose records are applied.
func (j *Journal) wakeWaiters() {
	j.mu.Lock()
	defer j.mu.Unlock()
	at, left := j.applied.Load(), j.waiters[:0]
	for _, w := range j.waiters {
		if w.seq <= at {
			w.ch <- nil
		} else {
			left = append(left, w)
		}
	}
	clear(j.waiters[len(left):])
	j.waiters = left
	j.waiting.Store(int32(len(left)))
}

// fail stops the journal. Only the first error is kept.
func (j *Journal) fail(err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.failed != nil {
		return
	}
	j.failed = err
	for _, w := range j.waiters {
		w.ch <- err
	}
	j.waiters = nil
	j.waiting.Store(0)
	close(j.done)
	if !errors.Is(err, ErrClosed) {
		j.slog.Error("journal stopped", "err", err)
	}
}

// Done is closed when the journal has stopped: it was closed, or applying a record, writing the view or syncing the log
// failed. The process should then exit. Everything acknowledged is on disk.
func (j *Journal) Done() <-chan struct{} { return j.done }

// Err returns why the journal stopped, or nil.
func (j *Journal) Err() error { j.mu.Lock(); defer j.mu.Unlock(); return j.failed }

// Admit waits until the log and the view accept size more bytes. It fails with transport.ErrNoSpace below the
// free-space floor. Call it before taking locks.
func (j *Journal) Admit(ctx context.Context, size int64) error {
	if err := j.Err(); err != nil {
		return err
	}
	if j.view.Full() {
		return j.refuse()
	}
	if err := j.view.Room(ctx); errors.Is(err, kv.ErrNoSpace) {
		return j.refuse()
	} else if err != nil {
		return err
	}
	return j.lg.Admit(ctx, size)
}

// AdmitRemoval is Admit for deletions and the steps that lead to them, such as flag changes and moves to the trash. On
// a full disk it may use the reserve, and signals Removed.
func (j *Journal) AdmitRemoval(ctx context.Context, size int64) error {
	if !j.view.Full() {
		return j.Admit(ctx, size)
	}
	if err := j.Err(); err != nil {
		return err
	}
	if j.view.Lend() < size {
		return j.refuse()
	}
	if err := j.view.Room(ctx); errors.Is(err, kv.ErrNoSpace) {
		return j.refuse()
	} else if err != nil {
		return err
	}
	select {
	case j.removed <- struct{}{}:
	default:
	}
	return j.lg.Admit(ctx, size)
}

// Removed signals that something was removed on a full disk. The receiver should soon call Tidy to reclaim the space.
func (j *Journal) Removed() <-chan struct{} { return j.removed }

// Append writes entries as one group; see log.Log.Append. It does not wait.
func (j *Journal) Append(entries ...log.Entry) *Ticket {
	return j.ticket(j.lg.Append(entries...), len(entries))
}

// AppendBehind is Append for entries that no client or peer waits for; see log.Log.AppendBehind.
func (j *Journal) AppendBehind(entries ...log.Entry) *Ticket {
	return j.ticket(j.lg.AppendBehind(entries...), len(entries))
}

func (j *Journal) ticket(t *log.Ticket, entries int) *Ticket {
	return &Ticket{j: j, t: t, last: t.First() + uint64(entries) - 1}
}

// NewDraft starts a body; see log.Draft.
func (j *Journal) NewDraft() *log.Draft { return j.lg.NewDraft() }

// Body returns the body of a record.
func (j *Journal) Body(ref log.Ref) transport.Body { return j.lg.Body(ref) }

// BodyOfSize returns the body of a record, whose size is known.
func (j *Journal) BodyOfSize(ref log.Ref, size int64) transport.Body {
	return j.lg.BodyOfSize(ref, size)
}

// Record reads a record back.
func (j *Journal) Record(ref log.Ref) (log.Record, error) { return j.lg.Record(ref) }

// RecordInto reads a record back, its meta into buf; see log.Log.RecordInto.
func (j *Journal) RecordInto(ref log.Ref, buf []byte) (log.Record, error) {
	return j.lg.RecordInto(ref, buf)
}

// Stats returns the log's counts.
func (j *Journal) Stats() log.Stats { return j.lg.Stats() }

// View returns the view, for reading.
func (j *Journal) View() *kv.View { return j.view }

// Applied returns the sequence of the last record that was applied.
func (j *Journal) Applied() uint64 { return j.applied.Load() }

// flushLimit is how long Close waits for the view to be flushed. The next start replays whatever was not written by
// then.
const flushLimit = 10 * time.Second

// Close writes and applies the pending records, and closes the log and the view. Its wait for a failed disk is bounded.
func (j *Journal) Close() error {
	return j.close(func() error {
		if j.started.Load() {
			ctx, cancel := context.WithTimeout(context.Background(), flushLimit)
			if err := j.view.Flush(ctx); err == nil {
				j.lg.Mark(j.view.Durable())
			}
			cancel()
		}
		j.view.Unbound()
		err := j.lg.Close()
		return errors.Join(err, j.view.Close())
	})
}

// Abort closes without flushing the view. With the log on a crashed file system, it simulates a power failure. It is
// only for tests.
func (j *Journal) Abort() {
	j.close(func() error {
		j.view.Unbound()
		j.view.Abort()
		j.lg.Close()
		return nil
	})
}

func (j *Journal) close(f func() error) error {
	j.once.Do(func() {
		j.closeErr = f()
		j.fail(ErrClosed)
		j.watch.Wait()
	})
	return j.closeErr
}
