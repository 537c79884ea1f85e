package schedule

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"posthouse/freebusy"
	"posthouse/freebusy/editing"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/recurrence"
)

// earlierTimeProperty is the property, used only in messages, that has the event's time before the change.
const earlierTimeProperty = "X-POSTHOUSE-EARLIER"

// changedDates returns the events to send to an attendee whose view changes: those that have changed, or all if the series has.
func (c *Calendar) changedDates(oldObject, newObject *ical.Component, oldView, newView dates) dates {
	changed := dates{}
	for date, newEvent := range newView {
		oldEvent := oldView[date]
		hasSameDetails := oldEvent != nil && notableDetails(oldEvent, allDetails) == notableDetails(newEvent, allDetails)
		hasSameContent := heldContent(oldEvent) == heldContent(newEvent)
		if !hasSameContent && newView.series().Get("EXDATE") != nil {
			return newView // the guest's copy keeps canceled dates and their files until it gets the series again
		}
		if !hasSameDetails || !hasSameContent || !c.sameDates(oldObject, oldEvent, newObject, newEvent) {
			changed[date] = newEvent
		}
	}
	if len(changed) == 0 || changed.series() != nil {
		return newView
	}
	if c.hasRestoredDate(oldObject, newObject, oldView, newView) || oldView.hasDateMissingFrom(newView) {
		return newView
	}
	return changed
}

// changedUntil reports whether a shortened series has another change that justifies a notification.
func (c *Calendar) changedUntil(oldObject, newObject *ical.Component, oldView, newView dates) bool {
	for date, newEvent := range newView {
		oldEvent := oldView[date]
		if oldEvent == nil || !c.differsOnlyInEnd(oldObject, oldEvent, newObject, newEvent) {
			return true
		}
		hasOtherDetails := notableDetails(oldEvent, notifyingDetails) != notableDetails(newEvent, notifyingDetails)
		if hasOtherDetails || c.newRoom(oldEvent, newEvent) != "" {
			return true
		}
	}
	return false
}

// recordPreviousVersion lets an update say what has changed. It looks up the update's first event in the recipient's
// oldView, and sets Was, NewRoom and earlierTimeProperty from that version.
func (c *Calendar) recordPreviousVersion(update *Message, oldObject *ical.Component, oldView dates) {
	newEvent := update.Data.Events()[0]
	date := c.date(update.Data, newEvent)
	oldEvent := c.eventOn(oldObject, oldView, update.Data, newEvent, date)
	if oldEvent == nil {
		return
	}
	if address := c.newRoom(oldEvent, newEvent); address != "" {
		update.NewRoom = c.room(address)
	}
	oldEvents := []*ical.Component{oldEvent}
	if date == seriesKey {
		oldEvents = oldView.events()
	}
	update.Was = ical.New("", append(zones(oldObject), oldEvents...)...)
	earlier, isAllDay := c.Next(update.Was, oldEvent)
	if earlier.Start.IsZero() {
		return
	}
	format := ical.UTC
	if isAllDay {
		format = func(t time.Time) string { return t.In(c.Zone).Format("20060102") }
	}
	newEvent.Set(earlierTimeProperty, format(earlier.Start)+"/"+format(earlier.End))
}

// earlierTime returns the time that recordPreviousVersion has written into an event of msg.
func (c *Calendar) earlierTime(msg, event *ical.Component) (at freebusy.Interval, allDay, ok bool) {
	from, to, _ := strings.Cut(event.Value(earlierTimeProperty), "/")
	start, hasStart := msg.Stamp(&ical.Property{Value: from}, c.Zone)
	end, hasEnd := msg.Stamp(&ical.Property{Value: to}, c.Zone)
	return freebusy.Interval{Start: start.Time, End: end.Time}, start.Date, hasStart && hasEnd
}

// Next returns the time of an event of object, or the next occurrence of a series that has begun.
func (c *Calendar) Next(object, event *ical.Component) (at freebusy.Interval, allDay bool) {
	start, ok := object.Stamp(event.Get("DTSTART"), c.Zone)
	if !ok {
		return at, false
	}
	at = freebusy.Interval{Start: start.Time, End: start.Add(object.Length(event, c.Zone))}
	if isRecurring(event) && !at.End.After(c.Now) {
		upcoming, _ := object.Occurrences(c.Now, c.Now.Add(freebusy.Known), c.Zone)
		if len(upcoming) > 0 {
			at = upcoming[0].Interval
		}
	}
	return at, start.Date
}

// maxLast is the number of dates that Last expands.
const maxLast = 2000

// Last returns the last date of a series whose rule has an end. ok is false for any other event, and for 2,000 or more dates.
func (c *Calendar) Last(object, event *ical.Component) (last ical.Stamp, ok bool) {
	start, hasStart := object.Stamp(event.Get("DTSTART"), c.Zone)
	rule, err := recurrence.Parse(ruleOf(event))
	if !hasStart || err != nil {
		return last, false
	}
	if rule.Count == 0 && rule.Until == "" {
		return last, false
	}
	count := 0
	err = freebusy.Repeat(ruleOf(event), start.Wall, start.Zone, func(wall time.Time) bool {
		last = ical.Stamp{Wall: wall, Zone: start.Zone, Date: start.Date}
		count++
		return count < maxLast
	})
	last.Time = freebusy.At(last.Wall, start.Zone)
	return last, err == nil && count < maxLast
}

// ContinuationUID returns the UID of the series that continues newObject (RFC 9253 section 5, RELTYPE=NEXT) if oldObject
// did not name it yet, or "".
func ContinuationUID(oldObject, newObject *ical.Component) string {
	uid := related(newObject, "NEXT")
	if uid == related(oldObject, "NEXT") {
		return ""
	}
	return uid
}

