package roombookings

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"posthouse/appliance/core/peer"
	"posthouse/appliance/users/references/binding"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
)

// migratedBookingCall books a room in the name of the organizer. The limits allow for one calendar object in base64, and for
// a large series on a slow line.
var migratedBookingCall = peer.Call[calendars.RoomRequest, calendars.RoomAnswer]{Path: "/offices/calendars/migrated-booking",
	From: peer.ForUser, MaxBytes: 2 * ical.MaxSize, Timeout: time.Minute}

// BookMigrated implements calendars.Deps.BookMigrated. Its errors appear in the report of an import.
func (p *Service) BookMigrated(ctx context.Context, q calendars.RoomRequest) (answer calendars.RoomAnswer, err error) {
	room, ok := FindResource(p.state, q.Room)
	if !ok {
		return answer, errors.New("the room no longer exists")
	} else if room.Home == p.h.Offices.Self() {
		return p.bookMigratedHere(ctx, q.Organizer, q)
	}
	answer, err = migratedBookingCall.As(q.Organizer).Do(ctx, p.h.Offices, room.Home, q)
	switch office := p.state.OfficeName(room.Home); {
	case errors.Is(err, peer.ErrOffline):
		return answer, fmt.Errorf("office %s is unreachable; the next import books the room", office)
	case err != nil:
		return answer, fmt.Errorf("office %s could not book the room now; the next import tries again", office)
	}
	return answer, nil
}

func (p *Service) serveMigratedBooking(ctx context.Context, from peer.Caller, q calendars.RoomRequest) (calendars.RoomAnswer, error) {
	// A branch-only office is not trusted to say that an administrator has started the import.
	q.ExtendsHorizon = q.ExtendsHorizon && p.h.Offices.IsCandidate(from.Office)
	answer, err := p.bookMigratedHere(ctx, from.User, q)
	if err != nil {
		p.h.Log.Warn("cannot book a room for an imported meeting", "user", from.User, "err", err)
	}
	return answer, err
}

func (p *Service) bookMigratedHere(ctx context.Context, organizer string, q calendars.RoomRequest) (calendars.RoomAnswer, error) {
	if err := p.h.Lifecycle.CheckStarted(); err != nil {
		return calendars.RoomAnswer{}, err
	}
	room, isRoom := FindResource(p.state, q.Room)
	user, isUser := binding.FindOwner(p.state, organizer)
	if !isRoom || !isUser {
		return calendars.RoomAnswer{}, errors.New("the room or the organizer is unknown")
	}
	sender := calendars.Sender{Address: strings.ToLower(user.Address), Is: binding.IsAddressOf(p.state, user)}
	return p.calendars().BookMigrated(ctx, room.Mailbox, q, sender)
}
