package ical

import (
	"errors"
	"testing"
	"time"

	"posthouse/freebusy"
)

// The clocks in Prague change on 28 March, between the second and the third date.
const (
	fiveMondays = "DTSTART;TZID=Europe/Prague:20270315T090000\nDURATION:PT1H\nRRULE:FREQ=WEEKLY;COUNT=5\n"
	nextEvent   = "END:VEVENT\nBEGIN:VEVENT\nUID:1\n"
	fromSecond  = nextEvent + "RECURRENCE-ID;RANGE=THISANDFUTURE;TZID=Europe/Prague:20270322T090000\n"
	atTwo       = "DTSTART;TZID=Europe/Prague:20270322T140000\nDURATION:PT2H\n"
)

func dayAndHours(start, end time.Time) string { return start.Format("02.15-") + end.Format("15") }

func TestRangeMovesTheLaterDates(t *testing.T) {
	const fourth = "TZID=Europe/Prague:20270405T090000\n"
	for name, test := range map[string]struct{ lines, want string }{
		"later and longer": {fromSecond + atTwo, "15.09-10 22.14-16 29.14-16 05.14-16 12.14-16"},
		"in UTC":           {fromSecond + "DTSTART:20270322T130000Z\nDURATION:PT1H", "15.09-10 22.14-15 29.14-15 05.14-15 12.14-15"},
		"an earlier day":   {fromSecond + "DTSTART:20270319T080000\nDURATION:PT1H", "15.09-10 19.08-09 26.08-09 02.08-09 09.08-09"},
		"whole days":       {fromSecond + "DTSTART;VALUE=DATE:20270323", "15.09-10 23.00-00 30.00-00 06.00-00 13.00-00"},
		"an exclusion":     {"EXDATE;" + fourth + fromSecond + atTwo, "15.09-10 22.14-16 29.14-16 12.14-16"},
		"a single override": {
			fromSecond + atTwo + nextEvent + "RECURRENCE-ID;" + fourth + "DTSTART:20270405T110000\nDURATION:PT1H",
			"15.09-10 22.14-16 29.14-16 05.11-12 12.14-16",
		},
		"a second range": {
			fromSecond + atTwo + nextEvent + "RECURRENCE-ID;RANGE=THISANDFUTURE;" + fourth + "DTSTART:20270405T110000\nDURATION:PT1H",
			"15.09-10 22.14-16 29.14-16 05.11-12 12.11-12",
		},
	} {
		t.Run(name, func(t *testing.T) {
			data := eventData(fiveMondays + test.lines)
			if got := pragueTimes(t, data, dayAndHours); got != test.want {
				t.Fatalf("got %s, want %s", got, test.want)
			}

			home, _ := time.LoadLocation("Europe/Prague")
			object, _ := Parse(data)
			all, _ := object.Occurrences(time.Time{}, time.Date(2028, 1, 1, 0, 0, 0, 0, home), home)
			for _, date := range all {
				if found, _ := object.Occurrences(date.Start, date.End, home); len(found) != 1 || !found[0].ID.Equal(date.ID) {
					t.Errorf("a search at %v finds %v", date.Start, found)
				}
				detached := object.Clone()
				if detached.Detach(date.ID, home).IsRange() {
					t.Errorf("%v is still a range", date.ID)
				}
				detached.RestartRange(date.ID.AddDate(0, 0, 8), home)
				if got := pragueTimes(t, detached.Bytes(), dayAndHours); got != test.want {
					t.Errorf("with %v detached: %s", date.ID, got)
				}
			}
		})
	}
}

func TestCanceledRangeNeedsNoStart(t *testing.T) {
	object, _ := Parse(eventData(fiveMondays + fromSecond + "STATUS:CANCELLED"))
	object.Detach(time.Date(2027, 3, 22, 8, 0, 0, 0, time.UTC), time.UTC)
	if busy, err := object.Busy(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC), time.UTC, nil); err != nil || len(busy) != 1 {
		t.Errorf("got %v, %v, want only the first date", busy, err)
	}
}

func TestExcludeKeepsTheRestOfARange(t *testing.T) {
	object, _ := Parse(eventData(fiveMondays + fromSecond + atTwo))
	second := time.Date(2027, 3, 22, 8, 0, 0, 0, time.UTC)
	object.Exclude(second, time.UTC)
	if got := pragueTimes(t, object.Bytes(), dayAndHours); got != "15.09-10 29.14-16 05.14-16 12.14-16" || object.HasDate(second, time.UTC) {
		t.Errorf("got %s", got)
	}
}

func TestRangeFromTheFarFutureIsBounded(t *testing.T) {
	object, _ := Parse(eventData("DTSTART:20270315T090000Z\nRRULE:FREQ=DAILY\n" + nextEvent +
		"RECURRENCE-ID;RANGE=THISANDFUTURE:89990101T090000Z\nDTSTART:20270315T100000Z"))
	if _, err := object.Busy(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC), time.UTC, nil); !errors.Is(err, freebusy.ErrRule) {
		t.Errorf("got %v, want ErrRule", err)
	}
}
