package calendarserver

import (
	"context"
	"errors"
	"maps"
	"sync/atomic"

	"posthouse/appliance/core/task"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/sharing"
	"posthouse/mailstore/calendars"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// members shares the calendar, tasks and contacts of a shared mailbox with its members. The domain state
// lists the members; the calendar store holds the resulting shares.
type members struct {
	*Service
	changed task.Signal             // wakes update
	shared  map[mesh.MailboxID]bool // as of the last update; nil before the first
	// restored makes the next update look at every mailbox, because a backup may hold former members.
	restored atomic.Bool
}

var sharedMailboxes = domain.Select(isShared)

func isShared(u *domain.User) bool {
	_, ok := sharing.MailboxOf(u)
	return ok && !accounts.IsList(u) // a list's moderators share only its held posts
}

// update checks each local mailbox that is or was shared. The owner's own shares apply again once the
// mailbox is no longer shared.
func (s *members) update(ctx context.Context) error {
	were := s.shared
	if s.restored.Swap(false) {
		were = nil
	}
	s.shared = map[mesh.MailboxID]bool{}
	users := s.state.Selected(sharedMailboxes)
	if were == nil {
		users = s.state.Users()
	}
	for m, was := range were {
		if u, ok := s.state.UserByMailbox(m); was && ok && u.Deleted == 0 && !isShared(u) {
			users = append(users, u)
		}
	}
	for _, u := range users {
		is := isShared(u)
		if _, room := accounts.RoomOf(u); room || u.Home != s.h.Offices.Self() || !is && were != nil && !were[u.Mailbox] {
			continue
		}
		var want map[string]bool
		if is {
			want = map[string]bool{}
			for _, x := range sharing.Participants(s.state, u) {
				want[x.Mailbox.String()] = x.Permission == sharing.ReadWrite
			}
		}
		s.shared[u.Mailbox] = is
		for _, id := range []string{calendars.DefaultCalendar, calendars.DefaultTasks, calendars.DefaultContacts} {
			err := s.shareCollection(ctx, u, id, want)
			if err != nil && !errors.Is(err, calendars.ErrNoCollection) && ctx.Err() == nil {
				s.shared[u.Mailbox] = true // it is tried again
				s.h.Log.Warn("cannot share a shared mailbox's collection with its members", "mailbox", u.Address, "collection",
					id, "err", err)
			}
		}
	}
	return nil
}

// shareCollection gives the members of a shared mailbox access to a collection. What an offboarded user had shared
// with colleagues stays shared, as folders do.
func (s *members) shareCollection(ctx context.Context, owner *domain.User, collection string, shares map[string]bool) error {
	if shares != nil && sharing.OffboardedAttribute.Of(owner) != "" {
		own, err := s.calendars.OwnShares(owner.Mailbox, collection)
		if err != nil {
			return err
		}
		shares = maps.Clone(shares)
		for with, canWrite := range own {
			shares[with] = shares[with] || canWrite
		}
	}
	return s.calendars.ShowMembers(ctx, owner.Mailbox, collection, shares)
}
