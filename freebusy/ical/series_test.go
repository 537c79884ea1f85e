package ical

import (
	"os"
	"strings"
	"testing"
	"time"
)

// pragueTimes returns the occurrences of an object in 2027, as a user in Prague sees them.
func pragueTimes(t *testing.T, data []byte, format func(start, end time.Time) string) string {
	t.Helper()
	home, err := time.LoadLocation("Europe/Prague")
	if err != nil {
		t.Fatal(err)
	}
	c, err := Parse(data)
	if err != nil {
		t.Fatal(err)
	}
	from := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	list, err := c.Occurrences(from, from.AddDate(1, 0, 0), home)
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for _, x := range list {
		out = append(out, format(x.Start.In(home), x.End.In(home)))
	}
	return strings.Join(out, " ")
}

func dayAndHour(start, _ time.Time) string { return start.Format("02.15") }

func eventData(lines string) []byte {
	return []byte("BEGIN:VCALENDAR\nBEGIN:VEVENT\nUID:1\n" + lines + "\nEND:VEVENT\nEND:VCALENDAR\n")
}

func TestExclusionByDateFreesTheDay(t *testing.T) {
	data, err := os.ReadFile("testdata/exdate-as-date.ics")
	if err != nil {
		t.Fatal(err)
	}
	if got := pragueTimes(t, data, dayAndHour); got != "03.10 17.10" {
		t.Errorf("got %s, want 10 February to be free", got)
	}
}

func TestValuesDenoteOccurrencesInAnyForm(t *testing.T) {
	const (
		rule     = "\nRRULE:FREQ=WEEKLY;COUNT=3\n"
		timed    = "DTSTART;TZID=America/New_York:20270203T200000" + rule // 02:00 on the next day in Prague
		allDay   = "DTSTART;VALUE=DATE:20270203" + rule
		override = "END:VEVENT\nBEGIN:VEVENT\nUID:1\nDTSTART:20270212T080000Z\n"
	)
	for lines, want := range map[string]string{
		timed + "EXDATE;VALUE=DATE:20270210":                                                        "04.02 18.02",
		timed + "EXDATE;VALUE=DATE:20270211":                                                        "04.02 11.02 18.02",
		timed + "EXDATE:20270210T200000":                                                            "04.02 18.02",
		timed + "EXDATE:20270211T010000Z,20270218T010000Z":                                          "04.02",
		timed + "EXDATE;TZID=Asia/Tokyo:20270211T100000":                                            "04.02 18.02",
		timed + "EXDATE:20270211T020000Z":                                                           "04.02 11.02 18.02",
		timed + "RDATE;VALUE=DATE:20270220":                                                         "04.02 11.02 18.02 21.02",
		timed + "RDATE:20270220T150000Z\nEXDATE;VALUE=DATE:20270220":                                "04.02 11.02 18.02",
		timed + override + "RECURRENCE-ID;VALUE=DATE:20270210":                                      "04.02 12.09 18.02",
		timed + override + "RECURRENCE-ID:20270211T010000Z" + rule:                                  "04.02 12.09 18.02",
		allDay + "EXDATE:20270210T000000Z":                                                          "03.00 17.00",
		allDay + "EXDATE:20270209T230000Z":                                                          "03.00 17.00",
		allDay + "EXDATE:20270209T150000Z":                                                          "03.00 17.00",
		allDay + "EXDATE:20270210T050000Z":                                                          "03.00 17.00",
		allDay + "EXDATE;TZID=Asia/Tokyo:20270210T000000":                                           "03.00 17.00",
		allDay + "RDATE:20270220T100000":                                                            "03.00 10.00 17.00 20.00",
		allDay + override + "RECURRENCE-ID;TZID=UTC:20270210T000000":                                "03.00 12.09 17.00",
		"DTSTART:20270203T090000\nRRULE:FREQ=DAILY;BYHOUR=9,15;COUNT=4\nEXDATE;VALUE=DATE:20270204": "03.09 03.15",
	} {
		if got := pragueTimes(t, eventData(lines), dayAndHour); got != want {
			t.Errorf("%s\ngot %s, want %s", lines, got, want)
		}
	}
}

func TestDaysOfADurationFollowTheClocks(t *testing.T) {
	data := eventData("DTSTART;TZID=Europe/Prague:20270327T100000\nDURATION:P1DT1H\nRRULE:FREQ=WEEKLY;COUNT=2")
	if got := pragueTimes(t, data, func(_, end time.Time) string { return end.Format("02.15") }); got != "28.11 04.11" {
		t.Errorf("the occurrences end at %s", got)
	}
}

func TestMalformedParameterKeepsItsProperty(t *testing.T) {
	for param, name := range map[string]string{
		`CN="Jan \"Honza\" Novak"`:  `Jan "Honza" Novak`,
		`CN="Jan "Honza" Novak"`:    `Jan "Honza" Novak`,
		`CN="Novak; \"Honza\""`:     `Novak; "Honza"`,
		`CN=""Honza""`:              `"Honza"`,
		`CN=Jan "Honza" Novak`:      `Jan "Honza" Novak`,
		`CN="Jan" Novak`:            `Jan Novak`,
		`CN="Jan Novak`:             `Jan Novak`,
		`CN="Jan;X="a:b"`:           `Jan`,
		`CN="Jan\"`:                 `Jan\`,
		`CN=Sales: Jan`:             `Sales: Jan`,
		`SENT-BY=mailto:a@x;CN=Jan`: `Jan`,
		`;=;RSVP;CN=Jan`:            `Jan`,
	} {
		for _, params := range []string{param + ";PARTSTAT=ACCEPTED", "PARTSTAT=ACCEPTED;" + param} {
			data := "BEGIN:VCALENDAR\r\nATTENDEE;" + params + ":mailto:jan@x\r\nEND:VCALENDAR\r\n"
			c, err := Parse([]byte(data))
			if err != nil {
				t.Errorf("%s: %v", params, err)
				continue
			}
			if got := string(c.Bytes()); got != data {
				t.Errorf("%s is written back as %q", params, got)
			}
			c.Get("ATTENDEE").SetParam("ROLE", "CHAIR")
			changed, err := parseLine(c.Get("ATTENDEE").String())
			if err != nil {
				t.Fatal(err)
			}
			for _, p := range []*Property{c.Get("ATTENDEE"), changed} {
				if p.Param("CN") != name || p.Param("PARTSTAT") != "ACCEPTED" || Address(p) != "jan@x" {
					t.Errorf("%s is read as %q, %q", params, p.Params, p.Value)
				}
			}
		}
	}
	p, err := parseLine("DTSTART;TZID=(UTC+01:00) Prague, Vienna:20270203T100000")
	if err != nil || p.zoneID() != "(UTC+01:00) Prague, Vienna" || p.Value != "20270203T100000" {
		t.Errorf("a zone with a colon is read as %+v, %v", p, err)
	}
}
