package calendars_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"posthouse/freebusy"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/mime"
)

// file reads an input that a real client sent.
func (w *office) file(name string) string {
	w.Helper()
	b, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		w.Fatal(err)
	}
	return string(b)
}

// arrives delivers a message to a user, and reports whether it is only for the calendar. For external mail, proven
// lists the verified sender addresses.
func (w *office) arrives(to, returned, mail string, known bool, proven ...string) (silent bool) {
	w.Helper()
	st, err := mime.Parse(strings.NewReader(mail), int64(len(mail)))
	if err != nil {
		w.Fatal(err)
	}
	from := calendars.Sender{
		Address: returned, Is: func(a string) bool { return a == returned }, Proven: func([]byte) []string { return proven },
	}
	if silent, err = w.s.Arrived(w.Context(), people[to], st, text(mail), from, known); err != nil {
		w.Fatal(err)
	}
	return silent
}

func TestAnOutsidersInvitationIsAnsweredInTheCalendar(t *testing.T) {
	const petra = "petra@else.net"
	letter := func(method string) string {
		data := strings.Replace(event("1", 10, petra, "eva@x", "jan@x", "room@x"), "BEGIN:VEVENT", "METHOD:"+method+"\r\nBEGIN:VEVENT", 1)
		return "From: " + petra + "\r\nSubject: Planning\r\nContent-Type: text/calendar\r\n\r\n" + data
	}
	w := newOffice(t)
	w.arrives("jan@x", petra, letter("REQUEST"), false)
	w.arrives("room@x", petra, letter("REQUEST"), false, petra)
	w.check("jan@x")
	w.check("room@x")
	for range 2 { // a repeated delivery
		if w.arrives("jan@x", petra, letter("REQUEST"), false, petra) {
			t.Error("the message was not delivered as mail")
		}
	}
	w.check("jan@x", "1 NEEDS-ACTION")
	if r := w.revision("jan@x"); r != 1 {
		t.Errorf("the calendar changed %d times", r)
	}
	if busy, err := w.s.Busy(people["jan@x"], year); err != nil || len(busy) != 1 || busy[0].Type != freebusy.Tentative {
		t.Error(busy, err)
	}
	w.accept("jan@x", "1")
	w.send()
	if len(w.mails) != 1 || w.mails[0].To != petra || !strings.Contains(string(w.mails[0].Text), "Subject: Accepted: Planning") {
		t.Fatalf("sent: %v", w.mails)
	}
	w.arrives("jan@x", petra, strings.Replace(letter("CANCEL"), "SUMMARY", "SEQUENCE:1\r\nSUMMARY", 1), false, petra)
	w.check("jan@x", "1 ACCEPTED CANCELLED")
}

func TestReplyByMailUpdatesBothCalendars(t *testing.T) {
	w := newOffice(t)
	w.must(w.write("eva@x", "1.ics", event("1", 10, "eva@x", "jan@x")))
	w.post()
	mail := "From: jan@x\r\nContent-Type: text/calendar; method=REPLY\r\n\r\n" + strings.Replace(event("1", 10, "eva@x", "jan@x"),
		"ATTENDEE:mailto:eva@x\r\nATTENDEE:", "DTSTAMP:20270105T100000Z\r\nATTENDEE;PARTSTAT=ACCEPTED:", 1)
	st, err := mime.Parse(strings.NewReader(mail), int64(len(mail)))
	if err != nil {
		t.Fatal(err)
	}
	answer, err := w.s.ReadPart(st, text(mail))
	if err != nil || answer == nil {
		t.Fatal(answer, err)
	}
	for range 2 {
		if err := w.s.Submitted(t.Context(), people["jan@x"], answer); err != nil {
			t.Fatal(err)
		}
	}
	w.check("jan@x", "1 ACCEPTED")
	if w.arrives("eva@x", "jan@x", mail, true) || w.accepted("eva@x", "1") != 1 {
		t.Error("the organiser's calendar does not have it")
	}
	w.accept("jan@x", "1") // the calendar client sends the same reply
	w.send()
	if len(w.mails) != 0 {
		t.Errorf("the organiser hears it again: %s", w.mails[0].Text)
	}
}

// A user with a local calendar invites by mail, and gets the reply as mail.
func TestInvitationByMailFromAUserWithoutACalendar(t *testing.T) {
	const anna, david = "anna@company.test", "david@company.test"
	w := newOffice(t)
	if w.arrives(david, anna, w.file("invitation-by-mail.eml"), true) {
		t.Error("the invitation was not delivered as mail")
	}
	w.check(david, "by-mail@company.test NEEDS-ACTION")
	w.accept(david, "by-mail@company.test")
	w.post()
	if want := []string{anna + ": Accepted: By mail"}; !slices.Equal(w.texts, want) {
		t.Errorf("mail: %q, want %q", w.texts, want)
	}
	w.check(anna)
}

