package davd

import (
	"strings"
	"testing"

	"posthouse/mailstore/calendars"
)

// toBoris lets Boris write to Anna's calendar, and returns its path for him.
func (c *offices) toBoris() string {
	c.Helper()
	if err := c.at[anna.Mailbox].store.Change(c.Context(), anna.Mailbox, "calendar", func(x *calendars.Collection) error {
		x.Shares = map[string]bool{boris.Mailbox.String(): true}
		return nil
	}); err != nil {
		c.Fatal(err)
	}
	return "~" + anna.Mailbox.String() + "~calendar/"
}

// invite adds attendees to a meeting.
func invite(meeting string, people ...string) string {
	return strings.Replace(meeting, "END:VEVENT", "ATTENDEE:mailto:"+strings.Join(people, "\nATTENDEE:mailto:")+"\nEND:VEVENT", 1)
}

func (c *offices) lastFrom() string {
	c.Helper()
	if len(c.sent) == 0 {
		c.Fatal("nothing was sent")
	}
	return c.sent[len(c.sent)-1].From
}

func TestSecretaryInvitesAsOrganizer(t *testing.T) {
	inOffices(t, func(c *offices) {
		where := c.toBoris() + "secretary.ics"
		meeting := invite(file(t, "secretary.ics"), guest, anna.Address)
		c.put(boris, where, meeting)
		c.got(david.Address, "Invitation: Secretary")
		c.got(guest, "Invitation: Secretary")
		if from := c.lastFrom(); from != boris.Address {
			t.Errorf("invited by %s", from)
		}
		c.accept(david)
		c.check("secretary.ics", david.Address, "ACCEPTED")

		// An external guest replies by mail.
		reply := "From: " + guest + "\r\nContent-Type: text/calendar; method=REPLY\r\n\r\n" + strings.NewReplacer(
			"DTSTAMP:20261201", "DTSTAMP:20270105",
			"ATTENDEE:mailto:"+guest, "ATTENDEE;PARTSTAT=DECLINED:mailto:"+guest,
			"PARTSTAT=NEEDS-ACTION", "PARTSTAT=DECLINED", // of David
		).Replace(meeting)
		if err := c.deliver(t.Context(), calendars.Mail{From: guest, To: boris.Address, Text: []byte(reply)}); err != nil {
			t.Fatal(err)
		}
		c.check("secretary.ics", guest, "DECLINED")
		c.check("secretary.ics", david.Address, "ACCEPTED") // others cannot reply for him
		c.got(boris.Address)
		c.got(anna.Address)

		// Anna, whose calendar holds the meeting, moves it.
		moved := strings.Replace(c.events(anna)["secretary.ics"], "20270616T1", "20270617T1", 2)
		c.put(anna, "calendar/secretary.ics", moved)
		c.got(david.Address, "Updated: Secretary")
		if from := c.lastFrom(); from != boris.Address {
			t.Errorf("changed by %s", from)
		}
		c.accept(david)
		c.check("secretary.ics", david.Address, "ACCEPTED")

		if code, text := c.do(boris, "DELETE", where, ""); code != 204 {
			t.Fatal(code, text)
		}
		c.got(david.Address, "Canceled: Secretary")
		c.accept(david, "STATUS:CANCELLED\r\n", "") // too late
		c.got(anna.Address)
		c.got(boris.Address)
		if len(c.events(boris)) > 0 {
			t.Error("it is in Boris's calendar")
		}
	})
}

func TestASecretaryInvitesInTheNameOfTheOwner(t *testing.T) {
	inOffices(t, func(c *offices) {
		c.put(boris, c.toBoris()+"secretary.ics", strings.Replace(file(t, "secretary.ics"), boris.Address, anna.Address, 1))
		c.got(david.Address, "Invitation: Secretary")
		if from := c.lastFrom(); from != anna.Address {
			t.Errorf("invited by %s", from)
		}
		c.accept(david)
		c.check("secretary.ics", david.Address, "ACCEPTED")
	})
}

func TestOwnersCopyOfAnInvitationRemainsACopy(t *testing.T) {
	inOffices(t, func(c *offices) {
		where := c.toBoris()
		c.put(boris, "calendar/1.ics", invite(file(t, "secretary.ics"), anna.Address))
		c.got(david.Address, "Invitation: Secretary")
		for name, data := range c.events(anna) { // Boris accepts for Anna
			before, after := "PARTSTAT=NEEDS-ACTION;RSVP=TRUE:mailto:"+anna.Address, "PARTSTAT=ACCEPTED:mailto:"+anna.Address
			c.put(boris, where+name, strings.Replace(data, before, after, 1))
		}
		c.got(david.Address)
		if got := partstat(c.events(boris)["1.ics"], anna.Address); got != "ACCEPTED" {
			t.Errorf("Boris sees of Anna: %s", got)
		}
	})
}

func TestMeetingIsRefusedIfInvitationsCannotBeSent(t *testing.T) {
	inOffices(t, func(c *offices) {
		where := c.toBoris() + "secretary.ics"
		c.plain = boris.Address
		code, text := c.do(boris, "PUT", where, file(t, "secretary.ics"))
		const condition = "<c:allowed-organizer-scheduling-object-change/>"
		if code != 403 || !strings.Contains(text, condition) || !strings.Contains(text, "cannot invite people in the name of") {
			t.Errorf("%d %s", code, text)
		}
		c.plain = ""
		// The request has not passed through Boris's home, so it lacks the organizer header.
		code, text = c.ask(c.at[anna.Mailbox], boris, "PUT", where, file(t, "secretary.ics"))
		if code != 403 || !strings.Contains(text, "must be updated first") {
			t.Errorf("%d %s", code, text)
		}
		if len(c.events(anna)) > 0 {
			t.Error("it is there")
		}
	})
}
