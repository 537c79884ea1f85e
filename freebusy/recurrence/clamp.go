package recurrence

import (
	"slices"
	"time"
)

// Clamp returns a rule that uses the last day of the months that r skips because they lack its day, the 29th to 31st. It is
// spelled as Outlook spells it, without the SKIP of RFC 7529. ok is false if r skips no month for that reason.
func (r Rule) Clamp(start time.Time) (clamped Rule, ok bool) {
	normal := r.Normalize(start)
	selectors := normal.selectors()
	meetsFebruary := len(normal.ByMonth) == 0 || slices.Equal(normal.ByMonth, []int{2})
	if len(selectors) != 1 || !meetsFebruary {
		return r, false
	}

	day := selectors[0]
	if day.weekdays != nil || day.n < 0 || !day.skipsMonths() {
		return r, false
	}
	if day.n == 31 || len(normal.ByMonth) > 0 {
		return r.withSelectors([]selector{{n: -1}}, start), true
	}
	day.isClamped = true
	return r.withSelectors([]selector{day}, start), true
}
