package calendar

import (
	"bytes"
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/freebusy/ical"
)

// A series that was changed with "This and following events" consists of several parts, each a separate object. A part links to
// the next one and to the first (RFC 9253 section 5), so that "All events" can reach every part.
const (
	nextPart  = "NEXT"
	firstPart = "FIRST"
)

// relation returns the UID that e links to with the given RELTYPE, or "".
func relation(e *ical.Component, kind string) string {
	for _, p := range e.All("RELATED-TO") {
		if strings.EqualFold(p.Param("RELTYPE"), kind) {
			return p.Value
		}
	}
	return ""
}

func relate(e *ical.Component, kind, uid string) {
	e.Props = slices.DeleteFunc(e.Props, func(p *ical.Property) bool {
		return p.Name == "RELATED-TO" && strings.EqualFold(p.Param("RELTYPE"), kind)
	})
	e.Add(&ical.Property{Name: "RELATED-TO", Params: []ical.Param{{Name: "RELTYPE", Values: []string{kind}}}, Value: uid})
}

// startNewPart gives rest, the remainder of the series head, its own UID and links the two.
func startNewPart(head, rest *ical.Component, uid string) {
	before := series(head)
	relate(series(rest), firstPart, cmp.Or(relation(before, firstPart), before.Value("UID")))
	relate(before, nextPart, uid)
	for _, e := range rest.Events() {
		e.Set("UID", uid)
		e.Del("SEQUENCE", "X-MICROSOFT-CDO-APPT-SEQUENCE", "X-MICROSOFT-CDO-OWNERAPPTID")
	}
}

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
	if !p.Series || which == one || relation(e, firstPart)+relation(e, nextPart) == "" {
		return nil, nil
	}
	first := cmp.Or(relation(e, firstPart), e.Value("UID"))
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
			if x.series == nil || o.Name == p.Name || x.series.Value("UID") != first && relation(x.series, firstPart) != first {
				continue
			}
			if x.object, err = s.program(v).get(v.Context(), p.Calendar.ID, o.Name); err != nil {
				return nil, err
			}
			x.series = series(x.Component)
			begins, _ := x.Stamp(x.series.Get("DTSTART"), v.zone())
			if x.begins = begins.Time; which == all || x.begins.After(p.at) {
				out = append(out, x)
			}
		}
	}
	slices.SortFunc(out, func(a, b seriesPart) int { return a.begins.Compare(b.begins) })
	return out, nil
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
	s, _ := recurrenceOf(o, series(o), p.home)
	last, ok := s.Last()
	if !ok {
		return time.Time{}, invalidChange(i18n.Text("Enter the date on which the recurrence ends."))
	}
	return time.Date(last.Year(), last.Month(), last.Day(), 0, 0, 0, 0, p.home), nil
}

// writeParts applies the user's change to the other parts of the series. What is specific to a part stays, such as another time.
func (s *Pages) writeParts(v *visit, p *eventPage, d *done, others []seriesPart, was, is details) error {
	isEndChanged := !was.sameEnd(&is)
	for _, x := range others {
		c := &change{Component: x.Component, home: v.zone(), owner: p.Calendar.Owner, was: was, is: is}
		begins := x.begins.In(v.zone())
		if is.Repeats == "" || isEndChanged && !is.Until.IsZero() && !begins.Before(midnight(is.Until, 1)) {
			if err := d.put(v.Context(), p.Calendar.ID, x.Name, nil, x.etag); err != nil {
				return errors.Join(err, d.back(v.Context()))
			}
			continue
		}
		isDayChanged := !midnight(was.Start, 0).Equal(midnight(is.Start, 0))
		if clock := "15:04"; begins.Format(clock) != was.Start.Format(clock) || x.Length(x.series, v.zone()) != was.length() ||
			isDayChanged && !fallsOn(x, was.Start.Weekday(), v.zone()) {
			c.is.Interval, c.is.AllDay, c.is.Zone = was.Interval, was.AllDay, nil
		}
		c.was.repetition(x.Component, v.zone())
		if c.was.Repeats != was.Repeats || was.samePattern(&is) {
			c.is.Repeats, c.is.Pattern = c.was.Repeats, ""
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
	}
	return nil
}

// fallsOn reports whether a part takes place on a weekday during its first week.
func fallsOn(x seriesPart, day time.Weekday, home *time.Location) bool {
	firstWeek, _ := x.Occurrences(x.begins, x.begins.AddDate(0, 0, 7), home)
	return x.begins.In(home).Weekday() == day ||
		slices.ContainsFunc(firstWeek, func(o ical.Occurrence) bool { return o.ID.In(home).Weekday() == day })
}
