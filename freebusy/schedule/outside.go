package schedule

import "posthouse/freebusy/ical"

// ReceiveOutside is Receive for an external organizer. from reports whether an address is verified
// as the sender's. The owner's PARTSTAT in the message is ignored, because only the owner can respond.
func (c *Calendar) ReceiveOutside(oldObject, msg *ical.Component, from func(address string) bool) Received {
	msg = c.aligned(oldObject, msg)
	method := methodOf(msg)
	sanitized := ical.New(method, zones(msg)...)
	events := msg.Events()
	for _, event := range events {
		organizer := organizerOf(event)
		switch {
		case organizer == "" || organizer != organizerOf(events[0]) || !from(organizer):
			return Received{}
		case c.Ours(organizer): // colleagues sign in
			return Received{}
		case method == "REQUEST" && event.Name == "VEVENT" && event.Get("DTSTART") == nil: // RFC 5546 section 3.2.2
			return Received{}
		case hasUnsupportedRules(event):
			return Received{}
		}
		sanitized.Sub = append(sanitized.Sub, c.fromOutside(event))
	}
	oldDates := c.dates(oldObject)
	newDates := c.dates(sanitized)
	series := newDates.series()
	if method == "CANCEL" && oldObject == nil && series == nil {
		return c.cancelledAhead(sanitized)
	}
	if method == "REQUEST" && series != nil {
		for date, override := range oldDates {
			if newDates[date] != nil {
				continue
			}
			if newer(override, series) { // external mail arrives in any order
				sanitized.Sub = append(sanitized.Sub, override.Clone())
				continue
			}
			if !c.answeredApart(oldDates.series(), override) {
				continue
			}
			if c.hasOccurrence(sanitized, date) && c.keepsTime(sanitized, newDates, oldObject, override, date) {
				sanitized.Sub = append(sanitized.Sub, c.overrideFor(sanitized, series, oldObject, override))
			}
		}
	}
	return c.Receive(oldObject, sanitized, from, true, false)
}

// answeredApart reports whether the owner has responded differently to one date than to its series.
func (c *Calendar) answeredApart(series, override *ical.Component) bool {
	inSeries := c.invited(series)
	inOverride := c.invited(override)
	if inSeries == nil || inOverride == nil {
		return false
	}
	return partstat(inOverride) != partstat(inSeries) && !isCanceled(override)
}

// fromOutside returns a copy of an event that cannot respond for the owner, mark the time as more
// than tentative, or prevent the owner's reply from being sent.
func (c *Calendar) fromOutside(event *ical.Component) *ical.Component {
	event = forOthers(event)
	if status := event.Value(ical.BusyStatus); status != "" && event.Get(ical.IntendedStatus) == nil { // as Outlook reads it
		event.Set(ical.IntendedStatus, status)
	}
	event.Del(ical.BusyStatus)
	for _, a := range event.All("ATTENDEE") {
		if c.Mine(ical.Address(a)) {
			a.SetParam("PARTSTAT", "NEEDS-ACTION")
		}
	}
	return event
}

// cancelledAhead stores the canceled dates of a series that has not arrived yet, unless the owner
// has deleted the series.
func (c *Calendar) cancelledAhead(msg *ical.Component) Received {
	if c.Seen != "" {
		return Received{}
	}
	object := ical.New("", zones(msg)...)
	for _, event := range msg.Events() {
		if c.invited(event) == nil {
			return Received{}
		}
		if event.Get("DTSTART") == nil {
			id := event.Get("RECURRENCE-ID")
			event.Set("DTSTART", id.Value, id.Params...)
		}
		event.Set("STATUS", "CANCELLED")
		object.Sub = append(object.Sub, event)
	}
	return Received{Applied: len(object.Events()) > 0, Object: object}
}
