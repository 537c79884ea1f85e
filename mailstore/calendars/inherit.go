package calendars

import "posthouse/freebusy/ical"

// findByUID returns the mailbox's event or task with a UID, or nil.
func (x *change) findByUID(uid string) (*ical.Component, error) {
	at, ok, err := get[place](x.t, x.space().uid("u", uid))
	if err != nil || !ok {
		return nil, err
	}
	o, ok, err := get[Object](x.t, x.space().object(at.Collection, at.Name))
	if err != nil || !ok {
		return nil, err
	}
	return parse(&o)
}
