package recurrence_test

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/recurrence"
	"posthouse/simtest/need"
)

const layout = "20060102T150405"

// move is one case for testdata/moves.py.
type move struct {
	Kind        string // which expectation applies
	Ordinals    []int
	SkipsMonths bool
	Old, New    *seriesText // New is nil if the move was refused
	From, To    string
	Mapped      []string // Moved.Date of each old occurrence, or ""
}

type seriesText struct{ Rule, Start, Zone string }

func textOf(s recurrence.Series) *seriesText {
	return &seriesText{s.Rule.String(), s.Start.Format(layout), s.Zone.String()}
}

func pick[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

// randomRule returns a rule without an end, in one of the forms that Outlook, Google and Apple write.
func randomRule(r *rand.Rand) (string, move) {
	week := []string{"MO", "TU", "WE", "TH", "FR", "SA", "SU"}
	r.Shuffle(len(week), func(i, j int) { week[i], week[j] = week[j], week[i] })
	interval, n := pick(r, 1, 1, 2, 3), pick(r, 1, 2, 3, 4, -1, -1)
	period := pick(r, "MONTHLY", "MONTHLY", "YEARLY;BYMONTH="+strconv.Itoa(1+r.IntN(12)))
	format := func(kind string, ordinals []int, rule string, args ...any) (string, move) {
		return fmt.Sprintf("FREQ="+rule+";INTERVAL=%d", append(args, interval)...), move{Kind: kind, Ordinals: ordinals}
	}
	switch day := 1 + r.IntN(28); r.IntN(13) {
	case 0:
		return format("shift", nil, pick(r, "DAILY", "WEEKLY", "DAILY;BYDAY=MO,TU,WE,TH,FR"))
	case 1, 2, 3:
		return format("shift", nil, "WEEKLY;BYDAY=%s%s", strings.Join(week[:1+r.IntN(5)], ","), pick(r, "", ";WKST=SU", ";WKST="+week[6]))
	case 4:
		return format("nth", []int{n}, "%s;BYDAY=%d%s", period, n, week[0])
	case 5:
		return format("nth", []int{n}, "%s;BYDAY=%s;BYSETPOS=%d", period, week[0], n)
	case 6:
		kind := pick(r, "weekday", "weekend", "day")
		days := map[string]string{"weekday": "MO,TU,WE,TH,FR", "weekend": "SA,SU", "day": strings.Join(week, ",")}[kind]
		return format(kind, []int{n}, "%s;BYDAY=%s;BYSETPOS=%d", period, days, n)
	case 7:
		return format("day", []int{day}, pick(r, "MONTHLY", "YEARLY"))
	case 8:
		day = pick(r, day, -1)
		return format("day", []int{day}, "%s;BYMONTHDAY=%d", period, day)
	case 9:
		return format("day", []int{30}, "%s;BYMONTHDAY=28,29,30;BYSETPOS=-1", period)
	case 10:
		day = 29 + r.IntN(3)
		return format("day", []int{day}, "MONTHLY;BYMONTHDAY=%d", day)
	case 11:
		first := 1 + r.IntN(14)
		days := []int{first, first + 1 + r.IntN(14)}
		return format("day list", days, "MONTHLY;BYMONTHDAY=%d,%d", days[0], days[1])
	}
	n = 1 + r.IntN(2)
	return format("nth list", []int{n, n + 2}, "MONTHLY;BYDAY=%d%s,%d%s", n, week[0], n+2, week[0])
}

func expand(t *testing.T, s recurrence.Series, limit int) (dates []time.Time) {
	if err := freebusy.Repeat(s.Rule.String(), s.Start, s.Zone, func(wall time.Time) bool {
		dates = append(dates, wall)
		return len(dates) < limit
	}); err != nil {
		t.Fatal(err)
	}
	return dates
}

func randomMove(t *testing.T, r *rand.Rand, zones []*time.Location) move {
	text, c := randomRule(r)
	rule, err := recurrence.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	place := func(s *recurrence.Series, day time.Time) {
		if s.Start = day.Truncate(24 * time.Hour); !s.AllDay {
			s.Start = s.Start.Add(pick[time.Duration](r, 0, 9, 15, 23) * time.Hour)
		}
	}
	s := recurrence.Series{Rule: rule, Zone: pick(r, zones...), AllDay: r.IntN(4) == 0}
	place(&s, time.Date(2027, 1, 1+r.IntN(730), 0, 0, 0, 0, time.UTC))
	s.Start = expand(t, s, 2)[1] // the first date need not match the rule
	c.SkipsMonths = c.Kind == "day" && len(rule.BySetPos) == 0 && c.Ordinals[0] > 0 && s.Start.Day() > 28 &&
		(rule.Freq == recurrence.Monthly || s.Start.Month() == time.February)
	switch dates := expand(t, s, 1+r.IntN(14)); r.IntN(4) {
	case 0:
		s.Rule.Count = len(dates)
	case 1:
		s.Rule.Until = s.Until(dates[len(dates)-1].Add(pick[time.Duration](r, 0, 0, 30) * time.Hour))
	case 2:
		s.Rule.Until = dates[len(dates)-1].AddDate(0, 0, r.IntN(5)).Format("20060102")
	}
	dates := expand(t, s, 40)
	from, to := pick(r, dates[:min(len(dates), 6)]...), s
	if r.IntN(5) == 0 {
		to.Zone, to.AllDay = pick(r, zones...), r.IntN(2) == 0
	}
	place(&to, from.AddDate(0, 0, pick(r, r.IntN(7)-3, r.IntN(21)-10, r.IntN(140)-70)))
	c.Old, c.From, c.To = textOf(s), from.Format(layout), to.Start.Format(layout)
	moved, err := s.Move(from, to)
	if errors.Is(err, recurrence.ErrMove) {
		return c
	} else if err != nil {
		t.Fatal(err)
	}
	c.New, c.Mapped = textOf(moved.Series), make([]string, len(dates))
	for i, old := range dates {
		if wall, ok := moved.Date(old); ok {
			c.Mapped[i] = wall.Format(layout)
		}
	}
	return c
}

// TestPartMovesAgreeWithDateutil checks random moves of random series. POSTHOUSE_CASES and POSTHOUSE_SEED select a longer run.
func TestPartMovesAgreeWithDateutil(t *testing.T) {
	const python = "/usr/bin/python3"
	need.PythonModules(t, "dateutil")
	seed, err1 := strconv.ParseUint(cmp.Or(os.Getenv("POSTHOUSE_SEED"), "1"), 10, 64)
	n, err2 := strconv.Atoi(cmp.Or(os.Getenv("POSTHOUSE_CASES"), "400"))
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	var zones []*time.Location
	for _, name := range []string{"UTC", "Europe/Prague", "America/New_York", "Australia/Sydney"} {
		zone, _ := freebusy.Zone(name)
		zones = append(zones, zone)
	}
	r, cases, refused := rand.New(rand.NewPCG(seed, 0)), make([]move, n), map[string]int{}
	for i := range cases {
		if cases[i] = randomMove(t, r, zones); cases[i].New == nil {
			refused[cases[i].Kind]++
		}
	}
	in, err := json.Marshal(cases)
	if err != nil {
		t.Fatal(err)
	}
	command := exec.Command(python, "testdata/moves.py")
	command.Stdin = bytes.NewReader(in)
	if out, err := command.CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("seed %d: %v\n%s", seed, err, out)
	}
	t.Logf("%d moves, refused: %v", n, refused)
}

func TestOutlookSecondThursdayMovesToTheThird(t *testing.T) {
	data, err := os.ReadFile("testdata/second-thursday.ics")
	if err != nil {
		t.Fatal(err)
	}
	object, err := ical.Parse(data)
	if err != nil {
		t.Fatal(err)
	}
	start, _ := object.Stamp(object.Events()[0].Get("DTSTART"), time.UTC)
	rule, err := recurrence.Parse(object.Events()[0].Value("RRULE"))
	if err != nil {
		t.Fatal(err)
	}
	s := recurrence.Series{Rule: rule, Start: start.Wall, Zone: start.Zone}
	moved, err := s.Move(s.Start, recurrence.Series{Start: s.Start.AddDate(0, 0, 7), Zone: s.Zone})
	if err != nil {
		t.Fatal(err)
	}
	at := func(month time.Month, day int) time.Time { return time.Date(2027, month, day, 10, 0, 0, 0, time.UTC) }
	if got, want := expand(t, moved.Series, 10), []time.Time{at(4, 15), at(5, 20), at(6, 17)}; !slices.EqualFunc(got, want, time.Time.Equal) {
		t.Errorf("got %v, want %v", got, want)
	}
}
