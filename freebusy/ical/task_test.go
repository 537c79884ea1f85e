package ical

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestTaskReminders(t *testing.T) {
	const (
		due      = "DUE:20270310T100000Z"
		series   = "DTSTART:20270310T100000Z " + due + " RRULE:FREQ=DAILY;COUNT=3"
		override = " END:VEVENT BEGIN:VEVENT UID:1 RECURRENCE-ID:20270311T100000Z DUE:20270311T100000Z STATUS:COMPLETED"
	)
	beforeStart, beforeDue := alarmLines("DISPLAY", ":-PT1H"), alarmLines("DISPLAY", ";RELATED=END:-PT2H")
	morning, absolute := alarmLines("DISPLAY", ";RELATED=END:PT9H"), alarmLines("DISPLAY", ";VALUE=DATE-TIME:20270305T070000Z")
	for name, c := range map[string]struct{ lines, want string }{
		"no alarm":               {"DTSTART:20270310T090000Z " + due, ""},
		"start and due":          {"DTSTART:20270308T100000Z " + due + beforeStart + beforeDue, "08 09:00, 10 08:00"},
		"only due":               {due + beforeStart + beforeDue, "10 08:00, 10 09:00"},
		"duration":               {"DTSTART:20270308T100000Z DURATION:P1D" + beforeDue, "09 08:00"},
		"date":                   {"DUE;VALUE=DATE:20270310" + morning, "10 09:00"},
		"equal dates":            {"DTSTART;VALUE=DATE:20270310 DUE;VALUE=DATE:20270310" + morning, "10 09:00"},
		"two dates":              {"DTSTART;VALUE=DATE:20270308 DUE;VALUE=DATE:20270310" + morning, "10 09:00"},
		"no date":                {"PRIORITY:1" + absolute + beforeDue, "05 07:00"},
		"absolute, long overdue": {"DUE:20260310T100000Z" + absolute, "05 07:00"},
		"completed":              {due + " COMPLETED:20270301T100000Z" + absolute + beforeDue, ""},
		"canceled":               {due + " STATUS:CANCELLED" + absolute + beforeDue, ""},
		"dismissed":              {due + " X-MOZ-LASTACK:20270306T000000Z" + absolute + beforeDue, "10 08:00"},
		"one date completed":     {series + beforeDue + override + beforeDue, "10 08:00, 12 08:00"},
	} {
		data, err := Parse([]byte(strings.ReplaceAll(string(eventWithLines(c.lines)), "VEVENT", "VTODO")))
		if err != nil {
			t.Fatal(name, err)
		}

		var got []string
		for _, r := range data.Reminders(aroundClockChange, time.UTC, nil) {
			got = append(got, r.At.UTC().Format("02 15:04"))
		}
		slices.Sort(got)
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
