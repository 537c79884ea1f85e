package journal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sort"
	"sync"
	"time"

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

// TidyOptions configure Tidy. The zero value is for routine use.
type TidyOptions struct {
	// Rate limits reads and writes, in bytes per second; 0: no limit.
	Rate int64
	// Growth is the number of bytes by which the log grows between checkpoints, or twice the size of the last
	// checkpoint if that is more. The default is 64 MiB.
	Growth int64
	// Force writes checkpoints immediately and compacts every segment where that saves space.
	Force bool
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
	Bytes      int64  // of all files of the log
	Live       int64  // estimated bytes that are still needed
	Segments   int    // complete ones
	Checkpoint uint64 // position of the newest; 0: none
	At         time.Time
}

// Disk returns the figures of the last Tidy.
func (j *Journal) Disk() Disk { j.mu.Lock(); defer j.mu.Unlock(); return j.disk }

const (
	growth           = 64 << 20
	recordCost       = 1 << 10  // assumed size of a live record without its body
	minSavedBytes    = 64 << 10 // minimum bytes saved per segment; less if segments are small
	minSmallSegments = 8        // number of adjacent small segments that are merged
	// askEvery is how often the engines are asked for their live records, which reads the whole view. A new checkpoint
	// or a full disk overrides it.
	askEvery = time.Hour
	// eraseAfter bounds how long deleted data stays in the log. An older segment with any unneeded record is rewritten
	// regardless of the savings. Age is measured by the wall clock, so a jump forward causes early rewrites.
	eraseAfter = 30 * 24 * time.Hour
)

// ErrBusy is returned by Tidy and Copy while either is running.
var ErrBusy = errors.New("the mail store is being compacted or copied")

// Tidy reclaims disk space. It writes a checkpoint when the log has grown enough, and compacts complete segments up to
// the older checkpoint if they are mostly dead, or many and small. It may be called at any time after Start, one call
// at a time, and ctx may stop it at any point. Below the free-space floor, it writes only within the reserve and
// reclaims all that it can.
func (j *Journal) Tidy(ctx context.Context, opt TidyOptions) (t Tidied, err error) {
	// The state of the log is unknown after a panic here. A separate goroutine keeps the caller from recovering.
	var wg sync.WaitGroup
	wg.Go(func() { t, err = j.reclaim(ctx, opt) })
	wg.Wait()
	return t, err
}

func (j *Journal) reclaim(ctx context.Context, opt TidyOptions) (t Tidied, err error) {
	if !j.tidying.CompareAndSwap(false, true) {
		return t, ErrBusy
	}
	defer j.tidying.Store(false)
	if err := j.Err(); err != nil {
		return t, err
	}
	for _, e := range j.all {
		if _, ok := e.(Keeper); !ok {
			return t, fmt.Errorf("engine %T does not say what it needs", e)
		}
	}
	p := &tidy{j: j, opt: opt, full: j.view.Full(), budget: math.MaxInt64, pace: &pacer{ctx: ctx, rate: opt.Rate, begun: time.Now()}}
	if p.full {
		p.budget = j.view.Lend()
	}
	if p.use, err = j.lg.Usage(); err != nil {
		return t, err
	}
	t.Before, t.After = p.use.Bytes, p.use.Bytes
	if err := p.checkpoint(ctx, &t); err != nil {
		return t, err
	}
	if t.Checkpoints == 0 && !p.full && !opt.Force && time.Since(j.Disk().At) < askEvery {
		return t, nil
	}
	if err := p.compact(ctx, &t); err != nil {
		return t, err
	}
	u, err := j.lg.Usage()
	if err != nil {
		return t, err
	}
	t.After = u.Bytes
	j.mu.Lock()
	j.disk = Disk{Bytes: u.Bytes, Live: min(u.Bytes, max(0, p.needed)), Segments: len(u.Segments), At: time.Now().UTC()}
	if n := len(p.points); n > 0 {
		j.disk.Checkpoint = p.points[n-1].at
	}
	j.mu.Unlock()
	if t.Segments > 0 {
		j.slog.Info("log compacted", "segments", t.Segments, "before", t.Before, "after", t.After)
	}
	return t, nil
}

