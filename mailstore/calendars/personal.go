package calendars

import (
	"bytes"
	"context"
	"errors"

	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// edit records a change of one event. A nil version means that the calendar does not have the event.
type edit struct {
	at            place
	uid           string
	before, after *ical.Component
}

// ApplyMessage does what schedule.Meeting.CanAdd or CanRemove offers for the calendar part of a
// message, and sends no mail. It returns the number of changed events and a function that reverts
// those that have not changed again since. If neither is offered, the error is ErrNothingToAnswer.
func (s *Store) ApplyMessage(ctx context.Context, m mesh.MailboxID, data []byte) (events int, undo func(context.Context) error, err error) {
	return s.editFromMessage(ctx, m, data, (*change).applyMessage)
}

// DeleteMessageEvents is like ApplyMessage for schedule.Meeting.CanDelete.
func (s *Store) DeleteMessageEvents(ctx context.Context, m mesh.MailboxID, data []byte) (int, func(context.Context) error, error) {
	return s.editFromMessage(ctx, m, data, (*change).deleteMessageEvents)
}

func (s *Store) editFromMessage(
	ctx context.Context, m mesh.MailboxID, data []byte, f func(*change, *ical.Component) ([]edit, error),
) (events int, undo func(context.Context) error, err error) {
	p, ok := s.d.Person(m)
	part, err := ical.Parse(data)
	if !ok || err != nil || len(part.Events()) == 0 {
		return 0, nil, ErrNothingToAnswer
	}
	if err := s.d.UpdateAddresses(ctx, m); err != nil {
		return 0, nil, err
	}
	part = s.current(p, part)
	var edits []edit
	err = s.changeQuietly(ctx, p, func(x *change) (err error) {
		edits, err = f(x, part)
		return err
	})
	if err != nil {
		return 0, nil, err
	}
	return len(edits), func(ctx context.Context) error {
		return s.changeQuietly(ctx, p, func(x *change) error { return x.revert(edits) })
	}, nil
}

func (s *Store) changeQuietly(ctx context.Context, p Person, f func(*change) error) error {
	err := s.update(ctx, p.Mailbox, func(t *rows.Tx) error { return f(&change{Store: s, t: t, p: p, now: s.d.Now()}) })
	if err == nil {
		s.d.Changed(p.Mailbox)
	}
	return err
}

func (x *change) applyMessage(part *ical.Component) (edits []edit, err error) {
	meeting, err := x.meetingOf(x.t, x.p, part)
	if err != nil {
		return nil, err
	} else if meeting == nil || !meeting.CanAdd && !meeting.CanRemove {
		return nil, ErrNothingToAnswer
	}
	who := x.owned(x.p, x.now, "")
	if !meeting.Kept && meeting.Method == "REQUEST" && meeting.Answer != "" { // the user can still respond later
		e := newEdit(part)
		e.after = who.Admit(nil, schedule.FirstEvent(part)).Object
		return []edit{e}, x.replace(e.at, e.uid, nil, e.after)
	}
	for _, message := range messagesOf(meeting, part) {
		e := newEdit(message)
		at, stored, old, err := existing(x.t, x.p.Mailbox, e.uid)
		if err != nil {
			return nil, err
		}
		if stored != nil {
			if own := who.Meeting(old, message); own == nil || !own.IsUnapplied {
				continue
			}
			e.at = at
		}
		if e.before, e.after = old, who.ApplyByHand(old, message); e.before == e.after {
			continue
		}
		if err := x.replace(e.at, e.uid, stored, e.after); err != nil {
			return nil, err
		}
		edits = append(edits, e)
	}
	return edits, nil
}

func newEdit(message *ical.Component) edit {
	return edit{at: place{Collection: DefaultCalendar, Name: arrivedAs(uidOf(message))}, uid: uidOf(message)}
}

// messagesOf splits a calendar part into one message for each event, with the UID that the event has in the user's calendar.
func messagesOf(meeting *schedule.Meeting, part *ical.Component) []*ical.Component {
	if meeting.Kept {
		return []*ical.Component{schedule.FirstEvent(part)}
	}
	return schedule.PersonalCopies(part)
}

func (x *change) deleteMessageEvents(part *ical.Component) (edits []edit, err error) {
	meeting, err := x.meetingOf(x.t, x.p, part)
	if err != nil {
		return nil, err
	} else if meeting == nil || !meeting.CanDelete {
		return nil, ErrNothingToAnswer
	}
	who := x.owned(x.p, x.now, "")
	for _, message := range messagesOf(meeting, part) {
		at, stored, old, err := existing(x.t, x.p.Mailbox, uidOf(message))
		if err != nil {
			return nil, err
		}
		if e := (edit{at: at, uid: uidOf(message), before: old, after: who.Without(old, message)}); e.after != old {
			if err := x.replace(at, e.uid, stored, e.after); err != nil {
				return nil, err
			}
			edits = append(edits, e)
		}
	}
	return edits, nil
}

func (x *change) revert(edits []edit) error {
	for _, e := range edits {
		at, stored, _, err := existing(x.t, x.p.Mailbox, e.uid)
		if err != nil {
			return err
		}
		if stored == nil {
			at = e.at
		}
		if isUnchanged := stored == nil && e.after == nil ||
			stored != nil && e.after != nil && bytes.Equal(stored.Data, e.after.Bytes()); isUnchanged {
			if err := x.replace(at, e.uid, stored, e.before); err != nil {
				return err
			}
		}
	}
	return nil
}

// replace stores data in place of an object, which may be nil. If data is nil, it deletes the object.
func (x *change) replace(at place, uid string, stored *Object, data *ical.Component) error {
	if data == nil {
		c, err := x.collection(x.t, x.p.Mailbox, at.Collection)
		if err != nil {
			return err
		}
		return x.delete(&c, stored, Write{Quiet: true})
	}
	err := x.received(at, uid, stored, schedule.Received{Object: data}, false)
	if errors.Is(err, errNothing) {
		return ErrTooMany
	}
	return err
}
