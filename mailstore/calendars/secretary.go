package calendars

import (
	"context"

	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// A secretary writes a meeting into another user's calendar and is named as its organizer. The meeting is stored only
// in that calendar. Invitations are sent in the secretary's name, and the secretary's home office forwards the replies
// to the calendar.

// secretary is the organizer of a meeting in another user's calendar.
type secretary struct {
	Address string `cbor:"1,keyasint"`
	Name    string `cbor:"2,keyasint"`
}

// meetingAt identifies the calendar that holds a secretary's meeting.
type meetingAt struct {
	Owner string `cbor:"1,keyasint"` // main address
}

// NameError explains why invitations cannot be sent in the writer's name.
type NameError struct{ Reason string }

func (e *NameError) Error() string { return e.Reason }

// OrganizedAt records that replies to a user's meeting belong in the calendar of owner, an address. It returns false if
// the user has the meeting too, because the replies then belong there.
func (s *Store) OrganizedAt(ctx context.Context, m mesh.MailboxID, uid, owner string) (noted bool, err error) {
	err = s.update(ctx, m, func(t *rows.Tx) error {
		if b, err := t.Get(in(m).uid("u", uid)); err != nil || b != nil {
			return err
		}
		noted = true
		if at, ok, err := get[meetingAt](t, in(m).uid("m", uid)); err != nil || ok && at.Owner == owner {
			return err
		}
		put(t, in(m).uid("m", uid), meetingAt{owner})
		return nil
	})
	return noted && err == nil, err
}

// recordOrganizer records the organizer of data if that is not the calendar's owner. by is the secretary who writes it,
// or zero, and old is the previous version.
func (x *change) recordOrganizer(by Member, uid string, old, data *ical.Component) error {
	key := x.space().uid("w", uid)
	had, ok, err := get[secretary](x.t, key)
	if err != nil || x.p.Room != nil {
		return err
	}
	// The owner's copy of an invitation remains a copy, whoever writes it.
	if by.Address != "" && (ok || old == nil || !invites(old, x.p.Mine)) {
		if why := x.d.CannotName(by.Address); why != "" {
			return &NameError{why}
		}
		put(x.t, key, secretary(by))
		return nil
	}
	if ok && x.d.Main(ical.Address(data.Events()[0].Get("ORGANIZER"))) != x.d.Main(had.Address) {
		x.t.Delete(key) // it has another organizer now
	}
	return nil
}

func invites(o *ical.Component, who func(address string) bool) bool {
	for _, a := range invitees(o) {
		if who(ical.Address(a)) {
			return true
		}
	}
	return false
}

// actAsSecretary makes the change act in the name of the event's secretary, if it has one. The calendar's owner needs
// no invitation.
func (x *change) actAsSecretary(uid string) error {
	by, ok, err := get[secretary](x.t, x.space().uid("w", uid))
	if err != nil || !ok || x.owner != nil {
		return err
	}
	owner := x.p.Mine
	x.owner = owner
	x.p.Address, x.p.Name = by.Address, by.Name
	x.p.Mine = func(a string) bool { return owner(a) || x.d.Main(a) == x.d.Main(by.Address) }
	return nil
}

// forwardReply returns the message that forwards a reply or proposal to the colleague whose calendar holds the meeting.
// It returns nil for other messages.
func (x *change) forwardReply(uid string, data *ical.Component, from Sender) ([]schedule.Message, error) {
	at, ok, err := get[meetingAt](x.t, x.space().uid("m", uid))
	if err != nil || !ok || !isFromGuest(data) {
		return nil, err
	}
	answer := schedule.AnswerOf(data, from.Is)
	if answer == nil {
		return nil, nil
	}
	return []schedule.Message{{To: at.Owner, Method: method(data), Data: answer, Quiet: true}}, nil
}

// isFromGuest reports whether a message is one that a guest sends to the organizer.
func isFromGuest(message *ical.Component) bool {
	return method(message) == "REPLY" || method(message) == "COUNTER"
}

// Holder returns the address of the colleague whose calendar holds the meeting, if data is a guest's message to its secretary.
// Otherwise it returns "".
func (s *Store) Holder(m mesh.MailboxID, data []byte) (string, error) {
	part := s.parseMessage(data)
	if part == nil || !isFromGuest(part) {
		return "", nil
	}
	if own, err := s.d.Rows.Get(in(m).uid("u", uidOf(part))); err != nil || own != nil {
		return "", err
	}
	at, _, err := get[meetingAt](s.d.Rows, in(m).uid("m", uidOf(part)))
	return at.Owner, err
}
