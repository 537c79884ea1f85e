package rows_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/log/simfs"
	"posthouse/mailstore/rows"
)

func open(t *testing.T, d *journaltest.Disk) *rows.Store {
	t.Helper()
	j := d.Open(t)
	s := rows.New(j, func() time.Time { return time.Unix(1_800_000_000, 0) })
	if err := j.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	return s
}

func update(t *testing.T, s *rows.Store, f func(*rows.Tx)) {
	t.Helper()
	if err := s.Update(t.Context(), "a", func(tx *rows.Tx) error { f(tx); return nil }); err != nil {
		t.Fatal(err)
	}
}

func all(t *testing.T, s *rows.Store, prefix string) map[string]string {
	t.Helper()
	m := map[string]string{}
	if err := s.Scan(prefix, func(k string, v []byte) bool { m[k] = string(v); return true }); err != nil {
		t.Fatal(err)
	}
	return m
}

func TestUpdateIsAtomicAcrossACrash(t *testing.T) {
	large := bytes.Repeat([]byte("0123456789abcdef"), 50_000)
	for _, view := range []bool{true, false} {
		d := journaltest.NewDisk(t)
		d.Mode = simfs.Mode(0)
		s := open(t, d)
		update(t, s, func(tx *rows.Tx) { tx.Put("a/1", []byte("one")); tx.Put("a/2", large); tx.Put("b", nil) })
		update(t, s, func(tx *rows.Tx) { tx.Delete("a/1"); tx.Put("a/3", []byte("three")) })
		d.Crash(t)
		if !view {
			d.DropView(t)
		}
		s = open(t, d)
		if diff := cmp.Diff(map[string]string{"a/2": string(large), "a/3": "three"}, all(t, s, "a/")); diff != "" {
			t.Fatal(len(diff))
		}
		if v, err := s.Get("b"); err != nil || v == nil || len(v) != 0 {
			t.Fatal(v, err)
		}
		if v, err := s.Get("a/1"); err != nil || v != nil {
			t.Fatal(v, err)
		}
	}
}

func TestUncommittedWritesAreVisibleOnlyToTheirUpdate(t *testing.T) {
	s := open(t, journaltest.NewDisk(t))
	update(t, s, func(tx *rows.Tx) { tx.Put("x/1", []byte("a")); tx.Put("x/2", []byte("b")) })
	stop := errors.New("no")
	err := s.Update(t.Context(), "a", func(tx *rows.Tx) error {
		tx.Delete("x/1")
		tx.Put("x/3", []byte("c"))
		var got []string
		tx.Scan("x/", func(k string, v []byte) bool { got = append(got, k+string(v)); return true })
		if diff := cmp.Diff([]string{"x/2b", "x/3c"}, got); diff != "" {
			t.Error(diff)
		}
		if v, _ := s.Get("x/3"); v != nil {
			t.Error("seen from outside")
		}
		return stop
	})
	if !errors.Is(err, stop) || len(all(t, s, "x/")) != 2 {
		t.Fatal(err, all(t, s, "x/"))
	}
}

func TestUpdatesOfOneSpaceAreSerialized(t *testing.T) {
	s := open(t, journaltest.NewDisk(t))
	var wg sync.WaitGroup
	for range 50 {
		wg.Go(func() {
			err := s.Update(context.Background(), "count", func(tx *rows.Tx) error {
				v, err := tx.Get("count")
				n, _ := strconv.Atoi(string(v))
				tx.Put("count", fmt.Append(nil, n+1))
				return err
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if v, _ := s.Get("count"); string(v) != "50" {
		t.Fatalf("%s", v)
	}
}

func TestAReplacedLargeValueLeavesNothingBehind(t *testing.T) {
	d := journaltest.NewDisk(t)
	s := open(t, d)
	update(t, s, func(tx *rows.Tx) { tx.Put("k", bytes.Repeat([]byte("a"), 1<<20)) })
	update(t, s, func(tx *rows.Tx) { tx.Put("k", bytes.Repeat([]byte("b"), 1<<20)) })
	update(t, s, func(tx *rows.Tx) { tx.Delete("k") })
	d.Close(t)
	j := d.Open(t)
	n := 0
	j.View().Scan([]byte("r"), nil, func(k, _ []byte) bool { n++; return true })
	if n != 0 {
		t.Fatalf("%d rows are left", n)
	}
}

func TestTheEpochGrowsWithEachRenewal(t *testing.T) {
	s := open(t, journaltest.NewDisk(t))
	last, err := s.Epoch()
	for range 3 {
		if err := s.Renew(t.Context()); err != nil {
			t.Fatal(err)
		}
		e, _ := s.Epoch()
		if err != nil || e <= last {
			t.Fatal(last, e, err)
		}
		last = e
	}
}
