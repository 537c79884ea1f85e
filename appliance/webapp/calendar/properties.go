package calendar

import (
	"slices"
	"strings"
	"time"

	"posthouse/appliance/webapp/eventtext"
	"posthouse/freebusy/ical"
)

// This file changes single properties of an event or task. It keeps parameters that the form does not know, and it updates
// or removes the properties in which other clients repeat the changed value.

// lines converts the line breaks of a submitted form to line feeds.
func lines(text string) string { return strings.ReplaceAll(text, "\r\n", "\n") }

// editedText returns the submitted text, or the stored one if only the browser has changed it: a one-line field drops line breaks.
func editedText(submitted, stored string) string {
	submitted = strings.TrimSpace(lines(submitted))
	if submitted == strings.TrimSpace(stored) || submitted == strings.TrimSpace(strings.ReplaceAll(stored, "\n", "")) {
		return stored
	}
	return submitted
}

// formText returns SUMMARY, LOCATION or DESCRIPTION as the form shows it.
func formText(e *ical.Component, name string) string {
	if name == "DESCRIPTION" {
		return lines(eventtext.Description(e).Plain())
	}
	return e.Text(name)
}

// paramsWithout returns the parameters of p, which may be nil, except the named ones.
func paramsWithout(p *ical.Property, names ...string) []ical.Param {
	if p == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(p.Params), func(x ical.Param) bool { return slices.Contains(names, x.Name) })
}

// setValue sets the value of a property and keeps its parameters. An empty value removes the property.
func setValue(e *ical.Component, name, value string) {
	switch {
	case value == "":
		e.Del(name)
	case value != e.Value(name):
		e.Set(name, value, paramsWithout(e.Get(name))...)
	}
}

// updateExisting sets the value of those of the named properties that e has.
func updateExisting(e *ical.Component, value string, names ...string) {
	for _, name := range names {
		if e.Get(name) != nil {
			setValue(e, name, value)
		}
	}
}

// setText sets SUMMARY, LOCATION or DESCRIPTION. An empty text removes the property.
func setText(e *ical.Component, name, text string) {
	old := e.Text(name)
	params := paramsWithout(e.Get(name), "ALTREP", "VVENUE", "DERIVED", "X-POSTHOUSE-ROOM") // these describe the old text
	if e.SetText(name, text).Params = params; text == "" {
		e.Del(name)
	}
	switch name {
	case "LOCATION":
		e.Del("GEO", "X-APPLE-STRUCTURED-LOCATION", "X-MICROSOFT-LATITUDE", "X-MICROSOFT-LONGITUDE")
		e.Props = slices.DeleteFunc(e.Props, func(p *ical.Property) bool { return strings.HasPrefix(p.Name, "X-MICROSOFT-LOCATION") })
		e.Sub = slices.DeleteFunc(e.Sub, func(x *ical.Component) bool { return x.Name == "VLOCATION" && x.Get("NAME").Text() == old })
		return
	case "DESCRIPTION":
		e.Del("X-ALT-DESC", "STYLED-DESCRIPTION")
	}
	for _, alarm := range alarmsOf(e) {
		for _, field := range []string{"SUMMARY", "DESCRIPTION"} {
			if p := alarm.Get(field); old != "" && p.Text() == old {
				alarm.SetText(field, text).Params = paramsWithout(p, "ALTREP")
			}
		}
	}
}

// setFree sets whether the event leaves its time available.
func setFree(e *ical.Component, isFree bool) {
	transparency, status := "", "BUSY"
	if isFree {
		transparency, status = "TRANSPARENT", "FREE"
	}
	setValue(e, "TRANSP", transparency)
	updateExisting(e, status, "X-MICROSOFT-CDO-BUSYSTATUS", "X-MICROSOFT-CDO-INTENDEDSTATUS",
		"X-MICROSOFT-MSNCALENDAR-BUSYSTATUS", "X-MICROSOFT-MSNCALENDAR-INTENDEDSTATUS")
}

// Values of X-MICROSOFT-CDO-INSTTYPE.
const (
	instanceSingle    = "0"
	instanceSeries    = "1"
	instanceException = "3"
)

