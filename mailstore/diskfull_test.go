package mailstore_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/kv"
	"posthouse/transport"
)

// A deleted user's mailbox is removed at night, even on a full disk.
func TestFullDiskAllowsRemovingButNotCreatingMailboxes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var free atomic.Int64
		free.Store(1 << 40)
		w := &world{t: t, disk: journaltest.NewDisk(t), opt: mailstore.Options{}}
		w.disk.Options.View.Statfs = func(string) (kv.FS, error) { return kv.FS{Total: 1 << 41, Free: free.Load()}, nil }
		w.open()
		w.create(1)
		free.Store(200 << 20) // below the floor
		time.Sleep(time.Second)
		if err := w.s.Create(t.Context(), boxID(2), 0); !errors.Is(err, transport.ErrNoSpace) {
			t.Errorf("a mailbox is made: %v", err)
		}
		if err := w.s.Remove(t.Context(), boxID(1)); err != nil || w.s.Has(boxID(1)) {
			t.Errorf("a mailbox is not removed: %v", err)
		}
	})
}
