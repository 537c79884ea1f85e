package schedule

import (
	"fmt"
	"strings"
	"testing"

	"posthouse/freebusy/ical"
)

func TestAttendeeMayWriteEquivalentRule(t *testing.T) {
	for rule, taken := range map[string]bool{
		"FREQ=WEEKLY;INTERVAL=1;COUNT=4":               true,
		"FREQ=WEEKLY;COUNT=4;WKST=MO":                  true,
		"FREQ=WEEKLY;WKST=SU;COUNT=4":                  true,
		"COUNT=4;FREQ=WEEKLY;BYDAY=MO":                 true,
		"FREQ=WEEKLY;UNTIL=20270201T090000Z":           true,
		"FREQ=DAILY;INTERVAL=7;COUNT=4":                true,
		"FREQ=WEEKLY;COUNT=3":                          false,
		"FREQ=WEEKLY;COUNT=4;BYDAY=MO,TU":              false,
		"FREQ=DAILY;COUNT=4":                           false,
		"FREQ=WEEKLY;COUNT=4\nRDATE:20270301T090000Z":  false,
		"FREQ=WEEKLY;COUNT=4\nEXDATE:20270201T090000Z": true, // that date is declined
	} {
		t.Run(rule, func(t *testing.T) {
			w := newCompany(t)
			w.must(w.put("eva@x", "1", event(series, "jan@x", "guest@else.net")))
			written := monday + "\nRRULE:" + rule
			err := w.put("jan@x", "1", event(written, "jan@x PARTSTAT=ACCEPTED", "guest@else.net"))
			if !taken {
				if err != ErrNotYours {
					t.Fatal(err)
				}
				return
			}
			w.must(err)
			if got, _, _ := strings.Cut(w.shows("eva@x", "1", "jan@x"), ","); got != "ACCEPTED 2.0" {
				t.Errorf("the organiser sees %s", got)
			}
			c, e, j := w.calendar("jan@x"), w.objects["eva@x"]["1"], w.objects["jan@x"]["1"]
			if !c.sameDates(e, e.Events()[0], j, j.Events()[0]) {
				t.Errorf("the attendee has other dates: %s", j.Bytes())
			}
		})
	}
}

func TestEquivalentRuleKeepsResponses(t *testing.T) {
	w := newCompany(t)
	w.must(w.put("eva@x", "1", event(series, "guest@else.net")))
	w.must(w.put("eva@x", "1", event(series+";INTERVAL=1;WKST=MO;BYDAY=MO", "guest@else.net")))
	if len(w.outbox) != 1 {
		t.Error(w.outbox)
	}
}

func TestPastEventsNotifyNobody(t *testing.T) {
	const past = "DTSTART:20261207T090000Z\nDTEND:20261207T100000Z"
	for name, x := range map[string]struct {
		lines string
		told  int
	}{
		"a meeting of last month":                       {past, 0},
		"a series that has ended":                       {past + "\nRRULE:FREQ=WEEKLY;COUNT=4", 0},
		"a series whose last date is today":             {past + "\nRRULE:FREQ=WEEKLY;COUNT=5", 1},
		"a series every five years":                     {past + "\nRRULE:FREQ=YEARLY;INTERVAL=5", 1},
		"a meeting that goes on":                        {"DTSTART:20270104T080000Z\nDTEND:20270104T100000Z", 1},
		"a series that we do not understand":            {past + "\nRRULE:FREQ=HOURLY;COUNT=2", 1},
		"yesterday, all day, in the organiser's office": {"DTSTART;VALUE=DATE:20270103", 0},
	} {
		t.Run(name, func(t *testing.T) {
			w := newCompany(t)
			w.must(w.put("eva@x", "1", event(x.lines, "jan@x PARTSTAT=ACCEPTED", "guest@else.net PARTSTAT=ACCEPTED")))
			if len(w.outbox) != x.told || len(w.inbox["jan@x"]) != x.told {
				t.Errorf("told: %v %v", w.outbox, w.inbox)
			}
			if x.told > 0 {
				return
			}
			w.check("eva@x", "1", "jan@x", "ACCEPTED") // it is kept as it was written
			w.must(w.put("eva@x", "1", event(x.lines+"\nLOCATION:it was at the lake", "jan@x PARTSTAT=ACCEPTED")))
			w.check("eva@x", "1", "jan@x", "ACCEPTED")
			w.must(w.put("eva@x", "1", ""))
			if len(w.outbox)+len(w.inbox) > 0 {
				t.Errorf("told later: %v %v", w.outbox, w.inbox)
			}
		})
	}
	t.Run("until it is moved ahead", func(t *testing.T) {
		w := newCompany(t)
		w.must(w.put("eva@x", "1", event(past, "jan@x PARTSTAT=ACCEPTED")))
		w.must(w.put("eva@x", "1", event(monday, "jan@x PARTSTAT=ACCEPTED")))
		w.check("eva@x", "1", "jan@x", "NEEDS-ACTION 1.0")
		w.heard("jan@x", "REQUEST")
	})
	t.Run("nor the organiser, when a guest tidies up", func(t *testing.T) {
		w := newCompany(t)
		w.must(w.put("eva@x", "1", event(monday, "jan@x")))
		w.now = w.now.AddDate(0, 1, 0)
		w.must(w.put("jan@x", "1", ""))
		w.heard("eva@x")
		w.check("eva@x", "1", "jan@x", "NEEDS-ACTION 1.0")
	})
}

