package schedule

import (
	"fmt"
	"slices"
	"strings"

	"posthouse/freebusy/ical"
)

// An app may declare that it mails the participants itself (RFC 6638 section 7.1). Outlook then numbers its messages
// independently of the SEQUENCE that its CalDAV add-in uploads, so the two counters cannot be compared.

// correctionProperty marks the messages that corrections returns.
const correctionProperty = "X-POSTHOUSE-CORRECTION"

func isClientScheduled(p *ical.Property) bool {
	return strings.EqualFold(p.Param("SCHEDULE-AGENT"), "CLIENT")
}

// ClientInvites reports whether the app that wrote an object declares that it notifies a guest itself.
func ClientInvites(object *ical.Component) bool {
	return slices.ContainsFunc(orEmpty(object).Events(), func(event *ical.Component) bool {
		return slices.ContainsFunc(event.All("ATTENDEE"), isClientScheduled)
	})
}

// ScheduleOnServer makes the server responsible for notifying all participants of an object, which may be nil, even if the
// app that wrote it did so itself. SCHEDULE-AGENT=NONE stays.
func ScheduleOnServer(object *ical.Component) {
	for _, event := range orEmpty(object).Events() {
		for _, p := range event.Props {
			if isClientScheduled(p) {
				p.SetParam("SCHEDULE-AGENT", "")
			}
		}
	}
}

// CatchUp gives all events of an object the SEQUENCE of mailed, the Version of a message that the organizer's app has sent, if it is
// ahead of them. Guests would otherwise ignore the server's next message.
func CatchUp(object *ical.Component, mailed string) {
	number := sequenceIn(mailed)
	if number <= sequenceIn(Version(object)) {
		return
	}
	for _, event := range object.Events() {
		setSequence(event, number)
	}
}

// corrections returns quiet messages for the colleagues and rooms whom the organizer's app notifies. Their calendars ignore the
// app's own message if its SEQUENCE is lower than one that the server has sent.
func (c *Calendar) corrections(oldObject, newObject *ical.Component, stamp string) (out []Message) {
	if oldObject == nil && c.Seen == "" {
		return nil
	}

	oldDates := c.dates(oldObject)
	newDates := c.dates(newObject)
	built := map[string][]Message{} // as in Organize
	for _, to := range c.attendeesWhere(isClientScheduled, oldObject, newObject) {
		if !c.Ours(to) {
			continue
		}
		key := fmt.Sprintf("%q %q %t", c.invitedTo(to, oldDates), c.invitedTo(to, newDates), c.isBookable(to))
		messages, isBuilt := built[key]
		if !isBuilt {
			messages = c.messagesTo(to, oldObject, newObject, nil, stamp)
			built[key] = messages
		}
		for _, m := range messages {
			m.Data.Set(correctionProperty, "TRUE")
			m.To = to
			m.Quiet = true
			out = append(out, m)
		}
	}
	return out
}

// IsCorrection reports whether a message only updates an existing copy of a meeting. A calendar that has none must ignore it,
// because the organizer's app decides whom to invite.
func IsCorrection(msg *ical.Component) bool { return msg.Get(correctionProperty) != nil }

// answersEarlierVersion reports whether a reply in msg predates a change of the organizer's event that needs a new response.
func (c *Calendar) answersEarlierVersion(msg, reply, object, event *ical.Component, guest *ical.Property) bool {
	isOlder := sequence(reply) < sequence(event)
	return isOlder && !c.answersCurrentTime(msg, reply, object, event, guest) && !c.answersMigratedCopy(msg, reply, object, event)
}

// answersCurrentTime reports whether a reply in msg is about the time that the organizer's event has now, whatever its SEQUENCE.
func (c *Calendar) answersCurrentTime(msg, reply, object, event *ical.Component, guest *ical.Property) bool {
	if reply.Get("DTSTART") == nil || c.start(msg, reply) != c.start(object, event) {
		return false
	}
	if isRecurring(reply) && !c.isResource(guest) {
		return c.sameDates(msg, reply, object, event)
	}

	// The start does not show that a series has other dates now, or that a room has released the time in between.
	isAskedAgain := isServerScheduled(guest) && strings.HasPrefix(guest.Param("SCHEDULE-STATUS"), "1.")
	return !isAskedAgain || !isRecurring(event) && !c.isResource(guest)
}
