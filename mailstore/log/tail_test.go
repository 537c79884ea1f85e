package log_test

import (
	"errors"
	"io"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"

	"posthouse/mailstore/log"
	"posthouse/mailstore/log/simfs"
)

// mirror is a copy of a log's complete files, and its tail.
type mirror struct {
	fs     *simfs.FS
	cursor log.Cursor
}

func newMirror(t *testing.T, l *log.Log, from *simfs.FS) *mirror {
	t.Helper()
	names, err := l.Files()
	if err != nil {
		t.Fatal(err)
	}
	m := &mirror{fs: simfs.New(), cursor: l.CursorAfter(names)}
	dir := small(from).Dir
	if err := m.fs.MkdirAll(dir); err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		f, err := from.OpenFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		data, err := io.ReadAll(io.NewSectionReader(f, 0, 1<<30))
		err = errors.Join(err, f.Close(), log.WriteExtents(m.fs, dir, []log.Extent{{Name: name, Data: data}}))
		if err != nil {
			t.Fatal(err)
		}
	}
	return m
}

func (m *mirror) read(t *testing.T, l *log.Log, maxBytes int64) log.Tail {
	t.Helper()
	tail, err := l.ReadTail(m.cursor, maxBytes)
	if err == nil {
		err = log.WriteExtents(m.fs, small(m.fs).Dir, tail.Extents)
	}
	if err != nil {
		t.Fatal(err)
	}
	m.cursor = tail.End
	return tail
}

// records opens a copy of the mirror, and returns its records after checking them against the sizes by sequence.
func (m *mirror) records(t *testing.T, sizes []int) []log.Record {
	t.Helper()
	l, err := log.Open(t.Context(), small(m.fs.Copy()))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()

	records := replay(t, l, 0)
	for _, r := range records {
		if r.Kind != log.KindAccept {
			continue
		}
		if err := holds(l, r, int(r.Seq), sizes[r.Seq-1]); err != nil {
			t.Fatal(err)
		}
	}
	if report := l.Report(); len(report.Damage) > 0 || report.LostEnd {
		t.Fatalf("the copy is damaged: %+v", report)
	}
	return records
}

func appendCheckpoint(t *testing.T, l *log.Log, size int) {
	t.Helper()
	e, err := entry(l, 0, size)
	if err != nil {
		t.Fatal(err)
	}
	e.Kind = log.KindCheckpoint
	ticket := l.Append(e)
	<-ticket.Done()
	if err := ticket.Err(); err != nil {
		t.Fatal(err)
	}
}

// After every part of the tail, the copy is an intact prefix of the log, whatever crashes and restores came before.
func TestTailCompletesACopy(t *testing.T) {
	for seed := range uint64(40) {
		random := rand.New(rand.NewPCG(seed, 0))
		fs := simfs.New()
		l := open(t, small(fs))
		var sizes []int
		m := newMirror(t, l, fs)

		for range 40 {
			size := []int{0, 30, 700, 3000, 9000}[random.IntN(5)]
			switch random.IntN(12) {
			case 0:
				m = newMirror(t, l, fs)
			case 1:
				fs = fs.Copy() // a crash
				l = open(t, small(fs))
			case 2:
				l.Close()
				l = open(t, small(fs))
			case 3:
				sizes = sizes[:len(m.records(t, sizes))]
				fs = m.fs.Copy() // a restore
				l = open(t, small(fs))
			case 4:
				appendCheckpoint(t, l, size)
				sizes = append(sizes, size)
			case 5, 6, 7:
				m.read(t, l, 1+random.Int64N(6000))
				m.records(t, sizes)
			default:
				mustAppend(t, l, len(sizes)+1, size, size/2)
				sizes = append(sizes, size, size/2)
			}
		}

		for !m.read(t, l, 2000).IsComplete {
		}
		if got := len(m.records(t, sizes)); got != len(sizes) {
			t.Fatalf("seed %d: the copy has %d of %d records", seed, got, len(sizes))
		}
	}
}

func TestTailOmitsCheckpoints(t *testing.T) {
	fs := simfs.New()
	l := open(t, small(fs))
	m := newMirror(t, l, fs)
	appendCheckpoint(t, l, 1<<20)

	tail := m.read(t, l, 2<<20)
	records := m.records(t, nil)
	if tail.SizeBytes > 2048 || len(records) != 1 || records[0].Kind != log.KindContent {
		t.Errorf("the tail has %d bytes, and the records %+v", tail.SizeBytes, records)
	}
	if idle := m.read(t, l, 2<<20); idle.SizeBytes > 0 || !idle.IsComplete {
		t.Errorf("the tail of an idle log is %+v", idle)
	}
}

func TestTailNeedsTheSameLog(t *testing.T) {
	fs := simfs.New()
	l := open(t, small(fs))
	mustAppend(t, l, 1, 100)
	start := newMirror(t, l, fs)
	start.read(t, l, 1<<20)
	image := fs.Copy()

	m := &mirror{fs: start.fs.Copy(), cursor: start.cursor}
	mustAppend(t, l, 2, 100)
	m.read(t, l, 1<<20)
	if _, err := open(t, small(image)).ReadTail(m.cursor, 1<<20); !errors.Is(err, log.ErrOtherLog) {
		t.Errorf("an older image: %v", err)
	}

	l.Roll()
	mustAppend(t, l, 3, 100)
	if err := compact(l, thirds, slices.Concat(runs(l, 1)...)...); err != nil {
		t.Fatal(err)
	}
	if _, err := l.ReadTail(start.cursor, 1<<20); !errors.Is(err, log.ErrCompacted) {
		t.Errorf("after a compaction: %v", err)
	}
}

func TestExtentsStayInTheLog(t *testing.T) {
	fs := simfs.New()
	if err := fs.MkdirAll("/log"); err != nil {
		t.Fatal(err)
	}
	const segment = "000000000001.seg"
	for _, e := range []log.Extent{{Name: "../node.key"}, {Name: segment, Offset: 1 << 40}, {Name: segment, Offset: -1}} {
		if err := log.WriteExtents(fs, "/log", []log.Extent{e}); !errors.Is(err, log.ErrDamaged) {
			t.Errorf("%+v: %v", e, err)
		}
	}
}
