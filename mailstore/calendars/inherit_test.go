package calendars_test

import (
	"strings"
	"testing"

	"posthouse/mailstore/calendars"
)

func TestGuestsReminderFollowsSplitSeries(t *testing.T) {
	const alarm = "BEGIN:VALARM\r\nACTION:DISPLAY\r\nDESCRIPTION:Leave\r\nTRIGGER:-PT45M\r\nEND:VALARM\r\n"
	series := strings.Replace(event("1", 10, "eva@x", "jan@x"), "DURATION", "RRULE:FREQ=WEEKLY;COUNT=5\r\nDURATION", 1)
	first := strings.Replace(series, "COUNT=5", "UNTIL=20270118T100000Z\r\nRELATED-TO;RELTYPE=NEXT:2", 1)
	rest := strings.NewReplacer("UID:1", "UID:2\r\nRELATED-TO;RELTYPE=FIRST:1", "20270111T10", "20270125T11", "COUNT=5", "COUNT=3").
		Replace(series)
	w := newOffice(t)
	w.must(w.write("eva@x", "1.ics", series))
	w.post()
	var name string
	if err := w.s.Objects(people["jan@x"], "calendar", func(o *calendars.Object) bool { name = o.Name; return false }); err != nil {
		t.Fatal(err)
	}
	w.must(w.write("jan@x", name, strings.Replace(w.data("jan@x")[0], "END:VEVENT", alarm+"END:VEVENT", 1)))
	w.accept("jan@x", "1")
	w.post()
	w.must(w.write("eva@x", "1.ics", first))
	w.later++
	w.must(w.write("eva@x", "2.ics", rest))
	w.post()
	if parts := w.data("jan@x"); len(parts) != 2 || !strings.Contains(parts[0], alarm) || !strings.Contains(parts[1], alarm) {
		t.Errorf("the guest has %s", parts)
	}
	if parts := strings.Join(w.data("eva@x"), ""); strings.Contains(parts, "VALARM") {
		t.Errorf("the organizer has %s", parts)
	}
}