// Copy calls f with the names of the log files that hold everything so far. They are not changed or removed while f
// runs. Copy cannot run concurrently with Tidy.
func (j *Journal) Copy(ctx context.Context, f func(names []string) error) error {
	if !j.tidying.CompareAndSwap(false, true) {
		return ErrBusy
	}
	defer j.tidying.Store(false)
	if err := j.Checkpoint(ctx, func(int) error { return ctx.Err() }); err != nil {
		return err
	}
	names, err := j.lg.Files()
	if err != nil {
		return err
	}
	return f(names)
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
	live   []liveRecord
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

// isExpired reports whether a segment's unneeded records must be erased. One from the future was written while the
// clock was wrong.
func isExpired(s log.Segment) bool {
	age := time.Since(s.Created)
	return age > eraseAfter || age < -time.Hour
}

// erasureNeedsCheckpoints reports whether an expired segment cannot be rewritten because the checkpoints predate its
// end. In a small office it takes months to fill a segment, or to grow enough for a checkpoint.
func (p *tidy) erasureNeedsCheckpoints() bool {
	return slices.ContainsFunc(append(p.use.Segments, p.use.Current), func(s log.Segment) bool {
		return s.Number > 0 && isExpired(s) && (len(p.points) < 2 || s.Last > p.points[0].at)
	})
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
	runs := p.runs(floor)
	for i := range p.points { // including the newest, which a rebuild tries first
		if c := &p.points[i]; len(runs) > 0 && !j.verified[c.ref.Seq] {
			if err := j.verifyCheckpoint(ctx, c, p.pace.wait); err != nil {
				return fmt.Errorf("read checkpoint %d back: %w", c.ref.Seq, err)
			}
			j.verified[c.ref.Seq] = true
		}
	}
	for _, r := range runs {
		if p.full {
			p.budget = j.view.LendForCompaction() // earlier runs have freed space
		}
		if r.inline > p.budget {
			continue
		}
		s, err := j.lg.Compact(ctx, r.numbers, floor, func(rec log.Record) (bool, log.Kind, []byte) {
			p.pace.wait(len(rec.Meta) + int(rec.BodySize)) // it fails only if ctx has ended, which Compact checks
			return p.decide(rec)
		})
		switch {
		case errors.Is(err, log.ErrDamaged):
			j.noteDamaged("the message log", err)
			for _, n := range r.numbers {
				j.incompressible[n] = -1
			}
			continue
		case p.full && errors.Is(err, transport.ErrNoSpace):
			continue // the estimate was wrong: another may fit
		case err != nil:
			return err
		}
		j.pins.forgetDropped()
		t.Segments += len(r.numbers)
		if s.Bytes*4 > (r.total-r.ext)*3 { // the estimate was wrong: retry only when much less is live
			j.incompressible[s.Number] = r.live
		}
	}
	return nil
}

// liveRecord is a record that is still needed.
type liveRecord struct {
	seq  uint64
	size int64
	by   uint32 // the engines that need it, as bits by index in Journal.all
}

// collectLive asks the engines for their live records. Keeper explains the order.
func (p *tidy) collectLive() error {
	for i, e := range slices.Backward(p.j.all) {
		if err := e.(Keeper).Live(func(seq uint64, size int64) { p.live = append(p.live, liveRecord{seq, size, 1 << i}) }); err != nil {
			return fmt.Errorf("ask what is needed: %w", err)
		}
	}
	slices.SortFunc(p.live, func(a, b liveRecord) int { return cmp.Compare(a.seq, b.seq) })
	k := 0
	for _, n := range p.live {
		if k > 0 && p.live[k-1].seq == n.seq {
			p.live[k-1].size = max(p.live[k-1].size, n.size)
			p.live[k-1].by |= n.by
			continue
		}
		p.live[k] = n
		k++
	}
	p.live = p.live[:k]
	return nil
}

// decide determines whether to keep a record at or before the floor. Both checkpoints have the state that it changed,
// so it is needed only if rows refer to its content.
func (p *tidy) decide(r log.Record) (keep bool, kind log.Kind, meta []byte) {
	engines := p.j.engines[r.Kind]
	switch {
	case r.Kind == log.KindCheckpoint:
		return r.Seq >= p.points[0].ref.Seq, r.Kind, r.Meta
	case len(engines) == 0 && r.Kind != log.KindContent: // no engine knows this kind
		return true, r.Kind, r.Meta
	}
	by := uint32(0)
	i := sort.Search(len(p.live), func(i int) bool { return p.live[i].seq >= r.Seq })
	if i < len(p.live) && p.live[i].seq == r.Seq {
		by = p.live[i].by
	}
	for k, e := range p.j.all {
		if slices.Contains(engines, e) && (by&(1<<k) != 0 || e.(Keeper).Lasting(r.Kind)) {
			return true, r.Kind, r.Meta
		}
	}
	if by == 0 && (r.Kind != log.KindContent || p.j.pins.tryDrop(r.Seq)) {
		return false, 0, nil
	}
	// Another engine's rows refer only to its body, and it must not be applied again.
	return true, log.KindContent, nil
}

// run is a series of adjacent segments to be rewritten as one.
type run struct {
	numbers          []uint64
	live, total, ext int64
	inline           int64 // live bytes that must be written; the rest is in body segments
	old              bool  // it includes an expired segment, so the savings do not matter
}

// runs chooses the segments to rewrite, and estimates how much of the log is live.
func (p *tidy) runs(floor uint64) (out []run) {
	segs := p.use.Segments
	lives, inline, needed := make([]int64, len(segs)), make([]int64, len(segs)), make([]uint64, len(segs))
	for _, n := range p.live {
		i := sort.Search(len(segs), func(i int) bool { return segs[i].First > n.seq }) - 1
		if i >= 0 && n.seq <= segs[i].Last {
			lives[i] += n.size + recordCost
			if inline[i] += recordCost; n.size <= p.j.spool {
				inline[i] += n.size
			}
			needed[i]++
		}
	}
	p.needed = p.use.Bytes
	var r run
	var dead int64
	flush := func() {
		few := minSmallSegments
		if p.opt.Force {
			few = 2
		}
		enough := p.opt.Force || p.full || (r.total-r.live)*2 >= r.live // the savings justify the writes
		if len(r.numbers) > 0 && (r.old || dead > 0 && enough || len(r.numbers) >= few && !p.full) {
			out = append(out, r)
		}
		r, dead = run{}, 0
	}
	for i, s := range segs {
		if s.Last > floor {
			break
		}
		total := s.Bytes + s.Bodies
		live := min(lives[i], total)
		p.needed -= total - live
		had, tried := p.j.incompressible[s.Number]
		skip := tried && (had < 0 || live*4 >= had*3)
		least := min(minSavedBytes, p.j.segment/16)
		if p.opt.Force || p.full {
			least = min(4<<10, least)
		}
		pays := total-live >= least
		switch {
		case p.opt.Force || p.full:
			pays = pays && live*8 < total*7
		default:
			pays = pays && live*2 < total
		}
		due := !p.full && isExpired(s) && s.Records > needed[i]
		if due {
			pays, skip = true, false
		}
		small := s.Bytes < p.j.segment/8
		if p.full && !pays {
			small = false
		}
		if skip && !small || had < 0 || !pays && !small {
			flush()
			continue
		}
		if len(r.numbers) >= log.MaxMerge || r.live+live > p.j.segment || r.inline+inline[i] > p.budget/2 {
			flush() // on a full disk, each run frees space for the next
		}
		r.numbers = append(r.numbers, s.Number)
		r.live, r.total, r.ext, r.inline = r.live+live, r.total+total, r.ext+s.Bodies, r.inline+inline[i]
		r.old = r.old || due
		if pays && !skip {
			dead += total - live
		}
	}
	flush()
	slices.SortStableFunc(out, func(a, b run) int {
		return cmp.Compare(float64(a.live)/float64(a.total+1), float64(b.live)/float64(b.total+1))
	})
	return out
}

// pacer limits a rate in bytes per second.
type pacer struct {
	ctx   context.Context
	rate  int64
	begun time.Time
	done  int64
}

func (p *pacer) wait(n int) error {
	if p.rate <= 0 {
		return p.ctx.Err()
	}
	p.done += int64(n)
	ahead := time.Duration(float64(p.done)/float64(p.rate)*float64(time.Second)) - time.Since(p.begun)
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
