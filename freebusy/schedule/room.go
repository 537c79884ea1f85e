package schedule

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
)

const (
	// Checked is how far ahead a room's bookings are free of overlaps after Book or Review. It exceeds
	// freebusy.Known by two weeks, so a weekly Review resolves a conflict before anyone can see it.
	Checked = freebusy.Known + 14*24*time.Hour
	// MaxDeclinedDates is how many dates of a series one request may lose before the room declines the
	// series instead.
	MaxDeclinedDates = 25

	// compared is how far ahead two versions of a booking are compared.
	compared = 5 * freebusy.Known
	// Each declined date becomes a copy of the event in the organizer's object, which must remain within
	// the limits of Receive and ical.Parse after the organizer's office has added its parameters.
	maxSeriesComponents = 400
	maxSeriesBytes      = ical.MaxSize / 3
	// maxExpanded is where ical.Component.Occurrences stops.
	maxExpanded = 10_000
	// Alternatives to a declined date are searched from the start of its day.
	alternativesWithin = 14 * 24 * time.Hour
	maxAlternatives    = 3
)

// Room has the booking policy of a room or a piece of equipment.
type Room struct {
	// Horizon is how far ahead an event, or the first upcoming date of a series, may end.
	Horizon time.Duration
	// Hours are the times in which alternatives are offered.
	Hours freebusy.Hours
}

// Booking is what a room stores about one UID.
type Booking struct {
	// Object has only what the room has accepted, or is nil. An object to which the room has never replied
	// was written into the room's calendar directly, and blocks its times.
	Object *ical.Component
	Ledger Ledger
}

// Reason is why a room declines.
type Reason string

// The reasons.
const (
	Occupied         Reason = "occupied"
	TooManyConflicts Reason = "too many conflicts" // see HasTooManyConflicts
	TooFarAhead      Reason = "too far ahead"      // see Room.Horizon
	UnclearSeries    Reason = "unclear series"     // the recurrence rule cannot be expanded, or see hasRange
	NotAllowed       Reason = "not allowed"
)

// HasTooManyConflicts reports whether a room declines a whole series, of whose dates within Checked some
// conflict. isBooked is true if the series already holds one of them.
func HasTooManyConflicts(conflicts, dates int, isBooked bool) bool {
	return conflicts > MaxDeclinedDates || !isBooked && 2*conflicts > dates
}

// Request is a scheduling message to a room.
type Request struct {
	Message *ical.Component
	// From and IsKnown describe the sender, as for Receive.
	From    func(address string) bool
	IsKnown bool
	// IsForbidden is true if the sender may not book the room.
	IsForbidden bool
}

// Answer is a room's decision. Tell has the reply, and Object only what is accepted.
type Answer struct {
	Received
	// Ledger replaces that of the booking. It is nil if the message changed nothing.
	Ledger *Ledger
	// Refusal is what the organizer does not know yet, or nil.
	Refusal *Refusal
}

// Refusal explains what a room has declined.
type Refusal struct {
	// Object is the meeting as it was requested.
	Object *ical.Component
	// Reason is empty if other dates of the series have the room.
	Reason Reason
	// Dates are the times that conflict, in order.
	Dates []Conflict
}

// Conflict is a requested time at which the room is taken.
type Conflict struct {
	freebusy.Interval
	// Taken are the times of the bookings in the way, and Free up to three alternatives.
	Taken, Free []freebusy.Interval
}

// Book applies an invitation or cancellation to the booking with its UID. others returns at least those of
// the room's other bookings that recur or touch a period; it is called at most once.
//
// Dates of a series that conflict are declined and the others booked, unless there are too many. A
// request never takes a time from another booking.
func (c *Calendar) Book(r Room, b Booking, request Request, others func(freebusy.Interval) []Booking) Answer {
	m := request.Message
	if !c.isRoomRequest(b.Object, request) {
		return Answer{}
	}
	c = c.asOf(m)
	ledger := b.Ledger.clone()
	o, asked := c.merge(b.Object, m, &ledger)
	if o == nil {
		return Answer{Received: Received{Applied: true}}
	}
	d := c.newDecision(r, b, o, ledger)
	if methodOf(m) == "CANCEL" {
		return d.answer()
	}
	d.hasRange = slices.ContainsFunc(m.Events(), mentionsRange) || slices.ContainsFunc(o.Events(), mentionsRange)
	var all []Booking
	if len(d.upcoming) > 0 && !request.IsForbidden {
		period := d.period()
		all = others(period)
		d.taken = c.newTimeline(all, period)
	}
	switch {
	case request.IsForbidden:
		d.refusal = NotAllowed
	case !d.isWithinHorizon(all):
		d.refusal = TooFarAhead
	}
	d.decide(asked)
	if d.claimsUncheckedTimes() { // it queues behind every series that has claimed such times before
		d.ledger.Order++
		for _, other := range all {
			d.ledger.Order = max(d.ledger.Order, other.Ledger.Order+1)
		}
	}
	return d.answer()
}

