package davd

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"posthouse/mailstore/calendars"
	"posthouse/mesh"
)

// evasForJan is the path of one of Eva's collections for Jan.
func evasForJan(id string) string {
	return "/dav/calendars/jan@x/" + SharedID(Shared{Owner: eva.Mailbox, ID: id}) + "/"
}

func (s *server) shareWithJan(id string, canWrite bool) {
	s.Helper()
	edit := func(shares map[string]bool) { shares[jan.Mailbox.String()] = canWrite }
	if err := s.store.ChangeShares(s.Context(), eva.Mailbox, id, edit); err != nil {
		s.Fatal(err)
	}
}

// expect sends a request and stops the test unless the response has the given status.
func (s *server) expect(status int, who Principal, method, path, body string, headers ...string) (string, http.Header) {
	s.Helper()
	code, text, header := s.do(who, method, path, strings.ReplaceAll(body, "\r", ""), headers...)
	if code != status {
		s.Fatalf("%s %s by %s: status %d, want %d\n%s", method, path, who.Address, code, status, text)
	}
	return text, header
}

func elementText(body, name string) string {
	_, text, _ := strings.Cut(body, "<"+name+">")
	text, _, _ = strings.Cut(text, "</"+name+">")
	return text
}

func calendarQuery(data, filter, more string) string {
	return "<c:calendar-query" + ns + "><d:prop><d:getetag/><c:calendar-data>" + data + "</c:calendar-data></d:prop><c:filter>" +
		`<c:comp-filter name="VCALENDAR">` + filter + "</c:comp-filter></c:filter>" + more + "</c:calendar-query>"
}

func syncRequest(token string) string {
	return "<d:sync-collection" + ns + "><d:sync-token>" + token + "</d:sync-token><d:prop><d:getetag/><c:calendar-data/></d:prop>" +
		"</d:sync-collection>"
}

func dentist(class string) string {
	return strings.Replace(meeting, "SUMMARY:Planning", class+"\nSUMMARY:Dentist", 1)
}

