package calendars

import (
	"context"
	"errors"

	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// Sender is the sender of a message. Address is the main address, and Is reports whether an address belongs to the
// same user.
type Sender struct {
	Address string
	Is      func(address string) bool
	// Proven returns the verified sender addresses of an external message, given its header. It may be nil.
	Proven func(header []byte) []string
	// MessageURL opens the message in its recipient's webmail.
	MessageURL string
	// IsCalendar is true if the Store of an office wrote the message, so that no user can have forged it.
	IsCalendar bool
	// IsGenerated is like IsCalendar, but is also true if the envelope does not identify the user, as with release 1.1 and
	// earlier. It must never depend on the message's header.
	IsGenerated bool
}

// Invite applies a scheduling message (RFC 5546) that came by mail to its recipient's calendars. known is true if the
// sender was authenticated. It reports whether the message is applied, now or earlier.
func (s *Store) Invite(ctx context.Context, m mesh.MailboxID, data *ical.Component, from Sender, known, quiet bool) (applied bool,
	err error) {
	return s.apply(ctx, m, data, func(x *change, who *schedule.Calendar, uid string, old *ical.Component) (schedule.Received, error) {
		if r, err := x.followTransfer(who, uid, old, data, from); r != nil {
			return *r, err
		}
		if x.p.Room != nil {
			return x.book(who, uid, old, data, from, known)
		}
		data.Del(calendarProperty)
		if old == nil {
			if ms, err := x.forwardReply(uid, data, from); err != nil || ms != nil {
				return schedule.Received{Applied: true, Tell: ms}, err
			}
		}
		is := from.Is
		if x.owner != nil && known && is(x.p.Address) { // the secretary's home has verified the sender
			is = func(string) bool { return true }
		}
		if old != nil && method(data) == "REPLY" { // it may revoke a reply that is still pending
			var err error
			if old, _, err = x.withAnswersOf(who, hash(uid), old, is); err != nil {
				return schedule.Received{}, err
			}
		}
		r := who.Receive(old, data, is, known, quiet)
		if old == nil && r.Object != nil {
			replies, err := who.Inherit(r.Object, x.findByUID)
			r.Tell = append(r.Tell, replies...)
			return r, err
		}
		return r, nil
	})
}

// decide returns the effect of a message on old, the object with its UID, which may be nil.
type decide func(x *change, who *schedule.Calendar, uid string, old *ical.Component) (schedule.Received, error)

// apply stores what d decides about a message in one transaction. It reports whether the message is applied, now or
// earlier.
func (s *Store) apply(ctx context.Context, m mesh.MailboxID, data *ical.Component, d decide) (applied bool, err error) {
	p, ok := s.d.Person(m)
	events := data.Events()
	if !ok || len(events) == 0 {
		return false, nil
	}
	uid := events[0].Value("UID")
	sends, answer := false, false
	err = s.update(ctx, m, func(t *rows.Tx) error {
		x := &change{Store: s, t: t, p: p, now: s.d.Now()}
		at, here, err := get[place](t, in(m).uid("u", uid))
		if err != nil {
			return err
		}
		if !here && method(data) != "REPLY" { // the meeting is in another calendar now
			t.Delete(in(m).uid("w", uid))
		}
		who, err := x.who(uid)
		if err != nil {
			return err
		}
		var before *Object
		if o, ok, err := get[Object](t, in(m).object(at.Collection, at.Name)); err != nil {
			return err
		} else if ok {
			before = &o
		}
		old, err := parse(before)
		if err != nil {
			return err
		}
		if err := x.applyPending(uid, old); err != nil {
			return err
		}
		r, err := d(x, who, uid, old)
		if err != nil {
			return err
		}
		if applied = r.Applied; !applied {
			return errNothing
		}
		if at.Collection == "" {
			at = place{Collection: DefaultCalendar, Name: arrivedAs(uid)}
			if events[0].Name == "VTODO" {
				at.Collection = DefaultTasks
			}
		}
		if r.Answer != "" {
			if err := x.keep(uid, &r, data); err != nil {
				return err
			}
		}
		answer = r.Answer != ""
		if err := x.received(at, uid, before, r, r.Answer != "" || who.OnlyAnswers(old, r.Object)); err != nil {
			return err
		}
		if r.Remove || r.Object == nil && old == nil {
			x.see(who, uid, old, data)
		}
		whole := events[0].Get("RECURRENCE-ID") == nil // the invitation is then shown as canceled
		if (r.Remove || r.Object == nil && old == nil && whole) && method(data) == "CANCEL" && p.Room == nil {
			put(t, in(m).uid("x", uid), who.Withdrawal(data))
		}
		if r.Inbox {
			if err := x.inbox(data); err != nil {
				return err
			}
		}
		x.tell(r.Tell, uid)
		sends = x.sends
		return nil
	})
	if errors.Is(err, errNothing) {
		return false, nil
	}
	if err == nil {
		if answer {
			s.answerCame(event{m, hash(uid)})
		} else {
			s.d.Changed(m)
		}
		if sends {
			s.wake()
		}
	}
	return applied, err
}

// arrivedAs returns the name for an object that arrived by mail.
func arrivedAs(uid string) string { return hash(uid) + ".ics" }

// errNothing ends a transaction that changes nothing.
var errNothing = errors.New("nothing to do")

// received stores the effect of a message on an object. answers is true if only responses have changed, so that the
// user's client may still write its copy (RFC 6638 section 3.2.10).
func (x *change) received(at place, uid string, before *Object, r schedule.Received, answers bool) error {
	if r.Object == nil && !r.Remove {
		return nil
	}
	c, err := x.collection(x.t, x.p.Mailbox, at.Collection)
	if err != nil {
		if c, err = x.collection(x.t, x.p.Mailbox, DefaultCalendar); err != nil {
			return err
		}
	}
	if r.Remove {
		if before == nil {
			return nil
		}
		return x.drop(&c, before)
	}
	if before == nil && c.Objects >= MaxObjects {
		return errNothing // it is delivered only as mail
	}
	o := &Object{Name: at.Name, UID: uid, Data: r.Object.Bytes(), ScheduleTag: c.Rev + 1}
	if len(o.Data) > ical.MaxSize { // it could not be read again
		return errNothing
	}
	if before != nil && answers {
		o.ScheduleTag = before.ScheduleTag
	}
	x.store(&c, before, o)
	x.index(&c, o, r.Object)
	return x.deleteIfPresent(x.space().uid("r", uid))
}

// maxInbox is how many scheduling messages the inbox holds. Clients read only the latest.
const maxInbox = 200

// inbox adds a message to the scheduling inbox (RFC 6638 section 4.1).
func (x *change) inbox(data *ical.Component) error {
	c, err := x.collection(x.t, x.p.Mailbox, InboxID)
	if err != nil {
		return err
	}
	var oldest *Object
	err = scan(x.t, x.space().object(InboxID, ""), func(_ string, o Object) bool {
		if oldest == nil || o.Rev < oldest.Rev {
			oldest = &o
		}
		return true
	})
	if err != nil {
		return err
	}
	if c.Objects >= maxInbox && oldest != nil {
		if err := x.drop(&c, oldest); err != nil {
			return err
		}
	}
	b := withoutContent(data).Bytes()
	x.store(&c, nil, &Object{Name: hash(string(b)) + ".ics", UID: data.Events()[0].Value("UID"), Data: b})
	return nil
}
