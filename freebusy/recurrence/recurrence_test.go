package recurrence

import (
	"errors"
	"strings"
	"testing"
	"time"
)

// wall parses a local time. A date without a time stands for 10:00.
func wall(t testing.TB, text string) time.Time {
	t.Helper()
	if len(text) == len(dateLayout) {
		text += "T100000"
	}
	w, err := time.Parse(localLayout, text)
	if err != nil {
		t.Fatal(err)
	}
	return w
}

func mustParse(t testing.TB, text string) Rule {
	t.Helper()
	r, err := Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func mustLoad(t testing.TB, name string) *time.Location {
	t.Helper()
	zone, err := time.LoadLocation(name)
	if err != nil {
		t.Fatal(err)
	}
	return zone
}

func TestParseRejectsInvalidRules(t *testing.T) {
	for _, text := range []string{"", "COUNT=3", "FREQ=OFTEN", "FREQ=DAILY;COUNT=-1", "FREQ=DAILY;UNTIL=soon", "FREQ=WEEKLY;BYDAY=",
		"FREQ=WEEKLY;BYDAY=XX", "FREQ=MONTHLY;BYMONTHDAY=0", "FREQ=YEARLY;BYMONTH=13", "FREQ=DAILY;WKST=1", "FREQ=DAILY;X",
		"FREQ=DAILY" + strings.Repeat(";", maxRuleBytes)} {
		if _, err := Parse(text); !errors.Is(err, ErrInvalid) {
			t.Errorf("Parse(%.40q): %v, want ErrInvalid", text, err)
		}
	}
}

func TestNormalize(t *testing.T) {
	start := wall(t, "20270408") // the second Thursday
	for want, forms := range map[string][]string{
		"DAILY":                      {"daily;interval=1;", "WEEKLY;BYDAY=SU,MO,TU,WE,TH,FR,SA", "DAILY;BYHOUR=10;BYMINUTE=0;BYSECOND=0"},
		"WEEKLY;BYDAY=TH":            {"WEEKLY", "WEEKLY;WKST=SU", "DAILY;INTERVAL=7", "MONTHLY;BYDAY=TH"},
		"WEEKLY;BYDAY=MO,TH":         {"DAILY;BYDAY=TH,MO,TH"},
		"MONTHLY;BYMONTHDAY=8":       {"MONTHLY", "MONTHLY;BYMONTHDAY=8;BYSETPOS=-1"},
		"MONTHLY;BYMONTHDAY=-1":      {"MONTHLY;BYDAY=SU,MO,TU,WE,TH,FR,SA;BYSETPOS=-1", "MONTHLY;BYMONTHDAY=28,29,30,31;BYSETPOS=-1"},
		"MONTHLY;BYDAY=2TH":          {"MONTHLY;BYDAY=TH;BYSETPOS=2", "MONTHLY;BYDAY=+2TH", "MONTHLY;BYDAY=TH;BYMONTHDAY=8,9,10,11,12,13,14"},
		"YEARLY;BYMONTH=4;BYDAY=2TH": {"YEARLY;BYDAY=TH;BYMONTH=4;BYSETPOS=2", "MONTHLY;INTERVAL=12;BYDAY=2TH"},

		"YEARLY;BYMONTH=4;BYMONTHDAY=8":          {"YEARLY", "YEARLY;BYMONTH=4", "MONTHLY;INTERVAL=12"},
		"YEARLY;BYMONTH=4,5;BYDAY=TH;BYSETPOS=2": {"YEARLY;BYMONTH=5,4;BYDAY=TH;BYSETPOS=2"},
		"WEEKLY;INTERVAL=2;BYDAY=MO,TH":          {"WEEKLY;INTERVAL=2;BYDAY=MO,TH;WKST=SU"},
		"WEEKLY;INTERVAL=2;BYDAY=TH,SU;WKST=SU":  {"WEEKLY;WKST=SU;INTERVAL=2;BYDAY=SU,TH"},
	} {
		for _, form := range forms {
			if got := mustParse(t, "FREQ="+form).Normalize(start).String(); got != "FREQ="+want {
				t.Errorf("%s: got %s, want %s", form, got, want)
			}
		}
	}
}

func TestMove(t *testing.T) {
	const weekdays = "MONTHLY;BYDAY=MO,TU,WE,TH,FR;BYSETPOS="
	prague := mustLoad(t, "Europe/Prague")
	for _, c := range []struct{ rule, start, from, to, want, dates string }{
		{"MONTHLY;COUNT=3;BYDAY=TH;BYSETPOS=2", "20270408", "20270408", "20270415", "MONTHLY;BYDAY=TH;BYSETPOS=3;COUNT=3", "0415 0520 0617"},
		{"MONTHLY;BYDAY=2TH", "20270909", "20271014", "20271015", "MONTHLY;BYDAY=3FR", "0917 1015 1119"},
		{"MONTHLY;BYDAY=-1FR", "20270129", "20270129", "20270128", "MONTHLY;BYDAY=-1TH", "0128 0225 0325"},
		{"MONTHLY;BYDAY=4FR", "20270122", "20270122", "20270129", "MONTHLY;BYDAY=-1FR", "0129 0226 0326"},
		{"MONTHLY;BYDAY=1MO,3MO", "20270104", "20270118", "20270126", "MONTHLY;BYDAY=2TU,4TU", "0112 0126 0209"},
		{"MONTHLY;BYMONTHDAY=-1", "20270131", "20270131", "20270201", "MONTHLY;BYMONTHDAY=1", "0201 0301 0401"},
		{"MONTHLY", "20270115", "20270115", "20270116", "MONTHLY", "0116 0216 0316"},
		{"MONTHLY", "20270115", "20270115", "20270130", "MONTHLY;BYMONTHDAY=28,29,30;BYSETPOS=-1", "0130 0228 0330"},
		{"MONTHLY", "20270115", "20270115", "20270131", "MONTHLY;BYMONTHDAY=-1", "0131 0228 0331"},
		{"MONTHLY", "20270131", "20270131", "20270115", "MONTHLY", "0115 0215 0315"},
		{"MONTHLY;BYMONTHDAY=1,15", "20270201", "20270201", "20270131", "MONTHLY;BYMONTHDAY=-1,14", "0131 0214 0228"},
		{weekdays + "1", "20270401", "20270401", "20270402", weekdays + "2", "0402 0504 0602"},
		{weekdays + "-1", "20270430", "20270430", "20270429", weekdays + "-2", "0429 0528 0629"},
		{weekdays + "1", "20270401", "20270401", "20270403", "MONTHLY;BYDAY=SA;BYSETPOS=1", "0403 0501 0605"},
		{"YEARLY;BYMONTH=4;BYDAY=2TH", "20270408", "20270408", "20270503", "YEARLY;BYMONTH=5;BYDAY=1MO", "0503 0501 0507"},
		{"YEARLY", "20280301", "20280301", "20280229", "YEARLY;BYMONTH=2;BYMONTHDAY=28,29;BYSETPOS=-1", "0229 0228 0228"},
		{"WEEKLY;INTERVAL=2;BYDAY=FR,SU", "20270108", "20270108", "20270109", "WEEKLY;INTERVAL=2;BYDAY=SA,MO;WKST=TU", "0109 0111 0123"},
		{"WEEKLY;UNTIL=20270115", "20270104", "20270104", "20270105", "WEEKLY;UNTIL=20270115", "0105 0112"},
		{"WEEKLY;UNTIL=20270329T080000Z", "20270322", "20270322", "20270315", "WEEKLY;UNTIL=20270322T090000Z", "0315 0322"},
		{"DAILY;BYHOUR=10;X-A=1", "20270104", "20270104", "20270104T110000", "DAILY;X-A=1", "0104 0105 0106"},
		{"HOURLY;COUNT=5", "20270104", "20270104", "20270105", "HOURLY;COUNT=5", ""},
		{"MONTHLY;BYMONTHDAY=10,25", "20270110", "20270110", "20270120", "", ""},
		{"MONTHLY;INTERVAL=2;BYMONTHDAY=1,15", "20270201", "20270201", "20270131", "", ""},
		{"MONTHLY;COUNT=3", "20270131", "20270531", "20270515", "", ""},
		{"WEEKLY;BYMONTH=6", "20270607", "20270607", "20270608", "", ""},
	} {
		s := Series{Rule: mustParse(t, "FREQ="+c.rule), Start: wall(t, c.start), Zone: prague}
		m, err := s.Move(wall(t, c.from), Series{Start: wall(t, c.to), Zone: prague})
		if c.want == "" || err != nil {
			if c.want != "" || !errors.Is(err, ErrMove) {
				t.Errorf("%s to %s: error %v, want rule %q", c.rule, c.to, err, c.want)
			}
			continue
		}
		var dates []string
		_ = m.each(func(w time.Time) bool {
			dates = append(dates, w.Format("0102"))
			return len(dates) < 3
		})
		if got := strings.Join(dates, " "); m.Rule.String() != "FREQ="+c.want || got != c.dates {
			t.Errorf("%s to %s: got %s on %s, want %s on %s", c.rule, c.to, m.Rule, got, c.want, c.dates)
		}
	}
}

func TestMovedDate(t *testing.T) {
	s := Series{Rule: mustParse(t, "FREQ=MONTHLY;BYDAY=2TH"), Start: wall(t, "20270408")}
	m, err := s.Move(s.Start, Series{Start: wall(t, "20270409T140000")})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		old, want string
		ok        bool
	}{
		{"20271014", "20271008T140000", true}, {"21000114", "21000108T140000", true},
		{"20271015", "20271016T140000", false}, {"20271014T110000", "20271015T150000", false}, {"20270311", "20270312T140000", false},
	} {
		if got, ok := m.Date(wall(t, c.old)); ok != c.ok || !got.Equal(wall(t, c.want)) {
			t.Errorf("Date(%s) = %v, %t; want %s, %t", c.old, got, ok, c.want, c.ok)
		}
	}
}

func FuzzRule(f *testing.F) {
	for _, seed := range []string{"FREQ=MONTHLY;BYDAY=TH;BYSETPOS=2;COUNT=3", "FREQ=WEEKLY;INTERVAL=2;BYDAY=SU,TH;WKST=SU;UNTIL=20280101",
		"FREQ=YEARLY;BYMONTH=4,5;BYMONTHDAY=8,-1;X-A=b", "FREQ=MONTHLY;BYDAY=2TH,-1MO", "FREQ=MONTHLY;BYDAY=10MO"} {
		f.Add(seed, int8(9))
	}
	f.Fuzz(func(t *testing.T, text string, days int8) {
		r, err := Parse(text)
		if err != nil || len(r.String()) > maxRuleBytes {
			return
		}
		if again := mustParse(t, r.String()); again.String() != r.String() {
			t.Fatalf("%q is written as %q and then as %q", text, r, again)
		}
		s := Series{Rule: r, Start: wall(t, "20270408")}
		if m, err := s.Move(s.Start, Series{Start: s.Start.AddDate(0, 0, int(days))}); err == nil {
			if _, ok := m.Date(s.Start); !ok {
				t.Fatalf("%q moved by %d days loses its start", text, days)
			}
		}
	})
}
