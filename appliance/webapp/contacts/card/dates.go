package card

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"posthouse/freebusy/ical"
)

// DateOrder is the order of the numbers in the dates of a column.
type DateOrder string

// The orders. A date that begins with a four-digit year or names its month needs none.
const (
	DayFirst   DateOrder = "dmy"
	MonthFirst DateOrder = "mdy"
	YearFirst  DateOrder = "ymd"
)

var dateOrders = []DateOrder{DayFirst, MonthFirst, YearFirst}

// Dates describes how the birthday column of a table is read.
type Dates struct {
	Column string
	// Readings has an item for each possible order if the values do not decide between them.
	Readings []DateReading
	// Order is the order in use. It is "" if there are Readings and the user must select one.
	Order            DateOrder
	HasTwoDigitYears bool
	// IsContradictory reports that no order fits all values, so each one leaves some out.
	IsContradictory bool
}

// DateReading is the meaning of a value from the file in one order.
type DateReading struct {
	Order   DateOrder
	Example string
	Day     Day
}

const (
	maxDateBytes = 50
	// earliestBirthYear separates real years from typing errors and placeholders.
	earliestBirthYear = 1800
)

// monthPrefixes are the beginnings of the month names in English, German and Czech.
var monthPrefixes = [12][]string{{"jan", "led"}, {"feb", "unor"}, {"mar", "mrz", "brez"}, {"apr", "dub"}, {"may", "mai", "kvet"},
	{"jun", "cerv"}, {"jul", "cervenec", "cervence"}, {"aug", "srp"}, {"sep", "zar"}, {"oct", "okt", "rij"}, {"nov", "list"},
	{"dec", "dez", "pros"}}

var (
	timeOfDay     = regexp.MustCompile(`[ T]+\d{1,2}:\d\d.*$`)
	ordinalSuffix = regexp.MustCompile(`(\d)(st|nd|rd|th)\b`)
	// noDate matches what Outlook writes for an empty date, such as 0/0/00 or 1/1/4501.
	noDate = regexp.MustCompile(`^(0+[./-] ?0+[./-] ?0+|0?1[./-]0?1[./-]4501|4501-01-01)( |$)`)
)

// writtenDate is a date whose order may not be known yet.
type writtenDate struct {
	numbers []string  // two or three, or none if the text is not a date
	order   DateOrder // set if the text itself shows the order
}

func parseWrittenDate(text string) writtenDate {
	if len(text) > maxDateBytes {
		return writtenDate{}
	}
	text = timeOfDay.ReplaceAllString(text, "")
	if d := day(&ical.Property{Value: text}); d.Day > 0 && (strings.HasPrefix(text, "--") || !strings.Contains(text, "-")) {
		numbers := []string{strconv.Itoa(d.Day), strconv.Itoa(d.Month), strconv.Itoa(d.Year)}
		if d.Year == 0 {
			numbers = numbers[:2]
		}
		return writtenDate{numbers, DayFirst}
	}
	w := writtenDate{numbers: headingWords(ordinalSuffix.ReplaceAllString(text, "$1"))}
	if len(w.numbers) < 2 || len(w.numbers) > 3 {
		return writtenDate{}
	}
	for i, word := range w.numbers[:2] {
		for month := 12; month > 0; month-- { // backward, because June is a prefix of July in Czech
			if hasWord([]string{word}, monthPrefixes[month-1]...) {
				w.numbers[i], w.order = strconv.Itoa(month), []DateOrder{MonthFirst, DayFirst}[i]
				break
			}
		}
	}
	if len(w.numbers[0]) == 4 {
		w.order = YearFirst
	}
	return w
}

// in returns the date in the given order, unless the date has its own, or the zero Day if it is
// invalid. A two-digit year is the latest one that does not put the birthday in the future.
func (w writtenDate) in(order DateOrder, now time.Time) Day {
	if w.order != "" {
		order = w.order
	}
	if w.numbers == nil || order == "" || order == YearFirst && len(w.numbers) == 2 {
		return Day{}
	}
	var d Day
	yearDigits := 0
	for i, text := range w.numbers {
		n, err := strconv.Atoi(text)
		if err != nil {
			return Day{}
		}
		switch order[i] {
		case 'd':
			d.Day = n
		case 'm':
			d.Month = n
		case 'y':
			d.Year, yearDigits = n, len(text)
		}
	}
	if yearDigits == 2 {
		if d.Year += now.Year() / 100 * 100; time.Date(d.Year, time.Month(d.Month), d.Day, 0, 0, 0, 0, time.UTC).After(now) {
			d.Year -= 100
		}
	}
	if d.Year == 1604 { // Apple's placeholder for an unknown year
		d.Year, yearDigits = 0, 0
	}
	if !d.Valid() || yearDigits > 0 && (d.Year < earliestBirthYear || d.Year > now.Year()) {
		return Day{}
	}
	return d
}

// chooseDateOrder finds the one order in which all values of a column are valid. If there are
// several that give different dates, or the values contradict each other, the user decides.
func chooseDateOrder(values []string, selected DateOrder, now time.Time) (dates Dates) {
	readings := map[DateOrder][]Day{}
	var texts []string // those that depend on the order and are valid in at least one
	allDotted, isYearFirstLikely := true, false
	for _, text := range values {
		w := parseWrittenDate(text)
		dmy, mdy, ymd := w.in(DayFirst, now), w.in(MonthFirst, now), w.in(YearFirst, now)
		if dmy.Day+mdy.Day+ymd.Day == 0 {
			continue
		}
		dates.HasTwoDigitYears = dates.HasTwoDigitYears || len(w.numbers) == 3 && len(w.numbers[0]) < 4 && len(w.numbers[2]) == 2
		if w.order != "" {
			continue
		}
		texts, allDotted = append(texts, text), allDotted && strings.Contains(text, ".")
		isYearFirstLikely = isYearFirstLikely || ymd.Day > 0 && (strings.Contains(text, "-") || dmy.Day+mdy.Day == 0)
		for i, d := range []Day{dmy, mdy, ymd} {
			readings[dateOrders[i]] = append(readings[dateOrders[i]], d)
		}
	}
	isValid := func(d Day) bool { return d.Day > 0 }
	possible := slices.DeleteFunc(slices.Clone(dateOrders), func(o DateOrder) bool {
		return !slices.ContainsFunc(readings[o], isValid) || o == YearFirst && !isYearFirstLikely
	})
	consistent := slices.DeleteFunc(slices.Clone(possible), func(o DateOrder) bool { return slices.Contains(readings[o], Day{}) })
	if len(consistent) > 0 {
		possible = consistent
	}
	dates.IsContradictory = len(consistent) == 0 && len(possible) > 1
	if !slices.ContainsFunc(possible, func(o DateOrder) bool { return !slices.Equal(readings[o], readings[possible[0]]) }) {
		dates.Order = append(possible, DayFirst)[0]
		return dates
	}
	for _, o := range possible {
		example := slices.IndexFunc(readings[o], isValid)
		for i, d := range readings[o] {
			if isValid(d) && slices.ContainsFunc(possible, func(other DateOrder) bool { return readings[other][i] != d }) {
				example = i
				break
			}
		}
		dates.Readings = append(dates.Readings, DateReading{o, texts[example], readings[o][example]})
	}
	if slices.Contains(possible, selected) {
		dates.Order = selected
	} else if allDotted && slices.Contains(consistent, DayFirst) { // the convention for periods; the user still sees the choice
		dates.Order = DayFirst
	}
	return dates
}
