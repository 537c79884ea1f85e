package ical

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"posthouse/freebusy"
	"posthouse/freebusy/recurrence"
)

// maxTimesPerDay bounds the occurrences that one date can denote.
const maxTimesPerDay = 24

// Series interprets the values of EXDATE, RDATE and RECURRENCE-ID. RFC 5545 requires them to have the value type of
// the series' DTSTART, but apps also write a date for a timed series, a time for an all-day series, and omit the zone.
// It is not safe for concurrent use.
type Series struct {
	object, event *Component // event is nil if the object has no series with a start
	start         Stamp
	home          *time.Location

	times  []time.Duration   // since midnight, at which the rule has occurrences; nil until needed
	rdates map[int64][]Stamp // the RDATEs that have a time, by local day
}

// Series returns the series of a calendar object. home is the zone of dates, and of times without a zone. If the
// object has only single occurrences, values are taken as they are written.
func (c *Component) Series(home *time.Location) *Series {
	for _, e := range c.Sub {
		if e.Name != "VTIMEZONE" && e.Get("RECURRENCE-ID") == nil {
			if start, ok := c.begins(e, home); ok {
				return &Series{object: c, event: e, start: start, home: home}
			}
			break
		}
	}
	return &Series{object: c, home: home}
}

// SeriesStamps is Stamps for an EXDATE, RDATE or RECURRENCE-ID of c; see Series.Stamps.
func (c *Component) SeriesStamps(p *Property, home *time.Location) []Stamp {
	return c.Series(home).Stamps(c, p)
}

// RecurrenceID returns the occurrence that a component of c replaces; ok is false if it replaces none.
func (c *Component) RecurrenceID(e *Component, home *time.Location) (id Stamp, ok bool) {
	if e.Get("RECURRENCE-ID") == nil {
		return Stamp{}, false
	}
	return c.Series(home).ID(c, e)
}

// ID returns the occurrence that e replaces; ok is false if it replaces none. in is the calendar that contains e.
func (s *Series) ID(in, e *Component) (id Stamp, ok bool) {
	if ids := s.Stamps(in, e.Get("RECURRENCE-ID")); len(ids) > 0 {
		return ids[0], true
	}
	return Stamp{}, false
}

// Stamps returns the times that an EXDATE, RDATE or RECURRENCE-ID denotes, in the zone and value type of the series.
// The series need not have an occurrence at them. in is the calendar that contains p, and defines its zone.
func (s *Series) Stamps(in *Component, p *Property) (out []Stamp) {
	if s.event == nil {
		return in.Stamps(p, s.home)
	}
	for _, x := range in.Stamps(p, s.start.Zone) {
		switch {
		case s.start.Date:
			out = append(out, s.at(s.dayOf(x, strings.HasSuffix(strings.TrimSpace(p.Value), "Z"))))
		case !x.Date && p.Name != "RDATE":
			out = append(out, s.named(x))
		case !x.Date:
			out = append(out, s.inZone(x))
		case p.Name == "EXDATE":
			out = append(out, s.onDay(x.Wall)...)
		case p.Name == "RDATE":
			out = append(out, s.at(x.Wall.Add(timeOfDay(s.start.Wall))))
		default:
			out = append(out, s.onDay(x.Wall)[0])
		}
	}
	return out
}

// named returns the occurrence that a time denotes. Exchange can write midnight for the only occurrence of a day.
func (s *Series) named(written Stamp) Stamp {
	local := s.inZone(written)
	day := midnight(local.Wall)
	if !local.Wall.Equal(day) && !written.Wall.Equal(day) {
		return local
	}
	times := s.onDay(day)
	isAmbiguous := len(s.times) > 1 || len(s.rdates[day.Unix()]) > 1
	if isAmbiguous || slices.ContainsFunc(times, func(x Stamp) bool { return x.Equal(local.Time) }) {
		return local
	}
	return times[0]
}

// maxRules is the number of RRULEs of one component that are expanded.
const maxRules = 2

// each calls f with the recurrence IDs that DTSTART, RRULE and RDATE yield, including excluded and repeated ones. A rule's
// dates come in order, until f returns false. The error is freebusy.ErrRule.
func (s *Series) each(f func(id Stamp) bool) (err error) {
	f(s.start)
	rules := s.event.All("RRULE")
	for _, rule := range rules[:min(len(rules), maxRules)] {
		err = cmp.Or(freebusy.Repeat(rule.Value, s.start.Wall, s.start.Zone, func(wall time.Time) bool { return f(s.at(wall)) }), err)
	}
	for _, p := range s.event.All("RDATE") {
		for _, id := range s.Stamps(s.object, p) {
			f(id)
		}
	}
	return err
}

