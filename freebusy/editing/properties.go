package editing

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"posthouse/freebusy/ical"
)

const oneDay = 24 * time.Hour

// ParamsWithout returns the parameters of p, which may be nil, except the named ones.
func ParamsWithout(p *ical.Property, names ...string) []ical.Param {
	if p == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(p.Params), func(x ical.Param) bool { return slices.Contains(names, x.Name) })
}

// SetValue sets the value of a property and keeps its parameters. An empty value removes the property.
func SetValue(e *ical.Component, name, value string) {
	switch {
	case value == "":
		e.Del(name)
	case value != e.Value(name):
		e.Set(name, value, ParamsWithout(e.Get(name))...)
	}
}

// UpdateExisting sets the value of those of the named properties that e has.
func UpdateExisting(e *ical.Component, value string, names ...string) {
	for _, name := range names {
		if e.Get(name) != nil {
			SetValue(e, name, value)
		}
	}
}

// ClockOf returns the format and the value of a property that holds a date or time.
func ClockOf(o *ical.Component, p *ical.Property, home *time.Location) (k ical.Clock, s ical.Stamp, ok bool) {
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
	return append(params, ParamsWithout(old, "TZID", "VALUE")...)
}

// SetTime sets a date or time property to a wall-clock time of k.
func SetTime(e *ical.Component, name string, k ical.Clock, wall time.Time) {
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
	endClock, _, hasEnd := ClockOf(o, e.Get("DTEND"), home)
	if !hasEnd || !isSameKind || endClock.Date != k.Date || old.Zone.String() != k.Zone.String() {
		endClock = k
	}
	SetTime(e, "DTSTART", k, start)
	switch {
	case !hasEnd && isSameLength:
	case !hasEnd && e.Get("DURATION") != nil:
		SetValue(e, "DURATION", FormatDuration(length, k.Date))
	case k.Date:
		e.Del("DURATION")
		SetTime(e, "DTEND", endClock, start.Add(length))
	default:
		e.Del("DURATION")
		SetTime(e, "DTEND", endClock, endClock.Wall(k.At(start).Add(length)))
	}
	if !isSameKind {
		isAllDay := "FALSE"
		if k.Date {
			isAllDay = "TRUE"
		}
		UpdateExisting(e, isAllDay, "X-MICROSOFT-CDO-ALLDAYEVENT", "X-MICROSOFT-MSNCALENDAR-ALLDAYEVENT", "X-FUNAMBOL-ALLDAY")
	}
}

// reschedule is like setTimes, and also moves the alarms that are set to an absolute time.
func reschedule(o, e *ical.Component, home *time.Location, k ical.Clock, start time.Time, length time.Duration) {
	if old, ok := o.Stamp(e.Get("DTSTART"), home); ok {
		MoveAlarms(o, e, home, k.At(start).Sub(old.Time))
	}
	setTimes(o, e, home, k, start, length)
}

// MoveAlarms moves the alarms that are set to an absolute time. Relative ones follow by themselves.
func MoveAlarms(o, e *ical.Component, home *time.Location, by time.Duration) {
	for _, alarm := range Alarms(e) {
		if k, at, ok := ClockOf(o, alarm.Get("TRIGGER"), home); ok && alarm.Get("PROXIMITY") == nil && alarm.Get("X-APPLE-PROXIMITY") == nil {
			SetValue(alarm, "TRIGGER", k.Write(k.Wall(at.Add(by))))
		}
	}
}

// Alarms returns the alarms of e, except the placeholder with which Apple Calendar records that there is none.
func Alarms(e *ical.Component) []*ical.Component {
	return slices.DeleteFunc(slices.Clone(e.Sub), func(x *ical.Component) bool {
		return x.Name != "VALARM" || strings.EqualFold(strings.TrimSpace(x.Value("ACTION")), "NONE")
	})
}

// FormatDuration writes a duration in the largest unit that divides it. Days follow daylight saving time, so they are optional.
func FormatDuration(d time.Duration, allowDays bool) string {
	sign := ""
	if d < 0 {
		sign, d = "-", -d
	}
	switch {
	case d == 0:
		return "PT0S"
	case allowDays && d%oneDay == 0:
		return fmt.Sprintf("%sP%dD", sign, d/oneDay)
	case d%time.Hour == 0:
		return fmt.Sprintf("%sPT%dH", sign, d/time.Hour)
	case d%time.Minute == 0:
		return fmt.Sprintf("%sPT%dM", sign, d/time.Minute)
	}
	return fmt.Sprintf("%sPT%dS", sign, d/time.Second)
}

// The property in which Outlook repeats what kind of event a component is, and its values.
const (
	instanceType      = "X-MICROSOFT-CDO-INSTTYPE"
	instanceSingle    = "0"
	instanceSeries    = "1"
	instanceException = "3"
)
