package calendars_test

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/rows"
)

// recovery is a company in which each user has an office of their own.
type recovery struct {
	*company
	branch, offline string   // the users of a branch-only office, and of one that does not respond
	notices         []string // "RECIPIENT: SUBJECT"
}

func (r *recovery) rowsOf(id string) map[string]string {
	all := map[string]string{}
	r.ok(r.rows.Scan(calendars.RowPrefix(mailboxOf(id)), func(key string, value []byte) bool { all[key] = string(value); return true }))
	return all
}

// backUp returns a function that resets a mailbox to its current state.
func (r *recovery) backUp(id string) (restore func()) {
	saved := r.rowsOf(id)
	return func() {
		r.ok(r.rows.Update(r.Context(), "test", func(t *rows.Tx) error {
			for key := range r.rowsOf(id) {
				t.Delete(key)
			}
			for key, value := range saved {
				t.Put(key, []byte(value))
			}
			return nil
		}))
	}
}

// book has a user request the room, a minute after the previous change. The meeting's UID is the user's ID.
func (r *recovery) book(id, start, rule string) {
	r.now = r.now.Add(time.Minute)
	r.write(id, id, roomRequest(id, r.primary[id], start, rule))
	r.settle()
}

func (r *recovery) cancel(id string) {
	r.now = r.now.Add(time.Minute)
	_, err := r.store.Write(r.Context(), calendars.Write{Mailbox: mailboxOf(id), Collection: "calendar", Name: id})
	r.ok(err)
	r.settle()
}

// ask begins a comparison and collects the reports.
func (r *recovery) ask(isRoomRecovered bool) (c *calendars.Comparison, sources []*calendars.Source) {
	r.now = r.now.Add(time.Minute)
	c, err := r.store.BeginComparison(r.Context(), mailboxOf("r"), r.now)
	r.ok(err)
	if isRoomRecovered {
		c.IsUnconfirmed = func(user string) bool { return user == r.offline }
	}
	q := calendars.BookingQuery{From: r.now, Rooms: map[string]map[string]calendars.HeldBooking{c.Room: c.Bookings}}
	for _, id := range []string{"e", "j", "o"} {
		if id != r.offline {
			source := &calendars.Source{Hosts: func(user string) bool { return user == id }, IsTrusted: id != r.branch}
			source.Differences, err = r.store.FindDifferences(r.Context(), mailboxOf(id), q)
			r.ok(err)
			sources = append(sources, source)
		}
	}
	return c, sources
}

func (r *recovery) apply(c *calendars.Comparison, sources []*calendars.Source) (isSettled bool) {
	unsettled, err := c.Apply(r.Context(), sources)
	r.ok(err)
	r.ok(r.store.Send(r.Context()))
	for _, m := range r.queue {
		if _, subject, _ := bytes.Cut(m.Text, []byte("Subject: ")); !bytes.Contains(m.Text, []byte("text/calendar")) {
			subject, _, _ = bytes.Cut(subject, []byte("\r\n"))
			r.notices = append(r.notices, m.recipient+": "+strings.TrimSpace(strings.TrimSuffix(string(subject), ": Planning")))
		}
	}
	r.settle()
	return len(unsettled) == 0
}

// times returns "ORGANIZER DAY/HOUR" for each date that the room has accepted according to some calendars.
func (r *recovery) times(ids ...string) (all []string) {
	for _, id := range ids {
		r.ok(r.store.Objects(mailboxOf(id), "calendar", func(o *calendars.Object) bool {
			data, err := ical.Parse(o.Data)
			r.ok(err)
			list, err := data.Occurrences(now, now.Add(freebusy.Known), time.UTC)
			r.ok(err)
			for _, x := range list {
				organizer, answer := r.owners[ical.Address(x.Event.Get("ORGANIZER"))], participant(x.Event, "room@x").Param("PARTSTAT")
				if answer != "DECLINED" && (id == "r" || id == organizer || id == "o" && organizer == "j") {
					all = append(all, strings.TrimSuffix(fmt.Sprintf("%s %d/%d %s", organizer, x.Start.Day(), x.Start.Hour(), answer), " ACCEPTED"))
				}
			}
			return true
		}))
	}
	slices.Sort(all)
	return all
}

