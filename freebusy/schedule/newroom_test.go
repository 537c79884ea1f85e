package schedule

import (
	"slices"
	"testing"

	"posthouse/freebusy/ical"
)

func TestGuestsGetOneUpdateThatNamesTheNewRoom(t *testing.T) {
	const attic = "The attic, left"
	guests := []string{"jan@x", "guest@else.net"}
	in := func(room string) []string { return append(slices.Clone(guests), room) }
	for name, tt := range map[string]struct{ before, after, location string }{
		"single event":   {event(monday, in("room@x")...), event(monday, in("attic@x")...), attic},
		"new time":       {event(monday, in("room@x")...), event(later, in("attic@x")...), attic},
		"series":         {event(series, in("room@x")...), event(series, in("attic@x")...), attic},
		"one date":       {event(series, in("room@x")...), event(series, in("room@x")...) + date2(secondAt, in("attic@x")...), attic},
		"typed location": {event(monday+"\nLOCATION:Brno", in("room@x")...), event(monday+"\nLOCATION:Brno", in("attic@x")...), "Brno"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newCompany(t)
			w.must(w.put("eva@x", "1", tt.before))
			w.hold = true
			w.must(w.put("eva@x", "1", tt.after))
			i := slices.IndexFunc(w.held, func(m mail) bool { return m.To == "jan@x" })
			if m := w.held[i]; m.Quiet || m.NewRoom != attic || m.Data.Events()[0].Text("LOCATION") != tt.location {
				t.Errorf("quiet %t, new room %q in\n%s", m.Quiet, m.NewRoom, m.Data.Bytes())
			}
			w.release(func(i, _ int) int { return i })
			w.must(w.put("eva@x", "1", tt.after))
			if w.mailed["jan@x"] != 2 || len(w.outbox) != 2 {
				t.Errorf("the colleague gets %d messages, the external guest %v", w.mailed["jan@x"], w.outbox)
			}
		})
	}
}

func TestGuestsLearnTheRoomThatReplacesADeclinedOne(t *testing.T) {
	w := withDeclinedDate(t)
	w.edit("eva@x", "1", func(_ *ical.Component, all dates) {
		*attendee(all[second], "room@x") = ical.Property{Name: "ATTENDEE", Value: "mailto:attic@x"}
	})
	if got := w.where("jan@x"); got != "Big room; The attic, left" || w.mailed["jan@x"] != 2 {
		t.Errorf("jan goes to %q after %d messages", got, w.mailed["jan@x"])
	}
}

func TestMeetingListsTheDatesWithoutItsRoom(t *testing.T) {
	w := withDeclinedDate(t)
	o := w.objects["jan@x"]["1"]
	m := w.calendar("jan@x").Meeting(o, ical.New("REQUEST", o.Clone().Sub...))
	i := slices.IndexFunc(m.Guests, func(g Guest) bool { return g.Room })
	if except := m.Guests[i].Except; len(except) != 1 || ical.UTC(except[0]) != second {
		t.Errorf("booked except on %v", except)
	}
}
