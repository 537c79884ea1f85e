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

// Keeper is an Engine whose records may be compacted. All engines have to be
// one, or nothing is.
//
// An engine whose record hands content on to another engine's (the queue: a
// delivery names the body of the acceptance) registers after that one: it is
// asked first, so that what moves between the two questions is seen at least once.
type Keeper interface {
	Engine
	// Live calls mark with the number of every record that its rows name,
	// because meta or body are read through them, and with the bytes of its body
	// as far as they are known.
	Live(mark func(seq uint64, size int64)) error
	// Lasting reports whether records of that kind always stay. They are few,
	// and make something of a log whose checkpoints are all lost.
	Lasting(log.Kind) bool
}

// TidyOptions say how thorough Tidy is. The zero value is for every day.
type TidyOptions struct {
	// Rate bounds what is read and written, in bytes a second; 0: not.
	Rate int64
	// Growth is how many bytes the log grows by before the next checkpoint.
	// Default 64 MiB; twice the last checkpoint when that is more.
	Growth int64
	// Force checkpoints at once and compacts whatever that saves anything.
	Force bool
}

// Tidied is what Tidy did.
type Tidied struct {
	Checkpoints int   `json:"checkpoints"`
	Segments    int   `json:"segments"` // rewritten
	Before      int64 `json:"before"`   // bytes of the log's files
	After       int64 `json:"after"`
}

// Disk is what the log takes, as Tidy saw it last.
type Disk struct {
	Bytes      int64  // of all files of the log
	Live       int64  // of it what is needed, estimated
	Segments   int    // complete ones
	Checkpoint uint64 // position of the newest; 0: none
	At         time.Time
}

// Disk returns the figures of the last Tidy.
func (j *Journal) Disk() Disk { j.mu.Lock(); defer j.mu.Unlock(); return j.disk }

const (
	growth     = 64 << 20
	recordCost = 1 << 10  // assumed for a live record beside its body
	worthwhile = 64 << 10 // bytes to be saved in a segment; less where segments are small
	fewSmall   = 8        // small segments beside each other that are merged
	// askEvery is how often the engines are asked what they need, which reads
	// all of the view, while there is neither a new checkpoint nor a full disk.
	askEvery = time.Hour
	// eraseAfter bounds how long what was removed stays in the log: a segment that
	// is older by the wall clock, and has anything that nobody needs, is rewritten
	// whatever that saves. A clock that jumps ahead has that done too early.
	eraseAfter = 30 * 24 * time.Hour
)

// ErrBusy is returned by Tidy and Copy while one of them is under way.
var ErrBusy = errors.New("the mail store is being compacted or copied")

// Tidy reclaims disk: it writes a checkpoint when the log has grown enough, and
// compacts complete segments that are mostly dead, or many and small, as far as
// the checkpoint before the newest goes. It may be called at any time after
// Start, one at a time, and can be ended by ctx at any time. On a disk below its
// floor it writes within what is kept free for those who make room, and saves
// whatever can be saved.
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

// Copy calls f with the names of the log's files that hold everything up to now. They
// neither change nor go while it runs. It cannot run beside Tidy.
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
	live   []need
	needed int64 // bytes of the log that stay, estimated
}

