package calendars_test

import (
	"slices"
	"testing"
	"time"

	"posthouse/mailstore/calendars"
)

func TestDeletedObjectsAreRecoverable(t *testing.T) {
	w := newOffice(t)
	deleted := func(want ...string) {
		t.Helper()
		all, err := w.s.Deleted(people["eva@x"], calendars.Calendar)
		var got []string
		for _, x := range all {
			got = append(got, x.Object.Name)
		}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("deleted are %q, %v, want %q", got, err, want)
		}
	}
	for _, uid := range []string{"1", "2"} {
		w.must(w.write("eva@x", uid+".ics", event(uid, 10)))
		w.must(w.write("eva@x", uid+".ics", ""))
		w.later += time.Hour
	}
	deleted("2.ics", "1.ics")
	w.must(w.write("eva@x", "1.ics", event("1", 10)))
	deleted("2.ics")
	w.must(w.write("eva@x", "1.ics", ""))
	deleted("1.ics", "2.ics")

	w.later, w.clockError = 400*24*time.Hour, 399*24*time.Hour
	if err := w.s.Reindex(t.Context()); err != nil {
		t.Fatal(err)
	}
	deleted("1.ics", "2.ics")

	w.later, w.clockError = calendars.KeptFor+90*time.Minute, 0
	deleted("1.ics")
	if err := w.s.Reindex(t.Context()); err != nil {
		t.Fatal(err)
	}
	if n, _ := w.size("cal/" + people["eva@x"].String() + "/d/"); n != 1 {
		t.Errorf("%d rows are left of three deletions", n)
	}
}
