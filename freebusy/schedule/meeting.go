package schedule

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
)

// Meeting is the summary shown above a message about a meeting. It reflects the user's calendar if that has the
// meeting, and otherwise the message.
type Meeting struct {
	// Method is that of the message: REQUEST, CANCEL, REPLY or PUBLISH (RFC 5546 section 1.4).
	Method       string
	Title, Place string
	// Interval is the time of the event, or of the next occurrence of a series. Whole days are in the owner's zone.
	freebusy.Interval
	AllDay bool
	// Zones are those in which the message may state the time: the company's, and the event's unless that is UTC.
	Zones []*time.Location
	Rule  string // of a series (RFC 5545 section 3.3.10), or ""
	// Last is the last date of a series that ends, or zero.
	Last      time.Time
	Organiser Guest
	Guests    []Guest // the other attendees
	Sender    Guest   // the respondent, in a REPLY
	// SentBy is the address of the user who sent the message for the organizer, or in a REPLY for Sender. It may be "".
	SentBy string
	// AnsweredBy is the address of the user who has responded for the owner, or "".
	AnsweredBy string
	IsOptional bool // the owner's participation is optional
	// Answer is the owner's PARTSTAT, or "" if the owner is not invited.
	Answer    string
	Kept      bool // the owner's calendar has it
	Cancelled bool
	Changed   bool // the calendar has another time than the message
	Open      bool // the owner can respond
	// Update is true if the message announces a change. Was has the previous Interval if that differs.
	Update bool
	Was    *Meeting
	// IsUnapplied is set if the calendar has an older version than the message, whose sender could
	// not be verified.
	IsUnapplied bool
	// CanRemove is set if the message cancels an event that the calendar still has.
	CanRemove bool
	// CanAdd and HasCopy concern an event to which the owner is not invited by name; see
	// PersonalCopies. They are set by the store, as is OtherEvents, the number of further events
	// that would be added with this one.
	CanAdd, HasCopy bool
	OtherEvents     int
	// CanDelete, also set by the store, is true if the user can take the event out of the calendar without notifying anybody.
	CanDelete bool
	// Event is the component that Title and Place come from. It must not be changed.
	Event *ical.Component
}

// Guest is an attendee or a room.
type Guest struct {
	Name, Address string
	Answer        string // a PARTSTAT
	Comment       string // sent with the reply, or ""
	Room          bool
	IsOptional    bool
	// Except has the upcoming dates of a series that a room which has accepted it is not booked for.
	Except []time.Time
}

// Meeting summarizes the calendar part m of a message. old is the owner's object with that UID, or nil. It returns
// nil unless m is an invitation, a cancellation, a reply or a published event, which includes a file without a
// METHOD.
func (c *Calendar) Meeting(old, m *ical.Component) *Meeting {
	m = c.aligned(old, m)
	x := &Meeting{Method: methodOf(m)}
	said := c.dates(m)
	if len(said) == 0 || len(m.Events()) > 500 || m.Events()[0].Name != "VEVENT" ||
		!slices.Contains([]string{"REQUEST", "CANCEL", "REPLY", "PUBLISH"}, x.Method) {
		return nil
	}
	date := said.keys()[0] // the series, if the message has it
	e, in := said[date], m
	before, days, update := c.earlierTime(m, e)
	if x.Update = update && x.Method == "REQUEST"; x.Update {
		if now, allDay := c.Next(m, e); allDay != days || !now.Start.Equal(before.Start) || !now.End.Equal(before.End) {
			x.Was = &Meeting{Interval: before, AllDay: days}
		}
	}
	x.SentBy = SentBy(e.Get("ORGANIZER"))
	if x.Method == "REPLY" {
		x.SentBy = SentBy(e.Get("ATTENDEE"))
		if all := e.All("ATTENDEE"); len(all) > 0 {
			x.Sender = c.guest(all[0])
			x.Sender.Comment = CommentOf(e)
		}
	}
	organizer := ical.Address(e.Get("ORGANIZER"))
	if old != nil && !c.isSameUser(ical.Address(old.Events()[0].Get("ORGANIZER")), organizer) && (x.Method != "REPLY" || !c.IsOrganizer(old)) {
		old = nil // the UID belongs to another organizer
	}
	if x.Kept = old != nil; x.Kept {
		was := c.dates(old)
		own := c.on(old, was, m, e, date)
		switch {
		case own == nil:
			x.Cancelled = date != "" && was[""] != nil
		case x.Method == "REPLY" || c.Ours(organizer) || !newer(e, own): // otherwise the sender could not be verified
			x.Changed = x.Method == "REQUEST" && !c.sameDates(old, own, m, e)
			e, in = own, old
		default:
			x.IsUnapplied = true
			x.CanRemove = x.Method == "CANCEL" && isUsable(m) && !strings.EqualFold(own.Value("STATUS"), "CANCELLED")
		}
	}
	x.Event, x.Title, x.Place, x.Rule = e, e.Text("SUMMARY"), c.Place(e), ruleOf(e)
	x.Interval, x.AllDay = c.Next(in, e)
	x.Zones = []*time.Location{c.Zone}
	if start, ok := in.Stamp(e.Get("DTSTART"), c.Zone); ok && start.Zone.String() != "UTC" {
		x.Zones = append(x.Zones, start.Zone)
	}
	if last, ok := c.Last(in, e); ok {
		x.Last = last.Time
	}
	x.Cancelled = x.Cancelled || strings.EqualFold(e.Value("STATUS"), "CANCELLED") ||
		in == m && (x.Method == "CANCEL" || Version(m) <= c.Withdrawn)
	if p := e.Get("ORGANIZER"); p != nil {
		x.Organiser = c.guest(p)
	}
	for _, a := range e.All("ATTENDEE") {
		switch {
		case c.Mine(ical.Address(a)):
			x.Answer, x.IsOptional = partstat(a), IsOptional(a)
			if in == old && x.Answer != "NEEDS-ACTION" {
				x.AnsweredBy = SentBy(a)
			}
		case ical.Address(a) != organizer:
			x.Guests = append(x.Guests, c.guest(a))
		}
	}
	if date == "" && len(in.Events()) > 1 {
		c.addUnbookedDates(in, x.Guests)
	}
	past := c.isPast(in)
	if date != "" {
		past = !x.End.After(c.Now)
	}
	x.Open = x.Method == "REQUEST" && x.Answer != "" && !x.Cancelled && !past && !c.Mine(organizer)
	return x
}

