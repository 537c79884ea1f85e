// Package logs keeps an office's recent log entries in memory, stores its warnings and errors for the next start, and
// searches the entries of all offices. The complete log remains in the system journal, which this package does not read.
package logs

import (
	"cmp"
	"log/slog"
	"slices"
	"sync"
	"time"
)

// Numbers of entries that a Buffer keeps. Each level has its own room, because anyone on the Internet can cause routine
// entries and some warnings, such as that about a wrong password.
const (
	maxRoutine  = 10_000
	maxWarnings = 2_000
	maxErrors   = 1_000
)

// startSequence is the number of the entry that marks this start. Entries of earlier runs have lower ones.
const startSequence = 0

type entry struct {
	sequence               int64
	at                     time.Time
	level                  slog.Level
	part, message, details string
}

// ring keeps the newest entries that were added to it.
type ring struct {
	entries     []entry
	oldest      int  // index in entries
	isTruncated bool // an entry of this run was dropped
}

func (r *ring) add(e entry, capacity int) {
	if len(r.entries) < capacity {
		r.entries = append(r.entries, e)
		return
	}
	r.isTruncated = r.isTruncated || r.entries[r.oldest].sequence >= startSequence
	r.entries[r.oldest] = e
	r.oldest = (r.oldest + 1) % capacity
}

// completeSince returns the time from which the ring lacks no entry.
func (r *ring) completeSince(started time.Time) time.Time {
	if r.isTruncated {
		return r.entries[r.oldest].at
	}
	return started
}

// Buffer holds the recent log entries of one office. It is safe for concurrent use.
type Buffer struct {
	now     func() time.Time
	started time.Time
	changed chan struct{} // signals a new entry for the Keeper

	mu                        sync.Mutex
	sequence                  int64
	routine, warnings, errors ring
}

// NewBuffer returns an empty Buffer that calls now to timestamp its entries.
func NewBuffer(now func() time.Time) *Buffer {
	return &Buffer{now: now, started: now(), changed: make(chan struct{}, 1)}
}

func (b *Buffer) add(e entry) {
	e.at = b.now()
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sequence++
	e.sequence = b.sequence
	b.insert(e)
}

// insert puts e into the ring for its level. b.mu is held.
func (b *Buffer) insert(e entry) {
	switch {
	case e.level >= slog.LevelError:
		b.errors.add(e, maxErrors)
	case e.level >= slog.LevelWarn || e.isMark():
		b.warnings.add(e, maxWarnings)
	default:
		b.routine.add(e, maxRoutine)
		return
	}
	select {
	case b.changed <- struct{}{}:
	default:
	}
}

// prepend puts the entries of earlier runs and the mark of this start before the present entries.
func (b *Buffer) prepend(earlier []entry, mark entry) {
	b.mu.Lock()
	defer b.mu.Unlock()
	present := slices.Concat(b.warnings.entries, b.errors.entries)
	slices.SortFunc(present, compareSequence)
	b.warnings = ring{isTruncated: b.warnings.isTruncated}
	b.errors = ring{isTruncated: b.errors.isTruncated}
	for i, e := range earlier {
		e.sequence = startSequence - int64(len(earlier)-i)
		b.insert(e)
	}
	mark.at = b.started
	mark.sequence = startSequence
	b.insert(mark)
	for _, e := range present {
		b.insert(e)
	}
}

// durableAfter returns the warnings, errors and marks that follow the given sequence number, oldest first.
func (b *Buffer) durableAfter(sequence int64) []entry {
	var entries []entry
	b.mu.Lock()
	for _, r := range []ring{b.warnings, b.errors} {
		for _, e := range r.entries {
			if e.sequence > sequence {
				entries = append(entries, e)
			}
		}
	}
	b.mu.Unlock()
	slices.SortFunc(entries, compareSequence)
	return entries
}

func compareSequence(a, b entry) int { return cmp.Compare(a.sequence, b.sequence) }

// snapshot is a copy of a Buffer's content, so that a search does not delay logging.
type snapshot struct {
	entries              []entry // in no particular order
	since, warningsSince time.Time
	isTruncated          bool
}

func (b *Buffer) snapshot() snapshot {
	b.mu.Lock()
	defer b.mu.Unlock()
	warningsSince := later(b.warnings.completeSince(b.started), b.errors.completeSince(b.started))
	return snapshot{entries: slices.Concat(b.routine.entries, b.warnings.entries, b.errors.entries),
		since: later(b.routine.completeSince(b.started), warningsSince), warningsSince: warningsSince,
		isTruncated: b.routine.isTruncated || b.warnings.isTruncated || b.errors.isTruncated}
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
