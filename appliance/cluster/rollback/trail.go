package rollback

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"time"

	"posthouse/appliance/core/setting"
	"posthouse/mailstore/rows"
	"posthouse/transport/link"
)

// Mark is a point in an office's history: a number that counts up, and a random value that no copy of the disk can repeat.
// The zero value means none.
type Mark = link.Mark

const (
	// markRows is the prefix of the rows that hold a Trail. Each value is a Mark and its Unix time, as three big-endian numbers.
	markRows  = "marks/"
	latestRow = markRows + "latest"
	// logEndRow holds the Progress.LogEnd of the latest mark, as one big-endian number.
	logEndRow = markRows + "log-end"
	// keptMarks is the length of a Trail: 45 hours of change at one mark in 10 seconds.
	keptMarks = 1 << 14
	markBytes = 24
)

// trailRows are the marks by which other offices recognize a revert.
var trailRows = setting.Row{Name: markRows}

// Declared lists what the package stores.
var Declared = setting.Declare(trailRows)

// Progress is how far an office has come. A change of it makes a new mark due.
type Progress struct {
	LogEnd     uint64 // the last record of the message log
	StateIndex uint64 // the last command of the domain state
	LastLost   uint64 // the last record of the message log that damage has destroyed, or 0
}

// Trail holds this office's marks. They are part of the message log, so a copy of the disk has exactly those that precede
// it. It is safe for concurrent use once the store is open.
type Trail struct {
	rows     func() *rows.Store
	progress func() Progress
	random   io.Reader

	extending chan struct{} // holds a token during Extend
	covered   Progress      // by the latest mark; guarded by that token
}

// NewTrail returns the Trail in a store. It does not call the functions yet.
func NewTrail(store func() *rows.Store, progress func() Progress, random io.Reader) *Trail {
	return &Trail{rows: store, progress: progress, random: random, extending: make(chan struct{}, 1)}
}

func slotRow(seq uint64) string { return fmt.Sprintf("%s%04x", markRows, seq%keptMarks) }

func readMark(r rows.Reader, key string) (Mark, error) {
	value, err := r.Get(key)
	if err != nil || len(value) != markBytes {
		return Mark{}, err
	}
	return Mark{Seq: binary.BigEndian.Uint64(value), Random: binary.BigEndian.Uint64(value[8:])}, nil
}

// Latest returns the last mark, which is on disk. It is zero if there is none or if it cannot be read.
func (t *Trail) Latest() Mark {
	m, _ := readMark(t.rows(), latestRow)
	return m
}

// Contains reports whether a mark may be part of this history. One that is too old or cannot be read counts as such.
func (t *Trail) Contains(m Mark) bool {
	latest, err := readMark(t.rows(), latestRow)
	if m == (Mark{}) || err != nil {
		return true
	}
	if m.Seq > latest.Seq {
		return m.Seq-latest.Seq <= maxLostMarks(t.rows(), t.progress())
	}
	stored, _ := readMark(t.rows(), slotRow(m.Seq))
	return stored.Seq != m.Seq || stored == m
}

// maxLostMarks returns how many marks after the latest one may have been in destroyed records. Damage is no fork.
func maxLostMarks(r rows.Reader, now Progress) uint64 {
	var logEnd uint64
	if value, _ := r.Get(logEndRow); len(value) == 8 {
		logEnd = binary.BigEndian.Uint64(value)
	}
	return now.LastLost - min(logEnd, now.LastLost)
}

// LastTimeUpTo returns the time of the last mark that was made no later than limit, or zero if the Trail has none.
func (t *Trail) LastTimeUpTo(limit time.Time) time.Time {
	latest := t.Latest().Seq
	for seq := latest; seq > 0 && latest-seq < keptMarks; seq-- {
		value, err := t.rows().Get(slotRow(seq))
		if err != nil || len(value) != markBytes {
			break
		}
		if at := time.Unix(int64(binary.BigEndian.Uint64(value[16:])), 0); !at.After(limit) {
			return at.UTC()
		}
	}
	return time.Time{}
}

// Disown changes all marks, so that every peer sees a fork. A restored office needs that: its backup may have the last mark
// that it announced, but not what it did afterward.
func (t *Trail) Disown(ctx context.Context) error {
	return t.rows().Update(ctx, markRows, func(tx *rows.Tx) error {
		return tx.Scan(markRows, func(key string, value []byte) bool {
			if len(value) == markBytes {
				value = slices.Clone(value)
				clear(value[8:16])
				tx.Put(key, value)
			}
			return true
		})
	})
}

// Extend returns a mark that is on disk and follows everything that was applied before the call. It writes only if
// something has changed since the last mark.
func (t *Trail) Extend(ctx context.Context) (Mark, error) { return t.extend(ctx, false) }

// Add is like Extend, but always writes, so the mark also follows the records that are not applied yet.
func (t *Trail) Add(ctx context.Context) (Mark, error) { return t.extend(ctx, true) }

func (t *Trail) extend(ctx context.Context, isForced bool) (Mark, error) {
	select {
	case t.extending <- struct{}{}:
		defer func() { <-t.extending }()
	case <-ctx.Done():
		return Mark{}, context.Cause(ctx)
	}
	now := t.progress()
	if now == t.covered && !isForced {
		return readMark(t.rows(), latestRow)
	}
	value := make([]byte, markBytes)
	binary.BigEndian.PutUint64(value[16:], uint64(time.Now().Unix()))
	if _, err := io.ReadFull(t.random, value[8:16]); err != nil {
		return Mark{}, fmt.Errorf("generate a mark: %w", err)
	}
	next := Mark{Random: binary.BigEndian.Uint64(value[8:])}
	err := t.rows().Update(ctx, markRows, func(tx *rows.Tx) error {
		latest, err := readMark(tx, latestRow)
		if err != nil {
			return err
		}
		next.Seq = latest.Seq + maxLostMarks(tx, now) + 1
		tx.Put(logEndRow, binary.BigEndian.AppendUint64(nil, now.LogEnd))
		binary.BigEndian.PutUint64(value, next.Seq)
		tx.Put(latestRow, value)
		tx.Put(slotRow(next.Seq), value)
		return nil
	})
	if err != nil {
		return Mark{}, fmt.Errorf("store a mark: %w", err)
	}
	now.LogEnd++ // the mark's own record needs no further mark
	t.covered = now
	return next, nil
}
