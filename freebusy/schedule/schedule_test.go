package schedule

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"posthouse/freebusy/ical"
)

var prague, _ = time.LoadLocation("Europe/Prague")

var start = time.Date(2027, 1, 4, 9, 0, 0, 0, time.UTC)

// company simulates users with one calendar each, and the messages between them.
type company struct {
	t       *testing.T
	now     time.Time
	objects map[string]map[string]*ical.Component // by user and UID
	inbox   map[string][]string
	ledgers map[string]Ledger // by room and UID
	seen    map[string]string
	held    []mail // in transit
	hold    bool
	outbox  []string // messages to external addresses

	refusals []*Refusal
	// mailed counts the messages that each colleague gets as mail, which includes those that a quiet update has overtaken.
	mailed map[string]int
}

type mail struct {
	from string
	Message
}

func newCompany(t *testing.T) *company {
	return &company{t: t, now: start, objects: map[string]map[string]*ical.Component{}, inbox: map[string][]string{},
		ledgers: map[string]Ledger{}, seen: map[string]string{}, mailed: map[string]int{}}
}

// mainAddress knows that info@x is an alias of jan@x.
func mainAddress(a string) string {
	if a == "info@x" {
		return "jan@x"
	}
	return a
}

var rooms = map[string]string{"room@x": "Big room", "attic@x": "The attic, left"}

func isResource(address string) bool { return rooms[address] != "" || address == "car@x" }

func (w *company) calendar(who string) *Calendar {
	return &Calendar{Address: who, Mine: func(a string) bool { return mainAddress(a) == who }, Main: mainAddress,
		Room: func(a string) string { return rooms[a] }, Ours: func(a string) bool { return strings.HasSuffix(a, "@x") }, Zone: prague,
		IsResource: isResource, Now: w.now}
}

// put saves an object as a calendar app does; "" deletes it.
func (w *company) put(who, uid, events string) error {
	w.t.Helper()
	c := w.calendar(who)
	old := w.objects[who][uid]
	c.Seen = w.seen[who+uid]
	var o *ical.Component
	if events != "" {
		var err error
		if o, err = ical.Parse([]byte("BEGIN:VCALENDAR\n" + events + "END:VCALENDAR\n")); err != nil {
			w.t.Fatal(err)
		}
	}
	ref := o
	if ref == nil {
		ref = old
	}
	var ms []Message
	if c.IsOrganizer(ref) {
		ms = c.Organize(old, o)
	} else {
		var err error
		if ms, err = c.Attend(old, o); err != nil {
			return err
		}
	}
	w.store(who, uid, o)
	w.remember(who, uid, old)
	for _, m := range ms {
		w.remember(who, uid, m.Data)
	}
	w.send(who, ms)
	return nil
}

func (w *company) store(who, uid string, o *ical.Component) {
	if w.objects[who] == nil {
		w.objects[who] = map[string]*ical.Component{}
	}
	if o == nil {
		delete(w.objects[who], uid)
		return
	}
	o, err := ical.Parse(o.Bytes()) // as if read from disk
	if err != nil {
		w.t.Fatal(err)
	}
	w.objects[who][uid] = o
}

// remember records the version of a deleted object.
func (w *company) remember(who, uid string, o *ical.Component) {
	if w.objects[who][uid] == nil {
		w.seen[who+uid] = max(w.seen[who+uid], Version(o))
	}
}

func (w *company) send(from string, ms []Message) {
	for _, m := range ms {
		if !strings.HasSuffix(m.To, "@x") {
			w.outbox = append(w.outbox, m.Method+" "+m.To)
			continue
		}
		if w.hold {
			w.held = append(w.held, mail{from, m})
			continue
		}
		w.deliver(mail{from, m})
	}
}

