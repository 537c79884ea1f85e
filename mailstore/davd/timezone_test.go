package davd

import (
	"strings"
	"testing"
)

func timeZoneData(id, offset string) string {
	return "\n  " + escape("BEGIN:VCALENDAR\nVERSION:2.0\nBEGIN:VTIMEZONE\nTZID:"+id+"\nBEGIN:STANDARD\nDTSTART:19700101T000000\n"+
		"TZOFFSETFROM:"+offset+"\nTZOFFSETTO:"+offset+"\nEND:STANDARD\nEND:VTIMEZONE\nEND:VCALENDAR\n")
}

func TestDatesAndFloatingTimesAreReadInTheCalendarsZone(t *testing.T) {
	s := newServer(t)
	setZone := func(root, data string) string {
		return "<" + root + ns + "><d:set><d:prop><c:calendar-timezone>" + data + "</c:calendar-timezone></d:prop></d:set></" + root + ">"
	}
	const at = cal + "trip/"
	s.expect(201, eva, "MKCALENDAR", at, setZone("c:mkcalendar", timeZoneData("America/New_York", "-0500")))
	s.expect(201, eva, "PUT", at+"day.ics", strings.NewReplacer(":20270111T100000Z", ";VALUE=DATE:20270111", ":20270111T110000Z",
		";VALUE=DATE:20270112").Replace(meeting))
	s.expect(201, eva, "PUT", at+"floating.ics", strings.NewReplacer("UID:1", "UID:2\nRRULE:FREQ=DAILY;COUNT=2",
		"20270111T100000Z", "20270120T100000", "20270111T110000Z", "20270120T110000").Replace(meeting))

	tokyo := "<c:timezone>" + timeZoneData("Asia/Tokyo", "+0900") + "</c:timezone>"
	for _, x := range []struct{ start, end, zone, want string }{
		{"20270112T020000Z", "20270112T040000Z", "", "day.ics"}, // 21:00 to 23:00 on that day
		{"20270111T020000Z", "20270111T040000Z", "", ""},
		{"20270120T150000Z", "20270120T160000Z", "", "floating.ics"},
		{"20270120T100000Z", "20270120T110000Z", "", ""},
		{"20270110T160000Z", "20270110T170000Z", tokyo, "day.ics"},
		{"20270112T020000Z", "20270112T040000Z", tokyo, ""},
	} {
		filter := `<c:comp-filter name="VEVENT"><c:time-range start="` + x.start + `" end="` + x.end + `"/></c:comp-filter>`
		body, _ := s.expect(207, eva, "REPORT", at, calendarQuery("", filter, x.zone))
		if got := strings.TrimPrefix(elementText(body, "d:href"), at); got != x.want {
			t.Errorf("%s to %s, own zone %t: found %q, want %q", x.start, x.end, x.zone != "", got, x.want)
		}
	}
	s.expect(403, eva, "REPORT", at, calendarQuery("", "", "<c:timezone>Tokyo</c:timezone>"))

	const expand = `<c:expand start="20270121T150000Z" end="20270121T160000Z"/>`
	for _, report := range []string{calendarQuery(expand, "", ""), "<c:calendar-multiget" + ns + "><d:prop><c:calendar-data>" + expand +
		"</c:calendar-data></d:prop>" + href(at+"floating.ics") + "</c:calendar-multiget>"} {
		body, _ := s.expect(207, eva, "REPORT", at, report)
		for _, want := range []string{"DTSTART:20270121T150000Z", "DTEND:20270121T160000Z", "RECURRENCE-ID:20270121T150000Z"} {
			if !strings.Contains(body, want) {
				t.Errorf("the expansion lacks %s:\n%s", want, body)
			}
		}
	}

	wantBusy := func(periods ...string) {
		t.Helper()
		body, _ := s.expect(200, eva, "REPORT", at,
			"<c:free-busy-query"+ns+`><c:time-range start="20270110T000000Z" end="20270125T000000Z"/></c:free-busy-query>`)
		for _, want := range periods {
			if !strings.Contains(body, want) {
				t.Errorf("not busy at %s:\n%s", want, body)
			}
		}
	}
	wantBusy("20270111T050000Z/20270112T050000Z", "20270120T150000Z/20270120T160000Z")
	s.expect(207, eva, "PROPPATCH", at, setZone("d:propertyupdate", timeZoneData("Ship's time & date", "+0300")))
	wantBusy("20270110T210000Z/20270111T210000Z", "20270120T070000Z/20270120T080000Z")
	s.expect(207, eva, "PROPPATCH", at, setZone("d:propertyupdate", "invalid"))
	wantBusy("20270111T000000Z/20270112T000000Z") // the owner's zone
}
