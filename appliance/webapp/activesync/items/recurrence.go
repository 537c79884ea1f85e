package items

import (
	"cmp"
	"slices"
	"time"

	"posthouse/appliance/webapp/activesync/wbxml"
	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/recurrence"
)

// The types of a recurrence (MS-ASCAL section 2.2.2.45).
const (
	daily            = 0
	weekly           = 1
	monthly          = 2
	monthlyByWeekday = 3
	yearly           = 5
	yearlyByWeekday  = 6
)

// everyDay is the DayOfWeek mask with which WeekOfMonth counts days instead of weekdays.
const everyDay = 127

// gregorian is the CalendarType of all rules (MS-ASCAL section 2.2.2.10).
const gregorian = 1

// lunarCalendars are the values of CalendarType whose months a stored rule cannot follow.
var lunarCalendars = []int{6, 8, 14, 15, 20}

// maxNumber is the greatest Interval and Occurrences (MS-ASCAL sections 2.2.2.25 and 2.2.2.32).
const maxNumber = 999

// renderPattern returns a Recurrence element without its end, or nil if the protocol cannot express the rule.
func renderPattern(rule recurrence.Rule, start time.Time) *wbxml.Node {
	rule = rule.Normalize(start)
	if rule.Freq == recurrence.Monthly && slices.ContainsFunc(rule.ByMonthDay, func(d int) bool { return d > 28 }) {
		return nil // we skip a shorter month, while a device may use its last day
	}
	mask := 0
	week := 0
	for _, d := range rule.ByDay {
		mask |= 1 << d.Weekday
		week = d.N
	}
	if len(rule.BySetPos) > 0 {
		week = rule.BySetPos[0]
	}
	if slices.Equal(rule.ByMonthDay, []int{-1}) {
		mask = everyDay
		week = -1
	}
	if week < 0 {
		week = lastWeek
	}
	kind := map[recurrence.Frequency]int{recurrence.Weekly: weekly, recurrence.Monthly: monthly, recurrence.Yearly: yearly}[rule.Freq]
	if week != 0 {
		kind++
	}
	n := wbxml.New("Recurrence", wbxml.Int("Type", kind), wbxml.Int("Interval", rule.Interval))
	if week != 0 {
		n.Add(wbxml.Int("WeekOfMonth", week))
	}
	if mask != 0 {
		n.Add(wbxml.Int("DayOfWeek", mask))
	} else if len(rule.ByMonthDay) > 0 {
		n.Add(wbxml.Int("DayOfMonth", rule.ByMonthDay[0]))
	}
	if len(rule.ByMonth) > 0 {
		n.Add(wbxml.Int("MonthOfYear", rule.ByMonth[0]))
	}
	if kind >= monthly {
		n.Add(wbxml.Int("CalendarType", gregorian))
	}

	// The element expresses the rule exactly if reading it gives the rule again.
	read, err := readPattern(n)
	read.Count = rule.Count
	read.Until = rule.Until
	read.WeekStart = rule.WeekStart
	if err != nil || read.Normalize(start).String() != rule.String() {
		return nil
	}
	return n
}

func readPattern(n *wbxml.Node) (recurrence.Rule, error) {
	rule := recurrence.Rule{Interval: n.Int("Interval", 1)}
	kind := n.Int("Type", -1)
	mask := n.Int("DayOfWeek", 0)
	switch kind {
	case daily, weekly:
		rule.Freq = recurrence.Weekly
		if kind == daily && mask == 0 {
			rule.Freq = recurrence.Daily
		}
		rule.ByDay = weekdaysOf(mask)
	case monthly, yearly:
		rule.Freq = recurrence.Monthly
		if n.Has("DayOfMonth") {
			rule.ByMonthDay = []int{n.Int("DayOfMonth", 0)}
		}
	case monthlyByWeekday, yearlyByWeekday:
		rule.Freq = recurrence.Monthly
		week := n.Int("WeekOfMonth", 1)
		if week >= lastWeek || mask == everyDay && !n.Has("WeekOfMonth") { // Android omits it for the last day
			week = -1
		}
		if mask == everyDay {
			rule.ByMonthDay = []int{week}
		} else {
			rule.ByDay = weekdaysOf(mask)
			rule.BySetPos = []int{week}
		}
	default:
		return rule, ErrInvalid
	}
	if kind >= monthly && slices.Contains(lunarCalendars, n.Int("CalendarType", gregorian)) {
		return rule, ErrInvalid
	}
	if kind >= yearly {
		rule.Freq = recurrence.Yearly
		if n.Has("MonthOfYear") {
			rule.ByMonth = []int{n.Int("MonthOfYear", 0)}
		}
	}
	return recurrence.Parse(rule.String()) // which checks the ranges
}

func weekdaysOf(mask int) (days []recurrence.Day) {
	for d := time.Sunday; d <= time.Saturday; d++ {
		if mask&(1<<d) != 0 {
			days = append(days, recurrence.Day{Weekday: d})
		}
	}
	return days
}