// checkpoint writes one when it is time, and sees to it that those in points
// can be read.
func (p *tidy) checkpoint(ctx context.Context, t *Tidied) (err error) {
	j := p.j
	if p.points, err = j.checkpoints(); err != nil {
		return err
	}
	whole := p.points[:0:0]
	for i := range p.points {
		c := &p.points[i]
		if !j.proven[c.ref.Seq] {
			err := j.readable(ctx, c, p.pace.wait)
			if errors.Is(err, log.ErrDamaged) {
				j.noteDamaged("an index checkpoint", err)
				continue
			}
			if err != nil {
				return fmt.Errorf("read checkpoint %d: %w", c.ref.Seq, err)
			}
			j.proven[c.ref.Seq] = true
		}
		whole = append(whole, *c)
	}
	want := 0
	moved := len(p.points) < 2 || j.Applied() > p.points[0].at+2
	switch {
	case p.full && !p.affords():
	case len(whole) < len(p.points):
		want = 2 // both anew: the damaged one leaves the list of two
	case moved && (p.opt.Force || p.full || p.waits()):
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
			break // the older ones may do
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

// affords reports whether a full disk has room for two checkpoints, and the log enough
// behind the last but one that they may make more of it.
func (p *tidy) affords() bool {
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
	return 2*size < p.budget && behind > 4*size+worthwhile
}

// old reports whether a segment has to lose what nobody needs. One from the
// future was written while the clock was wrong.
func old(s log.Segment) bool {
	age := time.Since(s.Created)
	return age > eraseAfter || age < -time.Hour
}

// waits reports whether an old segment cannot be rewritten yet, because the
// checkpoints are from before its end. In a small office a segment takes months to
// fill up, and so does what calls for a checkpoint.
func (p *tidy) waits() bool {
	return slices.ContainsFunc(append(p.use.Segments, p.use.Current), func(s log.Segment) bool {
		return s.Number > 0 && old(s) && (len(p.points) < 2 || s.Last > p.points[0].at)
	})
}

// grown is how much the log grew by since the last checkpoint.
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

// compact rewrites what pays, the emptiest first.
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
	if err := p.ask(); err != nil {
		return err
	}
	runs := p.runs(floor)
	for i := range p.points { // the newest too: it is what a rebuild tries first
		if c := &p.points[i]; len(runs) > 0 && !j.proven[c.ref.Seq] {
			if err := j.readable(ctx, c, p.pace.wait); err != nil {
				return fmt.Errorf("read checkpoint %d back: %w", c.ref.Seq, err)
			}
			j.proven[c.ref.Seq] = true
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
			p.pace.wait(len(rec.Meta) + int(rec.BodySize)) // its error is ctx's, which Compact sees
			return p.decide(rec)
		})
		switch {
		case errors.Is(err, log.ErrDamaged):
			j.noteDamaged("the message log", err)
			for _, n := range r.numbers {
				j.stubborn[n] = -1
			}
			continue
		case p.full && errors.Is(err, transport.ErrNoSpace):
			continue // the estimate was wrong: another may fit
		case err != nil:
			return err
		}
		t.Segments += len(r.numbers)
		if s.Bytes*4 > (r.total-r.ext)*3 { // the estimate was wrong: not again until much less of it is needed
			j.stubborn[s.Number] = r.live
		}
	}
	return nil
}

// need is a record that is needed, and by which engines.
type need struct {
	seq  uint64
	size int64
	by   uint32 // bits by place in Journal.all
}

// ask collects what the engines need: see Keeper for the order.
func (p *tidy) ask() error {
	for i, e := range slices.Backward(p.j.all) {
		if err := e.(Keeper).Live(func(seq uint64, size int64) { p.live = append(p.live, need{seq, size, 1 << i}) }); err != nil {
			return fmt.Errorf("ask what is needed: %w", err)
		}
	}
	slices.SortFunc(p.live, func(a, b need) int { return cmp.Compare(a.seq, b.seq) })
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

// decide says what becomes of a record at or before the floor. State is not
// its business any more, since both checkpoints have it; only what is read
// through rows.
func (p *tidy) decide(r log.Record) (keep bool, kind log.Kind, meta []byte) {
	engines := p.j.engines[r.Kind]
	switch {
	case r.Kind == log.KindCheckpoint:
		return r.Seq >= p.points[0].ref.Seq, r.Kind, r.Meta
	case len(engines) == 0 && r.Kind != log.KindContent: // nobody here understands it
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
	if by == 0 {
		return false, 0, nil
	}
	// Another engine's rows name its body only: nobody shall apply it again.
	return true, log.KindContent, nil
}

// run is adjacent segments to be rewritten as one.
type run struct {
	numbers          []uint64
	live, total, ext int64
	inline           int64 // of live what has to be written: the rest is in files of its own
	old              bool  // one of them has to be, whatever it saves
}

// runs chooses what to rewrite, and estimates what of the log is needed.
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
		few := fewSmall
		if p.opt.Force {
			few = 2
		}
		enough := p.opt.Force || p.full || (r.total-r.live)*2 >= r.live // for what is written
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
		had, tried := p.j.stubborn[s.Number]
		skip := tried && (had < 0 || live*4 >= had*3)
		least := min(worthwhile, p.j.segment/16)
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
		due := !p.full && old(s) && s.Records > needed[i]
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
			flush() // on a full disk the first makes room for the next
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

// pacer holds a bound of bytes a second.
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
