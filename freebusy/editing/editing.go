// Package editing changes the times of events and series as a user asks: one date (Detach, SetEventTime), all dates (Plan), or one
// date and the following (Split, then Plan). Exceptions, added dates and overrides follow their series. Properties and parameters that
// an edit does not concern stay as another client has written them.
//
// The web calendar and ActiveSync call it. Package schedule then decides what the result means for the guests and their responses.
// Throughout, o is a calendar object, e one of its events, and home the user's time zone.
package editing

import (
	"slices"
	"time"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
)

// Time is the time of one occurrence.
type Time struct {
	Start  time.Time     // in the zone in which the user sees it
	Length time.Duration // whole days count 24 hours
	AllDay bool
	Zone   *time.Location // the event's new time zone; nil keeps the current one
}

// wall returns the start as the user sees it.
func (t Time) wall() time.Time { return freebusy.Wall(t.Start, t.Start.Location()) }

// Clock returns the format in which e is written once it has this time. It adds the zone to o if necessary.
func (t Time) Clock(o, e *ical.Component, home *time.Location) ical.Clock {
	k, ok := o.ClockOf(e, home)
	switch {
	case t.AllDay:
		return ical.Days(home)
	case t.Zone != nil:
		return o.InZone(t.Zone, t.Start)
	case !ok || k.Date:
		return o.InZone(home, t.Start)
	}
	return k
}

// SetEventTime sets the time of an override, or of an event that does not repeat.
func SetEventTime(o, e *ical.Component, home *time.Location, t Time) {
	k := t.Clock(o, e, home)
	reschedule(o, e, home, k, k.Wall(t.Start), t.Length)
}

// Main returns the component of o that does not override an occurrence, or nil.
func Main(o *ical.Component) *ical.Component {
	for _, e := range o.Events() {
		if e.Get("RECURRENCE-ID") == nil {
			return e
		}
	}
	return nil
}

// NewOverride returns a component for the occurrence at date that does not differ from its series. It is not added to o.
func NewOverride(o *ical.Component, home *time.Location, date time.Time) *ical.Component {
	if slices.ContainsFunc(o.Events(), (*ical.Component).IsRange) {
		return o.Single(Main(o), ical.Stamp{Time: date, Zone: home})
	}

	e := Main(o).Clone()
	e.Del("RRULE", "RDATE", "EXRULE", "EXDATE")
	if k, ok := o.ClockOf(e, home); ok {
		SetTime(e, "RECURRENCE-ID", k, k.Wall(date))
		setTimes(o, e, home, k, k.Wall(date), o.Length(e, home))
	}
	UpdateExisting(e, instanceException, instanceType)
	return e
}

// Detach returns the component for the occurrence at date alone, and adds one to o if there is none.
func Detach(o *ical.Component, home *time.Location, date time.Time) *ical.Component {
	if o.Override(date, home) == nil {
		o.Sub = append(o.Sub, NewOverride(o, home, date))
	}
	return o.Detach(date, home)
}
