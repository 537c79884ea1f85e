package schedule

import (
	"slices"
	"strconv"
	"strings"

	"posthouse/freebusy/ical"
)

// IsOver reports whether an object has no occurrence that is still to come. A task is never over.
func (c *Calendar) IsOver(o *ical.Component) bool { return c.isPast(o) }

// isSameUser reports whether two addresses are equal or belong to one user.
func (c *Calendar) isSameUser(a, b string) bool {
	return a == b || c.Main != nil && c.Main(a) == c.Main(b)
}

// ReplaceAddresses replaces the addresses of the participants in o, which may be nil, and reports
// whether it found any. SEQUENCE and DTSTAMP stay as they are. The keys of replacements are in lower
// case. A participant without a name gets the name that nameFor returns for the new address, if any.
func ReplaceAddresses(o *ical.Component, replacements map[string]string, nameFor func(address string) string) (isChanged bool) {
	if o == nil || len(replacements) == 0 {
		return false
	}
	invited := map[string]bool{} // the attendees whose address stays
	for _, a := range o.All("ATTENDEE") {
		invited[ical.Address(a)] = replacements[ical.Address(a)] == ""
	}
	var props []*ical.Property
	for _, p := range o.Props {
		switch p.Name {
		case "LOCATION":
			if to := replacements[p.Param(placedParam)]; to != "" {
				p.SetParam(placedParam, to)
				isChanged = true
			}
		case "ORGANIZER", "ATTENDEE":
			replaced := p.WithAddresses(replacements)
			isChanged = isChanged || replaced != p
			if from, to := ical.Address(p), ical.Address(replaced); from != to {
				if p.Name == "ATTENDEE" {
					if invited[to] {
						continue // the user was invited under two addresses
					}
					invited[to] = true
				}
				if name := p.Param("CN"); name == "" || strings.EqualFold(name, from) {
					replaced.SetParam("CN", nameFor(to))
				}
			}
			p = replaced
		}
		props = append(props, p)
	}
	o.Props = props
	for _, sub := range o.Sub { // events, and their email alarms
		isChanged = ReplaceAddresses(sub, replacements, nameFor) || isChanged
	}
	return isChanged
}

// ScheduleOnServer makes the server responsible for notifying all participants of o, even if the
// client that wrote it did so itself (RFC 6638 section 7.1).
func ScheduleOnServer(o *ical.Component) {
	for _, e := range o.Events() {
		for _, p := range e.Props {
			if strings.EqualFold(p.Param("SCHEDULE-AGENT"), "CLIENT") {
				p.SetParam("SCHEDULE-AGENT", "")
			}
		}
	}
}

// HandOver replaces the organizer of the owner's meeting o (RFC 5546 section 3.2.2.4). It returns the
// copy that the owner keeps as a guest, and the message that gives the meeting to the new organizer,
// whose calendar then notifies the guests; see TakeOver.
func (c *Calendar) HandOver(o *ical.Component, address, name string) (kept *ical.Component, m Message) {
	kept = o.Clone()
	ScheduleOnServer(kept)
	stamp := c.nextStamp(o)
	participant := func(property, address, name string) *ical.Property {
		p := &ical.Property{Name: property, Value: "mailto:" + address}
		p.SetParam("CN", name)
		return p
	}
	for _, e := range kept.Events() {
		organizer := participant("ORGANIZER", address, name)
		e.Set(organizer.Name, organizer.Value, organizer.Params...)
		e.Set("SEQUENCE", strconv.Itoa(sequence(e)+1))
		e.Set("DTSTAMP", stamp)
		if c.invited(e) == nil {
			e.Add(participant("ATTENDEE", c.Address, c.Name)).SetParam("PARTSTAT", "ACCEPTED")
		}
		successor := c.attendee(e, address)
		if successor == nil {
			successor = e.Add(participant("ATTENDEE", address, name))
		}
		successor.SetParam("PARTSTAT", "ACCEPTED")
		successor.SetParam("RSVP", "")
		successor.SetParam("SCHEDULE-STATUS", "")
	}
	// Unlike an invitation, the message carries what only the organizer knows about the responses.
	events := kept.Clone().Events()
	for _, e := range events {
		e.Sub = slices.DeleteFunc(e.Sub, func(s *ical.Component) bool { return s.Name == "VALARM" })
	}
	return kept, Message{To: address, Method: "REQUEST", Data: ical.New("REQUEST", append(zones(o), events...)...), IsHandover: true}
}

// TakeOver applies the message that HandOver made for the owner. old is the owner's copy as a guest,
// or nil. The caller must have verified that the former organizer's office sent the message.
func (c *Calendar) TakeOver(old, m *ical.Component) Received {
	if Version(m) <= max(c.Seen, Version(old)) {
		return Received{Applied: true} // a repeated delivery
	}
	o := ical.New("", m.Clone().Sub...)
	was := c.dates(old)
	for date, e := range c.dates(o) {
		if was[date] != nil {
			c.keepOwn(e, was[date])
		}
	}
	// As for a meeting with a new UID, responses stay, colleagues' copies change silently, external
	// guests get an update, and rooms confirm their bookings.
	organizer := *c
	organizer.Renamed = true
	return Received{Applied: true, Object: o, Tell: organizer.Organize(o.Clone(), o)}
}
