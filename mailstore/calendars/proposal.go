package calendars

import (
	"context"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// Propose asks the organizer to move an event in a user's calendar, or one occurrence, to another time. It changes no
// calendar. It returns ErrNothingToAnswer if the user may not propose a time.
func (s *Store) Propose(ctx context.Context, m mesh.MailboxID, event *ical.Component, to freebusy.Interval, comment string) error {
	p, ok := s.d.Person(m)
	if !ok {
		return ErrNothingToAnswer
	}
	defer s.wake()
	return s.update(ctx, m, func(t *rows.Tx) error {
		uid := event.Value("UID")
		_, _, object, err := existing(t, m, uid)
		if err != nil {
			return err
		}
		if object == nil {
			return ErrNothingToAnswer
		}
		x := &change{Store: s, t: t, p: p, now: s.d.Now(), comment: comment}
		who, err := x.who(uid)
		if err != nil {
			return err
		}
		counter, ok := who.Propose(object, event, to)
		if !ok {
			return ErrNothingToAnswer
		}
		x.tell([]schedule.Message{counter}, uid)
		return nil
	})
}

// Proposal is a proposed time, with the place of its meeting in the organizer's calendars.
type Proposal struct {
	schedule.Proposal
	Collection, Name string
}

// ProposalFor describes the calendar part of a message to p from the address sender. It returns nil unless the part proposes a time.
func (s *Store) ProposalFor(p Person, data []byte, sender string) (*Proposal, error) {
	part, err := ical.Parse(data)
	if err != nil || len(part.Events()) == 0 {
		return nil, nil
	}
	s.localize(part)
	at, _, stored, err := existing(s.d.Rows, p.Mailbox, uidOf(part))
	if err != nil {
		return nil, err
	}
	proposal := s.owned(p, s.d.Now(), "").Proposal(stored, part, sender)
	if proposal == nil {
		return nil, nil
	}
	return &Proposal{Proposal: *proposal, Collection: at.Collection, Name: at.Name}, nil
}
