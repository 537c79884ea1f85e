package schedule

import "posthouse/freebusy/ical"

// maxParts bounds how many earlier parts of a series Inherit reads.
const maxParts = 50

// Inherit gives a guest's new copy of a meeting the guest's reminders, other personal settings and refusals if it continues a series
// that the organizer has split with "This and following events". find returns the guest's object with a UID, or nil. It returns
// the reply for refusals that the organizer did not have at the split.
func (c *Calendar) Inherit(object *ical.Component, find func(uid string) (*ical.Component, error)) ([]Message, error) {
	previous, err := c.previousPart(object, find)
	if previous == nil || err != nil {
		return nil, err
	}

	series := c.dates(previous).series()
	for _, event := range object.Events() {
		c.keepOwn(event, series)
		c.keepOwnResponse(event, series, false)
	}

	refusals := c.refusals(previous)
	for i := range refusals {
		refusals[i].isAbsent = true // a reply about the previous part cannot reach this one
	}
	answers := c.keepRefusals(object, refusals)

	newDates := c.dates(object)
	if partstat(c.invited(series)) == "DECLINED" && isAttending(c.invited(newDates.series())) {
		for date, event := range newDates {
			if me := c.invited(event); isAttending(me) {
				setResponse(me, "DECLINED")
				answers[date] = event
			}
		}
	}
	return c.answer(object, answers), nil
}

// previousPart returns the guest's copy of the series from which object was split, or nil.
func (c *Calendar) previousPart(object *ical.Component, find func(uid string) (*ical.Component, error)) (*ical.Component, error) {
	first := object.Events()[0]
	begins, _ := object.Stamp(first.Get("DTSTART"), c.Zone)
	uid := related(object, "FIRST")

	var previous *ical.Component
	for range maxParts {
		if uid == "" || uid == first.Value("UID") {
			break
		}
		part, err := find(uid)
		if err != nil {
			return nil, err
		}
		series := c.dates(part).series()
		if series == nil || !c.isSameUser(organizerOf(series), organizerOf(first)) {
			break
		}
		start, _ := part.Stamp(series.Get("DTSTART"), c.Zone)
		if previous != nil && start.After(begins.Time) { // the update that links to object has not arrived yet
			break
		}
		previous = part
		uid = related(part, "NEXT")
	}
	return previous, nil
}