// excluded returns the Unix times of the EXDATEs.
func (s *Series) excluded() map[int64]bool {
	times := map[int64]bool{}
	for _, p := range s.event.All("EXDATE") {
		for _, id := range s.Stamps(s.object, p) {
			times[id.Unix()] = true
		}
	}
	return times
}

// overrides returns the overrides by the Unix time of their recurrence ID.
func (s *Series) overrides() map[int64]*Component {
	all := map[int64]*Component{}
	for _, e := range s.object.Sub {
		if id, ok := s.ID(s.object, e); ok {
			all[id.Unix()] = e
		}
	}
	return all
}

// first returns the earliest recurrence ID since from that is wanted and not excluded.
func (s *Series) first(from time.Time, isWanted func(Stamp) bool) (first Stamp, ok bool) {
	if s.event == nil {
		return first, false
	}
	excluded := s.excluded()
	_ = s.each(func(id Stamp) bool { // a rule that is not expanded has no dates here, as in Occurrences
		if id.Before(from) || excluded[id.Unix()] || !isWanted(id) {
			return true
		}
		if !ok || id.Before(first.Time) {
			first, ok = id, true
		}
		return false
	})
	return first, ok
}

// HasDate reports whether the series of c yields a recurrence ID and does not exclude it. Overrides do not count.
func (c *Component) HasDate(id time.Time, home *time.Location) bool {
	first, ok := c.Series(home).first(id, func(Stamp) bool { return true })
	return ok && first.Equal(id)
}

func midnight(wall time.Time) time.Time { return wall.Truncate(24 * time.Hour) }

func timeOfDay(wall time.Time) time.Duration { return wall.Sub(midnight(wall)) }

func (s *Series) at(wall time.Time) Stamp {
	return Stamp{Time: freebusy.At(wall, s.start.Zone), Wall: wall, Zone: s.start.Zone, Date: s.start.Date}
}

func (s *Series) inZone(x Stamp) Stamp {
	if x.Zone != s.start.Zone {
		x.Wall, x.Zone = freebusy.Wall(x.Time, s.start.Zone), s.start.Zone
	}
	return x
}

// dayOf returns the day of an all-day series that a value denotes. A UTC time is usually midnight in the
// writer's zone, which is not known, so that an afternoon or evening means the next day.
func (s *Series) dayOf(x Stamp, isUTC bool) time.Time {
	if !isUTC || x.Date {
		return midnight(x.Wall)
	}
	if local := freebusy.Wall(x.Time, s.home); timeOfDay(local) == 0 {
		return local
	}
	if clock := timeOfDay(x.Wall); clock > 12*time.Hour && clock%(15*time.Minute) == 0 {
		return midnight(x.Wall).AddDate(0, 0, 1)
	}
	return midnight(x.Wall)
}

// onDay returns the times, at least one, that a timed series can have on a local day. RDATEs come first.
func (s *Series) onDay(day time.Time) (out []Stamp) {
	if s.times == nil {
		s.times, s.rdates = s.ruleTimes(), map[int64][]Stamp{}
		for _, p := range s.event.All("RDATE") {
			for _, x := range s.Stamps(s.object, p) {
				if key := midnight(x.Wall).Unix(); len(s.rdates[key]) < maxTimesPerDay {
					s.rdates[key] = append(s.rdates[key], x)
				}
			}
		}
	}
	out = append(out, s.rdates[day.Unix()]...)
	for _, clock := range s.times {
		out = append(out, s.at(day.Add(clock)))
	}
	return out
}

func (s *Series) ruleTimes() (times []time.Duration) {
	rule, _ := recurrence.Parse(s.event.Value("RRULE")) // without a valid rule, DTSTART has the only time
	orDefault := func(values []int, implied int) []int {
		if len(values) == 0 {
			return []int{implied}
		}
		return values
	}
	hour, minute, second := s.start.Wall.Clock()
	for _, h := range orDefault(rule.ByHour, hour) {
		for _, m := range orDefault(rule.ByMinute, minute) {
			for _, sec := range orDefault(rule.BySecond, second) {
				if times = append(times, time.Duration(h*3600+m*60+sec)*time.Second); len(times) == maxTimesPerDay {
					return times
				}
			}
		}
	}
	return times
}
