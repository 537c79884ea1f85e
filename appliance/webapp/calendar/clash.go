package calendar

import (
	"slices"
	"time"

	"posthouse/freebusy"
)

// dates are when the event of a form takes place, as far as busy times are known.
func (p *eventPage) dates() []freebusy.Interval {
	out := []freebusy.Interval{p.Interval}
	i := slices.IndexFunc(repeats, func(r repeat) bool { return r.Key == p.Repeats })
	if i < 0 || p.Repeats == "" || p.Name != "" && p.Scope == one {
		return out
	}
	zone, until := p.Start.Location(), p.Start.Add(freebusy.Known)
	if !p.Until.IsZero() && p.Until.Before(until) {
		until = midnight(p.Until, 1)
	}
	start := freebusy.Wall(p.Start, zone)
	freebusy.Repeat(repeats[i].rule(start), start, zone, func(wall time.Time) bool {
		at := freebusy.At(wall, zone)
		if at.After(p.Start) && at.Before(until) {
			out = append(out, freebusy.Interval{Start: at, End: at.Add(p.End.Sub(p.Start))})
		}
		return at.Before(until)
	})
	return out
}
