package schedule

import (
	"maps"
	"slices"

	"posthouse/freebusy/ical"
)

// Answered returns oldObject, the owner's copy of another organizer's event, with the reply msg that the owner has sent by mail
// applied. It returns nil if nothing changes. The organizer receives the mail itself.
func (c *Calendar) Answered(oldObject, msg *ical.Component) *ical.Component {
	if oldObject == nil || c.IsOrganizer(oldObject) {
		return nil
	}
	if !hasValidEventCount(msg) || methodOf(msg) != "REPLY" {
		return nil
	}
	if msg.Events()[0].Value("UID") != oldObject.Events()[0].Value("UID") {
		return nil
	}
	msg = c.aligned(oldObject, msg)
	newObject := c.detached(oldObject, msg).Clone()
	newDates := c.dates(newObject)
	replies := c.dates(msg)
	isChanged := false
	// The series comes last, so that an override created from it starts with the previous response.
	for _, date := range slices.Backward(replies.keys()) {
		reply := replies[date]
		event := newDates[date]
		isNewOverride := event == nil && c.invited(newDates.series()) != nil && c.hasOccurrence(oldObject, date)
		if isNewOverride {
			event = c.overrideFor(newObject, newDates.series(), msg, reply)
		}
		sender := c.invited(reply)
		me := c.invited(event)
		if sender == nil || me == nil {
			continue
		}
		isForOtherTime := sequence(reply) < sequence(event) && !c.answersCurrentTime(msg, reply, newObject, event, me)
		isOutdated := isForOtherTime || stamped(reply) <= me.Param(replied)
		if isOutdated || isCanceled(event) || partstat(sender) == partstat(me) {
			continue
		}
		setResponse(me, partstat(sender))
		me.SetParam(replied, stamped(reply))
		setSentBy(me, "")
		if isNewOverride {
			newObject.Sub = append(newObject.Sub, event)
		}
		isChanged = true
	}
	if !isChanged {
		return nil
	}
	return newObject
}

// OnlyAnswers reports whether newObject differs from oldObject only in attendees' responses. A client that has read oldObject
// may then still write its changes (RFC 6638 section 3.2.10).
func (c *Calendar) OnlyAnswers(oldObject, newObject *ical.Component) bool {
	if oldObject == nil || newObject == nil {
		return false
	}
	oldDates := c.dates(oldObject)
	newDates := c.dates(newObject)
	for date, newEvent := range newDates {
		oldEvent := oldDates.ownOrSeries(date) // an attendee may have responded to one date of the series
		if oldEvent == nil || !c.keepsTime(oldObject, oldDates, newObject, newEvent, date) {
			return false
		}
		if location := newEvent.Get("LOCATION"); location != nil && !hasLocation(oldEvent) { // see restore
			oldEvent = oldEvent.Clone()
			oldEvent.Set("LOCATION", location.Value, location.Params...)
		}
		if notableDetails(oldEvent, allDetails) != notableDetails(newEvent, allDetails) {
			return false
		}
	}
	oldExclusions := c.excluded(oldObject, oldDates.series())
	newExclusions := c.excluded(newObject, newDates.series())
	excludesSameDates := maps.EqualFunc(oldExclusions, newExclusions, func(_, _ ical.Stamp) bool { return true })
	return excludesSameDates && !oldDates.hasDateMissingFrom(newDates)
}
