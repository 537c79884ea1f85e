package schedule

import (
	"cmp"
	"slices"
	"strings"

	"posthouse/freebusy/ical"
)

// placedParam is a parameter that marks a LOCATION as written by the server, and has the room's
// address. It appears only in the organizer's calendar.
const placedParam = "X-POSTHOUSE-ROOM"

// room returns the name of the room that has an address, or "".
func (c *Calendar) room(address string) string {
	if c.Room == nil {
		return ""
	}
	return c.Room(address)
}

// hasLocation reports whether an event has a LOCATION that is not blank.
func hasLocation(event *ical.Component) bool { return strings.TrimSpace(event.Text("LOCATION")) != "" }

// Place returns the location of an event for readers: its LOCATION, or else the rooms that have not declined it.
func (c *Calendar) Place(event *ical.Component) string {
	if hasLocation(event) {
		return event.Text("LOCATION")
	}
	return strings.Join(c.Rooms(event), ", ")
}

// Rooms returns the names of the rooms that have not declined an event. Equipment is not included.
func (c *Calendar) Rooms(event *ical.Component) (names []string) {
	for _, a := range event.All("ATTENDEE") {
		name := c.room(ical.Address(a))
		if name == "" && strings.EqualFold(a.Param("CUTYPE"), "ROOM") {
			name = cmp.Or(a.Param("CN"), ical.Address(a))
		}
		if name != "" && partstat(a) != "DECLINED" {
			names = append(names, name)
		}
	}
	return names
}

// keepPlace determines whether the LOCATION that a client has written is still the server's, and
// restores it if the client saved an older copy without it. oldEvent may be nil.
func (c *Calendar) keepPlace(newEvent, oldEvent *ical.Component) {
	oldLocation := oldEvent.Get("LOCATION")
	newLocation := newEvent.Get("LOCATION")
	text := strings.TrimSpace(newLocation.Text())
	room := newLocation.Param(placedParam)
	wasPlaced := oldLocation.Param(placedParam) != ""
	switch {
	case wasPlaced && (text == "" || text == oldLocation.Text()):
		newEvent.Set("LOCATION", oldLocation.Value, oldLocation.Params...)
	case room != "" && text != c.room(room): // a user has changed it
		newLocation.SetParam(placedParam, "")
	}
}

// place makes the first room that has accepted the location of an event that has none. Such a
// location is removed when its room declines or is no longer invited, but not while the room has
// yet to answer a change. A location that a user entered is never changed.
func (c *Calendar) place(event *ical.Component) {
	placed := event.Get("LOCATION").Param(placedParam)
	if placed == "" && hasLocation(event) {
		return
	}
	accepted := ""
	for _, guest := range event.All("ATTENDEE") {
		address := ical.Address(guest)
		switch {
		case !isServerScheduled(guest):
		case address == placed && partstat(guest) != "DECLINED":
			return
		case accepted == "" && partstat(guest) == "ACCEPTED" && c.room(address) != "":
			accepted = address
		}
	}
	switch {
	case accepted != "":
		c.setPlace(event, accepted)
	case placed != "":
		event.Del("LOCATION")
	}
}

// setPlace makes the room with an address the location of an event.
func (c *Calendar) setPlace(event *ical.Component, address string) {
	location := event.SetText("LOCATION", c.room(address))
	location.SetParam(placedParam, address)
}

// placeRequested makes a newly invited room the location of an event that has none, before the room has answered, so that
// the message to the guests names it. oldEvent may be nil.
func (c *Calendar) placeRequested(newEvent, oldEvent *ical.Component) {
	for _, guest := range newEvent.All("ATTENDEE") {
		if !hasLocation(newEvent) && c.isAddedRoom(guest, oldEvent) {
			c.setPlace(newEvent, ical.Address(guest))
		}
	}
}

// isAddedRoom reports whether an attendee is a room that the server books, and that oldEvent, which may be nil, does not have.
func (c *Calendar) isAddedRoom(guest *ical.Property, oldEvent *ical.Component) bool {
	address := ical.Address(guest)
	return isServerScheduled(guest) && c.room(address) != "" && c.attendee(oldEvent, address) == nil
}

// hasOtherRooms reports whether a date has gained or lost a room.
func (c *Calendar) hasOtherRooms(oldDates, newDates dates) bool {
	roomsOf := func(event *ical.Component) (names []string) {
		for _, guest := range event.All("ATTENDEE") {
			if name := c.room(ical.Address(guest)); name != "" {
				names = append(names, name)
			}
		}
		slices.Sort(names)
		return names
	}
	for date, newEvent := range newDates {
		oldEvent := oldDates.ownOrSeries(date)
		if oldEvent != nil && !slices.Equal(roomsOf(oldEvent), roomsOf(newEvent)) {
			return true
		}
	}
	return false
}

// addRoomsToLocation appends the rooms that have not declined to each location of an external guest's view, unless it names
// them already. That guest's app does not know the rooms, and gets no update when they accept.
func (c *Calendar) addRoomsToLocation(view dates) {
	for _, event := range view {
		for _, guest := range event.All("ATTENDEE") {
			name := c.room(ical.Address(guest))
			if name == "" || partstat(guest) == "DECLINED" {
				continue
			}
			location := strings.TrimSpace(event.Text("LOCATION"))
			if !strings.Contains(strings.ToLower(location), strings.ToLower(name)) {
				event.SetText("LOCATION", strings.TrimPrefix(location+"; "+name, "; "))
			}
		}
	}
}

// newRoom returns the address of the room in newEvent that replaces a room of oldEvent, which has been removed or
// has declined. It returns "" for a first booking and for an additional room. oldEvent may be nil.
func (c *Calendar) newRoom(oldEvent, newEvent *ical.Component) string {
	if oldEvent == nil {
		return ""
	}
	oldPlace := oldEvent.Get("LOCATION").Param(placedParam)
	newPlace := newEvent.Get("LOCATION").Param(placedParam)
	if oldPlace != "" && newPlace != "" {
		if oldPlace == newPlace {
			return ""
		}
		return newPlace
	}
	isLostRoom := func(oldGuest *ical.Property) bool {
		address := ical.Address(oldGuest)
		guest := c.attendee(newEvent, address)
		return c.room(address) != "" && (guest == nil || partstat(guest) == "DECLINED")
	}
	if !slices.ContainsFunc(oldEvent.All("ATTENDEE"), isLostRoom) {
		return ""
	}
	for _, guest := range newEvent.All("ATTENDEE") {
		if c.isAddedRoom(guest, oldEvent) {
			return ical.Address(guest)
		}
	}
	return ""
}
