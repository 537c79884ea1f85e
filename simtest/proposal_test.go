package simtest

import (
	"fmt"
	"html"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
)

var formField = regexp.MustCompile(`<input type="hidden" name="([^"]+)" value="([^"]*)"`)

// eventForm returns the hidden fields of the page's form for /calendar/event.
func (u *webmailUser) eventForm(page string) url.Values {
	u.t.Helper()
	_, form, _ := strings.Cut(page, `action="/calendar/event"`)
	form, _, _ = strings.Cut(form, "</form>")
	fields := url.Values{}
	for _, match := range formField.FindAllStringSubmatch(form, -1) {
		fields.Set(match[1], html.UnescapeString(match[2]))
	}
	return fields
}

// The samples follow [MS-OXCICAL] for Outlook. Google publishes no format, so its sample has the properties that other
// projects report. Neither was produced by the real program. DAY is the meeting's date.
var foreignProposals = map[string]string{
	"outlook": `PRODID:Microsoft Exchange Server 2010
BEGIN:VTIMEZONE
TZID:Tokyo Standard Time
BEGIN:STANDARD
DTSTART:16010101T000000
TZOFFSETFROM:+0900
TZOFFSETTO:+0900
END:STANDARD
END:VTIMEZONE
BEGIN:VEVENT
ATTENDEE;PARTSTAT=TENTATIVE;CN=Jitka:MAILTO:jitka@kolb.example
COMMENT;LANGUAGE=en-US:After lunch\, please\n
SUMMARY;LANGUAGE=en-US:New Time Proposed: outlook
DTSTART;TZID=Tokyo Standard Time:DAYT220000
DTEND;TZID=Tokyo Standard Time:DAYT230000
X-MS-OLK-ORIGINALSTART;TZID=Tokyo Standard Time:DAYT180000
X-MS-OLK-ORIGINALEND;TZID=Tokyo Standard Time:DAYT190000
X-MICROSOFT-CDO-ALLDAYEVENT:FALSE`,
	"google": `PRODID:-//Google Inc//Google Calendar 70.9054//EN
BEGIN:VEVENT
ORGANIZER:mailto:hq@` + Domain + `
ATTENDEE;CUTYPE=INDIVIDUAL;PARTSTAT=TENTATIVE;X-NUM-GUESTS=0;X-RESPONSE-COMMENT="After lunch, please":mailto:jitka@kolb.example
SUMMARY:google
LOCATION:A place that the guest cannot change
DTSTART:DAYT130000Z
DTEND:DAYT140000Z`,
}

