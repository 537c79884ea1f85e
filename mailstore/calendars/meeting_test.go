package calendars_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"posthouse/freebusy/schedule"
	"posthouse/mailstore/calendars"
)

// size returns the number of rows under a prefix, and the bytes of their values.
func (w *office) size(prefix string) (n, bytes int) {
	w.Helper()
	if err := w.rows.Scan(prefix, func(_ string, v []byte) bool { n++; bytes += len(v); return true }); err != nil {
		w.Fatal(err)
	}
	return n, bytes
}

// accept makes a user accept the event with a UID.
func (w *office) accept(who, uid string) {
	w.Helper()
	var name, data string
	if err := w.s.Objects(people[who], "calendar", func(o *calendars.Object) bool {
		if o.UID == uid {
			name, data = o.Name, strings.ReplaceAll(string(o.Data), "\r\n ", "")
		}
		return true
	}); err != nil {
		w.Fatal(err)
	}
	var lines []string
	for l := range strings.Lines(data) {
		if strings.HasPrefix(l, "ATTENDEE") && strings.HasSuffix(l, ":"+"mailto:"+who+"\r\n") {
			l = strings.Replace(l, "NEEDS-ACTION", "ACCEPTED", 1)
		}
		lines = append(lines, l)
	}
	w.must(w.write(who, name, strings.Join(lines, "")))
}

func (w *office) accepted(who, uid string) (n int) {
	w.Helper()
	for _, e := range w.all(who) {
		if strings.HasPrefix(e, uid+" ") {
			n = strings.Count(e, "ACCEPTED")
		}
	}
	return n
}

// revision counts the changes to a user's calendar.
func (w *office) revision(who string) uint64 {
	w.Helper()
	c, err := w.s.Collection(people[who], "calendar")
	if err != nil {
		w.Fatal(err)
	}
	return c.Rev
}

// A guest has the event open while another guest replies, to the series or to one occurrence.
func TestAGuestMayAnswerAfterAnotherOne(t *testing.T) {
	w := newOffice(t)
	all := guests(2)
	one := event("1", 10, append([]string{"eva@x", "room@x"}, all...)...)
	series := strings.Replace(one, "DURATION", "RRULE:FREQ=WEEKLY;COUNT=4\r\nDURATION", 1)
	w.must(w.write("eva@x", "1.ics", series))
	w.post()
	read := func() (tag uint64, data string) {
		w.Helper()
		if err := w.s.Objects(people[all[1]], "calendar", func(o *calendars.Object) bool {
			tag, data = o.ScheduleTag, strings.ReplaceAll(string(o.Data), "\r\n ", "")
			return true
		}); err != nil {
			t.Fatal(err)
		}
		return tag, data
	}
	tag, data := read()
	w.accept(all[0], "1")
	w.post()
	if _, err := w.s.Reply(t.Context(), people[all[0]], []byte("BEGIN:VCALENDAR\r\nMETHOD:REQUEST\r\nBEGIN:VEVENT\r\nUID:1\r\n"+
		"ORGANIZER:mailto:eva@x\r\nATTENDEE:mailto:"+all[0]+"\r\nRECURRENCE-ID:20270118T100000Z\r\nDTSTART:20270118T100000Z\r\n"+
		"DURATION:PT1H\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n"), "DECLINED", ""); err != nil {
		t.Fatal(err)
	}
	w.post()
	if now, later := read(); now != tag || later == data || !strings.Contains(later, "DECLINED") {
		t.Errorf("the tag was %d and is %d, the event\n%s", tag, now, later)
	}
	w.must(w.write("eva@x", "1.ics", strings.ReplaceAll(series, "Planning", "Plan")))
	w.post()
	if now, _ := read(); now == tag {
		t.Error("another title is nothing new")
	}
}

