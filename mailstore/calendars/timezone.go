package calendars

import (
	"html"
	"strings"
	"time"

	"posthouse/freebusy/ical"
	"posthouse/mesh"
)

// timeZoneProperty is the key of calendar-timezone (RFC 4791 section 5.2.2) in Collection.Props.
const timeZoneProperty = "urn:ietf:params:xml:ns:caldav calendar-timezone"

// ParseTimeZone returns the time zone of a VCALENDAR with a VTIMEZONE, or nil if the text does not define one.
func ParseTimeZone(text string) *time.Location {
	data, err := ical.Parse([]byte(text))
	if err != nil {
		return nil
	}
	for _, z := range data.Sub {
		if z.Name == "VTIMEZONE" {
			return data.Zone(z.Text("TZID"), nil)
		}
	}
	return nil
}

// TimeZone returns the zone in which a calendar's dates and floating times are read (RFC 4791 section 9.9).
func (s *Store) TimeZone(m mesh.MailboxID, c *Collection) *time.Location {
	if p, ok := s.d.Person(m); ok {
		return s.timeZone(p, c)
	}
	return time.UTC
}

// parsedZone is a calendar-timezone property and its zone, which is nil if the property is invalid.
type parsedZone struct {
	property string
	zone     *time.Location
}

// timeZone returns the calendar's own zone, or else its owner's. A room always uses its own zone, in which it decides on bookings.
func (s *Store) timeZone(p Person, c *Collection) *time.Location {
	property := c.Props[timeZoneProperty]
	if property == "" || p.Room != nil {
		return p.Zone
	}
	last := s.lastZone.Load()
	if last == nil || last.property != property {
		last = &parsedZone{property, ParseTimeZone(strings.TrimSpace(html.UnescapeString(property)))}
		s.lastZone.Store(last)
	}
	if last.zone == nil {
		return p.Zone
	}
	return last.zone
}
