package calendarserver

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/users/sharing"
	"posthouse/appliance/webapp/calendar"
	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/davd"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// newCalendarPages creates the calendar pages.
func (p *Service) newCalendarPages() (*calendar.Pages, error) {
	return calendar.New(calendar.Deps{Program: p.serveDAV, Calendars: p.readableCalendars, Lists: p.taskLists, Everybody: p.guests,
		Times: func(address string, within freebusy.Interval) calendar.Times {
			t := p.Availability(address, within)
			return calendar.Times{Busy: t.Busy, Away: t.Unreachable, AsOf: t.AsOf, Until: t.Until, Hours: t.Hours, HasOwnHours: t.HasOwnHours}
		},
		Same: p.isSameUser, Booking: p.booking, Alike: p.similarRooms, Groups: p.contactGroups, Hours: p.hoursOf,
		Share: p.shareOwnCalendar, Publish: p.publishCalendar, Unpublish: p.unpublish, Deleted: p.deletedEvents,
		Zone: p.h.Company.TimeZone, Now: p.h.Now, Log: p.d.CalendarLog, SetDelegate: p.setDelegate, StoredEvents: p.storedEvents,
		Meetings: p, NoteLists: p.noteLists})
}

// Pages returns the calendar pages, from which the mail page takes today's agenda.
func (p *Service) Pages() *calendar.Pages { return p.calendarPages }

// readableCalendars implements calendar.Deps.Calendars, and taskLists Deps.Lists.
func (p *Service) readableCalendars(who portal.User) ([]calendar.Calendar, error) {
	return p.calendarsOfKind("VEVENT", who)
}

func (p *Service) taskLists(who portal.User) ([]calendar.Calendar, error) {
	return p.calendarsOfKind("VTODO", who)
}

func (p *Service) noteLists(who portal.User) ([]calendar.Calendar, error) {
	return p.calendarsOfKind("VJOURNAL", who)
}

// calendarsOfKind returns the calendars that a user may read and that accept a kind of component.
func (p *Service) calendarsOfKind(kind string, who portal.User) (out []calendar.Calendar, err error) {
	if err := p.h.Lifecycle.CheckStarted(); err != nil {
		return nil, err
	}
	cs, err := p.calendars.Collections(who.Mailbox)
	if err != nil {
		return nil, err
	}
	delegates, err := p.calendars.Delegates(who.Mailbox)
	if err != nil {
		return nil, err
	}
	add := func(c calendars.Collection, id string, owner mesh.MailboxID, write bool) {
		u, ok := p.state.UserByMailbox(owner)
		if !ok || c.Kind != calendars.Calendar || len(c.Components) > 0 && !slices.Contains(c.Components, kind) {
			return
		}
		x := p.principal(u)
		one := calendar.Calendar{ID: id, Name: c.Name, Owner: calendar.Somebody{Name: x.Name, Address: x.Address, IsTeam: isTeam(u)},
			Mine: owner == who.Mailbox, Write: write && c.Feed == nil, Readers: p.readers(c, delegates), Ink: c.Props[calendar.ColourProperty]}
		one.Mailbox = owner
		one.IsMember = !one.Mine && p.isSharedMailboxMember(owner, who.Mailbox)
		if c.Feed != nil {
			one.Internet = true
			if x := c.Feed; !x.Since.IsZero() && p.h.Now().Sub(x.Since) > 24*time.Hour {
				one.AsOf = x.Read
			}
		}
		out = append(out, one)
	}
	for _, c := range cs {
		add(c, c.ID, who.Mailbox, true)
	}
	links, err := p.links(who.Mailbox)
	if err != nil {
		return nil, err
	}
	for i := range out {
		out[i].Links = links[out[i].ID]
	}
	for _, x := range p.shared(who.Mailbox) {
		add(x.Collection, davd.SharedID(x), x.Owner, x.Write)
	}
	return out, nil
}