// Eva stays free because she does not attend, but the room is busy.
func TestRoomIsBusyEvenIfTheOrganizerIsFree(t *testing.T) {
	w := newOffice(t)
	w.must(w.write("eva@x", "1.ics", strings.Replace(event("1", 10, "eva@x", "room@x"), "SUMMARY", "TRANSP:TRANSPARENT\r\nSUMMARY", 1)))
	w.post()
	w.must(w.write("jan@x", "2.ics", event("2", 10, "jan@x", "room@x")))
	w.post()
	w.check("jan@x", "2 ACCEPTED DECLINED 2.0")
	for who, times := range map[string]int{"eva@x": 0, "room@x": 1} {
		if busy, err := w.s.Busy(people[who], year); err != nil || len(busy) != times {
			t.Errorf("%s is busy at %v, %v", who, busy, err)
		}
	}
}

func TestFiveHundredGuestsAreInvited(t *testing.T) {
	w := newOffice(t)
	all := guests(500)
	w.must(w.write("eva@x", "1.ics", event("1", 10, append([]string{"eva@x"}, all...)...)))
	if n, bytes := w.size("calletter/"); n != 1 || bytes > 200_000 {
		t.Errorf("%d texts of %d bytes wait", n, bytes)
	}
	if n, _ := w.size("calto/"); n != 500 {
		t.Errorf("%d recipients are pending", n)
	}
	w.disk.Crash(t)
	w.open()
	w.post()
	for _, g := range all {
		w.check(g, "1 "+strings.TrimSpace(strings.Repeat("NEEDS-ACTION ", 500)))
	}
	if got, want := w.all("eva@x"), "1 "+strings.TrimSpace(strings.Repeat("NEEDS-ACTION 1.2 ", 500)); !slices.Equal(got, []string{want}) {
		t.Errorf("the organiser has %.200q", got)
	}
	if r := w.revision("eva@x"); r != 2 {
		t.Errorf("the event was written %d times", r)
	}
	if len(w.texts) != 500 {
		t.Errorf("%d users got mail", len(w.texts))
	}
}

// All guests of a meeting reply within seconds.
func TestRepliesAreBatched(t *testing.T) {
	for _, tt := range []struct {
		name                string
		guests, quiet, seen int
	}{
		{"colleagues hear of each other", schedule.MaxSharing, schedule.MaxSharing, schedule.MaxSharing},
		{"but not in a larger meeting", schedule.MaxSharing + 1, 0, 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := newOffice(t)
			all := guests(tt.guests)
			w.must(w.write("eva@x", "1.ics", event("1", 10, append([]string{"eva@x"}, all...)...)))
			w.post()
			for _, g := range all {
				w.accept(g, "1")
			}
			before := w.revision("eva@x")
			w.send()
			replies := w.mails
			w.mails = nil
			for i, m := range replies {
				w.deliver(m)
				if i == 0 && w.accepted("eva@x", "1") != 1 {
					t.Error("the first answer is not there at once")
				}
			}
			if n := w.revision("eva@x") - before; n != 1 {
				t.Errorf("%d answers wrote the event %d times", len(replies), n)
			}
			w.disk.Crash(t) // accepted replies survive
			w.open()
			if err := w.s.Resume(people["eva@x"]); err != nil {
				t.Fatal(err)
			}
			if err := w.s.WriteNews(t.Context()); err != nil {
				t.Fatal(err)
			}
			if n := w.revision("eva@x") - before; n != 2 || w.accepted("eva@x", "1") != tt.guests {
				t.Errorf("after %d more changes %d have accepted", n, w.accepted("eva@x", "1"))
			}
			w.send()
			archived := 0
			for _, m := range w.mails {
				if !calendars.Copy(m.ID) {
					archived++
				}
			}
			if len(w.mails) != tt.quiet || archived != min(1, tt.quiet) {
				t.Errorf("%d messages to colleagues, %d of them for the archive, want %d", len(w.mails), archived, tt.quiet)
			}
			w.post()
			if n := w.accepted(all[1], "1"); n != tt.seen {
				t.Errorf("a guest sees %d answers, want %d", n, tt.seen)
			}
			for _, rest := range []string{"calsend/", "calletter/", "calto/", "calsent/", "cal/" + people["eva@x"].String() + "/a/"} {
				if n, _ := w.size(rest); n > 0 {
					t.Errorf("%d rows are left under %s", n, rest)
				}
			}
		})
	}
}

