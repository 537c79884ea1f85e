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
	if e.Private() {
		return true
	}
	uid := e.Value("UID")
	return e.Get("RECURRENCE-ID") != nil && slices.ContainsFunc(c.Sub, func(series *Component) bool {
		return series.Private() && series.Get("RECURRENCE-ID") == nil && series.Value("UID") == uid
	})
}

// HasPrivate reports whether any event or task of the object c is private.
func (c *Component) HasPrivate() bool { return slices.ContainsFunc(c.Sub, (*Component).Private) }

// RedactedProperty marks the events that ForColleagues has reduced to their times.
const RedactedProperty = "X-POSTHOUSE-REDACTED"

// IsRedacted reports whether the object c is a copy from which ForColleagues has removed details.
func (c *Component) IsRedacted() bool {
	return slices.ContainsFunc(c.Sub, func(e *Component) bool { return e.Get(RedactedProperty) != nil })
}

// ForColleagues returns a copy of the object in which private events and tasks have only their times and the title "Busy".
// It also reports whether there are any.
func (c *Component) ForColleagues() (*Component, bool) {
	out := c.Clone()
	if !c.HasPrivate() {
		return out, false
	}
	// A ticket's calendar is often named after its event.
	out.Props = slices.DeleteFunc(out.Props, func(p *Property) bool { return p.Name != "VERSION" && p.Name != "CALSCALE" })
	out.Set("PRODID", New("").Value("PRODID"))
	for i, e := range out.Sub {
		if e.Name != "VTIMEZONE" && c.IsPrivate(c.Sub[i]) {
			e.redact()
		}
	}
	out.PackFiles(c) // a private date may have held the content of a public date's file
	return out, true
}

// The properties and parameters that identify an event or task and give its times.
var (
	timeProps = []string{"UID", "DTSTAMP", "SEQUENCE", "STATUS", "TRANSP", "DTSTART", "DTEND", "DUE", "COMPLETED", "DURATION",
		"RRULE", "RDATE", "EXRULE", "EXDATE", "RECURRENCE-ID"}
	timeParams = []string{"TZID", "VALUE", "RANGE"}
)

// redact reduces an event or task to its times.
func (c *Component) redact() {
	props := c.Props
	c.Props, c.Sub = nil, nil
	for _, p := range props {
		if slices.Contains(timeProps, p.Name) {
			params := slices.DeleteFunc(slices.Clone(p.Params), func(x Param) bool { return !slices.Contains(timeParams, x.Name) })
			c.Add(&Property{Name: p.Name, Params: params, Value: p.Value})
		}
	}
	c.Set("CLASS", "PRIVATE")
	c.Set("SUMMARY", "Busy")
	c.Set(RedactedProperty, "TRUE")
}
