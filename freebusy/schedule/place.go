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

// Place returns the location of an event for readers: its LOCATION, or else the rooms that have not declined it.
func (c *Calendar) Place(e *ical.Component) string {
	if text := e.Text("LOCATION"); strings.TrimSpace(text) != "" {
		return text
	}
	return strings.Join(c.Rooms(e), ", ")
}

// Rooms returns the names of the rooms that have not declined an event. Equipment is not included.
func (c *Calendar) Rooms(e *ical.Component) (names []string) {
	for _, a := range e.All("ATTENDEE") {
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
// restores it if the client saved an older copy without it. before may be nil.
func (c *Calendar) keepPlace(e, before *ical.Component) {
	now, was := e.Get("LOCATION"), before.Get("LOCATION")
	text := strings.TrimSpace(now.Text())
	switch room := now.Param(placedParam); {
	case was.Param(placedParam) != "" && (text == "" || text == was.Text()):
		e.Set("LOCATION", was.Value, was.Params...)
	case room != "" && text != c.room(room): // a user has changed it
		now.SetParam(placedParam, "")
	}
}

// place makes the first room that has accepted the location of an event that has none. Such a
// location is removed when its room declines or is no longer invited, but not while the room has
// yet to answer a change. A location that a user entered is never changed.
func (c *Calendar) place(e *ical.Component) {
	l := e.Get("LOCATION")
	ours := l.Param(placedParam)
	if ours == "" && strings.TrimSpace(l.Text()) != "" {
		return
	}
	accepted := ""
	for _, a := range e.All("ATTENDEE") {
		switch address := ical.Address(a); {
		case !isServerScheduled(a):
		case address == ours && partstat(a) != "DECLINED":
			return
		case accepted == "" && partstat(a) == "ACCEPTED" && c.room(address) != "":
			accepted = address
		}
	}
	switch {
	case accepted != "":
		e.SetText("LOCATION", c.room(accepted)).SetParam(placedParam, accepted)
	case ours != "":
		e.Del("LOCATION")
	}
}

// placeRequested makes a newly invited room the location of an event that has none, before the room has answered, so that
// the message to the guests names it. before may be nil.
func (c *Calendar) placeRequested(e, before *ical.Component) {
	for _, a := range e.All("ATTENDEE") {
		address := ical.Address(a)
		if strings.TrimSpace(e.Text("LOCATION")) == "" && isServerScheduled(a) && c.room(address) != "" && c.attendee(before, address) == nil {
			e.SetText("LOCATION", c.room(address)).SetParam(placedParam, address)
		}
	}
}

// hasOtherRooms reports whether a date has gained or lost a room.
func (c *Calendar) hasOtherRooms(before, now dates) bool {
	rooms := func(e *ical.Component) (names []string) {
		for _, a := range e.All("ATTENDEE") {
			if name := c.room(ical.Address(a)); name != "" {
				names = append(names, name)
			}
		}
		slices.Sort(names)
		return names
	}
	for date, e := range now {
		if was := cmp.Or(before[date], before[""]); was != nil && !slices.Equal(rooms(was), rooms(e)) {
			return true
		}
	}
	return false
}

// addRoomsToLocation appends the rooms that have not declined to each location of an external guest's view, unless it names
// them already. That guest's app does not know the rooms, and gets no update when they accept.
func (c *Calendar) addRoomsToLocation(view dates) {
	for _, e := range view {
		for _, a := range e.All("ATTENDEE") {
			name, text := c.room(ical.Address(a)), strings.TrimSpace(e.Text("LOCATION"))
			if name != "" && partstat(a) != "DECLINED" && !strings.Contains(strings.ToLower(text), strings.ToLower(name)) {
				e.SetText("LOCATION", strings.TrimPrefix(text+"; "+name, "; "))
			}
		}
	}
}

// newRoom returns the address of the room in e that replaces a room of the version before, which has been removed or
// has declined. It returns "" for a first booking and for an additional room. before may be nil.
func (c *Calendar) newRoom(before, e *ical.Component) string {
	if before == nil {
		return ""
	}
	if was, now := before.Get("LOCATION").Param(placedParam), e.Get("LOCATION").Param(placedParam); was != "" && now != "" {
		if was == now {
			return ""
		}
		return now
	}
	isLost := func(a *ical.Property) bool {
		now := c.attendee(e, ical.Address(a))
		return c.room(ical.Address(a)) != "" && (now == nil || partstat(now) == "DECLINED")
	}
	if !slices.ContainsFunc(before.All("ATTENDEE"), isLost) {
		return ""
	}
	for _, a := range e.All("ATTENDEE") {
		if address := ical.Address(a); isServerScheduled(a) && c.room(address) != "" && c.attendee(before, address) == nil {
			return address
		}
	}
	return ""
}
