package scheduling

import (
	"path"
	"slices"
	"strings"
	"time"

	"posthouse/freebusy"
)

const dayMinutes = 24 * 60

// WorkingHours are a user's working hours as they are stored and published.
type WorkingHours struct {
	Days uint8 `cbor:"1,keyasint"` // bit n is set for time.Weekday(n)
	// From and To are minutes after midnight. Unless To is later, work ends on the next day.
	From int    `cbor:"2,keyasint"`
	To   int    `cbor:"3,keyasint"`
	Zone string `cbor:"4,keyasint"` // IANA name
}

// Resolve converts h. ok is false if h is invalid, as the zero value is.
func (h WorkingHours) Resolve() (hours freebusy.Hours, ok bool) {
	if hours.Zone, ok = freebusy.Zone(h.Zone); !ok || min(h.From, h.To) < 0 || max(h.From, h.To) >= dayMinutes {
		return freebusy.Hours{}, false
	}
	if h.To <= h.From {
		h.To += dayMinutes
	}
	hours.From, hours.To = time.Duration(h.From)*time.Minute, time.Duration(h.To)*time.Minute
	for day := range hours.Days {
		hours.Days[day] = h.Days&(1<<day) != 0
	}
	return hours, true
}

// OffHours returns the parts of w that are outside the working hours h. There are none if h has no zone.
func OffHours(h freebusy.Hours, w freebusy.Interval) (off []freebusy.Busy) {
	if h.Zone == nil {
		return nil
	}
	year, month, first := w.Start.In(h.Zone).Date()
	// The previous day's shift can end after midnight.
	for day, from := time.Date(year, month, first-1, 0, 0, 0, 0, time.UTC), w.Start; from.Before(w.End); day = day.AddDate(0, 0, 1) {
		start, end := freebusy.At(day.Add(h.From), h.Zone), freebusy.At(day.Add(h.To), h.Zone)
		if !h.Days[day.Weekday()] {
			start = end
		}
		if end.After(from) {
			off, from = append(off, freebusy.Busy{Interval: freebusy.Interval{Start: from, End: start}}), end
		}
	}
	return freebusy.Within(freebusy.Merge(off), w)
}

// Suggest returns the first n times within w at which all attendees are free and at work.
// The times start on the half hour in the zone of w.Start.
func Suggest(attendees []Availability, w freebusy.Interval, length time.Duration, n int) []freebusy.Interval {
	for _, a := range attendees {
		if !a.Until.IsZero() && a.Until.Before(w.End) {
			w.End = a.Until
		}
	}
	var taken []freebusy.Busy
	for _, a := range attendees {
		for _, b := range slices.Concat(a.Busy, OffHours(a.Hours, w)) {
			taken = append(taken, freebusy.Busy{Interval: b.Interval}) // without type and title, so that all merge
		}
	}
	always := freebusy.Hours{To: 24 * time.Hour, Days: [7]bool{true, true, true, true, true, true, true}, Zone: w.Start.Location()}
	return freebusy.Suggest([][]freebusy.Busy{freebusy.Merge(taken)}, w, length, always, n)
}

// SuggestOrCompromise is like Suggest. If no time suits everyone's working hours, it applies only those of the first attendee.
func SuggestOrCompromise(attendees []Availability, w freebusy.Interval, length time.Duration, n int) (times []freebusy.Interval,
	isCompromise bool) {
	if times = Suggest(attendees, w, length, n); len(times) > 0 {
		return times, false
	}
	attendees = slices.Clone(attendees)
	for i := 1; i < len(attendees); i++ {
		attendees[i].Hours = freebusy.Hours{}
	}
	times = Suggest(attendees, w, length, n)
	return times, len(times) > 0
}

// City returns the city in the name of a time zone, such as "New York".
func City(zone string) string { return strings.ReplaceAll(path.Base(zone), "_", " ") }
