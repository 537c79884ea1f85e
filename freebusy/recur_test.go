package freebusy

import (
	"errors"
	"testing"
	"time"
)

func repeatSome(rule string) error {
	n := 0
	return Repeat(rule, time.Date(2027, 1, 4, 10, 0, 0, 0, time.UTC), time.UTC, func(time.Time) bool {
		n++
		return n < 30
	})
}

func TestRulesOutOfRangeAreNotExpanded(t *testing.T) {
	for _, rule := range []string{"FREQ=MONTHLY;BYDAY=10MO", "FREQ=MONTHLY;BYDAY=-6MO", "FREQ=YEARLY;BYMONTH=12;BYDAY=53MO",
		"FREQ=YEARLY;BYEASTER=400", "FREQ=DAILY;INTERVAL=9223372036854775807"} {
		if err := repeatSome(rule); !errors.Is(err, ErrRule) {
			t.Errorf("%s: %v, want ErrRule", rule, err)
		}
	}
}

func FuzzRepeat(f *testing.F) {
	for _, rule := range []string{"FREQ=YEARLY;BYDAY=53MO,-53SU", "FREQ=MONTHLY;BYDAY=5MO,-5SU;BYSETPOS=1,-366;INTERVAL=1000000",
		"FREQ=YEARLY;BYWEEKNO=53,-53,1;WKST=TH;BYYEARDAY=366,-366,3", "FREQ=WEEKLY;BYDAY=10MO;BYSETPOS=-1;BYHOUR=1,2;UNTIL=20300101"} {
		f.Add(rule)
	}
	f.Fuzz(func(t *testing.T, rule string) {
		if err := repeatSome(rule); err != nil && !errors.Is(err, ErrRule) {
			t.Errorf("%q: %v, want ErrRule", rule, err)
		}
	})
}

func TestSeriesFromAnEarlyCenturyReachesThePresent(t *testing.T) {
	var last time.Time
	err := Repeat("FREQ=YEARLY", time.Date(1604, 4, 12, 0, 0, 0, 0, time.UTC), time.UTC, func(wall time.Time) bool {
		last = wall
		return wall.Year() < 2100
	})
	if err != nil || last.Year() != 2100 {
		t.Errorf("the last date is %v: %v", last, err)
	}
}
