package scheduling

import (
	"fmt"
	"log/slog"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/users/portal"
	"posthouse/freebusy"
)

var monday = time.Date(2027, 3, 1, 0, 0, 0, 0, time.UTC)

// company has three people and a room; anna is busy from nine to eleven.
func company(t *testing.T) *Planner {
	t.Helper()
	p, err := New(Deps{
		Invitees: func() []Invitee {
			return []Invitee{{Address: "anna@x", Name: "Anna Králová"}, {Address: "big@x", Name: "Big room", IsRoom: true, Capacity: 8},
				{Address: "ida@x", Name: "Ida <b>Malá"}, {Address: "ivan@x", Name: "Ivan Malý"}, {Address: "me@x", Name: "Me"}}
		},
		Availability: func(address string, within freebusy.Interval) Availability {
			x := Availability{Until: within.End}
			if address == "anna@x" {
				x.Busy = []freebusy.Busy{{Interval: freebusy.Interval{Start: monday.Add(9 * time.Hour), End: monday.Add(11 * time.Hour)}}}
			}
			return x
		},
		UnreachableHome: func(portal.User) string { return "" },
		TimeZone:        func() *time.Location { return time.UTC }, Now: func() time.Time { return monday.Add(7 * time.Hour) },
		Log: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestPeopleAreChosenByAPartOfTheirName(t *testing.T) {
	p := company(t)
	find := func(form url.Values) string {
		t.Helper()
		w := httptest.NewRecorder()
		p.ServeFindTime(w, httptest.NewRequest("GET", "/plan?"+form.Encode(), nil), portal.User{Address: "me@x", Name: "Me"})
		if w.Code != 200 {
			t.Fatalf("%v: %d", form, w.Code)
		}
		return w.Body.String()
	}
	const anna, ida = `name="who" value="anna@x"`, `name="who" value="ida@x"`
	for _, tc := range []struct {
		name       string
		form       url.Values
		has, lacks []string
	}{
		{"by a part, without accents", url.Values{"add": {"kralova"}, "minutes": {"60"}, "seats": {"4"}},
			[]string{anna, "08:00 – 09:00", "11:00 – 12:00", `<rect x="60" width="120"`, "Big room (8)"}, []string{"10:00 – 11:00"}},
		{"several at once", url.Values{"add": {"anna@x, Ida"}, "minutes": {"60"}}, []string{anna, ida, "Ida &lt;b&gt;Malá"}, []string{"<b>Mal"}},
		{"a name of two", url.Values{"add": {"mal"}, "minutes": {"60"}}, []string{"More than one colleague matches “mal”."}, []string{ida}},
		{"nobody's name", url.Values{"add": {"<i>"}, "minutes": {"60"}}, []string{"No colleague matches “&lt;i&gt;”."}, []string{`name="who"`}},
		{"the form of an event gets the time", url.Values{"who": {"ida@x"}, "minutes": {"90"}, "x": {"y"}},
			[]string{`action="/calendar/event"`, `name="guest" value="ida@x"`, `name="from" value="08:00"`,
				`name="to" value="09:30"`, "&amp;from=2027-03-01&amp;"}, []string{`name="x"`}},
		{"later times", url.Values{"who": {"ida@x"}, "minutes": {"90"}, "after": {fmt.Sprint(monday.Add(32 * time.Hour).Unix())}},
			[]string{"Tuesday, 2 March</strong> 08:00 – 09:30"}, []string{"Monday, 1 March</strong>"}},
		{"one goes", url.Values{"who": {"anna@x", "ida@x"}, "without": {"anna@x"}, "minutes": {"60"}}, []string{ida}, []string{anna}},
	} {
		page := find(tc.form)
		for _, part := range tc.has {
			if !strings.Contains(page, part) {
				t.Errorf("%s: %q is missing in\n%s", tc.name, part, page)
			}
		}
		for _, part := range tc.lacks {
			if strings.Contains(page, part) {
				t.Errorf("%s: %q is there", tc.name, part)
			}
		}
	}
}

func TestSearchPeriodBeginsAtTheEarliestDate(t *testing.T) {
	start := monday.AddDate(0, 0, 77)
	for _, query := range []string{"from=" + start.Format(time.DateOnly), fmt.Sprint("after=", start.Unix())} {
		w := httptest.NewRecorder()
		company(t).ServeFindTime(w, httptest.NewRequest("GET", "/plan?who=ida@x&minutes=60&"+query, nil), portal.User{Address: "me@x"})
		if !strings.Contains(w.Body.String(), "Monday, 17 May</strong> 08:00 – 09:00") {
			t.Errorf("%s: the first day is not suggested:\n%s", query, w.Body)
		}
	}
}
