package schedule

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"posthouse/freebusy/ical"
)

// Received is the effect of a message on a calendar.
type Received struct {
	// Applied is true if the calendar has the change, now or from before, so that the message need not be read as mail.
	Applied bool
	// Object is the new version to store, or nil for no change. Remove is true if the object must be deleted.
	Object *ical.Component
	Remove bool
	// Inbox is true if the owner should be notified.
	Inbox bool
	// Tell has the messages to send as a result.
	Tell []Message
	// Answer is the address of an attendee whose reply has changed the organizer's object, or "". ShareAnswers passes the
	// reply on to colleagues.
	Answer string
}

// Receive applies an RFC 5546 message to old, the object with its UID or nil. from reports whether an address is the
// sender's, and known is true if the sender has signed in. Of other senders, only a reply about the sender is
// trusted. A message that is not Applied remains ordinary mail.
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
	organizer := ical.Address(events[0].Get("ORGANIZER"))
	switch method := strings.ToUpper(strings.TrimSpace(m.Value("METHOD"))); {
	case method == "REPLY":
		if old == nil && known && c.Mine(organizer) && c.Seen != "" {
			return Received{Applied: true} // the event was deleted meanwhile
		}
		return c.replied(old, m, from)
	case !known || !from(organizer) || c.Mine(organizer):
		return Received{}
	case old == nil && Version(m) <= c.Seen:
		return Received{Applied: true}
	case old != nil && !c.isSameUser(ical.Address(old.Events()[0].Get("ORGANIZER")), organizer):
		return Received{} // the UID belongs to another organizer
	case method == "REQUEST" && slices.ContainsFunc(events, func(e *ical.Component) bool { return c.invited(e) != nil }):
		return c.invitation(old, m, quiet)
	case method == "CANCEL":
		return c.cancelled(old, m)
	}
	return Received{}
}

// invitation applies a REQUEST. A message with the series contains the whole event; one without it contains single dates.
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
		e.Del(earlierTimeProperty)
		if before != nil && !newer(e, before) {
			now[d] = before
			continue
		}
		changed = true
		holds, _ := c.keepsResponses(old, was, m, e, d)
		if !holds {
			quiet = false // the notifying message has not arrived yet
		}
		if before == nil {
			before = was[""]
		}
		if me, w := c.invited(e), c.invited(before); me != nil && w != nil && holds &&
			!strings.EqualFold(before.Value("STATUS"), "CANCELLED") {
			// A response remains valid until the time changes or the event is canceled.
			me.SetParam("PARTSTAT", w.Param("PARTSTAT"))
			setSentBy(me, SentBy(w))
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
	if now[""] == nil { // the message has single dates, so the others stay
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

// keepOwn copies the owner's alarms, TRANSP and privacy to a new version.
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

// cancelled marks an event, or some of its dates, as canceled.
func (c *Calendar) cancelled(old, m *ical.Component) Received {
	was := c.dates(old)
	if len(was) == 0 {
		return Received{Applied: true} // never received, or deleted
	}
	o := old.Clone()
	now, changed := c.dates(o), false
	for d, e := range c.dates(m) {
		before := was[d]
		if before == nil {
			before = was[""]
		}
		if before == nil || !newer(e, before) {
			continue
		}
		changed = true
		switch {
		case d == "":
			for _, x := range now {
				if outlives(x, e) && !isMigrated(x) {
					continue
				}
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
	case c.isUndone(old, o, m):
		return Received{Applied: true, Remove: true, Inbox: true}
	}
	return Received{Applied: true, Object: o, Inbox: true}
}

// undoWindow is how long organizers are offered Undo.
const undoWindow = 10 * time.Minute

// isUndone reports whether the cancellation m leaves nothing worth keeping: the whole event is canceled, and it was
// either withdrawn before the owner responded or the later part of a series that is in the calendar.
func (c *Calendar) isUndone(old, o, m *ical.Component) bool {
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
		if !ok1 || !ok2 || back.Sub(made.Time) > undoWindow || me == nil || partstat(me) != "NEEDS-ACTION" {
			return false
		}
	}
	return true
}

// replied records an attendee's reply in the organizer's event.
func (c *Calendar) replied(old, m *ical.Component, from func(string) bool) Received {
	if old == nil || !c.IsOrganizer(old) {
		return Received{}
	}
	o := old.Clone()
	now, known, who := c.dates(o), false, ""
	answers := c.dates(m)
	c.extendToUnchangedDates(o, now, answers, from)
	// The series comes last, so that an override created from it starts with the previous response.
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
			if !c.hasOccurrence(old, d) { // the date was canceled meanwhile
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
		// A reply to an earlier time does not count for the current one.
		if sequence(e) < sequence(x) && !c.answersMigratedCopy(m, e, o, x) || stamped(e) <= a.Param(replied) {
			continue
		}
		if c.isResource(a) && e.Get("DTSTART") != nil && c.start(m, e) != c.start(o, x) {
			continue // the date was moved and then reset, which also resets its SEQUENCE
		}
		comment := CommentOf(e)
		if comment == CommentOf(x) { // the attendee's app has echoed the organizer's comment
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
		setSentBy(a, SentBy(answer))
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

// AnswerOf returns the part of a REPLY that concerns its sender, for forwarding, or nil if there is none.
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

// MaxSharing is the largest number of attendees who receive each other's responses. Each gets the whole list every
// time, and nobody reads a longer one. Larger meetings share only a room's response, because it sets the location.
const MaxSharing = 50

// ShareAnswers returns quiet messages that update the colleagues' copies of the organizer's object o after some
// attendees have replied, or nil if none are needed. The caller batches replies: one call serves any number of them.
// If there are messages, o gets their newer DTSTAMP.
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
	isSeries := IsRecurring(o)
	all = slices.DeleteFunc(all, func(to string) bool {
		if isSeries && c.isBookable(to) {
			return true // an older release would decide again, and decline a series that exceeds its horizon
		}
		return !c.Ours(to) || len(by) == 1 && by[main(to)] // the only respondent needs no update
	})
	if len(all) == 0 {
		return nil
	}
	stamp := c.nextStamp(o)
	for _, e := range o.Events() {
		e.Set("DTSTAMP", stamp)
	}
	now := c.dates(o)
	told := map[string]Message{} // by the dates to which an attendee is invited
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
