package ical

import (
	"slices"
	"strings"
	"time"

	"posthouse/freebusy"
)

// thisAndFuture is the only valid value of RANGE (RFC 5545 section 3.2.13).
const thisAndFuture = "THISANDFUTURE"

// IsRange reports whether c, which may be nil, overrides its own date and all later dates that have no override.
func (c *Component) IsRange() bool {
	return strings.EqualFold(c.Get("RECURRENCE-ID").Param("RANGE"), thisAndFuture)
}

// SetRange sets whether an override applies to the later dates too.
func (c *Component) SetRange(isRange bool) {
	id := c.Get("RECURRENCE-ID")
	switch {
	case id == nil:
	case isRange:
		id.SetParam("RANGE", thisAndFuture)
	default:
		id.SetParam("RANGE", "")
	}
}

// dateRange is an override with RANGE=THISANDFUTURE (RFC 5545 section 3.8.4.4).
type dateRange struct {
	event  *Component
	id     Stamp
	start  Stamp
	length span
}

// move returns when a later date of the series starts. The distance is kept on the wall clock, so that the time of day
// survives a change of the clocks.
func (r dateRange) move(id Stamp) Stamp {
	moved := r.start
	moved.Wall = r.start.Wall.Add(id.Wall.Sub(r.id.Wall))
	if moved.Date {
		moved.Wall = midnight(moved.Wall)
	}
	moved.Time = freebusy.At(moved.Wall, moved.Zone)
	return moved
}

// dateRanges is sorted by recurrence ID.
type dateRanges []dateRange

func (s *Series) ranges() (all dateRanges) {
	for _, e := range s.object.Sub {
		if !e.IsRange() {
			continue
		}
		id, ok := s.ID(s.object, e)
		if !ok {
			continue
		}
		start, hasStart := s.object.begins(e, s.home)
		if !hasStart { // as in a cancellation
			start = id
		}
		if start.Zone == time.UTC && !start.Date { // UTC only spells the time; the dates still follow the series' clock
			start = s.inZone(start)
		}
		all = append(all, dateRange{event: e, id: id, start: start, length: s.object.span(e, start, s.home)})
	}
	slices.SortStableFunc(all, func(a, b dateRange) int { return a.id.Compare(b.id.Time) })
	return all
}

// before returns the last range that begins before a recurrence ID.
func (all dateRanges) before(id time.Time) (r dateRange, ok bool) {
	i, _ := slices.BinarySearchFunc(all, id, func(r dateRange, id time.Time) int { return r.id.Compare(id) })
	if i == 0 {
		return r, false
	}
	return all[i-1], true
}

// advance returns an upper bound of how much earlier than its recurrence ID a date starts.
func (all dateRanges) advance() (most time.Duration) {
	const day = 24 * time.Hour // covers changes of the clocks
	for _, r := range all {
		most = max(most, r.id.Add(day).Sub(r.start.Time))
	}
	return most
}

// Override returns the component of c with a recurrence ID, or nil.
func (c *Component) Override(id time.Time, home *time.Location) *Component {
	return c.Series(home).overrides()[id.Unix()]
}

// Instance returns a copy of what c says about one date, as an override for that date alone. It returns nil if c has
// neither such an override nor a series.
func (c *Component) Instance(id time.Time, home *time.Location) *Component {
	s := c.Series(home)
	if override := s.overrides()[id.Unix()]; override != nil {
		override = override.Clone()
		override.SetRange(false)
		return override
	}
	if s.event == nil {
		return nil
	}
	return c.Single(s.event, Stamp{Time: id, Zone: home})
}

// Detach returns the override that applies to one date alone, and adds it to c if it is missing. A range that began at
// the date moves to the next one. No occurrence changes. The result is nil if Instance is.
func (c *Component) Detach(id time.Time, home *time.Location) *Component {
	override := c.Override(id, home)
	if override != nil && !override.IsRange() {
		return override
	}
	instance := c.Instance(id, home)
	if override != nil {
		c.RestartRange(id.Add(time.Second), home)
		c.remove(override)
	}
	if instance != nil {
		c.Sub = append(c.Sub, instance)
	}
	return instance
}

// RestartRange repeats the range that began before from at the first date since then that has no override. The dates
// since from then no longer depend on an earlier override. No occurrence changes.
func (c *Component) RestartRange(from time.Time, home *time.Location) {
	s := c.Series(home)
	overrides := s.overrides()
	next, ok := s.first(from, func(id Stamp) bool { return overrides[id.Unix()] == nil })
	if !ok {
		return
	}
	if r, ok := s.ranges().before(next.Time); ok && r.id.Before(from) {
		restarted := c.Single(s.event, Stamp{Time: next.Time, Zone: home})
		restarted.SetRange(true)
		c.Sub = append(c.Sub, restarted)
	}
}

// Exclude deletes one date of c.
func (c *Component) Exclude(id time.Time, home *time.Location) {
	c.remove(c.Detach(id, home))

	s := c.Series(home)
	if clock, ok := c.ClockOf(s.event, home); ok && !s.excluded()[id.Unix()] {
		s.event.Add(&Property{Name: "EXDATE", Params: clock.Params, Value: clock.Write(clock.Wall(id))})
	}
}

func (c *Component) remove(e *Component) {
	c.Sub = slices.DeleteFunc(c.Sub, func(other *Component) bool { return other == e })
}
