package calendars

import (
	"cmp"
	"context"

	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
	"posthouse/mesh"
)

// ReplyQuietly is like Reply, but sends nothing to the organizer.
func (s *Store) ReplyQuietly(ctx context.Context, m mesh.MailboxID, data []byte, answer string) error {
	p, ok := s.d.Person(m)
	part, err := ical.Parse(data)
	if !ok || err != nil {
		return ErrNothingToAnswer
	}
	if err := s.d.UpdateAddresses(ctx, m); err != nil {
		return err
	}
	part = s.current(p, part)

	isApplied, err := s.apply(ctx, m, part, func(_ *change, who *schedule.Calendar, _ string, old *ical.Component) (schedule.Received, error) {
		if meeting := who.Meeting(old, part); meeting == nil || !meeting.Open {
			return schedule.Received{}, nil
		}
		admitted := cmp.Or(who.Admit(old, part).Object, old)
		answered := who.WithResponse(admitted, part, answer)
		return schedule.Received{Applied: answered != nil, Object: answered}, nil
	})
	if err == nil && !isApplied {
		return ErrNothingToAnswer
	}
	return err
}