func TestRepliesFromExternalClients(t *testing.T) {
	const anna, uid = "anna@company.test", "meeting@company.test"
	for name, x := range map[string]struct {
		returned           string
		accepted, declined int
	}{
		"answer-other-return-address.eml": {"bounces-71@example.org", 1, 0},
		"answer-series-and-dates.eml":     {"guest@example.net", 1, 16},
	} {
		t.Run(name, func(t *testing.T) {
			w := newOffice(t)
			w.must(w.write(anna, "1.ics", w.file("meeting.ics")))
			if w.arrives(anna, x.returned, w.file(name), false) {
				t.Error("the reply skips the mailbox")
			}
			o, err := w.s.Object(people[anna], "calendar", "1.ics")
			if err != nil {
				t.Fatal(err)
			}
			accepted, declined := 0, 0
			for l := range strings.Lines(strings.ReplaceAll(string(o.Data), "\r\n ", "")) {
				if strings.HasPrefix(l, "ATTENDEE") && strings.HasSuffix(l, ":"+"mailto:guest@example.net\r\n") {
					accepted += strings.Count(l, "PARTSTAT=ACCEPTED")
					declined += strings.Count(l, "PARTSTAT=DECLINED")
				}
			}
			if accepted != x.accepted || declined != x.declined {
				t.Errorf("accepted %d, declined %d, want %d and %d", accepted, declined, x.accepted, x.declined)
			}
		})
	}
}

// Thunderbird syncs every half hour. If the user accepts a new invitation before that, it writes the event as new and
// claims to notify the organizer, but does not.
func TestClientAcceptsAnEventBeforeSyncingIt(t *testing.T) {
	w := newOffice(t)
	w.must(w.write("eva@x", "1.ics", event("1", 10, "eva@x", "jan@x")))
	w.post()
	accepted := strings.Replace(event("1", 10, "eva@x", "jan@x"), "ATTENDEE:mailto:jan@x", "ATTENDEE;PARTSTAT=ACCEPTED:mailto:jan@x", 1)
	accepted = strings.Replace(accepted, "ORGANIZER:", "ORGANIZER;SCHEDULE-AGENT=CLIENT:", 1)
	out, err := w.write("jan@x", "of-thunderbird.ics", accepted)
	if err != nil || !out.Created {
		t.Fatal(out, err)
	}
	w.check("jan@x", "1 ACCEPTED")
	if c, err := w.s.Collection(people["jan@x"], "calendar"); err != nil || c.Objects != 1 {
		t.Errorf("%d objects, %v", c.Objects, err)
	}
	if busy, err := w.s.Busy(people["jan@x"], year); err != nil || len(busy) != 1 || busy[0].Type != freebusy.Taken {
		t.Error(busy, err)
	}
	w.post()
	if n := w.accepted("eva@x", "1"); n != 1 {
		t.Errorf("the organiser has %d answers", n)
	}
	if _, gone, err := w.s.Changes(people["jan@x"], "calendar", 1); err != nil || len(gone) != 1 {
		t.Errorf("other clients see %d removals, %v", len(gone), err)
	}
	w.must(w.write("eva@x", "1.ics", strings.Replace(event("1", 12, "eva@x", "jan@x"), "Planning", "Plan", 1)))
	w.post()
	w.check("jan@x", "1 NEEDS-ACTION")

	w.must(w.write("eva@x", "2.ics", event("2", 14, "eva@x", "jan@x"))) // into another calendar
	w.post()
	work := calendars.Collection{ID: "work", Kind: calendars.Calendar, Name: "Work"}
	if err := w.s.Make(t.Context(), people["jan@x"], work); err != nil {
		t.Fatal(err)
	}
	second := strings.Replace(strings.Replace(accepted, "UID:1", "UID:2", 1), "T10", "T14", 1)
	w.must(w.s.Write(t.Context(), calendars.Write{Mailbox: people["jan@x"], Collection: "work", Name: "2.ics", Data: []byte(second)}))
	w.post()
	w.check("jan@x", "1 NEEDS-ACTION")
	if n := w.accepted("eva@x", "2"); n != 1 {
		t.Errorf("the organiser has %d answers to the second", n)
	}

	var conflict *calendars.ConflictError // the second time it is an error
	if _, err := w.write("jan@x", "again.ics", accepted); !errors.As(err, &conflict) || conflict.Name != "of-thunderbird.ics" {
		t.Error(err)
	}
}

func TestReplyCountsAlthoughItsSendersNameHasAnUnquotedComma(t *testing.T) {
	w := newOffice(t)
	w.must(w.write("eva@x", "1.ics", event("1", 10, "eva@x", "jitka@example.net")))
	reply := strings.Replace(event("1", 10, "eva@x", "jitka@example.net"),
		"ATTENDEE:mailto:eva@x\r\nATTENDEE:", "DTSTAMP:20270105T100000Z\r\nATTENDEE;PARTSTAT=ACCEPTED:", 1)
	header := "From: Horka, Jitka <jitka@example.net>\r\nContent-Type: text/calendar; method=REPLY\r\n\r\n"
	w.arrives("eva@x", "bounces@example.net", header+reply, false)
	if w.accepted("eva@x", "1") != 1 {
		t.Error("the reply is not recorded")
	}
}
