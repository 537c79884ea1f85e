// Package recurrence parses, normalizes and moves recurrence rules (RFC 5545 section 3.3.10). The web
// calendar edits series with it, and package schedule recognizes equivalent rules. Expanding a rule is
// left to freebusy.Repeat.
//
// All times are wall-clock times, written as if they were UTC.
package recurrence

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// ErrInvalid is wrapped by every error of Parse.
var ErrInvalid = errors.New("invalid recurrence rule")

// maxRuleBytes leaves room for a rule that lists every day of the year.
const maxRuleBytes = 4096

// Frequency is the value of FREQ.
type Frequency string

// The frequencies that are expanded. Parse also accepts HOURLY, MINUTELY and SECONDLY.
const (
	Daily   Frequency = "DAILY"
	Weekly  Frequency = "WEEKLY"
	Monthly Frequency = "MONTHLY"
	Yearly  Frequency = "YEARLY"
)

func (f Frequency) isSubDaily() bool { return f == "HOURLY" || f == "MINUTELY" || f == "SECONDLY" }

// Day is one value of BYDAY.
type Day struct {
	N       int // 2 is the second such weekday, -1 the last one, and 0 every one
	Weekday time.Weekday
}

// String returns the day as it appears in a rule, such as 2TH.
func (d Day) String() string {
	if d.N == 0 {
		return weekdayCode(d.Weekday)
	}
	return strconv.Itoa(d.N) + weekdayCode(d.Weekday)
}

// DayOf returns the first to fourth weekday of its month that t is. A fifth one is returned as the
// last, which every month has.
func DayOf(t time.Time) Day {
	if t.Day() > minMonthDays {
		return Day{-1, t.Weekday()}
	}
	return Day{(t.Day() + 6) / 7, t.Weekday()}
}

// IsLast reports whether t is the last such weekday of its month.
func IsLast(t time.Time) bool { return t.AddDate(0, 0, 7).Month() != t.Month() }

func weekdayCode(d time.Weekday) string { return strings.ToUpper(d.String()[:2]) }

func parseWeekday(code string) (time.Weekday, bool) {
	i := slices.Index([]string{"SU", "MO", "TU", "WE", "TH", "FR", "SA"}, code)
	return time.Weekday(i), i >= 0
}

// Rule is a parsed RRULE. Its methods never modify its slices.
type Rule struct {
	Freq     Frequency
	Interval int    // 0 means 1
	Count    int    // 0 means no limit
	Until    string // as written: a date, a local time or a UTC time; "" means no limit

	ByDay                                              []Day
	ByMonthDay, ByMonth, BySetPos, ByYearDay, ByWeekNo []int
	ByHour, ByMinute, BySecond                         []int

	WeekStart string   // WKST, such as "SU"; "" means Monday
	Other     []string // unknown parts, as NAME=VALUE
}

// numberList describes a part that is a list of numbers. Zero is valid only as the minimum.
type numberList struct {
	name     string
	values   *[]int
	min, max int
}

func (r *Rule) numberLists() []numberList {
	return []numberList{
		{"BYMONTH", &r.ByMonth, 1, 12}, {"BYWEEKNO", &r.ByWeekNo, -53, 53}, {"BYYEARDAY", &r.ByYearDay, -366, 366},
		{"BYMONTHDAY", &r.ByMonthDay, -31, 31}, {"BYHOUR", &r.ByHour, 0, 23}, {"BYMINUTE", &r.ByMinute, 0, 59},
		{"BYSECOND", &r.BySecond, 0, 60}, {"BYSETPOS", &r.BySetPos, -366, 366},
	}
}

// Parse reads the value of an RRULE, in any letter case. The last of repeated parts counts.
func Parse(text string) (Rule, error) {
	if len(text) > maxRuleBytes {
		return Rule{}, fmt.Errorf("%w: longer than %d bytes", ErrInvalid, maxRuleBytes)
	}
	var r Rule
	for part := range strings.SplitSeq(text, ";") {
		if part = strings.ToUpper(strings.TrimSpace(part)); part != "" && !r.parsePart(part) {
			return Rule{}, fmt.Errorf("%w: %.40q", ErrInvalid, part)
		}
	}
	if r.Freq == "" {
		return Rule{}, fmt.Errorf("%w: FREQ is missing", ErrInvalid)
	}
	return r, nil
}

func (r *Rule) parsePart(part string) (ok bool) {
	name, value, ok := strings.Cut(part, "=")
	var err error
	switch name {
	case "FREQ":
		r.Freq = Frequency(value)
		return r.Freq.isSubDaily() || slices.Contains([]Frequency{Daily, Weekly, Monthly, Yearly}, r.Freq)
	case "INTERVAL":
		r.Interval, err = strconv.Atoi(value)
		return err == nil && r.Interval >= 0
	case "COUNT":
		r.Count, err = strconv.Atoi(value)
		return err == nil && r.Count >= 0
	case "UNTIL":
		r.Until = value
		_, _, ok = parseUntil(value)
		return ok
	case "WKST":
		r.WeekStart = value
		_, ok = parseWeekday(value)
		return ok
	case "BYDAY":
		r.ByDay, ok = parseDays(value)
		return ok
	}
	for _, list := range r.numberLists() {
		if list.name == name {
			return list.parse(value)
		}
	}
	r.Other = append(r.Other, part)
	return ok
}

func (l numberList) parse(text string) bool {
	*l.values = nil
	for v := range strings.SplitSeq(text, ",") {
		n, err := strconv.Atoi(v)
		if err != nil || n < l.min || n > l.max || n == 0 && l.min != 0 {
			return false
		}
		*l.values = append(*l.values, n)
	}
	return true
}

func parseDays(text string) (days []Day, ok bool) {
	for v := range strings.SplitSeq(text, ",") {
		cut := max(0, len(v)-2)
		weekday, ok := parseWeekday(v[cut:])
		n, err := strconv.Atoi(cmp.Or(v[:cut], "0"))
		if !ok || err != nil || n < -53 || n > 53 {
			return nil, false
		}
		days = append(days, Day{n, weekday})
	}
	return days, true
}

// The forms of UNTIL.
const (
	utcLayout   = "20060102T150405Z"
	localLayout = "20060102T150405"
	dateLayout  = "20060102"
)

func parseUntil(value string) (t time.Time, layout string, ok bool) {
	for _, layout := range []string{utcLayout, localLayout, dateLayout} {
		if t, err := time.Parse(layout, value); err == nil {
			return t, layout, true
		}
	}
	return time.Time{}, "", false
}

// String returns the value of the RRULE, with its parts in a fixed order.
func (r Rule) String() string {
	parts := []string{"FREQ=" + string(r.Freq)}
	add := func(name, value string) {
		if value != "" {
			parts = append(parts, name+"="+value)
		}
	}
	if r.Interval > 1 {
		add("INTERVAL", strconv.Itoa(r.Interval))
	}
	for _, list := range r.numberLists() {
		if list.name == "BYHOUR" {
			add("BYDAY", join(r.ByDay))
		}
		add(list.name, join(*list.values))
	}
	add("WKST", r.WeekStart)
	if r.Count > 0 {
		add("COUNT", strconv.Itoa(r.Count))
	}
	add("UNTIL", r.Until)
	return strings.Join(append(parts, r.Other...), ";")
}

func join[T any](values []T) string {
	return strings.Join(mapped(values, func(v T) string { return fmt.Sprint(v) }), ",")
}

func mapped[T, U any](values []T, f func(T) U) (out []U) {
	for _, v := range values {
		out = append(out, f(v))
	}
	return out
}
