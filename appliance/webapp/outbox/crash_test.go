package outbox_test

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"posthouse/appliance/webapp/outbox"
	"posthouse/appliance/webapp/outbox/outboxtest"
	"posthouse/mailstore"
	"posthouse/mailstore/log/simfs"
	"posthouse/mailstore/rows"
	"posthouse/transport"
)

// crashAtEveryStep runs a scenario repeatedly, with a power cut at its first disk operation, then at
// its second, and so on, until it completes. A cut at a sync is tried with and without the data
// reaching the disk. scenario prepares the office, calls arm, acts, and returns the checks to run
// after the restart.
func crashAtEveryStep(t *testing.T, scenario func(o *office, arm func()) (check func())) {
	crashes := 0
	for step, hasCrashed := int64(1), true; hasCrashed && !t.Failed(); step++ {
		for _, isWritten := range []bool{false, true} {
			inOffice(t, func(o *office) {
				var remaining atomic.Int64
				remaining.Store(-1)
				o.disk.FS.Hook = func(simfs.Op) simfs.Fault {
					if remaining.Add(-1) != 0 {
						return simfs.Fault{}
					}
					return simfs.Fault{Crash: true, Written: isWritten}
				}
				check := scenario(o, func() { remaining.Store(step) })
				o.wait(outbox.UndoPeriod + time.Second)
				if hasCrashed = remaining.Swap(-1) <= 0; hasCrashed {
					crashes++
				}
				o.crash()
				o.start()
				check()
				if left := o.keys(outbox.RowPrefix(anna.Mailbox) + "content/"); len(left) > 0 {
					o.t.Errorf("content rows are left: %v", left)
				}
				if o.t.Failed() {
					o.t.Logf("the power was cut at disk operation %d (written: %v)", step, isWritten)
				}
			})
		}
	}
	if crashes < 8 {
		t.Errorf("only %d crashes were tried", crashes)
	}
	t.Logf("%d crashes", crashes)
}

func TestCrashDuringSend(t *testing.T) {
	crashAtEveryStep(t, func(o *office, arm func()) func() {
		o.start()
		m := message("a")
		m.Answers = o.put("INBOX", content("question"))
		o.put(drafts, content("a"), mailstore.Draft)
		arm()
		_, sendErr := o.add(m)
		return func() {
			if sendErr != nil { // the browser got no response and repeats the request
				_, err := o.add(m)
				o.must(err)
			}
			o.wait(time.Minute)
			o.expect("after the restart", counts{Queued: 1, InSent: 1})
			if !o.list("INBOX")[0].HasFlag(mailstore.Answered) {
				o.t.Error("the original is not marked as answered")
			}
		}
	})
}

func TestCrashWhileStoringLargeMessage(t *testing.T) {
	text := content("a") + strings.Repeat("0123456789abcdefghijklmnopqrstuvwxyz\r\n", 60_000)
	inOffice(t, func(o *office) {
		var syncs atomic.Int64
		o.disk.FS.Hook = func(op simfs.Op) simfs.Fault {
			return simfs.Fault{Crash: op.Name == "sync" && syncs.Add(-1) == 0}
		}
		o.start()
		o.put(drafts, content("a"), mailstore.Draft)
		syncs.Store(2)
		if _, err := o.out.Add(o.t.Context(), anna, message("a"), strings.NewReader(text)); err == nil {
			t.Fatal("Add succeeded in spite of the power cut")
		}
		o.crash()
		o.open()
		if keys := o.keys(outbox.RowPrefix(anna.Mailbox)); len(keys) != 1 {
			t.Fatalf("rows after the crash: %v, want the first chunk", keys)
		}
		o.run()
		o.wait(time.Minute)
		o.expect("after the restart", counts{InDrafts: 1})
		if keys := o.keys(outbox.RowPrefix(anna.Mailbox)); len(keys) != 0 {
			t.Errorf("rows after the restart: %v", keys)
		}
	})
}

func TestCrashDuringUndo(t *testing.T) {
	crashAtEveryStep(t, func(o *office, arm func()) func() {
		o.start()
		o.send("a")
		arm()
		undoErr := o.undo("a")
		return func() {
			if undoErr != nil && !errors.Is(undoErr, outbox.ErrRestorePending) {
				undoErr = o.undo("a")
			}
			o.wait(time.Minute)
			if errors.Is(undoErr, outbox.ErrSent) {
				o.expect("after Undo has lost", counts{Queued: 1, InSent: 1})
			} else {
				o.expect("after Undo has won", counts{InDrafts: 1})
			}
		}
	})
}

// The queue has the message, but the outbox could not record that.
func TestUndoAfterCrashAsksQueue(t *testing.T) {
	inOffice(t, func(o *office) {
		o.open()
		o.send("a")
		_, err := o.out.SendNow(o.t.Context(), anna, message("a"), strings.NewReader(content("a")))
		o.must(err)
		if err := o.undo("a"); !errors.Is(err, outbox.ErrSent) {
			t.Errorf("Undo returned %v", err)
		}
	})
}

func TestCrashDuringRefusal(t *testing.T) {
	virus := transport.Faultf(550, "5.7.1", "The message contains a virus")
	crashAtEveryStep(t, func(o *office, arm func()) func() {
		o.change = func(d *outboxtest.Options) { d.Queue = refusingQueue{d.Queue, virus} }
		o.start()
		o.send("a")
		arm()
		return func() {
			o.wait(time.Minute)
			o.expect("after the restart", counts{InDrafts: 1, Notices: 1})
		}
	})
}

func TestCrashWhileAdoptingADraft(t *testing.T) {
	const key = "queued/a"
	dequeue := func(t *rows.Tx) error { t.Delete(key); return nil }
	crashAtEveryStep(t, func(o *office, arm func()) func() {
		o.start()
		d := outbox.QueuedDraft{ID: key, Mailbox: anna.Mailbox, Due: time.Now().Add(5 * time.Second),
			Draft: o.put(drafts, content("a"), mailstore.Draft).ID, Answers: o.put("INBOX", content("question")).ID}
		o.must(o.rows.Update(o.t.Context(), key, func(t *rows.Tx) error { t.Put(key, []byte("1")); return nil }))
		arm()
		_ = o.out.Adopt(o.t.Context(), d, dequeue) // the power may be cut
		return func() {
			if len(o.keys(key)) > 0 {
				o.must(o.out.Adopt(o.t.Context(), d, dequeue))
			}
			o.wait(time.Minute)
			o.expect("after the restart", counts{Queued: 1, InSent: 1})
			for _, got := range o.queue.Submitted() {
				if !slices.Equal(got.To, message("a").To) || got.From != anna.Address || got.Content != content("a") {
					o.t.Errorf("submitted %+v", got)
				}
			}
			if !o.list("INBOX")[0].HasFlag(mailstore.Answered) {
				o.t.Error("the original is not marked as answered")
			}
			if left := o.keys(key); len(left) > 0 {
				o.t.Errorf("rows are left: %v", left)
			}
		}
	})
}
