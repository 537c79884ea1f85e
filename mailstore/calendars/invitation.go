package calendars

import (
	"context"
	"errors"

	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// ErrNothingToAnswer reports that an invitation is over, canceled, or for another user.
var ErrNothingToAnswer = errors.New("there is no invitation to respond to")

// Meeting describes the calendar part of a message for the mailbox's owner. It returns nil if the
// part is invalid or has no event.
func (s *Store) Meeting(m mesh.MailboxID, data []byte) (*schedule.Meeting, error) {
	p, ok := s.d.Person(m)
	if !ok {
		return nil, nil
	}
	return s.MeetingFor(p, data)
}

// MeetingFor is like Meeting, but also reads a replica.
func (s *Store) MeetingFor(p Person, data []byte) (*schedule.Meeting, error) {
	part, err := ical.Parse(data)
	if err != nil || len(part.Events()) == 0 {
		return nil, nil
	}
	return s.meetingOf(s.d.Rows, p, s.current(p, part))
}

// current returns a message with this office's addresses and the present name of its date; see schedule.Calendar.Follow.
func (s *Store) current(p Person, part *ical.Component) *ical.Component {
	s.localize(part)
	return s.owned(p, s.d.Now(), "").Follow(part, func(uid string) *ical.Component {
		_, _, object, _ := existing(s.d.Rows, p.Mailbox, uid) // an unreadable part leaves the message as it is
		return object
	})
}

// meetingOf is like Meeting for a parsed part that has at least one event.
func (s *Store) meetingOf(r rows.Reader, p Person, part *ical.Component) (*schedule.Meeting, error) {
	copies := schedule.PersonalCopies(part)
	first := schedule.FirstEvent(part)
	uid := uidOf(first)
	at, _, old, err := existing(r, p.Mailbox, uid)
	if err != nil {
		return nil, err
	}
	who := s.owned(p, s.d.Now(), "")
	if who.Withdrawn, _, err = get[string](r, in(p.Mailbox).uid("x", uid)); err != nil {
		return nil, err
	}
	x := who.Meeting(old, first)
	switch {
	case x == nil || x.Method == "PUBLISH" && len(copies) == 0:
		return nil, nil
	case x.Method == "REPLY" || p.Room != nil || who.IsOrganizer(part) && x.Kept:
		return x, nil
	case who.IsOrganizer(part) && x.Method == "REQUEST": // a booking service names its user as the organizer
		_, wasDeleted, err := get[seen](r, in(p.Mailbox).uid("s", uid))
		if wasDeleted || err != nil { // the user's own invitation to a meeting that is gone
			return x, err
		}
		x.Answer = ""
	case x.Method == "DECLINECOUNTER":
		x.Collection = at.Collection
		x.Name = at.Name
		return x, nil
	case x.Kept:
		x.Collection = at.Collection
		x.Name = at.Name
		// An attendee who has accepted must decline first, or the organizer would still count on them.
		isExpected := !x.Cancelled && (x.Answer == "ACCEPTED" || x.Answer == "TENTATIVE")
		isSecretarys := x.Answer == "" && s.d.Ours(x.Organiser.Address) // deleting it here would cancel it
		x.CanAdd = x.Current != nil && x.Method == "REQUEST"
		x.CanDelete = x.Current == nil && !x.CanRemove && !isExpected && !isSecretarys && who.Without(old, first) != old
		return x, nil
	case x.Method == "REQUEST" && x.Answer != "":
		x.CanAdd = old == nil && !x.Cancelled && who.Admit(nil, first.Clone()).Object != nil
		return x, nil
	}
	x.OtherEvents = max(0, len(copies)-1)
	for _, c := range copies {
		_, _, old, err := existing(r, p.Mailbox, uidOf(c))
		if err != nil {
			return nil, err
		}
		if own := who.Meeting(old, c); own != nil {
			x.HasCopy = x.HasCopy || own.Kept
			x.CanRemove = x.CanRemove || own.CanRemove
			x.CanDelete = x.CanDelete || own.Kept && who.Without(old, c) != old
			x.CanAdd = x.CanAdd || !x.Cancelled && (!own.Kept || own.IsUnapplied)
		}
	}
	x.CanDelete = x.CanDelete && !x.CanRemove
	return x, nil
}

func uidOf(o *ical.Component) string { return o.Events()[0].Value("UID") }

// Find returns the calendar object with a UID and its collection. The object is nil if there is none.
func (s *Store) Find(m mesh.MailboxID, uid string) (collection string, o *Object, err error) {
	at, o, _, err := existing(s.d.Rows, m, uid)
	return at.Collection, o, err
}

// existing returns the object with a UID and its location. The object is nil if there is none.
func existing(r rows.Reader, m mesh.MailboxID, uid string) (at place, o *Object, data *ical.Component, err error) {
	at, ok, err := get[place](r, in(m).uid("u", uid))
	if err != nil || !ok {
		return at, nil, nil, err
	}
	found, ok, err := get[Object](r, in(m).object(at.Collection, at.Name))
	if err != nil || !ok {
		return at, nil, nil, err
	}
	data, err = parse(&found)
	return at, &found, data, err
}

// Reply responds to the invitation in a calendar part with a PARTSTAT and an optional comment. Like a calendar app, it changes
// the event in the user's calendar, adding it if necessary, which notifies the organizer. It returns the previous response, or
// ErrNothingToAnswer.
func (s *Store) Reply(ctx context.Context, m mesh.MailboxID, data []byte, answer, comment string) (before string, err error) {
	return s.ReplyAs(ctx, m, Delegate{}, data, answer, comment)
}

// ReplyAs is like Reply for a delegate who responds for the mailbox's owner. It also returns ErrNotDelegated. The zero Delegate
// is the owner.
func (s *Store) ReplyAs(ctx context.Context, m mesh.MailboxID, by Delegate, data []byte, answer, comment string) (
	before string, err error) {
	p, ok := s.d.Person(m)
	part, err := ical.Parse(data)
	if !ok || p.Room != nil || err != nil || len(part.Events()) == 0 {
		return "", ErrNothingToAnswer
	}
	if err := s.d.UpdateAddresses(ctx, m); err != nil {
		return "", err
	}
	part = s.current(p, part)
	uid, sends := part.Events()[0].Value("UID"), false
	err = s.update(ctx, m, func(t *rows.Tx) error {
		x := &change{Store: s, t: t, p: p, now: s.d.Now(), comment: comment, sender: by.Member}
		if err := s.checkDelegated(t, m, by.Mailbox, part); err != nil {
			return err
		}
		who, previous, err := x.admit(part)
		if err != nil {
			return err
		}
		before = previous

		at, o, old, err := existing(t, m, uid)
		if err != nil {
			return err
		}
		said := who.WithResponse(old, part, answer)
		if said == nil {
			return ErrNothingToAnswer
		}
		x.commentOn = who.OneDate(said, part)
		c, err := s.collection(t, m, at.Collection)
		if err != nil {
			return err
		}
		_, err = x.write(&c, o, Write{Mailbox: m, Collection: at.Collection, Name: at.Name, Data: said.Bytes(), SendsNoMail: true})
		sends = x.sends
		return err
	})
	if err == nil {
		s.d.Changed(m)
		if sends {
			s.wake()
		}
	}
	return before, err
}

// admit stores an open invitation if the calendar lacks it or has an older version. It returns the owner's current response, or
// ErrNothingToAnswer.
func (x *change) admit(invitation *ical.Component) (who *schedule.Calendar, response string, err error) {
	uid := uidOf(invitation)
	at, stored, old, err := existing(x.t, x.p.Mailbox, uid)
	if err != nil {
		return nil, "", err
	}
	who, err = x.who(uid)
	if err != nil {
		return nil, "", err
	}
	meeting := who.Meeting(old, invitation)
	if meeting == nil || !meeting.Open {
		return nil, "", ErrNothingToAnswer
	}

	admitted := who.Admit(old, invitation).Object
	if admitted == nil {
		return who, meeting.Answer, nil
	}
	if stored == nil {
		at = place{Collection: DefaultCalendar, Name: arrivedAs(uid)}
		admitted, err = x.withMailedReply(who, admitted, invitation)
		if err != nil {
			return nil, "", err
		}
	}
	return who, meeting.Answer, x.replace(at, uid, stored, admitted)
}
