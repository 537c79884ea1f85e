package schedule

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"posthouse/freebusy/ical"
)

// Received is the effect of a message on a calendar.
type Received struct {
	// Applied is true if the calendar has the change, now or from before, so that the message need not be read as mail.
	Applied bool
	// Object is the new version to store, or nil for no change. Remove is true if the object must be deleted.
	Object *ical.Component
	Remove bool
	// Inbox is true if the owner should be notified.
	Inbox bool
	// Tell has the messages to send as a result.
	Tell []Message
	// Answer is the address of an attendee whose reply has changed the organizer's object, or "". ShareAnswers passes the
	// reply on to colleagues.
	Answer string
}

// maxMessageEvents is the largest number of events in a message that is applied.
const maxMessageEvents = 500

func hasValidEventCount(msg *ical.Component) bool {
	count := len(msg.Events())
	return count > 0 && count <= maxMessageEvents
}

// isAboutOneMeeting reports whether a message has only events or tasks, which share a UID, and not too many of them.
func isAboutOneMeeting(msg *ical.Component) bool {
	if !hasValidEventCount(msg) {
		return false
	}
	events := msg.Events()
	uid := events[0].Value("UID")
	for _, event := range events {
		isSchedulable := event.Name == "VEVENT" || event.Name == "VTODO"
		if !isSchedulable || event.Value("UID") != uid {
			return false
		}
	}
	return uid != ""
}

// namesOtherOrganizer reports whether an event of msg has a different organizer. Applying it could make the owner the
// organizer of the sender's text, or send that text to a third party in a reply.
func (c *Calendar) namesOtherOrganizer(msg *ical.Component, organizer string) bool {
	isOther := func(event *ical.Component) bool {
		return organizerOf(event) != "" && !c.isSameUser(organizerOf(event), organizer)
	}
	return slices.ContainsFunc(msg.Events(), isOther)
}

// invitesOwner reports whether the owner is an attendee of an event of msg.
func (c *Calendar) invitesOwner(msg *ical.Component) bool {
	return slices.ContainsFunc(msg.Events(), func(event *ical.Component) bool { return c.invited(event) != nil })
}

// Receive applies an RFC 5546 message to oldObject, the object with its UID or nil. from reports whether an address is the
// sender's, and known is true if the sender has signed in. Of other senders, only a reply about the sender is
// trusted. A message that is not Applied remains ordinary mail.
func (c *Calendar) Receive(oldObject, msg *ical.Component, from func(address string) bool, known, quiet bool) Received {
	if !isAboutOneMeeting(msg) {
		return Received{}
	}
	msg = c.aligned(oldObject, msg)
	oldObject = c.detached(oldObject, msg)
	organizer := organizerOf(msg.Events()[0])
	method := methodOf(msg)
	switch {
	case method == "REPLY":
		wasDeleted := oldObject == nil && c.Seen != ""
		if wasDeleted && known && c.Mine(organizer) {
			return Received{Applied: true}
		}
		return c.applyReply(oldObject, msg, from)
	case !known || !from(organizer) || c.Mine(organizer) || c.namesOtherOrganizer(msg, organizer):
		return Received{}
	case oldObject == nil && Version(msg) <= c.Seen:
		return Received{Applied: true}
	case oldObject != nil && !c.isOrganizedBy(oldObject, organizer):
		return Received{} // the UID belongs to another organizer
	case method == "REQUEST" && c.invitesOwner(msg):
		return c.applyInvitation(oldObject, msg, quiet)
	case method == "CANCEL" && msg.Get(movedProperty) != nil && c.Ours(organizer):
		return c.applyMove(oldObject, msg)
	case method == "CANCEL":
		return c.applyCancellation(oldObject, msg)
	}
	return Received{}
}

