package schedule

import (
	"slices"
	"strings"
	"time"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/recurrence"
)

// earlierTimeProperty is the property, used only in messages, that has the event's time before the change.
const earlierTimeProperty = "X-POSTHOUSE-EARLIER"

// changedDates returns the components to send to an attendee whose view changes from before to now: those that have changed,
// or all if the series has.
func (c *Calendar) changedDates(old *ical.Component, before dates, o *ical.Component, now dates) dates {
	changed := dates{}
	for d, e := range now {
		w := before[d]
		if w == nil || notableDetails(w, true) != notableDetails(e, true) || !c.sameDates(old, w, o, e) {
			changed[d] = e
		}
	}
	if len(changed) == 0 || changed[""] != nil || c.hasRestoredDate(old, o, before, now) ||
		slices.ContainsFunc(before.keys(), func(d string) bool { return now[d] == nil }) {
		return now
	}
	return changed
}

// changedUntil reports whether a shortened series has another change that justifies a notification.
func (c *Calendar) changedUntil(old *ical.Component, before dates, o *ical.Component, now dates) bool {
	for d, e := range now {
		w := before[d]
		if w == nil || !c.differsOnlyInEnd(old, w, o, e) || notableDetails(w, false) != notableDetails(e, false) || c.newRoom(w, e) != "" {
			return true
		}
	}
	return false
}

// compare records in a message the previous version of its first event, taken from the recipient's view before.
func (c *Calendar) compare(m *Message, old *ical.Component, before dates) {
	e := m.Data.Events()[0]
	date := c.date(m.Data, e)
	was := c.on(old, before, m.Data, e, date)
	if was == nil {
		return
	}
	if address := c.newRoom(was, e); address != "" {
		m.NewRoom = c.room(address)
	}
	m.Was = ical.New("", append(zones(old), was)...)
	if date == "" {
		for _, d := range before.keys() {
			if d != "" {
				m.Was.Sub = append(m.Was.Sub, before[d])
			}
		}
	}
	at, days := c.Next(m.Was, was)
	if at.Start.IsZero() {
		return
	}
	write := ical.UTC
	if days {
		write = func(t time.Time) string { return t.In(c.Zone).Format("20060102") }
	}
	e.Set(earlierTimeProperty, write(at.Start)+"/"+write(at.End))
}

// earlierTime returns the previous time that compare has recorded.
func (c *Calendar) earlierTime(o, e *ical.Component) (at freebusy.Interval, days, ok bool) {
	from, to, _ := strings.Cut(e.Value(earlierTimeProperty), "/")
	start, ok1 := o.Stamp(&ical.Property{Value: from}, c.Zone)
	end, ok2 := o.Stamp(&ical.Property{Value: to}, c.Zone)
	return freebusy.Interval{Start: start.Time, End: end.Time}, start.Date, ok1 && ok2
}

// Next returns the time of an event of o, or the next occurrence of a series that has begun.
func (c *Calendar) Next(o, e *ical.Component) (at freebusy.Interval, allDay bool) {
	s, ok := o.Stamp(e.Get("DTSTART"), c.Zone)
	if !ok {
		return at, false
	}
	at = freebusy.Interval{Start: s.Time, End: s.Add(o.Length(e, c.Zone))}
	if isRecurring(e) && !at.End.After(c.Now) {
		if l, _ := o.Occurrences(c.Now, c.Now.Add(freebusy.Known), c.Zone); len(l) > 0 {
			at = l[0].Interval
		}
	}
	return at, s.Date
}

// maxLast is the number of dates that Last expands.
const maxLast = 2000

// Last returns the last date of a series whose rule has an end. ok is false for any other event, and for 2,000 or more dates.
func (c *Calendar) Last(o, e *ical.Component) (last ical.Stamp, ok bool) {
	s, begins := o.Stamp(e.Get("DTSTART"), c.Zone)
	rule, err := recurrence.Parse(ruleOf(e))
	if !begins || err != nil || rule.Count == 0 && rule.Until == "" {
		return last, false
	}
	n := 0
	err = freebusy.Repeat(ruleOf(e), s.Wall, s.Zone, func(wall time.Time) bool {
		last = ical.Stamp{Wall: wall, Zone: s.Zone, Date: s.Date}
		n++
		return n < maxLast
	})
	last.Time = freebusy.At(last.Wall, s.Zone)
	return last, err == nil && n < maxLast
}

// ContinuationUID returns the UID of the series that continues o (RFC 9253 section 5, RELTYPE=NEXT) if old did not name it yet, or "".
func ContinuationUID(old, o *ical.Component) (uid string) {
	if uid = related(o, "NEXT"); uid == related(old, "NEXT") {
		return ""
	}
	return uid
}

// related returns the UID in the series' RELATED-TO of a kind, or "".
func related(o *ical.Component, kind string) string {
	if o != nil {
		for _, e := range o.Events() {
			for _, p := range e.All("RELATED-TO") {
				if e.Get("RECURRENCE-ID") == nil && strings.EqualFold(p.Param("RELTYPE"), kind) {
					return p.Value
				}
			}
		}
	}
	return ""
}

// Rest returns the dates of the series old after the end of o, as an object with another UID, or nil if there are
// none. Until that end, o must have the same dates as old.
func (c *Calendar) Rest(old, o *ical.Component, uid string) *ical.Component {
	was, now := c.dates(old), c.dates(o)
	series := was[""]
	if series == nil || now[""] == nil {
		return nil
	}
	all, ok1 := c.repeats(old, series)
	kept, ok2 := c.repeats(o, now[""])
	if !ok1 || !ok2 || len(kept) >= len(all) {
		return nil
	}
	first, _ := old.Stamp(&ical.Property{Value: all[len(kept)]}, c.Zone)
	e := old.Single(series, ical.Stamp{Time: first.Time, Zone: c.Zone})
	e.Del("RECURRENCE-ID")
	for _, p := range append(series.All("RRULE"), append(series.All("RDATE"), series.All("EXDATE")...)...) {
		e.Add(p.Clone())
	}
	for _, p := range e.All("RRULE") {
		if rule, err := recurrence.Parse(p.Value); err == nil && rule.Count > 0 {
			rule.Count = max(1, rule.Count-len(kept))
			*p = ical.Property{Name: p.Name, Value: rule.String()}
		}
	}
	out := ical.New("", append(zones(old), e)...)
	for _, d := range was.keys() {
		if d >= all[len(kept)] {
			out.Sub = append(out.Sub, was[d].Clone())
		}
	}
	for _, e := range out.Events() {
		e.Set("UID", uid)
	}
	return out
}
