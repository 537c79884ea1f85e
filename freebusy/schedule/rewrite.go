package schedule

import (
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/freebusy/ical"
)

// An app that saves an event may rewrite it in an equivalent form. The functions here keep that from counting as a change.

// spellID rewrites the RECURRENCE-ID of an event of object if it takes the series to understand it.
// A message about one date does not contain the series.
func (c *Calendar) spellID(series *ical.Series, object, event *ical.Component) {
	written := event.Get("RECURRENCE-ID")
	literal, ok := object.Stamp(written, c.Zone)
	if !ok {
		return
	}
	id, _ := series.ID(object, event)
	if id.Equal(literal.Time) && id.Date == literal.Date {
		return
	}
	rewritten := event.Set("RECURRENCE-ID", ical.UTC(id.Time))
	if id.Date {
		days := ical.Days(c.Zone)
		rewritten = event.Set("RECURRENCE-ID", days.Write(id.Wall), days.Params...)
	}
	rewritten.SetParam("RANGE", written.Param("RANGE"))
}

// aligned returns msg with recurrence IDs that name the occurrences of oldObject, which may be nil. msg is not changed.
func (c *Calendar) aligned(oldObject, msg *ical.Component) *ical.Component {
	events := msg.Events()
	hasSeries := slices.ContainsFunc(events, func(event *ical.Component) bool { return !isOverride(event) })
	hasOverrides := slices.ContainsFunc(events, isOverride)
	replacesSeries := hasSeries && methodOf(msg) != "REPLY"
	if oldObject == nil || replacesSeries || !hasOverrides {
		return msg
	}
	msg = msg.Clone()
	series := oldObject.Series(c.Zone)
	for _, event := range msg.Events() {
		c.spellID(series, msg, event)
	}
	return msg
}

// dropCopiedRule removes what Android copies from a series into its overrides.
func dropCopiedRule(event *ical.Component) {
	if isOverride(event) && !event.IsRange() {
		event.Del("RRULE", "RDATE", "EXDATE")
	}
}

// hasUnsupportedRules reports whether an event from an untrusted source has rules that cannot be honored, or that would
// each cost time to expand.
func hasUnsupportedRules(event *ical.Component) bool {
	return len(event.All("RRULE")) > 1 || event.Get("RRULE") != nil && event.IsRange()
}

// keepTimes checks that an attendee's app has written newEvent with the organizer's times, and restores the
// organizer's spelling of a rule. It returns ErrNotYours for other times.
func (c *Calendar) keepTimes(oldObject *ical.Component, oldDates dates, newObject, newEvent *ical.Component, date string) error {
	if c.invited(oldDates.ownOrSeries(date)) == nil {
		return nil // a private copy
	}
	dropCopiedRule(newEvent)
	oldEvent := oldDates[date]
	if oldEvent == nil {
		return c.checkNewOverride(oldObject, oldDates, newObject, newEvent, date)
	}
	oldTiming := c.timing(oldObject, oldEvent)
	newTiming := c.timing(newObject, newEvent)
	change := c.difference(oldTiming, newTiming)
	mayBeEquivalent := change.isUnknown && oldTiming.start.Equal(newTiming.start.Time)
	if !change.isNone() && !mayBeEquivalent {
		return ErrNotYours
	}
	if oldTiming.isSpelledLike(newTiming, c.horizon(oldTiming, comparedYears)) {
		return nil
	}
	for _, name := range []string{"DTSTART", "DTEND", "DURATION", "RRULE", "RDATE", "EXDATE"} {
		copyProperty(newEvent, oldEvent, name)
	}
	for _, zone := range zones(oldObject) {
		if !hasZone(newObject, zone) {
			newObject.Sub = slices.Insert(newObject.Sub, 0, zone.Clone())
		}
	}
	c.carryExclusions(newObject, newEvent, oldTiming, newTiming)
	return nil
}

// carryExclusions makes a series, which has been reset to oldTiming, exclude the dates that newTiming did not have.
func (c *Calendar) carryExclusions(object, series *ical.Component, oldTiming, newTiming timing) {
	written, _, _ := newTiming.expand(c.horizon(newTiming, comparedYears), comparedDates)
	excluded := map[string]time.Time{}
	for date, start := range oldTiming.excluded {
		if !written[start.Unix()] { // the app expressed the exclusion by its rule
			excluded[date] = start.Time
		}
	}
	for date, start := range newTiming.excluded {
		excluded[date] = start.Time
	}
	series.Del("EXDATE")
	clock, ok := object.ClockOf(series, c.Zone)
	if !ok || len(excluded) == 0 {
		return
	}
	var values []string
	for _, start := range excluded {
		values = append(values, clock.Write(clock.Wall(start)))
	}
	slices.Sort(values)
	series.Set("EXDATE", strings.Join(values, ","), clock.Params...)
}

