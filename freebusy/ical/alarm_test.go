package ical

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/freebusy"
)

func alarmLines(action, trigger string) string {
	return " BEGIN:VALARM ACTION:" + action + " TRIGGER" + trigger + " END:VALARM"
}

// eventWithLines returns a calendar object. Spaces separate the lines.
func eventWithLines(lines string) []byte {
	return []byte(strings.ReplaceAll("BEGIN:VCALENDAR BEGIN:VEVENT UID:1 "+lines+" END:VEVENT END:VCALENDAR ", " ", "\r\n"))
}

// aroundClockChange contains 28 March 2027, when daylight saving time begins in Prague.
var aroundClockChange = freebusy.Interval{Start: time.Date(2027, 3, 1, 0, 0, 0, 0, time.UTC),
	End: time.Date(2027, 4, 1, 0, 0, 0, 0, time.UTC)}

func TestReminders(t *testing.T) {
	zone, err := time.LoadLocation("Europe/Prague")
	if err != nil {
		t.Fatal(err)
	}
	const (
		meeting  = "DTSTART;TZID=Europe/Prague:20270328T100000 DURATION:PT1H"
		allDay   = "DTSTART;VALUE=DATE:20270328"
		series   = meeting + " RRULE:FREQ=DAILY;COUNT=3"
		override = " END:VEVENT BEGIN:VEVENT UID:1 RECURRENCE-ID:20270329T080000Z DTSTART:20270329T120000Z DURATION:PT1H"
		fallback = "28 09:50 default"
	)
	display := func(trigger string) string { return alarmLines("DISPLAY", trigger) }
	absolute := display(";VALUE=DATE-TIME:20270328T180000Z")
	me := func(address string) bool { return address == "me@x" }
	tooMany := meeting
	for i := range MaxAlarms {
		tooMany += display(fmt.Sprintf(":-PT%dM", 60*min(i, 1)))
	}
	for name, c := range map[string]struct{ lines, want string }{
		"no alarm":              {meeting, fallback},
		"no alarm, all day":     {allDay, ""},
		"no alarm, free":        {meeting + " TRANSP:TRANSPARENT", ""},
		"no alarm, two days":    {"DTSTART:20270310T100000Z DURATION:P2D", ""},
		"several":               {meeting + display(":PT0S") + alarmLines("audio", ":-PT15M") + display(":-PT900S"), "28 09:45, 28 10:00"},
		"days follow the clock": {meeting + display(":-P1D") + display(":-PT24H") + display(":-P4W1D"), "27 09:00, 27 10:00"},
		"four weeks":            {"DTSTART:20270428T080000Z" + display(":-P4W"), "31 10:00"},
		"from the end":          {meeting + display(";RELATED=END:-PT5M") + display(";RELATED=END:P2D"), "28 10:55, 30 11:00"},
		"all day":               {allDay + display(":PT9H") + display(":-PT15H") + display(":-P6DT15H"), "21 09:00, 27 09:00, 28 09:00"},
		"free":                  {meeting + " TRANSP:TRANSPARENT" + display(":-PT1H"), "28 09:00"},
		"canceled":              {meeting + " STATUS:CANCELLED" + display(":-PT1H"), ""},
		"declined":              {meeting + " ATTENDEE;PARTSTAT=DECLINED:mailto:me@x" + display(":-PT1H"), ""},
		"a guest declined":      {meeting + " ATTENDEE;PARTSTAT=DECLINED:mailto:you@x" + display(":-PT1H"), "28 09:00"},
		"email and none":        {meeting + alarmLines("EMAIL", ":-PT1H") + alarmLines("NONE", ":19760401T005545Z"), fallback},
		"at a place":            {meeting + display(":-PT1H PROXIMITY:ARRIVE"), fallback},
		"invalid":               {meeting + display(":soon") + display(":P") + display(":-P9999999999W"), fallback},
		"too far ahead":         {meeting + display(":-P5W") + display(":20260101T000000Z"), fallback},
		"too many":              {tooMany + display(":-PT5M"), "28 09:00, 28 10:00"},
		"dismissed":             {series + display(":-PT1H ACKNOWLEDGED:20270329T070000Z"), "30 09:00"},
		"excluded date":         {series + " EXDATE:20270329T080000Z" + display(":-PT1H"), "28 09:00, 30 09:00"},
		"override":              {series + display(":-PT1H") + override + display(":-PT5M"), "28 09:00, 29 13:55, 30 09:00"},
		"absolute":              {meeting + display(";VALUE=DATE-TIME:20270320T110000Z") + absolute, "20 12:00, 28 20:00"},
		"absolute in a series":  {series + absolute + override + absolute, fallback + ", 28 20:00, 30 09:50 default"},
	} {
		data, err := Parse(eventWithLines(c.lines))
		if err != nil {
			t.Fatal(name, err)
		}
		// The result must not depend on how the period is divided.
		for _, step := range []time.Duration{31 * 24 * time.Hour, 8 * time.Hour} {
			var got []string
			for from := aroundClockChange.Start; from.Before(aroundClockChange.End); from = from.Add(step) {
				for _, r := range data.Reminders(freebusy.Interval{Start: from, End: from.Add(step)}, zone, me) {
					text := r.At.In(zone).Format("02 15:04")
					if r.IsDefault {
						text += " default"
					}
					got = append(got, text)
				}
			}
			if slices.Sort(got); strings.Join(got, ", ") != c.want {
				t.Errorf("%s, in steps of %v: %q, want %q", name, step, got, c.want)
			}
		}
	}
}

func FuzzReminders(f *testing.F) {
	for _, trigger := range []string{":-PT15M", ";RELATED=END:P1DT2H", ";VALUE=DATE-TIME:20270320T110000Z", ":-P99W"} {
		f.Add("DTSTART:20270310T100000Z RRULE:FREQ=WEEKLY" + alarmLines("DISPLAY", trigger))
	}
	f.Fuzz(func(t *testing.T, lines string) {
		data, err := Parse(eventWithLines(lines))
		if err != nil {
			return
		}
		for _, r := range data.Reminders(aroundClockChange, time.UTC, nil) {
			if w := aroundClockChange; r.At.Before(w.Start) || !r.At.Before(w.End) || r.Start.Sub(r.At) > MaxAlarmOffset+24*time.Hour {
				t.Errorf("a reminder at %v for %v", r.At, r.Start)
			}
		}
	})
}
