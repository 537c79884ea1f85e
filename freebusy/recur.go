package freebusy

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/teambition/rrule-go"
)

// ErrRule says that a recurrence is not expanded: it is finer than daily, or its
// parts could keep a processor busy for long. The event is kept, and its time is
// called unknown.
var ErrRule = errors.New("unsupported recurrence rule")

// maxTimesADay bounds what BYHOUR, BYMINUTE and BYSECOND make of one day.
const maxTimesADay = 24

// At returns the instant of a local time, given as if it were UTC: what a clock
// on the wall of that zone shows. A time that comes twice, when clocks are set
// back, is the first of the two; one that is skipped counts with the offset from
// before (RFC 5545 section 3.3.5).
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

// Wall is the reverse of At: what a clock in zone shows at t, as if it were UTC.
func Wall(t time.Time, zone *time.Location) time.Time {
	_, s := t.In(zone).Zone()
	return t.UTC().Add(time.Duration(s) * time.Second)
}

// Repeat calls f with the local times, as if they were UTC, at which a rule of
// RFC 5545 section 3.3.10 has an event that begins at the local time start in
// zone, until f returns false. start itself is always the first. It returns
// ErrRule for a rule that is not expanded.
func Repeat(rule string, start time.Time, zone *time.Location, f func(wall time.Time) bool) error {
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
	if isOutOfRange(o) {
		return ErrRule
	}
	if until != "" {
		if o.Until, err = untilWall(until, zone); err != nil {
			return fmt.Errorf("%w: %w", ErrRule, err)
		}
	}
	o.Dtstart = start
	r, err := rrule.NewRRule(*o)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrRule, err)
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

// maxInterval is far beyond any real series, and keeps date arithmetic from overflowing.
const maxInterval = 1_000_000

// isOutOfRange reports whether a rule has a value on which rrule-go can panic, such as the tenth Monday of a month or
// its own BYEASTER extension.
func isOutOfRange(o *rrule.ROption) bool {
	countsInMonth := o.Freq == rrule.MONTHLY || o.Freq == rrule.YEARLY && len(o.Bymonth) > 0
	return o.Interval > maxInterval || len(o.Byeaster) > 0 ||
		countsInMonth && slices.ContainsFunc(o.Byweekday, func(day rrule.Weekday) bool { return day.N() > 5 || day.N() < -5 })
}

// untilWall reads UNTIL as the last local time that counts.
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