func (w *company) deliver(m mail) {
	w.t.Helper()
	m.To = mainAddress(m.To)
	if !m.Quiet {
		w.mailed[m.To]++
	}
	data, err := ical.Parse(m.Data.Bytes())
	if err != nil {
		w.t.Fatal(err)
	}
	uid := data.Events()[0].Value("UID")
	c, old := w.calendar(m.To), w.objects[m.To][uid]
	c.Seen = w.seen[m.To+uid]
	defer w.remember(m.To, uid, data)
	if isResource(m.To) {
		a := c.Book(testRoom, Booking{old, w.ledgers[m.To+uid]}, Request{Message: data, From: is(m.from), IsKnown: true}, w.others(m.To, uid))
		if !a.Applied {
			w.t.Errorf("%s to %s stays mail", m.Method, m.To)
		}
		w.answered(m.To, uid, a)
		return
	}
	r := c.Receive(old, data, is(m.from), true, m.Quiet)
	if !r.Applied {
		w.t.Errorf("%s to %s stays mail", m.Method, m.To)
	}
	if old == nil && r.Object != nil {
		replies, err := c.Inherit(r.Object, func(uid string) (*ical.Component, error) { return w.objects[m.To][uid], nil })
		w.must(err)
		r.Tell = append(r.Tell, replies...)
	}
	if r.Object != nil || r.Remove {
		w.store(m.To, uid, r.Object)
	}
	if r.Inbox {
		w.inbox[m.To] = append(w.inbox[m.To], m.Method)
	}
	w.send(m.To, r.Tell)
	if r.Answer != "" {
		ms := c.ShareAnswers(r.Object, []string{r.Answer})
		w.store(m.To, uid, r.Object)
		w.send(m.To, ms)
	}
}

// release delivers the held messages in the given order.
func (w *company) release(order func(i, n int) int) {
	w.hold = false
	ms := w.held
	w.held = nil
	for i := range ms {
		w.deliver(ms[order(i, len(ms))])
	}
}

// shows returns an attendee's response to each date, as a user's calendar records it.
func (w *company) shows(who, uid, of string) string {
	o := w.objects[who][uid]
	if o == nil {
		return "gone"
	}
	c := w.calendar(who)
	var out []string
	d := c.dates(o)
	for _, k := range d.keys() {
		s := "no attendee"
		if a := attendee(d[k], of); a != nil {
			s = strings.TrimSpace(partstat(a) + " " + a.Param("SCHEDULE-STATUS"))
		}
		if d[k].Value("STATUS") == "CANCELLED" {
			s = "CANCELLED"
		}
		out = append(out, strings.TrimSpace(k+" "+s))
	}
	return strings.Join(out, ", ")
}

func (w *company) check(who, uid, of, want string) {
	w.t.Helper()
	if got := w.shows(who, uid, of); got != want {
		w.t.Errorf("%s sees of %s: %q, want %q", who, of, got, want)
	}
}

func (w *company) heard(who string, want ...string) {
	w.t.Helper()
	if diff := cmp.Diff(want, w.inbox[who]); diff != "" {
		w.t.Errorf("%s's inbox:\n%s", who, diff)
	}
	delete(w.inbox, who)
}

func is(who string) func(string) bool {
	return func(a string) bool { return mainAddress(a) == who }
}

func event(lines string, people ...string) string {
	s := "BEGIN:VEVENT\nUID:1\nORGANIZER:mailto:eva@x\nATTENDEE;PARTSTAT=ACCEPTED:mailto:eva@x\n"
	for _, p := range people {
		who, answer, _ := strings.Cut(p, " ")
		if answer == "" {
			answer = "PARTSTAT=NEEDS-ACTION"
		}
		s += "ATTENDEE;" + answer + ":mailto:" + who + "\n"
	}
	return s + lines + "\nEND:VEVENT\n"
}

const (
	monday = "DTSTART;TZID=Europe/Prague:20270111T100000\nDTEND;TZID=Europe/Prague:20270111T110000"
	later  = "DTSTART;TZID=Europe/Prague:20270111T150000\nDTEND;TZID=Europe/Prague:20270111T160000"
	series = monday + "\nRRULE:FREQ=WEEKLY;COUNT=4"
	second = "20270118T090000Z"
)

func date2(lines string, people ...string) string {
	return event("RECURRENCE-ID;TZID=Europe/Prague:20270118T100000\n"+lines, people...)
}

const (
	secondAt    = "DTSTART;TZID=Europe/Prague:20270118T100000\nDTEND;TZID=Europe/Prague:20270118T110000"
	secondLater = "DTSTART;TZID=Europe/Prague:20270118T150000\nDTEND;TZID=Europe/Prague:20270118T160000"
	secondOut   = "\nEXDATE;TZID=Europe/Prague:20270118T100000"
)

