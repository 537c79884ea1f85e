package scenario

import (
	"maps"
	"strings"
	"testing"

	"posthouse/appliance/core/config"
	"posthouse/simtest"
)

func TestCompanyProblems(t *testing.T) {
	const praha = "[[office]]\nname = \"praha\"\n"
	for add, want := range map[string]string{
		praha + "users = 10001":                                   "x:16: office.users: expected 1 to 10,000 users",
		praha + "rooms = -1":                                      "x:16: office.rooms: expected 0 to 100 rooms",
		praha + "users = 2\n[[event]]\njoin = \"praha\"":          "praha joins later, so it has one user",
		praha + "branch_only = true\n[[event]]\nlead = \"praha\"": "event.lead: praha is branch-only",
		praha + "branch_only = true\ngateway = true":              "x:17: office.gateway: cannot be combined with branch_only",
		"[[group]]\nname = \"hq\"":                                `"hq" is already the name of a group or an office`,
		"[[group]]\nname = \"sales\"\nmembers = 3":                "x:16: group.members: expected 1 to 2 members",
		"[[group]]\nname = \"sales\"\noffices = \"brno\"":         `"brno": unknown office`,
		"[[group]]\nname = \"sales\"\nper_hour = nan":             "group.per_hour: expected 0 to 100,000 per hour",
		"[calendar]\nbookings_per_hour = 1":                       `requires an office with "rooms"`,
		"[[event]]\nsurvey = \"hq\"":                              `event.survey: "hq": expected "all"`,
	} {
		_, list := Parse(good + add)
		if got := (&config.Problems{File: "x", List: list}).Error(); !strings.Contains(got, want) {
			t.Errorf("got %q, want it to contain %q", got, want)
		}
	}
}

func TestLoadFollowsTheUsers(t *testing.T) {
	s, problems := Parse(`title = "Load"
length = "10h"
office = [{ name = "hq", users = 90, rooms = 2 }, { name = "plzen", users = 9 }, { name = "shop", branch_only = true }]
mail = { per_hour = 500, inside = "100 %", sizes = "5 kB" }
group = [{ name = "everybody", per_hour = 10 }, { name = "sales", members = 11, offices = ["hq", "plzen"] }]
calendar = { free_busy_per_hour = 20, bookings_per_hour = 30 }
`)
	if len(problems) > 0 {
		t.Fatal(problems)
	}
	p := s.Plan(1, false)
	for i, want := range []map[string]int{{"hq": 90, "plzen": 9, "shop": 1}, {"hq": 10, "plzen": 1}} {
		if got := p.Groups[i].Members; !maps.Equal(got, want) {
			t.Errorf("group %d has the members %v, want %v", i, got, want)
		}
	}
	counts := map[string]float64{}
	for _, e := range p.Events {
		switch e.Do {
		case simtest.EvMail:
			counts["mail to "+e.B[0]] += float64(e.N)
			for _, size := range e.Size {
				counts["kB"] += float64(size) / 1000
			}
		case simtest.EvFreeBusy, simtest.EvBook:
			counts[string(e.Do)]++
		}
	}
	for what, want := range map[string]float64{"mail to hq": 4500, "mail to plzen": 450, "mail to everybody": 100, "mail to sales": 0,
		"free-busy": 200, "book": 300, "kB": 5100 * 5} {
		if got := counts[what]; got < 0.75*want || got > 1.25*want {
			t.Errorf("%s: %.0f, want about %.0f", what, got, want)
		}
	}
}
