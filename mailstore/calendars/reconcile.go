package calendars

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// Comparison is one attempt to bring a room's bookings in line with the organizers' calendars.
type Comparison struct {
	// Room is the room's ID, and Bookings are its future bookings by UID.
	Room     string
	Bookings map[string]HeldBooking
	// IsUnconfirmed is set if the room may have lost changes. It reports whether a user's office has yet to confirm the
	// user's bookings.
	IsUnconfirmed func(user string) bool

	store   *Store
	p       Person
	ledgers map[string]string // the rows when the comparison began, by key
	// missed is the earliest start of a meeting that is past only by this office's clock, or zero.
	missed time.Time
}

// Report is an office's response to a BookingQuery.
type Report struct {
	Differences []Difference `json:"differences,omitempty"`
	// IsPartial is true if the office must be asked again.
	IsPartial bool `json:"partial,omitempty"`
}

// Source is an office that has sent a Report.
type Source struct {
	Report
	// Hosts reports whether the office is a user's home. Differences about other users are ignored.
	Hosts func(user string) bool
	// IsTrusted is false for another office that is branch-only. It cannot name an organizer whom it does not host, and the age
	// of its bookings is not believed, so they take no time from others.
	IsTrusted bool
}

// BeginComparison reads the bookings of a room at this office. from is BookingQuery.From.
func (s *Store) BeginComparison(ctx context.Context, room mesh.MailboxID, from time.Time) (*Comparison, error) {
	if err := s.d.UpdateAddresses(ctx, room); err != nil {
		return nil, err
	}
	p, ok := s.d.Person(room)
	if !ok || p.Room == nil {
		return nil, ErrNoCollection
	}
	c := &Comparison{Room: s.d.Users.ID(p.Address), Bookings: map[string]HeldBooking{}, store: s, p: p, ledgers: map[string]string{}}
	return c, s.update(ctx, room, func(t *rows.Tx) error {
		x, who := &change{Store: s, t: t, p: p, now: s.d.Now()}, s.owned(p, s.d.Now(), "")
		bookings, err := x.bookings(freebusy.Interval{Start: x.now, End: x.now.AddDate(100, 0, 0)}, "")
		for _, b := range bookings {
			if who.IsBlock(b.Object) || who.IsOver(b.Object) {
				continue
			}
			held := HeldBooking{User: cmp.Or(b.calendar, s.d.Users.ID(ical.Address(b.Object.Events()[0].Get("ORGANIZER"))))}
			if b.calendar != "" {
				held.Digest = who.BookingDigest(b.Object, p.Address, from)
			}
			c.Bookings[b.object.UID] = held
		}
		return errors.Join(err, t.Scan(in(room).box+"q/", func(key string, row []byte) bool { c.ledgers[key] = string(row); return true }))
	})
}

// errPostponed ends the transaction for a difference that cannot be settled yet.
var errPostponed = errors.New("postponed")

// Apply settles the sources' differences about the room, and returns the sources that must be asked again. Organizers are
// notified by mail, as after an invitation.
func (c *Comparison) Apply(ctx context.Context, sources []*Source) (unsettled []*Source, err error) {
	type item struct {
		Difference
		source *Source
	}
	var open []item
	for _, source := range sources {
		for _, d := range source.Differences {
			if d.Room == c.Room && source.Hosts(d.User) {
				open = append(open, item{d, source})
			}
		}
	}
	hasChanged := false
	defer c.store.wake()
	// One booking may need the time that another leaves, so the room declines nothing while other changes succeed.
	for mayDecline := false; len(open) > 0; {
		var left []item
		for _, i := range open {
			err := c.store.changeQuietly(ctx, c.p, func(x *change) error { return c.settle(x, i.Difference, i.source, mayDecline) })
			if errors.Is(err, errPostponed) {
				left = append(left, i)
			} else if err != nil && !errors.Is(err, errNothing) {
				return nil, err
			}
			hasChanged = hasChanged || err == nil
		}
		isLast := mayDecline
		if open, mayDecline = left, len(left) == len(open); isLast {
			break
		}
	}
	for _, i := range open {
		unsettled = append(unsettled, i.source)
	}
	history, _, err := c.store.PendingComparison(c.p.Mailbox, 1)
	if err == nil && (hasChanged || history.Requests > 0) { // a restore may have added bookings that overlap
		err = c.store.review(ctx, c.p, c.store.d.Now(), (*schedule.Calendar).ReviewByAge)
		if err == nil && !c.missed.IsZero() {
			err = c.store.review(ctx, c.p, c.missed, (*schedule.Calendar).ReviewByAge)
		}
		c.store.d.Changed(c.p.Mailbox)
	}
	return unsettled, err
}

