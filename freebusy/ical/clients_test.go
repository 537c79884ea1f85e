package ical

import (
	"strings"
	"testing"
	"time"

	"posthouse/freebusy"
)

func TestAllDayEventsAsOtherServersWriteThem(t *testing.T) {
	const (
		cities  = `;VALUE=DATE;TZID="Amsterdam, Berlin, Prague":`
		windows = ";TZID=Tokyo Standard Time:"
		weekly  = "DTSTART;VALUE=DATE:20270203\nDTEND;VALUE=DATE:20270204\nRRULE:FREQ=WEEKLY;COUNT=3\n"
	)
	for name, test := range map[string]struct{ lines, want string }{
		"a date with a zone": {"DTSTART" + cities + "20270203\nDTEND" + cities + "20270204\nX-MICROSOFT-CDO-ALLDAYEVENT:TRUE", "03.00-00"},
		"moved, named by the organizer's midnight": {
			weekly + nextEvent + "RECURRENCE-ID" + windows + "20270210T000000\nDTSTART;VALUE=DATE:20270212", "03.00-00 12.00-00 17.00-00",
		},
		"deleted, named by that midnight in UTC": {weekly + "EXDATE:20270209T150000Z", "03.00-00 17.00-00"},
		"one date gets hours, and keeps the flag": {
			weekly + nextEvent + "RECURRENCE-ID" + windows + "20270210T000000\nX-MICROSOFT-CDO-ALLDAYEVENT:TRUE\n" +
				"DTSTART:20270210T090000Z\nDTEND:20270210T120000Z",
			"03.00-00 10.10-13 17.00-00",
		},
	} {
		if got := pragueTimes(t, eventData(test.lines), dayAndHours); got != test.want {
			t.Errorf("%s: got %s, want %s", name, got, test.want)
		}
	}
}

func TestRemindersOfRepeatingTasks(t *testing.T) {
	atDue := alarmLines("DISPLAY", ";RELATED=END:PT0S")
	const due = "DUE;TZID=Europe/Prague:20270130T090000"
	for name, test := range map[string]struct{ lines, want string }{
		"no start, last day":    {"DUE;TZID=Europe/Prague:20270131T090000 RRULE:FREQ=MONTHLY;BYMONTHDAY=-1" + atDue, "0131.08 0228.08 0331.07"},
		"the 30th or before":    {due + " RRULE:FREQ=MONTHLY;BYMONTHDAY=28,29,30;BYSETPOS=-1" + atDue, "0130.08 0228.08 0330.07"},
		"each due date":         {"DTSTART:20270104T080000Z DUE:20270106T160000Z RRULE:FREQ=MONTHLY" + atDue, "0106.16 0206.16 0306.16"},
		"absolute, endless":     {due + " RRULE:FREQ=DAILY" + alarmLines("DISPLAY", ";VALUE=DATE-TIME:20270130T080000Z"), "0130.08"},
		"no date to count from": {"PRIORITY:5" + atDue, ""},
	} {
		task, err := Parse([]byte(strings.ReplaceAll(string(eventWithLines(test.lines)), "VEVENT", "VTODO")))
		if err != nil {
			t.Fatal(name, err)
		}

		var got []string
		quarter := freebusy.Interval{Start: time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC), End: aroundClockChange.End}
		for _, r := range task.Reminders(quarter, time.UTC, nil) {
			got = append(got, r.At.UTC().Format("0102.15"))
		}
		if got := strings.Join(got, " "); got != test.want {
			t.Errorf("%s: got %s, want %s", name, got, test.want)
		}
	}
}