func TestProposedTimes(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		w.Office("hq").enableWeb()
		w.Office("plzen").enableWeb()
		w.Until("the mesh is whole", time.Minute, w.isHealthy)
		s := newHallStory(t, w, "praha")
		organizer := s.hq.openWebmail(t, "hq")
		guest := s.plzen.openWebmail(t, "plzen")
		organizer.session.cookies = append(organizer.session.cookies, &http.Cookie{Name: "posthouse-zone", Value: "America%2FNew_York"})
		guest.session.cookies = append(guest.session.cookies, &http.Cookie{Name: "posthouse-zone", Value: "UTC"})
		at := func(day, hour int) time.Time {
			return s.day(day).UTC().Truncate(24 * time.Hour).Add(time.Duration(hour) * time.Hour)
		}
		awaitStarts := func(o *Office, uid string, want ...time.Time) {
			t.Helper()
			w.Until(fmt.Sprint(uid, " at ", o.Name, " starts at ", want), time.Minute, func() bool {
				object, err := ical.Parse(o.event(uid).Data)
				s.must(err)
				all, err := object.Occurrences(at(-1, 0), at(30, 0), time.UTC)
				s.must(err)
				return slices.EqualFunc(all, want, func(x ical.Occurrence, start time.Time) bool { return x.Start.Equal(start) })
			})
		}
		openProposal := func(uid string, texts ...string) string {
			t.Helper()
			time.Sleep(10 * time.Second)
			return organizer.expect("/webmail?open="+organizer.firstResult("subject:proposed "+uid), texts...)
		}
		propose := func(uid string, start time.Time) url.Values {
			t.Helper()
			time.Sleep(10 * time.Second)
			card := guest.expect("/webmail?open=" + guest.firstResult("subject:Invitation "+uid))
			form := guest.eventForm(guest.expect(guest.capture(card, `"(/calendar/event[^"]*propose)"`), "Send proposal"))
			maps.Copy(form, url.Values{"do": {"propose"}, "day": {start.Format(time.DateOnly)}, "from": {start.Format("15:04")},
				"to": {start.Add(time.Hour).Format("15:04")}, "comment": {"<b>Later"}})
			guest.expect(guest.submit("/calendar/event", form).location.RequestURI(), "Proposal sent.", "!Undo")
			return organizer.eventForm(openProposal(uid, "Accept new time", "&lt;b&gt;Later"))
		}

		// One click moves the meeting for the guest and the room, and an older page cannot move it again.
		s.hq.books("single", hall, at(0, 9), plzenUser)
		outdated := propose("single", at(0, 11))
		acceptance := propose("single", at(1, 14))
		awaitStarts(s.hq, "single", at(0, 9))
		organizer.submit("/calendar/event", acceptance)
		awaitStarts(s.plzen, "single", at(1, 14))
		openProposal("single", "The meeting is now at this time.", "!Accept new time")
		if r := organizer.submit("/calendar/event", outdated); r.status != http.StatusConflict || !s.hq.isBooked(hall, at(1, 14)) {
			t.Errorf("an outdated acceptance has status %d, or the room has not followed", r.status)
		}

		// A room that is taken at the new time needs a decision.
		s.hq.books("crowded", hall, at(2, 9), plzenUser)
		if r := organizer.submit("/calendar/event", propose("crowded", at(1, 14))); !strings.Contains(r.body, `class="noroom"`) {
			t.Errorf("the room's conflict is not shown: status %d", r.status)
		}
		awaitStarts(s.hq, "crowded", at(2, 9))

		s.hq.booksSeries("weekly", "FREQ=WEEKLY;COUNT=2", at(3, 9), plzenUser)
		organizer.submit("/calendar/event", propose("weekly", at(3, 15)))
		awaitStarts(s.plzen, "weekly", at(3, 15), at(10, 9))

		// The browsers and the company have different midnights.
		s.write("hq", calendars.Write{Mailbox: s.hq.mailbox("hq@" + Domain), Collection: calendars.DefaultCalendar, Name: "fair",
			Data: []byte("BEGIN:VCALENDAR\nBEGIN:VEVENT\nUID:fair\nSUMMARY:fair\nDTSTART;VALUE=DATE:" + at(4, 0).Format("20060102") +
				"\nRRULE:FREQ=WEEKLY;COUNT=2\nORGANIZER:mailto:hq@" + Domain + "\nATTENDEE:mailto:" + plzenUser + "\nEND:VEVENT\nEND:VCALENDAR\n")})
		organizer.submit("/calendar/event", propose("fair", at(5, 0)))
		awaitStarts(s.plzen, "fair", at(5, 0), at(11, 0))

		for uid, sample := range foreignProposals {
			const jitka = "jitka@kolb.example"
			s.hq.books(uid, jitka, at(6, 9))
			send := func(from string) {
				message := fmt.Sprintf("From: %s\nSubject: Proposed: %s\nContent-Type: text/calendar; method=COUNTER\n\n"+
					"BEGIN:VCALENDAR\nMETHOD:COUNTER\nVERSION:2.0\n%s\nUID:%[2]s\nSEQUENCE:0\nDTSTAMP:%[4]s\nEND:VEVENT\nEND:VCALENDAR\n",
					from, uid, strings.ReplaceAll(sample, ":DAY", ":"+at(6, 0).Format("20060102")), ical.UTC(time.Now()))
				w.deliverFromOutside(t, from, "hq@"+Domain, strings.ReplaceAll(message, "\n", "\r\n"))
			}
			send("stranger@example.net")
			openProposal(uid, "The sender is not a guest", "!Accept new time")
			send(jitka)
			page := openProposal(uid, "“After lunch, please”", "08:00 – 09:00")
			if answer := s.hq.answer(uid, jitka); answer != "TENTATIVE" {
				t.Errorf("%s: the guest's response is %s", uid, answer)
			}
			awaitStarts(s.hq, uid, at(6, 9))
			organizer.submit("/calendar/event", organizer.eventForm(page))
			awaitStarts(s.hq, uid, at(6, 13))
			if data := string(s.hq.event(uid).Data); strings.Contains(data, "cannot change") || strings.Contains(data, "Proposed") {
				t.Errorf("%s: the proposal changed more than the time:\n%s", uid, data)
			}
		}
	})
}
