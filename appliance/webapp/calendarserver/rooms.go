package calendarserver

import (
	"cmp"
	"slices"
	"strings"

	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/references/binding"
	"posthouse/appliance/webapp/calendar"
	"posthouse/appliance/webapp/roombookings"
	"posthouse/freebusy"
	"posthouse/mailstore/calendars"
)

// maxOtherRooms is how many rooms a refusal considers as alternatives.
const maxOtherRooms = 10

// otherRooms implements calendars.Deps.OtherRooms.
func (p *Service) otherRooms(room, organizer string, period freebusy.Interval) (rooms []calendars.OtherRoom) {
	for _, other := range p.similarRooms(room) {
		u, ok := binding.FindOwner(p.state, other.Address)
		if rules := p.booking(other.Address, organizer); ok && rules.Group == "" && len(rooms) < maxOtherRooms {
			times := p.busyTimes(u.Mailbox, period)
			rooms = append(rooms, calendars.OtherRoom{Name: other.Name, Busy: times.Busy, Horizon: rules.Until, Known: times.Until})
		}
	}
	return rooms
}

// booking implements calendar.Deps.Booking.
func (p *Service) booking(room, who string) (b calendar.Booking) {
	u, ok := binding.FindOwner(p.state, room)
	if !ok {
		return b
	}
	if r, ok := accounts.RoomOf(u); ok {
		if b.Until = p.h.Now().Add(r.Horizon); r.Group != "" && !p.isMember(who, r.Group) {
			b.Group = r.Group
		}
	}
	return b
}

// similarRooms implements calendar.Deps.Alike: it lists the other rooms of the same office, the closest in capacity first.
func (p *Service) similarRooms(room string) (out []calendar.Somebody) {
	u, ok := binding.FindOwner(p.state, room)
	if !ok {
		return nil
	}
	is, _ := accounts.RoomOf(u)
	seats := map[string]int{}
	for _, x := range p.state.Users() {
		if r, ok := accounts.RoomOf(x); ok && x.ID != u.ID && x.Home == u.Home && r.Type == is.Type && x.Deleted == 0 && !x.Disabled {
			address := strings.ToLower(x.Address)
			out = append(out, calendar.Somebody{Name: accounts.DisplayName(x), Address: address, Room: true})
			if seats[address] = r.Capacity - is.Capacity; r.Capacity < is.Capacity { // too few are worse than too many
				seats[address] = 10 * (is.Capacity - r.Capacity)
			}
		}
	}
	slices.SortStableFunc(out, func(a, b calendar.Somebody) int {
		return cmp.Or(seats[a.Address]-seats[b.Address], strings.Compare(a.Name, b.Name))
	})
	return out
}

// isResource implements calendars.Deps.IsResource.
func (p *Service) isResource(address string) bool {
	_, ok := roombookings.FindResource(p.state, address)
	return ok
}
