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

// timing returns the timing of an event of object. An override is one occurrence, even if it has a copy of the series' rule.
func (c *Calendar) timing(object, event *ical.Component) timing {
	t := timing{length: c.length(object, event), isRange: event.IsRange()}
	t.start, t.hasStart = object.Stamp(event.Get("DTSTART"), c.Zone)
	if !isRecurring(event) {
		return t
	}
	for _, p := range event.All("RRULE") {
		t.rules = append(t.rules, p.Value)
	}
	t.rules = t.rules[:min(len(t.rules), maxRules)]
	series := object.Series(c.Zone)
	for _, p := range event.All("RDATE") {
		for _, start := range series.Stamps(object, p) {
			t.rdates = append(t.rdates, start.Unix())
		}
	}
	slices.Sort(t.rdates)
	t.periods = series.PeriodLengths()
	maps.DeleteFunc(t.periods, func(_ int64, length time.Duration) bool { return length == object.Length(event, c.Zone) })
	t.excluded = c.excluded(object, event)
	t.overrides = c.dates(object)
	return t
}

func isOverride(event *ical.Component) bool { return event.Get("RECURRENCE-ID") != nil }

func isRecurring(event *ical.Component) bool {
	return !isOverride(event) && (event.Get("RRULE") != nil || event.Get("RDATE") != nil)
}

// ruleOf returns the RRULE of a series, and "" for any other component.
func ruleOf(event *ical.Component) string {
	if isOverride(event) {
		return ""
	}
	return event.Value("RRULE")
}

// withoutEnd returns the timing that the series would have if its rules had no COUNT or UNTIL.
func (t timing) withoutEnd() timing {
	t.rules = slices.Clone(t.rules)
	for i, text := range t.rules {
		if rule, err := recurrence.Parse(text); err == nil {
			rule.Count = 0
			rule.Until = ""
			t.rules[i] = rule.String()
		}
	}
	return t
}

