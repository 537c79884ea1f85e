package schedule

import (
	"strings"

	"posthouse/freebusy/ical"
)

// sentByParam names the user who acts for an organizer or attendee (RFC 5545 section 3.2.18).
const sentByParam = "SENT-BY"

// maxAddressBytes is the length of the longest mail address (RFC 5321 section 4.5.3.1).
const maxAddressBytes = 254

// SentBy returns the address, in lower case, of the other user who has acted for a participant, or "". p may be nil.
func SentBy(p *ical.Property) string {
	address := ical.Address(&ical.Property{Value: p.Param(sentByParam)})
	if len(address) > maxAddressBytes || address == ical.Address(p) {
		return ""
	}
	return address
}

func setSentBy(p *ical.Property, address string) {
	if address != "" {
		address = "mailto:" + address
	}
	p.SetParam(sentByParam, address)
}

// RemoveSentBy removes the senders whose address matches from all participants of an object.
func RemoveSentBy(object *ical.Component, matches func(address string) bool) {
	for _, event := range object.Events() {
		for _, p := range event.Props {
			if address := SentBy(p); address != "" && matches(address) {
				setSentBy(p, "")
			}
		}
	}
}

// ownRole returns the owner's ORGANIZER property in an event, or else the owner's ATTENDEE property, or nil.
func (c *Calendar) ownRole(event *ical.Component) *ical.Property {
	if p := event.Get("ORGANIZER"); p != nil && c.Mine(ical.Address(p)) {
		return p
	}
	return c.invited(event)
}

// ActingUser returns the address of the user who last acted for the owner in an object, which may be nil, or "".
func (c *Calendar) ActingUser(object *ical.Component) string {
	for _, event := range orEmpty(object).Events() {
		if p := c.ownRole(event); p != nil {
			return SentBy(p)
		}
	}
	return ""
}

// SetActingUser records in an object or message who acts for the owner. The address is "" if the owner acts. It replaces
// whatever a client has claimed.
func (c *Calendar) SetActingUser(object *ical.Component, address string) {
	for _, event := range object.Events() {
		own := c.ownRole(event)
		if a := c.invited(event); a != nil && a != own {
			setSentBy(a, "")
		}
		if own != nil {
			setSentBy(own, address)
		}
	}
}

// IsOptional reports whether an attendee's participation is optional (RFC 5545 section 3.2.16).
func IsOptional(attendee *ical.Property) bool {
	return strings.EqualFold(attendee.Param("ROLE"), "OPT-PARTICIPANT")
}
