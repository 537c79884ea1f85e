package editing

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/recurrence"
)

// RecurrenceOf returns the start and the rule of the event or task e of the object o. hasRule is false unless e has exactly one
// rule, and that one is valid.
func RecurrenceOf(o, e *ical.Component, home *time.Location) (s recurrence.Series, hasRule bool) {
	p := e.Get("DTSTART")
	if p == nil {
		p = e.Get("DUE")
	}
	k, start, ok := ClockOf(o, p, home)
	if !ok {
		return recurrence.Series{Zone: home}, false
	}
	s = StartingAt(k, start.Wall)
	rule, err := recurrence.Parse(e.Value("RRULE"))
	if err != nil || len(e.All("RRULE")) != 1 || e.Get("EXRULE") != nil {
		return s, false
	}
	s.Rule = rule
	return s, true
}

// StartingAt returns a series without a rule that starts at a wall-clock time of k.
func StartingAt(k ical.Clock, wall time.Time) recurrence.Series {
	written := k.Write(wall)
	isFloating := !k.Date && written[len(written)-1] != 'Z' && (&ical.Property{Params: k.Params}).Param("TZID") == ""
	return recurrence.Series{Start: wall, Zone: k.Zone, AllDay: k.Date, Floating: isFloating}
}

// UntilDay returns the last day that the UNTIL of s includes, by the series' own clock, as midnight in home. It is zero without UNTIL.
func UntilDay(s recurrence.Series, home *time.Location) time.Time {
	until, ok := (&ical.Component{}).Stamp(&ical.Property{Value: s.Rule.Until}, s.Zone)
	if !ok {
		return time.Time{}
	}
	wall := freebusy.Wall(until.Time, s.Zone)
	if s.AllDay || until.Date {
		wall = until.Wall
	} else if TimeOfDay(wall) < TimeOfDay(s.Start) { // that day's occurrence would be too late
		wall = wall.AddDate(0, 0, -1)
	}
	return time.Date(wall.Year(), wall.Month(), wall.Day(), 0, 0, 0, 0, home)
}

// WallDay returns midnight of the date that t shows, as a wall-clock time.
func WallDay(t time.Time) time.Time {
	return time.Date(t.Year(), t.Month(), t.Day(), 0, 0, 0, 0, time.UTC)
}

// TimeOfDay returns how long after midnight a wall-clock time is.
func TimeOfDay(wall time.Time) time.Duration { return wall.Sub(WallDay(wall)) }

// SetEnd makes s end after count occurrences, or else with the day until, or else never.
func SetEnd(s *recurrence.Series, until time.Time, count int) {
	s.Rule.Count, s.Rule.Until = count, ""
	if count == 0 && !until.IsZero() {
		s.Rule.Until = s.Until(WallDay(until).Add(oneDay - time.Second))
	}
}

// WithFewerDates reduces the COUNT of a rule, if it has one, by n.
func WithFewerDates(text string, n int) string {
	rule, err := recurrence.Parse(text)
	if err != nil || rule.Count == 0 {
		return text
	}
	rule.Count = max(1, rule.Count-n)
	return rule.String()
}

// StartRepeating turns the single event e of the object o into the series s, whose times are written by the clock k.
func StartRepeating(o, e *ical.Component, home *time.Location, k ical.Clock, s recurrence.Series, length time.Duration) {
	reschedule(o, e, home, k, s.Start, length)
	e.Set("RRULE", s.Rule.String())
	UpdateExisting(e, instanceSeries, instanceType)
}

// StopRepeating turns the series of o into a single event on its first date.
func StopRepeating(o *ical.Component, home *time.Location) {
	e := Main(o)
	e.Del("RRULE", "RDATE", "EXRULE", "EXDATE")
	UpdateExisting(e, instanceSingle, instanceType)
	removeOrphans(o, home)
}

// removeOrphans removes the overrides of occurrences that the series no longer has. They would remain as separate events.
func removeOrphans(o *ical.Component, home *time.Location) {
	if _, err := o.Occurrences(time.Time{}, time.Time{}, home); err != nil {
		return // its dates are unknown
	}
	for _, x := range o.Events() {
		if id, ok := o.RecurrenceID(x, home); ok && !o.HasDate(id.Time, home) {
			orphan := o.Detach(id.Time, home) // a range continues at the next date
			o.Sub = slices.DeleteFunc(o.Sub, func(other *ical.Component) bool { return other == orphan })
		}
	}
}

