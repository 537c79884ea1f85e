package schedule

import (
	"fmt"
	"strings"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
)

// PrepareMigration changes an object from another server so that this server can continue its scheduling. Unlike
// PrepareImport it keeps the rooms; see RoomRequest.
func (c *Calendar) PrepareMigration(object *ical.Component) {
	if !c.IsUpcomingMeeting(object) {
		ScheduleOnServer(object)
		return
	}
	if isInert(object) {
		return
	}
	isOrganizer := c.IsOrganizer(object)
	now := ical.UTC(c.Now)
	for _, event := range object.Events() {
		if stamp := stamped(event); stamp == "" || stamp > now { // a later change would look outdated
			event.Set("DTSTAMP", now)
		}
		for _, p := range participantsOf(event) {
			address := ical.Address(p)
			if c.Ours(address) || !strings.EqualFold(p.Param("SCHEDULE-AGENT"), "NONE") {
				p.SetParam("SCHEDULE-AGENT", "")
			}
			p.SetParam("SCHEDULE-FORCE-SEND", "")
			status := p.Param("SCHEDULE-STATUS")
			wasSent := status == "1.1" || status == "1.2" || strings.HasPrefix(status, "2.")
			if !wasSent {
				p.SetParam("SCHEDULE-STATUS", "") // the old server's queue or failure
			}
			if isOrganizer && p.Name == "ATTENDEE" && c.isBookable(address) {
				p.SetParam(replied, "")
				if partstat(p) != "DECLINED" {
					p.SetParam("PARTSTAT", "NEEDS-ACTION") // until the room has answered here
				}
			}
		}
		event.Del(ical.MigratedProperty)
		if !isOrganizer && c.Ours(organizerOf(event)) && c.invited(event) != nil {
			event.Set(ical.MigratedProperty, versionOf(event))
		}
	}
}

func participantsOf(event *ical.Component) []*ical.Property {
	return append(event.All("ORGANIZER"), event.All("ATTENDEE")...)
}

// isInert reports whether scheduling is turned off for every participant, as in a copy that was restored from a backup.
func isInert(object *ical.Component) bool {
	for _, event := range object.Events() {
		for _, p := range participantsOf(event) {
			if !strings.EqualFold(p.Param("SCHEDULE-AGENT"), "NONE") {
				return false
			}
		}
	}
	return true
}

func versionOf(event *ical.Component) string {
	return fmt.Sprintf("%010d %s", sequence(event), stamped(event))
}

// isMigrated reports whether a guest's event is still the version that came from another server. Its SEQUENCE and
// DTSTAMP may be unrelated to the organizer's, so any message from the organizer supersedes it.
func isMigrated(event *ical.Component) bool {
	return event.Value(ical.MigratedProperty) == versionOf(event)
}

// answersMigratedCopy reports whether a reply in msg comes from a migrated copy with the same time as the
// organizer's event. Such a reply counts whatever its SEQUENCE.
func (c *Calendar) answersMigratedCopy(msg, reply, object, event *ical.Component) bool {
	isFromMigratedCopy := strings.HasPrefix(reply.Value(ical.MigratedProperty), fmt.Sprintf("%010d ", sequence(reply)))
	return isFromMigratedCopy && c.start(msg, reply) == c.start(object, event)
}

// AddMissingDates adds to stored, which has only single dates of a meeting, the series and the other dates of whole. It
// reports false and changes nothing if stored is anything else.
func (c *Calendar) AddMissingDates(stored, whole *ical.Component) bool {
	storedDates := c.dates(stored)
	all := c.dates(whole)
	if storedDates.series() != nil || all.series() == nil {
		return false
	}
	organizer := organizerOf(whole.Events()[0])
	if organizer == "" || !c.isOrganizedBy(stored, organizer) {
		return false
	}
	var added []*ical.Component
	for _, zone := range zones(whole) {
		if !hasZone(stored, zone) {
			added = append(added, zone)
		}
	}
	for _, date := range all.keys() {
		if storedDates[date] == nil {
			added = append(added, all[date])
		}
	}
	stored.Sub = append(added, stored.Sub...)
	return true
}

// RoomRequest returns the invitation that books a room for the owner's migrated meeting, or nil if the meeting does
// not need the room. Dates that the room declined on the old server are left out.
func (c *Calendar) RoomRequest(object *ical.Component, room string) *ical.Component {
	object = object.Clone()
	for _, event := range object.Events() {
		guest := c.attendee(event, room)
		if guest == nil {
			continue
		}
		start, _ := object.Stamp(event.Get("DTSTART"), c.Zone)
		declinedOnOldServer := partstat(guest) == "DECLINED" && guest.Param(replied) == ""
		switch {
		case declinedOnOldServer || !isServerScheduled(guest):
			removeProperty(event, guest)
		case !isOverride(event) || start.After(c.Now):
			guest.SetParam("PARTSTAT", "NEEDS-ACTION") // a room does not explain a refusal that the organizer already has
		}
	}
	return c.invitationTo(room, object)
}

// invitationTo returns the request for all dates of an object to which a room is invited, or nil if none takes place.
func (c *Calendar) invitationTo(room string, object *ical.Component) *ical.Component {
	view := c.view(room, object)
	if allCanceled(view) {
		return nil
	}
	return message("REQUEST", room, object, view.events()...).Data
}

// BookMigrated is Book for a RoomRequest. The request is the organizer's current state, so it replaces the booking
// whatever their versions: the old server's numbering need not grow.
func (c *Calendar) BookMigrated(room Room, booking Booking, request Request, others func(freebusy.Interval) []Booking) Answer {
	if !c.isRoomRequest(booking.Object, request) || methodOf(request.Message) != "REQUEST" {
		return Answer{}
	}
	isStored := booking.Object != nil
	lastReply := max(booking.Ledger.Replied, c.lastReply(booking.Object))
	booking.Ledger = Ledger{Order: booking.Ledger.Order, Replied: lastReply}
	if isStored {
		booking.Object = booking.Object.Clone()
		asked := c.dates(request.Message)
		for date, event := range c.dates(booking.Object) {
			event.Del("SEQUENCE", "DTSTAMP")
			if asked.ownOrSeries(date) == nil {
				removeEvent(booking.Object, event)
			}
		}
		if len(booking.Object.Events()) == 0 {
			booking.Object = nil
		}
	}
	forgetful := *c
	forgetful.Seen = ""
	answer := forgetful.Book(room, booking, request, others)
	answer.Remove = isStored && answer.Object == nil && answer.Ledger != nil
	return answer
}
