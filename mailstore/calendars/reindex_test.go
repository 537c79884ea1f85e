package calendars_test

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/freebusy"
	"posthouse/mailstore/calendars"
	"posthouse/mesh/panics"
)

// runFor runs the store for some virtual time, and stops it.
func (w *office) runFor(d time.Duration) {
	ctx, cancel := context.WithTimeout(w.Context(), d)
	defer cancel()
	if err := w.s.Run(ctx); err != nil {
		w.Fatal(err)
	}
}

// busyDaysAhead returns how many days ahead a user's stored busy times reach.
func (w *office) busyDaysAhead(who string) int {
	today := now.Add(w.later)
	list, err := w.s.Busy(people[who], freebusy.Interval{Start: today, End: today.AddDate(2, 0, 0)})
	if err != nil || len(list) == 0 {
		w.Fatal(list, err)
	}
	return int(list[len(list)-1].End.Sub(today) / oneDay)
}

func TestBusyTimesAreExtendedWeeklyDespiteDailyRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newOffice(t)
		users := []string{"eva@x", "jan@x"}
		for _, who := range users {
			w.must(w.write(who, "1", strings.Replace(event("1", 10), "END:VEVENT", "RRULE:FREQ=DAILY\r\nEND:VEVENT", 1)))
		}
		for day := range 10 {
			w.later = time.Duration(day) * oneDay
			w.disk.Crash(t)
			w.open()
			w.runFor(8 * time.Hour)
			for _, who := range users {
				// A start between the weekly passes recomputes nothing.
				if got, want := w.busyDaysAhead(who), 365-day%7; got != want {
					t.Errorf("day %d: the busy times of %s reach %d days ahead, want %d", day, who, got, want)
				}
			}
		}
	})
}

func TestReindexTimeFormat(t *testing.T) {
	w := newOffice(t)
	w.must(w.write("eva@x", "1", event("1", 10)))
	// The first time is in the future of the second, as after a clock correction.
	for _, later := range []time.Duration{400 * oneDay, 0} {
		w.later = later
		if err := w.s.Reindex(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if b, err := w.rows.Get(calendars.RowPrefix(people["eva@x"]) + "i2"); err != nil || hex.EncodeToString(b) != "1a6b3b5f90" {
		t.Errorf("%x, %v", b, err)
	}
}

func TestReindexContinuesAfterAPanic(t *testing.T) {
	w := newOffice(t)
	for _, who := range []string{"eva@x", "jan@x"} {
		w.must(w.write(who, "1", strings.Replace(event("1", 10), "END:VEVENT", "RRULE:FREQ=DAILY\r\nEND:VEVENT", 1)))
	}
	w.later, w.panicsFor = 30*oneDay, people["eva@x"]
	if err := w.s.Reindex(t.Context()); !errors.Is(err, panics.ErrRecovered) {
		t.Errorf("got %v, want ErrRecovered", err)
	}
	if got := w.busyDaysAhead("jan@x"); got != 365 {
		t.Errorf("the busy times of the next user reach %d days ahead, want 365", got)
	}
}

func TestFindingTheMailboxesThatAreDueReadsNoEvents(t *testing.T) {
	w := newOffice(t)
	var allocations []float64
	for _, events := range []int{1, 200} {
		for i := range events {
			uid := fmt.Sprint(events, "-", i)
			w.must(w.write("eva@x", uid, event(uid, 10)))
		}
		allocations = append(allocations, testing.AllocsPerRun(5, func() { // after a first call that does what is due
			if err := w.s.Reindex(t.Context()); err != nil {
				t.Fatal(err)
			}
		}))
	}
	if allocations[1] > allocations[0]+100 {
		t.Errorf("%v allocations with one event, and %v with 200 more", allocations[0], allocations[1])
	}
}
