package processes

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/demo"
)

// copyOf returns the path of an event in an invited user's calendar.
func copyOf(uid string) string {
	h := sha256.Sum256([]byte(uid))
	return "calendar/" + hex.EncodeToString(h[:16]) + ".ics"
}

// accepting returns the event with the attendee's response set to accepted.
func accepting(event, address string) string {
	var lines []string
	for l := range strings.Lines(event) {
		if strings.HasSuffix(strings.TrimSpace(l), ":mailto:"+address) {
			l = strings.Replace(l, "NEEDS-ACTION", "ACCEPTED", 1)
		}
		lines = append(lines, l)
	}
	return strings.Join(lines, "")
}

func TestPartExternalInvitationIsAnsweredFromCalendarOrByMail(t *testing.T) {
	t.Parallel()
	m := filtered(t, "hq", "plzen")
	const petra = "petra@partner.example"
	guest := m.User("plzen", 0)
	// As with the large calendar services, the return path is an automated address.
	s, err := m.FromOutside("answers-7@calendar.partner.example", "hq")
	if err == nil {
		err = s.c.Hello("sender.example.net")
	}
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	at := meetingDay()
	send := func(method, uid, subject string, sequence int) {
		t.Helper()
		lines := fmt.Sprintf("SEQUENCE:%d\r\nDTSTAMP:%s\r\nSUMMARY", sequence, time.Now().UTC().Format("20060102T150405Z"))
		event := strings.Replace(meeting(uid, at.Add(10*time.Hour), petra, guest.Address), "SUMMARY", lines, 1)
		event = strings.Replace(event, "BEGIN:VEVENT", "METHOD:"+method+"\r\nBEGIN:VEVENT", 1)
		text := letter(petra, guest.Address, subject, "Content-Type: text/calendar; charset=utf-8; method="+method+"\r\n\r\n"+event)
		if err := s.SendText("", text, guest.Address); err != nil {
			t.Fatal(err)
		}
		m.newest("plzen", 0, subject) // the mail stays
	}
	says := func(uid string) string {
		t.Helper()
		_, event := m.dav(guest, "plzen", "GET", copyOf(uid), "")
		return answerOf(event, guest.Address)
	}

	send("REQUEST", "kickoff", "Kickoff", 0)
	code, event := m.dav(guest, "plzen", "GET", copyOf("kickoff"), "")
	if code != 200 || answerOf(event, guest.Address) != "NEEDS-ACTION" {
		t.Fatalf("there is mail, and in the calendar %d\n%s", code, event)
	}
	if code, text := m.dav(guest, "plzen", "PUT", copyOf("kickoff"), accepting(event, guest.Address)); code != 204 {
		t.Fatal(code, text)
	}
	text, env := m.taken("Accepted: Planning kickoff")
	if !strings.Contains(string(text), "method=REPLY") || len(env.To) != 1 || env.To[0] != petra {
		t.Errorf("the partner got, for %v:\n%s", env.To, text)
	}
	send("CANCEL", "kickoff", "Kickoff-cancelled", 1)
	if _, event := m.dav(guest, "plzen", "GET", copyOf("kickoff"), ""); !strings.Contains(event, "STATUS:CANCELLED") {
		t.Errorf("not cancelled:\n%s", event)
	}

	// Thunderbird accepts before it has synced the calendar; see mailstore/calendars.
	send("REQUEST", "workshop", "Workshop", 0)
	_, event = m.dav(guest, "plzen", "GET", copyOf("workshop"), "")
	event = strings.Replace(accepting(event, guest.Address), "ORGANIZER:", "ORGANIZER;SCHEDULE-AGENT=CLIENT:", 1)
	if code, text := m.dav(guest, "plzen", "PUT", "calendar/workshop.ics", event); code != 201 {
		t.Fatal(code, text)
	}
	m.taken("Accepted: Planning workshop")
	if code, _ := m.dav(guest, "plzen", "GET", copyOf("workshop"), ""); code != 404 {
		t.Errorf("the event is there twice: %d", code)
	}

	// Another invitation is answered by a mail client that is connected to another office.
	send("REQUEST", "review", "Review", 0)
	answersByMail(t, m, guest, "hq", petra, "review", at.Add(10*time.Hour))
	m.taken("Yes-to-review")
	if got := says("review"); got != "ACCEPTED" {
		t.Errorf("who accepts by mail has %q in the calendar", got)
	}
}

// answersByMail accepts an invitation as a user's mail client does.
func answersByMail(t *testing.T, m *Mesh, u demo.User, office, organiser, uid string, at time.Time) {
	t.Helper()
	s, err := m.Submit(u, office)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	begin := "METHOD:REPLY\r\nBEGIN:VEVENT\r\nDTSTAMP:" + time.Now().UTC().Format("20060102T150405Z")
	reply := strings.Replace(meeting(uid, at, organiser), "BEGIN:VEVENT", begin, 1)
	reply = strings.Replace(reply, "ATTENDEE;PARTSTAT=ACCEPTED:mailto:"+organiser, "ATTENDEE;PARTSTAT=ACCEPTED:mailto:"+u.Address, 1)
	text := letter(u.Address, organiser, "Yes-to-"+uid, "Content-Type: text/calendar; charset=utf-8; method=REPLY\r\n\r\n"+reply)
	if err := s.SendText("", strings.Replace(text, "Zora ", "", 1), organiser); err != nil {
		t.Fatal(err)
	}
}
