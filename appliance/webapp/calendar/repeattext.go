package calendar

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/freebusy"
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
	s, hasRule := recurrenceOf(object, e, home)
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
	if until := untilDay(s, home); !until.IsZero() {
		return lang.T("%s, until %s", text, lang.Date(until, "2 January 2006"))
	}
	return text
}

// describePattern describes a rule without its end.
func describePattern(lang *i18n.Language, rule recurrence.Rule, start time.Time) string {
	r := rule.Normalize(start)
	frequency := describeFrequency(lang, r)
	if frequency == "" {
		return lang.T("Custom recurrence")
	}
	text, ok := describeDays(lang, r, frequency)
	if !ok || len(r.ByYearDay)+len(r.ByWeekNo)+len(r.ByHour)+len(r.ByMinute)+len(r.BySecond)+len(r.Other) > 0 {
		return lang.T("%s, with a custom pattern", frequency)
	}
	if len(r.ByMonth) == 0 || isYearlyDate(r) {
		return text
	}
	var months []string
	for _, month := range r.ByMonth {
		months = append(months, lang.T(monthNames[month-1]))
	}
	return lang.T("%s in %s§months", text, joinWithAnd(lang, months))
}

func describeFrequency(lang *i18n.Language, r recurrence.Rule) string {
	var once, several string
	switch r.Freq {
	case recurrence.Daily:
		once, several = lang.T("Daily"), lang.Count(r.Interval, "Every %d day|Every %d days")
	case recurrence.Weekly:
		once, several = lang.T("Weekly"), lang.Count(r.Interval, "Every %d week|Every %d weeks")
	case recurrence.Monthly:
		once, several = lang.T("Monthly"), lang.Count(r.Interval, "Every %d month|Every %d months")
	case recurrence.Yearly:
		once, several = lang.T("Yearly"), lang.Count(r.Interval, "Every %d year|Every %d years")
	}
	if r.Interval > 1 {
		return several
	}
	return once
}

func isYearlyDate(r recurrence.Rule) bool {
	return r.Freq == recurrence.Yearly && len(r.ByMonth) == 1 && len(r.ByMonthDay) == 1 && r.ByMonthDay[0] > 0 &&
		len(r.ByDay)+len(r.BySetPos) == 0
}

// describeDays appends the days of a normalized rule to its frequency. ok is false for days that have no short description.
func describeDays(lang *i18n.Language, r recurrence.Rule, frequency string) (text string, ok bool) {
	var weekdays, monthDays []string
	set, isNumbered := "", false
	for _, day := range r.ByDay {
		name := lang.T(day.Weekday.String())
		if day.N != 0 {
			if ordinals[day.N] == "" {
				return "", false
			}
			name, isNumbered = lang.T(ordinals[day.N])+" "+name, true
		}
		weekdays, set = append(weekdays, name), set+ical.Weekday(day.Weekday)
	}
	for _, day := range r.ByMonthDay {
		monthDays = append(monthDays, strconv.Itoa(day))
	}
	isWorkweek := set == "MOTUWETHFR" && !isNumbered
	switch {
	case len(weekdays) > 0 && len(monthDays) > 0, len(r.BySetPos) > 1, len(r.BySetPos) == 1 && ordinals[r.BySetPos[0]] == "":
		return "", false
	case len(r.BySetPos) == 1 && isWorkweek:
		return lang.T("%s on the %s weekday", frequency, lang.T(ordinals[r.BySetPos[0]])), true
	case len(r.BySetPos) == 1 && set == "SASU" && !isNumbered:
		return lang.T("%s on the %s weekend day", frequency, lang.T(ordinals[r.BySetPos[0]])), true
	case len(r.BySetPos) == 1: // how Outlook writes day 29 or 30
		n := len(monthDays)
		if n == 0 || n > 4 || r.BySetPos[0] != -1 || !slices.Equal(r.ByMonthDay, []int{28, 29, 30, 31}[:n]) {
			return "", false
		}
		return lang.T("%s on day %s or the last day of a shorter month", frequency, monthDays[n-1]), true
	case isWorkweek && r.Freq == recurrence.Weekly && r.Interval == 1:
		return lang.T("Every weekday (Monday to Friday)"), true
	case isNumbered:
		return lang.T("%s on the %s§nth weekday", frequency, joinWithAnd(lang, weekdays)), true
	case len(weekdays) > 0:
		return lang.T("%s on %s§weekdays", frequency, joinWithAnd(lang, weekdays)), true
	case isYearlyDate(r):
		const leapYear = 2000
		date := time.Date(leapYear, time.Month(r.ByMonth[0]), r.ByMonthDay[0], 0, 0, 0, 0, time.UTC)
		return lang.T("%s on %s§date", frequency, lang.Date(date, "2 January")), date.Day() == r.ByMonthDay[0]
	case slices.Equal(r.ByMonthDay, []int{-1}):
		return lang.T("%s on the last day", frequency), true
	case len(monthDays) > 0:
		return lang.T("%s on day %s", frequency, joinWithAnd(lang, monthDays)), slices.Min(r.ByMonthDay) > 0
	}
	return frequency, true
}

// joinWithAnd joins one or more items as in "a, b and c".
func joinWithAnd(lang *i18n.Language, items []string) string {
	last := len(items) - 1
	if last == 0 {
		return items[0]
	}
	return lang.T("%s and %s", strings.Join(items[:last], ", "), items[last])
}

// RecurrenceSummary describes how the stored event repeats, or is "".
func (p *eventPage) RecurrenceSummary() string {
	if !p.Series {
		return ""
	}
	return describeRecurrence(p.lang, p.object.Component, p.home)
}