func TestComparisonAfterALoss(t *testing.T) {
	const weekly, secondWeek = "FREQ=WEEKLY;COUNT=3", "20270118T100000Z"
	loseBooking := func(r *recovery, start, rule string) {
		restore := r.backUp("r")
		r.book("e", start, rule)
		restore()
	}
	for _, tc := range []struct {
		name            string
		isRoomRecovered bool
		story           func(*recovery)
		want, notices   []string
	}{
		{"nothing is lost", true, func(r *recovery) { r.book("j", secondWeek, ""); r.book("e", ten, weekly) },
			[]string{"e 11/10", "e 25/10", "j 18/10"}, nil},
		{"the room lost a booking", true, func(r *recovery) { loseBooking(r, ten, "") }, []string{"e 11/10"}, nil},
		{"and gave its time away", true, func(r *recovery) { loseBooking(r, ten, ""); r.book("j", ten, "") },
			[]string{"e 11/10"}, []string{"j: is unavailable"}},
		{"to a series", true, func(r *recovery) { loseBooking(r, secondWeek, ""); r.book("j", ten, weekly) },
			[]string{"e 18/10", "j 11/10", "j 25/10"}, []string{"j: is unavailable on 18 January 2027"}},
		{"the room lost a series", true, func(r *recovery) { loseBooking(r, ten, weekly); r.book("j", secondWeek, "") },
			[]string{"e 11/10", "e 18/10", "e 25/10"}, []string{"j: is unavailable"}},
		{"a branch-only office cannot prove the age", true, func(r *recovery) { r.branch = "e"; loseBooking(r, ten, ""); r.book("j", ten, "") },
			[]string{"j 11/10"}, []string{"e: is unavailable"}},
		{"a room that lost nothing believes no age", false, func(r *recovery) { loseBooking(r, ten, ""); r.book("j", ten, "") },
			[]string{"j 11/10"}, []string{"e: is unavailable"}},
		{"the room lost a cancellation and the next booking", true, func(r *recovery) {
			r.book("j", ten, "")
			restore := r.backUp("r")
			r.cancel("j")
			r.book("e", ten, "")
			restore()
		}, []string{"e 11/10"}, nil},
		{"the room lost a move and the next booking", true, func(r *recovery) {
			r.book("j", ten, "")
			restore := r.backUp("r")
			r.book("j", noon, "")
			r.book("e", ten, "")
			restore()
		}, []string{"e 11/10", "j 11/12"}, nil},
		{"the room lost a transfer", true, func(r *recovery) {
			r.book("j", ten, "")
			restore := r.backUp("r")
			r.transfer("j", "e")
			r.settle()
			restore()
		}, []string{"e 11/10"}, nil},
		{"the organizer lost a series", false, func(r *recovery) {
			restore := r.backUp("e")
			r.book("e", ten, weekly)
			restore()
		}, nil, []string{"e: is no longer booked"}},
		{"the organizer lost a move", false, func(r *recovery) {
			r.book("e", ten, "")
			restore := r.backUp("e")
			r.book("e", noon, "")
			restore()
		}, []string{"e 11/10"}, nil},
		{"the organizer lost a cancellation", true, func(r *recovery) {
			r.book("e", ten, weekly)
			restore := r.backUp("e")
			r.cancel("e")
			r.book("j", secondWeek, "")
			restore()
		}, []string{"e 11/10", "e 25/10", "j 18/10"}, []string{"e: is unavailable on 18 January 2027"}},
		{"the organizer lost the reply", false, func(r *recovery) {
			r.write("e", "e", roomRequest("e", "eva@x", ten, ""))
			restore := r.backUp("e")
			r.settle()
			restore()
		}, []string{"e 11/10"}, nil},
		{"a declined meeting stays declined", true, func(r *recovery) { r.book("j", ten, ""); r.book("e", ten, ""); r.cancel("j") }, nil, nil},
		{"a secretary's meeting is in another calendar", true, func(r *recovery) {
			_, err := r.store.OrganizedAt(r.Context(), mailboxOf("j"), "j", "olga@x")
			r.ok(err)
			_, err = r.store.Write(r.Context(), calendars.Write{Mailbox: mailboxOf("o"), Collection: "calendar", Name: "j",
				Data: []byte(roomRequest("j", "jan@x", ten, "")), Organizer: calendars.Member{Address: "jan@x"}})
			r.ok(err)
			r.settle()
		}, []string{"j 11/10"}, nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := &recovery{company: newCompany(t)}
			tc.story(r)
			if !r.apply(r.ask(tc.isRoomRecovered)) {
				t.Error("the comparison is not settled")
			}
			if room, organizers := r.times("r"), r.times("e", "j", "o"); !slices.Equal(room, tc.want) || !slices.Equal(organizers, tc.want) {
				t.Errorf("the room has %q and the organizers %q, want %q", room, organizers, tc.want)
			}
			before := r.rowsOf("r")
			if r.apply(r.ask(tc.isRoomRecovered)); !maps.Equal(before, r.rowsOf("r")) {
				t.Error("a second comparison has changed the room")
			}
			if !slices.Equal(r.notices, tc.notices) {
				t.Errorf("the notices are %q, want %q", r.notices, tc.notices)
			}
		})
	}
}

