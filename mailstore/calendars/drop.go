package calendars

import (
	"context"
	"errors"
	"slices"

	"posthouse/freebusy/ical"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// maxBatchChanges is how many objects one transaction removes. A log record has room for that many names.
const maxBatchChanges = 5000

// Drop removes a collection and its objects. The owner's upcoming meetings in it are canceled, which notifies their guests
// and frees their rooms; a comparison releases any other booking. Other organizers' invitations are not declined.
// A large collection takes several transactions, so part of it may remain after an error.
func (s *Store) Drop(ctx context.Context, m mesh.MailboxID, id string) error {
	if id == DefaultCalendar || id == InboxID {
		return ErrDefault
	}
	defer s.d.Changed(m)
	defer s.d.ComparisonDue()
	if err := s.cancelMeetings(ctx, m, id); err != nil {
		return err
	}
	for left := true; left; {
		if err := s.update(ctx, m, func(t *rows.Tx) (err error) {
			t.Removal()
			left, err = s.dropSome(t, m, id)
			return err
		}); err != nil {
			return err
		}
	}
	return nil
}

// cancelMeetings deletes the upcoming meetings that were organized from a calendar. Each has its own transaction,
// because their cancellations may be large.
func (s *Store) cancelMeetings(ctx context.Context, m mesh.MailboxID, id string) error {
	c, err := s.Collection(m, id)
	if err != nil || c.Kind != Calendar || c.Feed != nil {
		return err
	}
	p, ok := s.d.Person(m)
	if !ok || p.Room != nil {
		return nil
	}
	if err := s.d.UpdateAddresses(ctx, m); err != nil {
		return err
	}
	if err := s.preferDuplicates(ctx, p, id, ""); err != nil {
		return err
	}
	var names []string
	err = s.Objects(m, id, func(o *Object) bool {
		if len(ical.ParticipantAddresses(o.Data)) > 1 {
			names = append(names, o.Name)
		}
		return true
	})
	if err != nil {
		return err
	}
	defer s.wake()
	for _, name := range names {
		err := s.update(ctx, m, func(t *rows.Tx) error {
			x := &change{Store: s, t: t, p: p, now: s.d.Now()}
			return x.cancelIfUpcoming(id, name)
		})
		if err != nil && !errors.Is(err, errNothing) {
			return err
		}
	}
	return nil
}

// cancelIfUpcoming deletes an object if it is the organizer's copy of an upcoming meeting, and otherwise returns errNothing.
func (x *change) cancelIfUpcoming(collection, name string) error {
	c, err := x.collection(x.t, x.p.Mailbox, collection)
	if err != nil {
		return err
	}
	o, _, err := get[Object](x.t, x.space().object(collection, name))
	if err != nil {
		return err
	}
	data, err := parse(&o)
	if err != nil { // deleted meanwhile, or unreadable
		return errNothing
	}
	probe := *x // who changes the acting user of a secretary's meeting, and delete calls it again
	who, err := probe.who(o.UID)
	if err != nil {
		return err
	}
	if !who.IsOrganizer(data) || who.IsOver(data) {
		return errNothing
	}
	x.t.Removal()
	return x.delete(&c, &o, Write{Quiet: true, SendsNoMail: true})
}

// dropSome removes a batch of a collection's objects, and the collection once it is empty.
func (s *Store) dropSome(t *rows.Tx, m mesh.MailboxID, id string) (left bool, err error) {
	c, err := s.collection(t, m, id)
	if err != nil {
		return false, err
	}
	c.Rev++
	n, namesRoom := 0, false
	err = scan(t, in(m).object(id, ""), func(name string, o Object) bool {
		if n++; n > maxBatchChanges {
			left = true
			return false
		}
		t.Delete(in(m).object(id, name))
		at, _, _ := get[place](t, in(m).uid("u", o.UID))
		isMoved := at.Collection != "" && at.Collection != id // a client has written it to another calendar
		if c.Kind == Calendar && c.Feed == nil && !isMoved {
			t.Delete(in(m).uid("u", o.UID))
			t.Delete(in(m).uid("b", o.UID))
			t.Delete(in(m).uid("w", o.UID))
			t.Delete(in(m).uid("r", o.UID))
			t.Delete(in(m).uid("t", o.UID))
			t.Delete(in(m).proposals(o.UID))
			namesRoom = namesRoom || slices.ContainsFunc(ical.ParticipantAddresses(o.Data), s.d.IsResource)
		}
		put(t, in(m).gone(id, name), c.Rev)
		return true
	})
	if err == nil && namesRoom {
		err = changeHistoryIn(t, m, func(h *History) { h.Requests++ })
	}
	if err != nil {
		return false, err
	}
	if left {
		c.Objects = max(0, c.Objects-maxBatchChanges)
		put(t, in(m).collection(id), c)
		if c.Feed != nil { // if the removal stops here, the whole feed is fetched again
			c.Feed.ETag, c.Feed.Modified = "", ""
			put(t, in(m).feed(id), c.Feed)
		}
		return true, nil
	}
	t.Delete(in(m).collection(id))
	t.Delete(in(m).shared(id))
	if c.Feed != nil {
		t.Delete(in(m).feed(id))
		t.Delete(in(m).feedTimes(id))
	}
	if err := scan(t, in(m).link(""), func(key string, l Link) bool {
		if l.Calendar == id {
			t.Delete(in(m).link(key))
		}
		return true
	}); err != nil {
		return false, err
	}
	if slices.ContainsFunc(s.defaults(m), func(x Collection) bool { return x.ID == id }) {
		put(t, in(m).collection(id), Collection{})
	}
	return false, nil
}

// Remove removes all calendars and address books of a mailbox.
func (s *Store) Remove(ctx context.Context, m mesh.MailboxID) error {
	var keys []string
	if err := s.d.Rows.Scan(in(m).box, func(k string, _ []byte) bool { keys = append(keys, k); return true }); err != nil {
		return err
	}
	for some := range slices.Chunk(keys, maxBatchChanges) {
		if err := s.update(ctx, m, func(t *rows.Tx) error {
			for _, k := range some {
				t.Delete(k)
			}
			return nil
		}); err != nil {
			return err
		}
	}
	return nil
}
