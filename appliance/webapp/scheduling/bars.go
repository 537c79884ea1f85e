package scheduling

import (
	"strings"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/freebusy"
)

// The hours of a day that this package's pages show.
const firstHour, lastHour = 8, 18

// Timeline is the part of a day that bars show.
type Timeline struct {
	Day                 time.Time // any time of the day, in the time zone for display
	FirstHour, LastHour int       // from 0 to 24
}

// Bar shows when a user or room is busy during a Timeline.
type Bar struct {
	Name      string
	IsStale   bool // the home office is unreachable
	IsUnknown bool // there is no data for that day
	Busy      []Stretch
	Off       []Stretch // outside the working hours
	AltText   string    // text equivalent for screen readers
}

// Stretch is a part of a Timeline, in minutes of the wall clock since its first hour.
type Stretch struct {
	X, W        int
	IsTentative bool
}

// Minutes returns the width of the timeline.
func (t Timeline) Minutes() int { return 60 * (t.LastHour - t.FirstHour) }

// Hour returns a full hour of the day.
func (t Timeline) Hour(hour int) time.Time {
	return freebusy.At(time.Date(t.Day.Year(), t.Day.Month(), t.Day.Day(), hour, 0, 0, 0, time.UTC), t.Day.Location())
}

// Interval returns the period that the timeline covers.
func (t Timeline) Interval() freebusy.Interval {
	return freebusy.Interval{Start: t.Hour(t.FirstHour), End: t.Hour(t.LastHour)}
}

// Stretch returns the position of a period, clipped to the timeline. Its width is 0 if the period is not visible.
func (t Timeline) Stretch(i freebusy.Interval) Stretch {
	shown := t.Interval()
	position := func(at time.Time) int {
		switch at = at.In(t.Day.Location()); {
		case !at.After(shown.Start):
			return 0
		case !at.Before(shown.End):
			return t.Minutes()
		}
		return 60*(at.Hour()-t.FirstHour) + at.Minute()
	}
	x := position(i.Start)
	return Stretch{X: x, W: max(0, position(i.End)-x)}
}

// Bar returns the bar of a user or room.
func (t Timeline) Bar(l *i18n.Language, name string, a Availability) Bar {
	shown, zone := t.Interval(), t.Day.Location()
	if a.Until.Before(shown.End) {
		return Bar{Name: name, IsUnknown: true, AltText: l.T("availability unknown")}
	}
	b := Bar{Name: name, IsStale: a.Unreachable, AltText: l.T("free")}
	for _, x := range OffHours(a.Hours, shown) {
		b.Off = append(b.Off, t.Stretch(x.Interval))
	}
	var texts []string
	for _, x := range freebusy.Within(a.Busy, shown) {
		s := t.Stretch(x.Interval)
		s.IsTentative = x.Type == freebusy.Tentative
		b.Busy, texts = append(b.Busy, s), append(texts, l.Time(x.Start.In(zone))+" – "+l.Time(x.End.In(zone)))
	}
	if len(texts) > 0 {
		b.AltText = l.T("busy: %s", strings.Join(texts, ", "))
	}
	return b
}

// HourLabel returns the short name of a full hour for a scale, as "14" or "2 PM".
func HourLabel(l *i18n.Language, hour int) string {
	text := l.Time(time.Date(0, 1, 1, hour, 0, 0, 0, time.UTC))
	return strings.TrimPrefix(strings.Replace(text, ":00", "", 1), "0")
}
