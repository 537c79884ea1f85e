package kv

import (
	"testing"
	"testing/synctest"
	"time"
)

// failedDisk is a store whose close blocks, like Badger on a failing disk, which retries its last table until it
// succeeds.
type failedDisk struct {
	store
	back chan struct{}
}

func (f failedDisk) close() error { <-f.back; return f.store.close() }

func TestCloseGivesUpWhenTheDiskHasFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v, err := Open(t.Context(), Options{Memory: true})
		if err != nil {
			t.Fatal(err)
		}
		back := make(chan struct{})
		v.st = failedDisk{v.st, back}
		fill(t, v, 1, 3, 10)
		began := time.Now()
		if err := v.Close(); err == nil || time.Since(began) != closeLimit {
			t.Errorf("closed after %v: %v", time.Since(began), err)
		}
		close(back)
		if err := v.Close(); err != nil {
			t.Errorf("after the disk came back: %v", err)
		}
	})
}
