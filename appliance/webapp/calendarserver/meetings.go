package calendarserver

import (
	"slices"
	"strings"

	"posthouse/appliance/users/accounts"
	"posthouse/appliance/webapp/scheduling"
	"posthouse/freebusy"
)

// invitable implements scheduling.Deps.Invitees.
func (p *Service) invitable() (out []scheduling.Invitee) {
	for _, u := range p.state.Users() {
		if u.Disabled || accounts.IsList(u) {
			continue
		}
		r, room := accounts.RoomOf(u)
		out = append(out, scheduling.Invitee{Address: u.Address, Name: accounts.DisplayName(u), IsRoom: room, Capacity: r.Capacity})
	}
	slices.SortStableFunc(out, func(a, b scheduling.Invitee) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// Availability returns the free/busy information of a user or room at any office.
func (p *Service) Availability(address string, w freebusy.Interval) scheduling.Availability {
	u, ok := p.state.Login(address)
	if !ok {
		return scheduling.Availability{}
	}
	b := p.busyTimes(u.Mailbox, w)
	b.Unreachable = !p.h.Offices.IsOnline(u.Home)
	b.Hours, b.HasOwnHours = p.workingHours(u)
	return b
}
