package calendars_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"posthouse/mailstore/calendars"
)

const week = 7*24*time.Hour + time.Hour

func (w *office) passWeeks(n int) {
	w.Helper()
	for range n {
		w.later += week
		w.must(calendars.Written{}, w.s.Reindex(w.Context()))
	}
}

func (w *office) revisionOf(collection string) uint64 {
	w.Helper()
	c, err := w.s.Collection(people["eva@x"], collection)
	w.must(calendars.Written{}, err)
	return c.Rev
}

func (w *office) wantGone(collection string, since uint64, want string) {
	w.Helper()
	_, gone, err := w.s.Changes(people["eva@x"], collection, since)
	got := strings.Join(gone, " ")
	if errors.Is(err, calendars.ErrExpired) {
		got, err = "expired", nil
	}
	if err != nil || got != want {
		w.Errorf("since %d: got %q, %v; want %q", since, got, err, want)
	}
}

func TestTombstonesLevelOff(t *testing.T) {
	w, prefix := newOffice(t), calendars.RowPrefix(people["eva@x"])
	var before, after []uint64
	for n := range 20 {
		w.set(calendars.DefaultContacts, fmt.Sprint(n), "Jan")
		before = append(before, w.revisionOf(calendars.DefaultContacts))
		w.set(calendars.DefaultContacts, fmt.Sprint(n), "")
		after = append(after, w.revisionOf(calendars.DefaultContacts))
		w.passWeeks(1)

		tombstones, _ := w.size(prefix + "g/")
		if _, logBytes := w.size(prefix + "z"); tombstones != min(n+1, 5) || logBytes > 50 {
			t.Fatalf("week %d: %d tombstones, and a log of %d bytes", n, tombstones, logBytes)
		}
	}
	w.wantGone(calendars.DefaultContacts, before[14], "expired")
	w.wantGone(calendars.DefaultContacts, after[14], "15 16 17 18 19")
	w.wantGone(calendars.DefaultContacts, 0, "")

	w.passWeeks(5)
	w.wantGone(calendars.DefaultContacts, before[19], "expired")
	w.wantGone(calendars.DefaultContacts, after[19], "")
}

func TestTombstonesWaitForTheTrustedClock(t *testing.T) {
	w := newOffice(t)
	w.set(calendars.DefaultContacts, "a", "Jan")
	w.set(calendars.DefaultContacts, "a", "")
	w.passWeeks(1)

	w.later, w.clockError = 400*week, 399*week
	w.passWeeks(1)
	w.wantGone(calendars.DefaultContacts, 1, "a")

	w.later, w.clockError = week, 0
	w.passWeeks(11)
	w.wantGone(calendars.DefaultContacts, 1, "expired")
}

func TestDeletedCollectionLeavesNoName(t *testing.T) {
	w, m := newOffice(t), people["eva@x"]
	c := calendars.Collection{ID: "secret-list", Name: "List", Kind: calendars.Calendar, Components: []string{"VEVENT"}}
	w.must(calendars.Written{}, w.s.Make(t.Context(), m, c))
	w.set(c.ID, "secret-event", "Doctor")
	token := w.revisionOf(c.ID)
	w.must(calendars.Written{}, w.s.Drop(t.Context(), m, c.ID))

	w.passWeeks(6)
	w.must(calendars.Written{}, w.rows.Scan(calendars.RowPrefix(m), func(key string, value []byte) bool {
		if strings.Contains(key+string(value), "secret") {
			t.Errorf("the row %s is left", key)
		}
		return true
	}))

	w.must(calendars.Written{}, w.s.Make(t.Context(), m, c))
	empty := w.revisionOf(c.ID)
	w.set(c.ID, "new", "New")
	w.passWeeks(1)
	w.wantGone(c.ID, token, "expired")
	w.wantGone(c.ID, empty, "")
}

func TestLateHandoverDoesNotBringBackDeletedItems(t *testing.T) {
	former, m := newOffice(t), people["eva@x"]
	list := calendars.Collection{ID: "list", Name: "List", Kind: calendars.Calendar, Components: []string{"VEVENT"}}
	former.must(calendars.Written{}, former.s.Make(t.Context(), m, list))
	former.set(list.ID, "dropped", "dropped")
	former.set(calendars.DefaultContacts, "deleted", "deleted")
	former.set(calendars.DefaultContacts, "kept", "kept")

	current, h := former.failOver()
	former.set(calendars.DefaultContacts, "new", "new")
	current.set(calendars.DefaultContacts, "deleted", "")
	current.must(calendars.Written{}, current.s.Drop(t.Context(), m, list.ID))
	current.passWeeks(60)

	current.acceptHandover(former, h, calendars.HandoverResult{Applied: 1})
	current.checkTitles("Contacts: kept", "Contacts: new")
}
