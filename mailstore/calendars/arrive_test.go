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
			applied, err := w.s.Arrived(t.Context(), people["eva@x"], st, text(mail), from, false)
			if err != nil || applied != x.counts || (w.accepted("eva@x", "1") == 1) != x.counts {
				t.Errorf("%v: applied %t, %d accepted", err, applied, w.accepted("eva@x", "1"))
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
	id := invitation.ID
	id[len(id)-1]++
	w.deliver(calendars.Mail{ID: id, From: "jan@x", To: "eva@x", Text: []byte(answer)})
	if n := w.accepted("eva@x", "1"); n != 1 {
		t.Errorf("%d have accepted by mail", n)
	}
	w.accept("jan@x", "1")
	w.post()
	if n := w.accepted("eva@x", "1"); n != 1 || len(w.texts) != 2 {
		t.Errorf("%d have accepted, mails: %q", n, w.texts)
	}
}
