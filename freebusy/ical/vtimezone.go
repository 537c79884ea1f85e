package ical

import (
	"fmt"
	"strings"
	"time"

	"posthouse/freebusy"
)

// sampledTransitions is how many transitions are examined to decide whether they recur yearly.
const sampledTransitions = 8

// TimeZone returns a VTIMEZONE with the rules of a zone from the given time on, for clients that do not know its name
// (RFC 5545 section 3.6.5).
func TimeZone(id string, zone *time.Location, from time.Time) *Component {
	c := &Component{Name: "VTIMEZONE"}
	c.SetText("TZID", id)
	at, _ := from.In(zone).ZoneBounds()
	if at.IsZero() { // from precedes the zone's first transition, or there is none
		at = time.Date(firstYear, 1, 1, 0, 0, 0, 0, zone)
	}
	var all []*Component
	for ; !at.IsZero() && len(all) < sampledTransitions; _, at = at.ZoneBounds() {
		all = append(all, yearlyObservance(at))
	}
	each := len(all) == sampledTransitions
	for i := 2; each && i < len(all); i++ {
		each = all[i].Value("RRULE") == all[i-2].Value("RRULE") && all[i].Value("TZOFFSETTO") == all[i-2].Value("TZOFFSETTO")
	}
	if each {
		all = all[:2]
	} else {
		for _, o := range all {
			o.Del("RRULE")
		}
	}
	c.Sub = all
	return c
}

// yearlyObservance returns a STANDARD or DAYLIGHT component for a transition, assuming that it recurs on the same weekday each
// year.
func yearlyObservance(at time.Time) *Component {
	_, to := at.Zone()
	_, from := at.Add(-time.Second).Zone()
	wall := at.UTC().Add(time.Duration(from) * time.Second)
	o := &Component{Name: "STANDARD"}
	if at.IsDST() {
		o.Name = "DAYLIGHT"
	}
	day := nth(wall)
	o.Set("DTSTART", wall.Format(wallFormat))
	o.Set("TZOFFSETFROM", formatOffset(from))
	o.Set("TZOFFSETTO", formatOffset(to))
	o.Set("RRULE", fmt.Sprintf("FREQ=YEARLY;BYMONTH=%d;BYDAY=%d%s", wall.Month(), day.n, Weekday(day.day)))
	return o
}

// Weekday returns the two-letter code of a day in a recurrence rule, such as MO.
func Weekday(d time.Weekday) string { return strings.ToUpper(d.String()[:2]) }

// formatOffset formats a UTC offset in seconds. It is the inverse of parseUTCOffset.
func formatOffset(seconds int) string {
	sign := '+'
	if seconds < 0 {
		sign, seconds = '-', -seconds
	}
	out := fmt.Sprintf("%c%02d%02d", sign, seconds/3600, seconds/60%60)
	if s := seconds % 60; s != 0 {
		out += fmt.Sprintf("%02d", s)
	}
	return out
}

// Clock is the zone and value type in which an event writes its times.
type Clock struct {
	Zone   *time.Location
	Date   bool // whole days
	Params []Param
	layout string
}

// Days returns the Clock of all-day events, which are interpreted in the viewer's zone.
func Days(home *time.Location) Clock {
	return Clock{home, true, []Param{{Name: "VALUE", Values: []string{"DATE"}}}, dateFormat}
}

// ClockOf returns the Clock of an event of c; home is the zone of floating times. ok is false if the event has no valid
// DTSTART.
func (c *Component) ClockOf(e *Component, home *time.Location) (k Clock, ok bool) {
	p := e.Get("DTSTART")
	s, ok := c.Stamp(p, home)
	switch {
	case !ok:
		return k, false
	case s.Date:
		return Days(home), true
	case strings.HasSuffix(strings.TrimSpace(p.Value), "Z"):
		return Clock{Zone: time.UTC, layout: utcFormat}, true
	}
	return Clock{Zone: s.Zone, Params: p.Params, layout: wallFormat}, true
}

// InZone returns the Clock for local times in a zone, and adds the zone's VTIMEZONE to c if it is missing.
func (c *Component) InZone(zone *time.Location, from time.Time) Clock {
	id := zone.String()
	if zone == time.Local {
		id = "Office"
	}
	there := false
	for _, s := range c.Sub {
		there = there || s.Name == "VTIMEZONE" && s.Text("TZID") == id
	}
	if !there {
		c.Sub = append([]*Component{TimeZone(id, zone, from)}, c.Sub...)
	}
	return Clock{zone, false, []Param{{Name: "TZID", Values: []string{id}}}, wallFormat}
}

// Wall returns the wall-clock time of an instant, expressed as UTC.
func (k Clock) Wall(t time.Time) time.Time { return freebusy.Wall(t, k.Zone) }

// At is the inverse of Wall.
func (k Clock) At(wall time.Time) time.Time { return freebusy.At(wall, k.Zone) }

// Write formats a wall-clock time, expressed as UTC, in the event's value type.
func (k Clock) Write(wall time.Time) string { return wall.Format(k.layout) }
