package freebusy

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/teambition/rrule-go"
)

// ErrRule means that a recurrence is not expanded, because it is finer than daily or too
// expensive. The event is stored, and its time counts as unknown.
var ErrRule = errors.New("unsupported recurrence rule")

const (
	// maxTimesADay bounds the times that BYHOUR, BYMINUTE and BYSECOND give to one day.
	maxTimesADay = 24
	// maxRuleBytes and maxSetPositions bound the lists that rrule-go searches for every day. A list of all days of the year fits.
	maxRuleBytes    = 2000
	maxSetPositions = 31
)

// At returns the instant of a wall-clock time in zone, which is expressed as UTC. An ambiguous time resolves to the
// first of the two instants, and a skipped time uses the offset from before the transition (RFC 5545 section 3.3.5).
func At(wall time.Time, zone *time.Location) time.Time {
	offset := func(near time.Time) time.Duration {
		_, s := near.In(zone).Zone()
		return time.Duration(s) * time.Second
	}
	before := offset(wall.Add(-24 * time.Hour))
	t := wall.Add(-before)
	if Wall(t, zone).Equal(wall) {
		return t.In(zone)
	}
	if later := wall.Add(-offset(wall.Add(24 * time.Hour))); Wall(later, zone).Equal(wall) {
		return later.In(zone)
	}
	return t.In(zone)
}

// Wall is the inverse of At: it returns the wall-clock time of t in zone, expressed as UTC.
func Wall(t time.Time, zone *time.Location) time.Time {
	_, s := t.In(zone).Zone()
	return t.UTC().Add(time.Duration(s) * time.Second)
}

// Repeat expands a recurrence rule (RFC 5545 section 3.3.10) for an event that begins at start in zone, and calls f
// with each occurrence until f returns false. Times are wall-clock times, expressed as UTC. start is always the first
// occurrence. Repeat returns ErrRule for a rule that is not expanded.
func Repeat(rule string, start time.Time, zone *time.Location, f func(wall time.Time) bool) error {
	if len(rule) > maxRuleBytes {
		return ErrRule
	}
	until := ""
	var parts []string
	for p := range strings.SplitSeq(strings.ToUpper(strings.TrimSpace(rule)), ";") {
		if v, ok := strings.CutPrefix(p, "UNTIL="); ok {
			until = v
		} else if p != "" {
			parts = append(parts, p)
		}
	}
	o, err := rrule.StrToROption(strings.Join(parts, ";"))
	if err != nil {
		return fmt.Errorf("%w: %w", ErrRule, err)
	}
	times := max(1, len(o.Byhour)) * max(1, len(o.Byminute)) * max(1, len(o.Bysecond))
	if o.Freq > rrule.DAILY || o.Freq == rrule.DAILY && len(o.Bysetpos) > 0 || times > maxTimesADay || o.Interval < 0 || o.Count < 0 {
		return ErrRule
	}
	if isOutOfRange(o) || len(o.Bysetpos) > maxSetPositions {
		return ErrRule
	}
	if until != "" {
		if o.Until, err = untilWall(until, zone); err != nil {
			return fmt.Errorf("%w: %w", ErrRule, err)
		}
	} else if start.Year() < 1900 {
		// rrule-go would stop 292 years after the start, and Apple starts a birthday without a year in 1604.
		o.Until = time.Date(2200, 1, 1, 0, 0, 0, 0, time.UTC)
	}
	o.Dtstart = start
	r, err := rrule.NewRRule(*o)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrRule, err)
	}
	if isEmpty(*o) {
		f(start)
		return nil
	}
	next, first := r.Iterator(), true
	for {
		t, ok := next()
		if first && (!ok || !t.Equal(start)) && !f(start) {
			return nil
		}
		first = false
		if !ok || !f(t) {
			return nil
		}
	}
}

// isEmpty reports whether a valid rule never yields a date, as for February 30. rrule-go looks for the next date up to
// the year 9999, regardless of UNTIL, and cannot be interrupted. So the rule is tried on the same calendar shortly
// before that year. A rule that yields one date yields more, because the calendar repeats.
func isEmpty(o rrule.ROption) bool {
	isWeekdayList := o.Freq == rrule.WEEKLY || len(o.Byweekday) == 0
	if isWeekdayList && len(o.Bymonth)+len(o.Bymonthday)+len(o.Byyearday)+len(o.Byweekno)+len(o.Bysetpos) == 0 {
		return false
	}
	start := o.Dtstart
	hasDate := func(years, interval int) bool {
		o.Dtstart, o.Interval, o.Count, o.Until = start.AddDate(years, 0, 0), interval, 0, time.Time{}
		r, err := rrule.NewRRule(o)
		if err != nil {
			return false
		}
		_, ok := r.Iterator()()
		return ok
	}
	// Within a century, 28 years have every kind of year. With an interval, only the whole cycle of 400 years is exact;
	// rrule-go returns no date more than 292 years after the start of a rule without UNTIL.
	const shortCycle, longCycle, reach = 28, 400, 293
	years, interval := rrule.MAXYEAR-shortCycle-start.Year(), o.Interval
	for at := start.AddDate(years, 0, 0); at.Weekday() != start.Weekday() || at.Day() != start.Day(); at = start.AddDate(years, 0, 0) {
		years--
	}
	return !hasDate(years, 1) || interval > 1 && !hasDate(max(0, rrule.MAXYEAR-reach-start.Year())/longCycle*longCycle, interval)
}

// maxInterval is far beyond any real series, and keeps date arithmetic from overflowing.
const maxInterval = 1_000_000

// isOutOfRange reports whether a rule has a value on which rrule-go can panic, such as the tenth Monday of a month or
// its own BYEASTER extension.
func isOutOfRange(o *rrule.ROption) bool {
	countsInMonth := o.Freq == rrule.MONTHLY || o.Freq == rrule.YEARLY && len(o.Bymonth) > 0
	return o.Interval > maxInterval || len(o.Byeaster) > 0 ||
		countsInMonth && slices.ContainsFunc(o.Byweekday, func(day rrule.Weekday) bool { return day.N() > 5 || day.N() < -5 })
}

// untilWall parses UNTIL into the last included wall-clock time.
func untilWall(s string, zone *time.Location) (time.Time, error) {
	if t, err := time.Parse("20060102T150405Z", s); err == nil {
		return Wall(t, zone), nil
	}
	if t, err := time.Parse("20060102T150405", s); err == nil {
		return t, nil
	}
	t, err := time.Parse("20060102", s)
	return t.Add(24*time.Hour - time.Second), err
}
