package journal_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"posthouse/mailstore/journal"
	"posthouse/mailstore/kv"
	"posthouse/mailstore/log"
)

// openReserve is the space that opening the view needs with the options of onFiles.
const openReserve = 36 << 20

// onFiles returns options for a journal in real files, on a disk whose free space free reports.
func onFiles(t *testing.T, free func() int64) journal.Options {
	dir := t.TempDir()
	return journal.Options{
		Log: log.Options{Dir: filepath.Join(dir, "log"), SegmentSize: 256 << 10},
		View: kv.Options{Dir: filepath.Join(dir, "view"), MemTable: 4 << 20, Floor: 64 << 20, Ballast: -1,
			Statfs: func(string) (kv.FS, error) { return kv.FS{Total: 1 << 30, Free: free()}, nil }},
	}
}

func openShelf(t *testing.T, opt journal.Options) *shelf {
	t.Helper()
	j, err := journal.Open(t.Context(), opt)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { j.Close() })
	s := &shelf{j: j}
	j.Register(s, log.KindAppend, log.KindExpunge)
	if err := j.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	return s
}

// A third of every segment is still needed, which is more than the disk has beyond the reserve for opening the view.
func TestCompactionOnAFullDiskBorrowsTheOpenReserve(t *testing.T) {
	var free atomic.Int64
	free.Store(1 << 30)
	s := openShelf(t, onFiles(t, free.Load))
	for i := range 48 {
		s.put(t, fmt.Sprintf("a%02d", i), 20<<10)
	}
	for range 2 {
		if err := s.j.Checkpoint(t.Context(), func(int) error { return nil }); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 48 {
		if i%3 != 0 {
			s.take(t, fmt.Sprintf("a%02d", i))
		}
	}
	if err := s.j.View().Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	want := s.things(t)
	free.Store(openReserve + 10<<10)
	for !s.j.View().Full() {
		time.Sleep(10 * time.Millisecond)
	}
	got, err := s.j.Tidy(t.Context(), journal.TidyOptions{})
	if err != nil || got.After > got.Before/2 {
		t.Errorf("Tidy = %+v, %v; want less than half of the bytes left", got, err)
	}
	if now := s.things(t); !slices.Equal(now, want) {
		t.Errorf("the shelf has %v, want %v", now, want)
	}
}

func TestOpenReclaimsTheReserveFromAnInterruptedCompaction(t *testing.T) {
	var unfinished string
	opt := onFiles(t, func() int64 {
		if _, err := os.Stat(unfinished); err == nil {
			return openReserve / 2
		}
		return 1 << 30
	})
	unfinished = filepath.Join(opt.Log.Dir, "000000000099.tmp")
	s := openShelf(t, opt)
	s.put(t, "a", 100)
	want := s.things(t)
	if err := s.j.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(unfinished, []byte("half a segment"), 0o600); err != nil {
		t.Fatal(err)
	}
	if now := openShelf(t, opt).things(t); !slices.Equal(now, want) {
		t.Errorf("the shelf has %v, want %v", now, want)
	}
}
