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

func methodOf(m *ical.Component) string {
	return cmp.Or(strings.ToUpper(strings.TrimSpace(m.Value("METHOD"))), "PUBLISH")
}

// isUsable reports whether the events of a message can be stored in a calendar.
func isUsable(m *ical.Component) bool {
	return !slices.ContainsFunc(m.Events(), func(e *ical.Component) bool {
		return e.Name != "VEVENT" || hasUnsupportedRules(e) || methodOf(m) != "CANCEL" && e.Get("DTSTART") == nil
	})
}

// FirstEvent returns a message without the events whose UID differs from that of the first one, such
// as the return trip on a ticket. The result shares its contents with m.
func FirstEvent(m *ical.Component) *ical.Component {
	first, events := &ical.Component{Name: m.Name, Props: m.Props}, m.Events()
	first.Sub = slices.DeleteFunc(slices.Clone(m.Sub), func(e *ical.Component) bool {
		return e.Name == "VEVENT" && identityOf(e) != identityOf(events[0])
	})
	return first
}

// identityOf returns the UID of an event, or its contents if it has none.
func identityOf(e *ical.Component) string {
	if uid := e.Value("UID"); uid != "" {
		return uid
	}
	return string(e.Bytes())
}

// PersonalCopies splits a message into one message for each event, for a user who is not invited by
// name. The copies have no organizer, guests or alarms, so that changing one sends no mail, and a
// derived UID, so that they replace no other event. It returns nil if the events are unusable or more
// than MaxPersonalCopies.
func PersonalCopies(m *ical.Component) (copies []*ical.Component) {
	if !isUsable(m) {
		return nil
	}
	byUID := map[string]*ical.Component{}
	for _, e := range m.Events() {
		hash := sha256.Sum256([]byte(ical.Address(e.Get("ORGANIZER")) + "\x00" + identityOf(e)))
		uid := fmt.Sprintf("copy-%x", hash[:16])
		if byUID[uid] == nil {
			if len(copies) == MaxPersonalCopies {
				return nil
			}
			byUID[uid] = ical.New(methodOf(m), zones(m)...)
			copies = append(copies, byUID[uid])
		}
		e = forOthers(e)
		e.Del("ORGANIZER", "ATTENDEE")
		e.Set("UID", uid)
		byUID[uid].Sub = append(byUID[uid].Sub, e)
	}
	return copies
}

// ApplyByHand returns what the calendar has once its owner has added the event in m, or removed the
// one that m cancels; nil means nothing. old is what it has now, or nil.
func (c *Calendar) ApplyByHand(old, m *ical.Component) *ical.Component {
	if methodOf(m) == "CANCEL" {
		return c.Without(old, m)
	}
	m = c.aligned(old, m)
	dates := c.dates(m)
	o := ical.New("", zones(m)...)
	if old != nil && dates[""] == nil { // the other dates stay
		o = old.Clone()
		o.Sub = slices.DeleteFunc(o.Sub, func(e *ical.Component) bool { return e.Name == "VEVENT" && dates[c.date(old, e)] != nil })
	}
	for _, date := range dates.keys() {
		o.Sub = append(o.Sub, dates[date])
	}
	return o
}

// Without returns old without the event or the single dates that the message m is about. It returns nil if nothing remains, and old
// itself if that has none of them.
func (c *Calendar) Without(old, m *ical.Component) *ical.Component {
	if old == nil || c.dates(m)[""] != nil {
		return nil
	}
	m = c.aligned(old, m)
	o, isChanged := old.Clone(), false
	stored := c.dates(o)
	for _, e := range m.Events() {
		id, ok := m.RecurrenceID(e, c.Zone)
		date := c.date(m, e)
		if !ok || !c.hasOccurrence(old, date) {
			continue
		}
		isChanged = true
		o.Sub = slices.DeleteFunc(o.Sub, func(s *ical.Component) bool { return s == stored[date] })
		if series := stored[""]; series != nil {
			if p := o.Single(series, id).Get("RECURRENCE-ID"); p != nil { // in the zone and value type of the series
				series.Add(&ical.Property{Name: "EXDATE", Params: p.Params, Value: p.Value})
			}
		}
	}
	if !isChanged {
		return old
	} else if len(o.Events()) == 0 {
		return nil
	}
	return o
}
