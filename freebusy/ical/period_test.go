package ical

import (
	"strings"
	"testing"
	"time"
)

func TestPeriodsHaveTheirOwnLength(t *testing.T) {
	const timed = "DTSTART;TZID=Europe/Prague:20270104T100000\nDURATION:PT1H\n"
	format := func(start, end time.Time) string { return start.Format("02.15") + "-" + end.Format("02.15") }
	for text, want := range map[string]string{
		timed + "RDATE;VALUE=PERIOD:20270105T090000Z/20270105T120000Z,20270106T090000Z/P1DT2H": "04.10-04.11 05.10-05.13 06.10-07.12",
		timed + "RDATE;VALUE=PERIOD;TZID=Europe/London:20270105T090000/20270105T110000":        "04.10-04.11 05.10-05.12",
		timed + "RRULE:FREQ=DAILY;COUNT=2\nRDATE;VALUE=PERIOD:20270105T100000/20270105T140000": "04.10-04.11 05.10-05.14",
		timed + "RDATE;VALUE=PERIOD:20261230T090000Z/P3D":                                      "30.10-02.10 04.10-04.11",
		timed + "RDATE;VALUE=PERIOD:20270105T090000Z/20270101T090000Z,20270106T090000Z/x":      "04.10-04.11 05.10-05.11 06.10-06.11",
		timed + "RDATE;VALUE=PERIOD:20270105T090000Z/PT3H\nEXDATE:20270105T090000Z":            "04.10-04.11",
		"DTSTART;VALUE=DATE:20270104\nRDATE;VALUE=PERIOD:20270106T000000/20270108T120000":      "04.00-05.00 06.00-09.00",
	} {
		if got := pragueTimes(t, eventData(text), format); got != want {
			t.Errorf("%s:\n%s, want %s", text, got, want)
		}
	}
}

func TestSingleKeepsTheLengthOfAPeriod(t *testing.T) {
	o, err := Parse(eventData("DTSTART:20270104T090000Z\nRDATE;VALUE=PERIOD:20270105T090000Z/PT3H"))
	if err != nil {
		t.Fatal(err)
	}
	e := o.Single(o.Events()[0], Stamp{Time: time.Date(2027, 1, 5, 9, 0, 0, 0, time.UTC), Zone: time.UTC})
	if got := e.Value("DTEND"); got != "20270105T120000Z" {
		t.Errorf("DTEND is %q", got)
	}
}

func TestFileFindsDuplicateOverridesByDate(t *testing.T) {
	override := func(title, id string) string {
		return "BEGIN:VEVENT\nUID:1\nSUMMARY:" + title + "\nRECURRENCE-ID" + id + "\nDTSTART:20270105T150000Z\nEND:VEVENT\n"
	}
	f, err := ReadFile([]byte("BEGIN:VCALENDAR\n" + override("first", ":20270105T090000Z") +
		override("local", ";TZID=Europe/Prague:20270105T100000") + override("date", ";VALUE=DATE:20270105") +
		override("same text", ";TZID=Europe/London:20270105T100000") +
		"BEGIN:VEVENT\nUID:1\nSUMMARY:series\nDTSTART;TZID=Europe/Prague:20270104T100000\nRRULE:FREQ=DAILY;BYHOUR=10,11\nEND:VEVENT\n" +
		"END:VCALENDAR\n"))
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for entry := range f.Entries() {
		got = append(got, entry.Title+":"+string(entry.Problem))
	}
	if want := "series: local:duplicate date:duplicate"; strings.Join(got, " ") != want {
		t.Errorf("entries %q, want %s", got, want)
	}
}
