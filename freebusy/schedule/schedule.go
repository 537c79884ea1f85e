// Package schedule implements calendar scheduling (RFC 5546, RFC 6638): who must be notified of an
// organizer's change, what an attendee may change, how an invitation, reply or cancellation updates
// a calendar, and whether a room is available.
//
// It performs no I/O. It takes the current calendar, the incoming change and the time, and returns
// the updated calendar and the outgoing messages. These are ordinary email messages with a calendar
// part, which the caller sends. Every message carries UID, RECURRENCE-ID, SEQUENCE and DTSTAMP, so
// an outdated or duplicate message has no effect, regardless of how it arrives.
//
// An object is a VCALENDAR with the events of one UID: the series and the overrides of its single dates.
// Where two versions are compared, oldObject, oldDates and oldEvent belong to the stored one, and
// newObject, newDates and newEvent to the one that replaces it. msg is the calendar part of a message.
package schedule

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"html"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"posthouse/freebusy/ical"
)

// Message notifies one participant of a change.
type Message struct {
	To     string // mail address, in lower case
	Method string // REQUEST, REPLY, CANCEL, COUNTER or DECLINECOUNTER (RFC 5546 section 1.4)
	// Data is shared by identical messages and must not be modified.
	Data *ical.Component
	// Quiet messages update a colleague's copy without a notification.
	Quiet bool
	// Change is true if the recipient was already invited.
	Change bool
	// Was is the recipient's previous version of the first event of Data, as an object, or nil. It must not be modified.
	Was *ical.Component
	// NewRoom is the name of the room that replaces a room of Was, or "".
	NewRoom string
	// Answers is true if only the responses of other attendees have changed.
	Answers bool
	// IsHandover is true if the message makes its recipient the organizer.
	IsHandover bool
}

// Key identifies a message by its content, so a rebuilt message has the same key.
func (m *Message) Key() string {
	h := sha256.New()
	for _, s := range []string{m.Method, m.To, strconv.FormatBool(m.Quiet)} {
		h.Write([]byte(s + "\x00"))
	}
	for _, event := range m.Data.Events() {
		for _, n := range []string{"UID", "RECURRENCE-ID", "SEQUENCE", "DTSTAMP"} {
			h.Write([]byte(event.Value(n) + "\x00"))
		}
		for _, a := range event.All("ATTENDEE") {
			h.Write([]byte(ical.Address(a) + "\x00" + a.Param("PARTSTAT") + "\x00"))
		}
	}
	return hex.EncodeToString(h.Sum(nil)[:16])
}

// ErrNotYours means that an attendee has changed what only the organizer may change.
var ErrNotYours = errors.New("only the organizer can change the time of this event")

// Calendar describes the owner of the calendar that changes, and the time of the change.
type Calendar struct {
	// Address is the owner's primary address, in lower case, and Name the owner's name.
	Address, Name string
	// Mine reports whether an address is one of the owner's.
	Mine func(address string) bool
	// Ours reports whether an address belongs to the company.
	Ours func(address string) bool
	// Main returns the primary address for an alias, in lower case, and an external address unchanged. If it is nil,
	// there are no aliases.
	Main func(address string) string
	// Room returns the name of the room with an address, or "" if that is not a room. If it is nil, there are no rooms.
	Room func(address string) string
	// IsResource reports whether an address is one of the company's rooms or pieces of equipment. If it is nil, only rooms are.
	IsResource func(address string) bool

	Zone *time.Location // for dates and floating times
	Now  time.Time
	// Seen is the last known Version of a deleted object, or "". Older messages do not restore the object.
	Seen string
	// Withdrawn is the Version of the cancellation that has removed the object, or "".
	Withdrawn string
	// Comment is the owner's note for a reply or cancellation, or "".
	Comment string
	// CommentOn is the RECURRENCE-ID, as written in the object, of the occurrence that Comment is about. If it is "",
	// Comment applies to every response.
	CommentOn string
	// Renamed is true if the previous object had another UID, so that no attendee knows the new one.
	Renamed bool
	// Rejoined is the deleted part of a split series whose dates return to the object, or nil.
	Rejoined *ical.Component
	// Proposals has the proposed times that the caller stores for the object. Only the methods for proposals use or change it.
	Proposals []ProposedTime
}

