package calendars_test

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// restoreRoom merges a backup into the room and its organizer eva@x, reviews the room, and returns the refusals.
func (w *office) restoreRoom(backup *office) []string {
	w.Helper()
	for _, m := range []string{"eva@x", "room@x"} {
		if _, err := w.s.Restore(w.Context(), people[m], backup.rows, people[m]); err != nil {
			w.Fatal(err)
		}
	}
	comparison, err := w.s.BeginComparison(w.Context(), people["room@x"], now)
	if err == nil {
		_, err = comparison.Apply(w.Context(), nil)
	}
	if err != nil {
		w.Fatal(err)
	}
	return w.postAndRead()
}

func TestBookingsMadeMeanwhileYieldToARestoredOne(t *testing.T) {
	backup, live := newOffice(t), newOffice(t)
	backup.must(backup.write("eva@x", "old", strings.Replace(event("old", 10, "eva@x", "room@x"), "PT1H", "PT6H", 1)))
	backup.post()
	live.later = time.Hour
	const overlapping = 6 // more than one transaction declines
	for i := range overlapping + 1 {
		live.must(live.write("jan@x", fmt.Sprint(i), event(fmt.Sprint(i), 10+i, "jan@x", "room@x")))
	}
	live.post()
	texts := live.restoreRoom(backup)
	if len(texts) != overlapping {
		t.Errorf("%d refusals, want %d", len(texts), overlapping)
	}
	for _, text := range texts {
		if !strings.HasPrefix(text, "jan@x: Roo is unavailable: Planning") || !strings.Contains(text, "Available alternatives:") {
			t.Errorf("the refusal is %q", text)
		}
	}
	var want []string
	for i := range overlapping {
		want = append(want, fmt.Sprint(i, " ACCEPTED DECLINED 2.0"))
	}
	live.check("jan@x", append(want, "6 ACCEPTED ACCEPTED 2.0")...)
	live.check("eva@x", "old ACCEPTED 2.0")
	if texts := live.restoreRoom(backup); len(texts) > 0 || len(live.all("room@x")) != 2 {
		t.Errorf("after a second restore, the room has %q and sends %q", live.all("room@x"), texts)
	}
}

func TestBlockKeepsItsTimeAfterARestore(t *testing.T) {
	for name, block := range map[string]string{
		"without guests":        event("block", 10),
		"organized by the room": event("block", 10, "room@x"),
		"with the room invited": event("block", 10, "jan@x", "room@x"),
	} {
		for _, isBlockRestored := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, restored %t", name, isBlockRestored), func(t *testing.T) {
				backup, live := newOffice(t), newOffice(t)
				live.later = time.Hour
				blocked, booked := live, backup
				if isBlockRestored {
					blocked, booked = backup, live
				}
				blocked.must(blocked.write("room@x", "block", block))
				blocked.must(blocked.write("room@x", "other", event("other", 10)))
				booked.must(booked.write("eva@x", "1", event("1", 10, "eva@x", "room@x")))
				booked.post()
				if texts := live.restoreRoom(backup); len(texts) != 1 || !strings.HasPrefix(texts[0], "eva@x: Roo is unavailable") {
					t.Errorf("the refusals are %q", texts)
				}
				live.check("eva@x", "1 DECLINED 2.0")
				live.check("room@x", "block", "other")
			})
		}
	}
}

func TestRestoredMeetingStillNamesItsFormerOrganizer(t *testing.T) {
	backup, live := newCompany(t), newCompany(t)
	for _, c := range []*company{backup, live} {
		c.write("e", "1.ics", event("1", 10, "eva@x", "jan@x", "room@x"))
		c.settle()
	}
	// The new organizer's office is lost before the guest and the room are notified of the transfer.
	backup.transfer("e", "o")
	backup.settle()
	_, err := live.store.Restore(t.Context(), mailboxOf("o"), backup.rows, mailboxOf("o"))
	live.ok(err)
	live.move("o", noon)
	live.settle()
	live.wantStart(noon, "j", "r")
}
