package calendars

import (
	"context"
	"errors"
	"slices"
	"strings"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// FutureMeeting describes an event with participants that is neither over nor canceled.
type FutureMeeting struct {
	// ID identifies the meeting within the mailbox.
	ID string
	// Label is the title, or the start of a meeting that is private or has no title.
	Label string
	// Address is the address that the meeting uses for the mailbox's owner.
	Address   string
	Organizer string
	// IsOrganizer is true if the mailbox's owner organizes the meeting.
	IsOrganizer bool
	IsRecurring bool
	// HasExternal is true if the organizer or a guest is outside the company.
	HasExternal bool
	// Colleagues has the addresses of the other participants in the company, rooms included.
	Colleagues []string
	// Reserved has the addresses of the participants in Colleagues who have not declined.
	Reserved []string
}

// FutureMeetings returns the future meetings that a mailbox's owner organizes or is invited to.
func (s *Store) FutureMeetings(m mesh.MailboxID) (meetings []FutureMeeting, err error) {
	p, ok := s.d.Person(m)
	cs, err := s.Collections(m)
	if !ok || err != nil {
		return nil, err
	}
	now := s.d.Now()
	future := freebusy.Interval{Start: now, End: now.AddDate(100, 0, 0)}
	for _, c := range cs {
		if c.Kind != Calendar || c.Feed != nil {
			continue
		}
		if err := s.d.Rows.Scan(in(m).object(c.ID, ""), func(_ string, value []byte) bool {
			o := decodeOrZero[Object](value)
			if ical.IsOutside(o.Data, future) || len(ical.ParticipantAddresses(o.Data)) == 0 {
				return true
			}
			data, err := ical.Parse(o.Data)
			if err != nil {
				s.d.Log.Warn("skipping an unreadable event", "mailbox", m, "err", err)
			} else if meeting, ok := s.describeMeeting(p, o.UID, data); ok {
				meetings = append(meetings, meeting)
			}
			return true
		}); err != nil {
			return nil, err
		}
	}
	return meetings, nil
}

func (s *Store) describeMeeting(p Person, uid string, data *ical.Component) (m FutureMeeting, ok bool) {
	who := s.owned(p, s.d.Now(), "")
	events := slices.DeleteFunc(data.Events(), func(e *ical.Component) bool {
		return e.Name != "VEVENT" || strings.EqualFold(e.Value("STATUS"), "CANCELLED")
	})
	if len(events) == 0 || who.IsOver(data) {
		return m, false
	}
	first := events[max(0, slices.IndexFunc(events, func(e *ical.Component) bool { return e.Get("RECURRENCE-ID") == nil }))]
	organizer := first.Get("ORGANIZER")
	if organizer == nil || strings.EqualFold(organizer.Param("SCHEDULE-AGENT"), "NONE") { // such as a copy from RestoreLost
		return m, false
	}
	m = FutureMeeting{ID: hash(uid), Label: oneLine(first.Get("SUMMARY").Text()), Organizer: ical.Address(organizer),
		IsOrganizer: who.IsOrganizer(data), IsRecurring: first.Get("RRULE") != nil || first.Get("RDATE") != nil}
	if m.Label == "" || slices.ContainsFunc(events, (*ical.Component).Private) {
		next, _ := who.Next(data, first)
		m.Label = next.Start.In(p.Zone).Format("2006-01-02 15:04")
	}
	for _, e := range events {
		for _, participant := range append(e.All("ORGANIZER"), e.All("ATTENDEE")...) {
			switch address := ical.Address(participant); {
			case address == "" || s.d.Users.IsDeleted(address):
			case p.Mine(address):
				if m.Address == "" {
					m.Address = address
				}
			case !s.d.Ours(address):
				m.HasExternal = true
			default:
				m.Colleagues = append(m.Colleagues, address)
				if !strings.EqualFold(participant.Param("PARTSTAT"), "DECLINED") {
					m.Reserved = append(m.Reserved, address)
				}
			}
		}
	}
	slices.Sort(m.Colleagues)
	slices.Sort(m.Reserved)
	m.Colleagues, m.Reserved = slices.Compact(m.Colleagues), slices.Compact(m.Reserved)
	return m, m.Address != "" && (!m.IsOrganizer || m.HasExternal || len(m.Colleagues) > 0)
}

// storedMeeting is a meeting that a transaction has read.
type storedMeeting struct {
	collection Collection
	object     Object
	data       *ical.Component
}

// changeMeeting calls f in a transaction with the meeting that has the given FutureMeeting.ID. It
// returns ErrNoObject if there is none.
func (s *Store) changeMeeting(ctx context.Context, m mesh.MailboxID, id string, f func(*change, *storedMeeting) error) error {
	if err := s.d.UpdateAddresses(ctx, m); err != nil {
		return err
	}
	p, ok := s.d.Person(m)
	if !ok {
		return ErrNoObject
	}
	err := s.update(ctx, m, func(t *rows.Tx) error {
		at, _, err := get[place](t, in(m).box+"u/"+id)
		if err != nil {
			return err
		}
		var v storedMeeting
		if v.object, ok, err = get[Object](t, in(m).object(at.Collection, at.Name)); err != nil {
			return err
		} else if !ok {
			return ErrNoObject
		}
		if v.collection, err = s.collection(t, m, at.Collection); err != nil {
			return err
		}
		if v.data, err = parse(&v.object); err != nil {
			return err
		}
		return f(&change{Store: s, t: t, p: p, now: s.d.Now()}, &v)
	})
	if err == nil {
		s.d.Changed(m)
		s.wake()
	}
	return err
}

// CancelMeeting deletes a meeting that the mailbox's owner organizes, which notifies the guests and
// releases the rooms. It returns ErrNoObject if the owner organizes no meeting with that ID.
func (s *Store) CancelMeeting(ctx context.Context, m mesh.MailboxID, id string) error {
	return s.changeMeeting(ctx, m, id, func(x *change, v *storedMeeting) error {
		if !s.owned(x.p, x.now, "").IsOrganizer(v.data) {
			return ErrNoObject
		}
		return x.delete(&v.collection, &v.object, Write{SendsNoMail: true})
	})
}

// Transfers verifies the signed statements that a meeting has changed hands. A meeting is given by its FutureMeeting.ID,
// and users by their IDs.
type Transfers interface {
	// VerifyOrder reports whether a statement obliges a user to take a meeting over. orderID is unique to the order, or
	// empty if none is required.
	VerifyOrder(meeting, from, to, statement string) (orderID string, isValid bool)
	// IsTransferred reports whether the statements, in their order, lead from one organizer to another. It skips other texts.
	IsTransferred(meeting, from, to string, statements []string) bool
}

// TransferMeeting makes another user the organizer of a meeting. The mailbox's owner remains a guest.
// It returns ErrNoObject if the owner organizes no meeting with that ID. order is the statement for
// Transfers, and has only letters, digits, hyphens and underscores.
//
// The meeting keeps its UID and travels to the new organizer as a scheduling message, which is stored
// in the same transaction. From then on, the new organizer's messages name the former organizers, so
// that guests and rooms accept them in whatever order they arrive.
func (s *Store) TransferMeeting(ctx context.Context, m mesh.MailboxID, id string, to Member, order string) error {
	return s.changeMeeting(ctx, m, id, func(x *change, v *storedMeeting) error {
		who, err := x.who(v.object.UID)
		if err != nil {
			return err
		}
		if !who.IsOrganizer(v.data) {
			return ErrNoObject
		}
		data, _, err := x.withAnswers(who, id, v.data)
		if err != nil {
			return err
		}
		kept, message := who.HandOver(data, to.Address, to.Name)
		self := s.d.Users.ID(x.p.Address)
		if !slices.Contains(x.formerOrganizers, self) {
			x.formerOrganizers = append(x.formerOrganizers, self)
		}
		x.formerOrganizers = append(x.formerOrganizers, order)
		x.tell([]schedule.Message{message}, v.object.UID)
		next := v.object
		next.Data, next.ScheduleTag = kept.Bytes(), v.collection.Rev+1
		x.store(&v.collection, &v.object, &next)
		return errors.Join(x.forget(id), x.deleteIfPresent(x.space().uid("t", next.UID)))
	})
}

// followTransfer handles a message about a meeting that has changed hands. For a guest or room, it
// puts the new organizer into the stored copy old, so that the message applies as usual. If the
// message hands the meeting to the mailbox's owner, it returns the result. Only then can it fail.
func (x *change) followTransfer(who *schedule.Calendar, uid string, old, m *ical.Component, from Sender) (*schedule.Received, error) {
	var formers []string
	for _, p := range m.All(formerOrganizerProperty) {
		formers = append(formers, p.Value)
	}
	m.Del(formerOrganizerProperty)
	if !from.IsCalendar || len(formers) == 0 || method(m) == "REPLY" {
		return nil, nil
	}
	organizerOf := func(o *ical.Component) *ical.Property { return o.Events()[0].Get("ORGANIZER") }
	isFormer := func(address string) bool {
		id := x.d.Users.ID(address)
		return id != "" && slices.Contains(formers, id)
	}
	organizer := organizerOf(m)
	isFromFormer := old != nil && isFormer(ical.Address(organizerOf(old)))
	if isFromFormer && x.d.Transfers != nil {
		former, next := x.d.Users.ID(ical.Address(organizerOf(old))), x.d.Users.ID(ical.Address(organizer))
		isFromFormer = x.d.Transfers.IsTransferred(hash(uid), former, next, formers)
	}
	switch {
	case who.IsOrganizer(m):
		if x.p.Room != nil || method(m) != "REQUEST" || !isFormer(from.Address) || old != nil && !isFromFormer && !who.IsOrganizer(old) {
			return nil, nil
		}
		if old != nil && who.IsOrganizer(old) && !x.hasOrganized(uid, from.Address, formers) {
			return nil, nil
		}
		return x.takeOver(who, old, m, from.Address, formers)
	case isFromFormer && from.Is(ical.Address(organizer)) && !who.IsOrganizer(old) && schedule.Version(m) > schedule.Version(old):
		for _, e := range old.Events() {
			e.Set("ORGANIZER", organizer.Value, organizer.Params...)
		}
	}
	return nil, nil
}

// takeOver makes the mailbox's owner the organizer, which invites the guests in the owner's name. It therefore requires an
// order, the last of formers, and obeys each order once. It returns nil if the message remains ordinary mail.
func (x *change) takeOver(who *schedule.Calendar, old, m *ical.Component, sender string, formers []string) (*schedule.Received, error) {
	uid, orderID, isValid := uidOf(m), "", true
	if x.d.Transfers != nil {
		orderID, isValid = x.d.Transfers.VerifyOrder(hash(uid), x.d.Users.ID(sender), x.d.Users.ID(x.p.Address), formers[len(formers)-1])
	}
	if !isValid {
		return nil, nil
	}
	orderKey := x.space().uid("order", orderID)
	if _, isUsed, err := get[bool](x.t, orderKey); isUsed || err != nil {
		return &schedule.Received{Applied: true}, err // a repeated delivery or a replay
	}

	r := who.TakeOver(old, m)
	if r.Object != nil {
		x.formerOrganizers = formers
		put(x.t, x.space().uid("t", uid), formers)
	}
	if orderID != "" {
		put(x.t, orderKey, true)
	}
	return &r, nil
}

// hasOrganized reports whether the sender of a handover has been the organizer of a meeting that the mailbox's owner organizes:
// before the owner, or in a time that a restore has undone. Any other guest could replace the meeting with a handover.
func (x *change) hasOrganized(uid, sender string, formers []string) bool {
	id := x.d.Users.ID(sender)
	if x.d.Transfers == nil || slices.Contains(x.formerOrganizers, id) {
		return true
	}

	beforeHandover := formers[:len(formers)-1]
	return x.d.Transfers.IsTransferred(hash(uid), x.d.Users.ID(x.p.Address), id, beforeHandover)
}

// ReleaseBooking removes a meeting from a room's calendar without notifying anyone, provided that its
// organizer is still the given one. Otherwise it returns ErrNoObject.
func (s *Store) ReleaseBooking(ctx context.Context, room mesh.MailboxID, id, organizer string) error {
	return s.changeMeeting(ctx, room, id, func(x *change, v *storedMeeting) error {
		if x.p.Room == nil || ical.Address(v.data.Events()[0].Get("ORGANIZER")) != organizer {
			return ErrNoObject
		}
		x.t.Removal()
		return x.drop(&v.collection, &v.object)
	})
}
