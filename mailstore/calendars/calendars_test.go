package calendars_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"
	"github.com/google/go-cmp/cmp"

	"posthouse/freebusy"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/transport"
)

var (
	now  = time.Date(2027, 1, 4, 9, 0, 0, 0, time.UTC)
	year = freebusy.Interval{Start: now, End: now.AddDate(1, 0, 0)}
)

// office is a store whose users send each other mail.
type office struct {
	clockError time.Duration // the part of later that is not trusted

	*testing.T
	disk  *journaltest.Disk
	rows  *rows.Store
	s     *calendars.Store
	mails []calendars.Mail // to be delivered
	texts []string         // subjects of the messages that are delivered as mail
	away  string
	full  string // prefix of the addresses whose mail is refused
	later time.Duration
	had   map[transport.MessageID]bool

	panicsFor      mesh.MailboxID // looking up its owner panics
	isCalendarOnly bool           // the users have turned off mail for invitations
}

type text string

func (t text) Size() int64 { return int64(len(t)) }
func (t text) Open() (transport.BodyReader, error) {
	return struct {
		*strings.Reader
		nopCloser
	}{strings.NewReader(string(t)), nopCloser{}}, nil
}

type nopCloser struct{}

func (nopCloser) Close() error { return nil }

var people = map[string]mesh.MailboxID{"eva@x": {1}, "jan@x": {2}, "room@x": {3}, "anna@company.test": {5}, "david@company.test": {6}}

// guests adds n colleagues to people.
func guests(n int) (all []string) {
	for i := range n {
		a := fmt.Sprintf("guest%d@x", i)
		people[a] = mesh.MailboxID{4, byte(i >> 8), byte(i)}
		all = append(all, a)
	}
	return all
}

func newOffice(t *testing.T) *office {
	w := &office{T: t, disk: journaltest.NewDisk(t), had: map[transport.MessageID]bool{}}
	w.open()
	return w
}

func (w *office) open() {
	j := w.disk.Open(w)
	w.rows = rows.New(j, func() time.Time { return now })
	if err := j.Start(w.Context()); err != nil {
		w.Fatal(err)
	}
	w.s = calendars.New(calendars.Deps{
		Rows: w.rows, Now: func() time.Time { return now.Add(w.later) }, Delegate: addressOfDelegate,
		TrustedNow: func() time.Time { return now.Add(w.later - w.clockError) },
		Person: func(m mesh.MailboxID) (calendars.Person, bool) {
			for a, b := range people {
				if b == m {
					if m == w.panicsFor {
						panic("bug")
					}
					p := calendars.Person{Mailbox: m, Address: a, Name: strings.ToUpper(a[:1]) + a[1:3], Mine: func(x string) bool { return x == a },
						Zone: time.UTC, Silent: w.isCalendarOnly}
					if a == "room@x" {
						p.Room = &schedule.Room{Horizon: 90 * 24 * time.Hour, Hours: freebusy.Office(time.UTC)}
						p.MayBook = func(x string) bool { return x != "thief@x" }
					}
					return p, true
				}
			}
			return calendars.Person{}, false
		},
		Ours: func(a string) bool { return strings.HasSuffix(a, "@x") || strings.HasSuffix(a, "@company.test") },
		Waits: func(_, a string) string {
			if a == w.away {
				return "Room is at hq, which cannot be reached."
			}
			return ""
		},
		Members: func(a string) []calendars.Member {
			if a == "all@x" {
				return []calendars.Member{{Address: "eva@x", Name: "Eva"}, {Address: "jan@x", Name: "Jan"}}
			}
			return nil
		},
		Send: func(_ context.Context, m calendars.Mail) error {
			if w.full != "" && strings.HasPrefix(m.To, w.full) {
				return errors.New("no space")
			}
			w.mails = append(w.mails, m)
			return nil
		},
	})
}

