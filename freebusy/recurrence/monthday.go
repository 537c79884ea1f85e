package recurrence

import (
	"slices"
	"time"
)

const (
	oneDay       = 24 * time.Hour
	minMonthDays = 28
)

// month counts months from January of the year 0.
type month int

func monthOf(t time.Time) month { return month(t.Year()*12 + int(t.Month()) - 1) }

func (m month) day(n int) time.Time { return time.Date(0, time.Month(m+1), n, 0, 0, 0, 0, time.UTC) }

func (m month) length() int { return (m + 1).day(0).Day() }

// selector picks one day of a month: the nth of the days that fall on one of its weekdays.
type selector struct {
	n        int   // negative values count from the end
	weekdays []Day // without ordinals; nil means all days
	// isClamped selects the last day of a month that has fewer than n days. Outlook repeats on day 29 and 30 in this way.
	isClamped bool
}

// candidates returns the days of a month among which s counts.
func (s selector) candidates(m month) (days []int) {
	first := m.day(1).Weekday()
	for day := range m.length() {
		if s.weekdays == nil || slices.Contains(s.weekdays, Day{0, (first + time.Weekday(day)) % 7}) {
			days = append(days, day+1)
		}
	}
	return days
}

// in returns midnight of the selected day; ok is false if the month has no such day.
func (s selector) in(m month) (day time.Time, ok bool) {
	days, i := s.candidates(m), s.n-1
	if s.n < 0 {
		i = len(days) + s.n
	}
	if s.isClamped {
		i = min(i, len(days)-1)
	}
	if i < 0 || i >= len(days) {
		return time.Time{}, false
	}
	return m.day(days[i]), true
}

func (s selector) selects(t time.Time) bool {
	day, ok := s.in(monthOf(t))
	return ok && day.Day() == t.Day()
}

// position returns the ordinals of t among the candidates, from the start and from the end of its month.
// Both are 0 if t is not a candidate.
func (s selector) position(t time.Time) (fromStart, fromEnd int) {
	days := s.candidates(monthOf(t))
	if i := slices.Index(days, t.Day()); i >= 0 {
		return i + 1, i - len(days)
	}
	return 0, 0
}

// skipsMonths reports whether some months lack the selected day.
func (s selector) skipsMonths() bool {
	always := minMonthDays
	if s.weekdays != nil {
		always = 4 * len(s.weekdays)
	}
	return !s.isClamped && max(s.n, -s.n) > always
}

// selectors returns the days that a normalized rule picks in each of its months, or nil for a rule of another kind.
func (r Rule) selectors() []selector {
	days := r.ByMonthDay
	switch {
	case !r.selectsInMonth() || len(r.ByDay) > 0 && len(days) > 0:
		return nil
	case len(r.BySetPos) > 0 && r.hasPlainWeekdays():
		return mapped(r.BySetPos, func(n int) selector { return selector{n: n, weekdays: r.ByDay} })
	case slices.Equal(r.BySetPos, []int{-1}) && (slices.Equal(days, []int{28, 29}) || slices.Equal(days, []int{28, 29, 30})):
		return []selector{{n: days[len(days)-1], isClamped: true}}
	case len(r.BySetPos) > 0 || slices.ContainsFunc(r.ByDay, func(d Day) bool { return d.N == 0 }):
		return nil
	case len(days) > 0:
		return mapped(days, func(n int) selector { return selector{n: n} })
	}
	return mapped(r.ByDay, func(d Day) selector { return selector{n: d.N, weekdays: []Day{{0, d.Weekday}}} })
}

// withSelectors returns r with other days of the month. It keeps the way in which r is spelled, because the
// app that wrote it may understand no other. All selectors are of one kind.
func (r Rule) withSelectors(selectors []selector, start time.Time) Rule {
	first, ordinals := selectors[0], mapped(selectors, func(s selector) int { return s.n })
	usesPositions := len(r.BySetPos) > 0 && len(r.ByDay) > 0
	if first.weekdays == nil && !first.isClamped && !r.hasDays() && slices.Equal(ordinals, []int{start.Day()}) {
		return r // DTSTART implies the day
	}
	if r.Freq == Yearly && len(r.ByMonth) == 0 {
		r.ByMonth = []int{int(start.Month())}
	}
	weekdays := r.ByDay
	r.ByDay, r.ByMonthDay, r.BySetPos = nil, nil, nil
	switch {
	case first.isClamped:
		r.ByMonthDay, r.BySetPos = []int{28, 29, 30}[:first.n-minMonthDays+1], []int{-1}
	case first.weekdays == nil && usesPositions && slices.Equal(ordinals, []int{-1}), len(first.weekdays) > 1:
		r.ByDay, r.BySetPos = weekdays, ordinals
	case first.weekdays == nil:
		r.ByMonthDay = ordinals
	case usesPositions:
		r.ByDay, r.BySetPos = first.weekdays, ordinals
	default:
		r.ByDay = mapped(selectors, func(s selector) Day { return Day{s.n, s.weekdays[0].Weekday} })
	}
	return r
}

// retarget returns the selectors that pick t and resemble s, best first. It counts from the start of the month
// unless t is the last such day, because Outlook reads no other negative ordinal.
func (s selector) retarget(t time.Time) []selector {
	if s.selects(t) && !s.skipsMonths() {
		return []selector{s}
	}
	next := selector{weekdays: s.weekdays}
	if fromStart, _ := next.position(t); fromStart == 0 {
		next.weekdays = []Day{{0, t.Weekday()}}
	}
	fromStart, fromEnd := next.position(t)
	next.n = fromStart
	last := selector{n: fromEnd, weekdays: next.weekdays}
	switch {
	case s.n < 0 && fromEnd == -1, (s.n < -1 || s.n < 0 && len(next.weekdays) > 1) && -fromEnd < fromStart:
		return []selector{last}
	case !next.skipsMonths():
		return []selector{next}
	case next.weekdays == nil && fromStart < 31:
		return []selector{next, {n: fromStart, isClamped: true}}
	case s.skipsMonths() || next.weekdays == nil:
		return []selector{next, last}
	}
	return []selector{last}
}

// shiftSelectors moves several selectors as far as the one that picks from must move to pick to. It returns nil if
// one of them would leave the month.
func shiftSelectors(selectors []selector, from, to time.Time) []selector {
	moved := selectors[slices.IndexFunc(selectors, func(s selector) bool { return s.selects(from) })]
	shiftWeekdays := func(s selector) selector {
		if len(s.weekdays) == 1 {
			s.weekdays = shiftDays(s.weekdays, int(to.Weekday()-from.Weekday()))
		}
		return s
	}
	target, fromEnd := shiftWeekdays(moved).position(to)
	if moved.n < 0 {
		target = fromEnd
	}
	var out []selector
	for _, s := range selectors {
		next := shiftWeekdays(s)
		if next.n += target - moved.n; target == 0 || next.n*s.n <= 0 || max(next.n, -next.n) > 31 {
			return nil
		}
		out = append(out, next)
	}
	return out
}
