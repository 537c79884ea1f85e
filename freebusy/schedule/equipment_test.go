package schedule

import (
	"slices"
	"strings"
	"testing"

	"posthouse/freebusy/ical"
)

// forEachResource runs a test for a room and for equipment, invited as clients do that take them for people.
func forEachResource(t *testing.T, test func(w *company, address, attendee string)) {
	for _, address := range []string{"room@x", "car@x"} {
		for _, params := range []string{"PARTSTAT=NEEDS-ACTION", "PARTSTAT=NEEDS-ACTION;CUTYPE=INDIVIDUAL"} {
			t.Run(address+" "+params, func(t *testing.T) { test(newCompany(t), address, address+" "+params) })
		}
	}
}

func TestGuestsRepliesToASeriesAreNotSentToItsResources(t *testing.T) {
	forEachResource(t, func(w *company, address, attendee string) {
		for timing, want := range map[string][]string{series: {"petr@x"}, monday: {"petr@x", address}} {
			w := newCompany(w.t)
			w.must(w.put("eva@x", "1", event(timing, "jan@x", "petr@x", attendee)))
			var got []string
			for _, m := range w.calendar("eva@x").ShareAnswers(w.objects["eva@x"]["1"], []string{"jan@x"}) {
				got = append(got, m.To)
			}
			if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
				w.t.Errorf("%q: updates go to %v, want %v", timing, got, want)
			}
		}
	})
}

func TestResourceIsNotShownAsBookedForNewDatesUntilItReplies(t *testing.T) {
	forEachResource(t, func(w *company, address, attendee string) {
		w.must(w.put("eva@x", "1", event(series, "jan@x", attendee)))
		w.check("eva@x", "1", address, "ACCEPTED 2.0")
		w.hold = true
		w.edit("eva@x", "1", func(_ *ical.Component, all dates) { all[""].Set("RRULE", "FREQ=WEEKLY;COUNT=8") })
		w.check("eva@x", "1", address, "NEEDS-ACTION 1.0")
		w.release(func(i, _ int) int { return i })
		w.check("eva@x", "1", address, "ACCEPTED 2.0")
	})
}

func TestDateWithoutItsResourceFollowsTheSeriesAndIsListed(t *testing.T) {
	forEachResource(t, func(w *company, address, attendee string) {
		w.must(w.put("eva@x", "2", strings.Replace(event(secondAt, attendee), "UID:1", "UID:2", 1)))
		w.must(w.put("eva@x", "1", event(series+"\nSUMMARY:Old", "jan@x", attendee)))
		w.check("eva@x", "1", address, "ACCEPTED 2.0, "+second+" DECLINED 2.0")
		w.edit("eva@x", "1", func(_ *ical.Component, all dates) { all[""].Set("SUMMARY", "New") })
		c, o := w.calendar("jan@x"), w.objects["jan@x"]["1"]
		if got := c.dates(o)[second].Text("SUMMARY"); got != "New" {
			w.t.Errorf("the declined date is named %q", got)
		}
		guests := c.Meeting(o, ical.New("REQUEST", o.Clone().Sub...)).Guests
		g := guests[slices.IndexFunc(guests, func(g Guest) bool { return g.Address == address })]
		if !g.Room || len(g.Except) != 1 || ical.UTC(g.Except[0]) != second {
			w.t.Errorf("the invitation lists %+v", g)
		}
	})
}

func TestImportedMeetingDoesNotClaimAResource(t *testing.T) {
	forEachResource(t, func(w *company, address, attendee string) {
		o, err := ical.Parse([]byte("BEGIN:VCALENDAR\n" + event(monday, "jan@x", attendee) + "END:VCALENDAR\n"))
		w.must(err)
		c := w.calendar("eva@x")
		if !c.PrepareImport(o) || c.attendee(o.Events()[0], address) != nil || c.attendee(o.Events()[0], "jan@x") == nil {
			w.t.Errorf("imported as\n%s", o.Bytes())
		}
	})
}

func TestResourceWithoutATypeIsNotCountedAsAGuest(t *testing.T) {
	for address, want := range map[string]string{"room@x": "ROOM", "car@x": "RESOURCE", "jan@x": ""} {
		w := newCompany(t)
		w.must(w.put("eva@x", "1", event(monday, address)))
		if got := attendee(w.objects["eva@x"]["1"].Events()[0], address).Param("CUTYPE"); got != want {
			t.Errorf("%s has the type %q, want %q", address, got, want)
		}
	}
}
