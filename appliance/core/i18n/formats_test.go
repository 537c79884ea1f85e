package i18n

import (
	"net/http/httptest"
	"testing"
	"time"
)

func TestUserFormatsApplyToTheRequestsLanguage(t *testing.T) {
	at := time.Date(2026, 12, 28, 14, 30, 0, 0, time.UTC)
	r := httptest.NewRequest("GET", "/", nil)
	if l := FromRequest(r); l.Time(at) != "14:30" || l.WeekStart() != time.Monday {
		t.Errorf("default: %q, %s", l.Time(at), l.WeekStart())
	}
	l := FromRequest(WithUserFormats(r, Formats{Hour12: true, DaysBeforeMonday: 2}))
	if l.ShortDate(at, at) != "2:30\u00a0PM" || l.Date(at, "2 January, 15:04") != "28 December, 2:30\u00a0PM" ||
		l.WeekStart() != time.Saturday {
		t.Errorf("chosen: %q, %q, %s", l.ShortDate(at, at), l.Date(at, "2 January, 15:04"), l.WeekStart())
	}
}

func TestDateGroupsAreCalendarWeeks(t *testing.T) {
	tuesday := time.Date(2026, 12, 29, 9, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		daysAgo, daysBeforeMonday int
		want                      string
	}{
		{1, 0, "Yesterday"}, {2, 0, "Last week"}, {4, 0, "Last week"}, {8, 0, "Last week"}, {9, 0, "Earlier"},
		{2, 1, "This week"}, {3, 1, "Last week"}, {9, 1, "Last week"}, {10, 1, "Earlier"}, {3, 2, "This week"},
	} {
		l := All[0].WithFormats(Formats{DaysBeforeMonday: c.daysBeforeMonday})
		if got := l.DateGroup(tuesday.AddDate(0, 0, -c.daysAgo), tuesday); got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}
