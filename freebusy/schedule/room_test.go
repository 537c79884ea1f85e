package schedule

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
)

const (
	aDay    = 24 * time.Hour
	endless = monday + "\nRRULE:FREQ=WEEKLY"
)

var testRoom = Room{Horizon: 180 * aDay, Hours: freebusy.Office(prague)}

// roomBookings returns a room's bookings and their UIDs.
func (w *company) roomBookings(room, except string) (uids []string, all []Booking) {
	for _, uid := range slices.Sorted(maps.Keys(w.objects[room])) {
		if uid != except {
			uids, all = append(uids, uid), append(all, Booking{w.objects[room][uid], w.ledgers[room+uid]})
		}
	}
	return uids, all
}

func (w *company) others(room, uid string) func(freebusy.Interval) []Booking {
	_, all := w.roomBookings(room, uid)
	return func(freebusy.Interval) []Booking { return all }
}

// answered stores and sends a room's answer.
func (w *company) answered(room, uid string, a Answer) {
	if a.Ledger != nil {
		w.ledgers[room+uid] = *a.Ledger
	}
	if a.Object != nil || a.Remove {
		w.store(room, uid, a.Object)
	}
	if a.Refusal != nil {
		w.refusals = append(w.refusals, a.Refusal)
	}
	w.send(room, a.Tell)
}

// review runs the weekly pass.
func (w *company) review() {
	uids, all := w.roomBookings("room@x", "")
	answers := w.calendar("room@x").Review(testRoom, all, len(all))
	for _, i := range slices.Sorted(maps.Keys(answers)) {
		w.answered("room@x", uids[i], answers[i])
	}
}

// bookedTimes returns the times within the known year at which a calendar shows the room as accepted.
func (w *company) bookedTimes(who, uid string) (times []freebusy.Interval) {
	list, _ := orEmpty(w.objects[who][uid]).Occurrences(w.now, w.now.Add(freebusy.Known), prague)
	for _, x := range list {
		if partstat(attendee(x.Event, "room@x")) == "ACCEPTED" {
			times = append(times, freebusy.Interval{Start: x.Start.UTC(), End: x.End.UTC()})
		}
	}
	return times
}

func (w *company) taken(uid string) []freebusy.Interval { return w.bookedTimes("room@x", uid) }

func (w *company) checkAgreement(who, uid string) {
	w.t.Helper()
	if diff := cmp.Diff(w.taken(uid), w.bookedTimes(who, uid)); diff != "" {
		w.t.Errorf("the room (-) and %s (+) disagree:\n%s", who, diff)
	}
}

func byOta(uid, events string) string {
	return strings.NewReplacer("eva@x", "ota@x", "UID:1", "UID:"+uid).Replace(events)
}

// edit changes a user's object as a client does.
func (w *company) edit(who, uid string, change func(o *ical.Component, all dates)) {
	w.t.Helper()
	o := w.objects[who][uid].Clone()
	change(o, w.calendar(who).dates(o))
	var text strings.Builder
	for _, e := range o.Events() {
		text.Write(e.Bytes())
	}
	w.must(w.put(who, uid, text.String()))
}

// withDeclinedDate books an endless series whose second date is taken.
func withDeclinedDate(t *testing.T) *company {
	w := newCompany(t)
	w.must(w.put("ota@x", "2", byOta("2", event(secondAt, "room@x"))))
	w.must(w.put("eva@x", "1", event(endless+"\nSUMMARY:Weekly", "jan@x", "room@x")))
	return w
}

func (w *company) checkDeclinedDate() {
	w.t.Helper()
	w.check("eva@x", "1", "room@x", "ACCEPTED 2.0, "+second+" DECLINED 2.0")
	w.check("jan@x", "1", "room@x", "ACCEPTED, "+second+" DECLINED")
	for _, who := range []string{"eva@x", "jan@x"} {
		w.checkAgreement(who, "1")
		if got := w.where(who); got != "Big room; " {
			w.t.Errorf("%s's locations: %q", who, got)
		}
	}
	if len(w.refusals) != 1 || len(w.taken("2")) != 1 {
		w.t.Errorf("%d refusals; the other booking has %v", len(w.refusals), w.taken("2"))
	}
}

