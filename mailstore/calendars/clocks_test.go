package calendars_test

import (
	"slices"
	"testing"
	"time"

	"posthouse/mailstore/calendars"
)

const clockError = 800 * oneDay

// ahead runs f at an office whose clock is ahead.
func (r *recovery) ahead(f func()) {
	r.now = r.now.Add(clockError)
	f()
	r.now = r.now.Add(-clockError)
}

// bookAtRoomAhead is like book, but the room's clock is ahead.
func (r *recovery) bookAtRoomAhead(id, start string) {
	r.now = r.now.Add(time.Minute)
	r.write(id, id, roomRequest(id, r.primary[id], start, ""))
	r.ahead(r.settle)
}

func (r *recovery) wantTimes(t *testing.T, want ...string) {
	t.Helper()
	if room, organizers := r.times("r"), r.times("e", "j", "o"); !slices.Equal(room, want) || !slices.Equal(organizers, want) {
		t.Errorf("the room has %q and the organizers %q, want %q", room, organizers, want)
	}
}

func TestRoomWithAClockAheadDeclinesConflicts(t *testing.T) {
	r := &recovery{company: newCompany(t)}
	r.book("e", ten, "")
	r.bookAtRoomAhead("j", ten)
	r.bookAtRoomAhead("o", noon)
	r.wantTimes(t, "e 11/10", "o 11/12")
}

func TestRoomWithAClockAheadRegainsItsBookings(t *testing.T) {
	r := &recovery{company: newCompany(t)}
	restore := r.backUp("r")
	r.book("e", ten, "")
	restore()
	r.bookAtRoomAhead("j", ten)
	var c *calendars.Comparison
	var q calendars.BookingQuery
	r.ahead(func() { c, _ = r.ask(true); q.From = r.now })
	q.Rooms = map[string]map[string]calendars.HeldBooking{c.Room: c.Bookings}
	source := &calendars.Source{Hosts: func(string) bool { return true }, IsTrusted: true}
	for _, id := range []string{"e", "j"} {
		differences, err := r.store.FindDifferences(t.Context(), mailboxOf(id), q)
		r.ok(err)
		source.Differences = append(source.Differences, differences...)
	}
	r.ahead(func() { r.apply(c, []*calendars.Source{source}) })
	r.wantTimes(t, "e 11/10")
}

func TestOrganizerWithAClockAheadKeepsItsBookings(t *testing.T) {
	for _, hasRoomLostIt := range []bool{false, true} {
		r := &recovery{company: newCompany(t), offline: "e"}
		restore := r.backUp("r")
		if r.book("e", ten, ""); hasRoomLostIt {
			restore()
		}
		c, _ := r.ask(true)
		q := calendars.BookingQuery{From: r.now, Rooms: map[string]map[string]calendars.HeldBooking{c.Room: c.Bookings}}
		source := &calendars.Source{Hosts: func(string) bool { return true }, IsTrusted: true}
		r.ahead(func() {
			var err error
			source.Differences, err = r.store.FindDifferences(t.Context(), mailboxOf("e"), q)
			r.ok(err)
		})
		r.apply(c, []*calendars.Source{source})
		r.wantTimes(t, "e 11/10")
	}
}

func TestRoomCanRevokeAnAcceptanceFromAClockThatWasAhead(t *testing.T) {
	r := &recovery{company: newCompany(t)}
	restore := r.backUp("r")
	r.write("e", "e", roomRequest("e", "eva@x", ten, ""))
	r.now = r.now.Add(3 * oneDay)
	r.settle()
	r.now = r.now.Add(-3 * oneDay)
	restore()
	r.book("j", ten, "")
	r.apply(r.ask(true))
	r.wantTimes(t, "j 11/10")
}
