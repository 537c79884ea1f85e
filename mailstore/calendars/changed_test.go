package calendars_test

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"posthouse/freebusy/schedule"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/mime"
)

// reads returns the text of the last message to a user, and the meeting that it concerns.
func (w *office) reads(who string) (text string, m *schedule.Meeting) {
	w.Helper()
	for w.send(); len(w.mails) > 0; w.send() {
		ms := w.mails
		w.mails = nil
		for _, one := range ms {
			before := len(w.texts)
			w.deliver(one)
			if one.To != who || len(w.texts) == before {
				continue
			}
			st, err := mime.Parse(bytes.NewReader(one.Text), int64(len(one.Text)))
			if err != nil {
				w.Fatal(err)
			}
			parts := st.Root.Children
			read := func(p *mime.Part) string {
				b, err := io.ReadAll(p.Text(bytes.NewReader(one.Text[p.Body:p.End])))
				if err != nil {
					w.Fatal(err)
				}
				return strings.ReplaceAll(string(b), "\r\n", "\n")
			}
			text, m = st.Envelope.Subject+"\n"+read(parts[0]), w.meeting(who, []byte(read(parts[1])))
		}
	}
	return text, m
}

// data returns the objects in a user's calendar.
func (w *office) data(who string) (out []string) {
	w.Helper()
	if err := w.s.Objects(people[who], "calendar", func(o *calendars.Object) bool {
		out = append(out, string(o.Data))
		return true
	}); err != nil {
		w.Fatal(err)
	}
	return out
}

func TestUpdateMailDescribesTheChange(t *testing.T) {
	const monday, tuesday = "20270118T100000Z", "20270119T100000Z"
	series := strings.Replace(event("1", 10, "eva@x", "jan@x"), "DURATION", "RRULE:FREQ=WEEKLY;COUNT=4\r\nDURATION", 1)
	date := func(at, more string) string { // an exception to the series
		one := strings.Replace(event("1", 10, "eva@x", "jan@x"), "DTSTART:20270111T100000Z", "RECURRENCE-ID:"+monday+"\r\nDTSTART:"+at+more, 1)
		return strings.Replace(series, "END:VCALENDAR\r\n", one[strings.Index(one, "BEGIN:VEVENT"):], 1)
	}
	for name, x := range map[string]struct {
		first, then string
		says        []string
		not         string
		start, was  string // as the card has them
	}{
		"one date moves": {series, date(tuesday, ""),
			[]string{"Updated: Planning\nEva has rescheduled this event to Tuesday, 19 January 2027, 10:00 to 11:00",
				"\nPreviously: Monday, 18 January 2027, 10:00 to 11:00 (UTC)"}, "11 January", tuesday, monday},
		"one date is elsewhere": {series, date(monday, "\r\nLOCATION:Brno"),
			[]string{"Eva has changed the location of this event to Brno", "When: Monday, 18 January"},
			"11 January", monday, ""},
		"all dates move": {series, strings.ReplaceAll(series, "T10", "T15"),
			[]string{"Eva has rescheduled this event to Monday, 11 January 2027, 15:00",
				"Previously: Monday, 11 January 2027, 10:00"}, "", "20270111T150000Z", "20270111T100000Z"},
		"it ends earlier": {series, strings.ReplaceAll(series, "COUNT=4", "UNTIL=20270125T095959Z"),
			[]string{"Eva has changed the dates of this event.", "Repeats weekly on Monday, until 18 January 2027.",
				"Previously: weekly on Monday, until 1 February 2027"},
			"rescheduled", "20270111T100000Z", ""},
		"a meeting is at another place": {strings.Replace(event("1", 10, "eva@x", "jan@x"), "SUMMARY", "LOCATION:Hall\r\nSUMMARY", 1),
			strings.Replace(event("1", 10, "eva@x", "jan@x"), "SUMMARY", "LOCATION:Brno\r\nSUMMARY", 1),
			[]string{"Eva has changed the location of this event to Brno", "\nPreviously: Hall"}, "rescheduled", "20270111T100000Z", ""},
	} {
		t.Run(name, func(t *testing.T) {
			w := newOffice(t)
			w.must(w.write("eva@x", "1.ics", x.first))
			if text, m := w.reads("jan@x"); m == nil || m.Update || !strings.Contains(text, "Eva has invited you to this event.") {
				t.Fatalf("%s\n%+v", text, m)
			}
			w.must(w.write("eva@x", "1.ics", x.then))
			text, m := w.reads("jan@x")
			if m == nil {
				t.Fatal("he reads nothing")
			}
			for _, s := range x.says {
				if !strings.Contains(text, s) {
					t.Errorf("%q is missing", s)
				}
			}
			if x.not != "" && strings.Contains(text, x.not) {
				t.Errorf("it says %q", x.not)
			}
			stamp := func(m *schedule.Meeting) string {
				if m == nil {
					return ""
				}
				return m.Start.UTC().Format("20060102T150405Z")
			}
			if stamp(m) != x.start || stamp(m.Was) != x.was || !m.Update || !m.Open {
				t.Errorf("the card: %s, was %s; %+v", stamp(m), stamp(m.Was), m)
			}
			if t.Failed() {
				t.Log(text)
			}
			if data := strings.Join(w.data("jan@x"), ""); strings.Contains(data, "BEFORE") || strings.Count(data, "BEGIN:VEVENT") !=
				strings.Count(x.then, "BEGIN:VEVENT") {
				t.Errorf("the calendar has\n%s", data)
			}
		})
	}
}

