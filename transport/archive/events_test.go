package archive

import (
	"strings"
	"testing"
	"time"
)

func heldObject(kind, lines string) string {
	object := "BEGIN:VCALENDAR\nBEGIN:" + kind + "\nUID:1\nSUMMARY:Nego\n tiation\n" + lines + "END:" + kind + "\nEND:VCALENDAR\n"
	return strings.ReplaceAll("Subject: Nego\nContent-Type: text/calendar; charset=utf-8\n\n"+object, "\n", "\r\n")
}

func TestHeldEntryBelongsToThePeriodsInWhichItTakesPlace(t *testing.T) {
	zone := time.FixedZone("", -8*60*60)
	changed := time.Date(2027, 1, 8, 12, 0, 0, 0, zone)
	const start = "DTSTART:20240313T120000Z\n"
	for name, c := range map[string]struct {
		kind, lines string
		want        string // the dates of the results in February, March and April 2024, and in January 2027
	}{
		"an event":        {"VEVENT", start, "- 2024-03-13 - -"},
		"a long event":    {"VEVENT", start + "DURATION:P30D\n", "- 2024-03-13 2024-03-13 -"},
		"a whole day":     {"VEVENT", "DTSTART;VALUE=DATE:20240401\n", "- - 2024-04-01 -"},
		"a series":        {"VEVENT", start + "RRULE:FREQ=MONTHLY\nEXDATE:20240413T120000Z\n", "- 2024-03-13 - 2027-01-13"},
		"an ended series": {"VEVENT", start + "RRULE:FREQ=MONTHLY;COUNT=2\n", "- 2024-03-13 2024-04-13 -"},
		"an unknown rule": {"VEVENT", start + "RRULE:FREQ=SOMETIMES\n", "- 2024-03-13 2024-03-13 2024-03-13"},
		"a task":          {"VTODO", "DUE:20240213T120000Z\n", "2024-02-13 - - -"},
		"an undated task": {"VTODO", "", "- - - 2027-01-08"},
		"a damaged entry": {"VEVENT", "BEGIN:VALARM\n", "- - - 2027-01-08"},
	} {
		dir := writeTexts(t, Record{At: changed.Unix(), Held: &Held{Kind: HeldEvent}}, heldObject(c.kind, c.lines))
		for _, text := range []string{"", "negotiation"} {
			var dates []string
			for _, month := range []time.Month{2, 3, 4, 37} {
				from := time.Date(2024, month, 1, 0, 0, 0, 0, zone)
				date := "-"
				for _, x := range findBothWays(t, dir, Query{Text: text, From: from, To: from.AddDate(0, 1, 0), Zone: zone}) {
					date = time.Unix(x.At, 0).In(zone).Format(time.DateOnly)
				}
				dates = append(dates, date)
			}
			if got := strings.Join(dates, " "); got != c.want {
				t.Errorf("%s, %q: got %s, want %s", name, text, got, c.want)
			}
		}
	}
}
