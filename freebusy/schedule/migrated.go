package schedule

import (
	"fmt"
	"slices"
	"strings"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
)

// PrepareMigration changes an object from another server so that this server can continue its scheduling. Unlike
// PrepareImport it keeps the rooms; see RoomRequest.
func (c *Calendar) PrepareMigration(o *ical.Component) {
	if !c.IsUpcomingMeeting(o) {
		ScheduleOnServer(o)
		return
	}
	if isInert(o) {
		return
	}
	isOrganizer, now := c.IsOrganizer(o), ical.UTC(c.Now)
	for _, e := range o.Events() {
		if stamp := stamped(e); stamp == "" || stamp > now { // a later change would look outdated
			e.Set("DTSTAMP", now)
		}
		for _, p := range participantsOf(e) {
			address := ical.Address(p)
			if c.Ours(address) || !strings.EqualFold(p.Param("SCHEDULE-AGENT"), "NONE") {
				p.SetParam("SCHEDULE-AGENT", "")
			}
			p.SetParam("SCHEDULE-FORCE-SEND", "")
			if status := p.Param("SCHEDULE-STATUS"); status != "1.1" && status != "1.2" && !strings.HasPrefix(status, "2.") {
				p.SetParam("SCHEDULE-STATUS", "") // the old server's queue or failure
			}
			if isOrganizer && p.Name == "ATTENDEE" && c.isBookable(address) {
				p.SetParam(replied, "")
				if partstat(p) != "DECLINED" {
					p.SetParam("PARTSTAT", "NEEDS-ACTION") // until the room has answered here
				}
			}
		}
		e.Del(ical.MigratedProperty)
		if !isOrganizer && c.Ours(ical.Address(e.Get("ORGANIZER"))) && c.invited(e) != nil {
			e.Set(ical.MigratedProperty, versionOf(e))
		}
	}
}

func participantsOf(e *ical.Component) []*ical.Property {
	return append(e.All("ORGANIZER"), e.All("ATTENDEE")...)
}

// isInert reports whether scheduling is turned off for every participant, as in a copy that was restored from a backup.
func isInert(o *ical.Component) bool {
	isScheduled := func(p *ical.Property) bool { return !strings.EqualFold(p.Param("SCHEDULE-AGENT"), "NONE") }
	return !slices.ContainsFunc(o.Events(), func(e *ical.Component) bool { return slices.ContainsFunc(participantsOf(e), isScheduled) })
}

func versionOf(e *ical.Component) string { return fmt.Sprintf("%010d %s", sequence(e), stamped(e)) }

// isMigrated reports whether a guest's event is still the version that came from another server. Its SEQUENCE and
// DTSTAMP may be unrelated to the organizer's, so any message from the organizer supersedes it.
func isMigrated(e *ical.Component) bool { return e.Value(ical.MigratedProperty) == versionOf(e) }

// answersMigratedCopy reports whether the event e of the reply m comes from a migrated copy with the same time as the
// organizer's event x of o. Such a reply counts whatever its SEQUENCE.
func (c *Calendar) answersMigratedCopy(m, e, o, x *ical.Component) bool {
	return strings.HasPrefix(e.Value(ical.MigratedProperty), fmt.Sprintf("%010d ", sequence(e))) && c.start(m, e) == c.start(o, x)
}

// AddMissingDates adds to stored, which has only single dates of a meeting, the series and the other dates of o. It
// reports false and changes nothing if stored is anything else.
func (c *Calendar) AddMissingDates(stored, o *ical.Component) bool {
	has, all := c.dates(stored), c.dates(o)
	organizerOf := func(o *ical.Component) string { return ical.Address(o.Events()[0].Get("ORGANIZER")) }
	if has[""] != nil || all[""] == nil || organizerOf(o) == "" || !c.isSameUser(organizerOf(stored), organizerOf(o)) {
		return false
	}
	var added []*ical.Component
	for _, z := range zones(o) {
		if !slices.ContainsFunc(zones(stored), func(x *ical.Component) bool { return x.Value("TZID") == z.Value("TZID") }) {
			added = append(added, z)
		}
	}
	for _, date := range all.keys() {
		if has[date] == nil {
			added = append(added, all[date])
		}
	}
	stored.Sub = append(added, stored.Sub...)
	return true
}

// RoomRequest returns the invitation that books a room for the owner's migrated meeting o, or nil if the meeting does
// not need the room. Dates that the room declined on the old server are left out.
func (c *Calendar) RoomRequest(o *ical.Component, room string) *ical.Component {
	o = o.Clone()
	for _, e := range o.Events() {
		start, _ := o.Stamp(e.Get("DTSTART"), c.Zone)
		switch a := c.attendee(e, room); {
		case a == nil:
		case !isServerScheduled(a) || partstat(a) == "DECLINED" && a.Param(replied) == "":
			e.Props = slices.DeleteFunc(e.Props, func(p *ical.Property) bool { return p == a })
		case e.Get("RECURRENCE-ID") == nil || start.Time.After(c.Now):
			a.SetParam("PARTSTAT", "NEEDS-ACTION") // a room does not explain a refusal that the organizer already has
		}
	}
	return c.invitationTo(room, o)
}

// invitationTo returns the request for all dates of o to which a room is invited, or nil if none takes place.
func (c *Calendar) invitationTo(room string, o *ical.Component) *ical.Component {
	view := c.view(room, o)
	if cancelled(view) {
		return nil
	}
	var events []*ical.Component
	for _, date := range view.keys() {
		events = append(events, view[date])
	}
	return message("REQUEST", room, o, events...).Data
}

// BookMigrated is Book for a RoomRequest. The request is the organizer's current state, so it replaces the booking
// whatever their versions: the old server's numbering need not grow.
func (c *Calendar) BookMigrated(r Room, b Booking, request Request, others func(freebusy.Interval) []Booking) Answer {
	if !c.isRoomRequest(b.Object, request) || methodOf(request.Message) != "REQUEST" {
		return Answer{}
	}
	isStored := b.Object != nil
	b.Ledger = Ledger{Order: b.Ledger.Order, Replied: max(b.Ledger.Replied, c.lastReply(b.Object))}
	if isStored {
		b.Object = b.Object.Clone()
		asked := c.dates(request.Message)
		for date, e := range c.dates(b.Object) {
			e.Del("SEQUENCE", "DTSTAMP")
			if asked[""] == nil && asked[date] == nil {
				b.Object.Sub = slices.DeleteFunc(b.Object.Sub, func(s *ical.Component) bool { return s == e })
			}
		}
		if len(b.Object.Events()) == 0 {
			b.Object = nil
		}
	}
	fresh := *c
	fresh.Seen = ""
	a := fresh.Book(r, b, request, others)
	a.Remove = isStored && a.Object == nil && a.Ledger != nil
	return a
}
