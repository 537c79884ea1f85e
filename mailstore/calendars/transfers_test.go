package calendars_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"posthouse/freebusy/ical"
)

func statementPrefix(uid, from string) string { return fmt.Sprintf("signed-%x-%s-", uid, from) }

// SignTransfer implements calendars.Transfers.
func (c *company) SignTransfer(uid, from, to string) (string, error) {
	if c.isForging {
		return "forged", nil
	}
	return statementPrefix(uid, from) + to, nil
}

// IsTransferred implements calendars.Transfers.
func (c *company) IsTransferred(uid, from, to string, statements []string) bool {
	for _, text := range statements {
		if next, isNextStep := strings.CutPrefix(text, statementPrefix(uid, from)); isNextStep {
			from = next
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
