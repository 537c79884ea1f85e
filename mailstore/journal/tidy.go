package journal

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"posthouse/mailstore/kv"
	"posthouse/mailstore/log"
	"posthouse/transport"
)

// Keeper is an Engine whose records may be compacted. Nothing is compacted unless all engines implement it.
//
// An engine that passes content to another one must register after it, as the queue does, because a delivery refers to
// the body of its accept record. It is then asked first, so content that moves between the two calls of Live is seen at
// least once.
type Keeper interface {
	Engine
	// Live calls mark for every record whose meta or body is read through the engine's rows, with its sequence and, if
	// known, the size of its body.
	Live(mark func(seq uint64, size int64)) error
	// Lasting reports whether records of a kind are never dropped. They must be few. They make a partial recovery
	// possible if all checkpoints are lost.
	Lasting(log.Kind) bool
}

// Expirer is a Keeper whose records can cease to be live without a change to its rows.
type Expirer interface {
	// HasExpiring reports whether the last call of Live has marked such a record.
	HasExpiring() bool
}

// TidyOptions configure Tidy. The zero value is for routine use.
type TidyOptions struct {
	// Rate limits reads and writes, in bytes per second; 0: no limit.
	Rate int64
	// Growth is the number of bytes by which the log grows between checkpoints, or twice the size of the last
	// checkpoint if that is more. The default is 64 MiB.
	Growth int64
	// Force writes checkpoints immediately and compacts every segment that has anything to erase.
	Force bool
	// Progress, if not nil, is called with the number of finished compactions, and the total.
	Progress func(done, total int)
}

// Tidied is the result of Tidy.
type Tidied struct {
	Checkpoints int   `json:"checkpoints"`
	Segments    int   `json:"segments"` // rewritten
	Before      int64 `json:"before"`   // bytes of the log's files
	After       int64 `json:"after"`
}

// Disk is the log's disk usage as of the last Tidy.
type Disk struct {
	Bytes      int64     // of all files of the log
	Live       int64     // estimated bytes that are still needed
	Segments   int       // complete ones
	Checkpoint uint64    // position of the newest; 0: none
	At         time.Time // when Live was last known without extrapolation
	// Compactable is the position up to which records can be dropped without further checkpoints.
	Compactable uint64
}

// Disk returns the figures of the last Tidy.
func (j *Journal) Disk() Disk { j.mu.Lock(); defer j.mu.Unlock(); return j.disk }

// LogBytes reads the size of all files of the log.
func (j *Journal) LogBytes() (int64, error) {
	use, err := j.lg.Usage()
	return use.Bytes, err
}

const (
	growth           = 64 << 20
	recordCost       = 1 << 10  // assumed size of a live record without its body
	minSavedBytes    = 64 << 10 // minimum bytes saved per segment; less if segments are small
	minSmallSegments = 8        // number of adjacent small segments that are merged
	// askEvery is how often the engines may be asked for their live records, which reads the whole view. A new checkpoint
	// or a full disk overrides it.
	askEvery = 12 * time.Hour
)

// Tidy reclaims disk space. It writes a checkpoint when the log has grown enough, and compacts complete segments up to
// the older checkpoint if they are mostly dead, or many and small. It may be called at any time after Start, one call
// at a time, and ctx or Copy may stop it at any point. Below the free-space floor, it writes only within the reserve and
// reclaims all that it can.
func (j *Journal) Tidy(ctx context.Context, opt TidyOptions) (t Tidied, err error) {
	// The state of the log is unknown after a panic here. A separate goroutine keeps the caller from recovering.
	var wg sync.WaitGroup
	wg.Go(func() { t, err = j.reclaim(ctx, opt) })
	wg.Wait()
	return t, err
}

