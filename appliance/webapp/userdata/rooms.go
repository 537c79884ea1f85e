package userdata

import (
	"posthouse/freebusy"
	"posthouse/mailstore/calendars"
	"posthouse/mesh/domain"
)

// maxOtherRooms is how many rooms a refusal considers as alternatives.
const maxOtherRooms = 10

// otherRooms implements calendars.Deps.OtherRooms.
func (p *Service) otherRooms(room, organizer string, period freebusy.Interval) (rooms []calendars.OtherRoom) {
	for _, other := range p.similarRooms(room) {
		u, ok := p.findOwner(other.Address)
		if rules := p.booking(other.Address, organizer); ok && rules.Group == "" && len(rooms) < maxOtherRooms {
			times := p.busyTimes(u.Mailbox, period)
			rooms = append(rooms, calendars.OtherRoom{Name: other.Name, Busy: times.Busy, Horizon: rules.Until, Known: times.Until})
		}
	}
	return rooms
}

// isAllOrNothing reports whether a room's home runs a release that books a series only as a whole.
func (p *Service) isAllOrNothing(room *domain.User) bool {
	if room.Home == p.Offices.Self() {
		return false
	}
	b, _, ok := p.publishedBusy(room.Home, room.Mailbox)
	return ok && !b.BooksDates
}
