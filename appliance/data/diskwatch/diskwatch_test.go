package diskwatch

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/part/parttest"
	"posthouse/mailstore/log/simfs"
	"posthouse/transport/queue"
)

func TestOnlyASyncThatExceedsItsLimitIsAHang(t *testing.T) {
	for _, c := range []struct {
		name      string
		sizeBytes int
		syncTime  time.Duration
		isHang    bool
	}{
		{"slow", 100, 29 * time.Second, false},
		{"hung", 100, 31 * time.Second, true},
		{"large and slow", 4_000_000, 69 * time.Second, false},
		{"large and hung", 4_000_000, 71 * time.Second, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := New(parttest.NewOffice(t).Host(), nil)
				disk := simfs.New()
				if err := disk.MkdirAll("log"); err != nil {
					t.Fatal(err)
				}
				f, err := m.Watch(disk).Create("log/1")
				if err != nil {
					t.Fatal(err)
				}
				defer f.Close()
				disk.SetSyncTime(c.syncTime)
				for range 3 {
					ctx, release := m.Bind(t.Context())
					_, err := f.WriteAt(make([]byte, c.sizeBytes), 0)
					if err = errors.Join(err, f.Sync()); err != nil {
						t.Fatal(err)
					}
					if got := errors.Is(context.Cause(ctx), queue.ErrDiskHung); got != c.isHang || m.IsHung() {
						t.Errorf("hung during the sync: %v; after it: %v", got, m.IsHung())
					}
					release()
				}
			})
		})
	}
}

func TestProbeFindsTheHangOfAnIdleDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := parttest.NewOffice(t)
		thawed := make(chan struct{})
		o.Env.ProbeDisk = func(string) error {
			<-thawed
			return errors.New("a failure is not a hang")
		}
		var mu sync.Mutex
		var changes []bool
		m := New(o.Host(), func(isHung bool) {
			mu.Lock()
			defer mu.Unlock()
			changes = append(changes, isHung)
		})
		o.Start(m.Part())
		defer o.Stop()

		var writes atomic.Int32
		write := func() error {
			writes.Add(1)
			<-thawed
			return nil
		}
		began := time.Now()
		for range 2 {
			if err := m.Try(write); !errors.Is(err, queue.ErrDiskHung) || time.Since(began) != probeInterval+hangLimit {
				t.Errorf("Try returned %v after %v", err, time.Since(began))
			}
		}
		time.Sleep(time.Hour)
		if n := writes.Load(); n != 1 || !m.IsHung() {
			t.Errorf("%d writes were begun; hung: %v", n, m.IsHung())
		}
		close(thawed)
		time.Sleep(time.Hour)
		if err := m.Try(write); err != nil {
			t.Error(err)
		}
		mu.Lock()
		defer mu.Unlock()
		if !slices.Equal(changes, []bool{true, false}) {
			t.Errorf("the changes are %v", changes)
		}
	})
}
