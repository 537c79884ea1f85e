package ical

import (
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
