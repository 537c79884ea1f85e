package schedule

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"posthouse/freebusy/ical"
)

// Received is what a message does to a calendar.
type Received struct {
	// Applied says that the calendar has it now, or had it before, so that it need
	// not be read as mail too.
	Applied bool
	// Object is what is stored from now on; nil: nothing changes. Remove says that
	// it goes.
	Object *ical.Component
	Remove bool
	// Inbox says that the owner should hear of it.
	Inbox bool
	// Tell has the messages that follow.
	Tell []Message
	// Answer is the address of an attendee whose answer has changed the organiser's
	// object, or "": the colleagues hear of it by ShareAnswers.
	Answer string
}

// Receive applies a message of RFC 5546 to the object old that has its UID, nil
// for none. from reports whether an address is the sender's, and known says that the sender has
// logged in: from outside only an answer is believed, about its sender alone. What
// is not Applied stays mail.
func (c *Calendar) Receive(old, m *ical.Component, from func(address string) bool, known, quiet bool) Received {
	events := m.Events()
	if len(events) == 0 || len(events) > 500 {
		return Received{}
	}
	uid := events[0].Value("UID")
	for _, e := range events {
		if e.Value("UID") != uid || uid == "" || e.Name != "VEVENT" && e.Name != "VTODO" {
			return Received{}
		}
	}
	m = c.aligned(old, m)
	organiser := ical.Address(events[0].Get("ORGANIZER"))
	switch method := strings.ToUpper(strings.TrimSpace(m.Value("METHOD"))); {
	case method == "REPLY":
		if old == nil && known && c.Mine(organiser) && c.Seen != "" {
			return Received{Applied: true} // the event was deleted meanwhile
		}
		return c.replied(old, m, from)
	case !known || !from(organiser) || c.Mine(organiser):
		return Received{}
	case old == nil && Version(m) <= c.Seen:
		return Received{Applied: true}
	case old != nil && !c.isSameUser(ical.Address(old.Events()[0].Get("ORGANIZER")), organiser):
		return Received{} // somebody else's UID
	case method == "REQUEST" && slices.ContainsFunc(events, func(e *ical.Component) bool { return c.invited(e) != nil }):
		return c.invitation(old, m, quiet)
	case method == "CANCEL":
		return c.cancelled(old, m)
	}
	return Received{}
}

// invitation takes what the organiser sends. A message with the series has all of
// it; one without has some of its dates.
func (c *Calendar) invitation(old, m *ical.Component, quiet bool) Received {
	was, now := c.dates(old), c.dates(m)
	if series := now[""]; series != nil { // a message about one date may have overtaken it
		for d, e := range was {
			if now[d] == nil && d != "" && newer(e, series) && !strings.EqualFold(e.Value("STATUS"), "CANCELLED") {
				now[d] = e
			}
		}
	}
	changed := false
	for _, d := range now.keys() {
		e, before := now[d], was[d]
		e.Del(earlier)
		if before != nil && !newer(e, before) {
			now[d] = before
			continue
		}
		changed = true
		holds, _ := c.holds(old, was, m, e, d)
		if !holds {
			quiet = false // the message that should have told of it is still on its way
		}
		if before == nil {
			before = was[""]
		}
		if me, w := c.invited(e), c.invited(before); me != nil && w != nil && holds &&
			!strings.EqualFold(before.Value("STATUS"), "CANCELLED") {
			// An answer stands as long as the time does, and nobody cancels.
			me.SetParam("PARTSTAT", w.Param("PARTSTAT"))
		}
		if me, w := c.invited(e), c.invited(before); me != nil && w != nil {
			me.SetParam(replied, w.Param(replied))
		}
		if before != nil {
			c.keepOwn(e, before)
		}
	}
	if !changed {
		return Received{Applied: true}
	}
	o := ical.New("")
	for _, z := range append(zones(m), zones(orEmpty(old))...) {
		if !slices.ContainsFunc(o.Sub, func(x *ical.Component) bool { return x.Value("TZID") == z.Value("TZID") }) {
			o.Sub = append(o.Sub, z)
		}
	}
	if now[""] == nil { // some dates: the others stay
		for d, e := range was {
			if now[d] == nil {
				now[d] = e
			}
		}
	}
	for _, d := range now.keys() {
		o.Sub = append(o.Sub, now[d])
	}
	return Received{Applied: true, Object: o, Inbox: !quiet}
}