// MissedStart returns when the meeting of a request begins if it is over by Now but was still ahead when the organizer
// sent the request. Either the request was delayed, or this office's clock is ahead.
func (c *Calendar) MissedStart(m *ical.Component) (start time.Time, ok bool) {
	if then := c.asOf(m); then != c {
		if list, _ := m.Occurrences(then.Now, c.Now, c.Zone); len(list) > 0 {
			return list[0].Start, true
		}
	}
	return start, false
}

// asOf returns the calendar at the time of a request whose meeting has ended since, and otherwise c. A room does not check
// past dates, so with a clock that is ahead it would accept everything.
func (c *Calendar) asOf(m *ical.Component) *Calendar {
	if methodOf(m) != "REQUEST" || len(m.Events()) == 0 || !c.isPast(m) {
		return c
	}
	sent, ok := m.Stamp(m.Events()[0].Get("DTSTAMP"), time.UTC)
	then := *c
	if then.Now = sent.Time; !ok || then.isPast(m) {
		return c
	}
	return &then
}

// mentionsRange reports whether a component overrides all later dates, or is a series that excludes such an override
// because the room is not invited to it.
func mentionsRange(e *ical.Component) bool {
	return changesLaterDates(e) || slices.ContainsFunc(e.All("EXDATE"), func(p *ical.Property) bool { return p.Param("RANGE") != "" })
}

// isRoomRequest reports whether a message is the organizer's invitation to the room or cancellation.
func (c *Calendar) isRoomRequest(old *ical.Component, r Request) bool {
	events := r.Message.Events()
	if len(events) == 0 || len(events) > 500 || !r.IsKnown {
		return false
	}
	uid, organizer := events[0].Value("UID"), ical.Address(events[0].Get("ORGANIZER"))
	if uid == "" || !r.From(organizer) || c.Mine(organizer) ||
		slices.ContainsFunc(events, func(e *ical.Component) bool { return e.Value("UID") != uid || e.Name != "VEVENT" && e.Name != "VTODO" }) ||
		old != nil && !c.isSameUser(ical.Address(old.Events()[0].Get("ORGANIZER")), organizer) {
		return false
	}
	return methodOf(r.Message) == "CANCEL" ||
		methodOf(r.Message) == "REQUEST" && slices.ContainsFunc(events, func(e *ical.Component) bool { return c.invited(e) != nil })
}

// decision is the state of one call of Book, or of one booking in Review.
type decision struct {
	*Calendar
	room   Room
	old    *ical.Component
	object *ical.Component
	ledger Ledger

	upcoming  []ical.Occurrence // of object, as far as compared
	isUnclear bool
	hasRange  bool             // an override applies to all later dates, whose times Occurrences does not change
	held      map[timeKey]bool // the upcoming times of old
	rank      int64            // of old
	taken     timeline
	refusal   Reason // applies to every upcoming date

	replies dates
	news    Refusal
}

func (c *Calendar) newDecision(r Room, b Booking, o *ical.Component, ledger Ledger) *decision {
	d := &decision{Calendar: c, room: r, old: b.Object, object: o, ledger: ledger, held: map[timeKey]bool{}, replies: dates{}}
	var err error
	d.upcoming, err = o.Occurrences(c.Now, c.Now.Add(compared), c.Zone)
	d.isUnclear = errors.Is(err, freebusy.ErrRule) || len(d.upcoming) >= maxExpanded && d.isChecked(d.upcoming[len(d.upcoming)-1].Interval)
	if b.Object != nil {
		d.rank = c.rank(b)
		before, _ := b.Object.Occurrences(c.Now, c.Now.Add(compared), c.Zone)
		for _, x := range before {
			d.held[keyOf(x.Interval)] = true
		}
	}
	return d
}