func (j *Journal) reclaim(ctx context.Context, opt TidyOptions) (t Tidied, err error) {
	ctx, end, err := j.turn.beginTidy(ctx)
	if err != nil {
		return t, err
	}
	defer end()
	defer func() {
		if err != nil && ctx.Err() != nil {
			err = context.Cause(ctx) // ErrBusy if Copy has stopped it
		}
	}()
	if err := j.Err(); err != nil {
		return t, err
	}
	for _, e := range j.all {
		if _, ok := e.(Keeper); !ok {
			return t, fmt.Errorf("engine %T does not say what it needs", e)
		}
	}
	p := &tidy{j: j, opt: opt, full: j.view.Full(), budget: math.MaxInt64, pace: newPacer(ctx, opt.Rate)}
	if p.full {
		p.budget = j.view.Lend()
	}
	last := j.Disk()
	appended := j.appendedBytes.Load()
	isUrgent := p.full || opt.Force
	isRecent := time.Since(last.At).Abs() < askEvery
	if appended < j.checkpointDueAt && isRecent && !isUrgent && !j.isScanDue && opt.Growth == 0 { // Usage reads the size of every file
		return Tidied{Before: last.Bytes, After: last.Bytes}, nil
	}
	if p.use, err = j.lg.Usage(); err != nil {
		return t, err
	}
	t.Before, t.After = p.use.Bytes, p.use.Bytes
	if err := p.checkpoint(ctx, &t); err != nil {
		return t, err
	}
	d := Disk{Live: last.Live + p.use.Bytes - last.Bytes, At: last.At}
	j.isScanDue = j.isScanDue || t.Checkpoints > 0 || isUrgent || !isRecent && p.mayHaveDeadRecords(last.At)
	if j.isScanDue {
		j.hasReleased.Store(false)
		if err := p.compact(ctx, &t); err != nil {
			return t, err
		}
		if p.use, err = j.lg.Usage(); err != nil {
			return t, err
		}
		if d.Live = p.needed; opt.Force && !p.full {
			d.Live = p.use.Bytes
		}
	}
	if j.isScanDue || !isRecent {
		d.At = time.Now().UTC()
	}
	j.isScanDue = false
	j.checkpointDueAt = appended + min(p.due()-p.grown(), growth)

	t.After = p.use.Bytes
	d.Bytes = p.use.Bytes
	d.Live = min(d.Bytes, max(0, d.Live))
	d.Segments = len(p.use.Segments)
	if n := len(p.points); n > 0 {
		d.Checkpoint = p.points[n-1].at
	}
	if len(p.points) > 1 {
		d.Compactable = p.points[0].at
	}
	j.mu.Lock()
	j.disk = d
	j.mu.Unlock()
	if t.Segments > 0 {
		j.slog.Info("log compacted", "segments", t.Segments, "before", t.Before, "after", t.After)
	}
	return t, nil
}

// tidy is one run of Tidy.
type tidy struct {
	j      *Journal
	opt    TidyOptions
	full   bool
	budget int64 // bytes that may be written
	pace   *pacer
	use    log.Usage
	points []checkpoint
	live   *liveSet
	needed int64 // bytes of the log that stay, estimated
}

// checkpoint writes a checkpoint if one is due, and ensures that those in p.points are readable.
func (p *tidy) checkpoint(ctx context.Context, t *Tidied) (err error) {
	j := p.j
	if p.points, err = j.checkpoints(); err != nil {
		return err
	}
	whole := p.points[:0:0]
	for i := range p.points {
		c := &p.points[i]
		if !j.verified[c.ref.Seq] {
			err := j.verifyCheckpoint(ctx, c, p.pace.wait)
			if errors.Is(err, log.ErrDamaged) {
				j.noteDamaged("an index checkpoint", err)
				continue
			}
			if err != nil {
				return fmt.Errorf("read checkpoint %d: %w", c.ref.Seq, err)
			}
			j.verified[c.ref.Seq] = true
		}
		whole = append(whole, *c)
	}
	want := 0
	moved := len(p.points) < 2 || j.Applied() > p.points[0].at+2
	switch {
	case p.full && !p.canAffordCheckpoints():
	case len(whole) < len(p.points):
		want = 2 // two new ones push the damaged one off the list
	case moved && (p.opt.Force || p.full || p.erasureNeedsCheckpoints()):
		want = 2
	case p.grown() >= p.due():
		want = 1
	}
	for range want {
		left := p.budget / 2
		err := j.Checkpoint(ctx, func(n int) error {
			if left -= int64(n); left < 0 {
				return transport.ErrNoSpace
			}
			return p.pace.wait(n)
		})
		if p.full && errors.Is(err, transport.ErrNoSpace) {
			break // the older ones may be enough
		}
		if err != nil {
			return err
		}
		t.Checkpoints++
	}
	if want == 0 {
		p.points = whole
		return nil
	}
	if p.points, err = j.checkpoints(); err != nil {
		return err
	}
	p.use, err = j.lg.Usage()
	return err
}

// canAffordCheckpoints reports whether a full disk has space for two checkpoints, and whether the log after the older
// existing one is large enough that they may save more than they take.
func (p *tidy) canAffordCheckpoints() bool {
	if len(p.points) < 2 {
		return p.budget > 0
	}
	size := p.points[len(p.points)-1].size
	behind := p.use.Bytes - 2*size
	for _, s := range p.use.Segments {
		if s.Last <= p.points[0].at {
			behind -= s.Bytes + s.Bodies
		}
	}
	return 2*size < p.budget && behind > 4*size+minSavedBytes
}

