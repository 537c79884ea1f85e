package schedule

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/recurrence"
)

// Apps spell one series in many ways, so the functions here compare the dates that components denote, not their text.

// Two series that agree for this many years from now, or in this many dates, count as equal.
const (
	comparedYears = 50
	comparedDates = 20_000
	// maxRules is the number of RRULEs of one component that ical.Occurrences expands.
	maxRules = 2
)

// timing is when a component takes place.
type timing struct {
	start    ical.Stamp
	hasStart bool
	length   string
	rules    []string
	rdates   []int64 // Unix times, sorted
	// periods has the dates with a length of their own, and isRange is true for an override of all later dates.
	periods map[int64]time.Duration
	isRange bool
	// excluded and overrides have the dates, as keys of dates, that the rules do not decide.
	excluded  map[string]ical.Stamp
	overrides dates
}

// timing returns the timing of a component of o. An override is one occurrence, even if it has a copy of the series' rule.
func (c *Calendar) timing(o, e *ical.Component) timing {
	t := timing{length: c.length(o, e), isRange: changesLaterDates(e)}
	t.start, t.hasStart = o.Stamp(e.Get("DTSTART"), c.Zone)
	if !isRecurring(e) {
		return t
	}
	for _, p := range e.All("RRULE") {
		t.rules = append(t.rules, p.Value)
	}
	t.rules = t.rules[:min(len(t.rules), maxRules)]
	series := o.Series(c.Zone)
	for _, p := range e.All("RDATE") {
		for _, s := range series.Stamps(o, p) {
			t.rdates = append(t.rdates, s.Unix())
		}
	}
	slices.Sort(t.rdates)
	t.periods = series.PeriodLengths()
	maps.DeleteFunc(t.periods, func(_ int64, length time.Duration) bool { return length == o.Length(e, c.Zone) })
	t.excluded, t.overrides = c.excluded(o, e), c.dates(o)
	return t
}

func isOverride(e *ical.Component) bool { return e.Get("RECURRENCE-ID") != nil }

func isRecurring(e *ical.Component) bool {
	return !isOverride(e) && (e.Get("RRULE") != nil || e.Get("RDATE") != nil)
}

// ruleOf returns the RRULE of a series, and "" for any other component.
func ruleOf(e *ical.Component) string {
	if isOverride(e) {
		return ""
	}
	return e.Value("RRULE")
}

// withoutEnd returns the timing that the series would have if its rules had no COUNT or UNTIL.
func (t timing) withoutEnd() timing {
	t.rules = slices.Clone(t.rules)
	for i, text := range t.rules {
		if r, err := recurrence.Parse(text); err == nil {
			r.Count, r.Until = 0, ""
			t.rules[i] = r.String()
		}
	}
	return t
}

// expand returns the Unix times that DTSTART, RRULE and RDATE produce, including excluded ones. They are complete up
// to end, which is at most limit. ok is false if a rule is not expanded.
func (t timing) expand(limit time.Time, maxDates int) (times map[int64]bool, end int64, ok bool) {
	times, end = map[int64]bool{t.start.Unix(): true}, limit.Unix()
	for _, at := range t.rdates {
		times[at] = true
	}
	for _, rule := range t.rules {
		n := 0
		err := freebusy.Repeat(rule, t.start.Wall, t.start.Zone, func(wall time.Time) bool {
			at := freebusy.At(wall, t.start.Zone).Unix()
			times[at] = true
			if n++; n == maxDates {
				end = min(end, at)
			}
			return at < end
		})
		if err != nil {
			return nil, 0, false
		}
	}
	return times, end, true
}

// isSpelledLike reports whether two timings can be seen to be equal without expanding them.
func (t timing) isSpelledLike(other timing, limit time.Time) bool {
	normalize := func(text string) string {
		if r, err := recurrence.Parse(text); err == nil {
			return r.Normalize(t.start.Wall).String()
		}
		return text
	}
	return t.start.Equal(other.start.Time) && slices.Equal(t.rdates, other.rdates) && t.hasSameExtents(other) &&
		slices.EqualFunc(t.rules, other.rules, func(a, b string) bool { return a == b || normalize(a) == normalize(b) }) &&
		(len(t.rules) == 0 || t.start.Wall.Equal(other.start.Wall) && haveSameOffsets(t.start.Zone, other.start.Zone, t.start.Time, limit))
}

// hasSameExtents compares what expand does not show.
func (t timing) hasSameExtents(other timing) bool {
	return t.isRange == other.isRange && maps.Equal(t.periods, other.periods)
}

// haveSameOffsets reports whether the clocks of two zones agree from one time to another.
func haveSameOffsets(a, b *time.Location, from, to time.Time) bool {
	for at := from; a != b && at.Before(to); {
		if !freebusy.Wall(at, a).Equal(freebusy.Wall(at, b)) {
			return false
		}
		next := to
		for _, zone := range []*time.Location{a, b} {
			_, end := at.In(zone).ZoneBounds()
			if !end.IsZero() && !end.After(at) { // ZoneBounds ends a leap year one day early
				end = at.Add(24 * time.Hour)
			}
			if !end.IsZero() && end.Before(next) {
				next = end
			}
		}
		at = next
	}
	return true
}

// difference is how the dates of a component have changed. Dates that either version excludes or overrides do not
// count, because they are handled one by one.
type difference struct {
	hasAdded, hasRemoved bool
	// isUnknown is set, with the other two, if the versions differ in a rule that is not expanded, a period or a range.
	isUnknown bool
}

