package schedule

import "posthouse/freebusy/ical"

// maxParts bounds how many earlier parts of a series Inherit reads.
const maxParts = 50

// Inherit gives o, a guest's new copy of a meeting, the guest's reminders and other personal settings if o continues a series
// that the organizer has split with "This and following events". find returns the guest's object with a UID, or nil.
func (c *Calendar) Inherit(o *ical.Component, find func(uid string) (*ical.Component, error)) error {
	uid := related(o, "FIRST")
	if uid == "" {
		return nil
	}
	first := o.Events()[0]
	var previous *ical.Component
	for n := 0; n < maxParts && uid != "" && uid != first.Value("UID"); n++ {
		part, err := find(uid)
		if err != nil {
			return err
		}
		series := c.dates(part)[""]
		if series == nil || !c.isSameUser(ical.Address(series.Get("ORGANIZER")), ical.Address(first.Get("ORGANIZER"))) {
			break
		}
		previous, uid = series, related(part, "NEXT")
	}
	if previous != nil {
		for _, e := range o.Events() {
			c.keepOwn(e, previous)
		}
	}
	return nil
}