func (d *decision) isChecked(i freebusy.Interval) bool { return i.Start.Before(d.Now.Add(Checked)) }

func (d *decision) isHeld(x ical.Occurrence) bool { return d.held[keyOf(x.Interval)] }

func (d *decision) claimsUncheckedTimes() bool {
	return slices.ContainsFunc(d.upcoming, func(x ical.Occurrence) bool { return !d.isChecked(x.Interval) && !d.isHeld(x) })
}

// period covers the upcoming dates that are checked, and their alternatives.
func (d *decision) period() freebusy.Interval {
	p := freebusy.Interval{Start: d.upcoming[0].Start.Add(-25 * time.Hour), End: d.upcoming[0].Start}
	for _, x := range d.upcoming {
		if d.isChecked(x.Interval) && x.End.After(p.End) {
			p.End = x.End
		}
	}
	if p.Start.Before(d.Now) {
		p.Start = d.Now
	}
	if limit := d.Now.Add(2 * Checked); p.End.After(limit) {
		p.End = limit
	}
	p.End = p.End.Add(alternativesWithin)
	return p
}

// isWithinHorizon applies Room.Horizon. A booking that the room has accepted before is exempt, and so is
// the second part of a booked series that the organizer has changed from one date onward.
func (d *decision) isWithinHorizon(others []Booking) bool {
	events := d.object.Events()
	if len(d.upcoming) == 0 {
		return len(events) == 0 || events[0].Name != "VEVENT" || events[0].Get("DTSTART") == nil || d.isUnclear || d.isPast(d.object)
	}
	organizerOf := func(o *ical.Component) string { return ical.Address(o.Events()[0].Get("ORGANIZER")) }
	return !d.upcoming[0].End.After(d.Now.Add(d.room.Horizon)) || slices.ContainsFunc(d.upcoming, d.isHeld) ||
		slices.ContainsFunc(others, func(b Booking) bool {
			return related(b.Object, "NEXT") == events[0].Value("UID") && d.isSameUser(organizerOf(b.Object), organizerOf(d.object))
		})
}

// conflict returns the bookings that keep an occurrence from the room. A time that the booking holds
// yields only to a booking that ranks before it.
func (d *decision) conflict(x ical.Occurrence) (c Conflict, ok bool) {
	c.Interval = x.Interval
	if d.isChecked(x.Interval) && x.End.After(x.Start) {
		for _, s := range d.taken.overlapping(x.Interval) {
			if !d.isHeld(x) || s.rank < d.rank {
				c.Taken = append(c.Taken, s.Interval)
			}
		}
	}
	return c, len(c.Taken) > 0
}

// decide answers each component. The reply has those that were asked about and those that are declined.
func (d *decision) decide(asked dates) {
	times := map[*ical.Component][]ical.Occurrence{}
	for _, x := range d.upcoming {
		times[x.Event] = append(times[x.Event], x)
	}
	all := d.dates(d.object)
	for _, date := range all.keys() {
		e := all[date]
		me := d.invited(e)
		wasDeclined := partstat(me) == "DECLINED" // in the organizer's calendar
		var reason Reason
		var conflicts []Conflict
		isDeclined := false
		switch {
		case date == "" && (d.isUnclear || d.hasRange), changesLaterDates(e):
			reason = UnclearSeries
		case d.refusal != "" && (len(times[e]) > 0 || len(d.upcoming) == 0 && !d.isPast(d.object)):
			reason = d.refusal
		case len(times[e]) == 0: // a past date keeps its answer
			isDeclined = wasDeclined
		case date == "" && !times[e][0].ID.IsZero():
			reason, conflicts = d.decideSeries(e, times[e])
		default:
			isDeclined, conflicts = d.decideDate(e, date, times[e][0])
			if date == "" && isDeclined {
				reason = Occupied
			}
		}
		isDeclined = isDeclined || reason != ""
		if !wasDeclined || !isDeclined {
			if reason != "" {
				d.news.Reason = reason
			}
			d.news.Dates = append(d.news.Dates, conflicts...)
		}
		me.SetParam("RSVP", "")
		if me.SetParam("PARTSTAT", "ACCEPTED"); isDeclined {
			me.SetParam("PARTSTAT", "DECLINED")
		}
		if isDeclined || asked[date] != nil {
			d.replies[date] = e
		}
	}
}