func TestConflictingDateIsDeclinedAndTheRestBooked(t *testing.T) {
	w := withDeclinedDate(t)
	w.checkDeclinedDate()
	w.heard("jan@x", "REQUEST")
	var free []string
	for _, f := range w.refusals[0].Dates[0].Free {
		free = append(free, f.Start.In(prague).Format("2 15:04"))
	}
	if want := []string{"18 08:00", "18 09:00", "18 11:00"}; !slices.Equal(free, want) || w.refusals[0].Reason != "" {
		t.Errorf("alternatives %q, reason %q", free, w.refusals[0].Reason)
	}
	if n := len(w.taken("1")); n != 51 {
		t.Errorf("%d dates are booked", n)
	}
}

func TestDeclinedDateFollowsItsSeries(t *testing.T) {
	for name, rename := range map[string]func(*company){
		"the client changes only the series": func(w *company) {
			w.edit("eva@x", "1", func(_ *ical.Component, all dates) { all[""].SetText("SUMMARY", "Plan") })
		},
		"the client has not seen the reply": func(w *company) {
			w.must(w.put("eva@x", "1", event(endless+"\nSUMMARY:Plan", "jan@x", "room@x")))
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := withDeclinedDate(t)
			rename(w)
			w.checkDeclinedDate()
			w.heard("jan@x", "REQUEST") // only the invitation
			if got := w.calendar("jan@x").dates(w.objects["jan@x"]["1"])[second].Text("SUMMARY"); got != "Plan" {
				t.Errorf("the date is called %q", got)
			}
		})
	}
	t.Run("a guest accepts an older copy", func(t *testing.T) {
		w := withDeclinedDate(t)
		w.must(w.put("jan@x", "1", event(endless+"\nSUMMARY:Weekly", "jan@x PARTSTAT=ACCEPTED", "room@x")))
		w.checkDeclinedDate()
		w.check("eva@x", "1", "jan@x", "ACCEPTED 2.0, "+second+" ACCEPTED 2.0")
	})
	t.Run("a guest accepts before the exception arrives", func(t *testing.T) {
		w := newCompany(t)
		w.must(w.put("ota@x", "2", byOta("2", event(secondAt, "room@x"))))
		w.hold = true
		w.must(w.put("eva@x", "1", event(endless, "jan@x", "room@x")))
		w.deliver(w.held[1])
		w.deliver(w.held[0])
		w.held = w.held[2:]
		w.must(w.put("jan@x", "1", event(endless, "jan@x PARTSTAT=ACCEPTED", "room@x")))
		w.release(func(i, _ int) int { return i })
		w.check("eva@x", "1", "jan@x", "ACCEPTED 2.0, "+second+" ACCEPTED 2.0")
	})
	t.Run("the room is removed from the series", func(t *testing.T) {
		w := withDeclinedDate(t)
		w.edit("eva@x", "1", func(_ *ical.Component, all dates) {
			all[""].Props = slices.DeleteFunc(all[""].Props, func(p *ical.Property) bool { return ical.Address(p) == "room@x" })
		})
		w.check("room@x", "1", "room@x", "gone")
	})
	t.Run("the series moves", func(t *testing.T) {
		w := withDeclinedDate(t)
		w.edit("eva@x", "1", func(_ *ical.Component, all dates) {
			all[""].Set("DTSTART", "20270111T140000Z")
			all[""].Set("DTEND", "20270111T150000Z")
		})
		w.check("eva@x", "1", "room@x", "ACCEPTED 2.0")
		w.checkAgreement("eva@x", "1")
	})
	t.Run("the date is over", func(t *testing.T) {
		w := withDeclinedDate(t)
		w.now = w.now.Add(30 * aDay)
		w.edit("eva@x", "1", func(_ *ical.Component, all dates) { all[""].SetText("SUMMARY", "Plan") })
		w.check("eva@x", "1", "room@x", "ACCEPTED 2.0, "+second+" DECLINED 2.0")
	})
}

