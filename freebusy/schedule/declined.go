package schedule

import (
	"slices"
	"strings"

	"posthouse/freebusy/ical"
)

// A date that a room declines becomes an exception in the organizer's and the guests' objects, although no
// user has changed it. The functions here keep such a date in step with its series.

// isBookable reports whether an address is one of the company's rooms or pieces of equipment.
func (c *Calendar) isBookable(address string) bool {
	return c.room(address) != "" || c.IsResource != nil && c.IsResource(address)
}

// isResource reports whether an attendee is bookable, or has a company address and is marked as a room or equipment.
func (c *Calendar) isResource(a *ical.Property) bool {
	return a != nil && (c.isBookable(ical.Address(a)) || !ical.Person(a) && c.Ours(ical.Address(a)))
}

// roomlessDates returns the dates of o that a room has declined, and that take place when the series has them.
func (c *Calendar) roomlessDates(o *ical.Component, all dates) []string {
	return slices.DeleteFunc(all.keys(), func(date string) bool {
		return date == "" || !slices.ContainsFunc(all[date].All("ATTENDEE"), func(a *ical.Property) bool {
			return partstat(a) == "DECLINED" && c.isResource(a)
		}) || !c.same(o, dates{"": all[""]}, o, all[date], date)
	})
}

// seriesDate returns a date as the series of o has it, disregarding exceptions, or nil.
func (c *Calendar) seriesDate(o, series *ical.Component, date string) *ical.Component {
	at, ok := o.Stamp(&ical.Property{Value: date}, c.Zone)
	if !ok || !c.hasOccurrence(ical.New("", append(zones(o), series)...), date) {
		return nil
	}
	return o.Single(series, ical.Stamp{Time: at.Time, Zone: c.Zone})
}

// inherited are the properties that a date without a room takes from its series.
var inherited = []string{"SUMMARY", "DESCRIPTION", "X-ALT-DESC", "LOCATION", "URL", "CONFERENCE", "ATTACH", "CLASS", "STATUS", "TRANSP",
	"COLOR", "CATEGORIES"}

// followSeries applies the organizer's change of a series to its dates without a room. Clients change only
// the series, or save a copy from before the room's reply.
func (c *Calendar) followSeries(old, o *ical.Component) {
	was, now := c.dates(old), c.dates(o)
	if was[""] == nil || now[""] == nil {
		return
	}
	for _, date := range c.roomlessDates(old, was) {
		before, e, fresh := was[date], now[date], c.seriesDate(o, now[""], date)
		switch {
		case e == nil:
			if fresh != nil && c.start(old, before) == c.start(o, fresh) && slices.ContainsFunc(fresh.All("ATTENDEE"), c.isResource) {
				o.Sub = append(o.Sub, fresh) // prepare restores the responses
			}
		case c.start(old, before) != c.start(o, e): // the organizer has moved it
		case fresh != nil:
			if c.start(o, e) != c.start(o, fresh) {
				for _, name := range []string{"DTSTART", "DTEND", "DURATION"} {
					copyProperty(e, fresh, name)
				}
			}
			c.inherit(e, was[""], now[""])
		case !slices.ContainsFunc(inherited, func(name string) bool { return userText(e, name) != userText(was[""], name) }):
			o.Sub = slices.DeleteFunc(o.Sub, func(s *ical.Component) bool { return s == e }) // it would remain as a stray meeting
		}
	}
}

// userText returns the values of a property, except for a location that the server wrote.
func userText(e *ical.Component, name string) (text string) {
	for _, p := range e.All(name) {
		if p.Param(placedParam) == "" {
			text += strings.TrimSpace(p.Text())
		}
	}
	return text
}

func copyProperty(to, from *ical.Component, name string) {
	to.Del(name)
	for _, p := range from.All(name) {
		to.Add(p.Clone())
	}
}