// IsOrganizer reports whether the owner is the organizer of an object.
func (c *Calendar) IsOrganizer(object *ical.Component) bool {
	for _, event := range object.Events() {
		if p := event.Get("ORGANIZER"); p != nil {
			return c.Mine(ical.Address(p))
		}
	}
	return false
}

// invited returns the owner's ATTENDEE property in an event, or nil.
func (c *Calendar) invited(event *ical.Component) *ical.Property {
	if event == nil {
		return nil
	}
	for _, a := range event.All("ATTENDEE") {
		if c.Mine(ical.Address(a)) {
			return a
		}
	}
	return nil
}

// replied is the parameter that records the DTSTAMP of an attendee's latest reply.
const replied = "X-POSTHOUSE-REPLIED"

// commented is the parameter that records the comment of that reply.
const commented = "X-POSTHOUSE-COMMENT"

// maxComment is the length, in characters, to which a comment is shortened.
const maxComment = 200

// CommentOf returns the comment of a reply or cancellation, as one line.
func CommentOf(event *ical.Component) string { return Comment(event.Text("COMMENT")) }

// commentFrom is like CommentOf for a message from an attendee, who may be nil. Google writes the comment into a parameter,
// escaped both as HTML and as text.
func commentFrom(event *ical.Component, attendee *ical.Property) string {
	escaped := ical.Property{Value: attendee.Param("X-RESPONSE-COMMENT")}
	text := ical.Clean([]byte(html.UnescapeString(escaped.Text())))
	return cmp.Or(CommentOf(event), Comment(string(text)))
}

// CommentBy returns the comment of an attendee's reply, as recorded in the organizer's event.
func CommentBy(attendee *ical.Property) string { return attendee.Param(commented) }

// Comment returns a text as one line of at most 200 characters.
func Comment(text string) string {
	text = FullComment(text)
	if r := []rune(text); len(r) > maxComment {
		return string(r[:maxComment-1]) + "…"
	}
	return text
}

// FullComment returns a text as one line. A message carries all of it, although an event records only its start.
func FullComment(text string) string { return strings.Join(strings.Fields(text), " ") }

// comment writes the owner's Comment into an outgoing event. If that is empty, the comment from the owner's app stays.
func (c *Calendar) comment(event *ical.Component) {
	if text := FullComment(c.Comment); text != "" {
		event.Del("COMMENT")
		event.SetText("COMMENT", text)
	}
}

// dates maps recurrence IDs, as UTC times, to the events of an object. The series has seriesKey.
type dates map[string]*ical.Component

// seriesKey is the key in dates of the series, or of an event that does not recur. It sorts before all other keys.
const seriesKey = ""

func (c *Calendar) dates(object *ical.Component) dates {
	d := dates{}
	if object != nil {
		series := object.Series(c.Zone)
		for _, event := range object.Events() {
			d[dateKey(series.ID(object, event))] = event
		}
	}
	return d
}

func (d dates) keys() []string { return slices.Sorted(maps.Keys(d)) }

// events returns the series, followed by the overrides in the order of their dates.
func (d dates) events() (events []*ical.Component) {
	for _, date := range d.keys() {
		events = append(events, d[date])
	}
	return events
}

// series returns the series or the event that does not recur, or nil if there are only overrides.
func (d dates) series() *ical.Component { return d[seriesKey] }

// ownOrSeries returns the event for a date, or else the last range before it, or else the series, or nil.
func (d dates) ownOrSeries(date string) *ical.Component {
	if d[date] != nil {
		return d[date]
	}
	latest := seriesKey
	for first, event := range d {
		if latest < first && first < date && event.IsRange() {
			latest = first
		}
	}
	return d[latest]
}

// hasDateMissingFrom reports whether d has an event for a date for which other has none.
func (d dates) hasDateMissingFrom(other dates) bool {
	return slices.ContainsFunc(d.keys(), func(date string) bool { return other[date] == nil })
}

// date returns the key in dates of an event of object.
func (c *Calendar) date(object, event *ical.Component) string {
	return dateKey(object.RecurrenceID(event, c.Zone))
}

func dateKey(id ical.Stamp, isOverride bool) string {
	if !isOverride {
		return seriesKey
	}
	return ical.UTC(id.Time)
}

