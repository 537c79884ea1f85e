package recurrence

import (
	"slices"
	"strconv"
	"strings"
	"time"
)

// Language translates English texts, in which "§" starts a note for translators. T formats as fmt does, Count does so for
// a text whose first verb is a number, and Date formats a time with a layout of package time.
type Language interface {
	T(text string, args ...any) string
	Count(n int, text string, args ...any) string
	Date(t time.Time, layout string) string
}

// Describe returns a text such as "Weekly on Monday and Thursday" for the rule of a series that begins at start,
// without its end. It returns "" for a rule that is finer than daily.
func (r Rule) Describe(lang Language, start time.Time) string {
	r = r.Normalize(start)
	frequency := describeFrequency(lang, r)
	if frequency == "" {
		return ""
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
		months = append(months, lang.T(time.Month(month).String()+"§alone"))
	}
	return lang.T("%s in %s§months", text, joinWithAnd(lang, months))
}

func describeFrequency(lang Language, r Rule) string {
	var once, several string
	switch r.Freq {
	case Daily:
		once, several = lang.T("Daily"), lang.Count(r.Interval, "Every %d day|Every %d days")
	case Weekly:
		once, several = lang.T("Weekly"), lang.Count(r.Interval, "Every %d week|Every %d weeks")
	case Monthly:
		once, several = lang.T("Monthly"), lang.Count(r.Interval, "Every %d month|Every %d months")
	case Yearly:
		once, several = lang.T("Yearly"), lang.Count(r.Interval, "Every %d year|Every %d years")
	}
	if r.Interval > 1 {
		return several
	}
	return once
}

func isYearlyDate(r Rule) bool {
	return r.Freq == Yearly && len(r.ByMonth) == 1 && len(r.ByMonthDay) == 1 && r.ByMonthDay[0] > 0 &&
		len(r.ByDay)+len(r.BySetPos) == 0
}

// describeDays appends the days of a normalized rule to its frequency. ok is false for days that have no short description.
func describeDays(lang Language, r Rule, frequency string) (text string, ok bool) {
	var weekdays, monthDays []string
	set, isNumbered := "", false
	for _, day := range r.ByDay {
		name := lang.T(day.Weekday.String())
		if day.N != 0 {
			if ordinal(lang, day.N) == "" {
				return "", false
			}
			name, isNumbered = ordinal(lang, day.N)+" "+name, true
		}
		weekdays, set = append(weekdays, name), set+strings.ToUpper(day.Weekday.String()[:2])
	}
	for _, day := range r.ByMonthDay {
		monthDays = append(monthDays, strconv.Itoa(day))
	}
	isWorkweek := set == "MOTUWETHFR" && !isNumbered
	switch {
	case len(weekdays) > 0 && len(monthDays) > 0, len(r.BySetPos) > 1, len(r.BySetPos) == 1 && ordinal(lang, r.BySetPos[0]) == "":
		return "", false
	case len(r.BySetPos) == 1 && isWorkweek:
		return lang.T("%s on the %s weekday", frequency, ordinal(lang, r.BySetPos[0])), true
	case len(r.BySetPos) == 1 && set == "SASU" && !isNumbered:
		return lang.T("%s on the %s weekend day", frequency, ordinal(lang, r.BySetPos[0])), true
	case len(r.BySetPos) == 1: // how Outlook writes day 29 or 30
		n := len(monthDays)
		if n == 0 || n > 4 || r.BySetPos[0] != -1 || !slices.Equal(r.ByMonthDay, []int{28, 29, 30, 31}[:n]) {
			return "", false
		}
		return lang.T("%s on day %s or the last day of a shorter month", frequency, monthDays[n-1]), true
	case isWorkweek && r.Freq == Weekly && r.Interval == 1:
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
func joinWithAnd(lang Language, items []string) string {
	last := len(items) - 1
	if last == 0 {
		return items[0]
	}
	return lang.T("%s and %s", strings.Join(items[:last], ", "), items[last])
}

// ordinal names the position of a weekday in its month, or returns "".
func ordinal(lang Language, n int) string {
	return map[int]string{
		1: lang.T("first§weekday"), 2: lang.T("second§weekday"), 3: lang.T("third§weekday"), 4: lang.T("fourth§weekday"),
		5: lang.T("fifth§weekday"), -1: lang.T("last§weekday"), -2: lang.T("second-to-last§weekday"),
	}[n]
}
