package calendar

import (
	"context"

	"posthouse/appliance/users/portal"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/calendars"
	"posthouse/mesh"
)

// storeMeetings implements Meetings for one office.
type storeMeetings struct{ store *calendars.Store }

func actingFor(who portal.User, owner mesh.MailboxID) calendars.Delegate {
	if who.Mailbox == owner {
		return calendars.Delegate{}
	}
	return calendars.Delegate{Member: calendars.Member{Address: who.Address, Name: who.Name}, Mailbox: who.Mailbox}
}

func (s storeMeetings) Act(ctx context.Context, who portal.User, owner mesh.MailboxID, action calendars.Action) error {
	return s.store.Act(ctx, owner, actingFor(who, owner), action)
}

func (s storeMeetings) ProposedTimes(_ context.Context, who portal.User, m mesh.MailboxID, data []byte) ([]schedule.ProposedTime, error) {
	return s.store.ProposedTimes(m, actingFor(who, m), data)
}