// settle applies one difference. It returns errNothing for one that is invalid.
func (c *Comparison) settle(x *change, d Difference, source *Source, mayDecline bool) error {
	key := x.space().ledger(d.UID)
	row, err := x.t.Get(key)
	if err != nil {
		return err
	}
	if string(row) != c.ledgers[key] { // a message has arrived since, which may be newer than the report
		return errPostponed
	}
	at, stored, old, err := existing(x.t, x.p.Mailbox, d.UID)
	if err != nil {
		return err
	}
	if len(d.Invitation) == 0 {
		// A meeting that no calendar is known to have had may have been sent from a mail client.
		if held := c.Bookings[d.UID]; stored == nil || held.User != d.User || d.IsUnknown && held.Digest == "" {
			return errNothing
		}
		if !d.IsDeleted {
			x.explainRelease(old)
		}
		if ledger := decodeOrZero[ledgerRow](row).Ledger; d.Replied != "" && d.Replied < ledger.Replied {
			if err := x.revoke(d, old, ledger); err != nil {
				return err
			}
		}
		return x.received(at, d.UID, stored, schedule.Received{Remove: true}, false)
	}
	a, err := c.decide(x, schedule.Booking{Object: old, Ledger: decodeOrZero[ledgerRow](row).Ledger}, d, source)
	switch {
	case err != nil:
		return err
	case a.Ledger == nil:
		return errNothing
	case a.Refusal != nil && !mayDecline:
		return errPostponed
	case stored == nil:
		at = place{Collection: DefaultCalendar, Name: arrivedAs(d.UID)}
	}
	x.recordAnswer(d.UID, d.User, a)
	x.tell(a.Tell, d.UID)
	return x.received(at, d.UID, stored, a.Received, false)
}

// revoke declines a booking that is being released, because its acceptance may still be on its way to the organizer.
func (x *change) revoke(d Difference, booking *ical.Component, ledger schedule.Ledger) error {
	replies, err := x.owned(x.p, x.now, "").Attend(booking, nil)
	for _, m := range replies {
		for _, e := range m.Data.Events() {
			ledger.Replied = max(ledger.Replied, e.Value("DTSTAMP"))
		}
	}
	x.recordAnswer(d.UID, d.User, schedule.Answer{Ledger: &ledger})
	x.tell(replies, d.UID)
	return err
}

// decide has the room answer the invitation of a difference.
func (c *Comparison) decide(x *change, b schedule.Booking, d Difference, source *Source) (a schedule.Answer, err error) {
	invitation, err := ical.Parse(d.Invitation)
	if err != nil || len(invitation.Events()) == 0 || invitation.Events()[0].Value("UID") != d.UID {
		return a, errNothing
	}
	x.localize(invitation)
	address := x.d.Main(ical.Address(invitation.Events()[0].Get("ORGANIZER")))
	organizer := x.d.Users.ID(address)
	if organizer == "" || !source.IsTrusted && !source.Hosts(organizer) {
		return a, errNothing
	}
	who := x.owned(x.p, x.now, "")
	from := Sender{Address: address, Is: func(other string) bool { return x.d.Users.ID(other) == organizer }, IsCalendar: true}
	if _, err := x.followTransfer(who, d.UID, b.Object, invitation, from); err != nil {
		return a, err
	}
	if start, ok := who.MissedStart(invitation); ok && source.IsTrusted && (c.missed.IsZero() || start.Before(c.missed)) {
		c.missed = start
	}
	since := ""
	if _, err := time.Parse("20060102T150405Z", d.Replied); err == nil {
		if c.IsUnconfirmed != nil && source.IsTrusted && who.HasForgotten(b, schedule.Claim{Replied: d.Replied, IsAccepted: d.IsAccepted}) {
			since = d.Replied
		}
		b.Ledger.Replied = max(b.Ledger.Replied, d.Replied) // the organizer ignores a reply that is not later
	}
	request := schedule.Request{Message: invitation, From: from.Is, IsKnown: true, IsForbidden: x.p.MayBook != nil && !x.p.MayBook(address)}
	rebook := func(isIgnored func(roomBooking) bool) schedule.Answer {
		return who.Rebook(*x.p.Room, b, request, since, func(period freebusy.Interval) []schedule.Booking {
			others, failure := x.bookings(period, d.UID)
			err = cmp.Or(err, failure)
			return withoutPlaces(slices.DeleteFunc(others, isIgnored))
		})
	}
	a = rebook(func(roomBooking) bool { return false })
	// The room once accepted this meeting, so an older booking in its way was probably canceled. Its office will tell.
	if a.Refusal != nil && since != "" && rebook(func(other roomBooking) bool {
		held, ok := c.Bookings[other.object.UID]
		return ok && c.IsUnconfirmed(held.User)
	}).Refusal == nil {
		return a, cmp.Or(err, errPostponed)
	}
	return a, err
}

// explainRelease mails the organizer that a booking was released.
func (x *change) explainRelease(booking *ical.Component) {
	e := booking.Events()[0]
	organizer := x.d.Main(ical.Address(e.Get("ORGANIZER")))
	if x.d.Users.IsDeleted(organizer) {
		return
	}
	in := x.d.Words(organizer)
	key := "released " + e.Value("UID") + " " + schedule.Version(booking)
	x.mail(organizer, e.Value("UID"), key, text(in.T("%s is no longer booked: %s", x.p.Name, title(in, e)),
		in.T("%s was released because your calendar no longer has this booking. "+
			"This can happen after a calendar is deleted, or an office is restored or fails over. "+
			"If you still need it, book it again.", x.p.Name)+"\r\n\r\n"+x.describe(booking, e, in)))
}