// A guest accepts a series and declines some of its dates in one message.
func TestSeriesAcceptedWithManyDatesDeclined(t *testing.T) {
	w := newCompany(t)
	w.must(w.put("eva@x", "1", event(monday+"\nRRULE:FREQ=WEEKLY;COUNT=20", "guest@else.net")))
	part := func(lines, answer string) string {
		return "BEGIN:VEVENT\nUID:1\nDTSTAMP:20270105T100000Z\nORGANIZER:mailto:eva@x\n" +
			"ATTENDEE;PARTSTAT=" + answer + ":mailto:guest@else.net\n" + lines + "END:VEVENT\n"
	}
	reply := "BEGIN:VCALENDAR\nMETHOD:REPLY\n" + part("", "ACCEPTED")
	const declined = 9
	for i := range declined {
		reply += part(fmt.Sprintf("RECURRENCE-ID:%s\n", ical.UTC(start.AddDate(0, 0, 14+7*i))), "DECLINED")
	}
	m, err := ical.Parse([]byte(reply + "END:VCALENDAR\n"))
	if err != nil {
		t.Fatal(err)
	}
	r := w.calendar("eva@x").Receive(w.objects["eva@x"]["1"], m, is("guest@else.net"), false, false)
	if r.Object == nil {
		t.Fatalf("%+v", r)
	}
	w.store("eva@x", "1", r.Object)
	got := w.shows("eva@x", "1", "guest@else.net")
	if n := strings.Count(got, "DECLINED 2.0"); n != declined || !strings.HasPrefix(got, "ACCEPTED 2.0, ") {
		t.Errorf("%d dates are declined: %s", n, got)
	}
}

// Some apps keep the calendar locally and send invitations by mail.
func TestReplyToUnknownMeetingRemainsMail(t *testing.T) {
	m, err := ical.Parse([]byte("BEGIN:VCALENDAR\nMETHOD:REPLY\n" + event(monday, "jan@x PARTSTAT=ACCEPTED") + "END:VCALENDAR\n"))
	if err != nil {
		t.Fatal(err)
	}
	c := newCompany(t).calendar("eva@x")
	if r := c.Receive(nil, m, is("jan@x"), true, false); r.Applied {
		t.Error("nobody reads it")
	}
	c.Seen = "0000000000 20270101T000000Z" // the meeting existed and was deleted
	if r := c.Receive(nil, m, is("jan@x"), true, false); !r.Applied {
		t.Error("an answer to a deleted meeting is mail")
	}
}

// A guest who accepts a weekly series has not accepted a particular number of weeks.
func TestResponseSurvivesChangeOfSeriesEnd(t *testing.T) {
	const weekly = monday + "\nRRULE:FREQ=WEEKLY"
	for name, x := range map[string]struct{ lines, jan, room string }{
		"it ends earlier": {weekly + ";COUNT=2", "ACCEPTED 2.0", "ACCEPTED 2.0"},
		"it ends earlier, as another program writes it": {weekly + ";UNTIL=20270118T090000Z", "ACCEPTED 2.0", "ACCEPTED 2.0"},
		"it goes on":          {weekly + ";COUNT=6", "ACCEPTED 2.0", "NEEDS-ACTION 1.0"}, // the room must check its availability again
		"it goes on for long": {weekly + ";COUNT=20", "ACCEPTED 2.0", "NEEDS-ACTION 1.0"},
		"it is at an hour":    {strings.ReplaceAll(weekly, "T1", "T2") + ";COUNT=4", "NEEDS-ACTION 1.0", "NEEDS-ACTION 1.0"},
		"it is every 2 weeks": {weekly + ";COUNT=4;INTERVAL=2", "NEEDS-ACTION 1.0", "NEEDS-ACTION 1.0"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newCompany(t)
			w.must(w.put("eva@x", "1", event(series, "jan@x", "room@x")+date2(secondAt, "jan@x", "room@x")))
			w.must(w.put("jan@x", "1", event(series, "jan@x PARTSTAT=ACCEPTED", "room@x")+date2(secondAt, "jan@x PARTSTAT=DECLINED", "room@x")))
			w.hold = true
			w.must(w.put("eva@x", "1", event(x.lines, "jan@x", "room@x")+date2(secondAt, "jan@x", "room@x")))
			date, _, _ := strings.Cut(second, ",")
			w.check("eva@x", "1", "jan@x", x.jan+", "+date+" DECLINED 2.0")
			w.check("eva@x", "1", "room@x", x.room+", "+date+" ACCEPTED 2.0")
			w.release(func(i, _ int) int { return i })
			own, _, _ := strings.Cut(x.jan, " ")
			w.check("jan@x", "1", "jan@x", own+", "+date+" DECLINED")
			w.check("eva@x", "1", "room@x", "ACCEPTED 2.0, "+date+" ACCEPTED 2.0")
		})
	}
}
