package schedule

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"posthouse/freebusy/ical"
)

// Organize adjusts newObject, which the organizer writes in place of oldObject (nil for a new one), and returns the
// messages to send. Responses belong to the attendees: they are preserved, and requested again where the time has
// changed. A nil newObject means that the organizer deletes the event. Past events, such as those of an imported calendar,
// notify nobody, but colleagues' copies are still updated.
func (c *Calendar) Organize(oldObject, newObject *ical.Component) []Message {
	isOver := c.isPast(oldObject) && c.isPast(newObject)
	if isOver && (oldObject == nil || newObject == nil) {
		return nil
	}
	stamp := c.nextStamp(oldObject, newObject)
	oldDates := c.dates(oldObject)
	renumbered := dates{}
	if newObject != nil {
		c.followSeries(oldObject, newObject)
		c.keepAnsweredDates(oldObject, newObject)
		maps.Copy(renumbered, c.renumberRemainingDates(oldDates, c.dates(newObject)))
		for _, event := range newObject.Events() {
			c.prepare(oldObject, oldDates, newObject, event, stamp, isOver)
			if !isOver {
				c.place(event)
				c.placeRequested(event, oldDates.ownOrSeries(c.date(newObject, event)))
			}
		}
		c.keepSequence(oldObject, newObject, renumbered)
		if series := c.dates(newObject).series(); series != nil && oldDates.series() != nil && isRecurring(series) {
			if areValid, _ := c.keepsResponses(oldObject, oldDates, newObject, series, seriesKey); areValid {
				c.keepAbsentResponses(oldObject, oldDates, newObject, series)
			}
		}
	}
	newDates := c.dates(newObject)
	addsMinutes := isOver && hasNewFile(oldObject, newObject)
	var out []Message
	built := map[string][]Message{} // by the dates to which an attendee was and is invited
	for _, to := range c.attendees(oldObject, newObject) {
		key := fmt.Sprintf("%q %q %t %t", c.invitedTo(to, oldDates), c.invitedTo(to, newDates), c.Ours(to), c.isBookable(to))
		messages, isBuilt := built[key]
		if !isBuilt {
			messages = c.messagesTo(to, oldObject, newObject, renumbered, stamp)
			built[key] = messages
		}
		for _, m := range c.tellResource(to, oldObject, newObject, messages, stamp) {
			m.To = to
			if addsMinutes && m.Change && c.Ours(to) && !c.isBookable(to) {
				m.Quiet = true
			}
			if m.Quiet || !isOver {
				out = append(out, m)
			}
		}
	}
	if !isOver {
		out = append(out, c.corrections(oldObject, newObject, stamp)...)
	}
	return out
}

// invitedTo returns the dates of an object to which an attendee is invited.
func (c *Calendar) invitedTo(to string, all dates) []string {
	return slices.DeleteFunc(all.keys(), func(date string) bool { return c.attendee(all[date], to) == nil })
}

// prepare sets the values of newEvent that the server controls. If isOver is true, no response is requested again.
func (c *Calendar) prepare(oldObject *ical.Component, oldDates dates, newObject, newEvent *ical.Component, stamp string, isOver bool) {
	date := c.date(newObject, newEvent)
	keepsResponses, hasNewDates := c.keepsResponses(oldObject, oldDates, newObject, newEvent, date)
	if isOver {
		keepsResponses = true
		hasNewDates = false
	}
	oldEvent := oldDates.ownOrSeries(date)
	if oldEvent != nil {
		number := max(sequence(newEvent), sequence(oldEvent))
		if hasNewDates && number == sequence(oldEvent) {
			number++
		}
		setSequence(newEvent, number)
	}
	if c.Seen != "" && oldObject == nil { // the event is being restored
		setSequence(newEvent, max(sequence(newEvent), sequenceIn(c.Seen)+1))
	}
	newEvent.Set("DTSTAMP", stamp)
	c.keepPlace(newEvent, oldEvent)
	for _, guest := range newEvent.All("ATTENDEE") {
		guest.SetParam(absentParam, "")
		address := ical.Address(guest)
		if c.Mine(address) {
			if guest.Param("PARTSTAT") == "" {
				guest.SetParam("PARTSTAT", "ACCEPTED")
			}
			continue
		}
		oldGuest := c.attendee(oldEvent, address)
		if isClientScheduled(guest) && keepsResponses && oldGuest.Param(replied) != "" { // the app may not have seen the reply
			copyResponse(guest, oldGuest)
		}
		if !isServerScheduled(guest) {
			continue
		}
		isBookable := c.isBookable(address)
		if isBookable && guest.Param("CUTYPE") == "" { // so that it is not counted as a guest
			kind := "RESOURCE"
			if c.room(address) != "" {
				kind = "ROOM"
			}
			guest.SetParam("CUTYPE", kind)
		}
		mustCheckAvailability := isBookable && (hasNewDates || c.Renamed)
		switch {
		case oldGuest != nil && keepsResponses && !mustCheckAvailability:
			copyResponse(guest, oldGuest)
		case !isOver:
			requestResponse(guest)
		}
	}
}

