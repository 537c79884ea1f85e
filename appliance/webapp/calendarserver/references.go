package calendarserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/webapp/roombookings"
	"posthouse/mailstore/calendars"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// transferProbe checks that an office is reachable. An administrator waits for it. 1.6 transfers no meeting without it.
var transferProbe = peer.Call[peer.None, peer.None]{Method: http.MethodGet, Path: "/offices/calendars/transfer", From: peer.AnyOffice,
	MaxBytes: 1, Timeout: 3 * time.Second}

func serveTransferProbe(context.Context, peer.Caller, peer.None) (peer.None, error) {
	return peer.None{}, nil
}

var errReferenceGone = &apitypes.Error{Kind: apitypes.NotFound, Code: "reference.unknown",
	Text: "This entry no longer exists or has been changed.", NextStep: "Review the current entries and try again."}

// calendarReferences declares the shares, public links and meetings in users' calendars.
func (p *Service) calendarReferences() *part.References {
	return &part.References{
		Kinds:     []apitypes.ReferenceKind{apitypes.RefCalendarShare, apitypes.RefCalendarLink, apitypes.RefMeeting},
		InMailbox: p.calendarSharesAndLinks, SearchMailbox: p.meetingReferences,
		Remove: p.removeCalendarReference, Transfer: p.transferMeeting,
		Addresses: func(m mesh.MailboxID) ([]string, error) { return p.calendars.Addresses(m) },
		Rewrite: func(ctx context.Context, m mesh.MailboxID, c part.AddressChanges) error {
			// External guests know a meeting by its addresses, so these stay for as long as they work.
			return p.calendars.Rewrite(ctx, m, c.Removed)
		},
	}
}

func newCalendarReference(kind apitypes.ReferenceKind, holder *domain.User, id, label string) part.Reference {
	return part.Reference{HolderID: holder.ID,
		Reference: apitypes.Reference{ReferenceKey: apitypes.ReferenceKey{Kind: kind, ID: id}, Label: label, CanRemove: true}}
}

// calendarSharesAndLinks identifies a share as "COLLECTION/MAILBOX".
func (p *Service) calendarSharesAndLinks(holder *domain.User) (refs []part.Reference, err error) {
	collections, err := p.calendars.Collections(holder.Mailbox)
	if err != nil {
		return nil, err
	}
	names := map[string]string{}
	for _, c := range collections {
		if names[c.ID] = c.Name; len(c.Shares) == 0 {
			continue
		}
		own, err := p.calendars.OwnShares(holder.Mailbox, c.ID)
		if err != nil {
			return nil, err
		}
		for with, canWrite := range own {
			var m mesh.MailboxID
			if _, isActive := c.Shares[with]; !isActive || m.UnmarshalText([]byte(with)) != nil {
				continue
			}
			if u, ok := p.state.UserByMailbox(m); ok {
				r := newCalendarReference(apitypes.RefCalendarShare, holder, c.ID+"/"+with, c.Name)
				r.TargetID, r.CanWrite = u.ID, canWrite
				refs = append(refs, r)
			}
		}
	}
	links, err := p.calendars.Links(holder.Mailbox)
	for id, l := range links {
		r := newCalendarReference(apitypes.RefCalendarLink, holder, id, names[l.Calendar])
		r.Created, r.ShowsDetails, r.Paused = l.Made, l.Details, holder.Disabled
		refs = append(refs, r)
	}
	return refs, err
}

// meetingReferences returns the future meetings that a user organizes, and those with external
// participants that the user is invited to.
func (p *Service) meetingReferences(holder *domain.User) (refs []part.Reference, err error) {
	meetings, err := p.calendars.FutureMeetings(holder.Mailbox)
	for _, m := range meetings {
		if !m.IsOrganizer && !m.HasExternal {
			continue
		}
		r := newCalendarReference(apitypes.RefMeeting, holder, m.ID, m.Label)
		r.Target, r.External, r.Recurring, r.HasRoom = m.Address, m.HasExternal, m.IsRecurring, len(p.reservedRooms(m)) > 0
		r.IsSolelyResponsible, r.CanRemove, r.CanTransfer = m.IsOrganizer, m.IsOrganizer, m.IsOrganizer
		refs = append(refs, r)
	}
	return refs, err
}

