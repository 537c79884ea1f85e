package schedule

import "posthouse/freebusy/ical"

// maxParts bounds how many earlier parts of a series Inherit reads.
const maxParts = 50

// Inherit gives a guest's new copy of a meeting the guest's reminders and other personal settings if it continues a series
// that the organizer has split with "This and following events". find returns the guest's object with a UID, or nil.
func (c *Calendar) Inherit(object *ical.Component, find func(uid string) (*ical.Component, error)) error {
	uid := related(object, "FIRST")
	if uid == "" {
		return nil
	}
	first := object.Events()[0]
	var previous *ical.Component
	for range maxParts {
		if uid == "" || uid == first.Value("UID") {
			break
		}
		part, err := find(uid)
		if err != nil {
			return err
		}
		series := c.dates(part).series()
		if series == nil || !c.isSameUser(organizerOf(series), organizerOf(first)) {
			break
		}
		previous = series
		uid = related(part, "NEXT")
	}
	if previous != nil {
		for _, event := range object.Events() {
			c.keepOwn(event, previous)
		}
	}
	return nil
}