// renderRecurrence returns the Recurrence element of a series, or nil if it has no rule that the protocol can express.
func (c *Converter) renderRecurrence(series *ical.Component, start ical.Stamp) *wbxml.Node {
	rule, err := recurrence.Parse(series.Value("RRULE"))
	if err != nil || max(rule.Interval, rule.Count) > maxNumber {
		return nil
	}
	n := renderPattern(rule, start.Wall)
	if n == nil {
		return nil
	}

	const endIndex = 2 // the schema of MS-ASEMAIL has the end after Type and Interval
	if rule.Count > 0 {
		n.Children = slices.Insert(n.Children, endIndex, wbxml.Int("Occurrences", rule.Count))
	} else if rule.Until != "" {
		n.Children = slices.Insert(n.Children, endIndex, wbxml.Text("Until", c.renderUntil(untilOf(series, rule, start), start)))
	}
	for d := time.Sunday; d <= time.Saturday && c.Version >= V141; d++ {
		if ical.Weekday(d) == cmp.Or(rule.WeekStart, "MO") {
			n.Add(wbxml.Int("FirstDayOfWeek", d))
		}
	}
	return n
}

// untilOf returns the UNTIL of a series. A date gets the series' time of day.
func untilOf(series *ical.Component, rule recurrence.Rule, start ical.Stamp) ical.Stamp {
	until, _ := series.Stamp(&ical.Property{Value: rule.Until}, start.Zone)
	if until.Date || start.Date {
		return onDate(start, until.Wall)
	}
	return until
}

// lastStart returns the latest time up to until that has the series' time of day.
func lastStart(start ical.Stamp, until time.Time) ical.Stamp {
	last := onDate(start, freebusy.Wall(until, start.Zone))
	if last.After(until) {
		return onDate(start, last.Wall.Add(-day))
	}
	return last
}

// renderUntil returns the end of a series. Android returns only its date in the phone's zone, which must be the last date.
func (c *Converter) renderUntil(until, start ical.Stamp) string {
	if !c.isLossy() || start.Date && c.Version >= V160 {
		return c.formatStamp(until)
	}
	if start.Date { // noon, but not before the midnight in UTC at which Android starts that date
		return max(ical.UTC(until.Add(day/2)), ical.UTC(until.Wall))
	}

	last := lastStart(start, until.Time).Time
	if isMidnight(last) { // which would be read as a date
		last = last.Add(time.Second)
	}
	return ical.UTC(last)
}

// readRecurrence returns the RRULE for a Recurrence element, or "" for an empty one. series supplies what the element
// omits, and zone is the device's.
func (c *Converter) readRecurrence(n *wbxml.Node, series *ical.Component, start ical.Stamp, zone *time.Location) (string, error) {
	if len(n.Children) == 0 {
		return "", nil
	}
	if !n.Has("Type") && c.Version >= V160 { // MS-ASCAL section 2.2.2.37
		isReplaced := func(old *wbxml.Node) bool { return old.Name == "Occurrences" && n.Has("Until") }
		rest := slices.DeleteFunc(c.renderRecurrence(series, start).Elements(), isReplaced)
		n = wbxml.New(n.Name, slices.Concat(n.Children, rest)...)
	}

	rule, err := readPattern(n)
	if err != nil {
		return "", ErrInvalid
	}
	rule.WeekStart = ical.Weekday(time.Weekday(n.Int("FirstDayOfWeek", 1) % 7))
	if stored, err := recurrence.Parse(series.Value("RRULE")); err == nil && !n.Has("FirstDayOfWeek") {
		rule.WeekStart = stored.WeekStart
	}

	rule.Count = n.Int("Occurrences", 0)
	until := ParseTime(n.Text("Until"))
	switch {
	case rule.Count > 0 || until.IsZero():
	case start.Date && isMidnight(until):
		rule.Until = until.Format(compactDate)
	case start.Date:
		rule.Until = until.In(zone).Format(compactDate)
	case c.isLossy(): // midnight in UTC names a date, so all times are compared as the end of their date
		if !isMidnight(until) {
			until = freebusy.Wall(lastStart(start, until).Time, c.Zone).Truncate(day)
		}
		rule.Until = ical.UTC(freebusy.At(until.Add(day-time.Second), c.Zone))
	default:
		rule.Until = ical.UTC(until)
	}
	return rule.Normalize(start.Wall).String(), nil
}

// onDate returns the time that a series with the given start has on the date of a wall-clock time.
func onDate(start ical.Stamp, wall time.Time) ical.Stamp {
	timeOfDay := start.Wall.Sub(start.Wall.Truncate(day))
	start.Wall = wall.Truncate(day).Add(timeOfDay)
	start.Time = freebusy.At(start.Wall, start.Zone)
	return start
}