// send submits the pending messages to w.mails.
func (w *office) send() {
	w.Helper()
	if err := w.s.Send(w.Context()); err != nil && w.full == "" {
		w.Fatal(err)
	}
}

// post sends and delivers messages until none are pending.
func (w *office) post() {
	w.Helper()
	for w.send(); len(w.mails) > 0; w.send() {
		ms := w.mails
		w.mails = nil
		for _, m := range ms {
			w.deliver(m)
		}
		if err := w.s.WriteNews(w.Context()); err != nil {
			w.Fatal(err)
		}
	}
}

func (w *office) deliver(m calendars.Mail) {
	w.Helper()
	if w.had[m.ID] { // the queue accepts a message once
		return
	}
	w.had[m.ID] = true
	st, err := mime.Parse(bytes.NewReader(m.Text), int64(len(m.Text)))
	if err != nil {
		w.Fatal(err)
	}
	silent := false
	if box, ok := people[m.To]; ok {
		from := calendars.Sender{Address: m.From, Is: func(a string) bool { return a == m.From }, IsGenerated: true}
		silent, err = w.s.Arrived(w.Context(), box, st, text(m.Text), from, true)
	}
	if err != nil {
		w.Fatal(err)
	}
	if !silent {
		w.texts = append(w.texts, m.To+": "+st.Envelope.Subject)
	}
	status := "1.1"
	if m.To == "typo@x" {
		status = calendars.NoSuchPerson
	}
	if people[m.To] != (mesh.MailboxID{}) {
		status = "1.2"
	}
	if !calendars.Ours(m.ID) {
		w.Errorf("a strange id: %s", m.ID)
	}
	w.s.Note(m.ID, status)
}

func event(uid string, hour int, people ...string) string {
	s := fmt.Sprintf("BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nUID:%s\r\nSUMMARY:Planning\r\nDTSTART:20270111T%02d0000Z\r\nDURATION:PT1H\r\n", uid,
		hour)
	if len(people) > 0 {
		s += "ORGANIZER:mailto:" + people[0] + "\r\n"
		for _, p := range people {
			s += "ATTENDEE:mailto:" + p + "\r\n"
		}
	}
	return s + "END:VEVENT\r\nEND:VCALENDAR\r\n"
}

func (w *office) write(who, name, data string) (calendars.Written, error) {
	x := calendars.Write{Mailbox: people[who], Collection: "calendar", Name: name}
	if data != "" {
		x.Data = []byte(data)
	}
	return w.s.Write(w.Context(), x)
}