func TestColleaguesNeitherReadNorChangePrivateItems(t *testing.T) {
	series := strings.ReplaceAll(file(t, "private-series.ics"), "\r", "")
	onePrivateDate := strings.NewReplacer("SUMMARY:Dentist\nCLASS:PRIVATE", "SUMMARY:Planning", "SUMMARY:Dentist\nEND",
		"SUMMARY:Dentist\nCLASS:PRIVATE\nEND").Replace(series)
	everywhere := strings.NewReplacer("VERSION:2.0", "VERSION:2.0\nX-WR-CALNAME:Dentist", "DTSTART:", "DTSTART;X-NOTE=Dentist:",
		"END:VEVENT", "BEGIN:VALARM\nDESCRIPTION:Dentist\nEND:VALARM\nEND:VEVENT").Replace(dentist("CLASS:PRIVATE"))
	s := newServer(t)
	for _, id := range []string{"a", "b"} {
		s.expect(201, eva, "MKCALENDAR", cal+id, "")
		s.shareWithJan(id, true)
	}
	a, b := evasForJan("a"), evasForJan("b")
	s.expect(201, jan, "PUT", b+"public.ics", strings.Replace(meeting, "UID:1", "UID:public", 1))
	for name, data := range map[string]string{
		"series with a moved date":       series,
		"series with a public date":      strings.Replace(series, "RECURRENCE-ID", "CLASS:PUBLIC\nRECURRENCE-ID", 1),
		"one private date":               onePrivateDate,
		"confidential":                   dentist("class:confidential"),
		"unknown class":                  dentist("CLASS:X-DENTIST"),
		"second class":                   dentist("CLASS:PUBLIC\nCLASS:PRIVATE"),
		"folded class":                   dentist("CL\n ASS:PRIVATE"),
		"details outside the event text": everywhere,
		"task":                           strings.NewReplacer("VEVENT", "VTODO", "DTEND", "DUE").Replace(dentist("CLASS:PRIVATE")),
	} {
		t.Run(name, func(t *testing.T) {
			s := &server{T: t, Server: s.Server, store: s.store}
			_, header := s.expect(201, eva, "PUT", cal+"a/p.ics", data)
			defer s.expect(204, eva, "DELETE", cal+"a/p.ics", "")
			stored, _ := s.expect(200, eva, "GET", cal+"a/p.ics", "")
			redacted, shown := s.expect(200, jan, "GET", a+"p.ics", "")
			multiget := "<c:calendar-multiget" + ns + "><d:prop><c:calendar-data/></d:prop>" + href(a+"p.ics") + "</c:calendar-multiget>"
			bodies := []string{redacted}
			for _, report := range []string{multiget, syncRequest(""), calendarQuery("", "", ""),
				calendarQuery(`<c:expand start="20270101T000000Z" end="20270201T000000Z"/>`, "", "")} {
				body, _ := s.expect(207, jan, "REPORT", a, report)
				bodies = append(bodies, body)
			}
			for _, body := range bodies {
				if strings.Contains(strings.ToLower(body), "dentist") || !strings.Contains(body, "SUMMARY:Busy") ||
					!strings.Contains(body, "DTSTART:20270111T1") {
					t.Errorf("want only times:\n%s", body)
				}
			}

			search := calendarQuery("", `<c:comp-filter name="`+regexp.MustCompile("VEVENT|VTODO").FindString(data)+
				`"><c:prop-filter name="SUMMARY"><c:text-match>Dent</c:text-match></c:prop-filter></c:comp-filter>`, "")
			own, _ := s.expect(207, eva, "REPORT", cal+"a/", search)
			other, _ := s.expect(207, jan, "REPORT", a, search)
			if !strings.Contains(own, "p.ics") || strings.Contains(other, "p.ics") {
				t.Errorf("a text filter must match for the owner only:\n%s\n%s", own, other)
			}
			listing, _ := s.expect(207, jan, "PROPFIND", a+"p.ics", props("d:getetag d:getcontentlength d:current-user-privilege-set"))
			if elementText(listing, "d:getcontentlength") != fmt.Sprint(len(redacted)) || strings.Contains(listing, "d:write") ||
				elementText(listing, "d:getetag") != escape(shown.Get("ETag")) || shown.Get("ETag") == header.Get("ETag") {
				t.Errorf("the properties are not those of the redacted copy:\n%s", listing)
			}

			public := regexp.MustCompile(`(?im)^(CL\n )?(CL)?ASS:.*\n`).ReplaceAllString(data, "")
			for _, request := range [][]string{
				{"PUT", a + "p.ics", redacted, "If-Match", shown.Get("ETag")},
				{"PUT", a + "p.ics", public, "If-Match", header.Get("ETag")},
				{"PUT", a + "p.ics", public, "If-Schedule-Tag-Match", header.Get("Schedule-Tag")},
				{"PUT", a + "same-uid.ics", public},
				{"PUT", b + "same-uid.ics", public},
				{"DELETE", a + "p.ics", ""},
				{"MOVE", a + "p.ics", "", "Destination", b + "p.ics"},
				{"MOVE", b + "public.ics", "", "Destination", a + "p.ics"},
			} {
				body, _ := s.expect(403, jan, request[0], request[1], request[2], request[3:]...)
				if !strings.Contains(body, PrivateCondition) || !strings.Contains(body, "Only the calendar's owner") {
					t.Errorf("%s %s gives no reason: %s", request[0], request[1], body)
				}
			}
			s.expect(405, jan, "COPY", a+"p.ics", "", "Destination", "/dav/calendars/jan@x/calendar/p.ics")
			s.expect(204, jan, "DELETE", a, "") // only ends the share
			s.shareWithJan("a", true)
			if after, _ := s.expect(200, eva, "GET", cal+"a/p.ics", ""); after != stored {
				t.Errorf("the item has changed:\n%s", after)
			}
		})
	}
}

