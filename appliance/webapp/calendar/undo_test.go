package calendar

import (
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/freebusy"
)

func TestUndoOfASplitCancelsNothingAndKeepsRefusals(t *testing.T) {
	newPlace := url.Values{"place": {"Roof"}}
	newTime := url.Values{"from": {"15:00"}, "to": {"16:00"}}
	for name, x := range map[string]struct {
		edit    url.Values
		refusal scope // from the fourth date, between the split and Undo
		want    string
	}{
		"one date":       {newPlace, one, "AAADD"},
		"the whole part": {newPlace, all, "AADDD"},
		"another time":   {newTime, one, "AAAAD"}, // the guest has accepted the time that returns
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newTestCompany(t, time.UTC, time.UTC)
				datesOf := func(address string) []calendarDate {
					dates := c.expand(address, c.files(address), freebusy.Interval{Start: now, End: now.AddDate(1, 0, 0)})
					slices.SortFunc(dates, func(a, b calendarDate) int { return a.Start.Compare(b.Start) })
					return dates
				}
				press := func(address string, date int, which scope, button string, typed url.Values) string {
					fields := url.Values{"scope": {string(which)}, "do": {button}}
					maps.Copy(fields, typed)
					next, err := c.submit(address, datesOf(address)[date].query, fields)
					c.must(err)
					return next
				}
				_, err := c.submit(organizerAddress, nil, url.Values{
					"title":      {"Planning"},
					"day":        {"2027-03-01"},
					"from":       {"10:00"},
					"to":         {"11:00"},
					"repeats":    {"week"},
					"ends":       {"2027-03-29"},
					"guest":      {nearGuest, roomAddress},
					"do":         {"save"},
					"repeat-end": {"date"},
				})
				c.must(err)
				press(nearGuest, 0, all, "yes", nil)
				press(nearGuest, 4, one, "no", nil)

				c.inbox = nil
				next, err := url.Parse(press(organizerAddress, 2, later, "save", x.edit))
				c.must(err)
				if x.refusal == one {
					press(nearGuest, 3, one, "no", nil)
				} else { // from its message, because "All events" would reach both parts
					i := slices.IndexFunc(c.inbox, func(m meetingMail) bool {
						return m.to == nearGuest && strings.Contains(string(m.data), "LOCATION:Roof")
					})
					_, err = c.store.Reply(t.Context(), c.people[nearGuest].Mailbox, c.inbox[i].data, declinedAnswer, "")
					c.must(err)
					c.deliverMail()
				}
				c.inbox = nil
				c.browse(organizerAddress, http.MethodPost, Path+"/undo", url.Values{"did": next.Query()["did"], "back": {Path}})
				c.deliverMail()

				for _, address := range []string{organizerAddress, nearGuest} {
					guest, room := "", ""
					for _, date := range datesOf(address) {
						guest += date.answerOf(nearGuest)[:1]
						room += date.answerOf(roomAddress)[:1]
					}
					if guest != x.want || room != "AAAAA" {
						t.Errorf("%s has the guest's responses as %s and the room's as %s, want %s", address, guest, room, x.want)
					}
				}
				var subjects []string
				for _, m := range c.inbox {
					if m.to == nearGuest {
						subjects = append(subjects, m.subject)
					}
				}
				if len(subjects) != 1 || !strings.HasPrefix(subjects[0], "Updated") {
					t.Errorf("the guest gets %q", subjects)
				}
			})
		})
	}
}
