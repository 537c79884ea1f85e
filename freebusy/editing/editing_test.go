package editing

import (
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/freebusy/ical"
)

func TestEnteredTimeReachesEveryChosenDate(t *testing.T) {
	prague, err := time.LoadLocation("Europe/Prague")
	if err != nil {
		t.Fatal(err)
	}
	at := func(text string) time.Time {
		parsed, err := time.ParseInLocation("2006 Jan 2 15:04", "2027 "+text, prague)
		if err != nil {
			t.Fatal(err)
		}
		return parsed
	}

	// The clocks change on March 28. "@" stands for the zone and the year, and "|" separates events.
	const (
		weekly    = "DTSTART@0315T140000 DURATION:PT1H RRULE:FREQ=WEEKLY;COUNT=4"
		laterHour = "|RECURRENCE-ID@0322T140000 DTSTART@0322T160000 DURATION:PT2H"
		nextDay   = "|RECURRENCE-ID@0322T140000 DTSTART@0323T160000 DURATION:PT1H"
		fromThen  = "|RECURRENCE-ID;RANGE=THISANDFUTURE@0322T140000 DTSTART@0323T160000 DURATION:PT1H"
	)
	for name, x := range map[string]struct{ events, scope, opened, entered, want string }{
		"a date with its own hours": {weekly + laterHour, "all", "Mar 15 14:00", "Mar 15 17:00",
			"Mar 15 17:00, Mar 22 17:00, Mar 29 17:00, Apr 5 17:00"},
		"a date on its own day": {weekly + nextDay, "all", "Mar 29 14:00", "Mar 29 17:00",
			"Mar 15 17:00, Mar 23 17:00, Mar 29 17:00, Apr 5 17:00"},
		"from a moved date on": {weekly + nextDay, "later", "Mar 23 16:00", "Mar 23 17:00",
			"Mar 15 14:00, Mar 23 17:00, Mar 29 17:00, Apr 5 17:00"},
		"a day entered on a moved date": {weekly + nextDay, "all", "Mar 23 16:00", "Mar 24 17:00",
			"Mar 17 17:00, Mar 24 17:00, Mar 31 17:00, Apr 7 17:00"},
		"only another day": {weekly + " EXDATE@0329T140000|RECURRENCE-ID@0322T140000 DTSTART@0322T160000 DURATION:PT1H", "all",
			"Mar 15 14:00", "Mar 16 14:00", "Mar 16 14:00, Mar 23 16:00, Apr 6 14:00"},
		"a series in UTC": {strings.Replace(weekly, "@0315T140000", ":20270315T130000Z", 1), "all", "Mar 15 14:00", "Mar 15 17:00",
			"Mar 15 17:00, Mar 22 17:00, Mar 29 17:00, Apr 5 17:00"},
		"an added date": {weekly + " RDATE@0317T080000", "all", "Mar 15 14:00", "Mar 15 17:00",
			"Mar 15 17:00, Mar 17 17:00, Mar 22 17:00, Mar 29 17:00, Apr 5 17:00"},
		"all, with a range": {weekly + fromThen, "all", "Mar 30 16:00", "Mar 30 17:00",
			"Mar 15 17:00, Mar 23 17:00, Mar 30 17:00, Apr 6 17:00"},
		"the following, within a range": {weekly + fromThen, "later", "Mar 30 16:00", "Mar 30 17:00",
			"Mar 15 14:00, Mar 23 16:00, Mar 30 17:00, Apr 6 17:00"},
		"another day, within a range": {weekly + fromThen, "all", "Mar 30 16:00", "Apr 1 16:00",
			"Mar 18 14:00, Mar 25 16:00, Apr 1 16:00, Apr 8 16:00"},
		"the first date of a range": {weekly + fromThen, "one", "Mar 23 16:00", "Mar 23 17:00",
			"Mar 15 14:00, Mar 23 17:00, Mar 30 16:00, Apr 6 16:00"},
		"one date within a range": {weekly + fromThen, "one", "Mar 30 16:00", "Mar 30 17:00",
			"Mar 15 14:00, Mar 23 16:00, Mar 30 17:00, Apr 6 16:00"},
	} {
		t.Run(name, func(t *testing.T) {
			lines := strings.NewReplacer("@", ";TZID=Europe/Prague:2027", " ", "\n", "|", "\nEND:VEVENT\nBEGIN:VEVENT\nUID:1\n")
			o, err := ical.Parse([]byte("BEGIN:VCALENDAR\nBEGIN:VEVENT\nUID:1\n" + lines.Replace(x.events) + "\nEND:VEVENT\nEND:VCALENDAR\n"))
			if err != nil {
				t.Fatal(err)
			}
			expand := func(o *ical.Component) []ical.Occurrence {
				all, err := o.Occurrences(at("Mar 1 00:00"), at("May 1 00:00"), prague)
				if err != nil {
					t.Fatal(err)
				}
				return all
			}
			before := expand(o)
			opened := before[slices.IndexFunc(before, func(date ical.Occurrence) bool { return date.Start.Equal(at(x.opened)) })]
			m := Move{
				Date: opened.ID,
				Was:  Time{Start: at(x.opened), Length: time.Hour},
				Is:   Time{Start: at(x.entered), Length: time.Hour},
			}

			var after []ical.Occurrence
			switch x.scope {
			case "one":
				SetEventTime(o, Detach(o, prague, m.Date), prague, m.Is)
			case "later":
				rest := Split(o, prague, m.Date)
				PlanMove(rest, prague, m).Apply()
				after = expand(rest)
			default:
				PlanMove(o, prague, m).Apply()
			}

			var got []string
			for _, date := range append(expand(o), after...) {
				got = append(got, date.Start.In(prague).Format("Jan 2 15:04"))
				if length := date.End.Sub(date.Start); length != time.Hour {
					t.Errorf("%v lasts %v", date.Start, length)
				}
			}
			if got := strings.Join(got, ", "); got != x.want {
				t.Errorf("got  %s\nwant %s", got, x.want)
			}
		})
	}
}
