package calendar

import (
	"posthouse/appliance/core/i18n"
	"posthouse/freebusy/ical"
)

// The CalDAV server enforces the rules for private events and tasks. The pages repeat them only to avoid offering what it refuses.

const (
	privateItemText   = i18n.Text("This item is private. Only the calendar's owner can see its details or change it.")
	privateSeriesText = i18n.Text("This series includes a private event, so only the calendar's owner can change it.")
	markPrivateText   = i18n.Text("Only the calendar's owner can make an item private. Clear “Private”, or use your own calendar.")
)

// AllowsPrivate reports whether the user may read, change and create private items in the calendar.
func (c Calendar) AllowsPrivate() bool { return c.Mine || c.IsMember }

// hides reports whether the user may see only the time of e, an event or task of object.
func (c Calendar) hides(object, e *ical.Component) bool {
	return !c.AllowsPrivate() && object.IsPrivate(e)
}

// canChange reports whether the user may change or delete an object of the calendar.
func (c Calendar) canChange(object *ical.Component) bool {
	return c.Write && (c.AllowsPrivate() || !object.HasPrivate())
}

// privateNote explains why privacy makes e, an event or task of object, read-only for the user. It returns "" if it does not.
func (c Calendar) privateNote(lang *i18n.Language, object, e *ical.Component) string {
	switch {
	case c.hides(object, e):
		return lang.T(privateItemText)
	case c.Write && !c.canChange(object):
		return lang.T(privateSeriesText)
	}
	return ""
}
