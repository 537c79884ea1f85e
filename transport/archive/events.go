package archive

import (
	"bytes"
	"cmp"
	"regexp"
	"time"

	"posthouse/freebusy/ical"
)

// The values of Held.Kind whose message has an iCalendar or a vCard object as its body.
const (
	HeldEvent   = "calendar entry"
	HeldContact = "contact"
)

// foldedLine matches a line break in such an object, which may be within a word (RFC 5545 section 3.1).
var foldedLine = regexp.MustCompile(`\r?\n[ \t]`)

// isEvent reports whether a record is a held event, series or task. Its At is its last change, and does not decide a search.
func (x *Record) isEvent() bool { return x.Held != nil && x.Held.Kind == HeldEvent }

// dateOf returns the date of a record in the results, and whether the record belongs to the query's period. A calendar entry belongs
// to each period in which it takes place. One without a readable date belongs to that of its last change.
func (q *Query) dateOf(x *Record) (unixSeconds int64, ok bool) {
	object := x.calendarObject()
	if object == nil {
		return x.At, q.includes(x.At)
	}

	earliest := time.Date(1600, 1, 1, 0, 0, 0, 0, time.UTC)
	latest := time.Date(9000, 1, 1, 0, 0, 0, 0, time.UTC)
	to := cmp.Or(q.To, latest)
	dates, ruleErr := object.Occurrences(cmp.Or(q.From, earliest), to, q.Zone)
	if len(dates) > 0 {
		return dates[0].Start.Unix(), true
	}

	dates, _ = object.Occurrences(earliest, latest, q.Zone)
	if len(dates) == 0 {
		return x.At, q.includes(x.At)
	}
	first := dates[0].Start
	return first.Unix(), ruleErr != nil && first.Before(to) // a rule that is not expanded may have any later date
}

// calendarObject returns nil unless a record is a readable calendar entry.
func (x *Record) calendarObject() *ical.Component {
	if !x.isEvent() {
		return nil
	}
	message, err := x.Open()
	if err != nil {
		return nil
	}

	_, body, _ := bytes.Cut(message, []byte("\r\n\r\n"))
	object, err := ical.Parse(body)
	if err != nil {
		return nil
	}
	return object
}
