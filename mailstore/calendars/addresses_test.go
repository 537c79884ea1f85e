package calendars_test

import (
	"bytes"
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// company is a store whose users can change their addresses. A user's ID is one letter.
type company struct {
	*testing.T
	store   *calendars.Store
	rows    *rows.Store
	now     time.Time
	owners  map[string]string // user IDs by address
	primary map[string]string // addresses by user ID
	queue   []queued
	outside []calendars.Mail
	noted   map[string]bool
	// roomFailure is the error of every request to book the room for a migrated meeting.
	roomFailure error
	// isForging makes the statements about transfers invalid.
	isForging bool
	// orderID is part of the next orders. Two transfers that are otherwise alike need different ones.
	orderID string
	// isOrderOptional makes a new organizer accept any order.
	isOrderOptional bool
}

// queued is a message whose sender and recipient were looked up when it was submitted.
type queued struct {
	calendars.Mail
	sender, recipient string
}

func mailboxOf(id string) mesh.MailboxID { return mesh.MailboxID{id[0]} }

func (c *company) ID(address string) string      { return c.owners[address] }
func (c *company) Address(id, _ string) string   { return c.primary[id] }
func (c *company) IsDeleted(address string) bool { return strings.HasSuffix(address, ".invalid") }

func newCompany(t *testing.T) *company {
	c := &company{T: t, now: now, owners: map[string]string{}, noted: map[string]bool{},
		primary: map[string]string{"e": "eva@x", "j": "jan@x", "o": "olga@x", "r": "room@x"}}
	for id, address := range c.primary {
		c.owners[address] = id
	}
	j := journaltest.NewDisk(t).Open(t)
	c.rows = rows.New(j, func() time.Time { return now })
	c.store = calendars.New(calendars.Deps{Rows: c.rows, Now: func() time.Time { return c.now }, Users: c, Log: slog.New(slog.DiscardHandler),
		Ours:       func(a string) bool { return strings.HasSuffix(a, "@x") },
		Main:       func(a string) string { return cmp.Or(c.primary[c.owners[a]], a) },
		Room:       func(a string) string { return map[string]string{"r": "Room"}[c.owners[a]] },
		IsResource: func(a string) bool { return c.owners[a] == "r" }, BookMigrated: c.bookMigrated, Transfers: c,
		Person: func(m mesh.MailboxID) (calendars.Person, bool) {
			id := string(m[:1])
			p := calendars.Person{Mailbox: m, Address: c.primary[id], Zone: time.UTC, Mine: func(a string) bool { return c.owners[a] == id }}
			if id == "r" {
				p.Room = &schedule.Room{Horizon: 90 * 24 * time.Hour, Hours: freebusy.Office(time.UTC)}
				p.MayBook = func(a string) bool { return c.owners[a] != "i" }
			}
			return p, p.Address != ""
		},
		Send: func(_ context.Context, m calendars.Mail) error {
			if c.owners[m.To] == "" {
				c.outside = append(c.outside, m)
			} else {
				c.queue = append(c.queue, queued{m, c.owners[m.From], c.owners[m.To]})
			}
			return nil
		}})
	c.store.WatchAddresses(func(_ mesh.MailboxID, addresses []string) {
		for _, a := range addresses {
			c.noted[a] = true
		}
	})
	c.ok(j.Start(t.Context()))
	return c
}

func (c *company) ok(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c *company) deliver(m queued, isCalendar bool) {
	c.Helper()
	st, err := mime.Parse(bytes.NewReader(m.Text), int64(len(m.Text)))
	c.ok(err)
	from := calendars.Sender{Address: c.primary[m.sender], Is: func(a string) bool { return c.owners[a] == m.sender }, IsCalendar: isCalendar}
	from.IsGenerated = true
	_, err = c.store.Arrived(c.Context(), mailboxOf(m.recipient), st, text(m.Text), from, true)
	c.ok(err)
}

// settle delivers all messages, including those that they cause.
func (c *company) settle() {
	c.Helper()
	for c.ok(c.store.Send(c.Context())); len(c.queue) > 0; c.ok(c.store.Send(c.Context())) {
		queue := c.queue
		c.queue = nil
		for _, m := range queue {
			c.deliver(m, true)
		}
		c.ok(c.store.WriteNews(c.Context()))
	}
}

func (c *company) write(id, name, data string) {
	c.Helper()
	_, err := c.store.Write(c.Context(), calendars.Write{Mailbox: mailboxOf(id), Collection: "calendar", Name: name, Data: []byte(data)})
	c.ok(err)
}

// only returns the only object in a user's calendar, or nil if there is none.
func (c *company) only(id string) (found *calendars.Object) {
	c.Helper()
	c.ok(c.store.Objects(mailboxOf(id), "calendar", func(o *calendars.Object) bool {
		if found != nil {
			c.Errorf("user %s has more than one event", id)
		}
		found = o
		return true
	}))
	return found
}

func (c *company) event(id string) *ical.Component {
	c.Helper()
	o := c.only(id)
	if o == nil {
		c.Fatalf("user %s has no event", id)
	}
	data, err := ical.Parse(o.Data)
	c.ok(err)
	return data.Events()[0]
}

func (c *company) edit(id string, f func(e *ical.Component)) {
	c.Helper()
	e := c.event(id)
	f(e)
	c.write(id, c.only(id).Name, string(ical.New("", e).Bytes()))
}

func (c *company) move(id, start string) {
	c.Helper()
	c.edit(id, func(e *ical.Component) { e.Set("DTSTART", start) })
}

func (c *company) wantStart(start string, ids ...string) {
	c.Helper()
	for _, id := range ids {
		if got := c.event(id).Value("DTSTART"); got != start {
			c.Errorf("user %s has the meeting at %s, want %s", id, got, start)
		}
	}
}

// reuse renames a user, gives the old address to the new user "n", and rewrites all mailboxes.
func (c *company) reuse(id, to string) {
	c.Helper()
	from := c.primary[id]
	c.primary[id], c.owners[to] = to, id
	c.primary["n"], c.owners[from] = from, "n"
	for _, id := range slices.Sorted(maps.Keys(c.primary)) {
		c.ok(c.store.Rewrite(c.Context(), mailboxOf(id), calendars.Replacements{from: to}))
	}
}

func participant(e *ical.Component, address string) *ical.Property {
	for _, a := range e.All("ATTENDEE") {
		if ical.Address(a) == address {
			return a
		}
	}
	return nil
}

const ten, noon, two = "20270111T100000Z", "20270111T120000Z", "20270111T140000Z"

func TestRewriteIsSilentAndVisibleToClients(t *testing.T) {
	c := newCompany(t)
	c.write("e", "1.ics", event("1", 10, "eva@x", "jan@x", "room@x", "guest@example.org"))
	c.settle()
	addresses, err := c.store.Addresses(mailboxOf("r"))
	if err != nil || !slices.Contains(addresses, "eva@x") || !c.noted["jan@x"] {
		t.Fatalf("addresses %q, %v; noted %v", addresses, err, c.noted)
	}
	before, sequence, sent := c.only("j"), c.event("j").Value("SEQUENCE"), len(c.outside)
	c.reuse("e", "eve@x")
	c.ok(c.store.Send(t.Context()))
	if len(c.queue) > 0 || len(c.outside) != sent {
		t.Error("the rewrite sent messages")
	}
	changed, _, err := c.store.Changes(mailboxOf("j"), "calendar", before.Rev)
	if err != nil || len(changed) != 1 || changed[0].ScheduleTag == before.ScheduleTag || c.event("j").Value("SEQUENCE") != sequence {
		t.Errorf("changes after the rewrite: %+v, %v", changed, err)
	}
	c.move("e", noon)
	c.settle()
	c.wantStart(noon, "j", "r")

	c.write("n", "1.ics", event("1", 14, "eva@x", "jan@x", "room@x"))
	c.edit("n", func(e *ical.Component) { e.Set("SEQUENCE", "9"); e.Set("DTSTART", ten) })
	c.settle()
	c.wantStart(noon, "j", "r")
}

func TestMessagesInTransitSurviveAnAddressChange(t *testing.T) {
	for _, isSubmitted := range []bool{false, true} {
		for _, renamed := range []string{"e", "j", "r"} {
			c := newCompany(t)
			c.write("e", "1.ics", event("1", 10, "eva@x", "jan@x", "room@x"))
			c.settle()
			c.move("e", noon)
			if isSubmitted {
				c.ok(c.store.Send(t.Context()))
			}
			c.reuse(renamed, "new@x")
			c.settle()
			c.wantStart(noon, "j", "r")
			if a := participant(c.event("e"), c.primary["r"]); a.Param("PARTSTAT") != "ACCEPTED" || c.only("n") != nil {
				t.Errorf("renamed %s, submitted %t: the room is %v, the new owner has %v", renamed, isSubmitted, a, c.only("n"))
			}
		}
	}
}

func TestOrganizerMayUseEitherAddressWhileBothWork(t *testing.T) {
	c := newCompany(t)
	c.write("e", "1.ics", event("1", 10, "eva@x", "jan@x"))
	c.settle()
	c.primary["e"], c.owners["eve@x"] = "eve@x", "e"
	c.write("e", "1.ics", event("1", 12, "eve@x", "jan@x"))
	c.settle()
	c.wantStart(noon, "j")
}

func TestPastMeetingIsRewrittenOnlyWhenItChanges(t *testing.T) {
	c := newCompany(t)
	c.write("e", "1.ics", event("1", 10, "eva@x", "jan@x"))
	c.settle()
	c.now = now.AddDate(0, 1, 0)
	before := c.only("e")
	c.reuse("j", "john@x")
	if c.only("e").ETag() != before.ETag() {
		t.Error("a past meeting was rewritten")
	}
	const march = "20270311T100000Z"
	c.move("e", march)
	c.settle()
	c.wantStart(march, "j")
	if c.only("n") != nil {
		t.Error("the new owner of the address was invited")
	}
}

func TestDeletedGuestGetsNothingUntilRestored(t *testing.T) {
	c := newCompany(t)
	c.write("e", "1.ics", strings.Replace(event("1", 10, "eva@x", "jan@x"), "ATTENDEE:mailto:jan", "ATTENDEE;CN=Jan Novak:mailto:jan", 1))
	c.settle()
	c.ok(c.rows.Update(t.Context(), "test", func(tx *rows.Tx) error {
		tx.Put(calendars.RowPrefix(mailboxOf("e"))+"o/calendar/broken", []byte("not CBOR"))
		return nil
	}))
	const placeholder = "jan@j.deleted.invalid"
	c.ok(c.store.Rewrite(t.Context(), mailboxOf("e"), calendars.Replacements{"jan@x": placeholder}))
	c.ok(c.rows.Update(t.Context(), "test", func(tx *rows.Tx) error {
		tx.Delete(calendars.RowPrefix(mailboxOf("e")) + "o/calendar/broken")
		return nil
	}))
	c.move("e", noon)
	c.settle()
	if c.wantStart(ten, "j"); len(c.outside) > 0 || participant(c.event("e"), placeholder).Param("CN") != "Jan Novak" {
		t.Errorf("%d messages were sent; the event is %s", len(c.outside), c.only("e").Data)
	}
	c.ok(c.store.Rewrite(t.Context(), mailboxOf("e"), calendars.Replacements{placeholder: "jan@x"}))
	c.move("e", two)
	c.settle()
	c.wantStart(two, "j")
}

// transfer hands a user's only meeting to another user.
func (c *company) transfer(from, to string) {
	c.Helper()
	meetings, err := c.store.FutureMeetings(mailboxOf(from))
	if err != nil || len(meetings) != 1 || !meetings[0].IsOrganizer {
		c.Fatalf("meetings of user %s: %+v, %v", from, meetings, err)
	}
	id := meetings[0].ID
	c.ok(c.store.TransferMeeting(c.Context(), mailboxOf(from), id, calendars.Member{Address: c.primary[to]}, c.order(id, from, to)))
}

func TestTransferredMeetingKeepsItsGuestsAndRoom(t *testing.T) {
	c := newCompany(t)
	c.write("e", "1.ics", event("1", 10, "eva@x", "jan@x", "room@x", "guest@example.org"))
	c.settle()
	c.edit("j", func(e *ical.Component) { participant(e, "jan@x").SetParam("PARTSTAT", "ACCEPTED") })
	c.settle()
	c.outside = nil
	c.transfer("e", "o")
	c.ok(c.store.Send(t.Context()))
	handover := c.queue[0]
	if c.deliver(handover, false); c.only("o") != nil {
		t.Fatal("a handover from a mail client was accepted")
	}
	c.settle()
	c.deliver(handover, true)
	c.settle()
	for _, id := range []string{"e", "j", "o", "r"} {
		if e := c.event(id); ical.Address(e.Get("ORGANIZER")) != "olga@x" || participant(e, "jan@x").Param("PARTSTAT") != "ACCEPTED" ||
			participant(e, "room@x").Param("PARTSTAT") != "ACCEPTED" {
			t.Errorf("user %s has %s", id, e.Bytes())
		}
	}
	if len(c.outside) != 1 || c.outside[0].From != "olga@x" {
		t.Errorf("the external guest got %d messages", len(c.outside))
	}

	// The room is notified of the move before the second transfer.
	c.transfer("o", "j")
	c.ok(c.store.Send(t.Context()))
	c.deliver(c.queue[0], true)
	c.ok(c.store.Send(t.Context()))
	late := c.queue[1:]
	c.queue = nil
	c.move("j", noon)
	c.settle()
	c.queue = late
	c.settle()
	c.wantStart(noon, "e", "o", "r")

	meetings, err := c.store.FutureMeetings(mailboxOf("j"))
	c.ok(err)
	if err := c.store.CancelMeeting(t.Context(), mailboxOf("e"), meetings[0].ID); err == nil {
		t.Error("the former organizer canceled the meeting")
	}
	c.now = now.Add(time.Hour) // an invitation that is canceled at once just disappears
	c.ok(c.store.CancelMeeting(t.Context(), mailboxOf("j"), meetings[0].ID))
	if c.settle(); c.only("r") != nil || c.event("o").Value("STATUS") != "CANCELLED" {
		t.Error("the cancellation did not reach the room and the guests")
	}
}
