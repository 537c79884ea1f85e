package recurrence

import (
	"cmp"
	"slices"
	"time"
)

// Normalize returns the canonical spelling of the rule for a series that begins at start. Rules with the
// same canonical spelling have the same dates; the reverse holds for the forms that calendar apps write.
//
// Defaults are spelled out: Interval is at least 1, a weekly rule has ByDay, a monthly rule ByMonthDay or
// ByDay, and a yearly rule also ByMonth. Lists are sorted, weekdays from Monday. WeekStart is empty unless
// it affects the dates. BySetPos remains only where nothing else can say the same, as in "the last weekday".
// Count and Until are unchanged.
func (r Rule) Normalize(start time.Time) Rule {
	r.Interval = max(1, r.Interval)
	for _, list := range r.numberLists() {
		*list.values = slices.Compact(slices.Sorted(slices.Values(*list.values)))
	}
	r.ByDay = sortedDays(r.ByDay)
	if r.Freq.isSubDaily() {
		return r
	}
	r.dropDefaultTime(start)
	r.addDefaultDay(start)
	r.simplifyPositions()
	r.simplifyFrequency(start)
	r.WeekStart = r.effectiveWeekStart(start)
	return r
}

func sortedDays(days []Day) []Day {
	return slices.Compact(slices.SortedFunc(slices.Values(days), func(a, b Day) int {
		return cmp.Or(cmp.Compare(daysAfter(time.Monday, a.Weekday), daysAfter(time.Monday, b.Weekday)), cmp.Compare(a.N, b.N))
	}))
}

// daysAfter returns the position of a weekday, from 0 to 6, in a week that begins with first.
func daysAfter(first, day time.Weekday) int { return mod(int(day-first), 7) }

func mod(a, n int) int { return (a%n + n) % n }

func (r *Rule) dropDefaultTime(start time.Time) {
	drop := func(values *[]int, implied int) {
		if slices.Equal(*values, []int{implied}) {
			*values = nil
		}
	}
	drop(&r.ByHour, start.Hour())
	drop(&r.ByMinute, start.Minute())
	drop(&r.BySecond, start.Second())
}

func (r Rule) hasTimes() bool { return len(r.ByHour)+len(r.ByMinute)+len(r.BySecond) > 0 }

func (r Rule) hasDays() bool {
	return len(r.ByDay)+len(r.ByMonthDay)+len(r.ByYearDay)+len(r.ByWeekNo) > 0
}

// hasPlainWeekdays reports whether the rule has BYDAY, and no ordinal in it.
func (r Rule) hasPlainWeekdays() bool {
	return len(r.ByDay) > 0 && !slices.ContainsFunc(r.ByDay, func(d Day) bool { return d.N != 0 })
}

// selectsInMonth reports whether BYDAY, BYMONTHDAY and BYSETPOS each count within a month.
func (r Rule) selectsInMonth() bool {
	if len(r.ByYearDay)+len(r.ByWeekNo) > 0 || r.hasTimes() {
		return false
	}
	return r.Freq == Monthly || r.Freq == Yearly && (len(r.ByMonth) == 1 || len(r.ByMonth) > 1 && len(r.BySetPos) == 0)
}

func (r *Rule) addDefaultDay(start time.Time) {
	if r.hasDays() {
		return
	}
	switch r.Freq {
	case Weekly:
		r.ByDay = []Day{{0, start.Weekday()}}
	case Monthly, Yearly:
		r.ByMonthDay = []int{start.Day()}
		if r.Freq == Yearly && len(r.ByMonth) == 0 {
			r.ByMonth = []int{int(start.Month())}
		}
	}
}

// simplifyPositions replaces BYSETPOS, and a week of month days, with ordinals where that is possible.
func (r *Rule) simplifyPositions() {
	if !r.selectsInMonth() {
		return
	}
	isWithin := func(limit int) bool { return r.BySetPos[0] >= -limit && r.BySetPos[len(r.BySetPos)-1] <= limit }
	days, isLast := r.ByMonthDay, slices.Equal(r.BySetPos, []int{-1})
	switch {
	case len(r.BySetPos) == 0:
		if r.hasPlainWeekdays() && len(days) == 7 && days[0]%7 == 1 && days[6] == days[0]+6 {
			r.ByDay, r.ByMonthDay = mapped(r.ByDay, func(d Day) Day { return Day{days[6] / 7, d.Weekday} }), nil
		}
	case len(days) == 0 && r.hasPlainWeekdays() && len(r.ByDay) == 1 && isWithin(5):
		r.ByDay, r.BySetPos = mapped(r.BySetPos, func(n int) Day { return Day{n, r.ByDay[0].Weekday} }), nil
	case len(days) == 0 && r.hasPlainWeekdays() && len(r.ByDay) == 7 && isWithin(31):
		r.ByDay, r.ByMonthDay, r.BySetPos = nil, r.BySetPos, nil
	case len(r.ByDay) == 0 && len(days) == 1 && isWithin(1):
		r.BySetPos = nil
	case len(r.ByDay) == 0 && isLast && slices.Equal(days, []int{28, 29, 30, 31}):
		r.ByMonthDay, r.BySetPos = []int{-1}, nil
	}
}

func (r *Rule) simplifyFrequency(start time.Time) {
	if r.Freq == Monthly && r.Interval%12 == 0 && r.selectsInMonth() &&
		(len(r.ByMonth) == 0 || slices.Contains(r.ByMonth, int(start.Month()))) {
		r.Freq, r.Interval, r.ByMonth = Yearly, r.Interval/12, []int{int(start.Month())}
		return
	}
	if len(r.ByMonthDay)+len(r.ByYearDay)+len(r.ByWeekNo)+len(r.BySetPos)+len(r.ByMonth) > 0 {
		return
	}
	switch {
	case r.Interval == 1 && r.hasPlainWeekdays() && len(r.ByDay) == 7:
		r.Freq, r.ByDay = Daily, nil
	case r.Interval == 1 && r.hasPlainWeekdays():
		r.Freq = Weekly
	case r.Freq == Daily && r.Interval%7 == 0 && len(r.ByDay) == 0:
		r.Freq, r.Interval, r.ByDay = Weekly, r.Interval/7, []Day{{0, start.Weekday()}}
	}
}

func (r Rule) firstWeekday() time.Weekday {
	if day, ok := parseWeekday(r.WeekStart); ok {
		return day
	}
	return time.Monday
}

// effectiveWeekStart returns WeekStart, or "" if Monday gives the same dates.
func (r Rule) effectiveWeekStart(start time.Time) string {
	first := r.firstWeekday()
	offset := func(first, day time.Weekday) int { return daysAfter(first, day) - daysAfter(first, start.Weekday()) }
	isInOtherWeek := func(d Day) bool { return offset(first, d.Weekday) != offset(time.Monday, d.Weekday) }
	if first != time.Monday && (len(r.ByWeekNo) > 0 ||
		r.Freq == Weekly && (len(r.BySetPos) > 0 || r.Interval > 1 && slices.ContainsFunc(r.ByDay, isInOtherWeek))) {
		return r.WeekStart
	}
	return ""
}
