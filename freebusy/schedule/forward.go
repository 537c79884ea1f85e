package schedule

import (
	"time"

	"posthouse/freebusy/ical"
)

// Forward returns the calendar part that passes events of an object on to someone who is not invited. The attendees stay the same
// (RFC 5546 section 3.2.2.6). An event without an organizer is published instead.
func Forward(object *ical.Component, events []*ical.Component, now time.Time) *ical.Component {
	method := "PUBLISH"
	var copies []*ical.Component
	for _, event := range events {
		event = forOthers(event)
		if event.Get("DTSTAMP") == nil {
			event.Set("DTSTAMP", ical.UTC(now))
		}
		if organizerOf(event) != "" {
			method = "REQUEST"
		}
		copies = append(copies, event)
	}
	ical.New("", copies...).PackFiles(object)
	return message(method, "", object, copies...).Data
}