// related returns the UID in the series' RELATED-TO of a kind, or "".
func related(object *ical.Component, kind string) string {
	if series := editing.Main(orEmpty(object)); series != nil {
		return editing.Related(series, kind)
	}
	return ""
}

// Rest returns the dates of the series oldObject after the end of newObject, as an object with another UID, or nil if there are
// none. Until that end, both must have the same dates.
func (c *Calendar) Rest(oldObject, newObject *ical.Component, uid string) *ical.Component {
	oldDates := c.dates(oldObject)
	oldSeries := oldDates.series()
	newSeries := c.dates(newObject).series()
	if oldSeries == nil || newSeries == nil {
		return nil
	}
	all, isOldKnown := c.repeats(oldObject, oldSeries)
	kept, isNewKnown := c.repeats(newObject, newSeries)
	if !isOldKnown || !isNewKnown || len(kept) >= len(all) {
		return nil
	}
	firstDate := all[len(kept)]
	first, _ := oldObject.Stamp(&ical.Property{Value: firstDate}, c.Zone)
	oldObject = oldObject.Clone()
	oldObject.RestartRange(first.Time, c.Zone)
	oldDates = c.dates(oldObject)
	series := ical.New("", zones(oldObject)...).Single(oldSeries, ical.Stamp{Time: first.Time, Zone: c.Zone})
	series.Del("RECURRENCE-ID")
	for _, p := range slices.Concat(oldSeries.All("RRULE"), oldSeries.All("RDATE"), oldSeries.All("EXDATE")) {
		series.Add(p.Clone())
	}
	for _, p := range series.All("RRULE") {
		if rule, err := recurrence.Parse(p.Value); err == nil && rule.Count > 0 {
			rule.Count = max(1, rule.Count-len(kept))
			*p = ical.Property{Name: p.Name, Value: rule.String()}
		}
	}
	rest := ical.New("", append(zones(oldObject), series)...)
	for _, date := range oldDates.keys() {
		if date >= firstDate {
			rest.Sub = append(rest.Sub, oldDates[date].Clone())
		}
	}
	for _, event := range rest.Events() {
		event.Set("UID", uid)
	}
	return rest
}

// A date gets another recurrence ID when its series moves, and another UID when the series is split. It still takes place.

// movedProperty marks a CANCEL whose dates continue under other recurrence IDs or another UID. Its value is their UID.
const movedProperty = "X-POSTHOUSE-MOVED"

// moved is Calendar.Withdrawn after such a CANCEL. It sorts before every Version, so that no invitation counts as canceled.
const moved = "+"

// Withdrawal returns Calendar.Withdrawn for the CANCEL that has removed an object.
func (c *Calendar) Withdrawal(msg *ical.Component) string {
	if msg.Get(movedProperty) != nil && c.Ours(organizerOf(msg.Events()[0])) {
		return moved
	}
	return Version(msg)
}

// markMoved makes a cancellation quiet if it only withdraws the old names of single dates, for which a colleague gets a request
// too. hasReplacements is true if the colleague is invited to as many dates of newObject as before.
func (c *Calendar) markMoved(cancellation Message, oldObject, newObject *ical.Component, hasReplacements bool) Message {
	uid := ContinuationUID(oldObject, newObject)
	if hasReplacements {
		uid = newObject.Events()[0].Value("UID")
	}
	if newObject == nil || uid == "" || !c.Ours(cancellation.To) || c.isBookable(cancellation.To) {
		return cancellation
	}

	excluded := c.excluded(newObject, c.dates(newObject).series())
	for date := range c.dates(cancellation.Data) {
		if _, isExcluded := excluded[date]; isExcluded || date == seriesKey || c.hasOccurrence(newObject, date) {
			return cancellation
		}
	}
	cancellation.Data.Set(movedProperty, uid)
	cancellation.Quiet = true
	return cancellation
}

// Rejoin is Organize for deleting a part of a split series whose dates are about to return to head, the part before it, which may
// be nil. Colleagues who are invited to head are notified by its update alone.
func (c *Calendar) Rejoin(part, head *ical.Component) []Message {
	messages := c.Organize(part, nil)
	series := c.dates(head).series()
	isNext := series != nil && c.IsOrganizer(head) && related(head, "NEXT") == part.Events()[0].Value("UID")
	for i, m := range messages {
		if isNext && c.Ours(m.To) && !c.isBookable(m.To) && c.attendee(series, m.To) != nil {
			messages[i].Data = m.Data.Clone()
			messages[i].Data.Set(movedProperty, series.Value("UID"))
			messages[i].Quiet = true
		}
	}
	return messages
}

// applyMove removes the dates that msg, which markMoved or Rejoin has marked, withdraws from oldObject.
func (c *Calendar) applyMove(oldObject, msg *ical.Component) Received {
	newObject := orEmpty(oldObject).Clone()
	sent := c.dates(msg)
	for date, event := range c.dates(newObject) {
		if withdrawn := cmp.Or(sent[date], sent.series()); withdrawn != nil && newer(withdrawn, event) {
			removeEvent(newObject, event)
		}
	}

	switch {
	case len(newObject.Events()) > 0:
		return Received{Applied: true, Object: newObject}
	case msg.Value(movedProperty) == msg.Events()[0].Value("UID"): // a removal would make the late request look outdated
		return c.applyCancellation(oldObject, msg)
	}
	return Received{Applied: true, Remove: oldObject != nil}
}
