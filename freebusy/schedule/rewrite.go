package schedule

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"posthouse/freebusy/ical"
)

// An app that saves an event may rewrite it in an equivalent form. The functions here keep that from counting as a change.

// spellID rewrites the RECURRENCE-ID of e, which is in the calendar in, if it takes the series to understand it.
// A message about one date does not contain the series.
func (c *Calendar) spellID(series *ical.Series, in, e *ical.Component) {
	p := e.Get("RECURRENCE-ID")
	literal, ok := in.Stamp(p, c.Zone)
	if !ok {
		return
	}
	id, _ := series.ID(in, e)
	if id.Equal(literal.Time) && id.Date == literal.Date {
		return
	}
	next := e.Set("RECURRENCE-ID", ical.UTC(id.Time))
	if id.Date {
		days := ical.Days(c.Zone)
		next = e.Set("RECURRENCE-ID", days.Write(id.Wall), days.Params...)
	}
	next.SetParam("RANGE", p.Param("RANGE"))
}

// aligned returns the message m with recurrence IDs that name the occurrences of the stored object old, which may be nil.
// m is not changed.
func (c *Calendar) aligned(old, m *ical.Component) *ical.Component {
	events := m.Events()
	hasSeries := slices.ContainsFunc(events, func(e *ical.Component) bool { return !isOverride(e) })
	if old == nil || hasSeries && methodOf(m) != "REPLY" || !slices.ContainsFunc(events, isOverride) {
		return m
	}
	m, series := m.Clone(), old.Series(c.Zone)
	for _, e := range m.Events() {
		c.spellID(series, m, e)
	}
	return m
}

// changesLaterDates reports whether an override claims to apply to the following occurrences too, which is not supported.
func changesLaterDates(e *ical.Component) bool { return e.Get("RECURRENCE-ID").Param("RANGE") != "" }

// dropCopiedRule removes what Android copies from a series into its overrides.
func dropCopiedRule(e *ical.Component) {
	if isOverride(e) && !changesLaterDates(e) {
		e.Del("RRULE", "RDATE", "EXDATE")
	}
}

// hasUnsupportedRules reports whether an event from an untrusted source has rules that cannot be honored, or that would
// each cost time to expand.
func hasUnsupportedRules(e *ical.Component) bool {
	return len(e.All("RRULE")) > 1 || e.Get("RRULE") != nil && changesLaterDates(e)
}

// keepTimes checks that an attendee's app has written the component e of o with the organizer's times, and restores the
// organizer's spelling of a rule. It returns ErrNotYours for other times.
func (c *Calendar) keepTimes(old *ical.Component, was dates, o, e *ical.Component, date string) error {
	w := was[date]
	switch {
	case w == nil && (date == "" || c.invited(was[""]) == nil), w != nil && c.invited(w) == nil:
		return nil
	case w == nil:
		dropCopiedRule(e)
		return c.checkNewOverride(old, was, o, e, date)
	}
	dropCopiedRule(e)
	before, now := c.timing(old, w), c.timing(o, e)
	if d := c.difference(before, now); !d.isNone() && (!d.isUnknown || !before.start.Equal(now.start.Time)) {
		return ErrNotYours
	}
	if before.isSpelledLike(now, c.horizon(before, comparedYears)) {
		return nil
	}
	for _, name := range []string{"DTSTART", "DTEND", "DURATION", "RRULE", "RDATE", "EXDATE"} {
		copyProperty(e, w, name)
	}
	for _, z := range zones(old) {
		if !slices.ContainsFunc(zones(o), func(other *ical.Component) bool { return other.Value("TZID") == z.Value("TZID") }) {
			o.Sub = slices.Insert(o.Sub, 0, z.Clone())
		}
	}
	c.carryExclusions(o, e, before, now)
	return nil
}

// carryExclusions makes the series e of o, which has been reset to the timing before, exclude what the timing now did not have.
func (c *Calendar) carryExclusions(o, e *ical.Component, before, now timing) {
	written, _, _ := now.expand(c.horizon(now, comparedYears), comparedDates)
	excluded := map[string]time.Time{}
	for date, s := range before.excluded {
		if !written[s.Unix()] { // the app expressed the exclusion by its rule
			excluded[date] = s.Time
		}
	}
	for date, s := range now.excluded {
		excluded[date] = s.Time
	}
	e.Del("EXDATE")
	clock, ok := o.ClockOf(e, c.Zone)
	if !ok || len(excluded) == 0 {
		return
	}
	var values []string
	for _, at := range excluded {
		values = append(values, clock.Write(clock.Wall(at)))
	}
	slices.Sort(values)
	e.Set("EXDATE", strings.Join(values, ","), clock.Params...)
}

// checkNewOverride returns ErrNotYours if an attendee's new override moves an occurrence or adds one.
func (c *Calendar) checkNewOverride(old *ical.Component, was dates, o, e *ical.Component, date string) error {
	series := was[""]
	// The app may be applying an external organizer's update that could not be verified when it arrived.
	isUpdate := !c.Ours(ical.Address(series.Get("ORGANIZER"))) && sequence(e) > sequence(series)
	if isUpdate || e.Get("DTSTART") == nil {
		return nil
	}
	if _, isExcluded := c.excluded(old, series)[date]; !c.same(old, was, o, e, date) || !isExcluded && c.isAbsent(old, date) {
		return ErrNotYours
	}
	return nil
}