func (w *company) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func TestInvitationReachesColleagueAndReplyReturns(t *testing.T) {
	w := newCompany(t)
	w.hold = true
	w.must(w.put("eva@x", "1", event(monday, "jan@x", "ota@x")))
	w.check("eva@x", "1", "jan@x", "NEEDS-ACTION 1.0")
	w.release(func(i, _ int) int { return i })
	w.check("jan@x", "1", "jan@x", "NEEDS-ACTION")
	w.heard("jan@x", "REQUEST")
	Status(w.objects["eva@x"]["1"], "jan@x", "1.2")
	w.check("eva@x", "1", "jan@x", "NEEDS-ACTION 1.2")
	w.heard("eva@x")
	w.heard("ota@x", "REQUEST")

	w.must(w.put("jan@x", "1", event(monday+"\nX-MINE:1", "jan@x PARTSTAT=ACCEPTED", "ota@x PARTSTAT=ACCEPTED")))
	w.check("eva@x", "1", "jan@x", "ACCEPTED 2.0")
	w.heard("eva@x", "REPLY")
	w.check("ota@x", "1", "jan@x", "ACCEPTED")
	w.check("jan@x", "1", "ota@x", "NEEDS-ACTION") // no attendee can respond for another
	w.heard("ota@x")
	w.heard("jan@x")
}

func TestAnAttendeeCannotMoveTheMeeting(t *testing.T) {
	w := newCompany(t)
	w.must(w.put("eva@x", "1", event(monday, "jan@x")))
	if err := w.put("jan@x", "1", event(later, "jan@x PARTSTAT=ACCEPTED")); err != ErrNotYours {
		t.Fatal(err)
	}
}

func TestChangedDateResetsOnlyItsOwnResponses(t *testing.T) {
	w := newCompany(t)
	w.must(w.put("eva@x", "1", event(series, "jan@x", "room@x")))
	w.must(w.put("jan@x", "1", event(series, "jan@x PARTSTAT=ACCEPTED", "room@x")))
	w.check("eva@x", "1", "room@x", "ACCEPTED 2.0")
	w.heard("jan@x", "REQUEST")
	w.must(w.put("eva@x", "1", event(series, "jan@x", "room@x")+date2(secondLater, "jan@x", "room@x")))
	w.check("eva@x", "1", "jan@x", "ACCEPTED 2.0, "+second+" NEEDS-ACTION 1.0")
	w.check("jan@x", "1", "jan@x", "ACCEPTED, "+second+" NEEDS-ACTION")
	w.check("eva@x", "1", "room@x", "ACCEPTED 2.0, "+second+" ACCEPTED 2.0")
	w.heard("jan@x", "REQUEST")
}

func TestAnAttendeeDeclinesOneDate(t *testing.T) {
	for name, put := range map[string]string{
		"by an answer": event(series, "jan@x PARTSTAT=ACCEPTED", "ota@x") + date2(secondAt, "jan@x PARTSTAT=DECLINED", "ota@x"),
		"by removal":   event(series+secondOut, "jan@x PARTSTAT=ACCEPTED", "ota@x"),
	} {
		t.Run(name, func(t *testing.T) {
			w := newCompany(t)
			w.must(w.put("eva@x", "1", event(series, "jan@x", "ota@x")))
			w.must(w.put("jan@x", "1", event(series, "jan@x PARTSTAT=ACCEPTED", "ota@x")))
			w.heard("eva@x", "REPLY")
			w.heard("ota@x", "REQUEST")
			w.must(w.put("jan@x", "1", put))
			w.check("eva@x", "1", "jan@x", "ACCEPTED 2.0, "+second+" DECLINED 2.0")
			w.heard("eva@x", "REPLY")
			w.heard("ota@x")
		})
	}
}