// expand returns the Unix times that DTSTART, RRULE and RDATE produce, including excluded ones. They are complete up
// to end, which is at most limit. ok is false if there is no start, or a rule is not expanded.
func (t timing) expand(limit time.Time, maxDates int) (times map[int64]bool, end int64, ok bool) {
	if !t.hasStart {
		return nil, 0, false
	}
	times = map[int64]bool{t.start.Unix(): true}
	end = limit.Unix()
	for _, at := range t.rdates {
		times[at] = true
	}
	for _, rule := range t.rules {
		count := 0
		err := freebusy.Repeat(rule, t.start.Wall, t.start.Zone, func(wall time.Time) bool {
			at := freebusy.At(wall, t.start.Zone).Unix()
			times[at] = true
			count++
			if count == maxDates {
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
		if rule, err := recurrence.Parse(text); err == nil {
			return rule.Normalize(t.start.Wall).String()
		}
		return text
	}
	isSameRule := func(a, b string) bool { return a == b || normalize(a) == normalize(b) }
	hasSameListedDates := t.start.Equal(other.start.Time) && slices.Equal(t.rdates, other.rdates)
	if !hasSameListedDates || !t.hasSameExtents(other) || !slices.EqualFunc(t.rules, other.rules, isSameRule) {
		return false
	}
	if len(t.rules) == 0 {
		return true
	}
	return t.start.Wall.Equal(other.start.Wall) && haveSameOffsets(t.start.Zone, other.start.Zone, t.start.Time, limit)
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

func (c *Calendar) difference(oldTiming, newTiming timing) (d difference) {
	unknown := difference{hasAdded: true, hasRemoved: true, isUnknown: true}
	switch {
	case oldTiming.length != newTiming.length || oldTiming.hasStart != newTiming.hasStart:
		return difference{hasAdded: true, hasRemoved: true}
	case !oldTiming.hasSameExtents(newTiming):
		return unknown
	case !oldTiming.hasStart || oldTiming.isSpelledLike(newTiming, c.horizon(oldTiming, comparedYears)):
		return d
	}
	for _, years := range []int{1, comparedYears} { // a moved series shows it at once
		limit := c.horizon(oldTiming, years)
		oldTimes, oldEnd, isOldKnown := oldTiming.expand(limit, comparedDates)
		newTimes, newEnd, isNewKnown := newTiming.expand(limit, comparedDates)
		if !isOldKnown || !isNewKnown {
			return unknown
		}
		end := min(oldEnd, newEnd)
		d.hasAdded = newTiming.hasDateBeyond(newTimes, oldTiming, oldTimes, end)
		d.hasRemoved = oldTiming.hasDateBeyond(oldTimes, newTiming, newTimes, end)
		if d.hasAdded && d.hasRemoved {
			break
		}
	}
	return d
}

// hasDateBeyond reports whether t, whose expansion is times, has a date up to end that the other timing does not account for.
func (t timing) hasDateBeyond(times map[int64]bool, other timing, otherTimes map[int64]bool, end int64) bool {
	for at := range times {
		isCompared := at <= end || at == t.start.Unix()
		if otherTimes[at] || !isCompared {
			continue
		}
		date := ical.UTC(time.Unix(at, 0))
		_, isExcluded := t.excluded[date]
		_, isExcludedByOther := other.excluded[date]
		isOverriddenInBoth := t.overrides[date] != nil && other.overrides[date] != nil
		if !isExcluded && !isExcludedByOther && !isOverriddenInBoth {
			return true
		}
	}
	return false
}

// sameDates reports whether two versions of an event have the same dates and length, apart from excluded dates.
func (c *Calendar) sameDates(oldObject, oldEvent, newObject, newEvent *ical.Component) bool {
	return c.difference(c.timing(oldObject, oldEvent), c.timing(newObject, newEvent)).isNone()
}

// differsOnlyInEnd reports whether two components have the same dates if their rules had no end.
func (c *Calendar) differsOnlyInEnd(oldObject, oldEvent, newObject, newEvent *ical.Component) bool {
	oldTiming := c.timing(oldObject, oldEvent).withoutEnd()
	newTiming := c.timing(newObject, newEvent).withoutEnd()
	return c.difference(oldTiming, newTiming).isNone()
}

// maxListed is the number of dates of a rule that repeats returns.
const maxListed = 500

// repeats returns the first dates of a series, sorted; known is false for a rule that is not expanded.
func (c *Calendar) repeats(object, event *ical.Component) (out []string, known bool) {
	t := c.timing(object, event)
	times, _, known := t.expand(t.start.AddDate(maxListed, 0, 0), maxListed)
	for _, at := range slices.Sorted(maps.Keys(times)) {
		out = append(out, ical.UTC(time.Unix(at, 0)))
	}
	return out, known
}

// start returns the start and length of a component, without its repetitions, for comparison.
func (c *Calendar) start(object, event *ical.Component) string {
	s, ok := object.Stamp(event.Get("DTSTART"), c.Zone)
	if !ok {
		return ""
	}
	return c.length(object, event) + " " + ical.UTC(s.Time)
}

// length returns the length of a component, and whether it takes whole days, for comparison.
func (c *Calendar) length(object, event *ical.Component) string {
	s, ok := object.Stamp(event.Get("DTSTART"), c.Zone)
	if !ok {
		return ""
	}
	return object.Length(event, c.Zone).String() + strconv.FormatBool(s.Date)
}

// keepsTime reports whether newEvent takes place as its date did in oldObject: as the event for that date had it,
// or else as the series or an earlier range did.
func (c *Calendar) keepsTime(oldObject *ical.Component, oldDates dates, newObject, newEvent *ical.Component, date string) bool {
	if oldEvent := oldDates[date]; oldEvent != nil {
		return c.sameDates(oldObject, oldEvent, newObject, newEvent)
	}
	series := oldDates.series()
	if series == nil {
		return false
	}
	id, ok := oldObject.Stamp(&ical.Property{Value: date}, c.Zone)
	if !ok || newEvent.Get("DTSTART") == nil {
		return false
	}
	return c.start(newObject, newEvent) == c.start(oldObject, oldObject.Single(series, ical.Stamp{Time: id.Time, Zone: c.Zone}))
}

// keepsResponses reports whether the responses to a date of oldObject remain valid for newEvent: it takes place as it did, or is a
// series that was only extended or shortened.
func (c *Calendar) keepsResponses(
	oldObject *ical.Component, oldDates dates, newObject, newEvent *ical.Component, date string,
) (areValid, hasNewDates bool) {
	oldEvent := oldDates[date]
	if oldEvent == nil {
		// The date inherits the responses to the series only if the series had it, and they still hold.
		areValid = c.keepsTime(oldObject, oldDates, newObject, newEvent, date) && c.hasOccurrence(oldObject, date)
		if series := c.dates(newObject).series(); areValid && series != nil {
			areValid, _ = c.keepsResponses(oldObject, oldDates, newObject, series, seriesKey)
		}
		return areValid, !areValid
	}
	change := c.difference(c.timing(oldObject, oldEvent), c.timing(newObject, newEvent))
	if change.isNone() || c.differsOnlyInEnd(oldObject, oldEvent, newObject, newEvent) {
		return true, change.hasAdded
	}
	return false, true
}