// isAbsent reports whether o is known to have no occurrence with a recurrence ID.
func (c *Calendar) isAbsent(o *ical.Component, date string) bool {
	if c.hasOccurrence(o, date) {
		return false
	}
	_, err := o.Occurrences(time.Time{}, time.Time{}, c.Zone)
	return err == nil
}

// repeatsSeries reports whether the override for a date differs from its series at most in responses and alarms.
func (c *Calendar) repeatsSeries(o *ical.Component, all dates, date string) bool {
	series := all[""]
	return date != "" && series != nil && notableDetails(all[date], true) == notableDetails(series, true) &&
		c.same(o, dates{"": series}, o, all[date], date)
}

// keepAnsweredDates restores the overrides that the organizer's app has dropped from o although they held responses to
// single dates. prepare fills the responses in.
func (c *Calendar) keepAnsweredDates(old, o *ical.Component) {
	was, now := c.dates(old), c.dates(o)
	for _, date := range was.keys() {
		isAnsweredApart := func(a *ical.Property) bool {
			return isServerScheduled(a) && !c.Mine(ical.Address(a)) && partstat(a) != partstat(c.attendee(was[""], ical.Address(a)))
		}
		if now[date] != nil || now[""] == nil || !c.repeatsSeries(old, was, date) ||
			!slices.ContainsFunc(was[date].All("ATTENDEE"), isAnsweredApart) {
			continue
		}
		if e := c.seriesDate(o, now[""], date); e != nil && c.start(o, e) == c.start(old, was[date]) {
			o.Sub = append(o.Sub, e)
		}
	}
}

// keepSequence undoes an app's increase of SEQUENCE in each component of o whose change does not notify all its
// guests, because their later replies would look outdated. Where the increase must stay, it adds the component to
// renumbered instead, so that the guests get it.
func (c *Calendar) keepSequence(old, o *ical.Component, renumbered dates) {
	if c.Renamed || len(c.attendees(o)) == 0 {
		return
	}
	was, now := c.dates(old), c.dates(o)
	c.supersedeDroppedDates(o, was, now, renumbered)
	isToldByApp := func(a *ical.Property) bool { return !isServerScheduled(a) && !c.Mine(ical.Address(a)) }
	for date, e := range now {
		before := was[date]
		if before == nil && was[""] != nil {
			before = c.seriesDate(old, was[""], date)
		}
		switch {
		case before == nil || sequence(e) == sequence(before) || renumbered[date] != nil:
		case notableDetails(before, false) != notableDetails(e, false), c.newRoom(before, e) != "",
			!c.sameDates(old, before, o, e): // every guest is notified
		case slices.ContainsFunc(e.All("ATTENDEE"), isToldByApp), // the app sends the new number itself
			date == "" && c.hasRestoredDate(old, o, was, now):
			renumbered[date] = e
		default:
			e.Set("SEQUENCE", strconv.Itoa(sequence(before)))
		}
	}
}

// supersedeDroppedDates raises the SEQUENCE of the series of o to that of the overrides that it has lost, and adds it to
// renumbered. A guest would otherwise keep such an override as newer. A date that is excluded is canceled instead.
func (c *Calendar) supersedeDroppedDates(o *ical.Component, was, now, renumbered dates) {
	series := now[""]
	if series == nil || was[""] == nil {
		return
	}
	excluded := c.excluded(o, series)
	for date, e := range was {
		if _, isExcluded := excluded[date]; now[date] == nil && !isExcluded && sequence(e) > sequence(was[""]) {
			series.Set("SEQUENCE", strconv.Itoa(max(sequence(series), sequence(e))))
			renumbered[""] = series
		}
	}
}

// differs reports whether the components now of o differ from the components before of old in their times, their
// room or notableDetails. An override that repeats its series equals none. Exclusions are left to hasRestoredDate and newlyExcluded.
func (c *Calendar) differs(old *ical.Component, before dates, o *ical.Component, now dates, all bool) bool {
	for _, date := range slices.Compact(slices.Sorted(slices.Values(append(before.keys(), now.keys()...)))) {
		w, e := before[date], now[date]
		if w == nil && before[""] != nil {
			w = c.seriesDate(old, before[""], date)
		}
		if e == nil && now[""] != nil {
			e = c.seriesDate(o, now[""], date)
		}
		if w == nil || e == nil || notableDetails(w, all) != notableDetails(e, all) || c.newRoom(w, e) != "" || !c.sameDates(old, w, o, e) {
			return true
		}
	}
	return false
}

// newlyExcluded returns the occurrences of old that the series in now excludes, and that have no override there.
func (c *Calendar) newlyExcluded(old *ical.Component, before dates, o *ical.Component, now dates) map[string]ical.Stamp {
	if before[""] == nil {
		return nil
	}
	had, gone := c.excluded(old, before[""]), c.excluded(o, now[""])
	for date := range gone {
		if _, wasExcluded := had[date]; wasExcluded || now[date] != nil || !c.hasOccurrence(old, date) {
			delete(gone, date)
		}
	}
	return gone
}