func TestOrganizerDeletions(t *testing.T) {
	set := func(t *testing.T) *company {
		w := newCompany(t)
		w.must(w.put("eva@x", "1", event(series, "jan@x", "room@x")))
		w.heard("jan@x", "REQUEST")
		w.heard("eva@x", "REPLY") // the room's
		if len(w.taken("1")) != 4 {
			t.Fatal(w.taken("1"))
		}
		w.now = w.now.Add(time.Hour)
		return w
	}
	t.Run("the event", func(t *testing.T) {
		w := set(t)
		w.must(w.put("eva@x", "1", ""))
		w.check("eva@x", "1", "jan@x", "gone")
		w.check("jan@x", "1", "jan@x", "CANCELLED")
		w.heard("jan@x", "CANCEL")
		w.check("room@x", "1", "room@x", "gone")
		w.heard("room@x")
		if len(w.objects["room@x"]) != 0 {
			t.Error(w.taken("1"))
		}
		w.must(w.put("jan@x", "1", "")) // a canceled event causes no reply
		w.heard("eva@x")
	})
	t.Run("a date", func(t *testing.T) {
		w := set(t)
		w.must(w.put("eva@x", "1", event(series+secondOut, "jan@x", "room@x")))
		w.check("jan@x", "1", "jan@x", "NEEDS-ACTION, "+second+" CANCELLED")
		w.heard("jan@x", "CANCEL")
		if len(w.taken("1")) != 3 {
			t.Error(w.taken("1"))
		}
	})
	t.Run("an attendee", func(t *testing.T) {
		w := set(t)
		w.must(w.put("eva@x", "1", event(series)))
		w.check("jan@x", "1", "jan@x", "CANCELLED")
		w.heard("jan@x", "CANCEL")
		w.check("room@x", "1", "room@x", "gone")
	})
}

func TestClientSchedulingIsNotDuplicated(t *testing.T) {
	w := newCompany(t)
	w.must(w.put("eva@x", "1", event(monday, "jan@x SCHEDULE-AGENT=CLIENT", "ota@x")))
	w.check("jan@x", "1", "jan@x", "gone")
	w.check("eva@x", "1", "jan@x", "NEEDS-ACTION")
	w.heard("ota@x", "REQUEST")
	w.must(w.put("eva@x", "1", event(monday, "jan@x SCHEDULE-AGENT=CLIENT", "ota@x SCHEDULE-AGENT=CLIENT")))
	w.heard("ota@x") // and no cancellation, because the meeting still takes place
}

func TestDeletingAnInvitationDeclinesIt(t *testing.T) {
	w := newCompany(t)
	w.must(w.put("eva@x", "1", event(monday, "jan@x")))
	w.must(w.put("jan@x", "1", ""))
	w.check("eva@x", "1", "jan@x", "DECLINED 2.0")
	w.heard("eva@x", "REPLY")
}

func TestStaleWriteKeepsResponses(t *testing.T) {
	w := newCompany(t)
	w.must(w.put("eva@x", "1", event(monday, "jan@x")))
	w.must(w.put("jan@x", "1", event(monday, "jan@x PARTSTAT=ACCEPTED")))
	// Eva's app has not seen the response, and saves a new description.
	w.must(w.put("eva@x", "1", event(monday+"\nDESCRIPTION:bring coffee", "jan@x")))
	w.check("eva@x", "1", "jan@x", "ACCEPTED 2.0")
	w.check("jan@x", "1", "jan@x", "ACCEPTED")
	if got := w.objects["jan@x"]["1"].Events()[0].Text("DESCRIPTION"); got != "bring coffee" {
		t.Error(got)
	}
	w.heard("jan@x", "REQUEST") // only the first one: a changed description notifies nobody
}

func TestExternalGuestsAreNotifiedOnlyOfTimeLocationAndLinks(t *testing.T) {
	w := newCompany(t)
	w.must(w.put("eva@x", "1", event(monday, "guest@else.net", "jan@x")))
	w.must(w.put("eva@x", "1", event(monday+"\nDESCRIPTION:bring coffee", "guest@else.net", "jan@x")))
	w.must(w.put("eva@x", "1", event(monday+"\nDESCRIPTION:bring coffee", "guest@else.net")))
	w.must(w.put("eva@x", "1", event(monday+"\nDESCRIPTION:bring coffee\\nhttps://meet.example/1", "guest@else.net")))
	w.must(w.put("eva@x", "1", event(later+"\nDESCRIPTION:https://meet.example/1", "guest@else.net")))
	w.must(w.put("eva@x", "1", ""))
	if diff := cmp.Diff([]string{"REQUEST guest@else.net", "REQUEST guest@else.net", "REQUEST guest@else.net", "CANCEL guest@else.net"},
		w.outbox); diff != "" {
		t.Error(diff)
	}
}