// excluded returns the times that the series event of object excludes, by their keys in dates. event may be nil.
func (c *Calendar) excluded(object, event *ical.Component) map[string]ical.Stamp {
	excluded := map[string]ical.Stamp{}
	if event == nil {
		return excluded
	}
	series := object.Series(c.Zone)
	for _, p := range event.All("EXDATE") {
		for _, start := range series.Stamps(object, p) {
			excluded[ical.UTC(start.Time)] = start
		}
	}
	return excluded
}

// isPast reports whether an object, which may be nil, has no future occurrence. Tasks and series whose dates are
// unknown are never over.
func (c *Calendar) isPast(object *ical.Component) bool {
	if object == nil {
		return true
	}
	for _, event := range object.Events() {
		if event.Name != "VEVENT" || event.Get("DTSTART") == nil {
			return false
		}
	}
	for _, years := range []int{1, 100} { // most running series have a date within a year
		upcoming, err := object.Occurrences(c.Now, c.Now.AddDate(years, 0, 0), c.Zone)
		if err != nil || len(upcoming) > 0 {
			return false
		}
	}
	return true
}

func sequence(event *ical.Component) int {
	n, _ := strconv.Atoi(strings.TrimSpace(event.Value("SEQUENCE")))
	return max(0, n)
}

func setSequence(event *ical.Component, n int) { event.Set("SEQUENCE", strconv.Itoa(n)) }

// Version orders the versions of an object by SEQUENCE, then DTSTAMP. A caller that deletes an object stores the
// greatest Version of it and of the messages about it (Calendar.Seen).
func Version(object *ical.Component) (v string) {
	if object != nil {
		for _, event := range object.Events() {
			v = max(v, versionOf(event))
		}
	}
	return v
}

// sequenceIn returns the SEQUENCE of a Version.
func sequenceIn(version string) int {
	digits, _, _ := strings.Cut(version, " ")
	n, _ := strconv.Atoi(digits)
	return n
}

// stamped returns the DTSTAMP of a component.
func stamped(event *ical.Component) string { return strings.TrimSpace(event.Value("DTSTAMP")) }

// newer reports whether event was made after other: by SEQUENCE, then by DTSTAMP (RFC 5546 section 2.1.5).
func newer(event, other *ical.Component) bool {
	if isMigrated(event) || isMigrated(other) {
		return !isMigrated(event)
	}
	if sequence(event) != sequence(other) {
		return sequence(event) > sequence(other)
	}
	return stamped(event) > stamped(other)
}

// nextStamp returns the DTSTAMP for a change. It is later than any in the objects, so that two changes within a second differ.
func (c *Calendar) nextStamp(objects ...*ical.Component) string {
	next := c.Now.UTC().Truncate(time.Second)
	if _, seenStamp, _ := strings.Cut(c.Seen, " "); seenStamp != "" {
		deleted := &ical.Component{Name: "VEVENT"}
		deleted.Set("DTSTAMP", seenStamp)
		objects = append(objects, ical.New("", deleted))
	}
	for _, object := range objects {
		for _, event := range orEmpty(object).Events() {
			stamp, ok := object.Stamp(event.Get("DTSTAMP"), time.UTC)
			isWithinADay := !stamp.Before(next) && stamp.Before(next.Add(24*time.Hour))
			if ok && isWithinADay {
				next = stamp.Add(time.Second)
			}
		}
	}
	return ical.UTC(next)
}

// organizerOf returns the address of an event's organizer, or "".
func organizerOf(event *ical.Component) string { return ical.Address(event.Get("ORGANIZER")) }

// isOrganizedBy reports whether the organizer of an object's first event is the user with an address or alias.
func (c *Calendar) isOrganizedBy(object *ical.Component, address string) bool {
	return c.isSameUser(organizerOf(object.Events()[0]), address)
}

// attendee returns the ATTENDEE property of the user with an address or alias, or nil.
func (c *Calendar) attendee(event *ical.Component, address string) *ical.Property {
	if exact := attendee(event, address); exact != nil {
		return exact
	}
	if event == nil || c.Main == nil {
		return nil
	}
	for _, a := range event.All("ATTENDEE") {
		if c.Main(ical.Address(a)) == c.Main(address) {
			return a
		}
	}
	return nil
}

// attendee returns the ATTENDEE property with exactly this address, or nil.
func attendee(event *ical.Component, address string) *ical.Property {
	if event != nil {
		for _, a := range event.All("ATTENDEE") {
			if ical.Address(a) == address {
				return a
			}
		}
	}
	return nil
}

