package calendars

import (
	"bytes"
	"errors"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/mesh"
)

// Busy returns when a user or room is busy within w. The data covers one month back and one year ahead.
func (s *Store) Busy(m mesh.MailboxID, w freebusy.Interval) ([]freebusy.Busy, error) {
	var all []freebusy.Busy
	var bad error
	err := s.d.Rows.Scan(in(m).box+"b/", func(_ string, b []byte) bool {
		l, err := freebusy.Unpack(b, w)
		all, bad = append(all, l...), err
		return err == nil
	})
	return freebusy.Merge(all), errors.Join(err, bad)
}

// Booked is like Busy for a room, but each title is the organizer's address, or "" for a meeting with any private date.
func (s *Store) Booked(room mesh.MailboxID, w freebusy.Interval) (all []freebusy.Busy, err error) {
	bookings, err := s.busyByUID(room, w)
	var bad error
	for uid, l := range bookings {
		by := ""
		at, _, err := get[place](s.d.Rows, in(room).box+"u/"+uid)
		o, ok, err2 := get[Object](s.d.Rows, in(room).object(at.Collection, at.Name))
		if bad = errors.Join(bad, err, err2); ok {
			if data, err := ical.Parse(o.Data); err == nil && len(data.Events()) > 0 && !data.HasPrivate() {
				by = ical.Address(data.Events()[0].Get("ORGANIZER"))
			}
		}
		for _, b := range l {
			b.Title = by
			all = append(all, b)
		}
	}
	return freebusy.Merge(all), errors.Join(err, bad)
}

// busyByUID returns the busy times within w of each object that has any, by the hash of its UID.
func (s *Store) busyByUID(m mesh.MailboxID, w freebusy.Interval) (map[string][]freebusy.Busy, error) {
	prefix, all := in(m).box+"b/", map[string][]freebusy.Busy{}
	var bad error
	err := s.d.Rows.Scan(prefix, func(k string, b []byte) bool {
		l, err := freebusy.Unpack(b, w)
		if len(l) > 0 {
			all[k[len(prefix):]] = l
		}
		bad = err
		return err == nil
	})
	return all, errors.Join(err, bad)
}

// busy stores an object's busy times if they have changed.
func (x *change) busy(c *Collection, o *Object, data *ical.Component) {
	key := x.space().uid("b", o.UID)
	var packed []byte
	me := x.p.Mine
	if x.owner != nil {
		me = x.owner
	}
	if !c.Free {
		// If the recurrence cannot be fully expanded, the rest of its busy time is unknown.
		busy, _ := data.Busy(x.now, x.timeZone(x.p, c), me)
		if len(busy) > 0 {
			packed = freebusy.Pack(freebusy.Merge(busy))
		}
	}
	switch old, err := x.t.Get(key); {
	case err == nil && bytes.Equal(old, packed):
	case packed == nil:
		x.t.Delete(key)
	default:
		x.t.Put(key, packed)
	}
}