func (w *office) must(_ calendars.Written, err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

// all returns a summary of a user's calendar.
func (w *office) all(who string) (out []string) {
	w.Helper()
	err := w.s.Objects(people[who], "calendar", func(o *calendars.Object) bool {
		s := o.UID
		for l := range strings.Lines(strings.ReplaceAll(string(o.Data), "\r\n ", "")) {
			if l = strings.TrimSpace(l); strings.HasPrefix(l, "ATTENDEE") && !strings.HasSuffix(l, ":"+"mailto:eva@x") ||
				strings.HasPrefix(l, "STATUS") {
				for _, p := range []string{"ACCEPTED", "DECLINED", "NEEDS-ACTION", "CANCELLED"} {
					if strings.Contains(l, p) {
						s += " " + p
					}
				}
				if _, rest, ok := strings.Cut(l, "SCHEDULE-STATUS="); ok {
					s += " " + rest[:3]
				}
			}
		}
		out = append(out, s)
		return true
	})
	if err != nil {
		w.Fatal(err)
	}
	return out
}

func (w *office) check(who string, want ...string) {
	w.Helper()
	if diff := cmp.Diff(want, w.all(who)); diff != "" {
		w.Errorf("%s:\n%s", who, diff)
	}
}

func TestAMeetingWithAColleagueAndARoom(t *testing.T) {
	w := newOffice(t)
	w.must(w.write("eva@x", "1.ics", event("1", 10, "eva@x", "jan@x", "room@x")))
	w.check("eva@x", "1 NEEDS-ACTION 1.0 NEEDS-ACTION 1.0")
	w.disk.Crash(t) // pending messages are stored with the event
	w.open()
	w.post()
	w.check("eva@x", "1 NEEDS-ACTION 1.2 ACCEPTED 2.0")
	w.check("jan@x", "1 NEEDS-ACTION ACCEPTED")
	w.check("room@x", "1 NEEDS-ACTION ACCEPTED")
	if busy, err := w.s.Busy(people["room@x"], year); err != nil || len(busy) != 1 || busy[0].Start.Hour() != 10 {
		t.Error(busy, err)
	}
	if l, err := w.s.Booked(people["room@x"], year); err != nil || len(l) != 1 || l[0].Title != "eva@x" {
		t.Error(l, err)
	}
	if diff := cmp.Diff([]string{"jan@x: Invitation: Planning"}, w.texts); diff != "" { // no mail for replies or the room
		t.Error(diff)
	}
	in, _, _ := w.s.Changes(people["jan@x"], "inbox", 0)
	if len(in) != 1 {
		t.Errorf("%d in the inbox", len(in))
	}

	w.must(w.write("jan@x", "2.ics", event("2", 10, "jan@x", "room@x")))
	w.post()
	w.check("jan@x", "2 ACCEPTED DECLINED 2.0", "1 NEEDS-ACTION ACCEPTED")
	if diff := cmp.Diff([]string{"jan@x: Invitation: Planning", "jan@x: Roo is unavailable: Planning"}, w.texts); diff != "" {
		t.Error(diff)
	}

	// A new title does not reset the replies.
	w.must(w.write("jan@x", "2.ics", strings.Replace(event("2", 10, "jan@x", "room@x"), "Planning", "Plan", 1)))
	w.post()
	if len(w.texts) != 2 {
		t.Error(w.texts)
	}

	w.later = time.Hour
	w.must(w.write("eva@x", "1.ics", ""))
	w.post()
	w.check("room@x")
	w.check("jan@x", "2 ACCEPTED DECLINED 2.0", "1 NEEDS-ACTION ACCEPTED CANCELLED")
	if len(w.texts) != 3 || w.texts[2] != "jan@x: Canceled: Planning" {
		t.Error(w.texts)
	}
	if busy, _ := w.s.Busy(people["room@x"], year); len(busy) != 0 {
		t.Error(busy)
	}
}

func TestGroupIsExpandedToItsMembers(t *testing.T) {
	w := newOffice(t)
	w.must(w.write("eva@x", "1.ics", event("1", 10, "eva@x", "all@x")))
	w.post()
	w.check("jan@x", "1 NEEDS-ACTION")
	w.check("eva@x", "1 NEEDS-ACTION 1.2")
}

func TestOrganizerIsNotifiedOfUndeliveredInvitations(t *testing.T) {
	w := newOffice(t)
	w.must(w.write("eva@x", "1.ics", event("1", 10, "eva@x", "typo@x")))
	w.post()
	w.check("eva@x", "1 NEEDS-ACTION 3.7")
	if diff := cmp.Diff([]string{"typo@x: Invitation: Planning", "eva@x: Invitation not delivered: typo@x"}, w.texts); diff != "" {
		t.Error(diff)
	}
}

func TestUnreachableRoom(t *testing.T) {
	w := newOffice(t)
	w.away = "room@x"
	w.must(w.write("eva@x", "1.ics", event("1", 10, "eva@x", "room@x")))
	w.post()
	if diff := cmp.Diff([]string{"eva@x: Awaiting response: Planning"}, w.texts); diff != "" {
		t.Error(diff)
	}
}

func TestRepeatedAndInvalidWrites(t *testing.T) {
	w := newOffice(t)
	out, err := w.write("eva@x", "1.ics", event("1", 10))
	if err != nil || !out.Created || !out.Kept {
		t.Fatal(out, err)
	}
	_, err = w.write("eva@x", "2.ics", event("1", 10))
	if c := new(calendars.ConflictError); !errors.As(err, &c) || c.Name != "1.ics" {
		t.Error(err)
	}
	for _, s := range []string{"nonsense", "BEGIN:VCALENDAR\r\nEND:VCALENDAR\r\n", strings.ReplaceAll(event("3", 1), "VEVENT", "VTODO")} {
		if _, err := w.write("eva@x", "3.ics", s); err == nil {
			t.Errorf("taken: %s", s)
		}
	}
	// A move to another calendar is a write there and a deletion here, and sends no notifications.
	if err := w.s.Make(t.Context(), people["eva@x"], calendars.Collection{ID: "work", Kind: calendars.Calendar, Name: "Work"}); err != nil {
		t.Fatal(err)
	}
	w.must(w.write("eva@x", "4.ics", event("4", 10, "eva@x", "jan@x")))
	w.post()
	if _, err := w.s.Write(t.Context(), calendars.Write{Mailbox: people["eva@x"], Collection: "work", Name: "4.ics",
		Data: []byte(event("4", 10, "eva@x", "jan@x"))}); err != nil {
		t.Fatal(err)
	}
	w.must(w.write("eva@x", "4.ics", ""))
	w.post()
	w.check("jan@x", "4 NEEDS-ACTION")
}

func TestClientSeesChanges(t *testing.T) {
	w := newOffice(t)
	for _, n := range []string{"1", "2", "3"} {
		w.must(w.write("eva@x", n, event(n, 10)))
	}
	c, err := w.s.Collection(people["eva@x"], "calendar")
	if err != nil || c.Objects != 3 {
		t.Fatal(c, err)
	}
	w.must(w.write("eva@x", "2", ""))
	w.must(w.write("eva@x", "3", event("3", 11)))
	w.disk.Crash(t)
	w.disk.DropView(t)
	w.open()
	changed, gone, err := w.s.Changes(people["eva@x"], "calendar", c.Rev)
	if err != nil || len(changed) != 1 || changed[0].Name != "3" || !cmp.Equal(gone, []string{"2"}) {
		t.Fatal(changed, gone, err)
	}
	if err := w.s.Drop(t.Context(), people["eva@x"], "calendar"); !errors.Is(err, calendars.ErrDefault) {
		t.Error(err)
	}
	if err := w.s.Drop(t.Context(), people["eva@x"], "contacts"); err != nil {
		t.Error(err)
	}
	if _, err := w.s.Collection(people["eva@x"], "contacts"); !errors.Is(err, calendars.ErrNoCollection) {
		t.Error(err)
	}
	if err := w.s.Remove(t.Context(), people["eva@x"]); err != nil {
		t.Fatal(err)
	}
	w.check("eva@x")
}

// The names of the removed objects exceed one log record.
func TestALargeCalendarIsRemoved(t *testing.T) {
	const events = 25_000
	w := newOffice(t)
	eva := people["eva@x"]
	if err := w.s.Make(t.Context(), eva, calendars.Collection{ID: "old", Kind: calendars.Calendar}); err != nil {
		t.Fatal(err)
	}
	for part := range 5 {
		if err := w.rows.Update(t.Context(), "cal/"+eva.String()+"/", func(tx *rows.Tx) error {
			for i := range events / 5 {
				name := fmt.Sprintf("%0300d", part*events/5+i)
				b, err := cbor.Marshal(calendars.Object{Name: name, UID: name})
				if err != nil {
					return err
				}
				tx.Put("cal/"+eva.String()+"/o/old/"+name, b)
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
	if n, _ := w.size("cal/" + eva.String() + "/o/old/"); n != events {
		t.Fatalf("%d events", n)
	}
	if err := w.s.Drop(t.Context(), eva, "old"); err != nil {
		t.Error(err)
	}
	if _, err := w.s.Collection(eva, "old"); !errors.Is(err, calendars.ErrNoCollection) {
		t.Error(err)
	}
	if n, _ := w.size("cal/" + eva.String() + "/o/"); n > 0 {
		t.Errorf("%d events are left", n)
	}
	if err := w.s.Remove(t.Context(), eva); err != nil {
		t.Error(err)
	}
	if n, _ := w.size("cal/"); n > 0 {
		t.Errorf("%d rows are left", n)
	}
}

// Busy times are extended a year later, although nothing was written.
func TestBusyTimesOfASeriesAreExtended(t *testing.T) {
	w := newOffice(t)
	weekly := strings.Replace(event("1", 10), "END:VEVENT", "RRULE:FREQ=WEEKLY\r\nEND:VEVENT", 1)
	for _, who := range []string{"eva@x", "jan@x"} {
		w.must(w.write(who, "1", weekly))
	}
	w.later = 365 * 24 * time.Hour
	busy := func(who string) int {
		t.Helper()
		l, err := w.s.Busy(people[who], freebusy.Interval{Start: now.Add(w.later + 100*24*time.Hour), End: now.Add(w.later + 128*24*time.Hour)})
		if err != nil {
			t.Fatal(err)
		}
		return len(l)
	}
	// Eva's calendar cannot be changed now: Jan's is computed.
	if err := w.rows.Hold(t.Context(), "cal/"+people["eva@x"].String()+"/"); err != nil {
		t.Fatal(err)
	}
	if a, b, err := busy("eva@x"), busy("jan@x"), w.s.Reindex(t.Context()); a != 0 || b != 0 || !errors.Is(err, rows.ErrHeld) {
		t.Error(a, b, err)
	}
	if a, b := busy("eva@x"), busy("jan@x"); a != 0 || b != 4 {
		t.Errorf("Eva is busy %d times, Jan %d times", a, b)
	}
	w.rows.Release("cal/" + people["eva@x"].String() + "/")
	if err := w.s.Reindex(t.Context()); err != nil || busy("eva@x") != 4 {
		t.Error(busy("eva@x"), err)
	}
}

// BenchmarkBusyTimesOf20People queries a month for users with 60 weekly events each.
func BenchmarkBusyTimesOf20People(b *testing.B) {
	j := journaltest.NewDisk(b).Open(b)
	r := rows.New(j, func() time.Time { return now })
	if err := j.Start(b.Context()); err != nil {
		b.Fatal(err)
	}
	s := calendars.New(calendars.Deps{Rows: r, Now: func() time.Time { return now }, Ours: func(string) bool { return true },
		Person: func(m mesh.MailboxID) (calendars.Person, bool) {
			return calendars.Person{Mailbox: m, Address: "a@x", Mine: func(string) bool { return false }, Zone: time.UTC}, true
		}})
	for who := range 20 {
		for n := range 60 {
			data := strings.Replace(event(fmt.Sprint(n), n%24), "END:VEVENT", "RRULE:FREQ=WEEKLY\r\nEND:VEVENT", 1)
			if _, err := s.Write(b.Context(), calendars.Write{Mailbox: mesh.MailboxID{byte(who + 1)}, Collection: "calendar", Name: fmt.Sprint(n),
				Data: []byte(data)}); err != nil {
				b.Fatal(err)
			}
		}
	}
	month := freebusy.Interval{Start: now, End: now.AddDate(0, 1, 0)}
	b.ReportAllocs()
	for b.Loop() {
		for who := range 20 {
			l, err := s.Busy(mesh.MailboxID{byte(who + 1)}, month)
			if err != nil || len(l) == 0 {
				b.Fatal(err)
			}
		}
	}
}

// copied is a snapshot of the rows, as in a backup.
type copied map[string][]byte

func (c copied) Get(key string) ([]byte, error) { return c[key], nil }
func (c copied) Scan(prefix string, f func(string, []byte) bool) error {
	for _, k := range slices.Sorted(maps.Keys(c)) {
		if strings.HasPrefix(k, prefix) && !f(k, c[k]) {
			break
		}
	}
	return nil
}

func TestRestoreLostAddsCopiesWithoutNotifications(t *testing.T) {
	w := newOffice(t)
	eva := people["eva@x"]
	contact := func(name, phone string) calendars.Write {
		text := "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:" + name + "\r\nFN:" + name + "\r\nTEL:" + phone + "\r\nEND:VCARD\r\n"
		return calendars.Write{Mailbox: eva, Collection: calendars.DefaultContacts, Name: name + ".vcf", UID: name, Data: []byte(text)}
	}
	for _, name := range []string{"ota", "iva", "max"} {
		w.must(w.s.Write(t.Context(), contact(name, "1")))
	}
	w.must(w.write("eva@x", "deleted.ics", event("deleted", 9, "eva@x", "jan@x")))
	w.must(w.write("eva@x", "moved.ics", event("moved", 11, "eva@x", "jan@x")))
	w.must(w.write("eva@x", "same.ics", event("same", 13, "eva@x", "jan@x")))
	w.post()
	backup := copied{}
	if err := w.rows.Scan("cal/", func(k string, b []byte) bool { backup[k] = bytes.Clone(b); return true }); err != nil {
		t.Fatal(err)
	}

	w.later = time.Hour
	w.must(w.write("eva@x", "deleted.ics", ""))
	w.must(w.write("eva@x", "moved.ics", event("moved", 15, "eva@x", "jan@x")))
	w.must(w.s.Write(t.Context(), calendars.Write{Mailbox: eva, Collection: calendars.DefaultContacts, Name: "ota.vcf"}))
	w.must(w.s.Write(t.Context(), contact("iva", "")))
	w.post()
	w.check("jan@x", "same NEEDS-ACTION", "deleted NEEDS-ACTION CANCELLED", "moved NEEDS-ACTION")

	restored := func(want int) (uids []string, all string) {
		t.Helper()
		n, err := w.s.RestoreLost(t.Context(), eva, backup, eva)
		if err != nil || n != want {
			t.Errorf("%d entries came back, want %d: %v", n, want, err)
		}
		cs, err := w.s.Collections(eva)
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range cs {
			if c.Name != "Restored" {
				continue
			}
			if err := w.s.Objects(eva, c.ID, func(o *calendars.Object) bool {
				uids, all = append(uids, c.ID+"/"+o.Name), all+string(o.Data)
				return true
			}); err != nil {
				t.Fatal(err)
			}
		}
		return uids, all
	}
	uids, all := restored(4)
	for _, want := range []string{"DTSTART:20270111T090000Z", "DTSTART:20270111T110000Z", "FN:ota", "FN:iva\r\nTEL:1"} {
		if !strings.Contains(all, want) {
			t.Errorf("%s is missing in\n%s", want, all)
		}
	}
	if again, _ := restored(0); len(uids) != 4 || len(again) != 4 {
		t.Error("restored twice:", uids, again)
	}
	// Deleting the restored copies sends no cancellations either.
	for _, x := range uids {
		c, name, _ := strings.Cut(x, "/")
		w.must(w.s.Write(t.Context(), calendars.Write{Mailbox: eva, Collection: c, Name: name}))
	}
	waits := 0
	w.rows.Scan("calsend/", func(string, []byte) bool { waits++; return true })
	if w.post(); waits > 0 {
		t.Error("a notification was sent")
	}
	w.check("jan@x", "same NEEDS-ACTION", "deleted NEEDS-ACTION CANCELLED", "moved NEEDS-ACTION")
	restored(4) // deleted copies can be restored again
}
