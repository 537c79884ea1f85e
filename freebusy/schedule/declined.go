package schedule

import (
	"slices"
	"strings"

	"posthouse/freebusy/ical"
)

// A date that a room declines becomes an exception in the organizer's and the guests' objects, although no
// user has changed it. The functions here keep such a date in step with its series.

// isBookable reports whether an address is one of the company's rooms or pieces of equipment.
func (c *Calendar) isBookable(address string) bool {
	return c.room(address) != "" || c.IsResource != nil && c.IsResource(address)
}

// isResource reports whether an attendee is bookable, or has a company address and is marked as a room or equipment.
func (c *Calendar) isResource(attendee *ical.Property) bool {
	if attendee == nil {
		return false
	}
	address := ical.Address(attendee)
	return c.isBookable(address) || !ical.Person(attendee) && c.Ours(address)
}

// roomlessDates returns the dates of an object that a room has declined, and that take place when the series has them.
func (c *Calendar) roomlessDates(object *ical.Component, all dates) (roomless []string) {
	isDecliningRoom := func(guest *ical.Property) bool { return partstat(guest) == "DECLINED" && c.isResource(guest) }
	for _, date := range all.keys() {
		isDeclined := date != seriesKey && slices.ContainsFunc(all[date].All("ATTENDEE"), isDecliningRoom)
		if isDeclined && c.hasSeriesTime(object, all, date) {
			roomless = append(roomless, date)
		}
	}
	return roomless
}

// seriesDate returns a date as the series of object has it, disregarding exceptions, or nil.
func (c *Calendar) seriesDate(object, series *ical.Component, date string) *ical.Component {
	id, ok := object.Stamp(&ical.Property{Value: date}, c.Zone)
	if !ok {
		return nil
	}
	withoutOverrides := ical.New("", append(zones(object), series)...)
	if !c.hasOccurrence(withoutOverrides, date) {
		return nil
	}
	return object.Single(series, ical.Stamp{Time: id.Time, Zone: c.Zone})
}

// inherited are the properties that a date without a room takes from its series.
var inherited = []string{"SUMMARY", "DESCRIPTION", "X-ALT-DESC", "LOCATION", "URL", "CONFERENCE", "ATTACH", "CLASS", "STATUS", "TRANSP",
	"COLOR", "CATEGORIES"}

// followSeries applies the organizer's change of a series to its dates without a room. Clients change only
// the series, or save a copy from before the room's reply.
func (c *Calendar) followSeries(oldObject, newObject *ical.Component) {
	oldDates := c.dates(oldObject)
	newDates := c.dates(newObject)
	oldSeries := oldDates.series()
	newSeries := newDates.series()
	if oldSeries == nil || newSeries == nil {
		return
	}
	for _, date := range c.roomlessDates(oldObject, oldDates) {
		oldStart := c.start(oldObject, oldDates[date])
		override := newDates[date]
		fromSeries := c.seriesDate(newObject, newSeries, date)
		switch {
		case override == nil:
			keepsTime := fromSeries != nil && c.start(newObject, fromSeries) == oldStart
			if keepsTime && slices.ContainsFunc(fromSeries.All("ATTENDEE"), c.isResource) {
				newObject.Sub = append(newObject.Sub, fromSeries) // prepare restores the responses
			}
		case c.start(newObject, override) != oldStart: // the organizer has moved it
		case fromSeries != nil:
			if c.start(newObject, fromSeries) != oldStart {
				for _, name := range []string{"DTSTART", "DTEND", "DURATION"} {
					copyProperty(override, fromSeries, name)
				}
			}
			c.inherit(override, oldSeries, newSeries)
		case !hasOwnValues(override, oldSeries):
			removeEvent(newObject, override) // it would remain as a stray meeting
		}
	}
}

// hasOwnValues reports whether an override differs from a series in an inherited property.
func hasOwnValues(override, series *ical.Component) bool {
	return slices.ContainsFunc(inherited, func(name string) bool { return userText(override, name) != userText(series, name) })
}

// userText returns the values of a property, except for a location that the server wrote.
func userText(event *ical.Component, name string) (text string) {
	if name == "ATTACH" {
		return attachmentIDs(event, anyAttachment)
	}
	for _, p := range event.All(name) {
		if p.Param(placedParam) == "" {
			text += strings.TrimSpace(p.Text())
		}
	}
	return text
}

func copyProperty(to, from *ical.Component, name string) {
	to.Del(name)
	for _, p := range from.All(name) {
		to.Add(p.Clone())
	}
}