// The organizer's client writes the event while replies are being batched, and none is lost.
func TestOrganizerChangesTheTitleWhileRepliesArrive(t *testing.T) {
	w := newOffice(t)
	all := guests(3)
	invitation := event("1", 10, append([]string{"eva@x"}, all...)...)
	w.must(w.write("eva@x", "1.ics", invitation))
	w.post()
	for _, g := range all {
		w.accept(g, "1")
	}
	w.send()
	for _, m := range w.mails {
		w.deliver(m)
	}
	w.mails = nil
	w.must(w.write("eva@x", "1.ics", strings.Replace(invitation, "Planning", "Plan", 1)))
	if n := w.accepted("eva@x", "1"); n != 3 {
		t.Errorf("%d have accepted", n)
	}
	w.post()
	for _, who := range append(all, "eva@x") {
		if n := w.accepted(who, "1"); n != 3 {
			t.Errorf("%s sees %d answers", who, n)
		}
	}
}

func TestRefusedMessageDoesNotBlockOthers(t *testing.T) {
	w := newOffice(t)
	w.full = "guest0@x"
	w.must(w.write("eva@x", "1.ics", event("1", 10, append([]string{"eva@x"}, guests(3)...)...)))
	w.must(w.write("eva@x", "2.ics", event("2", 12, "eva@x", "guest0@x")))
	w.must(w.write("eva@x", "3.ics", event("3", 14, "eva@x", "jan@x")))
	w.send()
	var to []string
	for _, m := range w.mails {
		to = append(to, m.To)
	}
	slices.Sort(to)
	if want := []string{"guest1@x", "guest2@x", "jan@x"}; !slices.Equal(to, want) {
		t.Errorf("sent to %v, want %v", to, want)
	}
	w.full = ""
	w.post()
	w.check("guest0@x", "1 NEEDS-ACTION NEEDS-ACTION NEEDS-ACTION", "2 NEEDS-ACTION")
}

func TestManyRefusedMessagesDoNotBlockOthers(t *testing.T) {
	w := newOffice(t)
	w.full = "guest"
	w.must(w.write("eva@x", "1.ics", event("1", 10, append([]string{"eva@x"}, guests(1100)...)...)))
	w.must(w.write("jan@x", "2.ics", event("2", 12, "jan@x", "eva@x")))
	w.send()
	if len(w.mails) != 1 || w.mails[0].To != "eva@x" {
		t.Errorf("%d messages are sent", len(w.mails))
	}
	w.full, w.mails = "", nil
	w.send()
	if len(w.mails) != 1100 {
		t.Errorf("%d messages are sent later", len(w.mails))
	}
	if n, _ := w.size("calletter/"); n > 0 {
		t.Errorf("%d texts are left", n)
	}
}

// When write access changes, a client that has synced a shared calendar gets its private events again, whatever their
// total size.
func TestALargeCalendarIsShared(t *testing.T) {
	w := newOffice(t)
	text := "CLASS:PUBLIC\r\nDESCRIPTION:" + strings.Repeat("x", 900_000) + "\r\nEND:VEVENT"
	for i := range 20 {
		uid := fmt.Sprint(i)
		w.must(w.write("eva@x", uid, strings.Replace(event(uid, 10), "END:VEVENT", text, 1)))
	}
	w.must(w.write("eva@x", "plain", event("plain", 10)))
	before := w.revision("eva@x")
	if err := w.s.Change(t.Context(), people["eva@x"], "calendar", func(c *calendars.Collection) error {
		c.Shares = map[string]bool{people["jan@x"].String(): true}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	changed := func(since uint64) int {
		t.Helper()
		l, _, err := w.s.Changes(people["eva@x"], "calendar", since)
		if err != nil {
			t.Fatal(err)
		}
		return len(l)
	}
	if a, b := changed(before), changed(w.revision("eva@x")); a != 20 || b != 0 {
		t.Errorf("%d events changed, and then %d", a, b)
	}
}