// copyResponse copies what the organizer's event records about an attendee's reply.
func copyResponse(to, from *ical.Property) {
	for _, name := range []string{"PARTSTAT", "SCHEDULE-STATUS", replied, commented, sentByParam} {
		to.SetParam(name, from.Param(name))
	}
}

// requestResponse forgets an attendee's reply and asks for a new one.
func requestResponse(guest *ical.Property) {
	guest.SetParam("PARTSTAT", "NEEDS-ACTION")
	guest.SetParam("RSVP", "TRUE")
	guest.SetParam("SCHEDULE-STATUS", "1.0")
	guest.SetParam(replied, "")
	guest.SetParam(commented, "")
	guest.SetParam(sentByParam, "")
}

// attendees returns the attendees of the objects whom the server notifies, each by the address that appears last.
func (c *Calendar) attendees(objects ...*ical.Component) []string {
	return c.attendeesWhere(isServerScheduled, objects...)
}

// attendeesWhere is like attendees for those whose last ATTENDEE property matches.
func (c *Calendar) attendeesWhere(matches func(*ical.Property) bool, objects ...*ical.Component) []string {
	latest := map[string]*ical.Property{} // by primary address
	for _, object := range objects {
		for _, event := range orEmpty(object).Events() {
			for _, guest := range event.All("ATTENDEE") {
				address := ical.Address(guest)
				if address != "" && !c.Mine(address) {
					latest[c.primaryAddress(address)] = guest
				}
			}
		}
	}
	var addresses []string
	for _, guest := range latest {
		// The latest SCHEDULE-AGENT counts: an app that takes over also sends the cancellation.
		if matches(guest) {
			addresses = append(addresses, ical.Address(guest))
		}
	}
	slices.Sort(addresses)
	return addresses
}

// view returns the events of an object to which an attendee is invited. The series excludes the other dates.
func (c *Calendar) view(to string, object *ical.Component) dates {
	view := dates{}
	all := c.dates(object)
	for date, event := range all {
		if c.attendee(event, to) != nil {
			view[date] = forOthers(event)
			c.spellID(object.Series(c.Zone), object, view[date])
			if c.isBookable(to) {
				withholdFromRoom(view[date])
			}
		}
	}
	ical.New("", view.events()...).PackFiles(object)

	series := view.series()
	if series == nil {
		for date, event := range view {
			if !event.Private() && object.IsPrivate(all[date]) { // the attendee does not get the series that makes it private
				event.Set("CLASS", "PRIVATE")
			}
		}
		return view
	}
	for _, date := range all.keys() {
		switch {
		case view[date] != nil:
		case all[date].IsRange(): // canceled for this attendee, and made from the series so that it reveals nothing
			view[date] = c.overrideFor(ical.New("", zones(object)...), series, object, all[date])
			markCanceled(view[date], all[date])
			setSequence(view[date], max(sequence(series), sequence(all[date])))
		default:
			id := all[date].Get("RECURRENCE-ID")
			series.Add(&ical.Property{Name: "EXDATE", Params: id.Params, Value: id.Value})
		}
	}
	return view
}