// applyInvitation applies a REQUEST. A message with the series contains the whole event; one without it contains single dates.
func (c *Calendar) applyInvitation(oldObject, msg *ical.Component, quiet bool) Received {
	oldDates := c.dates(oldObject)
	newDates := c.dates(msg)
	series := newDates.series()
	if series != nil { // a message about one date may have overtaken it
		for date, oldEvent := range oldDates {
			if newDates[date] == nil && newer(oldEvent, series) && !isCanceled(oldEvent) {
				newDates[date] = oldEvent
			}
		}
	}
	isChanged := false
	for _, date := range newDates.keys() {
		newEvent := newDates[date]
		newEvent.Del(earlierTimeProperty)
		if oldDates[date] != nil && !newer(newEvent, oldDates[date]) {
			newDates[date] = oldDates[date]
			continue
		}
		isChanged = true
		adoptIntendedStatus(newEvent)
		keepsResponses, _ := c.keepsResponses(oldObject, oldDates, msg, newEvent, date)
		if !keepsResponses && partstat(c.invited(newEvent)) != "DECLINED" {
			quiet = false // the notifying message has not arrived yet
		}
		if oldEvent := oldDates.ownOrSeries(date); oldEvent != nil {
			c.keepOwnResponse(newEvent, oldEvent, keepsResponses)
			c.keepOwn(newEvent, oldEvent)
		}
	}
	if !isChanged {
		return Received{Applied: true}
	}
	if series == nil { // the message has single dates, so the others stay
		for date, oldEvent := range oldDates {
			if newDates[date] == nil {
				newDates[date] = oldEvent
			}
		}
	}
	dropContinuations(oldDates, newDates)
	newObject := newObjectWithZones(msg, oldObject)
	newObject.Sub = append(newObject.Sub, newDates.events()...)
	newObject = newObject.Clone() // it shares events with oldObject
	replies := c.answer(newObject, c.keepRefusals(newObject, c.refusals(oldObject)))
	newObject.PackFiles(oldObject)
	return Received{Applied: true, Object: newObject, Inbox: !quiet, Tell: replies}
}

// keepOwnResponse copies the DTSTAMP of the owner's last reply to a new version, and the response too if it remains valid,
// which it does until the time changes or the event is canceled.
func (c *Calendar) keepOwnResponse(newEvent, oldEvent *ical.Component, keepsTime bool) {
	me := c.invited(newEvent)
	oldMe := c.invited(oldEvent)
	if me == nil || oldMe == nil {
		return
	}
	if keepsTime && !isCanceled(oldEvent) {
		me.SetParam("PARTSTAT", oldMe.Param("PARTSTAT"))
		setSentBy(me, SentBy(oldMe))
	}
	me.SetParam(replied, oldMe.Param(replied))
}

func orEmpty(object *ical.Component) *ical.Component {
	if object == nil {
		return &ical.Component{}
	}
	return object
}

// intendedParam records on ORGANIZER whether the organizer's Outlook wants the time shown as FREE or BUSY. If TRANSP differs,
// it is the owner's choice.
const intendedParam = "X-POSTHOUSE-INTENDED"

// adoptIntendedStatus makes an invitation transparent that its organizer wants shown as free.
func adoptIntendedStatus(event *ical.Component) {
	status := strings.TrimSpace(event.Value(ical.IntendedStatus))
	if strings.EqualFold(status, "FREE") {
		event.Set("TRANSP", "TRANSPARENT")
	}
	if organizer := event.Get("ORGANIZER"); organizer != nil && status != "" {
		organizer.SetParam(intendedParam, shownAs(event))
	}
}

func shownAs(event *ical.Component) string {
	if event.IsFree() {
		return "FREE"
	}
	return "BUSY"
}

// keepOwn copies the owner's alarms, TRANSP and privacy to a new version.
func (c *Calendar) keepOwn(newEvent, oldEvent *ical.Component) {
	newEvent.Sub = slices.DeleteFunc(newEvent.Sub, func(sub *ical.Component) bool { return sub.Name == "VALARM" })
	for _, sub := range oldEvent.Sub {
		if sub.Name == "VALARM" {
			newEvent.Sub = append(newEvent.Sub, sub.Clone())
		}
	}
	intended := oldEvent.Get("ORGANIZER").Param(intendedParam)
	isStated := intended != "" || oldEvent.Get("TRANSP") != nil
	if isStated && intended != shownAs(oldEvent) {
		newEvent.Set("TRANSP", cmp.Or(oldEvent.Value("TRANSP"), "OPAQUE"))
	}
	if oldEvent.Private() && !newEvent.Private() { // the owner may have made it private, so only the owner reveals it
		newEvent.Set("CLASS", "PRIVATE")
	}
}

