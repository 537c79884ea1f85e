package mailstore_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mesh"
)

func TestDeletedMessagesOfAHeldMailboxStayUntilTheyAreReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const days = 20 // enough for later deletions to remove the first rows
		held := map[mesh.MailboxID]time.Time{boxID(1): time.Now()}
		isCopied := false
		w := &world{t: t, disk: journaltest.NewDisk(t), opt: mailstore.Options{
			KeepDeleted: 14,
			Held:        func() map[mesh.MailboxID]time.Time { return held },
			MayErase:    func(mesh.MailboxID, uint64) bool { return isCopied },
		}}
		w.open()
		w.create(1)
		w.create(2)
		for i := range days {
			for _, box := range []byte{1, 2} {
				w.deliver(fmt.Sprintf("message %d in %d.", i, box), box)
				w.expunge(box, mailstore.UID(i+1))
			}
			time.Sleep(day)
		}
		wantRetained := func(when string, want int) {
			t.Helper()
			w.must(w.s.ReleaseExpired(t.Context(), boxID(1)))
			w.tidy()
			w.tidy() // compaction waits for two checkpoints
			all, err := w.box(1).Retained()
			w.must(err)
			for _, d := range all {
				_, err := d.Message()
				w.must(err)
			}
			if recoverable := len(w.recoverableUIDs(1)); len(all) != want || recoverable != 14 {
				t.Fatalf("%s, %d messages are retained and %d recoverable, want %d and 14", when, len(all), recoverable, want)
			}
		}

		w.crash(true)
		wantRetained("before the copy", days)
		if w.holds("message 0 in 2.") {
			t.Error("the log still has an expired message of a mailbox that is not held")
		}

		isCopied = true
		wantRetained("after the copy", 15)
		if w.holds("message 0 in 1.") {
			t.Error("the log still has a message that was released")
		}
	})
}