// messagesTo returns the messages to one attendee. They depend only on the dates to which the attendee was and is invited,
// and on whether the attendee is a colleague or a room. renumbered has the dates whose new SEQUENCE every guest must get.
func (c *Calendar) messagesTo(to string, oldObject, newObject *ical.Component, renumbered dates, stamp string) (out []Message) {
	oldView := c.view(to, oldObject)
	newView := c.view(to, newObject)
	if len(newView) == 0 {
		if allCanceled(oldView) {
			return nil
		}
		return []Message{c.markMoved(c.cancel(to, oldObject, oldView, stamp, newObject == nil), oldObject, newObject, false)}
	}
	leavesSeries := oldView.series() != nil && newView.series() == nil
	if leavesSeries && !isCanceled(oldView.series()) {
		return c.tellRemainingDates(to, oldObject, newObject, oldView, newView, stamp)
	}
	if request, ok := c.requestTo(to, oldObject, newObject, oldView, newView, renumbered); ok {
		out = append(out, request)
	}
	if removed := c.removedDates(oldObject, newObject, oldView, newView); len(removed) > 0 {
		cancellation := c.cancel(to, oldObject, removed, stamp, false)
		out = append(out, c.markMoved(cancellation, oldObject, newObject, len(newView) >= len(oldView)))
	}
	return out
}

// requestTo returns the invitation or update for an attendee, and false if none is needed.
// For an external guest, it adds the rooms to the locations in both views.
func (c *Calendar) requestTo(to string, oldObject, newObject *ical.Component, oldView, newView, renumbered dates) (Message, bool) {
	isColleague := c.Ours(to)
	// A guest who misses a new SEQUENCE would send replies that look outdated.
	isRenumbered := func(date string) bool { return renumbered[date] != nil }
	isOutdated := c.Renamed || slices.ContainsFunc(newView.keys(), isRenumbered)
	// Only colleagues can get a quiet update.
	needsExternalUpdate := !isColleague && (isOutdated || c.hasOtherRooms(oldView, newView))
	remaining := maps.Clone(oldView)
	for date := range c.removedDates(oldObject, newObject, oldView, newView) { // their cancellation is the notification
		if !remaining[date].IsRange() {
			delete(remaining, date)
		}
	}
	notifies := needsExternalUpdate ||
		c.differs(oldObject, newObject, remaining, newView, notifyingDetails) ||
		c.hasRestoredDate(oldObject, newObject, oldView, newView)
	if !isColleague {
		c.addRoomsToLocation(oldView)
		c.addRoomsToLocation(newView)
	}
	isSplit := ContinuationUID(oldObject, newObject) != "" && c.Rejoined == nil
	if notifies && isColleague && isSplit { // the series that continues it sends the notification
		notifies = c.changedUntil(oldObject, newObject, oldView, newView)
	}
	if !notifies {
		needsQuietUpdate := isColleague && (isOutdated || c.differs(oldObject, newObject, remaining, newView, allDetails))
		if !needsQuietUpdate {
			return Message{}, false
		}
	}
	sent := newView
	if notifies && !isOutdated {
		sent = c.changedDates(oldObject, newObject, oldView, newView)
	}
	request := message("REQUEST", to, newObject, sent.events()...)
	if !isColleague { // only our calendars find a date's file in an earlier message
		request.Data.PackFiles(newObject)
	}
	request.Quiet = !notifies
	request.Change = len(oldView) > 0
	if request.Change && notifies {
		c.recordPreviousVersion(&request, oldObject, oldView)
	}
	return request, true
}

// removedDates returns the dates that an attendee has lost from a meeting that continues.
func (c *Calendar) removedDates(oldObject, newObject *ical.Component, oldView, newView dates) dates {
	removed := dates{}
	for date, id := range c.newlyExcluded(oldObject, newObject, oldView, newView) {
		removed[date] = c.single(oldObject, oldView, date, id)
	}
	for date, event := range oldView {
		if date != seriesKey && newView.ownOrSeries(date) == nil {
			removed[date] = event
		}
	}
	return removed
}

