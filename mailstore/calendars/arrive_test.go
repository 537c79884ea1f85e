package calendars_test

import (
	"slices"
	"strings"
	"testing"

	"posthouse/mailstore/calendars"
	"posthouse/mailstore/mime"
)

func TestExternalReplyCountsForTheFromAddress(t *testing.T) {
	const invited = "guest@else.net"
	for name, x := range map[string]struct {
		from, returned string
		counts         bool
	}{
		"sent by a machine":                   {"Guest <Guest@Else.net>", "bounces-12@mailer.else.net", true},
		"sent in the person's name":           {"office@else.net", invited, true},
		"somebody who is not invited":         {"other@else.net", "other@else.net", false},
		"several people, who may be anybody":  {"other@else.net, " + invited, "other@else.net", false},
		"nobody in From, and another machine": {"", "other@else.net", false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newOffice(t)
			w.must(w.write("eva@x", "1.ics", event("1", 10, "eva@x", invited)))
			answer := strings.Replace(event("1", 10, "eva@x", invited), "ATTENDEE:mailto:"+invited,
				"DTSTAMP:20270105T100000Z\r\nATTENDEE;PARTSTAT=ACCEPTED:mailto:"+invited, 1)
			mail := "From: " + x.from + "\r\nContent-Type: text/calendar; method=REPLY\r\n\r\n" + answer
			st, err := mime.Parse(strings.NewReader(mail), int64(len(mail)))
			if err != nil {
				t.Fatal(err)
			}
			from := calendars.Sender{Address: x.returned, Is: func(a string) bool { return a == x.returned }}
			silent, err := w.s.Arrived(t.Context(), people["eva@x"], st, text(mail), from, false)
			if err != nil || silent || (w.accepted("eva@x", "1") == 1) != x.counts {
				t.Errorf("%v: silent %t, %d accepted", err, silent, w.accepted("eva@x", "1"))
			}
		})
	}
}

func TestColleagueRepliesToAnInvitationByMail(t *testing.T) {
	w := newOffice(t)
	w.must(w.write("eva@x", "1.ics", strings.Replace(event("1", 10, "eva@x", "jan@x"), "DURATION", "LOCATION:Big room\r\nDURATION", 1)))
	w.send()
	invitation := w.mails[0]
	for _, want := range []string{
		"Eva has invited you to this event.", "When: Monday, 11 January 2027, 10:00 to 11:00 (UTC)", "Where: Big room", "Guests: jan@x",
	} {
		if !strings.Contains(string(invitation.Text), want) {
			t.Errorf("%q is missing in\n%s", want, invitation.Text)
		}
	}
	w.post()
	before := w.revision("jan@x")
	delete(w.had, invitation.ID) // the delivery is repeated, as after a power failure, when the mail may not be stored yet
	w.deliver(invitation)
	if want := "jan@x: Invitation: Planning"; !slices.Equal(w.texts, []string{want, want}) || w.revision("jan@x") != before {
		t.Errorf("after a repeat: %q, and the calendar changed %d times", w.texts, w.revision("jan@x")-before)
	}

	// Jan's mail client replies, and then his calendar client does too.
	answer := "From: jan@x\r\nSubject: Yes\r\nContent-Type: text/calendar; method=REPLY\r\n\r\n"
	answer += strings.Replace(event("1", 10, "eva@x", "jan@x"),
		"ATTENDEE:mailto:eva@x\r\nATTENDEE:", "DTSTAMP:20270105T100000Z\r\nATTENDEE;PARTSTAT=ACCEPTED:", 1)
	w.arrives("eva@x", "jan@x", answer, true)
	if n := w.accepted("eva@x", "1"); n != 1 {
		t.Errorf("%d have accepted by mail", n)
	}
	w.accept("jan@x", "1")
	w.post()
	if n := w.accepted("eva@x", "1"); n != 1 || len(w.texts) != 2 {
		t.Errorf("%d have accepted, mails: %q", n, w.texts)
	}
}

func TestGuestsReplyCountsAndIsStored(t *testing.T) {
	const anna = "anna@company.test"
	w := newOffice(t)
	w.must(w.write(anna, "1.ics", w.file("review.ics")))

	if w.arrives(anna, "jitka@partner.example", w.file("reply-with-figures.eml"), false) {
		t.Error("the text and the attachment skip the mailbox")
	}
	if stored := w.data(anna)[0]; !strings.Contains(stored, "PARTSTAT=DECLINED") {
		t.Errorf("the response does not count:\n%s", stored)
	}
}

func TestMailFromAColleaguesClientIsStored(t *testing.T) {
	for name, x := range map[string]struct {
		to, header     string
		isCalendarOnly bool
	}{
		"to a room":                         {to: "room@x"},
		"to a user without invitation mail": {to: "jan@x", isCalendarOnly: true},
		"marked as a silent update":         {to: "jan@x", header: calendars.QuietField + ": yes\r\n"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newOffice(t)
			w.isCalendarOnly = x.isCalendarOnly
			mail := x.header + "Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n\r\nBring the figures.\r\n--b\r\n" +
				"Content-Type: text/calendar\r\n\r\n" + string(part("REQUEST", event("1", 10, "eva@x", x.to))) + "--b--\r\n"

			if w.arrives(x.to, "eva@x", mail, true) {
				t.Error("the text skips the mailbox")
			}
			if n := len(w.data(x.to)); n != 1 {
				t.Errorf("the calendar has %d events", n)
			}
		})
	}
}

func TestGeneratedMessageIsStoredIfItHasAComment(t *testing.T) {
	w := newOffice(t)
	w.isCalendarOnly = true
	meeting := event("1", 10, "eva@x", "jan@x", "room@x")
	w.must(w.write("eva@x", "1.ics", meeting))
	w.post()

	for _, x := range [][2]string{{"ACCEPTED", ""}, {"DECLINED", "I am ill"}} {
		if _, err := w.s.Reply(t.Context(), people["jan@x"], part("REQUEST", meeting), x[0], x[1]); err != nil {
			t.Fatal(err)
		}
		w.post()
	}

	w.must(w.s.Write(t.Context(), calendars.Write{Mailbox: people["eva@x"], Collection: calendars.DefaultCalendar, Name: "1.ics",
		Comment: "Get well soon"}))
	w.post()

	if want := []string{"eva@x: Declined: Planning", "jan@x: Canceled: Planning"}; !slices.Equal(w.texts, want) {
		t.Errorf("mail: %q, want %q", w.texts, want)
	}
}
