package calendar

import (
	"slices"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/recurrence"
)

// repeat is a preset of the Repeat field.
type repeat struct {
	Key  string
	Text string
	rule func(start time.Time) string // RFC 5545 section 3.3.10; start is a wall-clock time
}

// Values of the Repeat field besides the presets.
const (
	custom       = "custom" // keep the stored rule
	customEditor = "editor" // use the fields of the recurrence editor
)

func always(rule string) func(time.Time) string { return func(time.Time) string { return rule } }

var repeats = []repeat{
	{"", i18n.Text("Does not repeat"), always("")},
	{"day", i18n.Text("Daily"), always("FREQ=DAILY")},
	{"work", i18n.Text("Every weekday (Monday to Friday)"), always("FREQ=WEEKLY;BYDAY=MO,TU,WE,TH,FR")},
	{"week", i18n.Text("Weekly"), always("FREQ=WEEKLY")},
	{"twoweeks", i18n.Text("Every two weeks"), always("FREQ=WEEKLY;INTERVAL=2")},
	{"month", i18n.Text("Monthly on the same date"), always("FREQ=MONTHLY")},
	{"weekday", i18n.Text("Monthly on the same day of the week"), func(start time.Time) string {
		day := recurrence.DayOf(start)
		if recurrence.IsLast(start) {
			day.N = -1
		}
		return recurrence.Rule{Freq: recurrence.Monthly, ByDay: []recurrence.Day{day}}.String()
	}},
	{"year", i18n.Text("Yearly"), always("FREQ=YEARLY")},
}

func isPreset(key string) bool {
	return slices.ContainsFunc(repeats, func(r repeat) bool { return r.Key == key })
}

// presetRule returns the rule of a preset for a series that starts at a wall-clock time, or "" if it has none.
func presetRule(key string, start time.Time) string {
	if i := slices.IndexFunc(repeats, func(r repeat) bool { return r.Key == key }); i >= 0 {
		return repeats[i].rule(start)
	}
	return ""
}

// patternOf returns a rule without its end, in a spelling that all equivalent rules share.
func patternOf(rule recurrence.Rule, start time.Time) string {
	rule.Count, rule.Until = 0, ""
	return rule.Normalize(start).String()
}

// presetOf returns the key of the preset that has the pattern of rule, or custom.
func presetOf(rule recurrence.Rule, start time.Time) string {
	pattern := patternOf(rule, start)
	for _, r := range repeats {
		if preset, err := recurrence.Parse(r.rule(start)); err == nil && patternOf(preset, start) == pattern {
			return r.Key
		}
	}
	return custom
}

// recurrenceOf returns the start and the rule of the event or task e of the object o. hasRule is false unless e has exactly one
// rule, and that one is valid.
func recurrenceOf(o, e *ical.Component, home *time.Location) (s recurrence.Series, hasRule bool) {
	p := e.Get("DTSTART")
	if p == nil {
		p = e.Get("DUE")
	}
	k, start, ok := clockOf(o, p, home)
	if !ok {
		return recurrence.Series{Zone: home}, false
	}
	s = startingAt(k, start.Wall)
	rule, err := recurrence.Parse(e.Value("RRULE"))
	if err != nil || len(e.All("RRULE")) != 1 || e.Get("EXRULE") != nil {
		return s, false
	}
	s.Rule = rule
	return s, true
}

// startingAt returns a series without a rule that starts at a wall-clock time of k.
func startingAt(k ical.Clock, wall time.Time) recurrence.Series {
	written := k.Write(wall)
	isFloating := !k.Date && written[len(written)-1] != 'Z' && (&ical.Property{Params: k.Params}).Param("TZID") == ""
	return recurrence.Series{Start: wall, Zone: k.Zone, AllDay: k.Date, Floating: isFloating}
}

// untilDay returns the last day that the UNTIL of s includes, by the series' own clock, as midnight in home. It is zero without UNTIL.
func untilDay(s recurrence.Series, home *time.Location) time.Time {
	until, ok := (&ical.Component{}).Stamp(&ical.Property{Value: s.Rule.Until}, s.Zone)
	if !ok {
		return time.Time{}
	}
	wall := freebusy.Wall(until.Time, s.Zone)
	if s.AllDay || until.Date {
		wall = until.Wall
	} else if timeOfDay(wall) < timeOfDay(s.Start) { // that day's occurrence would be too late
		wall = wall.AddDate(0, 0, -1)
	}
	return time.Date(wall.Year(), wall.Month(), wall.Day(), 0, 0, 0, 0, home)
}

// wallDay returns midnight of the date that t shows, as a wall-clock time.
func wallDay(t time.Time) time.Time {
	return time.Date(t.Year(), t.Month(), t.Day(), 0, 0, 0, 0, time.UTC)
}

func timeOfDay(wall time.Time) time.Duration { return wall.Sub(wallDay(wall)) }

// setEnd makes s end after count occurrences, or else with the day until, or else never.
func setEnd(s *recurrence.Series, until time.Time, count int) {
	s.Rule.Count, s.Rule.Until = count, ""
	if count == 0 && !until.IsZero() {
		s.Rule.Until = s.Until(wallDay(until).Add(oneDay - time.Second))
	}
}

// firstMatch returns the first wall-clock time from start on that fits the days of rule. A series must start with one of its
// occurrences (RFC 5545 section 3.8.5.3). ok is false if no date fits, as with 30 February.
func firstMatch(rule recurrence.Rule, start time.Time) (first time.Time, ok bool) {
	rule = rule.Normalize(start)
	rule.Interval, rule.Count, rule.Until = 1, 0, ""
	// Repeat always reports its start, so begin a day early.
	err := freebusy.Repeat(rule.String(), start.AddDate(0, 0, -1), time.UTC, func(wall time.Time) bool {
		first, ok = wall, !wall.Before(start)
		return !ok
	})
	return first, ok && err == nil
}

// repetition sets the recurrence fields of d from the series in the object o.
func (d *details) repetition(o *ical.Component, home *time.Location) {
	s, hasRule := recurrenceOf(o, series(o), home)
	d.Repeats, d.Until, d.Count = custom, time.Time{}, 0
	if hasRule {
		d.Repeats, d.Until, d.Count = presetOf(s.Rule, s.Start), untilDay(s, home), s.Rule.Count
	}
}
