package schedule

import (
	"slices"
	"strconv"
	"strings"

	"posthouse/freebusy/ical"
)

// Response returns the owner's PARTSTAT in the first event of an object that lists the owner, or "" if none does.
func (c *Calendar) Response(object *ical.Component) string {
	for _, event := range object.Events() {
		if me := c.invited(event); me != nil {
			return partstat(me)
		}
	}
	return ""
}

// ClientReplies reports whether the app that wrote an object declares that it notifies the organizer itself (RFC 6638 section 7.1).
func ClientReplies(object *ical.Component) bool {
	return slices.ContainsFunc(object.Events(), func(event *ical.Component) bool {
		return strings.EqualFold(event.Get("ORGANIZER").Param("SCHEDULE-AGENT"), "CLIENT")
	})
}

// AsReceived returns what the calendar would hold if it had applied an unverified invitation, from which the owner's app has now
// written newObject. oldObject is what it does hold, or nil. version is the Version of the invitation, and response the PARTSTAT
// that the organizer already has from the owner.
func (c *Calendar) AsReceived(oldObject, newObject *ical.Component, version, response string) *ical.Component {
	number, _, _ := strings.Cut(version, " ")
	receivedSequence, _ := strconv.Atoi(number)
	received := ical.New("", zones(newObject)...)
	if oldObject != nil {
		received = oldObject.Clone()
		received.Sub = append(received.Sub, zones(newObject)...) // of two definitions, the first counts
	}
	oldDates := c.dates(received)
	newDates := c.dates(newObject)
	for _, date := range newDates.keys() {
		oldEvent := oldDates.ownOrSeries(date)
		event := newDates[date].Clone()
		if oldEvent != nil {
			isFromInvitation := sequence(event) > sequence(oldEvent) && sequence(event) <= receivedSequence
			if !isFromInvitation {
				continue
			}
		}
		if me := c.invited(event); me != nil {
			me.SetParam("PARTSTAT", response)
		}
		removeEvent(received, oldDates[date])
		received.Sub = append(received.Sub, event)
	}
	ScheduleOnServer(received)
	return received
}
