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
	UnclearSeries    Reason = "unclear series"     // the recurrence rule cannot be expanded, or a range has no series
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
func (c *Calendar) Book(room Room, booking Booking, request Request, others func(freebusy.Interval) []Booking) Answer {
	msg := request.Message
	if !c.isRoomRequest(booking.Object, request) {
		return Answer{}
	}
	c = c.asOf(msg)
	ledger := booking.Ledger.clone()
	object, asked := c.merge(booking.Object, msg, &ledger)
	if object == nil {
		return Answer{Received: Received{Applied: true}}
	}
	d := c.newDecision(room, booking, object, ledger)
	if methodOf(msg) == "CANCEL" {
		return d.answer()
	}
	var otherBookings []Booking
	if len(d.upcoming) > 0 && !request.IsForbidden {
		period := d.period()
		otherBookings = others(period)
		d.taken = c.newTimeline(otherBookings, period)
	}
	switch {
	case request.IsForbidden:
		d.refusal = NotAllowed
	case !d.isWithinHorizon(otherBookings):
		d.refusal = TooFarAhead
	}
	d.decide(asked)
	if d.claimsUncheckedTimes() { // it queues behind every series that has claimed such times before
		d.ledger.Order++
		for _, other := range otherBookings {
			d.ledger.Order = max(d.ledger.Order, other.Ledger.Order+1)
		}
	}
	return d.answer()
}

// MissedStart returns when the meeting of a request begins if it is over by Now but was still ahead when the organizer
// sent the request. Either the request was delayed, or this office's clock is ahead.
func (c *Calendar) MissedStart(msg *ical.Component) (start time.Time, ok bool) {
	then := c.asOf(msg)
	if then == c {
		return start, false
	}
	missed, _ := msg.Occurrences(then.Now, c.Now, c.Zone)
	if len(missed) == 0 {
		return start, false
	}
	return missed[0].Start, true
}

// asOf returns the calendar at the time of a request whose meeting has ended since, and otherwise c. A room does not check
// past dates, so with a clock that is ahead it would accept everything.
func (c *Calendar) asOf(msg *ical.Component) *Calendar {
	if methodOf(msg) != "REQUEST" || len(msg.Events()) == 0 || !c.isPast(msg) {
		return c
	}
	sent, ok := msg.Stamp(msg.Events()[0].Get("DTSTAMP"), time.UTC)
	if !ok {
		return c
	}
	then := *c
	then.Now = sent.Time
	if then.isPast(msg) {
		return c
	}
	return &then
}

// isRoomRequest reports whether a message is the organizer's invitation to the room or cancellation.
func (c *Calendar) isRoomRequest(oldObject *ical.Component, request Request) bool {
	msg := request.Message
	if !request.IsKnown || !isAboutOneMeeting(msg) {
		return false
	}
	organizer := organizerOf(msg.Events()[0])
	if !request.From(organizer) || c.Mine(organizer) || c.namesOtherOrganizer(msg, organizer) {
		return false
	}
	if oldObject != nil && !c.isOrganizedBy(oldObject, organizer) {
		return false
	}
	isInvitation := methodOf(msg) == "REQUEST" && c.invitesOwner(msg)
	return isInvitation || methodOf(msg) == "CANCEL"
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
	held      map[timeKey]bool // the upcoming times of old
	rank      int64            // of old
	taken     timeline
	refusal   Reason // applies to every upcoming date

	replies dates
	news    Refusal
}

