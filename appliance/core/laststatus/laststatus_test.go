package laststatus

import (
	"context"
	"io/fs"
	"log/slog"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

const count Key[int] = "count"

// file is a disk with one file, whose first writes fail.
type file struct {
	content  string
	failures int
}

func (f *file) Read(string) ([]byte, error) { return []byte(f.content), nil }

func (f *file) Write(_ string, content []byte, _ fs.FileMode) error {
	if f.failures > 0 {
		f.failures--
		return syscall.ENOSPC
	}
	f.content = string(content)
	return nil
}

func (f *file) load() *Store {
	s := New(f, "/data", slog.New(slog.DiscardHandler))
	s.Load("a")
	return s
}

func TestOnlyThisNodesIntactValuesAreLoaded(t *testing.T) {
	for content, want := range map[string]int{
		`{"node":"a","values":{"count":7}}`:   7,
		`{"node":"b","values":{"count":7}}`:   0,
		`{"node":"a","values":{"count":"x"}}`: 0,
		`{"node":"a","values":{"count":7`:     0,
	} {
		if got := count.Get((&file{content: content}).load()); got != want {
			t.Errorf("%s: got %d, want %d", content, got, want)
		}
	}
}

func TestChangesOutlastAFullDiskAndAStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &file{content: `{"node":"a","values":{"later":true}}`, failures: 1}
		s := f.load()
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { s.Run(ctx) })

		count.Set(s, 1)
		time.Sleep(writeInterval)
		synctest.Wait()
		if count.Get(f.load()) != 1 {
			t.Errorf("after a failed write: %s", f.content)
		}

		count.Set(s, 2)
		stop()
		running.Wait()
		if f.content != `{"node":"a","values":{"count":2,"later":true}}` {
			t.Errorf("after the stop: %s", f.content)
		}
	})
}