// reservedRooms returns the rooms and resources that have not declined a meeting.
func (p *Service) reservedRooms(m calendars.FutureMeeting) (rooms []*domain.User) {
	for _, address := range m.Reserved {
		if room, ok := roombookings.FindResource(p.state, address); ok {
			rooms = append(rooms, room)
		}
	}
	return rooms
}

func (p *Service) removeCalendarReference(ctx context.Context, r part.Reference) (err error) {
	holder, ok := p.state.User(r.HolderID)
	if !ok {
		return errReferenceGone
	}
	var text string
	switch r.Kind {
	case apitypes.RefCalendarShare:
		collection, with, _ := strings.Cut(r.ID, "/")
		err = p.changeShares(ctx, holder, collection, func(shares map[string]bool) { delete(shares, with) })
		text = fmt.Sprintf("The calendar or address book “%s” of %s is no longer shared with %s", r.Label, holder.Address, r.Target)
	case apitypes.RefCalendarLink:
		err = p.calendars.Unpublish(ctx, holder.Mailbox, r.ID)
		text = fmt.Sprintf("A public link to %s's calendar was revoked", holder.Address)
	case apitypes.RefMeeting:
		err = p.calendars.CancelMeeting(ctx, holder.Mailbox, r.ID)
		text = fmt.Sprintf("The meeting “%s” of %s was canceled", r.Label, holder.Address)
	}
	return p.auditCalendarChange(ctx, text, err)
}

// auditCalendarChange records a change under the acting administrator, unless the change failed with err.
func (p *Service) auditCalendarChange(ctx context.Context, text string, err error) error {
	if errors.Is(err, calendars.ErrNoObject) || errors.Is(err, calendars.ErrNoCollection) {
		return errReferenceGone
	} else if err != nil {
		return err
	}
	return p.h.Company.RecordAuditAs(ctx, p.h.Company.ActorName(ctx), text)
}

// transferMeeting refuses a transfer that would cost the meeting a room.
func (p *Service) transferMeeting(ctx context.Context, r part.Reference, to *domain.User) error {
	holder, ok := p.state.User(r.HolderID)
	if !ok {
		return errReferenceGone
	}
	if to.ID == holder.ID {
		return nil
	}
	meetings, err := p.calendars.FutureMeetings(holder.Mailbox)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(meetings, func(m calendars.FutureMeeting) bool { return m.ID == r.ID })
	if i < 0 {
		return errReferenceGone
	}
	for _, room := range p.reservedRooms(meetings[i]) {
		if settings, _ := accounts.RoomOf(room); settings.Group != "" && !p.isMember(to.Address, settings.Group) {
			return apitypes.Errorf(apitypes.Conflict, "meeting.room", "%s cannot take over this meeting because only members of %s may book %s.",
				to.Address, settings.Group, accounts.DisplayName(room))
		}
	}
	// The new organizer's home would refuse an order that a branch has given itself.
	if _, isValid := p.d.Transfers.VerifyOrder(r.ID, holder.ID.String(), to.ID.String(), r.Order); !isValid {
		return cmp.Or[error](p.h.Company.CheckCanAdminister(), errReferenceGone)
	}
	// A guest's office can catch up later, but the new organizer's office must take the meeting now.
	if _, err := transferProbe.As(holder.Address).Local(serveTransferProbe).Do(ctx, p.h.Offices, to.Home, peer.None{}); err != nil {
		return apitypes.Errorf(apitypes.Unavailable, "meeting.office", "This meeting cannot be transferred while office %s is unreachable.",
			p.state.NodeName(to.Home))
	}
	organizer := calendars.Member{Address: strings.ToLower(to.Address), Name: accounts.DisplayName(to)}
	err = p.calendars.TransferMeeting(ctx, holder.Mailbox, r.ID, organizer, r.Order)
	text := fmt.Sprintf("The meeting “%s” of %s was transferred to %s", r.Label, holder.Address, to.Address)
	return p.auditCalendarChange(ctx, text, err)
}
