package schedule

import (
	"slices"
	"strconv"

	"posthouse/freebusy/ical"
)

// An attendee can be removed from a series and stay invited to some of its dates. One message cannot express that
// (RFC 5546 section 3.2.5), so the series is canceled and the dates are requested again.

// renumberRemainingDates raises the SEQUENCE of the dates that keep an attendee who leaves the series, so that
// the request for them supersedes the cancellation of the series. It returns those dates.
func (c *Calendar) renumberRemainingDates(was, now dates) dates {
	if was[""] == nil || !slices.ContainsFunc(now.keys(), func(date string) bool { return date != "" }) {
		return nil
	}
	highest, renumbered := 0, dates{}
	for _, e := range was {
		highest = max(highest, sequence(e))
	}
	for _, a := range was[""].All("ATTENDEE") {
		address := ical.Address(a)
		if !isServerScheduled(a) || c.Mine(address) || c.attendee(now[""], address) != nil {
			continue
		}
		for _, date := range c.invitedTo(address, now) {
			now[date].Set("SEQUENCE", strconv.Itoa(max(sequence(now[date]), highest+1)))
			renumbered[date] = now[date]
		}
	}
	return renumbered
}

// tellRemainingDates returns the messages to an attendee whose view changes from the series in before to the single
// dates in now.
func (c *Calendar) tellRemainingDates(to string, old, o *ical.Component, before, now dates, stamp string) []Message {
	if !c.Ours(to) {
		c.addRoomsToLocation(now)
	}
	var events []*ical.Component
	for _, date := range now.keys() {
		events = append(events, now[date])
	}
	cancellation, request := c.cancel(to, old, dates{"": before[""]}, stamp, false), message("REQUEST", to, o, events...)
	request.Change = true
	if !c.Ours(to) {
		return []Message{cancellation, request}
	}
	// An office on an older release applies a cancellation that arrives last to the remaining dates too. This message has
	// the final state, so its calendar ends up right in any order.
	state := message("REQUEST", to, o, append(cancellation.Data.Events(), events...)...)
	for _, z := range zones(old) {
		if !slices.ContainsFunc(zones(o), func(other *ical.Component) bool { return other.Value("TZID") == z.Value("TZID") }) {
			state.Data.Sub = slices.Insert(state.Data.Sub, 0, z)
		}
	}
	state.Quiet, state.Change = true, true
	return []Message{cancellation, request, state}
}

// outlives reports whether an override was requested to supersede a cancellation of its series.
func outlives(override, cancellation *ical.Component) bool {
	return sequence(override) > sequence(cancellation) && stamped(override) >= stamped(cancellation)
}