func setInstanceType(e *ical.Component, kind string) {
	updateExisting(e, kind, "X-MICROSOFT-CDO-INSTTYPE")
}

// clockOf returns the format and the value of a property that holds a date or time.
func clockOf(o *ical.Component, p *ical.Property, home *time.Location) (k ical.Clock, s ical.Stamp, ok bool) {
	if s, ok = o.Stamp(p, home); ok {
		k, ok = o.ClockOf(&ical.Component{Props: []*ical.Property{{Name: "DTSTART", Params: p.Params, Value: p.Value}}}, home)
	}
	return k, s, ok
}

// timeParams returns the parameters for a property that replaces old and is written by the clock k.
func timeParams(old *ical.Property, k ical.Clock) []ical.Param {
	clock := &ical.Property{Params: k.Params}
	if old != nil && old.Param("TZID") == clock.Param("TZID") && strings.EqualFold(old.Param("VALUE"), "DATE") == k.Date {
		return old.Params
	}
	params := slices.DeleteFunc(slices.Clone(k.Params), func(x ical.Param) bool { return x.Name != "TZID" && x.Name != "VALUE" })
	return append(params, paramsWithout(old, "TZID", "VALUE")...)
}

// setTime sets a date or time property to a wall-clock time of k.
func setTime(e *ical.Component, name string, k ical.Clock, wall time.Time) {
	old, value := e.Get(name), k.Write(wall)
	if old == nil || old.Value != value || old.Param("TZID") != (&ical.Property{Params: k.Params}).Param("TZID") {
		e.Set(name, value, timeParams(old, k)...)
	}
}

// setTimes sets the start, a wall-clock time of k, and the length of the event e of the object o. An event with DURATION keeps
// that form, and an end in another time zone than the start, as of a flight, stays in its zone.
func setTimes(o, e *ical.Component, home *time.Location, k ical.Clock, start time.Time, length time.Duration) {
	old, hadStart := o.ClockOf(e, home)
	isSameKind := hadStart && old.Date == k.Date
	isSameLength := isSameKind && o.Length(e, home) == length
	endClock, _, hasEnd := clockOf(o, e.Get("DTEND"), home)
	if !hasEnd || !isSameKind || endClock.Date != k.Date || old.Zone.String() != k.Zone.String() {
		endClock = k
	}
	setTime(e, "DTSTART", k, start)
	switch {
	case !hasEnd && isSameLength:
	case !hasEnd && e.Get("DURATION") != nil:
		setValue(e, "DURATION", formatDuration(length, k.Date))
	case k.Date:
		e.Del("DURATION")
		setTime(e, "DTEND", endClock, start.Add(length))
	default:
		e.Del("DURATION")
		setTime(e, "DTEND", endClock, endClock.Wall(k.At(start).Add(length)))
	}
	if !isSameKind {
		isAllDay := "FALSE"
		if k.Date {
			isAllDay = "TRUE"
		}
		updateExisting(e, isAllDay, "X-MICROSOFT-CDO-ALLDAYEVENT", "X-MICROSOFT-MSNCALENDAR-ALLDAYEVENT", "X-FUNAMBOL-ALLDAY")
	}
}

// reschedule is like setTimes, and also moves the alarms that are set to an absolute time.
func reschedule(o, e *ical.Component, home *time.Location, k ical.Clock, start time.Time, length time.Duration) {
	if old, ok := o.Stamp(e.Get("DTSTART"), home); ok {
		moveAlarms(o, e, home, k.At(start).Sub(old.Time))
	}
	setTimes(o, e, home, k, start, length)
}

// moveAlarms moves the alarms that are set to an absolute time. Relative ones follow by themselves.
func moveAlarms(o, e *ical.Component, home *time.Location, by time.Duration) {
	for _, alarm := range alarmsOf(e) {
		if k, at, ok := clockOf(o, alarm.Get("TRIGGER"), home); ok && alarm.Get("PROXIMITY") == nil && alarm.Get("X-APPLE-PROXIMITY") == nil {
			setValue(alarm, "TRIGGER", k.Write(k.Wall(at.Add(by))))
		}
	}
}
