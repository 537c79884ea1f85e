package davd

import (
	"fmt"
	"strings"
	"testing"
)

func TestRefusalsNameTheLimit(t *testing.T) {
	s := newServer(t)
	s.d.All = func() (users []Principal) {
		for i := range maxFound + 1 {
			users = append(users, Principal{Address: fmt.Sprintf("user%d@x", i), Type: "INDIVIDUAL"})
		}
		return users
	}
	var properties strings.Builder
	for i := range 201 {
		fmt.Fprintf(&properties, "<i:p%d>x</i:p%d>", i, i)
	}
	freeBusy := func(attendees int) string {
		return "BEGIN:VCALENDAR\nBEGIN:VFREEBUSY\nUID:f\nORGANIZER:mailto:eva@x\n" + strings.Repeat("ATTENDEE:mailto:jan@x\n", attendees) +
			"DTSTART:20270111T000000Z\nDTEND:20270112T000000Z\nEND:VFREEBUSY\nEND:VCALENDAR\n"
	}
	for _, tc := range []struct {
		method, path, body string
		code               int
		want               string
	}{
		{"PUT", cal + "calendar/1.ics", strings.Repeat("x", MaxObject+1), 403, "at most 1048576 bytes"},
		{"PUT", cal + "calendar/1.ics", "BEGIN:VCALENDAR\n" + strings.Repeat("X:y\n", 50_001), 403, "the limit is 50000"},
		{"PROPFIND", cal, "<d:propfind" + ns + "/>" + strings.Repeat(" ", maxXML), 400, "limit of 4194304 bytes"},
		{"REPORT", cal, "<a>" + strings.Repeat("<b/>", maxElements), 400, "limit of 100000 XML elements"},
		{"MKCALENDAR", cal + "new", strings.Repeat("<a>", maxDepth+1), 400, "limit of 32 levels"},
		{"PROPPATCH", cal + "calendar/", "<d:propertyupdate" + ns + "><d:set><d:prop>" + properties.String() +
			"</d:prop></d:set></d:propertyupdate>", 507, "at most 200 properties"},
		{"POST", cal + "outbox/", freeBusy(maxAsked + 1), 200, "The limit is 500 attendees"},
		{"POST", cal + "outbox/", freeBusy(50_000), 403, "limit of 1048576 bytes"},
		{"REPORT", cal, "<d:principal-property-search" + ns + "><d:property-search><d:match>user</d:match></d:property-search>" +
			"<d:prop><d:displayname/></d:prop></d:principal-property-search>", 207, "Only the first 100 matches"},
	} {
		if code, body, _ := s.do(eva, tc.method, tc.path, tc.body); code != tc.code || !strings.Contains(body, tc.want) {
			t.Errorf("%s: got %d %.400s, want %d %q", tc.method, code, body, tc.code, tc.want)
		}
	}
}

func TestNameThatIsNotUTF8IsRefused(t *testing.T) {
	s := newServer(t)
	s.expect(403, eva, "PUT", cal+"calendar/caf%E9.ics", meeting)
	s.expect(403, eva, "PUT", book+"contacts/caf%E9.vcf", contact)
	s.expect(403, eva, "MKCALENDAR", cal+"caf%E9/", "")
	s.expect(201, eva, "PUT", cal+"calendar/caf%C3%A9.ics", meeting)
}