// inherit applies the difference between two versions of a series to a date, unless it has values of its own.
func (c *Calendar) inherit(e, before, series *ical.Component) {
	for _, name := range inherited {
		if was := userText(before, name); userText(series, name) != was && series.Text(name) != before.Text(name) && userText(e, name) == was {
			copyProperty(e, series, name)
		}
	}
	e.Props = slices.DeleteFunc(e.Props, func(p *ical.Property) bool {
		return p.Name == "ATTENDEE" && c.attendee(before, ical.Address(p)) != nil && c.attendee(series, ical.Address(p)) == nil
	})
	for _, a := range series.All("ATTENDEE") {
		if c.attendee(before, ical.Address(a)) == nil && c.attendee(e, ical.Address(a)) == nil {
			e.Add(a.Clone())
		}
	}
}

// tellResource replaces the messages ms that messagesTo has built for an attendee, if that is a room. A room gets all its
// dates with every change, so that the order of arrival does not matter. It also gets every new SEQUENCE,
// without which the organizer would ignore a later refusal.
func (c *Calendar) tellResource(to string, old, o *ical.Component, ms []Message, stamp string) []Message {
	if old == nil || o == nil ||
		!slices.ContainsFunc(o.Events(), func(e *ical.Component) bool { return c.isResource(c.attendee(e, to)) }) {
		return ms
	}
	before, now := c.view(to, old), c.view(to, o)
	isRenumbered := func(date string) bool { return before[date] == nil || sequence(before[date]) != sequence(now[date]) }
	if len(ms) == 0 && !slices.ContainsFunc(now.keys(), isRenumbered) {
		return nil
	}
	var events []*ical.Component
	for _, date := range now.keys() {
		events = append(events, now[date])
	}
	request := message("REQUEST", to, o, events...)
	request.Change = len(before) > 0
	request.Quiet = !slices.ContainsFunc(ms, func(m Message) bool { return m.Method == "REQUEST" && !m.Quiet })
	switch {
	case now[""] != nil:
		return []Message{request}
	case before[""] != nil:
		return []Message{c.cancel(to, old, dates{"": before[""]}, stamp, false), request} // a room applies them in any order
	}
	return append(slices.DeleteFunc(slices.Clone(ms), func(m Message) bool { return m.Method == "REQUEST" }), request)
}

// keepRoomlessDates restores the dates without a room in what a guest has written, o, and applies the
// guest's response to the series to them.
func (c *Calendar) keepRoomlessDates(old, o *ical.Component) {
	was, now := c.dates(old), c.dates(o)
	before, answer := c.invited(was[""]), c.invited(now[""])
	if before == nil || answer == nil {
		return
	}
	for _, date := range c.roomlessDates(old, was) {
		e := now[date]
		if e == nil {
			if c.seriesDate(o, now[""], date) == nil {
				continue
			}
			e = was[date].Clone()
			c.keepOwn(e, now[""])
			o.Sub = append(o.Sub, e)
		}
		if me := c.invited(e); me != nil && partstat(me) == partstat(before) && partstat(c.invited(was[date])) == partstat(before) &&
			partstat(me) != partstat(answer) {
			me.SetParam("PARTSTAT", partstat(answer))
			me.SetParam("RSVP", "")
		}
	}
}

// extendToUnchangedDates adds the dates without a room, and overrides that repeat the series, to a guest's answers to the series.
// External guests never learn that such a date is an exception, and colleagues may not have yet.
func (c *Calendar) extendToUnchangedDates(o *ical.Component, all, answers dates, from func(string) bool) {
	if all[""] == nil || answers[""] == nil {
		return
	}
	roomless := c.roomlessDates(o, all)
	for _, date := range all.keys() {
		isUnchanged := slices.Contains(roomless, date) || c.repeatsSeries(o, all, date)
		if isUnchanged && answers[date] == nil && slices.ContainsFunc(all[date].All("ATTENDEE"), func(a *ical.Property) bool {
			return from(ical.Address(a)) && !c.isResource(a) && partstat(a) == partstat(c.attendee(all[""], ical.Address(a)))
		}) {
			answers[date] = answers[""]
		}
	}
}
