package calendar

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
)

// takeRoom makes the big room busy on the Thursdays of some weeks from 14 January, from 9 to 10.
func (o *office) takeRoom(rules Booking, weeks ...int) {
	o.deps.Booking = func(string, string) Booking { return rules }
	o.deps.Times = func(address string, _ freebusy.Interval) (t Times) {
		for _, week := range weeks {
			if start := now.AddDate(0, 0, 3+7*week); address == "big@x" {
				t.Busy = append(t.Busy, freebusy.Busy{Interval: freebusy.Interval{Start: start, End: start.Add(time.Hour)}})
			}
		}
		return t
	}
}

func TestFormPredictsTheRoomsAnswerToASeries(t *testing.T) {
	halfYear := Booking{Until: now.AddDate(0, 0, 180)}
	for _, tt := range []struct {
		name, day, ends string
		rules           Booking
		taken           []int
		note, warning   string
	}{
		{name: "a free room", day: "2027-01-14", rules: halfYear},
		{name: "the first date is taken", day: "2027-01-14", rules: halfYear, taken: []int{0},
			note: "Big room is taken on 14 January; the other dates will be booked."},
		{name: "several dates are taken", day: "2027-01-14", rules: halfYear, taken: []int{1, 2, 3, 4, 5},
			note: "Big room is taken on 21 January, 28 January, 4 February, 2 more; the other"},
		{name: "most dates are taken", day: "2027-01-14", ends: "2027-01-28", rules: halfYear, taken: []int{0, 1},
			note: "unavailable on too many dates: 14 January, 21 January", warning: "Busy at this time: Big room."},
		{name: "the series starts too late", day: "2027-08-05", rules: halfYear,
			note: "a series must start by 10 July 2027", warning: "Big room cannot be booked (a series must start by 10 July 2027)."},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o := newOffice(t)
				o.takeRoom(tt.rules, tt.taken...)
				f := form(o.get(Path + "/event?from=09:30&guest=big@x&day=" + tt.day))
				f.Set("repeats", "week")
				f.Set("ends", tt.ends)
				f.Set("do", "add")
				if _, page, _ := o.send(Path+"/event", f); !strings.Contains(page, tt.note) || strings.Contains(page, "noroom") != (tt.note != "") {
					t.Errorf("the form does not say %q:\n%s", tt.note, page)
				}
				f.Set("do", "save")
				code, page, _ := o.send(Path+"/event", f)
				if isSaved := code == http.StatusSeeOther; isSaved != (tt.warning == "") || !isSaved && !strings.HasPrefix(alert(page), tt.warning) {
					t.Errorf("status %d: %s", code, alert(page))
				}
			})
		})
	}
}

func TestPagesShowTheDatesWithoutARoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		o.takeRoom(Booking{Until: now.AddDate(0, 0, 180)}, 1)
		f := form(o.get(Path + "/event?from=09:00&guest=big@x&day=2027-01-14"))
		f.Set("repeats", "week")
		f.Set("do", "save")
		_, _, next := o.send(Path+"/event", f)
		event := func(lines, answer string) string {
			return "BEGIN:VEVENT\nUID:" + f.Get("id") + "\nDTSTAMP:20270111T080100Z\nORGANIZER:mailto:eva@x\n" + lines +
				"ATTENDEE;PARTSTAT=" + answer + ":mailto:big@x\nEND:VEVENT\n"
		}
		reply, err := ical.Parse([]byte("BEGIN:VCALENDAR\nMETHOD:REPLY\n" + event("", "ACCEPTED") +
			event("RECURRENCE-ID:20270121T080000Z\n", "DECLINED") + "END:VCALENDAR\n"))
		if err != nil {
			t.Fatal(err)
		}
		room := calendars.Sender{Address: "big@x", Is: func(a string) bool { return a == "big@x" }}
		if _, err := o.store.Invite(t.Context(), eva.Mailbox, reply, room, true, false); err != nil {
			t.Fatal(err)
		}
		date := func(id string) string {
			return Path + "/event?" + url.Values{"in": {"calendar"}, "name": {f.Get("id") + ".ics"}, "date": {id}}.Encode()
		}
		for address, wants := range map[string][]string{
			next:                     {"<b>Big room</b>: booked, except on 21 January.", "date=20270121T080000Z"},
			Path + "?day=2027-01-21": {"Big room is not booked"},
			date("20270114T080000Z"): {"booked, except on 21 January"},
			date("20270121T080000Z"): {"not booked", "unavailable 09:00 – 10:00", "room big@x small@x"},
		} {
			page := o.get(address)
			for _, want := range wants {
				if !strings.Contains(page, want) {
					t.Errorf("%s does not show %q", address, want)
				}
			}
		}
	})
}
