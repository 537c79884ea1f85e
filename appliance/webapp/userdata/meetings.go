package userdata

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/scheduling"
	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
	"posthouse/mesh/domain"
)

// share handles api.ShareCalendar at the owner's home. isGranted reports whether the colleague has more access than before,
// and was therefore notified.
func (p *Service) share(ctx context.Context, r apitypes.CalendarShare) (isGranted bool, err error) {
	if err := p.Lifecycle.CheckStarted(); err != nil {
		return false, err
	}
	owner, ok := p.state.Login(r.Owner)
	with, known := p.state.Login(r.With)
	if !ok || !known {
		return false, apitypes.Errorf(apitypes.NotFound, "user.unknown", "Both addresses must belong to users in the company.")
	}
	if owner.ID == with.ID {
		return false, apitypes.Errorf(apitypes.Usage, "calendar.share", "%s is the owner and already has access.", owner.Address)
	}
	cs, err := p.calendars.Collections(owner.Mailbox)
	if err != nil {
		return false, err
	}
	name := cmp.Or(r.Calendar, calendars.DefaultCalendar)
	i := slices.IndexFunc(cs, func(c calendars.Collection) bool {
		return c.Kind != calendars.Inbox && (strings.EqualFold(c.ID, name) || strings.EqualFold(c.Name, name))
	})
	if i < 0 {
		return false, apitypes.Errorf(apitypes.NotFound, "calendar.unknown", "%s has no calendar or address book named %s.", owner.Address, name)
	}
	_, isShared := cs[i].Shares[with.Mailbox.String()]
	if !isShared && r.Access == apitypes.AccessNone && p.AwaitsRestore(ctx, owner.Mailbox) {
		return false, apitypes.AwaitsRestore(owner.Address) // the backup may have the share
	}
	err = p.changeShares(ctx, owner, cs[i].ID, func(shares map[string]bool) {
		if r.Access == apitypes.AccessNone {
			delete(shares, with.Mailbox.String())
		} else {
			couldWrite, wasShared := shares[with.Mailbox.String()]
			isGranted = !wasShared || !couldWrite && r.Access == apitypes.AccessWrite
			shares[with.Mailbox.String()] = r.Access == apitypes.AccessWrite
		}
	})
	if err == nil && isGranted {
		p.notifyOfShare(ctx, owner, with, cs[i], r.Access == apitypes.AccessWrite)
	}
	return isGranted, err
}

// changeShares changes who may use a collection; see calendars.Store.ChangeShares.
func (p *Service) changeShares(ctx context.Context, owner *domain.User, collection string, edit func(map[string]bool)) error {
	if owner.Attributes[accounts.OffboardedAttribute] != "" {
		defer p.members.changed.Notify() // the colleague may also have access to the whole mailbox
	}
	return p.calendars.ChangeShares(ctx, owner.Mailbox, collection, edit)
}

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

// availability implements scheduling.Deps.Availability.
func (p *Service) availability(address string, w freebusy.Interval) scheduling.Availability {
	u, ok := p.state.Login(address)
	if !ok {
		return scheduling.Availability{}
	}
	b := p.busyTimes(u.Mailbox, w)
	b.Unreachable = !p.Offices.IsOnline(u.Home)
	b.Hours, b.HasOwnHours = p.workingHours(u)
	return b
}

// createMeeting adds a meeting to a user's calendar.
func (p *Service) createMeeting(ctx context.Context, who portal.User, m scheduling.Meeting) error {
	e := &ical.Component{Name: "VEVENT"}
	id := m.ID.String()
	e.Set("UID", id)
	e.Set("DTSTAMP", ical.UTC(p.Now()))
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