// applyCancellation marks an event, or some of its dates, as canceled.
func (c *Calendar) applyCancellation(oldObject, msg *ical.Component) Received {
	oldDates := c.dates(oldObject)
	if len(oldDates) == 0 {
		return Received{Applied: true} // never received, or deleted
	}
	newObject := oldObject.Clone()
	newDates := c.dates(newObject)
	isChanged := false
	for date, cancellation := range c.dates(msg) {
		oldEvent := oldDates.ownOrSeries(date)
		if oldEvent == nil || !newer(cancellation, oldEvent) {
			continue
		}
		isChanged = true
		if date == seriesKey || cancellation.IsRange() { // RFC 5546 section 3.2.5
			for later, event := range newDates {
				if later >= date && (!outlives(event, cancellation) || isMigrated(event)) {
					markCanceled(event, cancellation)
				}
			}
		}
		switch {
		case date == seriesKey:
		case newDates[date] != nil:
			markCanceled(newDates[date], cancellation)
			newDates[date].SetRange(cancellation.IsRange())
		default:
			override := forOthers(cancellation)
			override.Set("STATUS", "CANCELLED")
			newObject.Sub = append(newObject.Sub, override)
		}
	}
	switch {
	case !isChanged:
		return Received{Applied: true}
	case c.isUndone(oldObject, newObject, msg):
		return Received{Applied: true, Remove: true, Inbox: true}
	}
	return Received{Applied: true, Object: newObject, Inbox: true}
}

// markCanceled cancels an event and gives it the version of the cancellation.
func markCanceled(event, cancellation *ical.Component) {
	event.Set("STATUS", "CANCELLED")
	event.Set("SEQUENCE", cancellation.Value("SEQUENCE"))
	event.Set("DTSTAMP", stamped(cancellation))
}

// undoWindow is how long organizers are offered Undo.
const undoWindow = 10 * time.Minute

// isUndone reports whether the cancellation msg leaves nothing worth keeping: the whole event is canceled, and it was
// either withdrawn before the owner responded or the later part of a series that is in the calendar.
func (c *Calendar) isUndone(oldObject, newObject, msg *ical.Component) bool {
	if !allCanceled(c.dates(newObject)) {
		return false
	}
	if related(oldObject, "FIRST") != "" {
		return true
	}
	canceledAt, ok := msg.Stamp(msg.Events()[0].Get("DTSTAMP"), time.UTC)
	if !ok {
		return false
	}
	for _, event := range oldObject.Events() {
		invitedAt, ok := oldObject.Stamp(event.Get("DTSTAMP"), time.UTC)
		if !ok || canceledAt.Sub(invitedAt.Time) > undoWindow {
			return false
		}
		if me := c.invited(event); me == nil || partstat(me) != "NEEDS-ACTION" {
			return false
		}
	}
	return true
}

// maxAnsweredBytes is the size up to which replies add overrides to an object. The rest is left for the other replies.
const maxAnsweredBytes = ical.MaxSize - 64<<10

// applyReply records an attendee's reply in the organizer's event.
func (c *Calendar) applyReply(oldObject, msg *ical.Component, from func(string) bool) Received {
	if oldObject == nil || !c.IsOrganizer(oldObject) {
		return Received{}
	}
	newObject := oldObject.Clone()
	newDates := c.dates(newObject)
	replies := c.dates(msg)
	c.extendToUnchangedDates(newObject, newDates, replies, from)
	isSender := func(p *ical.Property) bool { return p.Name == "ATTENDEE" && from(ical.Address(p)) }
	isFromGuest := false
	respondent := ""
	// The series comes last, so that an override created from it starts with the previous response.
	for _, date := range slices.Backward(replies.keys()) {
		reply := replies[date]
		i := slices.IndexFunc(reply.Props, isSender)
		if i < 0 {
			continue
		}
		sender := reply.Props[i]
		address := ical.Address(sender)
		if c.attendee(newDates.ownOrSeries(date), address) == nil {
			continue
		}
		isFromGuest = true
		event := newDates[date]
		isNewOverride := event == nil
		if isNewOverride {
			if !c.hasOccurrence(oldObject, date) {
				continue // the date was canceled meanwhile
			}
			event = c.overrideFor(newObject, newDates.series(), msg, reply)
		}
		guest := c.attendee(event, address)
		if c.isOutdatedReply(msg, reply, newObject, event, guest) {
			continue
		}
		comment := commentFrom(reply, sender)
		if comment == CommentOf(event) { // the attendee's app has echoed the organizer's comment
			comment = ""
		}
		hasReplied := guest.Param(replied) != "" && guest.Param("SCHEDULE-STATUS") == "2.0"
		isRepeated := hasReplied && partstat(guest) == partstat(sender) && guest.Param(commented) == comment
		isCovered := replies.series() != nil || slices.ContainsFunc(msg.Sub, (*ical.Component).IsRange)
		isException := isNewOverride && isCovered // the answer to the series or range is about to change
		if isRepeated && !isException {
			continue
		}
		setResponse(guest, partstat(sender))
		guest.SetParam("SCHEDULE-STATUS", "2.0")
		guest.SetParam(replied, stamped(reply))
		guest.SetParam(commented, comment)
		setSentBy(guest, SentBy(sender))
		if c.room(address) != "" {
			c.place(event)
		}
		if date == seriesKey && c.isResource(guest) {
			c.extendBooking(newObject, newDates, replies, address)
		}
		if isNewOverride {
			newObject.Sub = append(newObject.Sub, event)
		}
		respondent = address
	}
	if respondent == "" {
		return Received{Applied: isFromGuest}
	}
	if len(newObject.Sub) > len(oldObject.Sub) && len(newObject.Bytes()) > maxAnsweredBytes {
		return Received{}
	}
	return Received{Applied: true, Object: newObject, Inbox: true, Answer: respondent}
}

