package webmail

import (
	"bytes"
	"net/http/httptest"
	"strings"
	"testing"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/portal"
	"posthouse/freebusy"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/access"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
)

var receivedFromOutside = []access.Field{{Name: "Received", Value: "from a.example.net by mail.company.test with ESMTP; today"}}

func TestOnlyAnOfficeWritesCopiesOfInvitations(t *testing.T) {
	owner := mesh.MailboxID{7}
	m := &access.Message{Body: &access.Part{Parts: []access.Part{
		{Type: calendars.CopyType, Params: []mime.Param{{Name: calendars.CopyOwnerParam, Value: owner.String()}}}}}}
	if part, got := findCopy(m); part == nil || got != owner {
		t.Errorf("the copy is for %s", got)
	}
	m.Header = receivedFromOutside
	if part, _ := findCopy(m); part != nil {
		t.Error("an external message counts as a copy")
	}
}

func TestCardNamesSenderRoomsAndOptionalGuests(t *testing.T) {
	meeting := schedule.Meeting{Method: "REQUEST", Interval: freebusy.Interval{Start: at(12, 13, 0), End: at(12, 14, 0)},
		Organiser: schedule.Guest{Name: "Boris", Address: "boris@example.net"},
		Guests:    []schedule.Guest{{Name: "Big room", Room: true, Answer: "ACCEPTED"}, {Name: "Ida", IsOptional: true, Answer: "ACCEPTED"}}}
	s, err := newWithFakes(fakes{Meeting: func(portal.User, []byte) (*schedule.Meeting, error) { return &meeting, nil },
		Colleague: func(address string) (name, office string, ok bool) {
			if ok = address == "anna@company.test"; ok {
				name = "Anna"
			}
			return name, "", ok
		}})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		sentBy string
		header []access.Field
		want   string
	}{
		{"anna@company.test", nil, "Sent by Anna on behalf of Boris (boris@example.net)."},
		{"pa@example.net", receivedFromOutside, "Sent by pa@example.net on behalf of Boris (boris@example.net)."},
		{"anna@company.test", receivedFromOutside, ""},
	} {
		meeting.SentBy = c.sentBy
		m := access.Message{Body: &access.Part{Type: "text/calendar", Number: "1"}}
		m.Header = c.header
		v := &request{Request: httptest.NewRequest("GET", "/webmail", nil), Mail: calendarMailbox{m: m}, Now: at(4, 9, 0),
			Lang: i18n.All[0].WithFormats(i18n.Formats{Hour12: true})}
		var page bytes.Buffer
		if err := s.pages.Execute(&page, v.Lang, "invitation", s.invitation(v, &m, &message{})); err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{c.want, ">Big room: booked<", ">Ida (optional): yes<", "1:00\u00a0PM – 2:00\u00a0PM"} {
			if !strings.Contains(page.String(), want) || c.want == "" && strings.Contains(page.String(), "Sent by") {
				t.Errorf("sent by %s: want %q in %s", c.sentBy, want, &page)
			}
		}
	}
}