// isServerScheduled reports whether the server notifies an attendee or organizer. An app may declare that it does so itself (RFC
// 6638 section 7.1).
func isServerScheduled(p *ical.Property) bool {
	switch strings.ToUpper(p.Param("SCHEDULE-AGENT")) {
	case "CLIENT", "NONE":
		return false
	}
	return true
}

// isServerScheduledGuest reports whether an attendee is not the owner, and is notified by the server.
func (c *Calendar) isServerScheduledGuest(attendee *ical.Property) bool {
	return isServerScheduled(attendee) && !c.Mine(ical.Address(attendee))
}

// partstat returns an attendee's response, which is NEEDS-ACTION for nil.
func partstat(attendee *ical.Property) string {
	return cmp.Or(strings.ToUpper(attendee.Param("PARTSTAT")), "NEEDS-ACTION")
}

// setResponse sets an attendee's PARTSTAT and removes the request for it.
func setResponse(attendee *ical.Property, response string) {
	attendee.SetParam("PARTSTAT", response)
	attendee.SetParam("RSVP", "")
}

func removeProperty(event *ical.Component, p *ical.Property) {
	event.Props = slices.DeleteFunc(event.Props, func(other *ical.Property) bool { return other == p })
}

func removeEvent(object, event *ical.Component) {
	object.Sub = slices.DeleteFunc(object.Sub, func(other *ical.Component) bool { return other == event })
}

// forOthers returns a copy of an event without the alarms and bookkeeping that concern only its owner.
func forOthers(event *ical.Component) *ical.Component {
	event = event.Clone()
	dropCopiedRule(event)
	event.Sub = slices.DeleteFunc(event.Sub, func(s *ical.Component) bool { return s.Name == "VALARM" })
	event.Props = slices.DeleteFunc(event.Props, func(p *ical.Property) bool {
		return strings.HasPrefix(p.Name, "X-MOZ-") || p.Name == earlierTimeProperty || p.Name == refusedProperty
	})
	for _, p := range event.Props {
		if p.Name == "ATTENDEE" || p.Name == "ORGANIZER" {
			for _, n := range []string{"SCHEDULE-AGENT", "SCHEDULE-STATUS", "SCHEDULE-FORCE-SEND", replied, commented, intendedParam, absentParam} {
				p.SetParam(n, "")
			}
		}
	}
	return event
}

// zones returns the VTIMEZONEs of an object, which Outlook needs in every message.
func zones(object *ical.Component) (out []*ical.Component) {
	for _, s := range object.Sub {
		if s.Name == "VTIMEZONE" {
			out = append(out, s)
		}
	}
	return out
}

// hasZone reports whether an object has a VTIMEZONE with the TZID of zone.
func hasZone(object, zone *ical.Component) bool {
	return slices.ContainsFunc(zones(object), func(other *ical.Component) bool { return other.Value("TZID") == zone.Value("TZID") })
}

// newObjectWithZones returns an object without events that has the VTIMEZONEs of msg, and those that only oldObject has.
// oldObject may be nil.
func newObjectWithZones(msg, oldObject *ical.Component) *ical.Component {
	object := ical.New("")
	for _, zone := range append(zones(msg), zones(orEmpty(oldObject))...) {
		if !hasZone(object, zone) {
			object.Sub = append(object.Sub, zone)
		}
	}
	return object
}

// message builds a message with the time zones of object, and takes ownership of the events.
func message(method, to string, object *ical.Component, events ...*ical.Component) Message {
	for _, event := range events {
		if location := event.Get("LOCATION"); location != nil {
			location.SetParam(placedParam, "")
		}
	}
	return Message{To: to, Method: method, Data: ical.New(method, append(zones(object), events...)...)}
}

// Status records the delivery status of the message to an attendee (RFC 6638 section 3.2.9): 1.1 sent to an external
// address, 1.2 delivered, 5.1 undeliverable. It reports whether the status changed.
func Status(object *ical.Component, address, status string) (changed bool) {
	for _, event := range object.Events() {
		guest := attendee(event, address)
		if guest == nil || !isServerScheduled(guest) {
			continue
		}
		current := guest.Param("SCHEDULE-STATUS")
		if strings.HasPrefix(current, "1.") && current < status {
			guest.SetParam("SCHEDULE-STATUS", status)
			changed = true
		}
	}
	return changed
}
