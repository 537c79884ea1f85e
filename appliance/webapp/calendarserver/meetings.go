package calendarserver

import (
	"context"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/scheduling"
	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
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

// createMeeting adds a meeting to a user's calendar.
func (p *Service) createMeeting(ctx context.Context, who portal.User, m scheduling.Meeting) error {
	e := &ical.Component{Name: "VEVENT"}
	id := m.ID.String()
	e.Set("UID", id)
	e.Set("DTSTAMP", ical.UTC(p.h.Now()))
	e.Set("DTSTART", ical.UTC(m.At.Start))
	e.Set("DTEND", ical.UTC(m.At.End))
	e.SetText("SUMMARY", m.Title)
	if m.Location != "" {
		e.SetText("LOCATION", m.Location)
	}
	named := func(property, name, address string, more ...ical.Param) {
		e.Add(&ical.Property{Name: property, Params: append([]ical.Param{{Name: "CN", Values: []string{name}}}, more...),
			Value: "mailto:" + address})
	}
	if len(m.Invitees) > 0 {
		named("ORGANIZER", who.Name, who.Address)
		named("ATTENDEE", who.Name, who.Address, ical.Param{Name: "PARTSTAT", Values: []string{"ACCEPTED"}})
	}
	for _, s := range m.Invitees {
		kind := "INDIVIDUAL"
		if s.IsRoom {
			kind = "ROOM"
		}
		named("ATTENDEE", s.Name, s.Address, ical.Param{Name: "CUTYPE", Values: []string{kind}})
	}
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	_, err := p.calendars.Write(ctx,
		calendars.Write{Mailbox: who.Mailbox, Collection: calendars.DefaultCalendar, Name: id + ".ics", Data: ical.New("", e).Bytes()})
	return err
}