// checkNewOverride returns ErrNotYours if an attendee's new override moves an occurrence or adds one.
func (c *Calendar) checkNewOverride(oldObject *ical.Component, oldDates dates, newObject, override *ical.Component, date string) error {
	series := oldDates.series()
	// The app may be applying an external organizer's update that could not be verified when it arrived.
	isUpdate := !c.Ours(organizerOf(series)) && sequence(override) > sequence(series)
	if isUpdate || override.Get("DTSTART") == nil {
		return nil
	}
	_, isExcluded := c.excluded(oldObject, series)[date]
	if !c.keepsTime(oldObject, oldDates, newObject, override, date) {
		return ErrNotYours
	}
	if !isExcluded && c.isAbsent(oldObject, date) {
		return ErrNotYours
	}
	return nil
}

// isAbsent reports whether an object is known to have no occurrence with a recurrence ID.
func (c *Calendar) isAbsent(object *ical.Component, date string) bool {
	if c.hasOccurrence(object, date) {
		return false
	}
	_, err := object.Occurrences(time.Time{}, time.Time{}, c.Zone)
	return err == nil
}

// repeatsSeries reports whether the override for a date differs from its series at most in responses and alarms.
func (c *Calendar) repeatsSeries(object *ical.Component, all dates, date string) bool {
	if date == seriesKey || all.series() == nil {
		return false
	}
	return notableDetails(all[date], allDetails) == notableDetails(all.series(), allDetails) && c.hasSeriesTime(object, all, date)
}

// hasSeriesTime reports whether the override for a date takes place when its series would.
func (c *Calendar) hasSeriesTime(object *ical.Component, all dates, date string) bool {
	return c.keepsTime(object, dates{seriesKey: all.series()}, object, all[date], date)
}

// keepAnsweredDates restores the overrides that the organizer's app has dropped from newObject although they held responses to
// single dates, or lacked an acceptance that the series has. prepare fills the responses in, or requests them if the time differs.
func (c *Calendar) keepAnsweredDates(oldObject, newObject *ical.Component) {
	oldDates := c.dates(oldObject)
	newDates := c.dates(newObject)
	if oldDates.series() == nil || newDates.series() == nil {
		return
	}
	keepsSeries := sync.OnceValue(func() bool {
		areValid, _ := c.keepsResponses(oldObject, oldDates, newObject, newDates.series(), seriesKey)
		return areValid
	})

	for _, date := range oldDates.keys() {
		if newDates[date] != nil || !c.hasOccurrence(newObject, date) {
			continue
		}
		dropped := oldDates[date]
		id, _ := oldObject.RecurrenceID(dropped, c.Zone)
		restored := newObject.Instance(id.Time, c.Zone)
		restored.SetRange(dropped.IsRange())

		isAnsweredApart := func(guest *ical.Property) bool {
			inSeries := c.attendee(oldDates.series(), ical.Address(guest))
			return c.isServerScheduledGuest(guest) && partstat(guest) != partstat(inSeries)
		}
		wouldGainAcceptance := func(guest *ical.Property) bool {
			address := ical.Address(guest)
			isPerson := c.isServerScheduledGuest(guest) && !c.isResource(guest)
			return isPerson && isAttending(c.attendee(oldDates.series(), address)) && !isAttending(c.attendee(dropped, address))
		}
		isUnchanged := c.repeatsSeries(oldObject, oldDates, date) && c.start(newObject, restored) == c.start(oldObject, dropped)
		hadOwnResponses := isUnchanged && slices.ContainsFunc(dropped.All("ATTENDEE"), isAnsweredApart)
		if hadOwnResponses || slices.ContainsFunc(restored.All("ATTENDEE"), wouldGainAcceptance) && keepsSeries() {
			newObject.Sub = append(newObject.Sub, restored)
		}
	}
}