func TestDeclinedDateIsBookedAtAFreeTime(t *testing.T) {
	w := withDeclinedDate(t)
	w.edit("eva@x", "1", func(_ *ical.Component, all dates) { // beyond the horizon, which applies only to the first date
		all[second].Set("DTSTART", "20271005T090000Z")
		all[second].Set("DTEND", "20271005T100000Z")
	})
	w.check("eva@x", "1", "room@x", "ACCEPTED 2.0, "+second+" ACCEPTED 2.0")
	w.checkAgreement("eva@x", "1")
	if got := w.where("jan@x"); got != "Big room; Big room" {
		t.Errorf("the guest's locations: %q", got)
	}
}

func TestDeclinedSeriesIsLaterBookedExceptForOneDate(t *testing.T) {
	w := newCompany(t)
	w.must(w.put("ota@x", "2", byOta("2", event(series, "room@x"))))
	w.must(w.put("eva@x", "1", event(series, "room@x")))
	w.must(w.put("ota@x", "2", byOta("2", event(secondAt, "room@x"))))
	w.must(w.put("eva@x", "1", event(series+"\nSUMMARY:Plan", "room@x")))
	w.check("eva@x", "1", "room@x", "ACCEPTED 2.0, "+second+" DECLINED 2.0")
}

func TestRefusalReasons(t *testing.T) {
	for _, tt := range []struct {
		name, other, request string
		want                 Reason
	}{
		{"a taken time", monday, monday, Occupied},
		{"every date", endless, series, Occupied},
		{"most dates", monday + "\nRRULE:FREQ=WEEKLY;COUNT=3", series, TooManyConflicts},
		{"many dates", endless, monday + "\nRRULE:FREQ=DAILY", TooManyConflicts},
		{"an object that would grow too large", series, endless + "\nDESCRIPTION:" + strings.Repeat("x", 100_000), TooManyConflicts},
		{"an event beyond the horizon", monday, "DTSTART:20270801T100000Z\nDURATION:PT1H", TooFarAhead},
		{"an event in ten years", monday, "DTSTART:20370801T100000Z\nDURATION:PT1H", TooFarAhead},
		{"a series that starts beyond the horizon", monday, "DTSTART:20270801T100000Z\nDURATION:PT1H\nRRULE:FREQ=DAILY", TooFarAhead},
		{"an hourly series", later, monday + "\nRRULE:FREQ=HOURLY", UnclearSeries},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := newCompany(t)
			w.must(w.put("ota@x", "2", byOta("2", event(tt.other, "room@x"))))
			w.must(w.put("eva@x", "1", event(tt.request, "room@x")))
			w.check("eva@x", "1", "room@x", "DECLINED 2.0")
			w.check("room@x", "1", "room@x", "gone")
			if len(w.refusals) != 1 || w.refusals[0].Reason != tt.want {
				t.Fatalf("%+v", w.refusals)
			}
			for _, c := range w.refusals[0].Dates {
				if slices.ContainsFunc(c.Free, c.Overlaps) {
					t.Errorf("%v is offered instead of %v", c.Free, c.Interval)
				}
			}
		})
	}
}

func TestBookedSeriesIsExemptFromTheHorizon(t *testing.T) {
	w := newCompany(t)
	w.must(w.put("eva@x", "1", event(monday+"\nRRULE:FREQ=YEARLY", "room@x")))
	w.now = w.now.Add(30 * aDay)
	w.must(w.put("eva@x", "1", event(monday+"\nRRULE:FREQ=YEARLY\nSUMMARY:Kickoff", "room@x")))
	w.check("eva@x", "1", "room@x", "ACCEPTED 2.0")

	w.must(w.put("ota@x", "2", byOta("2", event(later+"\nRRULE:FREQ=WEEKLY;COUNT=40\nRELATED-TO;RELTYPE=NEXT:3", "room@x"))))
	w.must(w.put("ota@x", "3", byOta("3", event("DTSTART:20271018T130000Z\nDURATION:PT1H\nRRULE:FREQ=WEEKLY", "room@x"))))
	w.check("ota@x", "3", "room@x", "ACCEPTED 2.0")
}

