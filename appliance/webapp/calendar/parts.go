package calendar

import (
	"bytes"
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"slices"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/freebusy"
	"posthouse/freebusy/editing"
	"posthouse/freebusy/ical"
)

const partsQuery = listQuery +
	`<c:filter><c:comp-filter name="VCALENDAR"><c:comp-filter name="VEVENT"><c:prop-filter name="%s"><c:text-match>%s</c:text-match>` +
	`</c:prop-filter></c:comp-filter></c:comp-filter></c:filter></c:calendar-query>`

// seriesPart is another part of the series that a page shows.
type seriesPart struct {
	object
	series *ical.Component
	begins time.Time
}

// otherParts returns the other parts of the page's series that are within the scope, in order.
func (s *Pages) otherParts(v *visit, p *eventPage, which scope) (out []seriesPart, err error) {
	e := series(p.object.Component)
	if !p.Series || which == one || editing.Related(e, editing.FirstPart)+editing.Related(e, editing.NextPart) == "" {
		return nil, nil
	}
	first := cmp.Or(editing.Related(e, editing.FirstPart), e.Value("UID"))
	var text bytes.Buffer
	if err := xml.EscapeText(&text, []byte(first)); err != nil {
		return nil, err
	}
	for _, by := range []string{"UID", "RELATED-TO"} {
		found, err := s.program(v).find(v.Context(), p.Calendar.ID, fmt.Appendf(nil, partsQuery, by, &text))
		if err != nil {
			return nil, err
		}
		for _, o := range found {
			x := seriesPart{series: series(o.Component)}
			if x.series == nil || o.Name == p.Name || x.series.Value("UID") != first && editing.Related(x.series, editing.FirstPart) != first {
				continue
			}
			if x.object, err = s.program(v).get(v.Context(), p.Calendar.ID, o.Name); err != nil {
				return nil, err
			}
			x.series = series(x.Component)
			if !s.d.Same(p.organizerOf(x.series), p.organizerOf(e)) { // anybody's invitation can claim to be a part
				continue
			}
			begins, _ := x.Stamp(x.series.Get("DTSTART"), v.zone())
			if x.begins = begins.Time; which == all || x.begins.After(p.at) {
				out = append(out, x)
			}
		}
	}
	slices.SortFunc(out, func(a, b seriesPart) int { return a.begins.Compare(b.begins) })
	return out, nil
}

// organizerOf returns the address of an event's organizer. That of an event without guests is the calendar's owner.
func (p *eventPage) organizerOf(e *ical.Component) string {
	return cmp.Or(ical.Address(e.Get("ORGANIZER")), p.Calendar.Owner.Address)
}

// continuesAfter reports whether a part begins after a date and no later than the day until, if that is set. The end of the
// series then belongs to that part.
func continuesAfter(others []seriesPart, after, until time.Time) bool {
	return slices.ContainsFunc(others, func(x seriesPart) bool {
		return x.begins.After(after) && (until.IsZero() || x.begins.Before(midnight(until, 1)))
	})
}

// lastDay returns the day of the last occurrence by the form's count. A count cannot span several parts, but a date can.
func (p *eventPage) lastDay() (time.Time, error) {
	o, err := p.preview()
	if err != nil {
		return time.Time{}, err
	}
	s, _ := editing.RecurrenceOf(o, series(o), p.home)
	last, ok := s.Last()
	if !ok {
		return time.Time{}, invalidChange(i18n.Text("Enter the date on which the recurrence ends."))
	}
	return time.Date(last.Year(), last.Month(), last.Day(), 0, 0, 0, 0, p.home), nil
}

// writeParts applies the user's change to the other parts of the series. A part that has its own day or recurrence keeps it, and d
// then names that part.
func (s *Pages) writeParts(v *visit, p *eventPage, d *done, others []seriesPart, was, is details) error {
	isEndChanged := !was.sameEnd(&is)
	for _, x := range others {
		c := &change{Component: x.Component, home: v.zone(), owner: p.Calendar.Owner, was: was, is: is, date: p.at, isOtherPart: true}
		begins := x.begins.In(v.zone())
		if is.Repeats == "" || isEndChanged && !is.Until.IsZero() && !begins.Before(midnight(is.Until, 1)) {
			if err := d.put(v.Context(), p.Calendar.ID, x.Name, nil, x.etag); err != nil {
				return errors.Join(err, d.back(v.Context()))
			}
			continue
		}

		c.was.repetition(x.Component, v.zone())
		keepsPattern := c.was.Repeats != was.Repeats && !was.samePattern(&is)
		if keepsPattern || was.samePattern(&is) {
			c.is.Repeats, c.is.Pattern = c.was.Repeats, ""
		}
		keepsDay := c.move().HasNewDay() && !fallsOn(x, p.at.In(v.zone()).Weekday(), v.zone())
		if keepsDay { // only the time of day differs then
			days := editing.WallDay(is.Start).Sub(editing.WallDay(was.Start)) / oneDay
			c.was.Start, c.was.End = was.Start.AddDate(0, 0, int(days)), was.End.AddDate(0, 0, int(days))
		}
		if !isEndChanged || !begins.After(was.Start) || continuesAfter(others, x.begins, is.Until) {
			c.is.Until, c.is.Count = c.was.Until, c.was.Count
		}

		err := c.applyToSeries()
		if err == nil {
			err = d.put(v.Context(), p.Calendar.ID, x.Name, x.Component, x.etag)
		}
		if err != nil {
			return errors.Join(err, d.back(v.Context()))
		}
		if keepsDay || keepsPattern {
			d.Text = i18n.Text("Saved for a part of the series.")
			d.Notes = append(d.Notes, x.describeUnreached(v))
		}
	}
	return nil
}

// describeUnreached names the dates of a part that has kept its own day or recurrence.
func (x seriesPart) describeUnreached(v *visit) string {
	s, _ := editing.RecurrenceOf(x.Component, x.series, v.zone())
	first := fullDate(v, freebusy.At(s.Start, s.Zone))
	if last, hasEnd := s.Last(); hasEnd {
		return v.Lang.T("The events from %s to %s keep their own day or recurrence.", first, fullDate(v, freebusy.At(last, s.Zone)))
	}
	return v.Lang.T("The events from %s on keep their own day or recurrence.", first)
}

// fallsOn reports whether a part takes place on a weekday during its first week.
func fallsOn(x seriesPart, day time.Weekday, home *time.Location) bool {
	firstWeek, _ := x.Occurrences(x.begins, x.begins.AddDate(0, 0, 7), home)
	return x.begins.In(home).Weekday() == day ||
		slices.ContainsFunc(firstWeek, func(o ical.Occurrence) bool { return o.ID.In(home).Weekday() == day })
}
