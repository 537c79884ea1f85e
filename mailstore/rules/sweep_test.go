package rules

import (
	"testing"
	"time"

	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/rows"
	"posthouse/mailstore/rows/rowstest"
	"posthouse/mesh"
)

func TestIntegrationForwardsOfABusyMailboxExpire(t *testing.T) {
	j := journaltest.NewDisk(t).Open(t)
	store := rows.New(j, time.Now)
	s, m, now := New(Deps{Rows: store}), mesh.MailboxID{1}, time.Now()
	if err := j.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	forwardHourly := func(hours int) {
		for range hours {
			now = now.Add(time.Hour)
			if err := store.Update(t.Context(), "test", func(tx *rows.Tx) error { return s.sweep(tx, m, now) }); err != nil {
				t.Fatal(err)
			}
		}
	}

	forwardHourly(1)
	rowstest.Fill(t, store, sentKey(m), rowstest.ManyRows, stamp(now.Add(-rememberForwardsFor)))
	forwardHourly(4 * 24)
	if n := rowstest.Count(t, store, sentKey(m)); n > 0 {
		t.Errorf("%d expired records are left", n)
	}
}
