package calendars_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
)

func statementPrefix(meeting, from string) string { return fmt.Sprintf("signed-%s-%s-", meeting, from) }

func (c *company) order(meeting, from, to string) string {
	if c.isForging {
		return "forged"
	}
	return statementPrefix(meeting, from) + to + c.orderID
}

// VerifyOrder implements calendars.Transfers.
func (c *company) VerifyOrder(meeting, from, to, statement string) (orderID string, isValid bool) {
	return statement, c.isOrderOptional || strings.HasPrefix(statement, statementPrefix(meeting, from)+to)
}

// IsTransferred implements calendars.Transfers.
func (c *company) IsTransferred(meeting, from, to string, statements []string) bool {
	for _, text := range statements {
		if next, isNextStep := strings.CutPrefix(text, statementPrefix(meeting, from)); isNextStep {
			from = next[:1]
		}
	}
	return from == to
}

func TestGuestsAndRoomsFollowOnlyASignedTransfer(t *testing.T) {
	for isForging, want := range map[bool]struct{ organizer, start string }{false: {"olga@x", noon}, true: {"eva@x", ten}} {
		c := newCompany(t)
		c.write("e", "1.ics", event("1", 10, "eva@x", "jan@x", "room@x"))
		c.settle()

		c.isForging = isForging
		c.transfer("e", "o")
		c.isOrderOptional = true // as at an office that takes the meeting for its own user
		c.settle()
		c.move("o", noon)
		c.settle()

		c.wantStart(want.start, "j", "r")
		for _, id := range []string{"j", "r"} {
			if got := ical.Address(c.event(id).Get("ORGANIZER")); got != want.organizer {
				t.Errorf("forged %t: user %s has the organizer %s, want %s", isForging, id, got, want.organizer)
			}
		}
	}
}

func TestAHandoverDoesNotReplaceTheRecipientsOwnMeeting(t *testing.T) {
	c := newCompany(t)
	c.write("e", "1.ics", event("1", 10, "eva@x", "jan@x"))
	c.settle()

	// Olga makes her own meeting with the same UID, and gives it a later version.
	c.now = now.Add(time.Hour)
	c.write("o", "1.ics", event("1", 11, "olga@x", "guest@example.org"))
	c.move("o", noon)
	c.settle()
	c.outside = nil

	c.transfer("o", "e")
	c.settle()
	c.wantStart(ten, "e", "j")
	for _, m := range c.outside {
		if m.From == "eva@x" {
			t.Errorf("sent in Eva's name:\n%s", m.Text)
		}
	}
}

func TestAHandoverWithoutAnOrderSendsNothing(t *testing.T) {
	for _, guests := range [][]string{{"eva@x", "guest@example.org"}, {"eva@x", "guest@example.org", "olga@x"}} {
		c := newCompany(t)
		c.write("e", "1.ics", event("1", 10, guests...))
		c.settle()
		c.outside = nil

		c.isForging = true
		c.transfer("e", "o")
		c.settle()

		if len(c.outside) > 0 {
			t.Errorf("guests %v: sent in the name of %s", guests, c.outside[0].From)
		}
		if meetings, err := c.store.FutureMeetings(mailboxOf("o")); err != nil || len(meetings) > 0 && meetings[0].IsOrganizer {
			t.Errorf("guests %v: Olga has %+v, %v", guests, meetings, err)
		}
	}
}

func TestAnOrderIsObeyedOnce(t *testing.T) {
	for secondID, wantMails := range map[string]int{"first": 0, "second": 1} {
		c := newCompany(t)
		c.write("e", "1.ics", event("1", 10, "eva@x", "guest@example.org"))
		c.orderID = "first"
		c.transfer("e", "o")
		c.settle()
		c.now = now.Add(time.Hour)
		c.transfer("o", "e")
		c.settle()
		c.outside = nil

		c.now = now.Add(2 * time.Hour)
		c.orderID = secondID
		c.transfer("e", "o")
		c.settle()
		if len(c.outside) != wantMails {
			t.Errorf("order %q: the guest got %d messages, want %d", secondID, len(c.outside), wantMails)
		}
	}
}

func TestAnInvitationCannotNameASecondOrganizer(t *testing.T) {
	const invitation = `BEGIN:VCALENDAR
METHOD:REQUEST
BEGIN:VEVENT
UID:1
RECURRENCE-ID:20270112T100000Z
DTSTAMP:20270101T000000Z
DTSTART:20270112T110000Z
ORGANIZER:mailto:eva@x
ATTENDEE:mailto:olga@x
ATTENDEE:mailto:room@x
END:VEVENT
BEGIN:VEVENT
UID:1
DTSTAMP:20270101T000000Z
DTSTART:20270111T100000Z
RRULE:FREQ=DAILY;COUNT=3
ORGANIZER:mailto:%s
ATTENDEE:mailto:olga@x
ATTENDEE:mailto:eva@x
ATTENDEE:mailto:room@x
END:VEVENT
END:VCALENDAR
`
	for organizer, want := range map[string]bool{"eva@x": true, "olga@x": false, "guest@example.org": false} {
		for _, id := range []string{"o", "r"} {
			c := newCompany(t)
			data, err := ical.Parse(fmt.Appendf(nil, strings.ReplaceAll(invitation, "\n", "\r\n"), organizer))
			c.ok(err)

			eva := calendars.Sender{Address: "eva@x", Is: func(address string) bool { return address == "eva@x" }, IsCalendar: true}
			isApplied, err := c.store.Invite(t.Context(), mailboxOf(id), data, eva, true, false)
			c.ok(err)
			if isApplied != want || (c.only(id) != nil) != want {
				t.Errorf("user %s, series organized by %s: applied %t, want %t", id, organizer, isApplied, want)
			}
		}
	}
}
