// Package freebusy implements the time arithmetic of scheduling: busy intervals, conflict
// detection, finding common free time, recurrence expansion and time zone resolution.
//
// It does not read the clock and does not depend on mail or storage. Package freebusy/ical uses it
// to interpret calendar data, and package freebusy/schedule determines how a change to an event
// affects the participants.
package freebusy

import (
	"slices"
	"time"
)

// Interval is the half-open period from Start to End.
type Interval struct {
	Start time.Time `json:"start"`
	End   time.Time `json:"end"`
}

// Overlaps reports whether two intervals overlap. An empty interval overlaps only an interval that strictly contains
// it.
func (i Interval) Overlaps(o Interval) bool { return i.Start.Before(o.End) && o.Start.Before(i.End) }

// Type is the kind of a busy period, as in FBTYPE (RFC 5545 section 3.2.9).
type Type string

// The busy types. Time that no Busy covers is free.
const (
	Taken       Type = "BUSY"
	Tentative   Type = "BUSY-TENTATIVE"   // not confirmed, or not answered yet
	Unavailable Type = "BUSY-UNAVAILABLE" // out of office
)

// Busy is a period in which a user or room is not free.
type Busy struct {
	Interval
	Type Type `json:"type"`
	// Title is the event's title, if the owner shares it.
	Title string `json:"title,omitempty"`
}

// Known and Past are how far ahead and back busy times are computed when an event is written. Time beyond Known is
// unknown, and is never reported as free.
const (
	Known = 366 * 24 * time.Hour
	Past  = 31 * 24 * time.Hour
)

// Merge returns the periods sorted by start, and joins overlapping or adjacent ones that have the same type and title.
func Merge(list []Busy) []Busy {
	list = slices.Clone(list)
	slices.SortFunc(list, func(a, b Busy) int {
		if c := a.Start.Compare(b.Start); c != 0 {
			return c
		}
		return b.End.Compare(a.End)
	})
	out := list[:0]
	for _, b := range list {
		if !b.End.After(b.Start) {
			continue
		}
		joined := false
		for i := len(out) - 1; i >= 0 && !joined && i >= len(out)-3; i-- {
			if o := &out[i]; o.Type == b.Type && o.Title == b.Title && !b.Start.After(o.End) {
				if b.End.After(o.End) {
					o.End = b.End
				}
				joined = true
			}
		}
		if !joined {
			out = append(out, b)
		}
	}
	return out
}

// Within returns the periods that overlap w, clipped to w.
func Within(list []Busy, w Interval) (out []Busy) {
	for _, b := range list {
		if b.Overlaps(w) {
			if b.Start.Before(w.Start) {
				b.Start = w.Start
			}
			if b.End.After(w.End) {
				b.End = w.End
			}
			out = append(out, b)
		}
	}
	return out
}

// Hours are working hours: From to To after midnight in Zone, on the selected weekdays.
type Hours struct {
	From, To time.Duration
	Days     [7]bool // by time.Weekday
	Zone     *time.Location
}

// Office returns the default working hours, 08:00 to 18:00 from Monday to Friday.
func Office(zone *time.Location) Hours {
	return Hours{8 * time.Hour, 18 * time.Hour, [7]bool{false, true, true, true, true, true, false}, zone}
}

// step is the granularity of suggested meeting times.
const step = 30 * time.Minute

// Suggest returns the first n non-overlapping slots of the given length that lie within w and the working hours, and
// are free in every busy list. It may return fewer.
func Suggest(busy [][]Busy, w Interval, length time.Duration, h Hours, n int) (out []Interval) {
	var all []Interval
	for _, l := range busy {
		for _, b := range l {
			all = append(all, b.Interval)
		}
	}
	slices.SortFunc(all, func(a, b Interval) int { return a.Start.Compare(b.Start) })
	day := w.Start.In(h.Zone)
	for y, m, d := day.Date(); len(out) < n; d++ {
		if midnight := At(time.Date(y, m, d, 0, 0, 0, 0, time.UTC), h.Zone); !midnight.Before(w.End) {
			return out
		}
		wall := time.Date(y, m, d, 0, 0, 0, 0, time.UTC)
		if !h.Days[wall.Weekday()] {
			continue
		}
		for from := h.From; from+length <= h.To && len(out) < n; {
			s := At(wall.Add(from), h.Zone)
			slot := Interval{s, s.Add(length)}
			if slot.Start.Before(w.Start) || slot.End.After(w.End) || slices.ContainsFunc(all, slot.Overlaps) {
				from += step
				continue
			}
			out = append(out, slot)
			from += (length + step - 1) / step * step
		}
	}
	return out
}
