package schedule

import (
	"slices"
	"strings"
	"time"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/recurrence"
)

// earlier is a property of ours, in messages only: when the event took place until the change
// that the message tells of.
const earlier = "X-POSTHOUSE-EARLIER"

// news returns the dates that are worth a message, of an object that somebody had as before and
// has as now: those that have changed, or all when the series itself has.
func (c *Calendar) news(old *ical.Component, before dates, o *ical.Component, now dates) dates {
	changed := dates{}
	for d, e := range now {
		w := before[d]
		if w == nil || says(w, true) != says(e, true) || !c.sameDates(old, w, o, e) {
			changed[d] = e
		}
	}
	if len(changed) == 0 || changed[""] != nil || c.back(old, o, before, now) ||
		slices.ContainsFunc(before.keys(), func(d string) bool { return now[d] == nil }) {
		return now
	}
	return changed
}

// changedUntil reports whether a series that ends earlier has changed in another way too, worth a
// message.
func (c *Calendar) changedUntil(old *ical.Component, before dates, o *ical.Component, now dates) bool {
	for d, e := range now {
		w := before[d]
		if w == nil || !c.differsOnlyInEnd(old, w, o, e) || says(w, false) != says(e, false) {
			return true
		}
	}
	return false
}

// compare notes in a message how its first event was until now, as somebody had it as before.
func (c *Calendar) compare(m *Message, old *ical.Component, before dates) {
	e := m.Data.Events()[0]
	date := c.date(m.Data, e)
	was := c.on(old, before, m.Data, e, date)
	if was == nil {
		return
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
	e.Set(earlier, write(at.Start)+"/"+write(at.End))
}

// earlierTime reads what compare has noted.
func (c *Calendar) earlierTime(o, e *ical.Component) (at freebusy.Interval, days, ok bool) {
	from, to, _ := strings.Cut(e.Value(earlier), "/")
	start, ok1 := o.Stamp(&ical.Property{Value: from}, c.Zone)
	end, ok2 := o.Stamp(&ical.Property{Value: to}, c.Zone)
	return freebusy.Interval{Start: start.Time, End: end.Time}, start.Date, ok1 && ok2
}

// Next returns when an event of o takes place; of a series that has begun, the next date.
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

// maxLast is how many dates Last looks at.
const maxLast = 2000

// Last returns the last date of a series whose rule has an end; ok is false for any other event,
// and for one with very many dates.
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

// CarriedOn returns the UID of the series that goes on where o ends from now on, as o says and old
// did not (RFC 9253 section 5, RELTYPE=NEXT), or "".
func CarriedOn(old, o *ical.Component) (uid string) {
	if uid = related(o, "NEXT"); uid == related(old, "NEXT") {
		return ""
	}
	return uid
}

// related returns the UID to which a series says that it has a relation, or "".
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

// Rest returns what the series old has after the end of o, which has the same dates until then, as
// an object with another UID; nil for nothing.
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
