package ical

import (
	"encoding/binary"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"posthouse/freebusy"
)

// Limits on the time zones that a calendar defines.
const (
	maxZones       = 100 // referenced or defined in one calendar
	maxObservances = 200 // STANDARD and DAYLIGHT components of one zone
	maxOffset      = 26 * 3600
	// Rules are expanded from firstYear to lastYear. After that, the last offset stays in force.
	firstYear = 1970
	lastYear  = 2100
)

// zones caches the time zones of a calendar by TZID.
type zones struct {
	mu   sync.Mutex
	byID map[string]*time.Location // nil for a name that cannot be resolved
	subs int                       // number of the calendar's components when the cache was created
}

// Zone resolves a TZID of this calendar by name, or else from the rules in its VTIMEZONE. It returns home if both fail.
func (c *Component) Zone(id string, home *time.Location) *time.Location {
	c.zones.mu.Lock()
	defer c.zones.mu.Unlock()
	if c.zones.byID == nil || c.zones.subs != len(c.Sub) {
		c.zones.byID, c.zones.subs = map[string]*time.Location{}, len(c.Sub)
	}
	z, known := c.zones.byID[id]
	if !known && len(c.zones.byID) < maxZones {
		z = c.findZone(id)
		c.zones.byID[id] = z
	}
	if z == nil {
		return home
	}
	return z
}

func (c *Component) findZone(id string) *time.Location {
	if z, ok := freebusy.Zone(id); ok {
		return z
	}
	n := 0
	for _, v := range c.Sub {
		if v.Name != "VTIMEZONE" {
			continue
		}
		if n++; n > maxZones {
			break
		}
		// Commas are escaped in the TZID property, which is text, but not in the parameter.
		if name := v.Get("TZID"); name == nil || name.Value != id && name.Text() != id {
			continue
		}
		if z, ok := freebusy.Zone(v.Value("X-LIC-LOCATION")); ok {
			return z
		}
		if z := v.buildZone(id); z != nil {
			return z
		}
	}
	return nil
}

// zoneID returns the TZID of a property, or "". Some clients leave commas in it unquoted, or escape them.
func (p *Property) zoneID() string {
	for _, x := range p.Params {
		if x.Name == "TZID" {
			return unescape.Replace(strings.Join(x.Values, ","))
		}
	}
	return ""
}

// onset is a transition between two offsets, which are in seconds east of UTC.
type onset struct {
	at       int64 // Unix seconds
	from, to int32
}

// buildZone builds a time zone from the rules of a VTIMEZONE. It returns nil if there are none.
func (c *Component) buildZone(name string) *time.Location {
	observances := c.Sub[:min(len(c.Sub), maxObservances)]
	// Some clients omit the rule that repeats daylight saving time each year.
	again := len(observances) == 2
	for _, o := range observances {
		again = again && o.Get("RRULE") == nil && o.Get("RDATE") == nil
	}
	var all []onset
	for _, o := range observances {
		all = append(all, o.onsets(again)...)
	}
	if len(all) == 0 {
		return nil
	}
	slices.SortStableFunc(all, func(a, b onset) int { return int(min(1, max(-1, a.at-b.at))) })
	// The first offset applies before all onsets, and no onset refers to it.
	offsets := []int32{all[0].from}
	var times, kinds []byte
	for _, o := range all {
		i := slices.Index(offsets[1:], o.to) + 1
		if i == 0 {
			i = len(offsets) // fits in a byte because of maxObservances
			offsets = append(offsets, o.to)
		}
		times = binary.BigEndian.AppendUint64(times, uint64(o.at))
		kinds = append(kinds, byte(i))
	}
	z, err := time.LoadLocationFromTZData(name, zoneFile(times, kinds, offsets))
	if err != nil {
		return nil
	}
	return z
}

// zoneFile encodes a time zone as TZif version 2 (RFC 8536 section 3), without abbreviations and with an empty version
// 1 block.
func zoneFile(times, kinds []byte, offsets []int32) []byte {
	const header = "TZif2" + "\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00"
	b := append([]byte(header), make([]byte, 6*4)...)
	b = append(b, header...)
	for _, n := range []int{0, 0, 0, len(kinds), len(offsets), 1} {
		b = binary.BigEndian.AppendUint32(b, uint32(n))
	}
	b = append(append(b, times...), kinds...)
	for _, o := range offsets {
		b = append(binary.BigEndian.AppendUint32(b, uint32(o)), 0, 0)
	}
	return append(b, "\x00\n\n"...)
}

