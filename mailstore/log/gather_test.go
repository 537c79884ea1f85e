package log_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/mailstore/log"
	"posthouse/mailstore/log/simfs"
)

func TestStreamOfRecordsIsAppliedInBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := simfs.New()
		fs.SyncTime = 300 * time.Microsecond
		var synced, applied atomic.Int64
		l := open(t, log.Options{Dir: "/log", FS: fs, Synced: func(rs []log.Record) {
			for _, r := range rs {
				if n := applied.Add(1); r.Decoded != n {
					t.Errorf("record %d has the decoded value %v", n, r.Decoded)
				}
			}
		}})
		defer l.Close()
		// add appends n records, each after the previous sync. It returns how often the applier was up to date afterward.
		add := func(n int, applyLater bool) (upToDate int) {
			for range n {
				ticket := l.Append(log.Entry{Kind: log.KindAccept, Decoded: synced.Add(1), ApplyLater: applyLater})
				<-ticket.Done()
				if synctest.Wait(); ticket.Err() != nil {
					t.Fatal(ticket.Err())
				}
				if applied.Load() == synced.Load() {
					upToDate++
				}
			}
			return upToDate
		}
		startStream := func() {
			t.Helper()
			add(100, true)
			add(1, false)
			if n := add(10, true); n != 0 {
				t.Errorf("%d of 10 records in a stream were applied at once", n)
			}
		}
		check := func(when string) {
			t.Helper()
			if synctest.Wait(); applied.Load() != synced.Load() {
				t.Errorf("%s, %d of %d records are applied", when, applied.Load(), synced.Load())
			}
		}

		if n := add(10, true); n != 10 {
			t.Errorf("only %d of 10 records in a short burst were applied at once", n)
		}
		startStream()
		add(1, false)
		check("after a record that a client waits for")
		startStream()
		time.Sleep(5 * time.Millisecond)
		check("5 ms after the stream")
		add(1, true)
		check("after a single record")
		startStream()
		l.Close()
		check("after Close")
	})
}
