package schedule

import (
	"slices"

	"posthouse/freebusy/ical"
)

// IsUpcomingMeeting reports whether an object has an organizer and attendees, and is not over.
func (c *Calendar) IsUpcomingMeeting(object *ical.Component) bool {
	isMeeting := func(event *ical.Component) bool { return event.Get("ORGANIZER") != nil && event.Get("ATTENDEE") != nil }
	return slices.ContainsFunc(object.Events(), isMeeting) && !c.isPast(object)
}

// PrepareImport changes an object from a file so that it can be stored without notifying anybody. Participants and their responses
// stay, and later changes notify them as for any other meeting. An import books nothing, so an upcoming meeting loses the rooms
// and resources that this company would have to book; the result reports whether it had any.
func (c *Calendar) PrepareImport(object *ical.Component) (hadRooms bool) {
	ScheduleOnServer(object)
	for _, event := range object.Events() {
		isOurMeeting := c.Ours(organizerOf(event))
		isRoom := func(p *ical.Property) bool {
			if p.Name != "ATTENDEE" {
				return false
			}
			return c.isResource(p) || isOurMeeting && !ical.Person(p)
		}
		if !slices.ContainsFunc(event.Props, isRoom) {
			continue
		}
		if !hadRooms && c.isPast(object) {
			continue
		}
		hadRooms = true
		event.Props = slices.DeleteFunc(event.Props, func(p *ical.Property) bool {
			isRoomLocation := p.Name == "LOCATION" && p.Param(placedParam) != ""
			return isRoomLocation || isRoom(p)
		})
	}
	return hadRooms
}
