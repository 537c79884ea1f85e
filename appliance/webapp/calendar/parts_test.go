package calendar

import (
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
)

// A weekly meeting at ten is at noon from the third date on. What is said of all dates then holds
// for both parts.
func TestAllDatesAreThoseOfEachPartOfASeries(t *testing.T) {
	weeks := []string{Path, Path + "?day=2027-01-19", Path + "?day=2027-01-26", Path + "?day=2027-02-02"}
	const eight, ten, noon = "08:00 – 09:00 A", "10:00 – 11:00 A", "12:00 – 13:00 A"
	titled := func(b string, scope string) url.Values { return url.Values{"title": {b}, "scope": {scope}} }
	const tenB, noonB = "10:00 – 11:00 B", "12:00 – 13:00 B"
	for name, x := range map[string]struct {
		week int // where the event is opened
		with url.Values
		want [4]string
	}{
		"another title":          {0, titled("B", "all"), [4]string{tenB, tenB, noonB, noonB}},
		"by a later date":        {3, titled("B", "all"), [4]string{tenB, tenB, noonB, noonB}},
		"from the second one on": {1, titled("B", "later"), [4]string{ten, tenB, noonB, noonB}},
		"from the fourth one on": {3, titled("B", "later"), [4]string{ten, ten, noon, noonB}},
		"one date stays one":     {2, titled("B", "one"), [4]string{ten, ten, noonB, noon}},
		"another time reaches the part that has its own": {0, url.Values{"from": {"08:00"}, "to": {"09:00"}, "scope": {"all"}},
			[4]string{eight, eight, eight, eight}},
		"all are deleted":                {3, url.Values{"do": {"delete"}, "scope": {"all"}}, [4]string{}},
		"deleted from the second one on": {1, url.Values{"do": {"delete"}, "scope": {"later"}}, [4]string{ten}},
		"it ends in the second part":     {0, url.Values{"ends": {"2027-01-26"}, "scope": {"all"}}, [4]string{ten, ten, noon}},
		"it ends in the first part":      {0, url.Values{"ends": {"2027-01-12"}, "scope": {"all"}}, [4]string{ten}},
		"it does not repeat any more":    {0, url.Values{"repeats": {""}, "scope": {"all"}}, [4]string{ten}},
		"it is every two weeks":          {0, url.Values{"repeats": {"twoweeks"}, "scope": {"all"}}, [4]string{ten, "", noon}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o := newOffice(t)
				o.write("A", url.Values{"repeats": {"week"}, "ends": {"2027-02-02"}})
				o.change(weeks[2], ten, url.Values{"from": {"12:00"}, "to": {"13:00"}, "scope": {"later"}})
				before := []string{ten, ten, noon, noon}
				to := o.change(weeks[x.week], before[x.week], x.with)
				check := func(want []string) {
					t.Helper()
					for i, week := range weeks {
						o.wants(week, strings.FieldsFunc(want[i], func(r rune) bool { return r == '|' })...)
					}
					o.wants(Path + "?day=2027-02-09")
				}
				check(x.want[:])
				if t.Failed() {
					t.Logf("%s", strings.Join(o.stored(), "\n"))
				}
				u, _ := url.Parse(to)
				o.post(Path+"/undo", url.Values{"did": u.Query()["did"]})
				check(before)
			})
		})
	}
}

func TestTimeEnteredOnAMovedDateIsThatOfTheFollowing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		o.write("A", url.Values{"repeats": {"week"}, "ends": {"2027-01-26"}})
		second := Path + "?day=2027-01-19"
		o.change(second, "10:00 – 11:00 A", url.Values{"from": {"16:00"}, "to": {"17:00"}, "scope": {"one"}})
		o.change(second, "16:00 – 17:00 A", url.Values{"from": {"17:00"}, "to": {"18:00"}, "scope": {"later"}})

		o.wants(Path, "10:00 – 11:00 A")
		o.wants(second, "17:00 – 18:00 A")
		o.wants(Path+"?day=2027-01-26", "17:00 – 18:00 A")
	})
}

func TestPageNamesThePartThatAnEditDidNotReach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		o.write("A", url.Values{"repeats": {"week"}, "ends": {"2027-02-06"}})
		o.change(Path+"?day=2027-01-26", "10:00 – 11:00 A", url.Values{"day": {"2027-01-28"}, "scope": {"later"}})
		to := o.change(Path, "10:00 – 11:00 A", url.Values{"day": {"2027-01-13"}, "from": {"12:00"}, "to": {"13:00"}, "scope": {"all"}})

		const want = "Saved for a part of the series. The events from Thu 28 Jan 2027 to Thu 4 Feb 2027 keep their own day or recurrence."
		if _, notice, _ := strings.Cut(o.get(to), `action="/calendar/undo"`); !strings.Contains(notice, want) {
			t.Errorf("the page says %.500s", notice)
		}
		o.wants(Path+"?view=day&day=2027-01-20", "12:00 – 13:00 A")
		o.wants(Path+"?view=day&day=2027-01-28", "12:00 – 13:00 A")
	})
}

// Who is added to all dates is invited to those after the change too.
func TestAGuestOfAllDatesIsInvitedToEachPart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		o.write("A", url.Values{"repeats": {"week"}, "ends": {"2027-02-02"}, "guest": {"jan"}})
		o.change(Path+"?day=2027-01-26", "10:00 – 11:00 A", url.Values{"from": {"12:00"}, "to": {"13:00"}, "scope": {"later"}})
		o.change(Path, "10:00 – 11:00 A", url.Values{"guest": {"clara@example.net"}, "scope": {"all"}})
		all := o.stored()
		missed := func(s string) bool { return !strings.Contains(s, "clara@") || !strings.Contains(s, "jan@x") }
		if len(all) != 2 || slices.ContainsFunc(all, missed) {
			t.Errorf("%s", strings.Join(all, "\n"))
		}
	})
}

func TestOnlyPeopleAreCountedAsGuests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		o.write("Meeting", url.Values{"guest": {"jan", "pat@example.net", "big@x"}})
		o.write("Room", url.Values{"guest": {"big@x"}})
		if page := o.get(Path); strings.Count(page, "0 of 2 accepted") == 0 || strings.Contains(page, "of 3") ||
			strings.Contains(page, "0 of 1") {
			t.Error(page)
		}
	})
}

func TestInvitationOfAnotherOrganizerIsNoPartOfASeries(t *testing.T) {
	const weekly = "DTSTART:20270504T080000Z\nRRULE:FREQ=WEEKLY\nATTENDEE;PARTSTAT=NEEDS-ACTION:mailto:eva@x\n"
	for _, action := range []string{"no", "delete"} {
		o := newOffice(t)
		o.putObject("real.ics", calendarOf("real", weekly+"ORGANIZER:mailto:pat@example.net"))
		o.putObject("other.ics", calendarOf("other", weekly+"ORGANIZER:mailto:sam@example.org\nRELATED-TO;RELTYPE=FIRST:real"))

		f := form(o.get(eventURL("other.ics", "")))
		f.Set("do", action)
		f.Set("scope", "all")
		o.post(Path+"/event", f)

		isUnanswered := func(data string) bool {
			return strings.Contains(data, "UID:real") && strings.Contains(data, "NEEDS-ACTION")
		}
		if !slices.ContainsFunc(o.stored(), isUnanswered) {
			t.Errorf("%q has reached the other organizer's meeting: %s", action, o.stored())
		}
	}
}
