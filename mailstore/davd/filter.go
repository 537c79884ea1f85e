package davd

import (
	"slices"
	"strings"
	"time"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
)

// filter is that of a calendar-query (RFC 4791 section 9.7) or addressbook-query (RFC
// 6352 section 10.5).
type filter struct {
	calendar []*element // the comp-filters below VCALENDAR
	contact  *element
	ranges   map[*element]freebusy.Interval // of the time-ranges
	zone     *time.Location                 // of dates and floating times
}

func newFilter(body *element, zone *time.Location) (*filter, error) {
	f := &filter{ranges: map[*element]freebusy.Interval{}, contact: body.kid(nsCardDAV, "filter"), zone: zone}
	f.calendar = body.kid(nsCalDAV, "filter").kid(nsCalDAV, "comp-filter").all(nsCalDAV, "comp-filter")
	for _, c := range f.calendar {
		if t := c.kid(nsCalDAV, "time-range"); t != nil {
			i, err := timeRange(t)
			if err != nil {
				return nil, err
			}
			f.ranges[t] = i
		}
	}
	return f, nil
}

// match reports whether an object passes the filter. An object that cannot be parsed or expanded always passes.
func (f *filter) match(o *calendars.Object) bool {
	if f.contact != nil {
		props, err := ical.CardProperties(o.Data)
		return err != nil || matchCard(f.contact, &ical.Component{Props: props})
	}
	if len(f.calendar) == 0 {
		return true
	}
	for _, c := range f.calendar {
		if i, ok := f.ranges[c.kid(nsCalDAV, "time-range")]; ok && strings.EqualFold(c.attrs["name"], "VEVENT") && ical.IsOutside(o.Data, i) {
			return false
		}
		for _, p := range c.all(nsCalDAV, "prop-filter") {
			if p.kid(nsCalDAV, "is-not-defined") != nil && !ical.Lacks(o.Data, strings.ToUpper(c.attrs["name"]), strings.ToUpper(p.attrs["name"])) {
				return false
			}
		}
	}
	cal, err := ical.Parse(o.Data)
	if err != nil {
		return true
	}
	for _, c := range f.calendar {
		if !f.component(c, cal, cal) {
			return false
		}
	}
	return true
}

// component evaluates one comp-filter on the subcomponents of in.
func (f *filter) component(e *element, in, cal *ical.Component) bool {
	var hits []*ical.Component
	for _, c := range in.Sub {
		if c.Name == strings.ToUpper(e.attrs["name"]) {
			hits = append(hits, c)
		}
	}
	if e.kid(nsCalDAV, "is-not-defined") != nil || len(hits) == 0 {
		return e.kid(nsCalDAV, "is-not-defined") != nil && len(hits) == 0
	}
	if t := e.kid(nsCalDAV, "time-range"); t != nil && in == cal {
		i := f.ranges[t]
		l, err := cal.Occurrences(i.Start, i.End, f.zone)
		if err == nil && len(l) == 0 && !timeless(hits) {
			return false
		}
	}
	for _, c := range hits {
		ok := true
		for _, p := range e.all(nsCalDAV, "prop-filter") {
			ok = ok && property(p, c.All(strings.ToUpper(p.attrs["name"])))
		}
		for _, k := range e.all(nsCalDAV, "comp-filter") {
			ok = ok && f.component(k, c, cal)
		}
		if ok {
			return true
		}
	}
	return false
}

// timeless reports whether no component has a start or due date. Such a task matches every time range.
func timeless(cs []*ical.Component) bool {
	for _, c := range cs {
		if c.Get("DTSTART") != nil || c.Get("DUE") != nil {
			return false
		}
	}
	return true
}

func property(f *element, ps []*ical.Property) bool {
	if f.kid(nsCalDAV, "is-not-defined") != nil {
		return len(ps) == 0
	}
	for _, p := range ps {
		ok := matchText(f.kid(nsCalDAV, "text-match"), p.Text())
		for _, x := range f.all(nsCalDAV, "param-filter") {
			ok = ok && param(x, p.Param(strings.ToUpper(x.attrs["name"])))
		}
		if ok {
			return true
		}
	}
	return false
}

func param(f *element, v string) bool {
	for _, ns := range []string{nsCalDAV, nsCardDAV} {
		if f.kid(ns, "is-not-defined") != nil {
			return v == ""
		}
		if m := f.kid(ns, "text-match"); m != nil {
			return v != "" && matchText(m, v)
		}
	}
	return v != ""
}

func matchText(m *element, v string) bool {
	if m == nil {
		return true
	}
	v, w, ok := strings.ToLower(v), strings.ToLower(strings.TrimSpace(m.text)), false
	switch m.attrs["match-type"] {
	case "equals":
		ok = v == w
	case "starts-with":
		ok = strings.HasPrefix(v, w)
	case "ends-with":
		ok = strings.HasSuffix(v, w)
	default:
		ok = strings.Contains(v, w)
	}
	return ok != (m.attrs["negate-condition"] == "yes")
}

// matchCard evaluates the filter of an addressbook-query (RFC 6352 section 10.5).
func matchCard(f *element, card *ical.Component) bool {
	return passesTest(f, f.all(nsCardDAV, "prop-filter"), func(propFilter *element) bool {
		props := card.All(strings.ToUpper(propFilter.attrs["name"]))
		if propFilter.kid(nsCardDAV, "is-not-defined") != nil {
			return len(props) == 0
		}
		return slices.ContainsFunc(props, func(p *ical.Property) bool { return matchCardProperty(propFilter, p) })
	})
}

func matchCardProperty(f *element, p *ical.Property) bool {
	for _, paramFilter := range f.all(nsCardDAV, "param-filter") {
		if !param(paramFilter, cardParam(p, strings.ToUpper(paramFilter.attrs["name"]))) {
			return false
		}
	}
	text := unescapeCardValue.Replace(p.Value)
	return passesTest(f, f.all(nsCardDAV, "text-match"), func(m *element) bool { return matchText(m, text) })
}

// cardParam returns all values of a parameter, separated by commas. A parameter without a value, as in vCard 2.1's
// TEL;CELL, has its name as the value.
func cardParam(p *ical.Property, name string) string {
	var values []string
	for _, x := range p.Params {
		if x.Name != name {
			continue
		}
		if len(x.Values) == 0 {
			values = append(values, name)
		}
		values = append(values, x.Values...)
	}
	return unescapeCardValue.Replace(strings.Join(values, ","))
}

// passesTest reports whether any of the conditions of f holds, or all of them if its test attribute is "allof".
// It is true if there are none.
func passesTest(f *element, conditions []*element, holds func(*element) bool) bool {
	if f.attrs["test"] == "allof" {
		return !slices.ContainsFunc(conditions, func(condition *element) bool { return !holds(condition) })
	}
	return len(conditions) == 0 || slices.ContainsFunc(conditions, holds)
}