// readers lists the users with whom a local calendar is shared.
func (p *Service) readers(c calendars.Collection, delegates []string) (out []calendar.Reader) {
	for box, write := range c.Shares {
		var m mesh.MailboxID
		if m.UnmarshalText([]byte(box)) != nil {
			continue
		}
		if u, ok := p.state.UserByMailbox(m); ok && u.Deleted == 0 {
			x, canBeDelegate := p.principal(u), write && c.ID == calendars.DefaultCalendar && isActivePerson(u)
			out = append(out, calendar.Reader{Somebody: calendar.Somebody{Name: x.Name, Address: x.Address}, Write: write,
				CanBeDelegate: canBeDelegate, IsDelegate: canBeDelegate && slices.Contains(delegates, box)})
		}
	}
	slices.SortFunc(out, func(a, b calendar.Reader) int { return strings.Compare(a.Name+a.Address, b.Name+b.Address) })
	return out
}

// shareOwnCalendar implements calendar.Deps.Share. It applies the administrator's command to the user's own calendar.
func (p *Service) shareOwnCalendar(ctx context.Context, who portal.User, name, address string, may calendar.Access) error {
	access := map[calendar.Access]string{calendar.Hidden: apitypes.AccessNone, calendar.Readable: apitypes.AccessRead,
		calendar.Writable: apitypes.AccessWrite}[may]
	_, err := p.share(ctx, apitypes.CalendarShare{Owner: who.Address, With: address, Calendar: name, Access: access}, p.notifyOfShare)
	if x, ok := errors.AsType[*apitypes.Error](err); ok && (x.Kind == apitypes.NotFound || x.Kind == apitypes.Usage) {
		return calendar.ErrNobody
	}
	return err
}

// deletedEvents implements calendar.Deps.ListDeleted.
func (p *Service) deletedEvents(who portal.User) (out []calendar.Deleted, err error) {
	if err := p.h.Lifecycle.CheckStarted(); err != nil {
		return nil, err
	}
	isRemoved, err := p.d.RemovedEvents(who.Mailbox)
	if err != nil {
		return nil, err
	}
	all, err := p.calendars.Deleted(who.Mailbox, calendars.Calendar)
	for _, x := range all {
		if !isRemoved(x.Object.Data) {
			out = append(out, calendar.Deleted{Calendar: x.Collection, Name: x.Object.Name, Data: x.Object.Data, At: x.At})
		}
	}
	return out, err
}

// storedEvents implements calendar.Deps.StoredEvents.
func (p *Service) storedEvents(who portal.User, collection string, within freebusy.Interval) (events []*ical.Component, err error) {
	isRemoved, err := p.d.RemovedEvents(who.Mailbox)
	if err != nil {
		return nil, err
	}
	err = p.calendars.Objects(who.Mailbox, collection, func(o *calendars.Object) bool {
		if ical.IsOutside(o.Data, within) || isRemoved(o.Data) {
			return true
		}
		data, err := ical.Parse(o.Data)
		if err == nil && len(data.Events()) > 0 && data.Events()[0].Name == "VEVENT" {
			events = append(events, data)
		}
		return true
	})
	return events, err
}

// isSameUser implements calendar.Deps.Same.
func (p *Service) isSameUser(a, b string) bool {
	return a != "" && (strings.EqualFold(a, b) || p.mainAddress(a) == p.mainAddress(b))
}

// guests implements calendar.Deps.Invitees.
func (p *Service) guests() (out []calendar.Somebody) {
	for _, x := range p.AddressList() {
		u, hasMailbox := p.state.UserByMailbox(x.Mailbox)
		guest := calendar.Somebody{Name: x.Name, Address: x.Address, Room: x.Type == "ROOM" || x.Type == "RESOURCE",
			IsTeam: !hasMailbox || isTeam(u)}
		if guest.Room && hasMailbox {
			room, _ := accounts.RoomOf(u)
			guest.Office = x.Office
			guest.Seats = room.Capacity
		}
		out = append(out, guest)
	}
	slices.SortStableFunc(out, func(a, b calendar.Somebody) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// isTeam reports whether u is a mailing list or a shared mailbox, other than that of an offboarded colleague.
func isTeam(u *domain.User) bool {
	_, isShared := sharing.MailboxOf(u)
	return isShared && sharing.OffboardedAttribute.Of(u) == ""
}