func (c *Calendar) newDecision(room Room, booking Booking, object *ical.Component, ledger Ledger) *decision {
	d := &decision{Calendar: c, room: room, old: booking.Object, object: object, ledger: ledger, held: map[timeKey]bool{}, replies: dates{}}
	upcoming, err := object.Occurrences(c.Now, c.Now.Add(compared), c.Zone)
	isTruncated := len(upcoming) >= maxExpanded && d.isChecked(upcoming[len(upcoming)-1].Interval)
	d.isUnclear = isTruncated || errors.Is(err, freebusy.ErrRule)
	isCanceledDate := func(x ical.Occurrence) bool { return isCanceled(x.Event) }
	d.upcoming = slices.DeleteFunc(upcoming, isCanceledDate)
	if booking.Object != nil {
		d.rank = c.rank(booking)
		held, _ := booking.Object.Occurrences(c.Now, c.Now.Add(compared), c.Zone)
		for _, occurrence := range slices.DeleteFunc(held, isCanceledDate) {
			d.held[keyOf(occurrence.Interval)] = true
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
		hasTime := len(events) > 0 && events[0].Name == "VEVENT" && events[0].Get("DTSTART") != nil
		return !hasTime || d.isUnclear || d.isPast(d.object) || slices.ContainsFunc(events, isCanceled)
	}
	horizon := d.Now.Add(d.room.Horizon)
	if !d.upcoming[0].End.After(horizon) || slices.ContainsFunc(d.upcoming, d.isHeld) {
		return true
	}
	isFirstPart := func(other Booking) bool {
		return related(other.Object, "NEXT") == events[0].Value("UID") && d.isOrganizedBy(other.Object, organizerOf(events[0]))
	}
	return slices.ContainsFunc(others, isFirstPart)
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
	occurrences := map[*ical.Component][]ical.Occurrence{}
	for _, occurrence := range d.upcoming {
		occurrences[occurrence.Event] = append(occurrences[occurrence.Event], occurrence)
	}
	all := d.dates(d.object)
	var seriesReason Reason
	for _, date := range all.keys() {
		event := all[date]
		if event.IsRange() && isCanceled(event) { // see leaveOut
			continue
		}
		times := occurrences[event]
		me := d.invited(event)
		wasDeclined := partstat(me) == "DECLINED" // in the organizer's calendar
		isSeries := date == seriesKey
		isUnclearRange := event.IsRange() && (all.series() == nil || hasUnsupportedRules(event))
		var reason Reason
		var conflicts []Conflict
		var declined []ical.Occurrence
		isDeclined := false
		switch {
		case isSeries && d.isUnclear, isUnclearRange:
			reason = UnclearSeries
		case event.IsRange() && seriesReason != "": // only the series has its dates
			reason = seriesReason
		case d.refusal != "" && (len(times) > 0 || d.isBeyondComparison()):
			reason = d.refusal
		case len(times) == 0: // a past date keeps its answer
			isDeclined = wasDeclined
		case isSeries && !times[0].ID.IsZero(), event.IsRange():
			reason, declined, conflicts = d.decideSeries(event, times)
		default:
			isDeclined, conflicts = d.decideDate(event, date, times[0])
			if isSeries && isDeclined {
				reason = Occupied
			}
		}
		isDeclined = isDeclined || reason != ""
		if isSeries {
			seriesReason = reason
		}
		if !wasDeclined || !isDeclined {
			if reason != "" {
				d.news.Reason = reason
			}
			d.news.Dates = append(d.news.Dates, conflicts...)
		}
		setResponse(me, "ACCEPTED")
		if isDeclined {
			setResponse(me, "DECLINED")
		}
		if isDeclined || asked[date] != nil {
			d.replies[date] = event
		}
		if len(declined) > 0 {
			d.declineDates(all, declined)
		}
	}
}

// isBeyondComparison reports whether the meeting is not over, but has no date within the compared period.
func (d *decision) isBeyondComparison() bool { return len(d.upcoming) == 0 && !d.isPast(d.object) }

// decideDate decides a single event, or a date of a series that has a component of its own.
func (d *decision) decideDate(event *ical.Component, date string, occurrence ical.Occurrence) (isDeclined bool, news []Conflict) {
	entry := declinedDate(date, event, occurrence)
	// The refusal has not reached the organizer yet, and might arrive after a different answer.
	if partstat(d.invited(event)) == "ACCEPTED" && slices.Contains(d.ledger.Declined, entry) {
		return true, nil
	}
	d.ledger.Declined = slices.DeleteFunc(d.ledger.Declined, func(other DeclinedDate) bool { return other.Date == date })
	conflict, hasConflict := d.conflict(occurrence)
	if !hasConflict {
		return false, nil
	}
	if date != seriesKey {
		d.ledger.Declined = append(d.ledger.Declined, entry)
	}
	return true, []Conflict{conflict}
}

// decideSeries returns the conflicting dates of a series or a range, or why the room declines all of its dates.
func (d *decision) decideSeries(series *ical.Component, times []ical.Occurrence) (
	reason Reason, declined []ical.Occurrence, news []Conflict,
) {
	var checked, unheld int
	for _, occurrence := range times {
		if !d.isChecked(occurrence.Interval) {
			break
		}
		checked++
		if slices.Contains(d.ledger.Declined, declinedDate(ical.UTC(occurrence.ID), series, occurrence)) {
			declined = append(declined, occurrence) // as in decideDate
		} else if conflict, ok := d.conflict(occurrence); ok {
			declined = append(declined, occurrence)
			news = append(news, conflict)
			if !d.isHeld(occurrence) {
				unheld++
			}
		}
	}
	if len(declined) == 0 {
		return "", nil, nil
	}
	if len(news) == len(times) {
		return Occupied, nil, news
	}
	isBooked := slices.ContainsFunc(d.upcoming, d.isHeld)
	components := max(1, d.ledger.Components) + len(declined)
	overrideBytes := len(d.object.Instance(declined[0].ID, d.Zone).Bytes())
	isTooLarge := components > maxSeriesComponents || components*overrideBytes > maxSeriesBytes
	if isTooLarge || HasTooManyConflicts(unheld, checked, isBooked) {
		return TooManyConflicts, nil, news
	}
	d.ledger.Components = components
	return "", declined, news
}

// declineDates declines single dates of a series or a range. all has the components before the decision.
func (d *decision) declineDates(all dates, declined []ical.Occurrence) {
	for _, occurrence := range declined {
		date := ical.UTC(occurrence.ID)
		override := d.object.Detach(occurrence.ID, d.Zone)
		setResponse(d.invited(override), "DECLINED")
		d.replies[date] = override
		if entry := declinedDate(date, override, occurrence); !slices.Contains(d.ledger.Declined, entry) {
			d.ledger.Declined = append(d.ledger.Declined, entry)
		}
	}

	for date, event := range d.dates(d.object) { // a range whose first date is declined begins later now
		if event.IsRange() && all[date] == nil {
			d.replies[date] = event
		}
	}
}

// answer builds the reply and removes what was declined from the object.
func (d *decision) answer() Answer {
	answer := Answer{Received: Received{Applied: true}, Ledger: &d.ledger}
	// Organizers ignore a reply that is not later than the previous one.
	d.ledger.Replied = max(d.ledger.Replied, d.lastReply(d.old))
	for _, event := range d.replies {
		d.invited(event).SetParam(replied, d.ledger.Replied)
	}
	answer.Tell = d.Calendar.answer(d.object, d.replies)
	if d.news.Reason != "" || len(d.news.Dates) > 0 {
		d.news.Object = d.object.Clone()
		slices.SortFunc(d.news.Dates, func(a, b Conflict) int { return a.Start.Compare(b.Start) })
		answer.Refusal = &d.news
	}
	all := d.dates(d.object)
	for _, date := range d.replies.keys() {
		me := d.invited(d.replies[date])
		d.ledger.Replied = max(d.ledger.Replied, me.Param(replied))
		if partstat(me) == "DECLINED" {
			leaveOut(d.object, all, date, d.replies[date].Get("RECURRENCE-ID"))
		}
	}
	d.ledger.Declined = slices.DeleteFunc(d.ledger.Declined, func(declined DeclinedDate) bool { return declined.End < d.Now.Unix() })
	if allCanceled(all) {
		answer.Remove = d.old != nil
	} else {
		answer.Object = d.object
	}
	isSingleConflict := d.news.Reason == Occupied && len(d.news.Dates) == 1
	if d.news.Reason == "" || isSingleConflict {
		for i := range min(len(d.news.Dates), MaxDeclinedDates) {
			d.news.Dates[i].Free = d.alternatives(d.news.Dates[i].Interval)
		}
	}
	return answer
}

// leaveOut removes a date from an object, whose components are all. The series then excludes it. A range stays as canceled,
// because its dates would otherwise return to the series.
func leaveOut(object *ical.Component, all dates, date string, id *ical.Property) {
	if all[date].IsRange() && all.series() != nil {
		all[date].Set("STATUS", "CANCELLED")
		return
	}
	removeEvent(object, all[date])
	delete(all, date)
	if series := all.series(); series != nil && id != nil {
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
	wall := func(i freebusy.Interval) time.Time { return freebusy.Wall(i.Start, hours.Zone) }
	day := func(i freebusy.Interval) time.Time { return wall(i).Truncate(24 * time.Hour) }
	timeOfDay := func(i freebusy.Interval) time.Duration { return wall(i).Sub(day(i)) }
	distance := func(i freebusy.Interval) time.Duration { return (timeOfDay(i) - timeOfDay(wanted)).Abs() }
	next := func() []freebusy.Interval {
		return freebusy.Suggest([][]freebusy.Busy{busy}, period, wanted.End.Sub(wanted.Start), hours, 1)
	}
	for first := next(); len(first) > 0 && len(out) < maxAlternatives; first = next() {
		var sameDay []freebusy.Interval
		for free := first; len(free) > 0 && day(free[0]).Equal(day(first[0])); free = next() {
			sameDay = append(sameDay, free[0])
			period.Start = free[0].Start.Add(time.Minute)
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

func isCanceled(event *ical.Component) bool {
	return strings.EqualFold(event.Value("STATUS"), "CANCELLED")
}