// grown returns the bytes by which the log has grown since the last checkpoint.
func (p *tidy) grown() int64 {
	n, at := p.use.Bytes, uint64(0)
	if k := len(p.points); k > 0 {
		at, n = p.points[k-1].at, n-p.points[k-1].size
	}
	for _, s := range p.use.Segments {
		if s.Last <= at {
			n -= s.Bytes + s.Bodies
		}
	}
	return n
}

func (p *tidy) due() int64 {
	d := p.opt.Growth
	if d <= 0 {
		d = growth
	}
	if k := len(p.points); k > 0 {
		d = max(d, 2*p.points[k-1].size)
	}
	return d
}

// compact rewrites the segments where that pays off, emptiest first.
func (p *tidy) compact(ctx context.Context, t *Tidied) error {
	j := p.j
	if len(p.points) < 2 {
		p.needed = p.use.Bytes
		return nil
	}
	if err := j.view.Flush(ctx); err != nil && !(p.full && errors.Is(err, kv.ErrNoSpace)) {
		return fmt.Errorf("write view: %w", err)
	}
	floor := min(p.points[0].at, j.view.Durable())
	defer j.pins.beginCompaction()()
	if err := p.collectLive(); err != nil {
		return err
	}
	runs, err := p.runs(ctx, p.beforeTail(floor))
	if err != nil {
		return err
	}
	for i, r := range runs {
		if p.opt.Progress != nil {
			p.opt.Progress(i, len(runs))
		}
		if err := p.rewrite(ctx, r, floor, t); err != nil {
			return err
		}
	}
	if p.full {
		return p.compactRest(ctx, runs, floor, t)
	}
	return nil
}

// rewrite compacts a run, unless it is damaged or does not fit.
func (p *tidy) rewrite(ctx context.Context, r run, floor uint64, t *Tidied) error {
	j := p.j
	for i := range p.points { // including the newest, which a rebuild tries first
		if c := &p.points[i]; !j.verified[c.ref.Seq] {
			if err := j.verifyCheckpoint(ctx, c, p.pace.wait); err != nil {
				return fmt.Errorf("read checkpoint %d back: %w", c.ref.Seq, err)
			}
			j.verified[c.ref.Seq] = true
		}
	}
	if p.full {
		p.budget = j.view.LendForCompaction() // earlier runs have freed space
	}
	if r.inline > p.budget {
		return nil
	}

	s, err := j.lg.Compact(ctx, r.numbers, floor, func(rec log.Record) (bool, log.Kind, []byte) {
		p.pace.wait(int(p.inlineBytes(rec))) // it fails only if ctx has ended, which Compact checks
		return p.decide(rec)
	})
	switch {
	case errors.Is(err, log.ErrDamaged):
		p.skipDamaged(err, r.numbers...)
		return nil
	case p.full && errors.Is(err, transport.ErrNoSpace):
		return nil // the estimate was wrong: another may fit
	case err != nil:
		return err
	}

	j.pins.forgetDropped()
	t.Segments += len(r.numbers)
	for _, n := range r.numbers {
		delete(j.surveys, n)
		delete(j.incompressible, n)
	}
	if s.Bytes*4 > (r.total-r.ext)*3 { // the estimate was wrong: retry only when much less is live
		j.incompressible[s.Number] = r.live
	}
	return nil
}

func (p *tidy) skipDamaged(err error, segments ...uint64) {
	p.j.noteDamaged("the message log", err)
	for _, n := range segments {
		p.j.incompressible[n] = -1
	}
}

// inlineBytes returns about how much of a segment's file a record takes.
func (p *tidy) inlineBytes(r log.Record) int64 {
	if r.BodySize > p.j.spool {
		return int64(len(r.Meta))
	}
	return int64(len(r.Meta)) + r.BodySize
}

// pacer limits a rate in bytes per second.
type pacer struct {
	ctx     context.Context
	limiter *rate.Limiter
}

func newPacer(ctx context.Context, bytesPerSecond int64) *pacer {
	limit := rate.Inf
	if bytesPerSecond > 0 {
		limit = rate.Limit(bytesPerSecond)
	}
	limiter := rate.NewLimiter(limit, math.MaxInt) // a write may have any size
	limiter.AllowN(time.Now(), limiter.Burst())    // start without credit
	return &pacer{ctx, limiter}
}

// wait avoids Limiter.WaitN, which would set a timer for every row.
func (p *pacer) wait(n int) error {
	ahead := p.limiter.ReserveN(time.Now(), n).Delay()
	if ahead < 20*time.Millisecond {
		return p.ctx.Err()
	}
	t := time.NewTimer(ahead)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-p.ctx.Done():
		return context.Cause(p.ctx)
	}
}