// onsets returns the times at which a STANDARD or DAYLIGHT component begins (RFC 5545 section 3.6.5). If again is true,
// it recurs each year on the same weekday of the month.
func (c *Component) onsets(again bool) (out []onset) {
	to, ok := parseUTCOffset(c.Value("TZOFFSETTO"))
	if c.Name != "STANDARD" && c.Name != "DAYLIGHT" || !ok {
		return nil
	}
	from, ok := parseUTCOffset(c.Value("TZOFFSETFROM"))
	if !ok {
		from = to
	}
	add := func(wall time.Time) { out = append(out, onset{wall.Unix() - int64(from), from, to}) }
	start, ok := c.Stamp(&Property{Value: c.Value("DTSTART")}, time.UTC)
	if !ok {
		start.Wall = time.Date(firstYear, 1, 1, 0, 0, 0, 0, time.UTC)
	}
	rule, ok := newYearly(c.Value("RRULE"), start.Wall, time.Duration(from)*time.Second)
	if again {
		rule.days, rule.week, ok = nil, []weekday{nth(start.Wall)}, true
	}
	if !ok {
		add(start.Wall)
	}
	for year := max(firstYear, start.Wall.Year()); ok && year < lastYear; year++ {
		if t, there := rule.in(year); there && !t.Before(start.Wall) {
			if t.After(rule.until) || rule.count == 0 {
				break
			}
			rule.count--
			add(t)
		}
	}
	for _, p := range c.All("RDATE") {
		for _, s := range c.Stamps(&Property{Value: p.Value}, time.UTC) {
			add(s.Wall)
		}
	}
	return out
}

// parseUTCOffset parses a value such as +0100 (RFC 5545 section 3.3.14) into seconds.
func parseUTCOffset(s string) (seconds int32, ok bool) {
	s = strings.ReplaceAll(strings.TrimSpace(s), ":", "")
	digits := strings.TrimLeft(s, "+-")
	n, err := strconv.Atoi(digits)
	if err != nil {
		return 0, false
	}
	if len(digits) <= 4 {
		n *= 100
	}
	if n = n/10000*3600 + n/100%100*60 + n%100; n > maxOffset {
		return 0, false
	}
	if strings.HasPrefix(s, "-") {
		n = -n
	}
	return int32(n), true
}

// yearly is a rule for one day of each year, such as the last Sunday of October.
type yearly struct {
	month time.Month
	week  []weekday
	days  []int         // days of the month; empty means any
	clock time.Duration // since midnight
	until time.Time     // local time
	count int
}

// weekday is a BYDAY: the nth of its month, from the end if n is negative, or any if it is 0.
type weekday struct {
	n   int
	day time.Weekday
}

// nth returns the weekday of a date and its ordinal in the month, which is -1 for the last one.
func nth(t time.Time) weekday {
	if t.AddDate(0, 0, 7).Month() != t.Month() {
		return weekday{-1, t.Weekday()}
	}
	return weekday{(t.Day() + 6) / 7, t.Weekday()}
}

var weekdays = map[string]time.Weekday{"SU": 0, "MO": 1, "TU": 2, "WE": 3, "TH": 4, "FR": 5, "SA": 6}

// newYearly parses a time zone's recurrence rule. ok is false if the rule does not select one month of every year.
func newYearly(rule string, start time.Time, from time.Duration) (y yearly, ok bool) {
	y = yearly{month: start.Month(), clock: start.Sub(start.Truncate(24 * time.Hour)), count: lastYear}
	y.until = time.Date(lastYear, 1, 1, 0, 0, 0, 0, time.UTC)
	for part := range strings.SplitSeq(strings.ToUpper(rule), ";") {
		name, value, _ := strings.Cut(strings.TrimSpace(part), "=")
		n, err := strconv.Atoi(value)
		switch name {
		case "FREQ":
			ok = value == "YEARLY"
		case "INTERVAL":
			if n != 1 {
				return y, false
			}
		case "BYMONTH":
			if err != nil || n < 1 || n > 12 {
				return y, false
			}
			y.month = time.Month(n)
		case "COUNT":
			y.count = n
		case "UNTIL":
			if t, err := time.Parse(utcFormat, value); err == nil {
				y.until = t.Add(from)
			} else if t, err := time.Parse(dateFormat, value[:min(len(value), len(dateFormat))]); err == nil {
				y.until = t.Add(24*time.Hour - time.Second)
			}
		case "BYMONTHDAY":
			for v := range strings.SplitSeq(value, ",") {
				if n, err := strconv.Atoi(v); err == nil && len(y.days) < 31 {
					y.days = append(y.days, n)
				}
			}
		case "BYDAY":
			for v := range strings.SplitSeq(value, ",") {
				d, known := weekdays[v[max(0, len(v)-2):]]
				if !known || len(y.week) == 7 {
					return y, false
				}
				n, _ := strconv.Atoi(strings.TrimPrefix(v[:len(v)-2], "+"))
				y.week = append(y.week, weekday{n, d})
			}
		}
	}
	if len(y.week) == 0 && len(y.days) == 0 {
		y.days = []int{start.Day()}
	}
	return y, ok
}

// in returns the wall-clock time of the rule's first match in a year.
func (y *yearly) in(year int) (time.Time, bool) {
	first := time.Date(year, y.month, 1, 0, 0, 0, 0, time.UTC)
	last := first.AddDate(0, 1, -1).Day()
	for day := 1; day <= last; day++ {
		on := (first.Weekday() + time.Weekday(day) - 1) % 7
		named := len(y.week) == 0 || slices.ContainsFunc(y.week, func(w weekday) bool {
			return w.day == on && (w.n == 0 || w.n == (day+6)/7 || w.n == -(last-day+7)/7)
		})
		if named && (len(y.days) == 0 || slices.Contains(y.days, day) || slices.Contains(y.days, day-last-1)) {
			return first.AddDate(0, 0, day-1).Add(y.clock), true
		}
	}
	return time.Time{}, false
}