func orEmpty(o *ical.Component) *ical.Component {
	if o == nil {
		return &ical.Component{}
	}
	return o
}

// keepOwn gives a new version the owner's alarms, and whether it keeps the owner busy.
func (c *Calendar) keepOwn(e, before *ical.Component) {
	e.Sub = slices.DeleteFunc(e.Sub, func(s *ical.Component) bool { return s.Name == "VALARM" })
	for _, s := range before.Sub {
		if s.Name == "VALARM" {
			e.Sub = append(e.Sub, s.Clone())
		}
	}
	if p := before.Get("TRANSP"); p != nil {
		e.Set("TRANSP", p.Value)
	}
	if before.Private() && !e.Private() { // the owner may have made it private, so only the owner reveals it
		e.Set("CLASS", "PRIVATE")
	}
}

// cancelled marks an event, or some of its dates, as cancelled.
func (c *Calendar) cancelled(old, m *ical.Component) Received {
	was := c.dates(old)
	if len(was) == 0 {
		return Received{Applied: true} // never seen, or gone
	}
	o := old.Clone()
	now, changed := c.dates(o), false
	for d, e := range c.dates(m) {
		before := was[d]
		if before == nil {
			before = was[""]
		}
		if before == nil || sequence(e) < sequence(before) || sequence(e) == sequence(before) && stamped(e) <= stamped(before) {
			continue
		}
		changed = true
		switch {
		case d == "":
			for _, x := range now {
				x.Set("STATUS", "CANCELLED")
				x.Set("SEQUENCE", e.Value("SEQUENCE"))
				x.Set("DTSTAMP", stamped(e))
			}
		case now[d] != nil:
			now[d].Set("STATUS", "CANCELLED")
			now[d].Set("SEQUENCE", e.Value("SEQUENCE"))
			now[d].Set("DTSTAMP", stamped(e))
		default:
			x := forOthers(e)
			x.Set("STATUS", "CANCELLED")
			o.Sub = append(o.Sub, x)
		}
	}
	switch {
	case !changed:
		return Received{Applied: true}
	case c.regretted(old, o, m):
		return Received{Applied: true, Remove: true, Inbox: true}
	}
	return Received{Applied: true, Object: o, Inbox: true}
}

// regret is how long organisers are offered to take back what they did.
const regret = 10 * time.Minute

// regretted reports whether the cancellation m leaves nothing to keep in the calendar: all of it
// is cancelled, and it was an invitation that somebody has taken back before it was answered, or
// the later dates of a series that stands there.
func (c *Calendar) regretted(old, o, m *ical.Component) bool {
	if !cancelled(c.dates(o)) {
		return false
	}
	if related(old, "FIRST") != "" {
		return true
	}
	for _, e := range old.Events() {
		made, ok1 := old.Stamp(e.Get("DTSTAMP"), time.UTC)
		back, ok2 := m.Stamp(m.Events()[0].Get("DTSTAMP"), time.UTC)
		me := c.invited(e)
		if !ok1 || !ok2 || back.Sub(made.Time) > regret || me == nil || partstat(me) != "NEEDS-ACTION" {
			return false
		}
	}
	return true
}

