package schedule

import (
	"slices"
	"strings"

	"posthouse/freebusy/ical"
)

// Answered returns old, the owner's copy of another organizer's event, with the reply m that the owner has sent by mail
// applied. It returns nil if nothing changes. The organizer receives the mail itself.
func (c *Calendar) Answered(old, m *ical.Component) *ical.Component {
	events := m.Events()
	if old == nil || len(events) == 0 || len(events) > 500 || c.IsOrganizer(old) ||
		!strings.EqualFold(strings.TrimSpace(m.Value("METHOD")), "REPLY") || events[0].Value("UID") != old.Events()[0].Value("UID") {
		return nil
	}
	o, m := old.Clone(), c.aligned(old, m)
	now, answers, changed := c.dates(o), c.dates(m), false
	// The series comes last, so that an override created from it starts with the previous response.
	for _, d := range slices.Backward(answers.keys()) {
		e := answers[d]
		answer, x := c.invited(e), now[d]
		single := x == nil && d != "" && c.invited(now[""]) != nil && c.hasOccurrence(old, d)
		if single {
			s, _ := m.RecurrenceID(e, c.Zone)
			x = o.Single(now[""], s)
		}
		me := c.invited(x)
		if answer == nil || me == nil || partstat(answer) == partstat(me) || strings.EqualFold(x.Value("STATUS"), "CANCELLED") ||
			sequence(e) < sequence(x) || stamped(e) <= me.Param(replied) {
			continue
		}
		me.SetParam("PARTSTAT", partstat(answer))
		me.SetParam("RSVP", "")
		me.SetParam(replied, stamped(e))
		setSentBy(me, "")
		if single {
			o.Sub = append(o.Sub, x)
		}
		changed = true
	}
	if !changed {
		return nil
	}
	return o
}

// OnlyAnswers reports whether o differs from old only in attendees' responses. A client that has read old may then
// still write its changes (RFC 6638 section 3.2.10).
func (c *Calendar) OnlyAnswers(old, o *ical.Component) bool {
	if old == nil || o == nil {
		return false
	}
	was, now := c.dates(old), c.dates(o)
	for d, e := range now {
		before := was[d]
		if before == nil { // an attendee has responded to one date of the series
			before = was[""]
		}
		if before == nil || !c.same(old, was, o, e, d) {
			return false
		}
		if l := e.Get("LOCATION"); l != nil && strings.TrimSpace(before.Text("LOCATION")) == "" { // see restore
			before = before.Clone()
			before.Set("LOCATION", l.Value, l.Params...)
		}
		if notableDetails(before, true) != notableDetails(e, true) {
			return false
		}
	}
	left := c.excluded(o, now[""])
	for d := range c.excluded(old, was[""]) {
		if _, still := left[d]; !still {
			return false
		}
		delete(left, d)
	}
	return len(left) == 0 && !slices.ContainsFunc(was.keys(), func(d string) bool { return now[d] == nil })
}
