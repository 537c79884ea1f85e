package ical

import (
	"slices"
	"strings"
)

// Private reports whether an event or task is itself marked as private. Every class but PUBLIC counts, also an unknown one
// (RFC 5545 section 3.8.1.3). To decide what a colleague may see, use IsPrivate, which also considers the series.
func (c *Component) Private() bool {
	return slices.ContainsFunc(c.Props, func(p *Property) bool {
		if p.Name != "CLASS" {
			return false
		}
		class := strings.TrimSpace(p.Value)
		return class != "" && !strings.EqualFold(class, "PUBLIC")
	})
}

// IsPrivate reports whether colleagues may know only the time of e, an event or task of the object c. Every occurrence of a
// private series is private, whatever its own class.
func (c *Component) IsPrivate(e *Component) bool {
	return e.Private() || slices.ContainsFunc(c.Sub, func(series *Component) bool {
		return series.Name == e.Name && series.Get("RECURRENCE-ID") == nil && series.Value("UID") == e.Value("UID") && series.Private()
	})
}

// ForColleagues returns the object with its private events as nothing but busy times,
// and whether it has any.
func (c *Component) ForColleagues() (*Component, bool) {
	out := c.Clone()
	has := false
	for _, e := range out.Events() {
		if !c.IsPrivate(e) {
			continue
		}
		has = true
		e.Sub = nil
		e.Props = slices.DeleteFunc(e.Props, func(p *Property) bool { return !slices.Contains(timeProps, p.Name) })
		e.Set("SUMMARY", "Busy")
	}
	return out, has
}

// timeProps say which event it is, and when.
var timeProps = []string{"UID", "DTSTAMP", "SEQUENCE", "CLASS", "STATUS", "TRANSP", "DTSTART", "DTEND", "DUE", "DURATION", "RRULE", "RDATE",
	"EXDATE", "RECURRENCE-ID"}
