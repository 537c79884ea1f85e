package mailstore_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/journal/journaltest"
)

func TestDeletedMessagesSurviveAClockThatIsAhead(t *testing.T) {
	const day = 24 * time.Hour
	now, clockError := time.Now(), time.Duration(0)
	w := &world{t: t, disk: journaltest.NewDisk(t), opt: mailstore.Options{KeepDeleted: 2,
		Now: func() time.Time { return now.Add(clockError) }, TrustedNow: func() time.Time { return now }}}
	w.disk.Options.Log.SegmentSize, w.disk.Options.Log.SpoolThreshold = 8<<10, 4<<10
	w.open()
	w.create(1)
	deleteOne := func(uid mailstore.UID) {
		w.deliver(strings.Repeat(fmt.Sprint(uid), 2000), 1)
		in := w.folder(1, "INBOX")
		_, _, err := in.SetFlags(t.Context(), []mailstore.UID{uid}, mailstore.FlagsAdd, []mailstore.Flag{mailstore.Deleted}, 0)
		w.check(err)
		_, err = in.Expunge(t.Context(), nil)
		w.check(err)
	}
	recoverable := func() []mailstore.DeletedMessage {
		all, err := w.box(1).Deleted()
		w.check(err)
		return all
	}
	deleteOne(1)
	clockError = 400 * day
	deleteOne(2)
	w.tidy()
	clockError = 0
	all := recoverable()
	if len(all) != 2 {
		t.Fatalf("recoverable: %+v", all)
	}
	_, err := all[1].Message()
	w.check(err)

	// The row itself goes once enough later days have deletions.
	began := now
	for uid := mailstore.UID(3); uid <= 4; uid++ {
		now = now.Add(3 * day)
		deleteOne(uid)
	}
	now = began
	if all := recoverable(); len(all) != 3 || all[2].Info.UID != 3 {
		t.Errorf("the rows are %+v", all)
	}
}
