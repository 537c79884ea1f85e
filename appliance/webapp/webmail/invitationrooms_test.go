package webmail

import (
	"net/http/httptest"
	"testing"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/portal"
	"posthouse/freebusy"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/access"
)

func TestCardNamesDatesWithoutARoomAndAnotherTimeZone(t *testing.T) {
	cet := time.FixedZone("CET", 3600)
	room := schedule.Guest{Name: "Big room", Room: true, Answer: "ACCEPTED",
		Except: []time.Time{at(7, 14, 0), at(14, 14, 0), at(21, 14, 0), at(28, 14, 0)}}
	m := schedule.Meeting{Method: "REQUEST", Interval: freebusy.Interval{Start: at(4, 14, 0), End: at(4, 15, 0)},
		Zones: []*time.Location{cet}, Guests: []schedule.Guest{room}}
	s, err := newWithFakes(fakes{Meeting: func(portal.User, []byte) (*schedule.Meeting, error) { return &m, nil },
		Colleague: func(string) (name, office string, ok bool) { return }})
	if err != nil {
		t.Fatal(err)
	}
	mail := access.Message{Body: &access.Part{Type: "text/calendar", Number: "1"}}
	for zone, want := range map[*time.Location]string{
		cet: "Monday, 4 January, 15:00 – 16:00", time.UTC: "Monday, 4 January, 14:00 – 15:00 (UTC)",
	} {
		v := &request{Request: httptest.NewRequest("GET", "/webmail", nil), Mail: calendarMailbox{m: mail}, Lang: i18n.All[0],
			Now: at(4, 9, 0).In(zone)}
		card := s.invitation(v, &mail, &message{})
		if card.When != want || card.Rooms != "Big room: booked, except on 7 January, 14 January, 21 January, 1 more" {
			t.Errorf("in %s: %q, %q", zone, card.When, card.Rooms)
		}
	}
}