// hasRestoredDate reports whether a series has regained a date that it excluded.
func (c *Calendar) hasRestoredDate(oldObject, newObject *ical.Component, oldDates, newDates dates) bool {
	newExclusions := c.excluded(newObject, newDates.series())
	for date := range c.excluded(oldObject, oldDates.series()) {
		_, isStillExcluded := newExclusions[date]
		if !isStillExcluded && oldDates[date] == nil && c.hasOccurrence(newObject, date) {
			return true
		}
	}
	return false
}

// hasOccurrence reports whether the object has an occurrence with a recurrence ID.
func (c *Calendar) hasOccurrence(object *ical.Component, date string) bool {
	id, ok := object.Stamp(&ical.Property{Value: date}, c.Zone)
	if !ok {
		return false
	}
	all := c.dates(object)
	return all[date] != nil || all.series() != nil && isRecurring(all.series()) && object.HasDate(id.Time, c.Zone)
}

// single returns one date of a view of object, which has a series, as a separate component.
func (c *Calendar) single(object *ical.Component, view dates, date string, id ical.Stamp) *ical.Component {
	return ical.New("", append(zones(object), view.series(), view.ownOrSeries(date))...).Instance(id.Time, c.Zone)
}

// cancel builds the cancellation of some dates for one attendee. If the event continues for others, its SEQUENCE stays, so
// that the attendee can be invited again.
func (c *Calendar) cancel(to string, object *ical.Component, canceled dates, stamp string, isForEveryone bool) Message {
	var events []*ical.Component
	for _, event := range canceled.events() {
		event = event.Clone()
		event.Del("ATTACH")
		event.Set("STATUS", "CANCELLED")
		event.Set("DTSTAMP", stamp)
		c.comment(event)
		if isForEveryone {
			setSequence(event, sequence(event)+1)
		}
		events = append(events, event)
	}
	return message("CANCEL", to, object, events...)
}

// allCanceled reports whether no event takes place. It is true if there are none.
func allCanceled(all dates) bool {
	for _, event := range all {
		if !isCanceled(event) {
			return false
		}
	}
	return true
}

// detailScope selects the details of an event that are compared.
type detailScope int

const (
	// notifyingDetails justify a notification: location, status, files and links for joining.
	notifyingDetails detailScope = iota
	// allDetails adds what only colleagues' copies receive: texts, the attendee list and a location that the server wrote.
	allDetails
)

// notableDetails returns the details of an event for comparison.
func notableDetails(event *ical.Component, scope detailScope) string {
	var b strings.Builder
	for _, name := range []string{"LOCATION", "STATUS", "SUMMARY", "DESCRIPTION", "URL", "CONFERENCE", "X-MICROSOFT-ONLINEMEETINGCONFLINK"} {
		text := event.Text(name)
		switch {
		case scope == allDetails:
			b.WriteString("\n" + text)
		case event.Get(name).Param(placedParam) != "":
			b.WriteString("\n") // equal to an empty location
		case name == "LOCATION" || name == "STATUS":
			b.WriteString("\n" + text)
		case name != "SUMMARY":
			b.WriteString("\n" + strings.Join(links.FindAllString(text, -1), " "))
		}
	}
	if scope != allDetails {
		return b.String() + "\n" + attachmentIDs(event, (*ical.Property).IsFile)
	}
	b.WriteString("\n" + attachmentIDs(event, anyAttachment))
	var guests []string
	for _, guest := range event.All("ATTENDEE") {
		entry := ical.Address(guest)
		if IsOptional(guest) {
			entry += ";optional"
		}
		guests = append(guests, entry)
	}
	slices.Sort(guests)
	b.WriteString("\n" + strings.Join(guests, " "))
	if event.Private() { // guests and rooms must hide it from their colleagues too
		b.WriteString("\nprivate")
	}
	return b.String()
}

var links = regexp.MustCompile(`https?://[^\s<>"]+`)