func TestColleaguesCannotMakeItemsPrivate(t *testing.T) {
	s := newServer(t)
	s.shareWithJan("calendar", true)
	at := evasForJan("calendar") + "1.ics"
	for _, status := range []int{201, 204} {
		if body, _ := s.expect(403, jan, "PUT", at, dentist("CLASS:PRIVATE")); !strings.Contains(body, MarkPrivateCondition) {
			t.Error(body)
		}
		s.expect(status, jan, "PUT", at, dentist("CLASS:PUBLIC"))
	}
	s.expect(204, jan, "DELETE", at, "")
}

func TestColleaguesCannotTakeOverItemsOfOtherCalendars(t *testing.T) {
	s := newServer(t)
	s.expect(201, eva, "MKCALENDAR", cal+"team", "")
	s.expect(201, eva, "PUT", cal+"calendar/1.ics", meeting)
	s.shareWithJan("team", true)
	s.expect(403, jan, "PUT", evasForJan("team")+"1.ics", meeting)
	s.shareWithJan("calendar", true)
	s.expect(201, jan, "MOVE", evasForJan("calendar")+"1.ics", "", "Destination", evasForJan("team")+"1.ics")
}

func TestTheClassOfAContactHidesNothing(t *testing.T) {
	s := newServer(t)
	s.shareWithJan("contacts", true)
	at := strings.Replace(evasForJan("contacts"), "calendars", "contacts", 1) + "c1.vcf"
	s.expect(201, jan, "PUT", at, strings.Replace(contact, "FN:", "CLASS:PRIVATE\nFN:", 1))
	if body, _ := s.expect(200, jan, "GET", at, ""); !strings.Contains(body, "Petr") {
		t.Error(body)
	}
}

func TestClientsConvergeWhenAccessToPrivateItemsChanges(t *testing.T) {
	s := newServer(t)
	isMember := true // gives the view and the sync token that every writer had in earlier releases
	s.d.IsMember = func(_, _ mesh.MailboxID) bool { return isMember }
	s.shareWithJan("calendar", true)
	at := evasForJan("calendar")
	s.expect(201, jan, "PUT", at+"1.ics", dentist("CLASS:PRIVATE"))
	s.expect(201, jan, "PUT", at+"2.ics", strings.Replace(meeting, "UID:1", "UID:2", 1))
	body, _ := s.expect(207, jan, "REPORT", at, syncRequest(""))
	token := elementText(body, "d:sync-token")
	sync := func(want string) {
		t.Helper()
		listing, _ := s.expect(207, jan, "PROPFIND", at, props("s:getctag"), "Depth", "0")
		body, _ := s.expect(207, jan, "REPORT", at, syncRequest(token))
		if strings.Count(body, "<d:response>") != 1 || !strings.Contains(body, want) ||
			"data:,"+elementText(listing, "s:getctag") == token {
			t.Errorf("want a new CTag and one change with %s:\n%s\n%s", want, listing, body)
		}
		token = elementText(body, "d:sync-token")
		if body, _ := s.expect(207, jan, "REPORT", at, syncRequest(token)); strings.Contains(body, "<d:response>") {
			t.Errorf("changes are reported twice:\n%s", body)
		}
	}
	isMember = false
	sync("SUMMARY:Busy")
	redacted, _ := s.expect(200, jan, "GET", at+"1.ics", "")
	isMember = true
	sync("SUMMARY:Dentist")
	s.expect(412, jan, "PUT", at+"1.ics", redacted)
	s.expect(412, eva, "PUT", cal+"calendar/1.ics", redacted)

	isMember = false
	s.expect(204, eva, "PUT", cal+"calendar/1.ics", dentist("CLASS:PUBLIC"))
	sync("SUMMARY:Dentist")
	s.expect(412, jan, "PUT", at+"1.ics", strings.Replace(redacted, "CLASS:PRIVATE", "CLASS:PUBLIC", 1))
	s.expect(204, eva, "PUT", cal+"calendar/1.ics", dentist("CLASS:PRIVATE"))
	sync("SUMMARY:Busy")
}

