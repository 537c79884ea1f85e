package journal

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"posthouse/mailstore/log"
)

// tailState serves the one reader of the log's tail.
type tailState struct {
	lastChange atomic.Uint64
	routine    uint64 // the last record that an engine has called routine; only the applying goroutine uses it
	// unreadFrom is the first sequence whose segment the reader may need, or 0 without a reader.
	unreadFrom atomic.Uint64
	usage      atomic.Pointer[listedUsage]

	mu          sync.Mutex
	urgent      []log.Record // oldest first
	urgentBytes int
}

// maxUrgentBytes bounds the metas of the urgent records, because a reader sends them with each part of a backlog.
const maxUrgentBytes = 64 << 10

type listedUsage struct {
	log.Usage
	validUntil time.Time
}

// CursorAfter returns the start of the log's tail. Only the function that Copy calls may use it, with its names.
func (j *Journal) CursorAfter(names []string) log.Cursor { return j.lg.CursorAfter(names) }

// ReadTail is log.Log.ReadTail. It neither begins a segment nor holds up Tidy.
func (j *Journal) ReadTail(from log.Cursor, maxBytes int64) (log.Tail, error) {
	return j.lg.ReadTail(from, maxBytes)
}

// BytesAfter estimates the size of the tail after a cursor. The sizes of a large log's files may be some minutes old.
func (j *Journal) BytesAfter(c log.Cursor) int64 {
	const reuseFactor = 100 // listing the files takes at most 1% of the time
	last := j.tail.usage.Load()
	if last == nil || !time.Now().Before(last.validUntil) {
		began := time.Now()
		usage, _ := j.lg.Usage() // the estimate then lacks the large bodies
		last = &listedUsage{Usage: usage, validUntil: began.Add(reuseFactor * time.Since(began))}
		j.tail.usage.Store(last)
	}
	return j.lg.BytesAfter(c, last.Usage)
}

// LastChange returns the sequence of the last applied record that is not routine. All records before the start count.
func (j *Journal) LastChange() uint64 { return j.tail.lastChange.Load() }

// MarkRoutine may be called by an engine's Apply for a record that an idle office writes too, and whose loss does no harm.
func (j *Journal) MarkRoutine(seq uint64) { j.tail.routine = seq }

// MarkUrgent may be called by an engine's Apply with a record that has the urgent part of the applied one, and its sequence. It
// must be valid without the records before it.
func (j *Journal) MarkUrgent(r log.Record) {
	t := &j.tail
	t.mu.Lock()
	defer t.mu.Unlock()

	t.urgent = append(t.urgent, r)
	t.urgentBytes += len(r.Meta)
	for t.urgentBytes > maxUrgentBytes {
		t.urgentBytes -= len(t.urgent[0].Meta)
		t.urgent = t.urgent[1:]
	}
}

// UrgentAfter returns the latest urgent records after a sequence, so that they can overtake a backlog.
func (j *Journal) UrgentAfter(seq uint64) []log.Record {
	j.tail.mu.Lock()
	defer j.tail.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(j.tail.urgent), func(r log.Record) bool { return r.Seq <= seq })
}

// noteChange follows the engines' Apply.
func (j *Journal) noteChange(r log.Record) {
	isEmpty := r.Kind == log.KindContent && len(r.Meta) == 0
	if !isEmpty && r.Kind != log.KindCheckpoint && r.Seq != j.tail.routine {
		j.tail.lastChange.Store(r.Seq)
	}
}

// SpareTail has Tidy leave the segments from a cursor on alone for maxSpared, unless it is forced or the disk is full.
// nil ends that.
func (j *Journal) SpareTail(from *log.Cursor) {
	if from == nil {
		j.tail.unreadFrom.Store(0)
	} else {
		j.tail.unreadFrom.Store(max(from.Seq, 1))
	}
}

// maxSpared exceeds the time between two nightly backups.
const maxSpared = 50 * time.Hour

// beforeTail lowers the last sequence that may be compacted to the end of the segments that SpareTail does not cover.
func (p *tidy) beforeTail(last uint64) uint64 {
	from := p.j.tail.unreadFrom.Load()
	if from == 0 || p.full || p.opt.Force {
		return last
	}

	for _, s := range p.use.Segments {
		if s.Last >= from && !s.Compacted && time.Since(s.Created) < maxSpared {
			return min(last, s.First-1)
		}
	}
	return last
}
