package freebusy

import (
	"errors"
	"strings"
	"testing"
	"time"
)

var ruleStart = time.Date(2027, 2, 1, 10, 0, 0, 0, time.UTC) // a Monday

var rulesWithoutDates = []string{"FREQ=YEARLY;BYMONTH=2;BYMONTHDAY=30", "FREQ=MONTHLY;BYMONTH=4;BYMONTHDAY=31;UNTIL=20280101",
	"FREQ=DAILY;BYMONTH=2;BYMONTHDAY=30;COUNT=3", "FREQ=WEEKLY;BYDAY=MO;BYSETPOS=2", "FREQ=DAILY;INTERVAL=7;BYDAY=TU",
	"FREQ=MONTHLY;INTERVAL=2;BYMONTH=3", "FREQ=YEARLY;INTERVAL=2;BYMONTH=2;BYMONTHDAY=29", "FREQ=YEARLY;BYWEEKNO=20;BYMONTH=1"}

// firstDates returns up to three dates of a rule.
func firstDates(t testing.TB, rule string, start time.Time) string {
	var dates []string
	if err := Repeat(rule, start, time.UTC, func(wall time.Time) bool {
		dates = append(dates, wall.Format(time.DateOnly))
		return len(dates) < 3
	}); err != nil {
		t.Fatalf("%s: %v", rule, err)
	}
	return strings.Join(dates, " ")
}

func TestRareAndEmptyRules(t *testing.T) {
	tests := map[string]string{
		"FREQ=YEARLY;BYMONTH=2;BYMONTHDAY=29;BYDAY=MO":                "2027-02-01 2044-02-29 2072-02-29",
		"FREQ=YEARLY;INTERVAL=3;BYMONTH=2;BYMONTHDAY=29;BYDAY=MO":     "2027-02-01 2072-02-29 2168-02-29",
		"FREQ=YEARLY;INTERVAL=100;BYMONTH=1":                          "2027-02-01 2127-01-01 2227-01-01",
		"FREQ=DAILY;BYMONTH=2;BYMONTHDAY=29;COUNT=1":                  "2027-02-01 2028-02-29",
		"FREQ=MONTHLY;INTERVAL=12;BYDAY=MO;BYSETPOS=5;UNTIL=20500101": "2027-02-01 2044-02-29",
	}
	for _, rule := range rulesWithoutDates {
		tests[rule] = "2027-02-01"
	}
	for rule, want := range tests {
		if got := firstDates(t, rule, ruleStart); got != want {
			t.Errorf("%s: %s, want %s", rule, got, want)
		}
	}
}

// The library allocates for each year that it scans with BYWEEKNO, and for each match with BYSETPOS, which shows how far it went.
func TestEmptyRulesAreNotScannedToTheLastYear(t *testing.T) {
	for rule, limit := range map[string]float64{"FREQ=YEARLY;BYWEEKNO=20;BYMONTH=1": 200,
		"FREQ=YEARLY;INTERVAL=2;BYWEEKNO=9;BYMONTH=2;BYMONTHDAY=29": 500, "FREQ=MONTHLY;BYMONTHDAY=1;BYSETPOS=2": 3000} {
		if n := testing.AllocsPerRun(1, func() { firstDates(t, rule, ruleStart) }); n > limit {
			t.Errorf("%s: %v allocations, want at most %v", rule, n, limit)
		}
	}
}

func TestRulesWithLongListsAreNotExpanded(t *testing.T) {
	for _, rule := range []string{"FREQ=YEARLY;BYMONTH=2" + strings.Repeat(",2", maxRuleBytes),
		"FREQ=YEARLY;BYDAY=MO;BYSETPOS=1" + strings.Repeat(",1", maxSetPositions)} {
		if err := repeatSome(rule); !errors.Is(err, ErrRule) {
			t.Errorf("%.40s: %v, want ErrRule", rule, err)
		}
	}
}

func BenchmarkRepeat(b *testing.B) {
	for _, rule := range append([]string{"FREQ=WEEKLY;BYDAY=MO,TH", "FREQ=MONTHLY;INTERVAL=2;BYDAY=1MO"}, rulesWithoutDates...) {
		b.Run(rule, func(b *testing.B) {
			for b.Loop() {
				firstDates(b, rule, ruleStart)
			}
		})
	}
}