// The organizer changes a weekly meeting from the third date on, as the web calendar does.
func TestSeriesIsSplitAtADate(t *testing.T) {
	series := strings.Replace(event("1", 10, "eva@x", "jan@x", "room@x", "zora@else.net"), "DURATION",
		"RRULE:FREQ=WEEKLY;COUNT=5\r\nDURATION", 1)
	first := strings.Replace(series, "COUNT=5", "UNTIL=20270118T100000Z\r\nRELATED-TO;RELTYPE=NEXT:2", 1)
	rest := strings.NewReplacer("UID:1", "UID:2\r\nRELATED-TO;RELTYPE=FIRST:1", "20270111", "20270125", "COUNT=5", "COUNT=3").Replace(series)
	for name, x := range map[string]struct{ then, reads, answer string }{
		"an hour later": {strings.ReplaceAll(rest, "T10", "T11"),
			"Updated: Planning\nEva has rescheduled this event to Monday, 25 January 2027, 11:00", "NEEDS-ACTION"},
		"with a new title": {strings.ReplaceAll(rest, "Planning", "Plan"), "", "ACCEPTED"},
		"at another place": {strings.ReplaceAll(rest, "SUMMARY", "LOCATION:Brno\r\nSUMMARY"),
			"Updated: Planning\nEva has changed the location of this event to Brno",
			"ACCEPTED"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newOffice(t)
			w.must(w.write("eva@x", "1.ics", series))
			w.post()
			w.accept("jan@x", "1")
			w.post()
			w.texts = nil
			w.must(w.write("eva@x", "1.ics", first))
			w.later++
			w.must(w.write("eva@x", "2.ics", x.then))
			text, _ := w.reads("jan@x")
			if !strings.HasPrefix(text, x.reads) || x.reads == "" && text != "" {
				t.Errorf("he reads %q", text)
			}
			w.post()
			if n := strings.Count(strings.Join(w.texts, " "), "zora"); n != 2 {
				t.Errorf("the external guest gets %q", w.texts)
			}
			for _, who := range []string{"eva@x", "jan@x"} {
				for _, o := range w.all(who) {
					want := "ACCEPTED"
					if o[0] == '2' {
						want = x.answer
					}
					if f := strings.Fields(o); f[1] != want || !strings.Contains(o, " ACCEPTED 2.0") && who == "eva@x" {
						t.Errorf("%s has %q, want %s of Jan", who, o, want)
					}
				}
				if n := len(w.all(who)); n != 2 {
					t.Errorf("%s has %d series", who, n)
				}
			}
			if busy, _ := w.s.Busy(people["room@x"], year); len(busy) != 5 {
				t.Errorf("the room is booked at %v", busy)
			}
		})
	}
}

// Eva invites and cancels immediately: a guest who has not replied is left with no canceled event.
func TestInvitationIsWithdrawn(t *testing.T) {
	invitation := part("REQUEST", event("1", 10, "eva@x", "jan@x"))
	for name, x := range map[string]struct {
		back   string // what she writes next
		answer bool
		later  time.Duration
		want   []string
	}{
		"at once":             {"", false, time.Minute, nil},
		"of one guest":        {event("1", 10, "eva@x"), false, time.Minute, nil},
		"after he has agreed": {"", true, time.Minute, []string{"1 ACCEPTED CANCELLED"}},
		"the next day":        {"", false, 24 * time.Hour, []string{"1 NEEDS-ACTION CANCELLED"}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newOffice(t)
			w.must(w.write("eva@x", "1.ics", event("1", 10, "eva@x", "jan@x")))
			w.post()
			if x.answer {
				w.accept("jan@x", "1")
				w.post()
			}
			w.later = x.later
			w.must(w.write("eva@x", "1.ics", x.back))
			w.post()
			w.check("jan@x", x.want...)
			if m := w.meeting("jan@x", invitation); !m.Cancelled || m.Open {
				t.Errorf("the mail says %+v", m)
			}
			if _, err := w.s.Reply(t.Context(), people["jan@x"], invitation, "ACCEPTED", ""); !errors.Is(err, calendars.ErrNothingToAnswer) {
				t.Errorf("he accepts: %v", err)
			}
			w.later += time.Minute
			w.must(w.write("eva@x", "1.ics", event("1", 14, "eva@x", "jan@x")))
			w.post()
			w.check("jan@x", "1 NEEDS-ACTION")
		})
	}
}

// Jan has removed a meeting from his calendar before Eva cancels it.
func TestRemovedAndCanceledMeetingCannotBeAnswered(t *testing.T) {
	w := newOffice(t)
	invitation := part("REQUEST", event("1", 10, "eva@x", "jan@x"))
	w.must(w.write("eva@x", "1.ics", event("1", 10, "eva@x", "jan@x")))
	w.post()
	var name string
	if err := w.s.Objects(people["jan@x"], "calendar", func(o *calendars.Object) bool { name = o.Name; return true }); err != nil {
		t.Fatal(err)
	}
	w.must(w.write("jan@x", name, ""))
	w.post()
	if m := w.meeting("jan@x", invitation); m.Cancelled || !m.Open {
		t.Errorf("he cannot change his mind: %+v", m)
	}
	w.must(w.write("eva@x", "1.ics", ""))
	w.post()
	if m := w.meeting("jan@x", invitation); !m.Cancelled || m.Open {
		t.Errorf("%+v", m)
	}
}
