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
		if week >= lastWeek {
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
		until, _ := series.Stamp(&ical.Property{Value: rule.Until}, start.Zone)
		if until.Date || start.Date {
			until = onDate(start, until.Wall)
		}
		n.Children = slices.Insert(n.Children, endIndex, wbxml.Text("Until", c.formatStamp(until)))
	}
	for d := time.Sunday; d <= time.Saturday && c.Version >= V141; d++ {
		if ical.Weekday(d) == cmp.Or(rule.WeekStart, "MO") {
			n.Add(wbxml.Int("FirstDayOfWeek", d))
		}
	}
	return n
}

// readRecurrence returns the RRULE for a Recurrence element, or "" for an empty one. zone is the device's.
func readRecurrence(n *wbxml.Node, start ical.Stamp, zone *time.Location) (string, error) {
	if len(n.Children) == 0 {
		return "", nil
	}
	rule, err := readPattern(n)
	if err != nil {
		return "", ErrInvalid
	}
	rule.WeekStart = ical.Weekday(time.Weekday(n.Int("FirstDayOfWeek", 1) % 7))
	rule.Count = n.Int("Occurrences", 0)
	until := ParseTime(n.Text("Until"))
	switch {
	case rule.Count > 0 || until.IsZero():
	case start.Date && isMidnight(until):
		rule.Until = until.Format(compactDate)
	case start.Date:
		rule.Until = until.In(zone).Format(compactDate)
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
