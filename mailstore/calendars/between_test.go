package calendars_test

import (
	"strings"
	"testing"
	"time"

	"posthouse/freebusy/editing"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
)

// writeTo is write for a given calendar. Each call takes a minute and delivers the resulting messages.
func (w *office) writeTo(who, collection, name string, data []byte) {
	w.Helper()
	w.later += time.Minute
	w.must(w.s.Write(w.Context(), calendars.Write{Mailbox: people[who], Collection: collection, Name: name, Data: data}))
	w.post()
}

func TestMeetingStaysConnectedInAnotherCalendar(t *testing.T) {
	for name, x := range map[string]struct {
		change   func(w *office, who string, o *calendars.Object)
		endsIn   string
		isSilent bool
	}{
		"move": {func(w *office, who string, o *calendars.Object) {
			from := calendars.Write{Mailbox: people[who], Collection: "calendar", Name: o.Name}
			w.must(calendars.Written{}, w.s.Move(w.Context(), from, "work", o.Name))
			w.post()
		}, "work", true},
		"write, then delete": {func(w *office, who string, o *calendars.Object) {
			w.writeTo(who, "work", o.Name, o.Data)
			w.writeTo(who, "calendar", o.Name, nil)
		}, "work", true},
		"delete, then write": {func(w *office, who string, o *calendars.Object) {
			w.writeTo(who, "calendar", o.Name, nil)
			w.writeTo(who, "work", o.Name, o.Data)
		}, "work", false},
		"copy, then delete the copy": {func(w *office, who string, o *calendars.Object) {
			w.writeTo(who, "work", o.Name, o.Data)
			w.writeTo(who, "work", o.Name, nil)
		}, "calendar", true},
		"copy, then delete that calendar": {func(w *office, who string, o *calendars.Object) {
			w.writeTo(who, "work", o.Name, o.Data)
			w.must(calendars.Written{}, w.s.Drop(w.Context(), people[who], "work"))
			w.post()
		}, "calendar", true},
	} {
		for _, who := range []string{"eva@x", "jan@x"} {
			t.Run(name+"/"+who, func(t *testing.T) {
				w := newOffice(t)
				find := func(who string) (string, *calendars.Object) {
					t.Helper()
					collection, o, err := w.s.Find(people[who], "1")
					if err != nil || o == nil {
						t.Fatalf("%s has no meeting: %v; mail: %q", who, err, w.texts)
					}
					return collection, o
				}
				w.must(calendars.Written{}, w.s.Make(t.Context(), people[who], calendars.Collection{ID: "work", Kind: calendars.Calendar, Name: "W"}))
				w.writeTo("eva@x", "calendar", "1.ics", []byte(event("1", 10, "eva@x", "jan@x", "room@x")))
				w.accept("jan@x", "1")
				w.post()
				w.texts = nil

				_, o := find(who)
				x.change(w, who, o)
				if x.isSilent && len(w.texts) > 0 {
					t.Errorf("it sends %q", w.texts)
				}
				if collection, _ := find(who); collection != x.endsIn {
					t.Errorf("it is in %s", collection)
				}
				if who == "jan@x" {
					w.check("eva@x", "1 ACCEPTED 2.0 ACCEPTED 2.0")
				}
				w.wantBusyAt(10)

				collection, o := find("eva@x")
				w.writeTo("eva@x", collection, o.Name, []byte(strings.Replace(string(o.Data), "DTSTART:20270111T10", "DTSTART:20270111T13", 1)))
				w.wantBusyAt(13)
				if collection, _ := find(who); collection != x.endsIn {
					t.Errorf("the update is in %s", collection)
				}
			})
		}
	}
}

func (w *office) wantBusyAt(hour int) {
	w.Helper()
	for _, who := range []string{"eva@x", "jan@x", "room@x"} {
		if busy, err := w.s.Busy(people[who], year); err != nil || len(busy) != 1 || busy[0].Start.Hour() != hour {
			w.Errorf("%s is busy at %v (%v), want %d:00", who, busy, err, hour)
		}
	}
}

func TestFollowingDatesAreTheWholeSeriesIfTheFirstIsDeleted(t *testing.T) {
	w := newOffice(t)
	const rule = "RRULE:FREQ=WEEKLY;COUNT=5\r\nEXDATE:20270111T100000Z\r\nDURATION"
	w.writeTo("eva@x", "calendar", "1.ics", []byte(strings.Replace(event("1", 10, "eva@x", "jan@x", "room@x"), "DURATION", rule, 1)))
	w.accept("jan@x", "1")
	w.post()

	o, err := ical.Parse([]byte(w.data("eva@x")[0]))
	if err != nil {
		t.Fatal(err)
	}
	if editing.Split(o, time.UTC, time.Date(2027, 1, 18, 10, 0, 0, 0, time.UTC)) != nil {
		t.Fatalf("a series without dates remains:\n%s", o.Bytes())
	}
	editing.Main(o).Set("SUMMARY", "Review")
	w.writeTo("eva@x", "calendar", "1.ics", o.Bytes())

	w.check("eva@x", "1 ACCEPTED 2.0 ACCEPTED 2.0")
	if busy, err := w.s.Busy(people["room@x"], year); err != nil || len(busy) != 4 {
		t.Errorf("the room is booked at %v: %v", busy, err)
	}
}