// keepSequence undoes an app's increase of SEQUENCE in each event of newObject whose change does not notify all its
// guests, because their later replies would look outdated. Where the increase must stay, it adds the event to
// renumbered instead, so that the guests get it.
func (c *Calendar) keepSequence(oldObject, newObject *ical.Component, renumbered dates) {
	if c.Renamed || len(c.attendees(newObject)) == 0 {
		return
	}
	oldDates := c.dates(oldObject)
	newDates := c.dates(newObject)
	c.supersedeDroppedDates(newObject, oldDates, newDates, renumbered)
	isNotifiedByApp := func(guest *ical.Property) bool { return !isServerScheduled(guest) && !c.Mine(ical.Address(guest)) }
	for date, newEvent := range newDates {
		oldEvent := c.ownOrSeriesDate(oldObject, oldDates, date)
		if oldEvent == nil || sequence(newEvent) == sequence(oldEvent) || renumbered[date] != nil {
			continue
		}
		if c.eventDiffers(oldObject, oldEvent, newObject, newEvent, notifyingDetails) {
			continue // every guest is notified
		}
		switch {
		case slices.ContainsFunc(newEvent.All("ATTENDEE"), isNotifiedByApp): // the app sends the new number itself
			renumbered[date] = newEvent
		case date == seriesKey && c.hasRestoredDate(oldObject, newObject, oldDates, newDates):
			renumbered[date] = newEvent
		default:
			setSequence(newEvent, sequence(oldEvent))
		}
	}
}

// ownOrSeriesDate returns the event for a date if object has one, and otherwise that date of its series, or nil.
func (c *Calendar) ownOrSeriesDate(object *ical.Component, all dates, date string) *ical.Component {
	if all[date] != nil || all.series() == nil {
		return all[date]
	}
	return c.seriesDate(object, all.series(), date)
}

// supersedeDroppedDates raises the SEQUENCE of the new series to that of the overrides that it has lost, and adds it to
// renumbered. A guest would otherwise keep such an override as newer. A date that is excluded is canceled instead.
func (c *Calendar) supersedeDroppedDates(newObject *ical.Component, oldDates, newDates, renumbered dates) {
	oldSeries := oldDates.series()
	newSeries := newDates.series()
	if oldSeries == nil || newSeries == nil {
		return
	}
	excluded := c.excluded(newObject, newSeries)
	for date, oldEvent := range oldDates {
		_, isExcluded := excluded[date]
		isDropped := newDates[date] == nil && !isExcluded
		if isDropped && sequence(oldEvent) > sequence(oldSeries) {
			setSequence(newSeries, max(sequence(newSeries), sequence(oldEvent)))
			renumbered[seriesKey] = newSeries
		}
	}
}

// differs reports whether eventDiffers for any date. An override that repeats its series equals none.
// Exclusions are left to hasRestoredDate and newlyExcluded.
func (c *Calendar) differs(oldObject, newObject *ical.Component, oldDates, newDates dates, scope detailScope) bool {
	keys := append(oldDates.keys(), newDates.keys()...)
	slices.Sort(keys)
	for _, date := range slices.Compact(keys) {
		oldEvent := c.ownOrSeriesDate(oldObject, oldDates, date)
		newEvent := c.ownOrSeriesDate(newObject, newDates, date)
		if oldEvent == nil || newEvent == nil {
			return true
		}
		if c.eventDiffers(oldObject, oldEvent, newObject, newEvent, scope) {
			return true
		}
	}
	return false
}

// eventDiffers reports whether two versions of an event differ in their notableDetails, their room or their times.
func (c *Calendar) eventDiffers(oldObject, oldEvent, newObject, newEvent *ical.Component, scope detailScope) bool {
	return notableDetails(oldEvent, scope) != notableDetails(newEvent, scope) ||
		c.newRoom(oldEvent, newEvent) != "" ||
		!c.sameDates(oldObject, oldEvent, newObject, newEvent)
}

// newlyExcluded returns the occurrences of oldObject that the series in newDates excludes, and that have no override there.
func (c *Calendar) newlyExcluded(oldObject, newObject *ical.Component, oldDates, newDates dates) map[string]ical.Stamp {
	if oldDates.series() == nil {
		return nil
	}
	oldExclusions := c.excluded(oldObject, oldDates.series())
	newExclusions := c.excluded(newObject, newDates.series())
	for date := range newExclusions {
		_, wasExcluded := oldExclusions[date]
		if wasExcluded || newDates[date] != nil || !c.hasOccurrence(oldObject, date) {
			delete(newExclusions, date)
		}
	}
	return newExclusions
}