// decideDate decides a single event, or a date of a series that has a component of its own.
func (d *decision) decideDate(e *ical.Component, date string, x ical.Occurrence) (isDeclined bool, news []Conflict) {
	entry := declinedDate(date, e, x)
	// The refusal has not reached the organizer yet, and might arrive after a different answer.
	if partstat(d.invited(e)) == "ACCEPTED" && slices.Contains(d.ledger.Declined, entry) {
		return true, nil
	}
	d.ledger.Declined = slices.DeleteFunc(d.ledger.Declined, func(other DeclinedDate) bool { return other.Date == date })
	c, isDeclined := d.conflict(x)
	if !isDeclined {
		return false, nil
	}
	if date != "" {
		d.ledger.Declined = append(d.ledger.Declined, entry)
	}
	return true, []Conflict{c}
}

// decideSeries declines the conflicting dates of a series, or returns why it declines all of them.
func (d *decision) decideSeries(series *ical.Component, times []ical.Occurrence) (reason Reason, news []Conflict) {
	var declined []ical.Occurrence
	checked, unheld := 0, 0
	for _, x := range times {
		if !d.isChecked(x.Interval) {
			break
		}
		checked++
		if slices.Contains(d.ledger.Declined, declinedDate(ical.UTC(x.ID), series, x)) {
			declined = append(declined, x) // as in decideDate
		} else if c, ok := d.conflict(x); ok {
			declined, news = append(declined, x), append(news, c)
			if !d.isHeld(x) {
				unheld++
			}
		}
	}
	if len(declined) == 0 {
		return "", nil
	}
	single := func(x ical.Occurrence) *ical.Component {
		return d.object.Single(series, ical.Stamp{Time: x.ID, Zone: d.Zone})
	}
	components := max(1, d.ledger.Components) + len(declined)
	switch {
	case len(news) == len(times):
		return Occupied, news
	case HasTooManyConflicts(unheld, checked, slices.ContainsFunc(d.upcoming, d.isHeld)),
		components > maxSeriesComponents, components*len(single(declined[0]).Bytes()) > maxSeriesBytes:
		return TooManyConflicts, news
	}
	d.ledger.Components = components
	for _, x := range declined {
		date, e := ical.UTC(x.ID), single(x)
		d.invited(e).SetParam("PARTSTAT", "DECLINED")
		d.invited(e).SetParam("RSVP", "")
		d.replies[date] = e
		if entry := declinedDate(date, series, x); !slices.Contains(d.ledger.Declined, entry) {
			d.ledger.Declined = append(d.ledger.Declined, entry)
		}
	}
	return "", news
}

// answer builds the reply and removes what was declined from the object.
func (d *decision) answer() Answer {
	a := Answer{Received: Received{Applied: true}, Ledger: &d.ledger}
	// Organizers ignore a reply that is not later than the previous one.
	d.ledger.Replied = max(d.ledger.Replied, d.lastReply(d.old))
	for _, e := range d.replies {
		d.invited(e).SetParam(replied, d.ledger.Replied)
	}
	// Releases before 1.1 may apply the answer to the series first, copy it to a date, and then ignore
	// an answer to that date that is not later.
	if series := d.replies[""]; series != nil {
		stamp := d.answerStamp(d.invited(series))
		for date, e := range d.replies {
			if date != "" {
				d.invited(e).SetParam(replied, stamp)
			}
		}
	}
	a.Tell = d.Calendar.answer(d.object, d.replies)
	if d.news.Reason != "" || len(d.news.Dates) > 0 {
		d.news.Object, a.Refusal = d.object.Clone(), &d.news
		slices.SortFunc(d.news.Dates, func(a, b Conflict) int { return a.Start.Compare(b.Start) })
	}
	all := d.dates(d.object)
	for _, date := range d.replies.keys() {
		me := d.invited(d.replies[date])
		d.ledger.Replied = max(d.ledger.Replied, me.Param(replied))
		if partstat(me) == "DECLINED" {
			leaveOut(d.object, all, date, d.replies[date].Get("RECURRENCE-ID"))
		}
	}
	d.ledger.Declined = slices.DeleteFunc(d.ledger.Declined, func(x DeclinedDate) bool { return x.End < d.Now.Unix() })
	if len(all) == 0 {
		a.Remove = d.old != nil
	} else {
		a.Object = d.object
	}
	if d.news.Reason == "" || d.news.Reason == Occupied && len(d.news.Dates) == 1 {
		for i := range d.news.Dates[:min(len(d.news.Dates), MaxDeclinedDates)] {
			d.news.Dates[i].Free = d.alternatives(d.news.Dates[i].Interval)
		}
	}
	return a
}

