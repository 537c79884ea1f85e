package schedule

import (
	"slices"
	"time"

	"posthouse/freebusy/ical"
)

// Attend adjusts newObject, which an attendee writes in place of oldObject (nil for a new one), and returns the reply to
// the organizer, if any. Attendees may change their response and what only they see; other times return ErrNotYours.
// A nil newObject means that the attendee deletes the event, which declines it. A user who is not an attendee has a private
// copy. Past events cause no reply.
func (c *Calendar) Attend(oldObject, newObject *ical.Component) ([]Message, error) {
	isOver := c.isPast(oldObject) && c.isPast(newObject)
	if newObject == nil && isOver {
		return nil, nil
	}
	if newObject == nil {
		return c.leave(oldObject), nil
	}
	c.keepRoomlessDates(oldObject, newObject)
	oldDates := c.dates(oldObject)
	newDates := c.dates(newObject)
	answers := dates{}
	for _, date := range newDates.keys() {
		newEvent := newDates[date]
		oldEvent := oldDates.ownOrSeries(date)
		if err := c.keepTimes(oldObject, oldDates, newObject, newEvent, date); err != nil {
			return nil, err
		}
		me := c.invited(newEvent)
		oldMe := c.invited(oldEvent)
		if oldMe != nil {
			c.restore(newEvent, oldEvent, me)
		}
		if me == nil || isCanceled(newEvent) {
			continue
		}
		isCommentedDate := oldDates[date] == nil || newEvent.Value("RECURRENCE-ID") == c.CommentOn
		hasComment := c.Comment != "" && date != seriesKey && isCommentedDate
		if hasComment || partstat(me) != partstat(oldMe) {
			answers[date] = newEvent
		}
	}
	if oldDates.series() != nil && newDates.series() != nil { // apps drop properties that they do not know
		copyProperty(newDates.series(), oldDates.series(), refusedProperty)
	}
	for date, id := range c.newlyExcluded(oldObject, newObject, oldDates, newDates) {
		event := c.single(oldObject, oldDates, date, id)
		if start, ok := oldObject.Stamp(event.Get("DTSTART"), c.Zone); ok && c.invited(event) != nil && !isCanceled(event) {
			recordRefusal(newDates.series(), start.Time)
		}
		if c.canDecline(event) {
			c.invited(event).SetParam("PARTSTAT", "DECLINED")
			answers[date] = event
		}
	}
	if isOver {
		return nil, nil
	}
	if len(answers) == 0 && c.Comment != "" { // an unchanged response with a comment; one for the series covers its dates
		for _, date := range newDates.keys() {
			if partstat(c.invited(newDates[date])) != "NEEDS-ACTION" {
				answers[date] = newDates[date]
				break
			}
		}
	}
	return c.answer(newObject, answers), nil
}

// canDecline reports whether the owner is invited to an event that is neither declined nor canceled.
func (c *Calendar) canDecline(event *ical.Component) bool {
	me := c.invited(event)
	return me != nil && partstat(me) != "DECLINED" && !isCanceled(event)
}

// restore resets what the organizer controls in an attendee's event: the other attendees with their responses, and a
// location that the app has not synchronized yet.
func (c *Calendar) restore(newEvent, oldEvent *ical.Component, me *ical.Property) {
	var attendees []*ical.Property
	isMissing := me != nil
	for _, guest := range oldEvent.All("ATTENDEE") {
		if isMissing && c.Mine(ical.Address(guest)) {
			me.SetParam(replied, guest.Param(replied))
			attendees = append(attendees, me)
			isMissing = false
			continue
		}
		attendees = append(attendees, guest.Clone())
	}
	if isMissing {
		attendees = append(attendees, me)
	}
	position := slices.IndexFunc(newEvent.Props, func(p *ical.Property) bool { return p.Name == "ATTENDEE" })
	newEvent.Del("ATTENDEE")
	if position < 0 {
		position = len(newEvent.Props)
	}
	newEvent.Props = slices.Insert(newEvent.Props, position, attendees...)
	if p := oldEvent.Get("ORGANIZER"); p != nil {
		newEvent.Set(p.Name, p.Value, p.Params...)
	}
	if p := oldEvent.Get("LOCATION"); p != nil && !hasLocation(newEvent) {
		newEvent.Set(p.Name, p.Value, p.Params...)
	}
	for _, name := range []string{"SEQUENCE", "DTSTAMP", ical.MigratedProperty} { // the organizer's values order invitations
		if p := oldEvent.Get(name); p != nil {
			newEvent.Set(name, p.Value)
		}
	}
}

// leave declines everything that is not already declined or canceled.
func (c *Calendar) leave(object *ical.Component) []Message {
	answers := dates{}
	for date, event := range c.dates(object) {
		if !c.canDecline(event) {
			continue
		}
		event = event.Clone()
		c.invited(event).SetParam("PARTSTAT", "DECLINED")
		answers[date] = event
	}
	if series := answers.series(); series != nil { // the reply to the series covers its dates
		answers = dates{seriesKey: series}
	}
	return c.answer(object, answers)
}

// answerStamp returns the DTSTAMP for a reply. It is later than that of the previous reply, which the attendee's copy records.
func (c *Calendar) answerStamp(own *ical.Property) string { return c.stampAfter(own.Param(replied)) }

// stampAfter returns the DTSTAMP for a message that follows one with the given DTSTAMP, which may be "".
func (c *Calendar) stampAfter(previous string) string {
	if last, err := time.Parse("20060102T150405Z", previous); err == nil { // possibly from a clock that was far ahead
		return max(c.nextStamp(), ical.UTC(last.Add(time.Second)))
	}
	return c.nextStamp()
}

// answer builds one REPLY from an attendee's responses to some dates.
func (c *Calendar) answer(object *ical.Component, answers dates) []Message {
	var replies []*ical.Component
	to := ""
	for _, event := range answers.events() {
		organizer := organizerOf(event)
		if organizer == "" || c.Mine(organizer) || !isServerScheduled(event.Get("ORGANIZER")) {
			continue
		}
		to = organizer
		reply := forOthers(event)
		sender := c.invited(reply)
		me := c.invited(event)
		stamp := c.answerStamp(me)
		me.SetParam(replied, stamp)
		reply.Del("ATTENDEE", "DESCRIPTION", "ATTACH", "RRULE", "RDATE", "EXDATE", "X-ALT-DESC")
		c.spellID(object.Series(c.Zone), object, reply)
		reply.Add(sender)
		reply.Set("DTSTAMP", stamp)
		c.comment(reply)
		replies = append(replies, reply)
	}
	if to == "" {
		return nil
	}
	return []Message{message("REPLY", to, object, replies...)}
}