// A series that was changed with "This and following events" consists of several parts, each a separate object. A part links to
// the next one and to the first (RFC 9253 section 5), so that "All events" can reach every part.
const (
	NextPart  = "NEXT"
	FirstPart = "FIRST"
)

// Related returns the UID that e links to with the given RELTYPE, or "".
func Related(e *ical.Component, kind string) string {
	for _, p := range e.All("RELATED-TO") {
		if strings.EqualFold(p.Param("RELTYPE"), kind) {
			return p.Value
		}
	}
	return ""
}

func relate(e *ical.Component, kind, uid string) {
	e.Props = slices.DeleteFunc(e.Props, func(p *ical.Property) bool {
		return p.Name == "RELATED-TO" && strings.EqualFold(p.Param("RELTYPE"), kind)
	})
	e.Add(&ical.Property{Name: "RELATED-TO", Params: []ical.Param{{Name: "RELTYPE", Values: []string{kind}}}, Value: uid})
}

// StartNewPart gives rest, the remainder of the series head, its own UID and links the two.
func StartNewPart(head, rest *ical.Component, uid string) {
	before := Main(head)
	relate(Main(rest), FirstPart, cmp.Or(Related(before, FirstPart), before.Value("UID")))
	relate(before, NextPart, uid)
	for _, e := range rest.Events() {
		e.Set("UID", uid)
		e.Del("SEQUENCE", "X-MICROSOFT-CDO-APPT-SEQUENCE", "X-MICROSOFT-CDO-OWNERAPPTID")
	}
}

// Split ends the series of o before date and returns the remainder as a separate object with the same UID. If no occurrence comes
// before date, it returns nil, and o is the remainder.
func Split(o *ical.Component, home *time.Location, date time.Time) *ical.Component {
	head := Main(o)
	k, first, ok := ClockOf(o, head.Get("DTSTART"), home)
	if !ok || !date.After(first.Time) {
		return nil
	}

	o.RestartRange(date, home)
	rest := o.Clone()
	tail := Main(rest)
	keepDates(o, home, func(t time.Time) bool { return t.Before(date) })
	keepDates(rest, home, func(t time.Time) bool { return !t.Before(date) })

	start := k.Wall(date)
	s, _ := RecurrenceOf(o, head, home)
	if rule, err := recurrence.Parse(head.Value("RRULE")); err == nil {
		passed, last := 0, first.Wall
		var next time.Time // differs from start if date is an RDATE
		err := freebusy.Repeat(head.Value("RRULE"), first.Wall, k.Zone, func(wall time.Time) bool {
			if !k.At(wall).Before(date) {
				next = wall
				return false
			}
			passed, last = passed+1, wall
			return true
		})
		if err != nil {
			last, next = start.Add(-time.Second), start
		}
		if next.IsZero() {
			tail.Del("RRULE")
		} else {
			start = next
			SetValue(tail, "RRULE", WithFewerDates(head.Value("RRULE"), passed))
			rule.Count, rule.Until = 0, s.Until(last)
			SetValue(head, "RRULE", rule.String())
		}
	}
	setTimes(rest, tail, home, k, start, o.Length(head, home))

	if earlier, err := o.Occurrences(time.Time{}, date.AddDate(100, 0, 0), home); err == nil && len(earlier) == 0 { // all were deleted
		o.Props, o.Sub = rest.Props, rest.Sub
		return nil
	}
	return rest
}

// keepDates removes the overrides, exceptions and added dates of o that are not wanted.
func keepDates(o *ical.Component, home *time.Location, isWanted func(time.Time) bool) {
	o.Sub = slices.DeleteFunc(slices.Clone(o.Sub), func(x *ical.Component) bool {
		id, isOverride := o.RecurrenceID(x, home)
		return isOverride && !isWanted(id.Time)
	})
	rewriteDates(Main(o), func(p *ical.Property) *ical.Property {
		values := slices.DeleteFunc(strings.Split(p.Value, ","), func(value string) bool {
			return slices.ContainsFunc(o.SeriesStamps(withValue(p, value), home), func(s ical.Stamp) bool { return !isWanted(s.Time) })
		})
		if kept := strings.Join(values, ","); kept != p.Value {
			return withValue(p, kept)
		}
		return p
	})
}
