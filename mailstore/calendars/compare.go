package calendars

import (
	"context"
	"slices"
	"time"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// After a mailbox may have lost changes, rooms compare their bookings with the organizers' calendars. This file records
// which mailboxes are due, and has the organizer's side; reconcile.go has the room's. Users and rooms are named by ID.

// History identifies the events after which a mailbox's meetings or bookings must be compared. The row cal/M/n has the
// History at the last comparison.
type History struct {
	Epoch uint64 `cbor:"1,keyasint,omitempty"` // of the store
	Moves uint64 `cbor:"2,keyasint,omitempty"` // changes of the home office
	// Requests counts the calls of RequestComparison since.
	Requests uint64 `cbor:"3,keyasint,omitempty"`
}

func (s space) compared() string { return s.box + "n" }

// PendingComparison returns the current History of a mailbox with a home version, and whether a comparison is due.
func (s *Store) PendingComparison(m mesh.MailboxID, homeVersion uint64) (now History, isDue bool, err error) {
	row, err := s.d.Rows.Get(in(m).compared())
	if err != nil {
		return now, false, err
	}
	last := decodeOrZero[History](row)
	now = History{Moves: homeVersion - 1, Requests: last.Requests}
	now.Epoch, err = s.d.Rows.Epoch()
	return now, now != last || now.Requests > 0, err
}

// RequestComparison makes a comparison due, even if one is in progress.
func (s *Store) RequestComparison(ctx context.Context, m mesh.MailboxID) error {
	defer s.d.ComparisonDue()
	return s.changeHistory(ctx, m, func(h *History) { h.Requests++ })
}

// FinishComparison records a comparison that began at the given History.
func (s *Store) FinishComparison(ctx context.Context, m mesh.MailboxID, began History) error {
	return s.changeHistory(ctx, m, func(h *History) {
		if h.Requests == began.Requests {
			*h = History{Epoch: began.Epoch, Moves: began.Moves}
		}
	})
}

func (s *Store) changeHistory(ctx context.Context, m mesh.MailboxID, change func(*History)) error {
	return s.update(ctx, m, func(t *rows.Tx) error { return changeHistoryIn(t, m, change) })
}

func changeHistoryIn(t *rows.Tx, m mesh.MailboxID, change func(*History)) error {
	row, err := t.Get(in(m).compared())
	h := decodeOrZero[History](row)
	change(&h)
	t.Removal()
	put(t, in(m).compared(), h)
	return err
}

// HeldBooking describes a room's booking to the office of the calendar that has the meeting.
type HeldBooking struct {
	// User owns that calendar. If the room does not know the calendar, User is the organizer and Digest is "".
	User   string `json:"user"`
	Digest string `json:"digest,omitempty"` // see schedule.Calendar.BookingDigest
}

// BookingQuery asks where calendars disagree with some rooms.
type BookingQuery struct {
	// From is the time from which digests are computed. A meeting is past only if it is so by the clocks of both offices.
	From time.Time `json:"from"`
	// Rooms has the future bookings of each room, by UID.
	Rooms map[string]map[string]HeldBooking `json:"rooms"`
}

// Difference is a meeting about which a user's calendar disagrees with a room.
type Difference struct {
	Room string `json:"room"`
	User string `json:"user"`
	UID  string `json:"uid"`
	// Invitation, Replied and IsAccepted are those of schedule.Claim. Without an Invitation, the room is not needed.
	Invitation []byte `json:"invitation,omitempty"`
	Replied    string `json:"replied,omitempty"`
	IsAccepted bool   `json:"accepted,omitempty"`
	// IsDeleted means that the user has deleted the meeting, and IsUnknown that the calendar has no trace of it.
	IsDeleted bool `json:"deleted,omitempty"`
	IsUnknown bool `json:"unknown,omitempty"`
}

// FindDifferences compares the future meetings in a mailbox with the rooms of a query.
func (s *Store) FindDifferences(ctx context.Context, m mesh.MailboxID, q BookingQuery) (all []Difference, err error) {
	if err := s.d.UpdateAddresses(ctx, m); err != nil {
		return nil, err
	}
	p, ok := s.d.Person(m)
	if !ok {
		return nil, ErrNoCollection
	}
	user := s.d.Users.ID(p.Address)
	candidates, err := s.meetingsInRooms(m, user, q)
	if err != nil || len(candidates) == 0 {
		return nil, err
	}
	err = s.update(ctx, m, func(t *rows.Tx) error {
		for _, c := range candidates {
			x, d := &change{Store: s, t: t, p: p, now: s.d.Now()}, Difference{Room: c.room, User: user, UID: c.uid}
			if isDifferent, err := x.compare(&d, q); err != nil {
				return err
			} else if isDifferent {
				all = append(all, d)
			}
		}
		return nil
	})
	return all, err
}

type meetingInRoom struct{ uid, room string }

// meetingsInRooms lists the user's bookings in a query, and the future events in the mailbox that name one of its rooms.
func (s *Store) meetingsInRooms(m mesh.MailboxID, user string, q BookingQuery) (all []meetingInRoom, err error) {
	seen := map[meetingInRoom]bool{}
	add := func(x meetingInRoom) {
		if _, isAsked := q.Rooms[x.room]; isAsked && !seen[x] {
			seen[x], all = true, append(all, x)
		}
	}
	for room, bookings := range q.Rooms {
		for uid, b := range bookings {
			if b.User == user {
				add(meetingInRoom{uid, room})
			}
		}
	}
	collections, err := s.Collections(m)
	future := freebusy.Interval{Start: s.d.Now(), End: s.d.Now().AddDate(100, 0, 0)}
	bookable := freebusy.Interval{Start: q.From, End: q.From.Add(freebusy.Known)}
	for _, c := range collections {
		if c.Kind == Calendar && c.Feed == nil && err == nil {
			err = s.Objects(m, c.ID, func(o *Object) bool {
				if !ical.IsOutside(o.Data, future) || !ical.IsOutside(o.Data, bookable) {
					for _, address := range ical.ParticipantAddresses(o.Data) {
						add(meetingInRoom{o.UID, s.d.Users.ID(address)})
					}
				}
				return true
			})
		}
	}
	return all, err
}

// compare completes d, and reports whether the calendar disagrees with the room.
func (x *change) compare(d *Difference, q BookingQuery) (bool, error) {
	held, m := q.Rooms[d.Room][d.UID], x.p.Mailbox
	who, err := x.who(d.UID)
	if err != nil {
		return false, err
	}
	if x.d.RoomZone != nil { // or the digests of an all-day meeting would differ
		who.Zone = x.d.RoomZone()
	}
	if q.From.Before(who.Now) {
		who.Now = q.From
	}
	record, _, err := get[MigrationRecord](x.t, objectRecords(m)+recordID(Calendar, d.UID))
	if err != nil {
		return false, err
	}
	_, stored, data, err := existing(x.t, m, d.UID)
	switch {
	case stored == nil:
		d.IsDeleted, d.IsUnknown = who.Seen != "", who.Seen == ""
		return held.User == d.User, err
	case err != nil: // one unreadable event must not block the others
		x.d.Log.Warn("skipping an unreadable event", "mailbox", m, "err", err)
		return false, nil
	}
	room := x.d.Users.Address(d.Room, "")
	claim, ok := who.Claim(data, room)
	switch {
	case !ok, claim.Replied == "" && slices.Contains(record.Rooms, migratedRoom{ID: d.Room}): // the next import asks the room
		return false, nil
	case claim.Invitation == nil:
		d.Replied = claim.Replied
		return held.User == d.User, nil
	}
	d.Invitation, d.Replied, d.IsAccepted = x.identify(claim.Invitation).Bytes(), claim.Replied, claim.IsAccepted
	return held.Digest != who.BookingDigest(claim.Invitation, room, q.From), nil
}
