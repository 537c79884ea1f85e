package recurrence

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"posthouse/freebusy"
)

// ErrMove means that no rule has the dates that a move would produce.
var ErrMove = errors.New("the recurrence rule cannot follow this move")

// A move of a series without an end is verified for this many years or dates, whichever comes first.
// Weekdays and leap years repeat after 28 years.
const (
	verifiedYears = 60
	verifiedDates = 1000
)

// Moved is a series after a move.
type Moved struct {
	Series

	old     Series
	offset  time.Duration // by which the chosen occurrence moved
	plan    plan
	last    time.Time           // of the new series; zero if it has no end
	known   map[int64]time.Time // the old occurrences before horizon, by Unix time
	horizon time.Time
}

// plan is one way in which a series might follow a move.
type plan struct {
	// rule returns the new rule, but for its end, given the new start.
	rule func(start time.Time) Rule
	// date returns the new time of an occurrence; ok is false if there is none.
	date func(old time.Time) (wall time.Time, ok bool)
	// fillsGaps allows dates in the months that the old rule skipped because they lack its day.
	fillsGaps bool
}

// Move moves the whole series so that its occurrence from is at to.Start. The result has the zone and value
// type of to, whose Rule is ignored.
//
// In a daily or weekly series, all occurrences move by the same number of days. In a monthly or yearly series,
// they move by the same number of months, to the day that describes to.Start as the old rule described from:
// the second Thursday becomes the third Friday, and the 10th becomes the 12th. No occurrence is lost on day 29
// to 31: a shorter month uses its last day. None is added either, except that a series which skipped months,
// such as one on the 31st, no longer skips those that have its new day. COUNT is unchanged, and UNTIL changes
// only if it must.
//
// Each result is verified by expanding it. The error wraps ErrMove if no rule has the right dates.
func (s Series) Move(from time.Time, to Series) (*Moved, error) {
	m := &Moved{Series: to, old: s, offset: to.Start.Sub(from)}
	rule := s.Rule
	if rule.Freq.isSubDaily() { // not expanded, so it can move only if DTSTART implies all of it
		if rule.hasDays() || rule.hasTimes() || len(rule.ByMonth)+len(rule.BySetPos) > 0 || to.AllDay {
			return nil, ErrMove
		}
		m.Rule, m.Start = rule, s.Start.Add(m.offset)
		m.moveUntil(time.Time{})
		return m, nil
	}
	dates, isComplete, err := s.sample()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrMove, err)
	}
	if m.offset%oneDay != 0 || to.AllDay {
		rule.dropDefaultTime(s.Start)
	}
	for _, m.plan = range append(monthPlans(rule, s.Start, from, to.Start), dayPlans(rule, from, to.Start)...) {
		if m.try(dates, isComplete) && (m.last.IsZero() || !m.plan.fillsGaps || !to.Start.After(m.last)) {
			return m, nil
		}
	}
	return nil, ErrMove
}

// sample returns all occurrences of a series that ends, and otherwise those of its first months.
func (s Series) sample() (dates []time.Time, isComplete bool, err error) {
	last, isComplete := s.Last()
	isComplete = isComplete && last.Year() < s.Start.Year()+2*verifiedYears // a later end is a way to write "never"
	err = s.each(func(t time.Time) bool {
		isEnough := len(dates) >= verifiedDates || t.Year() > s.Start.Year()+verifiedYears
		if !isComplete && isEnough && monthOf(t) != monthOf(dates[len(dates)-1]) {
			return false
		}
		dates = append(dates, t)
		return true
	})
	return dates, isComplete, err
}

// try sets the rule and start from the current plan, and reports whether they produce the moved dates.
func (m *Moved) try(dates []time.Time, isComplete bool) bool {
	want := make([]time.Time, len(dates))
	for i, old := range dates {
		var ok bool
		if want[i], ok = m.plan.date(old); !ok {
			return false
		}
	}
	slices.SortFunc(want, time.Time.Compare)
	m.Start, m.last = want[0], time.Time{}
	m.Rule = m.plan.rule(m.Start)
	endless, found := m.Series, 0
	endless.Rule.Count, endless.Rule.Until = 0, ""
	err := endless.each(func(t time.Time) bool {
		if t.Equal(want[found]) {
			found++
			return found < len(want)
		}
		return m.plan.fillsGaps && t.Before(want[found])
	})
	if err != nil || found < len(want) || !m.startsOnRule() && m.old.startsOnRule() {
		return false
	}
	if !isComplete {
		m.moveUntil(time.Time{})
		return true
	}
	last := want[len(want)-1]
	m.moveUntil(last)
	m.last, _ = m.Last()
	return m.last.Equal(last) || m.plan.fillsGaps && m.Rule.Count > 0
}

