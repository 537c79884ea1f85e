package rollback_test

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/cluster/rollback"
	"posthouse/mailstore/journal"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/rows"
)

// machine is a Trail on its own disk.
type machine struct {
	*rollback.Trail
	journal *journal.Journal
	rows    *rows.Store
	changes uint64
	lost    uint64
}

func newMachine(t *testing.T, random io.Reader) *machine {
	return startMachine(t, journaltest.NewDisk(t), random)
}

func startMachine(t *testing.T, disk *journaltest.Disk, random io.Reader) *machine {
	j := disk.Open(t)
	m := &machine{journal: j, rows: rows.New(j, time.Now)}
	if err := j.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	progress := func() rollback.Progress {
		return rollback.Progress{LogEnd: j.Applied(), StateIndex: m.changes, LastLost: m.lost}
	}
	m.Trail = rollback.NewTrail(func() *rows.Store { return m.rows }, progress, random)
	return m
}

func (m *machine) extend(t *testing.T, changes uint64) rollback.Mark {
	t.Helper()
	m.changes += changes
	mark, err := m.Extend(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return mark
}

func TestTrailContainsOnlyItsOwnMarks(t *testing.T) {
	ours, fork := newMachine(t, rand.Reader), newMachine(t, rand.Reader)
	first, second := ours.extend(t, 1), ours.extend(t, 1)
	if idle := ours.extend(t, 0); idle != second || ours.Latest() != second {
		t.Errorf("without a change, the mark went from %v to %v", second, idle)
	}
	if !ours.Contains(first) || !ours.Contains(second) || !ours.Contains(rollback.Mark{}) {
		t.Error("the trail lacks one of its marks")
	}
	for range 3 {
		if mark := fork.extend(t, 1); ours.Contains(mark) {
			t.Errorf("the trail contains the fork's mark %v", mark)
		}
	}
}

func TestDisownedMarksAreAFork(t *testing.T) {
	m := newMachine(t, rand.Reader)
	first, last := m.extend(t, 1), m.extend(t, 1)
	if err := m.Disown(t.Context()); err != nil {
		t.Fatal(err)
	}
	if m.Contains(first) || m.Contains(last) || !m.Contains(m.Latest()) || !m.Contains(m.extend(t, 1)) {
		t.Error("the trail has a former mark, or lacks its own")
	}
}

func TestTrailKeepsItsFormat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, bytes.NewReader([]byte("abcdefgh")))
		m.extend(t, 1)
		for _, key := range []string{"marks/latest", "marks/0001"} {
			value, err := m.rows.Get(key)
			if got := hex.EncodeToString(value); err != nil || got != "0000000000000001616263646566676800000000386d4380" {
				t.Errorf("%s is %s, %v", key, got, err)
			}
		}
	})
}

func TestTrailFindsTheLastMarkUpToATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, began := newMachine(t, rand.Reader), time.Now()
		for range 3 {
			m.extend(t, 1)
			time.Sleep(time.Hour)
		}
		for limit, want := range map[time.Duration]time.Time{-time.Second: {}, 0: began, 90 * time.Minute: began.Add(time.Hour)} {
			if got := m.LastTimeUpTo(began.Add(limit)); !got.Equal(want) {
				t.Errorf("up to %v after the first mark: got %v, want %v", limit, got, want)
			}
		}
	})
}

func TestCompactionAndAPowerFailureKeepEveryMark(t *testing.T) {
	disk := journaltest.NewDisk(t)
	m := startMachine(t, disk, rand.Reader)
	var marks []rollback.Mark
	for range 200 {
		marks = append(marks, m.extend(t, 1))
	}
	disk.Close(t) // completes the segment
	m = startMachine(t, disk, rand.Reader)
	if tidied, err := m.journal.Tidy(t.Context(), journal.TidyOptions{Force: true}); err != nil || tidied.Segments == 0 {
		t.Fatalf("the compaction: %+v, %v", tidied, err)
	}
	marks = append(marks, m.extend(t, 1))
	disk.Crash(t)
	disk.DropView(t)
	m = startMachine(t, disk, rand.Reader)
	for _, mark := range marks {
		if other := (rollback.Mark{Seq: mark.Seq, Random: mark.Random + 1}); !m.Contains(mark) || m.Contains(other) {
			t.Fatalf("the mark %v is lost", mark)
		}
	}
}

func TestMarkInADestroyedRecordIsNoFork(t *testing.T) {
	m := newMachine(t, rand.Reader)
	destroyed := rollback.Mark{Seq: m.extend(t, 1).Seq + 1, Random: 7}
	if err := m.rows.Update(t.Context(), "other", func(tx *rows.Tx) error { tx.Put("other", nil); return nil }); err != nil {
		t.Fatal(err)
	}
	m.lost = m.journal.Applied()
	if !m.Contains(destroyed) {
		t.Error("the destroyed mark counts as a fork")
	}
	next := m.extend(t, 1)
	if !m.Contains(destroyed) {
		t.Errorf("the mark %v has replaced the destroyed one", next)
	}
	if m.Contains(rollback.Mark{Seq: next.Seq + 1, Random: 7}) {
		t.Error("the damage hides a later fork")
	}
}