func TestReplyToOldTimeIsIgnored(t *testing.T) {
	w := newCompany(t)
	w.must(w.put("eva@x", "1", event(monday, "jan@x")))
	w.hold = true
	w.must(w.put("jan@x", "1", event(monday, "jan@x PARTSTAT=ACCEPTED")))
	w.must(w.put("eva@x", "1", event(later, "jan@x")))
	w.release(func(i, _ int) int { return i })
	w.check("eva@x", "1", "jan@x", "NEEDS-ACTION 1.0")
	w.check("jan@x", "1", "jan@x", "NEEDS-ACTION")
}

func TestReplyToCanceledDateIsAbsorbed(t *testing.T) {
	w := newCompany(t)
	w.must(w.put("eva@x", "1", event(series, "jan@x")))
	w.hold = true
	w.must(w.put("jan@x", "1", event(series, "jan@x")+date2(secondAt, "jan@x PARTSTAT=DECLINED")))
	w.must(w.put("eva@x", "1", event(series+secondOut, "jan@x")))
	w.release(func(i, _ int) int { return i }) // deliver fails the test if the reply remains mail
	w.check("eva@x", "1", "jan@x", "NEEDS-ACTION 1.0")
}

func TestAttendeeInvitedByAnotherAddressStaysInvited(t *testing.T) {
	w := newCompany(t)
	w.must(w.put("eva@x", "1", event(monday, "info@x")))
	w.must(w.put("jan@x", "1", event(monday, "info@x PARTSTAT=ACCEPTED")))
	w.check("eva@x", "1", "info@x", "ACCEPTED 2.0")
	for _, now := range [][]string{{"jan@x"}, {"jan@x", "info@x"}, {"jan@x"}} {
		w.must(w.put("eva@x", "1", event(monday, now...)))
		w.check("eva@x", "1", "jan@x", "ACCEPTED 2.0")
		w.check("jan@x", "1", "jan@x", "ACCEPTED")
	}
}

func TestCanceledEventCanBeRestored(t *testing.T) {
	w := newCompany(t)
	w.must(w.put("eva@x", "1", event(series, "jan@x", "room@x")))
	w.must(w.put("jan@x", "1", event(series, "jan@x PARTSTAT=DECLINED", "room@x")))
	w.must(w.put("eva@x", "1", event(series)))
	w.check("jan@x", "1", "jan@x", "CANCELLED")
	w.check("room@x", "1", "room@x", "gone")
	w.must(w.put("eva@x", "1", event(series, "jan@x", "room@x")))
	w.check("jan@x", "1", "jan@x", "NEEDS-ACTION")
	w.check("room@x", "1", "room@x", "ACCEPTED")
	// The same for one date.
	w.must(w.put("eva@x", "1", event(series+secondOut, "jan@x", "room@x")))
	w.check("jan@x", "1", "jan@x", "NEEDS-ACTION, "+second+" CANCELLED")
	w.must(w.put("eva@x", "1", event(series, "jan@x", "room@x")))
	w.check("jan@x", "1", "jan@x", "NEEDS-ACTION")
	if c, o := w.calendar("room@x"), w.objects["room@x"]["1"]; !c.hasOccurrence(o, second) {
		t.Errorf("the room is free again: %s", o.Bytes())
	}
}

func TestRepeatedAndOldMessagesChangeNothing(t *testing.T) {
	w := newCompany(t)
	w.hold = true
	w.must(w.put("eva@x", "1", event(monday, "jan@x", "room@x")))
	w.must(w.put("eva@x", "1", event(later, "jan@x", "room@x")))
	ms := slices.Clone(w.held)
	w.release(func(i, n int) int { return n - 1 - i }) // the newest first
	at := func(who string) string { return w.objects[who]["1"].Events()[0].Value("DTSTART") }
	for range 2 {
		if at("jan@x") != "20270111T150000" || at("room@x") != "20270111T150000" {
			t.Fatal(at("jan@x"), at("room@x"))
		}
		for _, m := range ms {
			w.deliver(m)
		}
	}
	w.heard("jan@x", "REQUEST")
	w.check("eva@x", "1", "room@x", "ACCEPTED 2.0")
}

