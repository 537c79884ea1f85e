package schedule

import (
	"time"

	"posthouse/freebusy/ical"
)

// Follow returns a colleague's request about a single date with the UID and the recurrence ID that the date has in the owner's
// calendar now. These change when the organizer splits or moves the series. It returns any other message as it is, and also one
// whose date is not found. find returns the owner's object with a UID, or nil.
func (c *Calendar) Follow(msg *ical.Component, find func(uid string) *ical.Component) *ical.Component {
	events := msg.Events()
	if methodOf(msg) != "REQUEST" || len(events) != 1 || events[0].IsRange() || !c.Ours(organizerOf(events[0])) {
		return msg
	}
	id, isAboutDate := msg.RecurrenceID(events[0], c.Zone)
	if !isAboutDate {
		return msg
	}

	uid := events[0].Value("UID")
	for i := 0; i < maxParts && uid != ""; i++ {
		part := find(uid)
		if part == nil || !c.isOrganizedBy(part, organizerOf(events[0])) {
			break
		}
		if i == 0 && c.hasOccurrence(part, ical.UTC(id.Time)) {
			break
		}

		if dates := c.overridesOnDay(part, id.Time); len(dates) == 1 {
			followed := msg.Clone()
			followed.Events()[0].Set("UID", uid)
			followed.Events()[0].Set("RECURRENCE-ID", dates[0])
			return followed
		}
		uid = related(part, "NEXT")
	}
	return msg
}

// overridesOnDay returns the keys in dates of the overrides whose recurrence IDs are on a day.
func (c *Calendar) overridesOnDay(object *ical.Component, day time.Time) (dates []string) {
	for date, event := range c.dates(object) {
		id, ok := object.RecurrenceID(event, c.Zone)
		if ok && id.In(c.Zone).Format(time.DateOnly) == day.In(c.Zone).Format(time.DateOnly) {
			dates = append(dates, date)
		}
	}
	return dates
}