// isOutdatedReply reports whether a reply in msg is about an earlier time of the organizer's event, or is not later than
// the guest's last reply.
func (c *Calendar) isOutdatedReply(msg, reply, object, event *ical.Component, guest *ical.Property) bool {
	if c.answersEarlierVersion(msg, reply, object, event, guest) {
		return true
	}
	if stamped(reply) <= guest.Param(replied) {
		return true
	}
	// A date that was moved and then reset has its former SEQUENCE again.
	return c.isResource(guest) && reply.Get("DTSTART") != nil && c.start(msg, reply) != c.start(object, event)
}

// AnswerOf returns the part of a REPLY that concerns its sender, for forwarding, or nil if there is none.
func AnswerOf(msg *ical.Component, from func(address string) bool) *ical.Component {
	msg = msg.Clone()
	isOtherAttendee := func(p *ical.Property) bool { return p.Name == "ATTENDEE" && !from(ical.Address(p)) }
	for _, sub := range msg.Sub {
		sub.Props = slices.DeleteFunc(sub.Props, isOtherAttendee)
	}
	msg.Sub = slices.DeleteFunc(msg.Sub, func(sub *ical.Component) bool { return sub.Name != "VTIMEZONE" && sub.Get("ATTENDEE") == nil })
	if len(msg.Events()) == 0 {
		return nil
	}
	return msg
}

// MaxSharing is the largest number of attendees who receive each other's responses. Each gets the whole list every
// time, and nobody reads a longer one. Larger meetings share only a room's response, because it sets the location.
const MaxSharing = 50

// ShareAnswers returns quiet messages that update the colleagues' copies of the organizer's object after some
// attendees have replied, or nil if none are needed. The caller batches replies: one call serves any number of them.
// If there are messages, the object gets their newer DTSTAMP.
func (c *Calendar) ShareAnswers(object *ical.Component, answered []string) (out []Message) {
	recipients := c.attendees(object)
	isRoom := func(address string) bool { return c.room(address) != "" }
	isLarge := len(recipients) > MaxSharing || len(recipients)*object.FileBytes() > maxSharedFileBytes
	if isLarge && !slices.ContainsFunc(answered, isRoom) {
		return nil
	}
	respondents := map[string]bool{}
	for _, address := range answered {
		respondents[c.primaryAddress(address)] = true
	}
	isSeries := IsRecurring(object)
	recipients = slices.DeleteFunc(recipients, func(to string) bool {
		if isSeries && c.isBookable(to) {
			return true // its booking does not depend on the responses
		}
		isOnlyRespondent := len(respondents) == 1 && respondents[c.primaryAddress(to)]
		return !c.Ours(to) || isOnlyRespondent
	})
	if len(recipients) == 0 {
		return nil
	}
	stamp := c.nextStamp(object)
	for _, event := range object.Events() {
		event.Set("DTSTAMP", stamp)
	}
	all := c.dates(object)
	built := map[string]Message{} // by the dates to which an attendee is invited
	for _, to := range recipients {
		key := fmt.Sprintf("%q %t", c.invitedTo(to, all), c.isBookable(to))
		update, isBuilt := built[key]
		if !isBuilt {
			update = message("REQUEST", to, object, c.view(to, object).events()...)
			update.Quiet = true
			update.Answers = true
			built[key] = update
		}
		update.To = to
		out = append(out, update)
	}
	return out
}
