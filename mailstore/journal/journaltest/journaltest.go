// Package journaltest provides a disk that outlives the journal on it, so that engine tests can
// open, append, crash, reopen and check that replay produces the same state as live operation.
//
// Only tests import it. Everything is in memory, with the log on a simulated file system, so it
// runs in a synctest bubble.
package journaltest

import (
	"context"
	"testing"

	"posthouse/mailstore/journal"
	"posthouse/mailstore/kv"
	"posthouse/mailstore/log/simfs"
)

// Disk holds the persistent state of a log and a view. Only one journal may be open on it. The fields may be changed
// while none is.
type Disk struct {
	FS   *simfs.FS  // of the log
	View *kv.Memory // the view's rows
	// Options are passed to journal.Open, after Open has set FS and View in them.
	Options journal.Options
	// Mode and Seed determine what Crash does to unsynced data. By default all of it is lost.
	Mode simfs.Mode
	Seed uint64

	open *journal.Journal
}

// NewDisk returns an empty disk. A journal that is still open when tb ends is
// closed.
func NewDisk(tb testing.TB) *Disk {
	d := &Disk{FS: simfs.New(), View: new(kv.Memory)}
	d.Options.Log.Dir = "log"
	tb.Cleanup(func() { d.Close(tb) })
	return d
}

// Open opens a journal on the disk. The caller registers the engines and then calls Start.
func (d *Disk) Open(tb testing.TB) *journal.Journal {
	tb.Helper()
	j, err := d.TryOpen()
	if err != nil {
		tb.Fatal("journaltest: open:", err)
	}
	return j
}

// TryOpen is like Open, but returns the error.
func (d *Disk) TryOpen() (*journal.Journal, error) {
	if d.open != nil {
		panic("journaltest: the disk is open; Close or Crash it first")
	}
	opt := d.Options
	opt.Log.FS = d.FS
	opt.View.Memory, opt.View.Kept = true, d.View
	j, err := journal.Open(context.Background(), opt)
	if err == nil {
		d.open = j
	}
	return j, err
}

// Close closes the open journal, if there is one.
func (d *Disk) Close(tb testing.TB) {
	tb.Helper()
	if err := d.TryClose(); err != nil {
		tb.Error("journaltest: close:", err)
	}
}

// TryClose is like Close, but returns the error.
func (d *Disk) TryClose() error {
	if d.open == nil {
		return nil
	}
	j := d.open
	d.open = nil
	return j.Close()
}

// Crash simulates a power failure. The next Open finds every synced record, and the view as of its last commit. The old
// journal must no longer be used.
func (d *Disk) Crash(tb testing.TB) {
	tb.Helper()
	d.FS.Crash()
	if d.open != nil {
		d.open.Abort()
		d.open = nil
	}
	d.FS = d.FS.After(d.Mode, d.Seed)
}

// DropView removes the view of a closed disk: the next Start replays the whole
// log, as `posthouse store rebuild` does.
func (d *Disk) DropView(tb testing.TB) {
	tb.Helper()
	if d.open != nil {
		tb.Fatal("journaltest: the disk is open; Close or Crash it first")
	}
	d.View = new(kv.Memory)
}