// leaveOut removes a date from an object, whose components are all. The series then excludes it.
func leaveOut(o *ical.Component, all dates, date string, id *ical.Property) {
	e := all[date]
	delete(all, date)
	o.Sub = slices.DeleteFunc(o.Sub, func(s *ical.Component) bool { return s == e })
	if series := all[""]; series != nil && id != nil {
		exclusion := id.Clone()
		exclusion.SetParam("RANGE", "")
		series.Add(&ical.Property{Name: "EXDATE", Params: exclusion.Params, Value: id.Value})
	}
}

// alternatives returns times that the room would accept instead of a declined one.
func (d *decision) alternatives(declined freebusy.Interval) []freebusy.Interval {
	length := declined.End.Sub(declined.Start)
	if length > 10*time.Hour {
		return nil
	}
	period := freebusy.Interval{Start: freebusy.At(freebusy.Wall(declined.Start, d.Zone).Truncate(24*time.Hour), d.Zone)}
	period.End = period.Start.Add(alternativesWithin)
	if period.Start.Before(d.Now) {
		period.Start = d.Now
	}
	if last := d.Now.Add(d.room.Horizon); len(d.object.Events()) == 0 && period.End.After(last) {
		period.End = last
	}
	var busy []freebusy.Busy
	for _, s := range d.taken.overlapping(period) {
		busy = append(busy, freebusy.Busy{Interval: s.Interval})
	}
	for _, x := range d.upcoming {
		if x.Overlaps(period) && keyOf(x.Interval) != keyOf(declined) {
			busy = append(busy, freebusy.Busy{Interval: x.Interval})
		}
	}
	return nearestTimes(busy, period, declined, d.room.Hours)
}

// nearestTimes returns free times within a period, in order. It prefers earlier days, and on each day the times of day
// that are nearest to the wanted one.
func nearestTimes(busy []freebusy.Busy, period, wanted freebusy.Interval, hours freebusy.Hours) (out []freebusy.Interval) {
	const day = 24 * time.Hour
	wall := func(i freebusy.Interval) time.Time { return freebusy.Wall(i.Start, hours.Zone) }
	timeOfDay := func(i freebusy.Interval) time.Duration { return wall(i).Sub(wall(i).Truncate(day)) }
	distance := func(i freebusy.Interval) time.Duration { return (timeOfDay(i) - timeOfDay(wanted)).Abs() }
	next := func() []freebusy.Interval {
		return freebusy.Suggest([][]freebusy.Busy{busy}, period, wanted.End.Sub(wanted.Start), hours, 1)
	}
	for first := next(); len(first) > 0 && len(out) < maxAlternatives; first = next() {
		var sameDay []freebusy.Interval
		for free := first; len(free) > 0 && wall(free[0]).Truncate(day).Equal(wall(first[0]).Truncate(day)); free = next() {
			sameDay, period.Start = append(sameDay, free[0]), free[0].Start.Add(time.Minute)
		}
		slices.SortStableFunc(sameDay, func(a, b freebusy.Interval) int { return cmp.Compare(distance(a), distance(b)) })
		for _, free := range sameDay {
			if len(out) < maxAlternatives && !slices.ContainsFunc(out, free.Overlaps) {
				out = append(out, free)
			}
		}
	}
	slices.SortFunc(out, func(a, b freebusy.Interval) int { return a.Start.Compare(b.Start) })
	return out
}

func isCanceled(e *ical.Component) bool { return strings.EqualFold(e.Value("STATUS"), "CANCELLED") }
