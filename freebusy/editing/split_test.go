package editing

import (
	"strings"
	"testing"
	"time"

	"posthouse/freebusy/ical"
)

func TestSplitKeepsExceptionsWithTheirDates(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	const daily = "DTSTART@01T090000 DURATION:PT1H RRULE:FREQ=DAILY;COUNT=5"

	// The user moves February's day "from" and the following from 09:00 to 11:00. A bar in want separates the parts.
	for name, x := range map[string]struct {
		events string
		from   int
		want   string
	}{
		"the last of a count":        {daily, 5, "01.09 02.09 03.09 04.09 | 05.11"},
		"deleted dates on each side": {daily + " EXDATE@02T090000,20270204T090000", 3, "01.09 | 03.11 05.11"},
		"deleted without a zone":     {daily + " EXDATE:20270204T090000", 3, "01.09 02.09 | 03.11 05.11"},
		"deleted in UTC":             {daily + " EXDATE:20270204T080000Z", 3, "01.09 02.09 | 03.11 05.11"},
		"moved to before the split":  {daily + "|RECURRENCE-ID@04T090000 DTSTART@01T150000 DURATION:PT1H", 3, "01.09 02.09 | 01.11 03.11 05.11"},
		"named in another zone": {
			daily + "|RECURRENCE-ID;TZID=Pacific/Honolulu:20270203T220000 DTSTART@04T150000 DURATION:PT1H", 3,
			"01.09 02.09 | 03.11 04.11 05.11",
		},
		"the first date is deleted": {daily + " EXDATE@01T090000", 2, "02.11 03.11 04.11 05.11"},
	} {
		t.Run(name, func(t *testing.T) {
			lines := strings.NewReplacer("@", ";TZID=Europe/Berlin:202702", " ", "\n", "|", "\nEND:VEVENT\nBEGIN:VEVENT\nUID:1\n")
			o, err := ical.Parse([]byte("BEGIN:VCALENDAR\nBEGIN:VEVENT\nUID:1\n" + lines.Replace(x.events) + "\nEND:VEVENT\nEND:VCALENDAR\n"))
			if err != nil {
				t.Fatal(err)
			}

			date := time.Date(2027, 2, x.from, 9, 0, 0, 0, berlin)
			parts := []*ical.Component{o}
			if rest := Split(o, berlin, date); rest != nil {
				parts = append(parts, rest)
			}
			PlanMove(parts[len(parts)-1], berlin, Move{
				Date: date,
				Was:  Time{Start: date, Length: time.Hour},
				Is:   Time{Start: date.Add(2 * time.Hour), Length: time.Hour},
			}).Apply()

			var got []string
			for _, part := range parts {
				dates, err := part.Occurrences(date.AddDate(0, -1, 0), date.AddDate(0, 1, 0), berlin)
				if err != nil {
					t.Fatal(err)
				}
				var starts []string
				for _, d := range dates {
					starts = append(starts, d.Start.In(berlin).Format("02.15"))
				}
				got = append(got, strings.Join(starts, " "))
			}
			if got := strings.Join(got, " | "); got != x.want {
				t.Errorf("got %q, want %q", got, x.want)
			}
		})
	}
}