// moveUntil makes UNTIL end the series with the occurrence last, which is zero if it is not known.
func (m *Moved) moveUntil(last time.Time) {
	if m.old.Rule.Until == "" {
		return
	}
	end := m.old.untilWall()
	kept := m.old.Rule.Until
	if m.AllDay != m.old.AllDay || m.Floating != m.old.Floating {
		kept = m.Until(end)
	}
	if last.IsZero() {
		if m.Rule.Until = kept; end.Year() < 9000 { // later years might overflow four digits
			m.Rule.Until = m.Until(end.Add(m.offset))
		}
		return
	}
	for _, m.Rule.Until = range []string{kept, m.Until(end.Add(m.offset)), m.Until(last)} {
		if got, _ := m.Last(); got.Equal(last) && !m.untilWall().Before(m.Start) {
			return
		}
	}
}

// Date returns the new time of an occurrence of the old series, for EXDATE, RDATE and RECURRENCE-ID. If the old
// rule has no such occurrence or the new rule has no counterpart, ok is false, and wall is old moved as far as
// the occurrence that was passed to Move. Date is not safe for concurrent use.
func (m *Moved) Date(old time.Time) (wall time.Time, ok bool) {
	if m.old.Rule.Freq.isSubDaily() {
		return old.Add(m.offset), true
	}
	if occurrence, ok := m.occurrence(old); ok {
		if wall, ok := m.plan.date(occurrence); ok && (m.last.IsZero() || !wall.After(m.last)) {
			return wall, true
		}
	}
	return old.Add(m.offset), false
}

// occurrence looks a time up in the old series. It compares instants, because a time that the clocks skip
// has two spellings.
func (m *Moved) occurrence(wall time.Time) (time.Time, bool) {
	key := func(t time.Time) int64 { return freebusy.At(t, m.old.zone()).Unix() }
	if m.known == nil || !wall.Before(m.horizon) {
		m.known = map[int64]time.Time{}
		m.horizon = wall.AddDate(1+max(0, wall.Year()-m.old.Start.Year()), 0, 0) // doubling keeps the total work linear
		// Move has expanded this rule without an error.
		_ = m.old.each(func(t time.Time) bool {
			m.known[key(t)] = t
			return t.Before(m.horizon) && len(m.known) < maxDates
		})
	}
	t, ok := m.known[key(wall)]
	return t, ok
}

func midnight(t time.Time) time.Time { return t.Truncate(oneDay) }

func shiftDays(days []Day, by int) []Day {
	return mapped(days, func(d Day) Day { return Day{d.N, time.Weekday(mod(int(d.Weekday)+by, 7))} })
}

// shiftOrdinals moves days of the month or year. The day before the 1st and 15th is the last day and the 14th.
func shiftOrdinals(ordinals []int, by int) []int {
	return mapped(ordinals, func(n int) int {
		switch {
		case n > 0 && n+by <= 0:
			return n + by - 1
		case n < 0 && n+by >= 0:
			return n + by + 1
		}
		return n + by
	})
}

// dayPlans returns the ways to move every occurrence by the same time.
func dayPlans(r Rule, from, to time.Time) (plans []plan) {
	days := int(midnight(to).Sub(midnight(from)) / oneDay)
	r.ByDay, r.ByMonthDay, r.ByYearDay = shiftDays(r.ByDay, days), shiftOrdinals(r.ByMonthDay, days), shiftOrdinals(r.ByYearDay, days)
	// If a week is skipped, days that move across the start of the week must take that start with them.
	for _, weekStart := range []string{r.WeekStart, "MO", "SU", shiftDays([]Day{{0, r.firstWeekday()}}, days)[0].String()} {
		shifted := r
		shifted.WeekStart = weekStart
		plans = append(plans, plan{
			rule: func(time.Time) Rule { return shifted },
			date: func(old time.Time) (time.Time, bool) { return old.Add(to.Sub(from)), true },
		})
	}
	return plans
}

// monthPlans returns the ways to move a rule that picks days of the month, best first.
func monthPlans(r Rule, start, from, to time.Time) (plans []plan) {
	selectors := r.Normalize(start).selectors()
	if midnight(from).Equal(midnight(to)) || !slices.ContainsFunc(selectors, func(s selector) bool { return s.selects(from) }) {
		return nil
	}
	var choices [][]selector
	if len(selectors) == 1 {
		choices = mapped(selectors[0].retarget(to), func(s selector) []selector { return []selector{s} })
	} else if shifted := shiftSelectors(selectors, from, to); shifted != nil {
		choices = append(choices, shifted)
	}
	months := monthOf(to) - monthOf(from)
	r.ByMonth = mapped(r.ByMonth, func(n int) int { return mod(n-1+int(months), 12) + 1 })
	for _, next := range choices {
		plans = append(plans, plan{
			rule: func(start time.Time) Rule { return r.withSelectors(next, start) },
			date: func(old time.Time) (time.Time, bool) {
				i := slices.IndexFunc(selectors, func(s selector) bool { return s.selects(old) })
				if i < 0 { // a DTSTART that does not match the rule
					return old.Add(to.Sub(from)), true
				}
				day, ok := next[i].in(monthOf(old) + months)
				return day.Add(to.Sub(midnight(to))), ok
			},
			fillsGaps: slices.ContainsFunc(selectors, selector.skipsMonths),
		})
	}
	return plans
}
