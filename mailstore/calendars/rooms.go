package calendars

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/panics"
)

// ledgerRow is the row cal/M/q/HASH OF UID of a room. It outlives the booking by keepSeen.
type ledgerRow struct {
	Ledger schedule.Ledger `cbor:"1,keyasint"`
	At     int64           `cbor:"2,keyasint"` // when it was written, in Unix seconds
	// Calendar is the ID of the user whose calendar has the meeting. It is "" if a mail client or an older release sent the request.
	Calendar string `cbor:"3,keyasint,omitempty"`
}

func (s space) ledger(uid string) string { return s.uid("q", uid) }

// roomBooking is a booking with its place in the room's calendars.
type roomBooking struct {
	schedule.Booking
	collection string
	object     Object
	calendar   string // see ledgerRow
}

// bookings reads the room's objects that may touch a period, except the one with a UID.
func (x *change) bookings(period freebusy.Interval, exceptUID string) (all []roomBooking, err error) {
	collections, err := x.collections(x.t, x.p.Mailbox)
	if err != nil {
		return nil, err
	}
	for _, c := range collections {
		if c.Kind != Calendar || c.Feed != nil || c.Free {
			continue
		}
		var unreadable error
		err := scan(x.t, x.space().object(c.ID, ""), func(_ string, o Object) bool {
			if o.UID == exceptUID || ical.IsOutside(o.Data, period) {
				return true
			}
			data, err := ical.Parse(o.Data)
			if err != nil {
				unreadable = err
				return false
			}
			all = append(all, roomBooking{Booking: schedule.Booking{Object: data}, collection: c.ID, object: o})
			return true
		})
		if err != nil || unreadable != nil {
			return nil, errors.Join(err, unreadable)
		}
	}
	for i, b := range all {
		row, _, err := get[ledgerRow](x.t, x.space().ledger(b.object.UID))
		if err != nil {
			return nil, err
		}
		all[i].Ledger, all[i].calendar = row.Ledger, row.Calendar
	}
	return all, nil
}

func withoutPlaces(bookings []roomBooking) []schedule.Booking {
	out := make([]schedule.Booking, len(bookings))
	for i, b := range bookings {
		out[i] = b.Booking
	}
	return out
}

// book has a room decide about a message. Its other bookings are read in the same transaction, so no two
// of them overlap.
func (x *change) book(who *schedule.Calendar, uid string, old, data *ical.Component, from Sender, known bool) (schedule.Received, error) {
	row, _, err := get[ledgerRow](x.t, x.space().ledger(uid))
	if err != nil {
		return schedule.Received{}, err
	}
	request := schedule.Request{Message: data, From: from.Is, IsKnown: known,
		IsForbidden: known && x.p.MayBook != nil && !x.p.MayBook(from.Address)}
	a := who.Book(*x.p.Room, schedule.Booking{Object: old, Ledger: row.Ledger}, request, func(period freebusy.Interval) []schedule.Booking {
		var others []roomBooking
		others, err = x.bookings(period, uid)
		return withoutPlaces(others)
	})
	if err != nil {
		return schedule.Received{}, err
	}
	calendar := ""
	if from.IsCalendar {
		calendar = data.Value(calendarProperty)
	}
	x.recordAnswer(uid, calendar, a)
	return a.Received, nil
}

// recordAnswer stores the ledger of a room's answer, and the message that explains a refusal.
func (x *change) recordAnswer(uid, calendar string, a schedule.Answer) {
	if a.Ledger != nil {
		put(x.t, x.space().ledger(uid), ledgerRow{*a.Ledger, x.now.Unix(), calendar})
	}
	if a.Refusal != nil {
		x.explainRefusal(a.Refusal)
	}
}

// reviewBatchSize is how many bookings lose dates in one transaction.
const reviewBatchSize = 4

// reviewFunc is schedule.Calendar.Review or a variant.
type reviewFunc func(c *schedule.Calendar, r schedule.Room, bookings []schedule.Booking, limit int) map[int]schedule.Answer

// review resolves the conflicts between a room's bookings from a time on. A booking loses its
// dates in the same transaction that stores the messages to its organizer.
func (s *Store) review(ctx context.Context, p Person, from time.Time, resolve reviewFunc) error {
	if err := s.d.UpdateAddresses(ctx, p.Mailbox); err != nil {
		return err
	}
	for changed := reviewBatchSize; changed == reviewBatchSize; {
		err := s.update(ctx, p.Mailbox, func(t *rows.Tx) error {
			x := &change{Store: s, t: t, p: p, now: s.d.Now()}
			bookings, err := x.bookings(freebusy.Interval{Start: from, End: from.Add(2 * schedule.Checked)}, "")
			if err != nil {
				return err
			}
			answers := resolve(s.owned(p, from, ""), *p.Room, withoutPlaces(bookings), reviewBatchSize)
			changed = len(answers)
			for _, i := range slices.Sorted(maps.Keys(answers)) {
				o, a := bookings[i].object, answers[i]
				if err := x.received(place{Collection: bookings[i].collection, Name: o.Name}, o.UID, &o, a.Received, false); err != nil {
					return err
				}
				x.recordAnswer(o.UID, bookings[i].calendar, a)
				x.tell(a.Tell, o.UID)
			}
			return nil
		})
		if err != nil {
			return err
		}
		if changed > 0 {
			s.wake()
		}
	}
	return s.forgetLedgers(ctx, p.Mailbox)
}

// forgetLedgers deletes the ledgers of bookings that are long gone.
func (s *Store) forgetLedgers(ctx context.Context, m mesh.MailboxID) error {
	return s.update(ctx, m, func(t *rows.Tx) error {
		var expired []string
		err := scan(t, in(m).box+"q/", func(id string, row ledgerRow) bool {
			if s.d.TrustedNow().Sub(time.Unix(row.At, 0)) > keepSeen {
				expired = append(expired, id)
			}
			return true
		})
		deleted := 0
		for _, id := range expired {
			at, err := t.Get(in(m).box + "u/" + id)
			if err != nil {
				return err
			}
			if at == nil && deleted < maxBatchChanges {
				t.Delete(in(m).box + "q/" + id)
				deleted++
			}
		}
		return err
	})
}

// roomArrived has Run reindex a room soon. Its office may have been off for months.
func (s *Store) roomArrived(m mesh.MailboxID) {
	s.mu.Lock()
	s.arrivedRooms = append(s.arrivedRooms, m)
	s.mu.Unlock()
	select {
	case s.roomNews <- struct{}{}:
	default:
	}
}

// reindexArrivedRooms reindexes the rooms that roomArrived has noted. Those that fail remain noted, except after a panic.
func (s *Store) reindexArrivedRooms(ctx context.Context) (failure error) {
	s.mu.Lock()
	rooms := s.arrivedRooms
	s.arrivedRooms = nil
	s.mu.Unlock()
	for _, m := range rooms {
		p, ok := s.d.Person(m)
		if !ok {
			continue
		}
		err := panics.Catch(s.d.Log, "calendar reindexing", func() error { return s.reindex(ctx, m, p) })
		if err != nil && !errors.Is(err, panics.ErrRecovered) {
			failure = errors.Join(failure, err)
			s.mu.Lock()
			s.arrivedRooms = append(s.arrivedRooms, m)
			s.mu.Unlock()
		}
	}
	return failure
}
