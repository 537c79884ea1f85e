package schedule

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
)

// Meeting is the summary shown above a message about a meeting. It reflects the user's calendar if that has the
// meeting, and otherwise the message.
type Meeting struct {
	// Method is that of the message: REQUEST, CANCEL, REPLY, DECLINECOUNTER or PUBLISH (RFC 5546 section 1.4).
	Method       string
	Title, Place string
	// Interval is the time of the event, or of the next occurrence of a series. Whole days are in the owner's zone.
	freebusy.Interval
	AllDay bool
	// Date is the recurrence ID of that occurrence, or zero for an event that does not recur.
	Date time.Time
	// Zones are those in which the message may state the time: the owner's, and the event's unless that is UTC.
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
	// Current is the calendar's version if the message is an external organizer's change that waits for the owner, or nil.
	Current *Meeting
	// CanApply is set if the owner's meeting lacks the response in a REPLY, and IsUninvited if applying it adds a guest.
	CanApply, IsUninvited bool
	// IsAbsent is set if the message is about a date that the calendar's series does not have. The date may take place
	// nevertheless: the owner may have deleted it, or the organizer may have moved it to another series.
	IsAbsent bool
	// IsOutdated is set if a REPLY is about an earlier version of the owner's meeting.
	IsOutdated bool
	// Comment is the organizer's, in a DECLINECOUNTER.
	Comment string
	// CanRemove is set if the message cancels an event that the calendar still has.
	CanRemove bool
	// CanAdd and HasCopy concern an event to which the owner is not invited by name; see
	// PersonalCopies. They are set by the store, as is OtherEvents, the number of further events
	// that would be added with this one. With Current, they concern applying the change.
	CanAdd, HasCopy bool
	OtherEvents     int
	// CanDelete, also set by the store, is true if the user can take the event out of the calendar without notifying anybody.
	CanDelete bool
	// Collection and Name, set by the store, locate the object if Kept is true.
	Collection, Name string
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

// Meeting summarizes the calendar part of a message. stored is the owner's object with that UID, or nil. It returns
// nil unless msg is an invitation, a cancellation, a reply, a declined proposal or a published event, which includes a
// file without a METHOD.
func (c *Calendar) Meeting(stored, msg *ical.Component) *Meeting {
	msg = c.aligned(stored, msg)
	method := methodOf(msg)
	sentDates := c.dates(msg)
	if !hasValidEventCount(msg) || msg.Events()[0].Name != "VEVENT" {
		return nil
	}
	if !slices.Contains([]string{"REQUEST", "CANCEL", "REPLY", "DECLINECOUNTER", "PUBLISH"}, method) {
		return nil
	}
	date := sentDates.keys()[0] // the series, if the message has it
	waiting := c.waitingDates(stored, msg)
	if len(waiting) > 0 {
		date = waiting[0]
	}
	sent := sentDates[date]
	meeting := &Meeting{Method: method}
	c.describeMessage(meeting, msg, sent)

	organizer := organizerOf(sent)
	if stored != nil {
		isReplyToOwner := method == "REPLY" && c.IsOrganizer(stored)
		meeting.Kept = isReplyToOwner || c.isOrganizedBy(stored, organizer) // otherwise the UID belongs to another organizer
	}
	// The summary shows the calendar's version unless the message is newer.
	object := msg
	event := sent
	if meeting.Kept {
		stored = c.detached(stored, msg)
		storedDates := c.dates(stored)
		own := c.eventOn(stored, storedDates, msg, sent, date)
		switch {
		case own == nil:
			_, isExcluded := c.excluded(stored, storedDates.series())[date]
			meeting.Cancelled = isExcluded && c.IsOrganizer(stored)
			meeting.IsAbsent = date != seriesKey && storedDates.series() != nil
		case method == "REPLY" || method == "DECLINECOUNTER" || c.Ours(organizer) || !newer(sent, own):
			meeting.Changed = method == "REQUEST" && !c.sameDates(stored, own, msg, sent)
			if guest := c.attendee(own, meeting.Sender.Address); method == "REPLY" && guest != nil {
				meeting.IsOutdated = c.answersEarlierVersion(msg, sent, stored, own, guest)
			}
			object = stored
			event = own
		default: // the sender could not be verified
			meeting.IsUnapplied = true
			meeting.CanRemove = method == "CANCEL" && isUsable(msg) && !isCanceled(own)
			if len(waiting) > 0 {
				meeting.Current = &Meeting{}
				c.describeEvent(meeting.Current, stored, own)
				meeting.OtherEvents = len(waiting) - 1
			}
		}
	}
	meeting.IsAbsent = meeting.IsAbsent || stored == nil && c.Withdrawn == moved
	c.describeEvent(meeting, object, event)
	isWithdrawn := object == msg && (method == "CANCEL" || Version(msg) <= c.Withdrawn)
	if isWithdrawn || isCanceled(event) {
		meeting.Cancelled = true
	}
	c.describeParticipants(meeting, event, organizer, object == stored)
	if date == seriesKey && len(object.Events()) > 1 {
		c.addUnbookedDates(object, meeting.Guests)
	}

	isPast := !meeting.End.After(c.Now)
	if date == seriesKey || event.IsRange() {
		isPast = c.isPast(object)
	}
	asksForResponse := method == "REQUEST" || method == "DECLINECOUNTER" && object == stored
	isInvitation := asksForResponse && meeting.Answer != "" && !c.Mine(organizer)
	meeting.Open = isInvitation && !meeting.Cancelled && !meeting.IsAbsent && !isPast

	if method == "REPLY" && !meeting.Cancelled && !meeting.IsAbsent && !isPast {
		meeting.CanApply = c.ApplyResponse(stored, msg).Object != nil
		meeting.IsUninvited = meeting.CanApply && c.attendee(event, meeting.Sender.Address) == nil
	}
	return meeting
}

// describeMessage sets the fields that only the message has: the previous time and the sender.
func (c *Calendar) describeMessage(meeting *Meeting, msg, event *ical.Component) {
	earlier, wasAllDay, hasEarlier := c.earlierTime(msg, event)
	meeting.Update = hasEarlier && meeting.Method == "REQUEST"
	if meeting.Update {
		next, isAllDay := c.Next(msg, event)
		isSameTime := isAllDay == wasAllDay && next.Start.Equal(earlier.Start) && next.End.Equal(earlier.End)
		if !isSameTime {
			meeting.Was = &Meeting{Interval: earlier, AllDay: wasAllDay}
		}
	}
	if meeting.Method == "DECLINECOUNTER" {
		meeting.Comment = CommentOf(event)
	}
	if meeting.Method != "REPLY" {
		meeting.SentBy = SentBy(event.Get("ORGANIZER"))
		return
	}
	if respondent := event.Get("ATTENDEE"); respondent != nil {
		meeting.SentBy = SentBy(respondent)
		meeting.Sender = c.guest(respondent)
		meeting.Sender.Comment = commentFrom(event, respondent)
	}
}

// describeEvent sets the title, the place and the times.
func (c *Calendar) describeEvent(meeting *Meeting, object, event *ical.Component) {
	meeting.Event = event
	meeting.Title = event.Text("SUMMARY")
	meeting.Place = c.Place(event)
	meeting.Rule = ruleOf(event)
	meeting.Interval, meeting.AllDay = c.Next(object, event)
	meeting.Date = c.recurrenceID(object, event, meeting.Interval)
	meeting.Zones = []*time.Location{c.Zone}
	if start, ok := object.Stamp(event.Get("DTSTART"), c.Zone); ok && start.Zone.String() != "UTC" {
		meeting.Zones = append(meeting.Zones, start.Zone)
	}
	if last, ok := c.Last(object, event); ok {
		meeting.Last = last.Time
	}
}

// recurrenceID returns Meeting.Date, given Meeting.Interval.
func (c *Calendar) recurrenceID(object, event *ical.Component, next freebusy.Interval) time.Time {
	if id, isOverride := object.RecurrenceID(event, c.Zone); isOverride {
		return id.In(c.Zone)
	}
	if !isRecurring(event) {
		return time.Time{}
	}
	occurrences, _ := object.Occurrences(next.Start, next.End.Add(time.Second), c.Zone)
	if len(occurrences) == 0 {
		return time.Time{}
	}
	return occurrences[0].ID.In(c.Zone)
}

// describeParticipants sets the organizer, the guests and the owner's response. isStored is true if the event is the calendar's.
func (c *Calendar) describeParticipants(meeting *Meeting, event *ical.Component, organizer string, isStored bool) {
	if p := event.Get("ORGANIZER"); p != nil {
		meeting.Organiser = c.guest(p)
	}
	for _, guest := range event.All("ATTENDEE") {
		switch {
		case c.Mine(ical.Address(guest)):
			meeting.Answer = partstat(guest)
			meeting.IsOptional = IsOptional(guest)
			if isStored && meeting.Answer != "NEEDS-ACTION" {
				meeting.AnsweredBy = SentBy(guest)
			}
		case ical.Address(guest) != organizer:
			meeting.Guests = append(meeting.Guests, c.guest(guest))
		}
	}
}

// addUnbookedDates sets Except for the company's rooms and equipment among the guests of a series.
func (c *Calendar) addUnbookedDates(object *ical.Component, guests []Guest) {
	upcoming := sync.OnceValue(func() []ical.Occurrence {
		all, _ := object.Occurrences(c.Now, c.Now.Add(Checked), c.Zone)
		return all
	})
	for i, guest := range guests {
		if !c.isBookable(guest.Address) || guest.Answer != "ACCEPTED" {
			continue
		}
		for _, occurrence := range upcoming() {
			room := c.attendee(occurrence.Event, guest.Address)
			isUnbooked := room == nil || partstat(room) == "DECLINED"
			if isUnbooked && !isCanceled(occurrence.Event) {
				guests[i].Except = append(guests[i].Except, occurrence.Start)
			}
		}
	}
}

// eventOn returns the event of object for the date that the event sent in msg is about, or nil if object has no such occurrence.
func (c *Calendar) eventOn(object *ical.Component, all dates, msg, sent *ical.Component, date string) *ical.Component {
	if all[date] != nil || all.series() == nil {
		return all[date]
	}
	if !c.hasOccurrence(object, date) {
		return nil
	}
	return c.overrideFor(object, all.series(), msg, sent)
}

func (c *Calendar) guest(participant *ical.Property) Guest {
	address := ical.Address(participant)
	return Guest{
		Name:       cmp.Or(c.room(address), participant.Param("CN")),
		Address:    address,
		Answer:     partstat(participant),
		Comment:    CommentBy(participant),
		Room:       c.isBookable(address) || !ical.Person(participant),
		IsOptional: IsOptional(participant),
	}
}

// Admit applies an invitation to which the owner responds manually, and which the calendar lacks because its sender
// could not be verified or the event was deleted. A colleague's changes are already applied.
func (c *Calendar) Admit(oldObject, msg *ical.Component) Received {
	forgetful := *c
	forgetful.Seen = ""
	anybody := func(string) bool { return true }
	events := msg.Events()
	switch {
	case len(events) == 0 || methodOf(msg) != "REQUEST":
		return Received{}
	case !c.Ours(organizerOf(events[0])):
		return forgetful.ReceiveOutside(oldObject, msg, anybody)
	case oldObject == nil:
		return forgetful.Receive(nil, msg, anybody, true, true)
	}
	return Received{}
}

// OneDate returns the RECURRENCE-ID, as written in object, of the single date that msg is about. It returns ""
// for a whole series and for an event that does not recur.
func (c *Calendar) OneDate(object, msg *ical.Component) string {
	asked := c.dates(c.aligned(object, msg)).keys()
	if len(asked) != 1 || asked[0] == seriesKey {
		return ""
	}
	override := c.dates(object)[asked[0]]
	return override.Value("RECURRENCE-ID") // "" for nil
}

// WithResponse returns the owner's copy oldObject with a response (a PARTSTAT) to the invitation msg, or nil if there is nothing to
// respond to. Dates with a response of their own keep it.
func (c *Calendar) WithResponse(oldObject, msg *ical.Component, answer string) *ical.Component {
	if oldObject == nil || c.IsOrganizer(oldObject) {
		return nil
	}
	msg = c.aligned(oldObject, msg)
	newObject := c.detached(oldObject, msg).Clone()
	newDates := c.dates(newObject)
	asked := c.dates(msg)
	isAboutSeries := asked.series() != nil
	for _, date := range asked.keys() {
		if isAboutSeries || newDates[date] != nil {
			continue
		}
		if override := c.eventOn(newObject, newDates, msg, asked[date], date); override != nil {
			newObject.Sub = append(newObject.Sub, override)
			newDates[date] = override
		}
	}
	seriesResponse := partstat(c.invited(newDates.series()))
	hasResponded := false
	for date, event := range newDates {
		me := c.invited(event)
		if me == nil || isCanceled(event) {
			continue
		}
		isCovered := asked[date] != nil
		if isAboutSeries {
			isCovered = partstat(me) == seriesResponse || partstat(me) == "NEEDS-ACTION"
		}
		if isCovered {
			setResponse(me, answer)
			hasResponded = true
		}
	}
	if !hasResponded {
		return nil
	}
	return newObject
}