func TestPrivateEventsAreProtectedThroughAnotherOffice(t *testing.T) {
	inOffices(t, func(c *offices) {
		where := c.toBoris() + "p.ics"
		c.put(anna, "calendar/p.ics", dentist("CLASS:PRIVATE"))
		if code, body := c.do(boris, "GET", where, ""); code != 200 || strings.Contains(body, "Dentist") {
			t.Errorf("GET: %d %s", code, body)
		}
		if code, body := c.do(boris, "DELETE", where, ""); code != 403 || !strings.Contains(body, PrivateCondition) {
			t.Errorf("DELETE: %d %s", code, body)
		}
		// Neither an invitation nor a cancellation with the same UID reaches the event.
		stored := c.events(anna)["p.ics"]
		c.put(boris, "calendar/1.ics", invite(strings.Replace(meeting, "UID:1", "UID:1\nORGANIZER:mailto:"+boris.Address, 1), anna.Address))
		c.got(anna.Address, "Invitation: Planning")
		c.do(boris, "DELETE", "calendar/1.ics", "")
		c.got(anna.Address, "Canceled: Planning")
		if after := c.events(anna); len(after) != 1 || after["p.ics"] != stored {
			t.Errorf("the calendar has changed: %v", after)
		}
	})
}

func TestGuestsCopiesArePrivateToo(t *testing.T) {
	isPrivate := func(c *offices, who Principal) bool {
		c.Helper()
		events := c.events(who)
		if len(events) != 1 {
			c.Fatalf("%s has %d events", who.Name, len(events))
		}
		for _, data := range events {
			if _, isRedacted := (&calendars.Object{Data: []byte(data)}).ForColleagues(); isRedacted {
				return true
			}
		}
		return false
	}
	organize := func(data string) string {
		return strings.ReplaceAll(data, "SUMMARY:", "ORGANIZER:mailto:"+anna.Address+"\nSUMMARY:")
	}
	t.Run("invited to one date of a private series", func(t *testing.T) {
		inOffices(t, func(c *offices) {
			series := organize(file(t, "private-series.ics"))
			c.put(anna, "calendar/1.ics", strings.Replace(series, "RECURRENCE-ID", "ATTENDEE:mailto:"+boris.Address+"\nRECURRENCE-ID", 1))
			c.got(boris.Address, "Invitation: Dentist")
			if !isPrivate(c, boris) {
				t.Error("the guest's copy is public")
			}
		})
	})
	t.Run("made private later", func(t *testing.T) {
		inOffices(t, func(c *offices) {
			c.put(anna, "calendar/1.ics", invite(organize(dentist("CLASS:PUBLIC")), boris.Address))
			c.got(boris.Address, "Invitation: Dentist")
			c.put(anna, "calendar/1.ics", invite(organize(dentist("CLASS:PRIVATE")), boris.Address))
			c.got(boris.Address)
			if !isPrivate(c, boris) {
				t.Error("the guest's copy is public")
			}
		})
	})
	t.Run("made private by the guest", func(t *testing.T) {
		inOffices(t, func(c *offices) {
			c.put(anna, "calendar/1.ics", invite(organize(meeting), boris.Address))
			c.got(boris.Address, "Invitation: Planning")
			c.accept(boris, "SUMMARY:", "CLASS:PRIVATE\r\nSUMMARY:")
			c.put(anna, "calendar/1.ics", invite(organize(strings.ReplaceAll(meeting, "20270111", "20270112")), boris.Address))
			c.got(boris.Address, "Updated: Planning")
			if !isPrivate(c, boris) || isPrivate(c, anna) {
				t.Error("only the guest's copy must be private")
			}
		})
	})
}
