// Package schedule implements calendar scheduling (RFC 5546, RFC 6638): who must be notified of an
// organizer's change, what an attendee may change, how an invitation, reply or cancellation updates
// a calendar, and whether a room is available.
//
// It performs no I/O. It takes the current calendar, the incoming change and the time, and returns
// the updated calendar and the outgoing messages. These are ordinary email messages with a calendar
// part, which the caller sends. Every message carries UID, RECURRENCE-ID, SEQUENCE and DTSTAMP, so
// an outdated or duplicate message has no effect, regardless of how it arrives.
package schedule

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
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
	Method string // REQUEST, REPLY or CANCEL (RFC 5546 section 1.4)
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
	for _, e := range m.Data.Events() {
		for _, n := range []string{"UID", "RECURRENCE-ID", "SEQUENCE", "DTSTAMP"} {
			h.Write([]byte(e.Value(n) + "\x00"))
		}
		for _, a := range e.All("ATTENDEE") {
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
}

// IsOrganizer reports whether the owner is the organizer of an object.
func (c *Calendar) IsOrganizer(o *ical.Component) bool {
	for _, e := range o.Events() {
		if p := e.Get("ORGANIZER"); p != nil {
			return c.Mine(ical.Address(p))
		}
	}
	return false
}

// invited returns the owner's ATTENDEE property in an event, or nil.
func (c *Calendar) invited(e *ical.Component) *ical.Property {
	if e == nil {
		return nil
	}
	for _, a := range e.All("ATTENDEE") {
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
func CommentOf(e *ical.Component) string { return Comment(e.Text("COMMENT")) }

// CommentBy returns the comment of an attendee's reply, as recorded in the organizer's event.
func CommentBy(attendee *ical.Property) string { return attendee.Param(commented) }

// Comment returns a text as one line of at most 200 characters.
func Comment(text string) string {
	text = strings.Join(strings.Fields(text), " ")
	if r := []rune(text); len(r) > maxComment {
		return string(r[:maxComment-1]) + "…"
	}
	return text
}

// comment writes the owner's Comment into an outgoing event. If that is empty, the comment from the owner's app stays.
func (c *Calendar) comment(e *ical.Component) {
	if text := Comment(c.Comment); text != "" {
		e.Del("COMMENT")
		e.SetText("COMMENT", text)
	}
}

// dates maps recurrence IDs, as UTC times, to the components of an object. "" is the series, or the event that does not recur.
type dates map[string]*ical.Component

func (c *Calendar) dates(o *ical.Component) dates {
	d := dates{}
	if o != nil {
		series := o.Series(c.Zone)
		for _, e := range o.Events() {
			d[dateKey(series.ID(o, e))] = e
		}
	}
	return d
}

func (d dates) keys() []string { return slices.Sorted(maps.Keys(d)) }

// date returns the key in dates of a component of o.
func (c *Calendar) date(o, e *ical.Component) string { return dateKey(o.RecurrenceID(e, c.Zone)) }

func dateKey(id ical.Stamp, isOverride bool) string {
	if !isOverride {
		return ""
	}
	return ical.UTC(id.Time)
}

// excluded returns the times that the series e of o excludes, by their keys in dates. e may be nil.
func (c *Calendar) excluded(o, e *ical.Component) map[string]ical.Stamp {
	out := map[string]ical.Stamp{}
	if e != nil {
		series := o.Series(c.Zone)
		for _, p := range e.All("EXDATE") {
			for _, s := range series.Stamps(o, p) {
				out[ical.UTC(s.Time)] = s
			}
		}
	}
	return out
}

// isPast reports whether an object, which may be nil, has no future occurrence. Tasks and series whose dates are
// unknown are never over.
func (c *Calendar) isPast(o *ical.Component) bool {
	if o == nil {
		return true
	}
	for _, e := range o.Events() {
		if e.Name != "VEVENT" || e.Get("DTSTART") == nil {
			return false
		}
	}
	for _, years := range []int{1, 100} { // most running series have a date within a year
		if l, err := o.Occurrences(c.Now, c.Now.AddDate(years, 0, 0), c.Zone); err != nil || len(l) > 0 {
			return false
		}
	}
	return true
}

func sequence(e *ical.Component) int {
	n, _ := strconv.Atoi(strings.TrimSpace(e.Value("SEQUENCE")))
	return max(0, n)
}

// Version orders the versions of an object by SEQUENCE, then DTSTAMP. A caller that deletes an object stores the
// greatest Version of it and of the messages about it (Calendar.Seen).
func Version(o *ical.Component) (v string) {
	if o != nil {
		for _, e := range o.Events() {
			v = max(v, versionOf(e))
		}
	}
	return v
}

// stamped returns the DTSTAMP of a component.
func stamped(e *ical.Component) string { return strings.TrimSpace(e.Value("DTSTAMP")) }

// newer reports whether e was made after w: by SEQUENCE, then by DTSTAMP
// (RFC 5546 section 2.1.5).
func newer(e, w *ical.Component) bool {
	if isMigrated(e) || isMigrated(w) {
		return !isMigrated(e)
	}
	if a, b := sequence(e), sequence(w); a != b {
		return a > b
	}
	return stamped(e) > stamped(w)
}

// nextStamp returns the DTSTAMP for a change. It is later than any in the objects, so that two changes within a second differ.
func (c *Calendar) nextStamp(os ...*ical.Component) string {
	t := c.Now.UTC().Truncate(time.Second)
	if _, s, _ := strings.Cut(c.Seen, " "); s != "" {
		os = append(os, &ical.Component{Sub: []*ical.Component{{Name: "VEVENT", Props: []*ical.Property{{Name: "DTSTAMP", Value: s}}}}})
	}
	for _, o := range os {
		if o == nil {
			continue
		}
		for _, e := range o.Events() {
			if s, ok := o.Stamp(e.Get("DTSTAMP"), time.UTC); ok && !s.Time.Before(t) && s.Time.Before(t.Add(24*time.Hour)) {
				t = s.Time.Add(time.Second)
			}
		}
	}
	return ical.UTC(t)
}

// attendee returns the ATTENDEE property of the user with an address or alias, or nil.
func (c *Calendar) attendee(e *ical.Component, address string) *ical.Property {
	if a := attendee(e, address); a != nil || e == nil || c.Main == nil {
		return a
	}
	for _, a := range e.All("ATTENDEE") {
		if c.Main(ical.Address(a)) == c.Main(address) {
			return a
		}
	}
	return nil
}

// attendee returns the ATTENDEE property with exactly this address, or nil.
func attendee(e *ical.Component, address string) *ical.Property {
	if e != nil {
		for _, a := range e.All("ATTENDEE") {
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

func partstat(p *ical.Property) string {
	if s := strings.ToUpper(p.Param("PARTSTAT")); s != "" {
		return s
	}
	return "NEEDS-ACTION"
}

// forOthers returns a copy of e without the alarms and bookkeeping that concern only its owner.
func forOthers(e *ical.Component) *ical.Component {
	e = e.Clone()
	dropCopiedRule(e)
	e.Sub = slices.DeleteFunc(e.Sub, func(s *ical.Component) bool { return s.Name == "VALARM" })
	e.Props = slices.DeleteFunc(e.Props, func(p *ical.Property) bool {
		return strings.HasPrefix(p.Name, "X-MOZ-") || p.Name == earlierTimeProperty
	})
	for _, p := range e.Props {
		if p.Name == "ATTENDEE" || p.Name == "ORGANIZER" {
			for _, n := range []string{"SCHEDULE-AGENT", "SCHEDULE-STATUS", "SCHEDULE-FORCE-SEND", replied, commented} {
				p.SetParam(n, "")
			}
		}
	}
	return e
}

// zones returns the VTIMEZONEs of an object, which Outlook needs in every message.
func zones(o *ical.Component) (out []*ical.Component) {
	for _, s := range o.Sub {
		if s.Name == "VTIMEZONE" {
			out = append(out, s)
		}
	}
	return out
}

// message builds a message and takes ownership of the events.
func message(method, to string, o *ical.Component, events ...*ical.Component) Message {
	for _, e := range events {
		if l := e.Get("LOCATION"); l != nil {
			l.SetParam(placedParam, "")
		}
	}
	return Message{To: to, Method: method, Data: ical.New(method, append(zones(o), events...)...)}
}

// Status records the delivery status of the message to an attendee (RFC 6638 section 3.2.9): 1.1 sent to an external
// address, 1.2 delivered, 5.1 undeliverable. It reports whether the status changed.
func Status(o *ical.Component, address, status string) (changed bool) {
	for _, e := range o.Events() {
		if a := attendee(e, address); a != nil && isServerScheduled(a) && strings.HasPrefix(a.Param("SCHEDULE-STATUS"), "1.") &&
			a.Param("SCHEDULE-STATUS") < status {
			a.SetParam("SCHEDULE-STATUS", status)
			changed = true
		}
	}
	return changed
}
