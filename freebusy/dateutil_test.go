package freebusy

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/simtest/need"
)

// rules generates random daily or coarser recurrence rules, like those that calendar apps write.
func rules(n int) (out []string) {
	r := rand.New(rand.NewPCG(1, 2))
	pick := func(l ...string) string { return l[r.IntN(len(l))] }
	some := func(max int, one func() string) string {
		l := map[string]bool{}
		for range 1 + r.IntN(max) {
			l[one()] = true
		}
		var all []string
		for k := range l {
			all = append(all, k)
		}
		slices.Sort(all)
		return strings.Join(all, ",")
	}
	day := func() string { return pick("MO", "TU", "WE", "TH", "FR", "SA", "SU") }
	for len(out) < n {
		f := pick("DAILY", "WEEKLY", "MONTHLY", "YEARLY")
		s := "FREQ=" + f
		if r.IntN(2) == 0 {
			s += fmt.Sprintf(";INTERVAL=%d", 1+r.IntN(4))
		}
		if r.IntN(3) == 0 {
			s += ";BYMONTH=" + some(3, func() string { return fmt.Sprint(1 + r.IntN(12)) })
		}
		switch {
		case f == "WEEKLY", f == "DAILY" && r.IntN(3) == 0:
			s += ";BYDAY=" + some(3, day)
		case f == "MONTHLY" && r.IntN(2) == 0:
			s += ";BYDAY=" + some(2, func() string { return pick("1", "2", "3", "-1", "-2") + day() })
		case f == "MONTHLY":
			s += ";BYMONTHDAY=" + some(3, func() string { return pick("1", "15", "28", "30", "31", "-1") })
			if r.IntN(3) == 0 {
				s += ";BYSETPOS=" + pick("1", "-1")
			}
		}
		if r.IntN(4) == 0 {
			s += ";WKST=" + pick("MO", "SU")
		}
		out = append(out, s)
	}
	return out
}

// TestPartRecurrenceMatchesDateutil compares 200 rules with python3-dateutil.
func TestPartRecurrenceMatchesDateutil(t *testing.T) {
	const python, dates = "/usr/bin/python3", 60
	need.PythonModules(t, "dateutil")
	start := time.Date(2027, 1, 4, 10, 0, 0, 0, time.UTC)
	all := rules(200)
	in, err := json.Marshal(all)
	if err != nil {
		t.Fatal(err)
	}
	c := exec.Command(python, "-c", fmt.Sprintf(`
import sys, json, datetime, itertools
from dateutil.rrule import rrulestr
start = datetime.datetime(2027, 1, 4, 10)
print(json.dumps([[d.strftime("%%Y%%m%%d") for d in itertools.islice(rrulestr(r, dtstart=start), %d)] for r in json.load(sys.stdin)]))`,
		dates))
	c.Stdin = strings.NewReader(string(in))
	out, err := c.Output()
	if err != nil {
		t.Fatal(err)
	}
	var want [][]string
	if err := json.Unmarshal(out, &want); err != nil || len(want) != len(all) {
		t.Fatal(err, len(want))
	}
	for i, r := range all {
		var got []string
		err := Repeat(r, start, time.UTC, func(w time.Time) bool {
			// The first date counts even if the rule does not produce it.
			if d := w.Format("20060102"); len(got) > 0 || len(want[i]) > 0 && d == want[i][0] {
				got = append(got, d)
			}
			return len(got) < dates && w.Year() < 2200
		})
		if err != nil || !slices.Equal(got, want[i][:min(len(got), len(want[i]))]) || len(got) < min(10, len(want[i])) {
			t.Errorf("%s: %v\ngot  %v\nwant %v", r, err, got, want[i])
		}
	}
}