func TestForgottenBookingWaitsForTheOfficeOfAnOlderOne(t *testing.T) {
	r := &recovery{company: newCompany(t), offline: "j"}
	r.book("j", ten, "")
	restore := r.backUp("r")
	r.cancel("j")
	r.book("e", ten, "")
	restore()
	if r.apply(r.ask(true)) || !slices.Equal(r.times("r"), []string{"j 11/10"}) {
		t.Errorf("without one office, the comparison has ended or the room has %q", r.times("r"))
	}
	r.offline = ""
	if !r.apply(r.ask(true)) || !slices.Equal(r.times("r"), []string{"e 11/10"}) || len(r.notices) > 0 {
		t.Errorf("the room has %q, and the notices are %q", r.times("r"), r.notices)
	}
}

func TestComparisonYieldsToANewerMessage(t *testing.T) {
	r := &recovery{company: newCompany(t)}
	restore := r.backUp("r")
	r.book("e", ten, "")
	restore()
	c, sources := r.ask(true)
	r.book("e", noon, "")
	if r.apply(c, sources) || !slices.Equal(r.times("r"), []string{"e 11/12"}) {
		t.Errorf("the outdated report was settled, or the room has %q", r.times("r"))
	}
}

func TestComparisonKeepsABookingFromAMailClient(t *testing.T) {
	r := &recovery{company: newCompany(t)}
	restore := r.backUp("e")
	r.write("e", "e", roomRequest("e", "eva@x", ten, ""))
	r.ok(r.store.Send(t.Context()))
	r.deliver(r.queue[0], false)
	r.queue = nil
	restore()
	if r.apply(r.ask(true)); !slices.Equal(r.times("r"), []string{"e 11/10"}) {
		t.Errorf("the room has %q", r.times("r"))
	}
}

func TestBranchOfficeCannotReportOnOthersBookings(t *testing.T) {
	r := &recovery{company: newCompany(t)}
	r.book("e", ten, "")
	invitation := func(uid, organizer, start string) []byte {
		return []byte(strings.Replace(roomRequest(uid, organizer, start, ""), "\r\n", "\r\nMETHOD:REQUEST\r\n", 1))
	}
	for name, d := range map[string]calendars.Difference{
		"a release in her name":  {User: "e", UID: "e", IsDeleted: true},
		"a release in its name":  {User: "j", UID: "e", IsDeleted: true},
		"a move in her name":     {User: "j", UID: "e", Invitation: invitation("e", "eva@x", noon)},
		"a meeting with her UID": {User: "j", UID: "e", Invitation: invitation("e", "jan@x", ten)},
		"an older booking": {User: "j", UID: "j", Invitation: invitation("j", "jan@x", ten),
			Replied: "20200101T000000Z", IsAccepted: true},
		"an unreadable request": {User: "j", UID: "e", Invitation: []byte("BEGIN:")},
	} {
		c, _ := r.ask(true)
		d.Room = "r"
		source := &calendars.Source{Report: calendars.Report{Differences: []calendars.Difference{d}},
			Hosts: func(u string) bool { return u == "j" }}
		if r.apply(c, []*calendars.Source{source}); !slices.Equal(r.times("r", "e"), []string{"e 11/10", "e 11/10"}) {
			t.Fatalf("after %s, the room and the organizer have %q", name, r.times("r", "e"))
		}
	}
}

func TestComparisonStaysDueUntilItIsFinished(t *testing.T) {
	c, m := newCompany(t), mailboxOf("e")
	check := func(when string, homeVersion uint64, want bool) calendars.History {
		t.Helper()
		history, isDue, err := c.store.PendingComparison(m, homeVersion)
		if c.ok(err); isDue != want {
			t.Errorf("%s, a comparison is due: %t", when, isDue)
		}
		return history
	}
	check("at first", 1, false)
	began := check("at a new home", 2, true)
	c.ok(c.store.RequestComparison(t.Context(), m))
	c.ok(c.store.FinishComparison(t.Context(), m, began))
	c.ok(c.store.FinishComparison(t.Context(), m, check("after a request during the comparison", 2, true)))
	check("after the comparison", 2, false)
	if got := fmt.Sprintf("%x", (&recovery{company: c}).rowsOf("e")[calendars.RowPrefix(m)+"n"]); got != "a10201" {
		t.Errorf("the history is stored as %s", got)
	}
	c.ok(c.rows.Renew(t.Context()))
	check("after a restore of the machine", 2, true)
}
