package recurrence

import (
	"cmp"
	"time"

	"posthouse/freebusy"
)

// maxDates bounds the expansion of a series that has an end. It covers 100 years of a daily series.
const maxDates = 40_000

// Series is a rule with the start that it applies to.
type Series struct {
	Rule     Rule
	Start    time.Time      // DTSTART as a wall-clock time; midnight if AllDay
	Zone     *time.Location // nil means UTC
	AllDay   bool
	Floating bool // DTSTART is a time without a zone, and Zone is the user's
}

func (s Series) zone() *time.Location { return cmp.Or(s.Zone, time.UTC) }

func (s Series) hasEnd() bool { return s.Rule.Count > 0 || s.Rule.Until != "" }

// each calls f with the occurrences in order, until f returns false.
func (s Series) each(f func(wall time.Time) bool) error {
	r := s.Rule
	r.Other = nil
	return freebusy.Repeat(r.String(), s.Start, s.zone(), f)
}

// Last returns the last occurrence. ok is false if the series has no end or more than 40,000
// occurrences, or if its rule is not expanded.
func (s Series) Last() (wall time.Time, ok bool) {
	if !s.hasEnd() {
		return time.Time{}, false
	}
	n := 0
	err := s.each(func(t time.Time) bool {
		wall = t
		n++
		return n <= maxDates
	})
	if err != nil || n > maxDates {
		return time.Time{}, false
	}
	return wall, true
}

// startsOnRule reports whether the rule produces Start, which is an occurrence even if it does not.
func (s Series) startsOnRule() bool {
	s.Rule.Count, s.Rule.Until = 2, ""
	n := 0
	err := s.each(func(time.Time) bool {
		n++
		return true
	})
	return err == nil && n == s.Rule.Count
}

// Until returns the value of UNTIL that makes wall the last included time. Its type follows from that of
// DTSTART (RFC 5545 section 3.3.10).
func (s Series) Until(wall time.Time) string {
	switch {
	case s.AllDay:
		return wall.Format(dateLayout)
	case s.Floating:
		return wall.Format(localLayout)
	}
	return freebusy.At(wall, s.zone()).UTC().Format(utcLayout)
}

// untilWall returns the last time that UNTIL includes.
func (s Series) untilWall() time.Time {
	t, layout, _ := parseUntil(s.Rule.Until)
	switch layout {
	case utcLayout:
		return freebusy.Wall(t, s.zone())
	case dateLayout:
		return t.Add(oneDay - time.Second)
	}
	return t
}
