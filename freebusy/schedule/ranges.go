package schedule

import (
	"maps"

	"posthouse/freebusy/ical"
)

// A range is an override with RANGE=THISANDFUTURE; see ical.Component.IsRange. It shares its recurrence ID with its first date.

// detached returns oldObject, which may be nil, or a copy in which no range begins at a date that the aligned msg is
// about alone. The message then leaves the later dates as they are.
func (c *Calendar) detached(oldObject, msg *ical.Component) *ical.Component {
	sent := c.dates(msg)
	if sent.series() != nil && methodOf(msg) != "REPLY" {
		return oldObject
	}
	stored := c.dates(oldObject)
	for _, date := range sent.keys() {
		if stored[date].IsRange() && !sent[date].IsRange() {
			id, _ := msg.RecurrenceID(sent[date], c.Zone)
			oldObject = oldObject.Clone()
			oldObject.Detach(id.Time, c.Zone)
			stored = c.dates(oldObject)
		}
	}
	return oldObject
}

// overrideFor returns a new override of series for the date or the range that the event sent in msg is about.
func (c *Calendar) overrideFor(object, series, msg, sent *ical.Component) *ical.Component {
	id, _ := msg.RecurrenceID(sent, c.Zone)
	override := object.Single(series, id)
	override.SetRange(sent.IsRange())
	return override
}

// dropContinuations removes from newDates each range that only continues an earlier version of another one, whose first date
// the owner has answered alone. Such a range has the version of that date.
func dropContinuations(oldDates, newDates dates) {
	for first, oldFirst := range oldDates {
		if oldFirst.IsRange() || !newDates[first].IsRange() {
			continue
		}
		maps.DeleteFunc(newDates, func(date string, event *ical.Component) bool {
			return date > first && event.IsRange() && versionOf(event) == versionOf(oldFirst)
		})
	}
}
