package journal

import (
	"maps"
	"sync"

	"posthouse/mailstore/log"
)

// pins protects content records that are about to get a new reference. Keeper.Live cannot, because no row may refer to
// such a record while the engines are asked.
type pins struct {
	mu     sync.Mutex
	held   map[uint64]int
	spared map[uint64]int // were held at some time since the engines were asked; nil unless a compaction is running
	// dropped has the records that the segment being written lacks. They stay readable until it replaces the old ones.
	dropped map[uint64]bool
}

// Pin keeps compaction from dropping a record of log.KindContent, and reports false if it is too late or the record is
// unreadable. After true, the caller must call Unpin, but only once the records that refer to it have been applied.
func (j *Journal) Pin(ref log.Ref) bool {
	if !j.pins.add(ref.Seq) {
		return false
	}
	if _, err := j.lg.Record(ref); err != nil {
		j.Unpin(ref)
		return false
	}
	return true
}

// Unpin ends one Pin.
func (j *Journal) Unpin(ref log.Ref) {
	p := &j.pins
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.held[ref.Seq]--; p.held[ref.Seq] == 0 {
		delete(p.held, ref.Seq)
	}
}

func (p *pins) add(seq uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.dropped[seq] {
		return false
	}
	if p.held == nil {
		p.held = map[uint64]int{}
	}
	if p.held[seq]++; p.spared != nil {
		p.spared[seq]++
	}
	return true
}

// beginCompaction must be called before the engines are asked for their live records.
func (p *pins) beginCompaction() (end func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.spared = map[uint64]int{}
	maps.Copy(p.spared, p.held)
	return func() { p.mu.Lock(); p.spared = nil; p.mu.Unlock() }
}

// tryDrop reports whether a record may be dropped. If so, it can no longer be pinned.
func (p *pins) tryDrop(seq uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.spared[seq] > 0 {
		return false
	}
	if p.dropped == nil {
		p.dropped = map[uint64]bool{}
	}
	p.dropped[seq] = true
	return true
}

// forgetDropped is called once the dropped records are unreadable. That excludes a failed compaction, whose segment
// may still take effect at the next start.
func (p *pins) forgetDropped() { p.mu.Lock(); p.dropped = nil; p.mu.Unlock() }