// replied notes an attendee's answer in the organiser's event.
func (c *Calendar) replied(old, m *ical.Component, from func(string) bool) Received {
	if old == nil || !c.Organiser(old) {
		return Received{}
	}
	o := old.Clone()
	now, known, who := c.dates(o), false, ""
	answers := c.dates(m)
	c.extendToUnchangedDates(o, now, answers, from)
	// The series comes last: a date that is made from it begins with the answer from before.
	for _, d := range slices.Backward(answers.keys()) {
		e := answers[d]
		i := slices.IndexFunc(e.Props, func(p *ical.Property) bool { return p.Name == "ATTENDEE" && from(ical.Address(p)) })
		if i < 0 {
			continue
		}
		answer := e.Props[i]
		address := ical.Address(answer)
		x := now[d]
		if x == nil && now[""] != nil && d != "" {
			if c.attendee(now[""], address) == nil {
				continue
			}
			if !c.happens(old, d) { // the date was cancelled meanwhile
				known = true
				continue
			}
			s, _ := m.RecurrenceID(e, c.Zone)
			x = o.Single(now[""], s)
		}
		a := c.attendee(x, address)
		if a == nil {
			continue
		}
		known = true
		// An answer to an earlier time does not count for the present one.
		if sequence(e) < sequence(x) || stamped(e) <= a.Param(replied) {
			continue
		}
		if c.isResource(a) && e.Get("DTSTART") != nil && c.start(m, e) != c.start(o, x) {
			continue // the date was moved and then reset, which also resets its SEQUENCE
		}
		comment := CommentOf(e)
		if comment == CommentOf(x) { // the organiser's own, which came back
			comment = ""
		}
		isException := now[d] == nil && answers[""] != nil // the answer to the series is about to change
		if !isException && a.Param(replied) != "" && partstat(a) == partstat(answer) && a.Param("SCHEDULE-STATUS") == "2.0" &&
			a.Param(commented) == comment {
			continue
		}
		a.SetParam("PARTSTAT", partstat(answer))
		a.SetParam("SCHEDULE-STATUS", "2.0")
		a.SetParam("RSVP", "")
		a.SetParam(replied, stamped(e))
		a.SetParam(commented, comment)
		if c.room(address) != "" {
			c.place(x)
		}
		if now[d] == nil {
			o.Sub = append(o.Sub, x)
		}
		who = address
	}
	if who == "" {
		return Received{Applied: known}
	}
	return Received{Applied: true, Object: o, Inbox: true, Answer: who}
}

// AnswerOf returns what a REPLY says of its sender, to be passed on; nil when that is nothing.
func AnswerOf(m *ical.Component, from func(address string) bool) *ical.Component {
	m = m.Clone()
	others := func(p *ical.Property) bool { return p.Name == "ATTENDEE" && !from(ical.Address(p)) }
	m.Sub = slices.DeleteFunc(m.Sub, func(e *ical.Component) bool {
		e.Props = slices.DeleteFunc(e.Props, others)
		return e.Name != "VTIMEZONE" && e.Get("ATTENDEE") == nil
	})
	if len(m.Events()) == 0 {
		return nil
	}
	return m
}

// MaxSharing is the most attendees of an event who hear how the others have answered. Each
// of them gets the whole list each time, and nobody reads a longer one. More of them hear of
// a room's answer only: it is where they meet.
const MaxSharing = 50

// ShareAnswers returns quiet messages that bring the colleagues' copies up to date with the
// organiser's object o, after some attendees have answered; nil when nobody needs one. The
// caller gathers answers: one call serves any number of them. o is changed if there are
// messages: they are newer than it was.
func (c *Calendar) ShareAnswers(o *ical.Component, answered []string) (out []Message) {
	all := c.attendees(o)
	if len(all) > MaxSharing && !slices.ContainsFunc(answered, func(a string) bool { return c.room(a) != "" }) {
		return nil
	}
	main := func(a string) string {
		if c.Main == nil {
			return a
		}
		return c.Main(a)
	}
	by := map[string]bool{}
	for _, a := range answered {
		by[main(a)] = true
	}
	all = slices.DeleteFunc(all, func(to string) bool {
		return !c.Ours(to) || len(by) == 1 && by[main(to)] // who answered knows that answer
	})
	if len(all) == 0 {
		return nil
	}
	stamp := c.nextStamp(o)
	for _, e := range o.Events() {
		e.Set("DTSTAMP", stamp)
	}
	now := c.dates(o)
	told := map[string]Message{} // by the dates to which somebody is invited
	for _, to := range all {
		key := fmt.Sprintf("%q", c.invitedTo(to, now))
		m, known := told[key]
		if !known {
			var events []*ical.Component
			v := c.view(to, o)
			for _, d := range v.keys() {
				events = append(events, v[d])
			}
			m = message("REQUEST", to, o, events...)
			m.Quiet, m.Answers = true, true
			told[key] = m
		}
		m.To = to
		out = append(out, m)
	}
	return out
}
