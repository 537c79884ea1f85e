package calendar

import (
	"cmp"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/freebusy"
	"posthouse/freebusy/editing"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/recurrence"
)

// ordinals name the position of a weekday in its month.
var ordinals = map[int]string{
	1: i18n.Text("first§weekday"), 2: i18n.Text("second§weekday"), 3: i18n.Text("third§weekday"), 4: i18n.Text("fourth§weekday"),
	5: i18n.Text("fifth§weekday"), -1: i18n.Text("last§weekday"), -2: i18n.Text("second-to-last§weekday"),
}

// describeRecurrence returns a text such as "Weekly on Monday and Thursday, until 3 May 2027", or "" if the object does not repeat.
func describeRecurrence(lang *i18n.Language, object *ical.Component, home *time.Location) string {
	e := series(object)
	if !repeating(e) {
		return ""
	}
	s, hasRule := editing.RecurrenceOf(object, e, home)
	switch {
	case e.Get("RRULE") == nil:
		return lang.T("On selected dates")
	case !hasRule:
		return lang.T("Custom recurrence")
	}
	text := describePattern(lang, s.Rule, s.Start)
	if !s.AllDay && freebusy.At(s.Start, s.Zone).In(home).Day() != s.Start.Day() {
		text += " (" + s.Zone.String() + ")" // the days are not those that the user sees
	}
	if s.Rule.Count > 0 {
		return text + ", " + lang.Count(s.Rule.Count, "%d time|%d times")
	}
	if until := editing.UntilDay(s, home); !until.IsZero() {
		return lang.T("%s, until %s", text, lang.Date(until, "2 January 2006"))
	}
	return text
}

// describePattern describes a rule without its end.
func describePattern(lang *i18n.Language, rule recurrence.Rule, start time.Time) string {
	return cmp.Or(rule.Describe(lang, start), lang.T("Custom recurrence"))
}

// RecurrenceSummary describes how the stored event repeats, or is "".
func (p *eventPage) RecurrenceSummary() string {
	if !p.Series {
		return ""
	}
	return describeRecurrence(p.lang, p.object.Component, p.home)
}
