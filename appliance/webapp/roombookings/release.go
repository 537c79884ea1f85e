package roombookings

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/references/binding"
	"posthouse/mailstore/calendars"
	"posthouse/mesh/domain"
)

const (
	// releaseInterval is how often rooms are checked for bookings whose organizer is permanently deleted.
	releaseInterval = time.Hour
	// catchUpTimeout limits the wait for the master. The next check tries again.
	catchUpTimeout = 30 * time.Second
)

// releaseAbandonedBookings frees this office's rooms of the future meetings of deleted organizers who
// can no longer be restored. No one else could ever cancel those meetings.
func (p *Service) releaseAbandonedBookings(ctx context.Context) error {
	for _, u := range p.state.Users() {
		if _, isRoom := accounts.RoomOf(u); !isRoom || u.Home != p.h.Offices.Self() {
			continue
		}
		if err := p.releaseRoom(ctx, u); err != nil && ctx.Err() == nil { // no alert: the master may just be unreachable
			p.h.Log.Warn("cannot release the bookings of deleted users", "mailbox", u.Address, "err", err)
		}
	}
	return nil
}

func (p *Service) releaseRoom(ctx context.Context, room *domain.User) error {
	addresses, err := p.calendars().Addresses(room.Mailbox)
	if err != nil || !slices.ContainsFunc(addresses, p.isPermanentlyDeleted) {
		return err
	}
	meetings, err := p.calendars().FutureMeetings(room.Mailbox)
	meetings = slices.DeleteFunc(meetings, func(m calendars.FutureMeeting) bool { return !p.isPermanentlyDeleted(m.Organizer) })
	if err != nil || len(meetings) == 0 {
		return err
	}
	// The organizer may have been restored while this office was cut off.
	limited, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	if err := p.h.Company.WaitUntilCaughtUp(limited); err != nil {
		return err
	}
	for _, m := range meetings {
		if !p.isPermanentlyDeleted(m.Organizer) {
			continue
		}
		err := p.calendars().ReleaseBooking(ctx, room.Mailbox, m.ID, m.Organizer)
		if errors.Is(err, calendars.ErrNoObject) {
			continue
		} else if err != nil {
			return err
		}
		text := fmt.Sprintf("The booking “%s” of the room %s was released because its organizer was deleted", m.Label, room.Address)
		if err := p.h.Company.RecordAuditAs(ctx, "", text); err != nil {
			return err
		}
	}
	return nil
}

// isPermanentlyDeleted reports whether an address is the placeholder for a user who cannot be restored.
func (p *Service) isPermanentlyDeleted(address string) bool {
	if !binding.IsPlaceholder(address) {
		return false
	}
	b, _ := binding.Bind(p.state, address)
	if _, status := b.Follow(p.state, address); status != binding.Unchanged {
		return false // the placeholder is about to be replaced
	}
	u, ok := p.state.UserOrDeleted(b.Owner)
	return !ok || u.Deleted != 0 && !u.Restorable(domain.Time(p.h.Now().UnixMilli()))
}
