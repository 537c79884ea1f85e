package calendar

import (
	"slices"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/freebusy"
	"posthouse/freebusy/editing"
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
	s, hasRule := editing.RecurrenceOf(o, series(o), home)
	d.Repeats, d.Until, d.Count = custom, time.Time{}, 0
	if hasRule {
		d.Repeats, d.Until, d.Count = presetOf(s.Rule, s.Start), editing.UntilDay(s, home), s.Rule.Count
	}
}