func TestOlderSeriesWinsWhenTwoFirstCollideLater(t *testing.T) {
	const collision = "20290205T090000Z" // the first Monday that is a 5 February
	yearly := event("DTSTART;TZID=Europe/Prague:20270205T100000\nDURATION:PT1H\nRRULE:FREQ=YEARLY", "room@x")
	book := func(t *testing.T) *company {
		w := newCompany(t)
		w.must(w.put("ota@x", "2", byOta("2", event(endless, "room@x"))))
		w.must(w.put("eva@x", "1", yearly))
		return w
	}
	check := func(w *company) {
		w.t.Helper()
		w.check("ota@x", "2", "room@x", "ACCEPTED 2.0")
		w.check("eva@x", "1", "room@x", "ACCEPTED 2.0, "+collision+" DECLINED 2.0")
		w.checkAgreement("eva@x", "1")
		if len(w.refusals) != 1 {
			w.t.Errorf("%d refusals", len(w.refusals))
		}
	}
	t.Run("in the weekly pass", func(t *testing.T) {
		w := book(t)
		// A SEQUENCE that only the client has raised must reach the room too.
		w.edit("eva@x", "1", func(_ *ical.Component, all dates) { all[""].Set("SEQUENCE", "7") })
		for range 60 {
			w.now = w.now.Add(7 * aDay)
			w.review()
		}
		check(w)
	})
	t.Run("when both change before a late pass", func(t *testing.T) {
		w := book(t)
		w.now = w.now.Add(600 * aDay)
		w.must(w.put("ota@x", "2", byOta("2", event(endless+"\nSUMMARY:Weekly", "room@x"))))
		w.edit("eva@x", "1", func(_ *ical.Component, all dates) { all[""].SetText("SUMMARY", "Yearly") })
		w.review()
		check(w)
	})
	t.Run("a series that moves counts as new", func(t *testing.T) {
		w := newCompany(t)
		w.must(w.put("eva@x", "1", event(later+"\nRRULE:FREQ=YEARLY", "room@x")))
		w.must(w.put("ota@x", "2", byOta("2", event(endless, "room@x"))))
		w.must(w.put("eva@x", "1", yearly))
		w.now = w.now.Add(600 * aDay)
		w.review()
		check(w)
	})
}

// A mail client may send only the dates that have changed.
func TestMessagesAboutSingleDatesArriveInAnyOrder(t *testing.T) {
	const third = "RECURRENCE-ID:20270125T090000Z\nDTSTART:20270125T090000Z\nDURATION:PT1H"
	messages := []struct{ method, event string }{
		{"REQUEST", event(series+"\nDTSTAMP:20270104T080000Z", "room@x")},
		{"REQUEST", date2("DTSTART:20270119T090000Z\nDURATION:PT1H\nSEQUENCE:1\nDTSTAMP:20270104T080001Z", "room@x")},
		{"REQUEST", date2(secondLater+"\nSEQUENCE:2\nDTSTAMP:20270104T080002Z", "room@x")},
		{"CANCEL", event(third+"\nDTSTAMP:20270104T080003Z", "room@x")},
	}
	for _, order := range [][]int{{0, 1, 2, 3}, {3, 2, 1, 0}, {0, 2, 1, 3, 0, 1}, {1, 3, 0, 2}, {2, 0, 1, 3}} {
		w := newCompany(t)
		w.must(w.put("ota@x", "2", byOta("2", event(secondLater, "room@x"))))
		w.hold = true
		for _, i := range order {
			m, err := ical.Parse([]byte("BEGIN:VCALENDAR\nMETHOD:" + messages[i].method + "\n" + messages[i].event + "END:VCALENDAR\n"))
			w.must(err)
			w.deliver(mail{"eva@x", Message{To: "room@x", Data: m}})
		}
		var got []string
		for _, x := range w.taken("1") {
			got = append(got, x.Start.Format("Jan 2"))
		}
		if want := []string{"Jan 11", "Feb 1"}; !slices.Equal(got, want) {
			t.Errorf("order %v: the room has %q", order, got)
		}
	}
}