func (d difference) isNone() bool { return !d.hasAdded && !d.hasRemoved }

// horizon returns the time until which a series is compared.
func (c *Calendar) horizon(t timing, years int) time.Time {
	if t.start.After(c.Now) {
		return t.start.AddDate(years, 0, 0)
	}
	return c.Now.AddDate(years, 0, 0)
}

func (c *Calendar) difference(was, now timing) (d difference) {
	switch {
	case was.length != now.length || was.hasStart != now.hasStart:
		return difference{hasAdded: true, hasRemoved: true}
	case !was.hasSameExtents(now):
		return difference{true, true, true}
	case !was.hasStart || was.isSpelledLike(now, c.horizon(was, comparedYears)):
		return d
	}
	for _, years := range []int{1, comparedYears} { // a moved series shows it at once
		limit := c.horizon(was, years)
		before, endBefore, ok1 := was.expand(limit, comparedDates)
		after, endAfter, ok2 := now.expand(limit, comparedDates)
		if !ok1 || !ok2 {
			return difference{true, true, true}
		}
		end := min(endBefore, endAfter)
		d = difference{hasAdded: now.hasDateBeyond(after, was, before, end), hasRemoved: was.hasDateBeyond(before, now, after, end)}
		if d.hasAdded && d.hasRemoved {
			break
		}
	}
	return d
}

// hasDateBeyond reports whether t, whose expansion is times, has a date up to end that the other timing does not account for.
func (t timing) hasDateBeyond(times map[int64]bool, other timing, otherTimes map[int64]bool, end int64) bool {
	for at := range times {
		if otherTimes[at] || at > end && at != t.start.Unix() {
			continue
		}
		date := ical.UTC(time.Unix(at, 0))
		_, isExcluded := t.excluded[date]
		_, isExcludedByOther := other.excluded[date]
		if !isExcluded && !isExcludedByOther && (t.overrides[date] == nil || other.overrides[date] == nil) {
			return true
		}
	}
	return false
}

// sameDates reports whether the component was of old and the component e of o have the same dates and length, apart
// from excluded dates.
func (c *Calendar) sameDates(old, was, o, e *ical.Component) bool {
	return c.difference(c.timing(old, was), c.timing(o, e)).isNone()
}

// differsOnlyInEnd reports whether two components have the same dates if their rules had no end.
func (c *Calendar) differsOnlyInEnd(old, was, o, e *ical.Component) bool {
	return c.difference(c.timing(old, was).withoutEnd(), c.timing(o, e).withoutEnd()).isNone()
}

// maxListed is the number of dates of a rule that repeats returns.
const maxListed = 500

// repeats returns the first dates of a series, sorted; known is false for a rule that is not expanded.
func (c *Calendar) repeats(o, e *ical.Component) (out []string, known bool) {
	t := c.timing(o, e)
	times, _, known := t.expand(t.start.AddDate(maxListed, 0, 0), maxListed)
	for _, at := range slices.Sorted(maps.Keys(times)) {
		out = append(out, ical.UTC(time.Unix(at, 0)))
	}
	return out, known && t.hasStart
}

// start returns the start and length of a component, without its repetitions, for comparison.
func (c *Calendar) start(o, e *ical.Component) string {
	s, ok := o.Stamp(e.Get("DTSTART"), c.Zone)
	if !ok {
		return ""
	}
	return c.length(o, e) + " " + ical.UTC(s.Time)
}

// length returns the length of a component, and whether it takes whole days, for comparison.
func (c *Calendar) length(o, e *ical.Component) string {
	s, ok := o.Stamp(e.Get("DTSTART"), c.Zone)
	if !ok {
		return ""
	}
	return o.Length(e, c.Zone).String() + strconv.FormatBool(s.Date)
}

// same reports whether the component e of o takes place as it did in old, whose components are was: as its own
// component had it, or else as the series did.
func (c *Calendar) same(old *ical.Component, was dates, o, e *ical.Component, date string) bool {
	if w := was[date]; w != nil {
		return c.sameDates(old, w, o, e)
	}
	series := was[""]
	if date == "" || series == nil {
		return false
	}
	s, ok := o.Stamp(e.Get("DTSTART"), c.Zone)
	if !ok || ical.UTC(s.Time) != date || changesLaterDates(e) {
		return false
	}
	// The second length differs from the first if a DURATION in days spans a change of the clocks.
	length := c.length(o, e)
	_, isPeriod := old.Series(c.Zone).PeriodLengths()[s.Unix()]
	return !isPeriod && length == c.length(old, series) || length == c.length(old, old.Single(series, ical.Stamp{Time: s.Time, Zone: c.Zone}))
}

// keepsResponses reports whether the responses to a component of old remain valid for e: it takes place as it did, or is a
// series that was only extended or shortened. more reports whether it has new dates.
func (c *Calendar) keepsResponses(old *ical.Component, was dates, o, e *ical.Component, date string) (yes, more bool) {
	w := was[date]
	if w == nil {
		yes = c.same(old, was, o, e, date)
		return yes, !yes
	}
	if d := c.difference(c.timing(old, w), c.timing(o, e)); d.isNone() || c.differsOnlyInEnd(old, w, o, e) {
		return true, d.hasAdded
	}
	return false, true
}
