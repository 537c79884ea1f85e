package scheduling

import (
	"strings"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/freebusy"
)

// The hours of a day that the bars show.
const firstHour, lastHour = 8, 18

// bar shows when a user or room is busy on one day.
type bar struct {
	Name    string
	Stale   bool // set if the home office is unreachable or there is no data
	Busy    []stretch
	Free    []stretch // the suggested times
	AltText string    // text equivalent for screen readers
}

// stretch is a part of the day, in minutes since firstHour.
type stretch struct{ X, W int }

func draw(l *i18n.Language, name string, t Availability, a *answer) bar {
	b := bar{Name: name, Stale: t.Unreachable || t.Until.IsZero()}
	shown := freebusy.Interval{Start: hourOf(a.Day, firstHour), End: hourOf(a.Day, lastHour)}
	part := func(i freebusy.Interval) stretch {
		x := int(i.Start.Sub(shown.Start).Minutes())
		return stretch{x, int(i.End.Sub(shown.Start).Minutes()) - x}
	}
	var words []string
	for _, x := range freebusy.Within(t.Busy, shown) {
		b.Busy = append(b.Busy, part(x.Interval))
		words = append(words, x.Start.In(a.Day.Location()).Format("15:04")+" – "+x.End.In(a.Day.Location()).Format("15:04"))
	}
	for _, c := range a.Choices {
		if c.Overlaps(shown) {
			b.Free = append(b.Free, part(c.Interval))
		}
	}
	switch {
	case t.Until.IsZero():
		b.AltText = l.T("availability unknown")
	case len(words) == 0:
		b.AltText = l.T("free")
	default:
		b.AltText = l.T("busy: %s", strings.Join(words, ", "))
	}
	return b
}

func hourOf(day time.Time, hour int) time.Time {
	return time.Date(day.Year(), day.Month(), day.Day(), hour, 0, 0, 0, day.Location())
}
