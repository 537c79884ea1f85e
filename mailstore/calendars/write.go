package calendars

import (
	"cmp"
	"context"
	"slices"
	"time"

	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// Write describes a change that a client makes to an object.
type Write struct {
	Mailbox    mesh.MailboxID
	Collection string
	Name       string
	Data       []byte // nil: it is deleted
	// UID is that of a contact; calendar data contains its own.
	UID string
	// Colleague is the user who writes into a calendar that was shared with them. It is zero for the owner and for the members
	// of a shared mailbox, who may also change private items.
	Colleague mesh.MailboxID
	// Sender is the authenticated colleague who acts for the owner. The resulting messages name both.
	Sender Member
	// Check is called with the stored object, or nil, before anything is changed. Its error aborts the write.
	Check func(*Object) error
	// Organizer is set if a colleague writes a meeting into another user's calendar as its organizer. Replies may then
	// arrive at that colleague's home.
	Organizer Member
	// OmitsAttachments is true for a client that drops an event's files although the user has not removed them.
	OmitsAttachments bool
	// SendsNoMail is true for a client that leaves all scheduling to the server. The participants are then notified even if
	// another client has stored SCHEDULE-AGENT=CLIENT.
	SendsNoMail bool
	// Quiet deletes an invitation without declining it (Schedule-Reply: F).
	Quiet bool
	// Rejoins is, for the deletion of a part of a split series, the UID of the part before it, to which the next write returns its dates.
	Rejoins string
	// Comment is sent with the resulting reply or cancellation, if any. For CommentOn, see schedule.Calendar.
	Comment, CommentOn string
}

// Written is the result of a Write.
type Written struct {
	Object  *Object // nil when it was deleted
	Created bool
	// Kept is true if the data was stored unchanged, so that the client need not fetch it again.
	Kept bool
}

// Write writes or deletes an object and notifies its participants. It returns an error of this package,
// schedule.ErrNotYours, or one that describes invalid data.
func (s *Store) Write(ctx context.Context, w Write) (out Written, err error) {
	if !isPathSegment(w.Name, maxObjectNameBytes) {
		return out, ErrPlace
	}
	if err := s.d.UpdateAddresses(ctx, w.Mailbox); err != nil {
		return out, err
	}
	p, ok := s.d.Person(w.Mailbox)
	if !ok {
		return out, ErrNoCollection
	}
	if w.Data == nil {
		if err := s.preferDuplicates(ctx, p, w.Collection, w.Name); err != nil {
			return out, err
		}
	}
	sends := false
	err = s.update(ctx, w.Mailbox, func(t *rows.Tx) error {
		x := &change{Store: s, t: t, p: p, now: s.d.Now(), comment: w.Comment, commentOn: w.CommentOn, sender: w.Sender}
		c, err := s.collection(t, w.Mailbox, w.Collection)
		if err != nil {
			return err
		}
		if c.Feed != nil {
			return ErrFeed
		}
		old, had, err := get[Object](t, in(w.Mailbox).object(w.Collection, w.Name))
		if err != nil {
			return err
		}
		var before *Object
		if had {
			before = &old
		}
		if err := x.protectPrivate(&c, before, w); err != nil { // first: a failed precondition would not give the reason
			return err
		}
		if w.Check != nil {
			if err := w.Check(before); err != nil {
				return err
			}
		}
		if w.Data == nil {
			if !had {
				return ErrNoObject
			}
			t.Removal()
			err = x.delete(&c, before, w)
		} else {
			out, err = x.write(&c, before, w)
		}
		sends = x.sends
		return err
	})
	if err == nil {
		s.d.Changed(w.Mailbox)
		if sends {
			s.wake()
		}
	}
	return out, err
}

func (s *Store) wake() {
	select {
	case s.poke <- struct{}{}:
	default:
	}
}

// change is one transaction on a user's calendars.
type change struct {
	*Store
	t     *rows.Tx
	p     Person // in whose name messages are sent
	now   time.Time
	sends bool
	// See Write.
	comment, commentOn string
	sender             Member
	// owner matches the addresses of the calendar's owner, if that is not p.
	owner func(address string) bool
	// formerOrganizers has the IDs of the users who handed the meeting over, and the statements of Transfers; who loads it.
	formerOrganizers []string
}

func (x *change) space() space { return in(x.p.Mailbox) }

// who returns the schedule.Calendar for a change to the object with a UID.
func (x *change) who(uid string) (*schedule.Calendar, error) {
	if err := x.actAsSecretary(uid); err != nil {
		return nil, err
	}
	v, _, err := get[seen](x.t, x.space().uid("s", uid))
	if err != nil {
		return nil, err
	}
	if x.formerOrganizers, _, err = get[[]string](x.t, x.space().uid("t", uid)); err != nil {
		return nil, err
	}
	c := x.owned(x.p, x.now, v.Version)
	c.Comment, c.CommentOn = x.comment, x.commentOn
	c.Withdrawn, _, err = get[string](x.t, x.space().uid("x", uid))
	return c, err
}

// owned returns a user's schedule.Calendar.
func (s *Store) owned(p Person, now time.Time, seen string) *schedule.Calendar {
	return &schedule.Calendar{Address: p.Address, Name: p.Name, Mine: p.Mine, Ours: s.d.Ours, Main: s.d.Main,
		Room: s.d.Room, IsResource: s.d.IsResource, Zone: p.Zone, Now: now, Seen: seen}
}

// see records the highest version of an object that is no longer stored.
func (x *change) see(c *schedule.Calendar, uid string, os ...*ical.Component) {
	v := c.Seen
	for _, o := range os {
		v = max(v, schedule.Version(o))
	}
	if v != c.Seen {
		put(x.t, x.space().uid("s", uid), seen{Version: v, At: x.now.Unix()})
	}
}

func parse(o *Object) (*ical.Component, error) {
	if o == nil {
		return nil, nil
	}
	return ical.Parse(o.Data)
}

func (x *change) write(c *Collection, before *Object, w Write) (out Written, err error) {
	if before == nil && c.Objects >= MaxObjects {
		return out, ErrTooMany
	}
	o := &Object{Name: w.Name, UID: w.UID, Data: ical.Clean(w.Data)}
	asItCame := len(o.Data) == len(w.Data)
	if c.Kind == Contacts {
		if err := x.checkUIDIsFree(c, o.UID, w.Name); err != nil {
			return out, err
		}
		x.store(c, before, o)
		return Written{o, before == nil, asItCame}, nil
	}
	if c.Kind != Calendar {
		return out, ErrPlace
	}
	data, err := ical.Parse(o.Data)
	if err != nil {
		return out, err
	}
	uid, kind, err := data.Object()
	if err != nil {
		return out, err
	}
	if len(c.Components) > 0 && !slices.Contains(c.Components, kind) {
		return out, ErrPlace
	}
	o.UID = uid
	at, elsewhere, err := get[place](x.t, x.space().uid("u", uid))
	if err != nil {
		return out, err
	}
	other := elsewhere && at.Collection == c.ID && at.Name != w.Name
	conflict := &ConflictError{at.Collection, at.Name}
	if other && (before != nil || at.Name != arrivedAs(uid)) {
		return out, conflict
	}
	old, err := parse(before)
	if err != nil {
		return out, err
	}
	if before != nil && before.UID != uid {
		return out, ErrPlace
	}
	var was Object
	if elsewhere && before == nil { // moved from another calendar: written there, deleted here
		if was, _, err = get[Object](x.t, x.space().object(at.Collection, at.Name)); err != nil {
			return out, err
		}
		if old, err = parse(&was); err != nil {
			return out, err
		}
	}
	first := data.Bytes()
	data.AdoptBusyStatus(old)
	if err := cmp.Or(x.applyPending(uid, old, data), x.deleteIfPresent(x.space().uid("r", uid))); err != nil {
		return out, err
	}
	if err := x.recordOrganizer(w.Organizer, uid, old, data); err != nil {
		return out, err
	}
	who, err := x.who(uid)
	if err != nil {
		return out, err
	}
	// A mail client may show an invitation before it has synchronized the calendar. It then writes the
	// event under a name of its own, which replaces the one that came by mail.
	if other && (x.p.Room != nil || who.IsOrganizer(data)) {
		return out, conflict
	}
	if w.OmitsAttachments {
		who.KeepAttachments(old, data)
	}
	data.PackFiles(old)
	if err := x.takeOverScheduling(w, who, uid, old, data); err != nil {
		return out, err
	}
	var tell []schedule.Message
	var hasResponded bool
	actingUser := who.ActingUser(old)
	switch {
	case x.p.Room != nil:
		// An event that is written into a room's own calendar blocks that time.
	case who.IsOrganizer(data):
		x.expand(data)
		if old == nil {
			old = x.carriedOn(uid)
			who.Renamed = old != nil
		} else {
			who.Rejoined = x.carriedOn(uid)
		}
		if len(invitees(data)) > 0 || old != nil && len(invitees(old)) > 0 {
			if old != nil && !who.Renamed {
				if old, _, err = x.withAnswers(who, hash(uid), old); err != nil {
					return out, err
				}
			}
			tell = who.Organize(old, data)
			if next := schedule.ContinuationUID(old, data); next != "" && !who.Renamed {
				x.carryOn(next, who.Rest(old, data, next))
			}
		}
	default:
		if tell, hasResponded, err = x.attend(who, old, data); err != nil {
			return out, err
		}
		// A client that moves an event to another calendar does not reply in the same write.
		other = other || elsewhere && before == nil && at.Name == arrivedAs(uid) && hasResponded
	}
	if len(tell) > 0 || hasResponded { // a change that nobody is notified of, such as an alarm, is not made in the owner's name
		actingUser = x.sentBy()
	}
	who.SetActingUser(data, actingUser)
	data.PackFiles(old) // scheduling may have added or changed overrides
	if changed := data.Bytes(); string(changed) == string(first) {
		out.Kept = asItCame
	} else {
		o.Data = changed
	}
	if len(o.Data) > ical.MaxSize {
		return out, ErrTooLarge
	}
	o.ScheduleTag = c.Rev + 1
	x.store(c, before, o)
	if other {
		from := *c
		if at.Collection != c.ID {
			if from, err = x.collection(x.t, x.p.Mailbox, at.Collection); err != nil {
				return out, err
			}
		}
		if err := x.drop(&from, &was); err != nil {
			return out, err
		}
	}
	x.index(c, o, data)
	x.tell(tell, uid)
	out.Object, out.Created = o, before == nil
	return out, nil
}

// expand replaces each invited group by its members, so that each of them can respond.
func (x *change) expand(o *ical.Component) {
	for _, e := range o.Events() {
		there := map[string]bool{}
		for _, a := range e.All("ATTENDEE") {
			there[x.d.Main(ical.Address(a))] = true
		}
		var props []*ical.Property
		for _, p := range e.Props {
			var members []Member
			if p.Name == "ATTENDEE" {
				members = x.d.Members(ical.Address(p))
			}
			if members == nil {
				props = append(props, p)
			}
			for _, m := range members {
				if !there[m.Address] && !x.p.Mine(m.Address) {
					there[m.Address] = true
					one := &ical.Property{Name: p.Name, Value: "mailto:" + m.Address}
					one.SetParam("CN", m.Name)
					one.SetParam("ROLE", p.Param("ROLE"))
					one.SetParam("MEMBER", "mailto:"+ical.Address(p)) // RFC 5545 section 3.2.11
					props = append(props, one)
				}
			}
		}
		e.Props = props
	}
}

func invitees(o *ical.Component) (all []*ical.Property) {
	for _, e := range o.Events() {
		all = append(all, e.All("ATTENDEE")...)
	}
	return all
}

// checkUIDIsFree refuses a second contact with the same UID.
func (x *change) checkUIDIsFree(c *Collection, uid, name string) error {
	var at string
	err := scan(x.t, x.space().object(c.ID, ""), func(_ string, o Object) bool {
		if o.UID == uid && o.Name != name {
			at = o.Name
		}
		return at == ""
	})
	if err == nil && at != "" && uid != "" {
		return &ConflictError{c.ID, at}
	}
	return err
}

// store writes an object as the next change of its collection.
func (x *change) store(c *Collection, before, o *Object) {
	c.Rev++
	if before == nil {
		c.Objects++
	}
	o.Rev, o.Changed = c.Rev, x.now.UTC().Truncate(time.Second)
	put(x.t, x.space().object(c.ID, o.Name), o)
	x.t.Delete(x.space().gone(c.ID, o.Name))
	put(x.t, x.space().collection(c.ID), c)
}

// index records where an object is stored, and its busy times.
func (x *change) index(c *Collection, o *Object, data *ical.Component) {
	put(x.t, x.space().uid("u", o.UID), place{Collection: c.ID, Name: o.Name})
	x.busy(c, o, data)
}

func (x *change) drop(c *Collection, o *Object) error {
	c.Rev++
	c.Objects = max(0, c.Objects-1)
	x.t.Delete(x.space().object(c.ID, o.Name))
	put(x.t, x.space().gone(c.ID, o.Name), c.Rev)
	put(x.t, x.space().collection(c.ID), c)
	if c.Kind != Calendar {
		return nil
	}
	at, ok, err := get[place](x.t, x.space().uid("u", o.UID))
	if ok && at.Collection == c.ID && at.Name == o.Name {
		x.t.Delete(x.space().uid("u", o.UID))
		x.t.Delete(x.space().uid("b", o.UID))
		return x.deleteIfPresent(x.space().proposals(o.UID))
	}
	return err
}

func (x *change) delete(c *Collection, o *Object, w Write) error {
	if c.Kind != Calendar {
		return cmp.Or(x.keepDeleted(c, o), x.drop(c, o))
	}
	at, _, err := get[place](x.t, x.space().uid("u", o.UID))
	if err != nil {
		return err
	}
	moved := at.Collection != c.ID || at.Name != o.Name
	if err := x.drop(c, o); err != nil || moved {
		return err // it still exists in another calendar
	}
	if err := x.keepDeleted(c, o); err != nil {
		return err
	}
	old, err := parse(o)
	if err != nil {
		return err
	}
	who, err := x.who(o.UID)
	if err != nil {
		return err
	}
	if err := x.takeOverScheduling(w, who, o.UID, old, nil); err != nil {
		return err
	}
	var tell []schedule.Message
	switch {
	case x.p.Room != nil:
	case who.IsOrganizer(old) && w.Rejoins != "":
		if tell, err = x.rejoin(who, old, w.Rejoins); err != nil {
			return err
		}
	case who.IsOrganizer(old):
		tell = who.Organize(old, nil)
	case !w.Quiet:
		if tell, err = who.Attend(old, nil); err != nil {
			return err
		}
	}
	os := []*ical.Component{old}
	for _, m := range tell {
		os = append(os, m.Data)
	}
	x.see(who, o.UID, os...)
	x.tell(tell, o.UID)
	return nil
}
