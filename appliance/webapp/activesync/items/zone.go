package items

import (
	"encoding/base64"
	"encoding/binary"
	"slices"
	"strings"
	"time"
	"unicode/utf16"

	"posthouse/freebusy"
	"posthouse/freebusy/recurrence"
)

// zoneRecord is the Windows form of a time zone (MS-ASDTYPE section 2.7.6). Biases are in minutes west of UTC.
type zoneRecord struct {
	Bias               int32
	Standard, Daylight zonePeriod
}

// zonePeriod says when standard or daylight saving time begins. Month is 0 in a zone without transitions. Unless Year is set,
// Day counts the weekday within the month, and 5 is the last one.
type zonePeriod struct {
	Name                                                         [32]uint16
	Year, Month, Weekday, Day, Hour, Minute, Second, Millisecond uint16
	Bias                                                         int32
}

const lastWeek = 5

func biasAt(t time.Time) int32 {
	_, seconds := t.Zone()
	return int32(-seconds / 60)
}

// recordOf returns the rules of a zone in the twelve months from a time.
func recordOf(zone *time.Location, from time.Time) zoneRecord {
	from = from.In(zone)
	r := zoneRecord{Bias: biasAt(from)}
	first := nextTransition(from)
	second := nextTransition(first)
	if !first.IsZero() && !second.IsZero() && biasAt(second) == r.Bias {
		if biasAt(first) < biasAt(second) {
			first, second = second, first
		}
		r = zoneRecord{Bias: biasAt(first), Standard: periodFrom(first), Daylight: periodFrom(second)}
		r.Daylight.Bias = biasAt(second) - r.Bias
	}
	return r
}

func encodeZone(zone *time.Location, from time.Time) string {
	r := recordOf(zone, from)
	name := utf16.Encode([]rune(zone.String()))
	copy(r.Standard.Name[:31], name)
	copy(r.Daylight.Name[:31], name)
	data, _ := binary.Append(nil, binary.LittleEndian, r) // the record has a fixed size
	return base64.StdEncoding.EncodeToString(data)
}

// nextTransition returns when the offset of t's zone changes within a year, or the zero time.
func nextTransition(t time.Time) time.Time {
	for limit := t.AddDate(1, 0, 0); t.Before(limit); {
		_, next := t.ZoneBounds()
		if next.IsZero() || next.After(limit) {
			break
		}
		if biasAt(next) != biasAt(t) {
			return next
		}
		t = next.Add(day) // ZoneBounds also reports the end of a year
	}
	return time.Time{}
}

func periodFrom(transition time.Time) zonePeriod {
	wall := freebusy.Wall(transition.Add(-time.Second), transition.Location()).Add(time.Second)
	p := zonePeriod{Month: uint16(wall.Month()), Weekday: uint16(wall.Weekday()), Day: uint16(wall.Day()+6) / 7,
		Hour: uint16(wall.Hour()), Minute: uint16(wall.Minute())}
	if recurrence.IsLast(wall) {
		p.Day = lastWeek
	}
	return p
}

// start returns the wall-clock time at which the period begins in a year.
func (p *zonePeriod) start(year int) time.Time {
	first := time.Date(year, time.Month(p.Month), 1, int(p.Hour), int(p.Minute), 0, 0, time.UTC)
	if p.Year != 0 {
		return first.AddDate(0, 0, int(p.Day)-1)
	}
	daysToWeekday := (int(p.Weekday) - int(first.Weekday()) + 7) % 7
	start := first.AddDate(0, 0, daysToWeekday+7*(int(p.Day)-1))
	if start.Month() != first.Month() {
		return start.AddDate(0, 0, -7)
	}
	return start
}

func (r *zoneRecord) biasAt(wall time.Time) int32 {
	if r.Standard.Month == 0 || r.Daylight.Month == 0 {
		return r.Bias
	}
	daylight := r.Daylight.start(wall.Year())
	standard := r.Standard.start(wall.Year())
	isBetween := wall.After(daylight) != wall.After(standard)
	if isBetween == daylight.Before(standard) {
		return r.Bias + r.Daylight.Bias
	}
	return r.Bias + r.Standard.Bias
}

// matchingDays counts the days of the year from a time at whose noon the zone has the record's offset.
func (r *zoneRecord) matchingDays(zone *time.Location, from time.Time) (days int) {
	for i := range 365 {
		noon := time.Date(from.Year(), from.Month(), from.Day()+i, 12, 0, 0, 0, zone)
		if biasAt(noon) == r.biasAt(freebusy.Wall(noon, zone)) {
			days++
		}
	}
	return days
}

// decodeZone returns the zone that agrees best with a record in the year from a time. Among equals, the preferred zones
// come first. The first of them also stands for an invalid record.
func decodeZone(text string, from time.Time, preferred ...*time.Location) *time.Location {
	var r zoneRecord
	data, _ := base64.StdEncoding.DecodeString(text) // the length check follows
	if _, err := binary.Decode(data, binary.LittleEndian, &r); err != nil {
		return preferred[0]
	}
	name, _, _ := strings.Cut(string(utf16.Decode(r.Standard.Name[:])), "\x00")
	if named, ok := freebusy.Zone(name); ok {
		preferred = append(preferred, named)
		rules := recordOf(named, from)
		hasSameOffsets := rules.Bias == r.Bias && rules.Daylight.Bias == r.Daylight.Bias
		if hasSameOffsets && r.Daylight.Month == 0 { // TbSync leaves out the transitions
			r = rules
		}
	}
	best := preferred[0]
	bestDays := 0
	for _, zone := range slices.Concat(preferred, freebusy.WindowsZones()) {
		days := r.matchingDays(zone, from)
		if days == 365 {
			return zone
		}
		if days > bestDays {
			best = zone
			bestDays = days
		}
	}
	return best
}
