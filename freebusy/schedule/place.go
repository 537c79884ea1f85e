package schedule

import (
	"strings"

	"posthouse/freebusy/ical"
)

// placed is a parameter that marks a LOCATION as written by the server, and has the room's
// address. It appears only in the organizer's calendar.
const placed = "X-POSTHOUSE-ROOM"

// room returns the name of the room that has an address, or "".
func (c *Calendar) room(address string) string {
	if c.Room == nil {
		return ""
	}
	return c.Room(address)
}

// keepPlace determines whether the LOCATION that a client has written is still the server's, and
// restores it if the client saved an older copy without it. before may be nil.
func (c *Calendar) keepPlace(e, before *ical.Component) {
	now, was := e.Get("LOCATION"), before.Get("LOCATION")
	text := strings.TrimSpace(now.Text())
	switch room := now.Param(placed); {
	case was.Param(placed) != "" && (text == "" || text == was.Text()):
		e.Set("LOCATION", was.Value, was.Params...)
	case room != "" && text != c.room(room): // a user has changed it
		now.SetParam(placed, "")
	}
}

// place makes the first room that has accepted the location of an event that has none. Such a
// location is removed when its room declines or is no longer invited, but not while the room has
// yet to answer a change. A location that a user entered is never changed.
func (c *Calendar) place(e *ical.Component) {
	l := e.Get("LOCATION")
	ours := l.Param(placed)
	if ours == "" && strings.TrimSpace(l.Text()) != "" {
		return
	}
	accepted := ""
	for _, a := range e.All("ATTENDEE") {
		switch address := ical.Address(a); {
		case !told(a):
		case address == ours && partstat(a) != "DECLINED":
			return
		case accepted == "" && partstat(a) == "ACCEPTED" && c.room(address) != "":
			accepted = address
		}
	}
	switch {
	case accepted != "":
		e.SetText("LOCATION", c.room(accepted)).SetParam(placed, accepted)
	case ours != "":
		e.Del("LOCATION")
	}
}