// addUnbookedDates sets Except for the company's rooms and equipment among the guests of the series o.
func (c *Calendar) addUnbookedDates(o *ical.Component, guests []Guest) {
	upcoming := sync.OnceValue(func() []ical.Occurrence {
		all, _ := o.Occurrences(c.Now, c.Now.Add(Checked), c.Zone)
		return all
	})
	for i, g := range guests {
		if !c.isBookable(g.Address) || g.Answer != "ACCEPTED" {
			continue
		}
		for _, x := range upcoming() {
			if a := c.attendee(x.Event, g.Address); !isCanceled(x.Event) && (a == nil || partstat(a) == "DECLINED") {
				guests[i].Except = append(guests[i].Except, x.Start)
			}
		}
	}
}

// on returns the component of o for the date of the event e of m, or nil if o has no such occurrence.
func (c *Calendar) on(o *ical.Component, all dates, m, e *ical.Component, date string) *ical.Component {
	if all[date] != nil || date == "" || all[""] == nil || !c.hasOccurrence(o, date) {
		return all[date]
	}
	s, _ := m.RecurrenceID(e, c.Zone)
	return o.Single(all[""], s)
}

func (c *Calendar) guest(p *ical.Property) Guest {
	g := Guest{Name: p.Param("CN"), Address: ical.Address(p), Answer: partstat(p), Comment: CommentBy(p), IsOptional: IsOptional(p)}
	g.Name, g.Room = cmp.Or(c.room(g.Address), g.Name), c.isBookable(g.Address) || !ical.Person(p)
	return g
}

// Admit applies an invitation to which the owner responds manually, and which the calendar lacks because its sender
// could not be verified or the event was deleted. A colleague's changes are already applied.
func (c *Calendar) Admit(old, m *ical.Component) Received {
	now := *c
	now.Seen = ""
	anybody := func(string) bool { return true }
	switch events := m.Events(); {
	case len(events) == 0 || !strings.EqualFold(strings.TrimSpace(m.Value("METHOD")), "REQUEST"):
		return Received{}
	case !c.Ours(ical.Address(events[0].Get("ORGANIZER"))):
		return now.ReceiveOutside(old, m, anybody)
	case old == nil:
		return now.Receive(nil, m, anybody, true, true)
	}
	return Received{}
}

// OneDate returns the RECURRENCE-ID, as written in o, of the single date that the message m is about. It returns ""
// for a whole series and for an event that does not recur.
func (c *Calendar) OneDate(o, m *ical.Component) string {
	asked := c.dates(c.aligned(o, m)).keys()
	if len(asked) != 1 || asked[0] == "" || c.dates(o)[asked[0]] == nil {
		return ""
	}
	return c.dates(o)[asked[0]].Value("RECURRENCE-ID")
}

// WithResponse returns the owner's copy old with a response (a PARTSTAT) to the invitation m, or nil if there is nothing to
// respond to. Dates with a response of their own keep it.
func (c *Calendar) WithResponse(old, m *ical.Component, answer string) *ical.Component {
	if old == nil || c.IsOrganizer(old) {
		return nil
	}
	o, m := old.Clone(), c.aligned(old, m)
	now, asked := c.dates(o), c.dates(m)
	for _, d := range asked.keys() {
		if x := c.on(o, now, m, asked[d], d); x != nil && now[d] == nil && asked[""] == nil {
			o.Sub = append(o.Sub, x)
			now[d] = x
		}
	}
	before := "NEEDS-ACTION"
	if a := c.invited(now[""]); a != nil {
		before = partstat(a)
	}
	found := false
	for d, e := range now {
		me := c.invited(e)
		if me == nil || strings.EqualFold(e.Value("STATUS"), "CANCELLED") {
			continue
		}
		if asked[""] != nil && (partstat(me) == before || partstat(me) == "NEEDS-ACTION") || asked[""] == nil && asked[d] != nil {
			me.SetParam("PARTSTAT", answer)
			me.SetParam("RSVP", "")
			found = true
		}
	}
	if !found {
		return nil
	}
	return o
}