func TestExternalGuestsChangeOnlyTheirOwnResponse(t *testing.T) {
	w := newCompany(t)
	w.must(w.put("eva@x", "1", event(monday, "guest@else.net")))
	c, old := w.calendar("eva@x"), w.objects["eva@x"]["1"]
	reply := func(of string) *ical.Component {
		m, err := ical.Parse([]byte("BEGIN:VCALENDAR\nMETHOD:REPLY\nBEGIN:VEVENT\nUID:1\nDTSTAMP:20270105T100000Z\nORGANIZER:mailto:eva@x\n" +
			"ATTENDEE;PARTSTAT=ACCEPTED:mailto:" + of + "\nEND:VEVENT\nEND:VCALENDAR\n"))
		if err != nil {
			t.Fatal(err)
		}
		return m
	}
	if r := c.Receive(old, reply("guest@else.net"), is("guest@else.net"), false, false); r.Object == nil ||
		partstat(attendee(r.Object.Events()[0], "guest@else.net")) != "ACCEPTED" {
		t.Errorf("%+v", r)
	}
	for _, x := range [][2]string{{"guest@else.net", "thief@else.net"}, {"thief@else.net", "thief@else.net"}} {
		if r := c.Receive(old, reply(x[0]), is(x[1]), false, false); r.Applied || r.Object != nil {
			t.Errorf("%v: %+v", x, r)
		}
	}
	invitation, _ := ical.Parse([]byte("BEGIN:VCALENDAR\nMETHOD:REQUEST\n" + strings.ReplaceAll(event(monday, "jan@x"), "eva@x",
		"guest@else.net") + "END:VCALENDAR\n"))
	if r := w.calendar("jan@x").Receive(nil, invitation, is("guest@else.net"), false, false); r.Applied {
		t.Error("an invitation from outside was applied")
	}
	if r := w.calendar("jan@x").Receive(nil, invitation, is("ota@x"), true, false); r.Applied {
		t.Error("an invitation in another's name was applied")
	}
}

func ExampleMessage_Key() {
	c := &Calendar{Mine: func(a string) bool { return a == "eva@x" }, Ours: func(string) bool { return true }, Zone: time.UTC, Now: start}
	o, _ := ical.Parse([]byte("BEGIN:VCALENDAR\n" + event(monday, "jan@x") + "END:VCALENDAR\n"))
	m := c.Organize(nil, o)
	fmt.Println(len(m), m[0].Method, m[0].To, len(m[0].Key()))
	// Output: 1 REQUEST jan@x 32
}

func TestResponsesAreSharedInBatchesExceptInLargeMeetings(t *testing.T) {
	for _, tt := range []struct {
		name             string
		guests, answered int
		outside          bool // add an external guest
		want             int
	}{
		{"one of three answers: the other two hear of it", 3, 1, false, 2},
		{"two of three answer: each hears of the other", 3, 2, false, 3},
		{"the only guest answers", 1, 1, false, 0},
		{"nobody outside hears of it", 3, 1, true, 2},
		{"all of the largest meeting whose guests hear of each other", MaxSharing, MaxSharing, false, MaxSharing},
		{"one more", MaxSharing + 1, MaxSharing + 1, false, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := newCompany(t)
			var guests []string
			for i := range tt.guests {
				guests = append(guests, fmt.Sprintf("guest%d@x", i))
			}
			all := guests
			if tt.outside {
				all = append(slices.Clone(guests), "zora@example.net")
			}
			w.must(w.put("eva@x", "1", event(monday, all...)))
			w.hold = true
			for _, g := range guests[:tt.answered] {
				o := w.objects[g]["1"].Clone()
				w.calendar(g).invited(o.Events()[0]).SetParam("PARTSTAT", "ACCEPTED")
				w.must(w.put(g, "1", string(o.Events()[0].Bytes())))
			}
			o, c := w.objects["eva@x"]["1"], w.calendar("eva@x")
			for _, m := range w.held {
				r := c.Receive(o, m.Data, is(m.from), true, false)
				if r.Answer != m.from || len(r.Tell) > 0 {
					t.Fatalf("%+v", r)
				}
				o = r.Object
			}
			ms := c.ShareAnswers(o, guests[:tt.answered])
			if len(w.held) != tt.answered || len(ms) != tt.want {
				t.Fatalf("%d answers, %d messages, want %d", len(w.held), len(ms), tt.want)
			}
			w.store("eva@x", "1", o)
			w.hold = false
			w.send("eva@x", ms)
			for i, g := range guests {
				want := "NEEDS-ACTION"
				if tt.want > 0 || i == 0 {
					want = "ACCEPTED"
				}
				w.check(g, "1", guests[0], want)
				if len(w.inbox[g]) != 1 {
					t.Errorf("%s heard %v", g, w.inbox[g])
				}
			}
		})
	}
}
