package schedule

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"posthouse/freebusy/ical"
)

// MaxPersonalCopies is the number of events that can be added from one message.
const MaxPersonalCopies = 50

func methodOf(msg *ical.Component) string {
	return cmp.Or(strings.ToUpper(strings.TrimSpace(msg.Value("METHOD"))), "PUBLISH")
}

// isUsable reports whether the events of a message can be stored in a calendar.
func isUsable(msg *ical.Component) bool {
	for _, event := range msg.Events() {
		lacksStart := methodOf(msg) != "CANCEL" && event.Get("DTSTART") == nil
		if event.Name != "VEVENT" || hasUnsupportedRules(event) || lacksStart {
			return false
		}
	}
	return true
}

// FirstEvent returns a message without the events whose UID differs from that of the first one, such
// as the return trip on a ticket. The result shares its contents with msg.
func FirstEvent(msg *ical.Component) *ical.Component {
	events := msg.Events()
	isOtherEvent := func(sub *ical.Component) bool {
		return sub.Name == "VEVENT" && identityOf(sub) != identityOf(events[0])
	}
	kept := slices.DeleteFunc(slices.Clone(msg.Sub), isOtherEvent)
	return &ical.Component{Name: msg.Name, Props: msg.Props, Sub: kept}
}

// identityOf returns the UID of an event, or its contents if it has none.
func identityOf(event *ical.Component) string {
	if uid := event.Value("UID"); uid != "" {
		return uid
	}
	return string(event.Bytes())
}

// PersonalCopies splits a message into one message for each event, for a user who is not invited by
// name. The copies have no organizer, guests or alarms, so that changing one sends no mail, and a
// derived UID, so that they replace no other event. It returns nil if the events are unusable or more
// than MaxPersonalCopies.
func PersonalCopies(msg *ical.Component) (copies []*ical.Component) {
	if !isUsable(msg) {
		return nil
	}
	byUID := map[string]*ical.Component{}
	for _, event := range msg.Events() {
		hash := sha256.Sum256([]byte(organizerOf(event) + "\x00" + identityOf(event)))
		uid := fmt.Sprintf("copy-%x", hash[:16])
		if byUID[uid] == nil {
			if len(copies) == MaxPersonalCopies {
				return nil
			}
			byUID[uid] = ical.New(methodOf(msg), zones(msg)...)
			copies = append(copies, byUID[uid])
		}
		event = forOthers(event)
		event.Del("ORGANIZER", "ATTENDEE")
		adoptIntendedStatus(event)
		event.Set("UID", uid)
		byUID[uid].Sub = append(byUID[uid].Sub, event)
	}
	return copies
}

// ApplyByHand returns what the calendar has once its owner has added the event in msg, or removed the
// one that msg cancels; nil means nothing. oldObject is what it has now, or nil.
func (c *Calendar) ApplyByHand(oldObject, msg *ical.Component) *ical.Component {
	if methodOf(msg) == "CANCEL" {
		return c.Without(oldObject, msg)
	}
	if methodOf(msg) == "REQUEST" && c.invitesOwner(msg) { // the owner's response and reminders are not the sender's to set
		return cmp.Or(c.Admit(oldObject, msg).Object, oldObject)
	}
	msg = c.aligned(oldObject, msg)
	sent := c.dates(msg)
	newObject := ical.New("", zones(msg)...)
	if oldObject != nil && sent.series() == nil { // the other dates stay
		isReplaced := func(sub *ical.Component) bool { return sub.Name == "VEVENT" && sent[c.date(oldObject, sub)] != nil }
		newObject = c.detached(oldObject, msg).Clone()
		newObject.Sub = slices.DeleteFunc(newObject.Sub, isReplaced)
	}
	newObject.Sub = append(newObject.Sub, sent.events()...)
	return newObject
}

// Without returns oldObject without the event or the single dates that msg is about. It returns nil if nothing remains, and
// oldObject itself if that has none of them.
func (c *Calendar) Without(oldObject, msg *ical.Component) *ical.Component {
	if oldObject == nil || c.dates(msg).series() != nil {
		return nil
	}
	msg = c.aligned(oldObject, msg)
	if slices.ContainsFunc(msg.Sub, (*ical.Component).IsRange) && c.dates(oldObject).series() != nil { // no EXDATE can say that
		return cmp.Or(c.applyCancellation(oldObject, msg).Object, oldObject)
	}
	newObject := oldObject.Clone()
	isChanged := false
	for _, event := range msg.Events() {
		id, ok := msg.RecurrenceID(event, c.Zone)
		date := c.date(msg, event)
		if !ok || !c.hasOccurrence(oldObject, date) {
			continue
		}
		isChanged = true
		newObject.Exclude(id.Time, c.Zone)
	}
	if !isChanged {
		return oldObject
	}
	if len(newObject.Events()) == 0 {
		return nil
	}
	return newObject
}