// inherit applies the difference between two versions of a series to a date, unless it has values of its own.
func (c *Calendar) inherit(override, oldSeries, newSeries *ical.Component) {
	for _, name := range inherited {
		oldText := userText(oldSeries, name)
		isChanged := userText(newSeries, name) != oldText && (name == "ATTACH" || newSeries.Text(name) != oldSeries.Text(name))
		if isChanged && userText(override, name) == oldText {
			copyProperty(override, newSeries, name)
		}
	}
	isRemovedGuest := func(p *ical.Property) bool {
		address := ical.Address(p)
		return p.Name == "ATTENDEE" && c.attendee(oldSeries, address) != nil && c.attendee(newSeries, address) == nil
	}
	override.Props = slices.DeleteFunc(override.Props, isRemovedGuest)
	for _, guest := range newSeries.All("ATTENDEE") {
		address := ical.Address(guest)
		if c.attendee(oldSeries, address) == nil && c.attendee(override, address) == nil {
			override.Add(guest.Clone())
		}
	}
}

// tellResource replaces the messages that messagesTo has built for an attendee, if that is a room. A room gets all its
// dates with every change, so that the order of arrival does not matter. It also gets every new SEQUENCE,
// without which the organizer would ignore a later refusal.
func (c *Calendar) tellResource(to string, oldObject, newObject *ical.Component, messages []Message, stamp string) []Message {
	if oldObject == nil || newObject == nil {
		return messages
	}
	invitesAsResource := func(event *ical.Component) bool { return c.isResource(c.attendee(event, to)) }
	if !slices.ContainsFunc(newObject.Events(), invitesAsResource) {
		return messages
	}
	oldView := c.view(to, oldObject)
	newView := c.view(to, newObject)
	isRenumbered := func(date string) bool {
		return oldView[date] == nil || sequence(oldView[date]) != sequence(newView[date])
	}
	if len(messages) == 0 && !slices.ContainsFunc(newView.keys(), isRenumbered) {
		return nil
	}
	request := message("REQUEST", to, newObject, newView.events()...)
	request.Change = len(oldView) > 0
	request.Quiet = !slices.ContainsFunc(messages, func(m Message) bool { return m.Method == "REQUEST" && !m.Quiet })
	switch {
	case newView.series() != nil:
		return []Message{request}
	case oldView.series() != nil:
		cancellation := c.cancel(to, oldObject, dates{seriesKey: oldView.series()}, stamp, false)
		return []Message{cancellation, request} // a room applies them in any order
	}
	cancellations := slices.DeleteFunc(slices.Clone(messages), func(m Message) bool { return m.Method == "REQUEST" })
	return append(cancellations, request)
}

// keepRoomlessDates restores the dates without a room in newObject, which a guest has written, and applies the
// guest's response to the series to them.
func (c *Calendar) keepRoomlessDates(oldObject, newObject *ical.Component) {
	oldDates := c.dates(oldObject)
	newDates := c.dates(newObject)
	newSeries := newDates.series()
	if c.invited(oldDates.series()) == nil || c.invited(newSeries) == nil {
		return
	}
	oldResponse := partstat(c.invited(oldDates.series()))
	newResponse := partstat(c.invited(newSeries))
	for _, date := range c.roomlessDates(oldObject, oldDates) {
		override := newDates[date]
		if override == nil {
			if c.seriesDate(newObject, newSeries, date) == nil {
				continue
			}
			override = oldDates[date].Clone()
			c.keepOwn(override, newSeries)
			newObject.Sub = append(newObject.Sub, override)
		}
		me := c.invited(override)
		if me == nil || newResponse == oldResponse {
			continue
		}
		followsSeries := partstat(me) == oldResponse && partstat(c.invited(oldDates[date])) == oldResponse
		if followsSeries {
			setResponse(me, newResponse)
		}
	}
}

// extendToUnchangedDates adds the dates without a room, and overrides that repeat the series, to a guest's answers to the series.
// External guests never learn that such a date is an exception, and colleagues may not have yet.
func (c *Calendar) extendToUnchangedDates(object *ical.Component, all, answers dates, from func(string) bool) {
	if all.series() == nil || answers.series() == nil {
		return
	}
	isSenderFollowingSeries := func(guest *ical.Property) bool {
		address := ical.Address(guest)
		return from(address) && !c.isResource(guest) && partstat(guest) == partstat(c.attendee(all.series(), address))
	}
	roomless := c.roomlessDates(object, all)
	for _, date := range all.keys() {
		isUnchanged := slices.Contains(roomless, date) || c.repeatsSeries(object, all, date)
		if !isUnchanged || answers[date] != nil {
			continue
		}
		if slices.ContainsFunc(all[date].All("ATTENDEE"), isSenderFollowingSeries) {
			answers[date] = answers.series()
		}
	}
}

// extendBooking copies a room's response to the series to the overrides that it has not seen: those that a guest's reply has added
// while the room's was in transit. The room has decided their dates with the series, and names those that it declines.
func (c *Calendar) extendBooking(object *ical.Component, all, answers dates, address string) {
	for date, event := range all {
		room := c.attendee(event, address)
		isWaiting := room != nil && partstat(room) == "NEEDS-ACTION" && answers[date] == nil
		if isWaiting && sequence(event) == sequence(all.series()) && c.hasSeriesTime(object, all, date) {
			copyResponse(room, c.attendee(all.series(), address))
			room.SetParam("RSVP", "")
			c.place(event)
		}
	}
}
