package schedule

import (
	"slices"

	"posthouse/freebusy/ical"
)

// An attendee can be removed from a series and stay invited to some of its dates. One message cannot express that
// (RFC 5546 section 3.2.5), so the series is canceled and the dates are requested again.

// renumberRemainingDates raises the SEQUENCE of the dates that keep an attendee who leaves the series, so that
// the request for them supersedes the cancellation of the series. It returns those dates.
func (c *Calendar) renumberRemainingDates(oldDates, newDates dates) dates {
	hasOverrides := slices.ContainsFunc(newDates.keys(), func(date string) bool { return date != seriesKey })
	if oldDates.series() == nil || !hasOverrides {
		return nil
	}
	highest := 0
	for _, event := range oldDates {
		highest = max(highest, sequence(event))
	}
	renumbered := dates{}
	for _, guest := range oldDates.series().All("ATTENDEE") {
		address := ical.Address(guest)
		if !c.isServerScheduledGuest(guest) || c.attendee(newDates.series(), address) != nil {
			continue
		}
		for _, date := range c.invitedTo(address, newDates) {
			override := newDates[date]
			setSequence(override, max(sequence(override), highest+1))
			renumbered[date] = override
		}
	}
	return renumbered
}

// tellRemainingDates returns the messages to an attendee who has the series in oldView, and only single dates in newView.
func (c *Calendar) tellRemainingDates(to string, oldObject, newObject *ical.Component, oldView, newView dates, stamp string) []Message {
	if !c.Ours(to) {
		c.addRoomsToLocation(newView)
	}
	events := newView.events()
	cancellation := c.cancel(to, oldObject, dates{seriesKey: oldView.series()}, stamp, false)
	request := message("REQUEST", to, newObject, events...)
	request.Change = true
	if !c.Ours(to) {
		return []Message{cancellation, request}
	}
	// A cancellation that overtakes the invitation has no effect. This message has the final state, so a colleague's
	// calendar ends up right in any order.
	state := message("REQUEST", to, newObject, append(cancellation.Data.Events(), events...)...)
	for _, zone := range zones(oldObject) {
		if !hasZone(newObject, zone) {
			state.Data.Sub = slices.Insert(state.Data.Sub, 0, zone)
		}
	}
	state.Quiet = true
	state.Change = true
	return []Message{cancellation, request, state}
}

// outlives reports whether an override was requested to supersede a cancellation of its series.
func outlives(override, cancellation *ical.Component) bool {
	return sequence(override) > sequence(cancellation) && stamped(override) >= stamped(cancellation)
}
