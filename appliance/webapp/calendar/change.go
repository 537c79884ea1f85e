package calendar

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
)

// details are the values of the event form.
type details struct {
	Title, Place, Note string
	freebusy.Interval                 // in the user's time zone
	Zone               *time.Location // the event's new time zone; nil keeps the current one
	AllDay             bool
	Private            bool
	Free               bool      // others may invite the user at that time
	Repeats            string    // a key of repeats, or custom
	Pattern            string    // a rule without an end that the user has entered in the recurrence editor, or ""
	Until              time.Time // the last day of a series, or zero
	Count              int       // the number of occurrences of a series, or 0
	Reminders          []string  // see reminder.Key
	Colour             string    // one of inEvent, or "" for the calendar's color
	CallLink           string    // of a video call, or ""
	Attachments        []attachment
	Guests             []Somebody
	Optional           []string // the addresses of the optional guests
}

// length returns the duration of the event. Whole days count 24 hours.
func (d *details) length() time.Duration {
	if d.AllDay {
		return wallDay(d.End).Sub(wallDay(d.Start))
	}
	return d.End.Sub(d.Start)
}

// ruleText returns the chosen rule, without an end, for a series that starts at a wall-clock time.
func (d *details) ruleText(start time.Time) string {
	return cmp.Or(d.Pattern, presetRule(d.Repeats, start))
}

func (d *details) sameTime(is *details) bool {
	return is.Zone == nil && d.AllDay == is.AllDay && d.Start.Equal(is.Start) && d.End.Equal(is.End)
}

func (d *details) samePattern(is *details) bool { return d.Repeats == is.Repeats && is.Pattern == "" }

func (d *details) sameEnd(is *details) bool { return d.Until.Equal(is.Until) && d.Count == is.Count }

func (d *details) sameRecurrence(is *details) bool { return d.samePattern(is) && d.sameEnd(is) }

// same reports whether the user has changed nothing.
func (d *details) same(is *details) bool {
	return d.Title == is.Title && d.Place == is.Place && d.Note == is.Note && d.Private == is.Private && d.Free == is.Free &&
		d.CallLink == is.CallLink && slices.Equal(d.Attachments, is.Attachments) &&
		d.Colour == is.Colour && d.sameTime(is) && d.sameRecurrence(is) &&
		slices.Equal(d.Reminders, is.Reminders) && slices.Equal(d.Guests, is.Guests) && slices.Equal(d.Optional, is.Optional)
}

// scope selects the occurrences of a series that a change applies to.
type scope string

const (
	one   scope = "one"
	later scope = "later" // this and following
	all   scope = "all"
)

// change applies the differences between two versions of the form to a calendar object.
type change struct {
	*ical.Component                // the object
	home            *time.Location // the user's time zone
	owner           Somebody       // of the calendar
	was, is         details        // of the occurrence that the user opened
	// date is the recurrence ID of that occurrence. It is zero if the occurrence is in another part of the series (parts.go).
	date time.Time
}

// series returns the component of o that does not override an occurrence, or nil.
func series(o *ical.Component) *ical.Component {
	for _, e := range o.Events() {
		if e.Get("RECURRENCE-ID") == nil {
			return e
		}
	}
	return nil
}

func repeating(e *ical.Component) bool {
	return e != nil && (e.Get("RRULE") != nil || e.Get("RDATE") != nil)
}

// on returns the component that overrides the occurrence at date, or nil.
func on(o *ical.Component, home *time.Location, date time.Time) *ical.Component {
	for _, e := range o.Events() {
		if id, ok := o.RecurrenceID(e, home); ok && id.Time.Equal(date) {
			return e
		}
	}
	return nil
}

// newOverride returns a component for the occurrence at date that does not differ from its series. It is not added to o.
func newOverride(o *ical.Component, home *time.Location, date time.Time) *ical.Component {
	e := series(o).Clone()
	e.Del("RRULE", "RDATE", "EXRULE", "EXDATE")
	if k, ok := o.ClockOf(e, home); ok {
		setTime(e, "RECURRENCE-ID", k, k.Wall(date))
		setTimes(o, e, home, k, k.Wall(date), o.Length(e, home))
	}
	setInstanceType(e, instanceException)
	return e
}

// single returns the component that overrides the occurrence at date, and adds one to o if there is none.
func single(o *ical.Component, home *time.Location, date time.Time) *ical.Component {
	e := on(o, home, date)
	if e == nil {
		e = newOverride(o, home, date)
		o.Sub = append(o.Sub, e)
	}
	return e
}

// applyFields writes the changes other than time and recurrence to e. A text is replaced only if e shares it with the opened
// occurrence or with base, which may be nil; a text that was written for another single occurrence stays.
func (c *change) applyFields(e, base *ical.Component) {
	for _, t := range []struct{ name, was, is string }{{"SUMMARY", c.was.Title, c.is.Title}, {"LOCATION", c.was.Place, c.is.Place},
		{"DESCRIPTION", c.was.Note, c.is.Note}} {
		if t.was == t.is {
			continue
		}
		if text := formText(e, t.name); text == t.was || base != nil && text == formText(base, t.name) {
			setText(e, t.name, t.is)
		}
	}
	if c.was.Private != c.is.Private {
		if setValue(e, "CLASS", "PRIVATE"); !c.is.Private {
			e.Del("CLASS")
		}
	}
	if c.was.Free != c.is.Free {
		setFree(e, c.is.Free)
	}
	if c.was.Colour != c.is.Colour {
		setValue(e, "COLOR", c.is.Colour)
	}
	c.applyCallLink(e, base)
	updateAttachments(e, c.was.Attachments, c.is.Attachments)
	updateReminders(e, c.was.Reminders, c.is.Reminders)
	c.applyGuests(e)
}

// applyGuests adds and removes attendees of e, and changes only the roles that the user has changed.
func (c *change) applyGuests(e *ical.Component) {
	contains := func(list []Somebody, address string) bool {
		return slices.ContainsFunc(list, func(x Somebody) bool { return strings.EqualFold(x.Address, address) })
	}
	e.Props = slices.DeleteFunc(e.Props, func(p *ical.Property) bool {
		a := ical.Address(p)
		return p.Name == "ATTENDEE" && contains(c.was.Guests, a) && !contains(c.is.Guests, a)
	})
	add := func(property string, x Somebody, params ...ical.Param) {
		params = append([]ical.Param{{Name: "CN", Values: []string{x.Name}}}, params...)
		e.Add(&ical.Property{Name: property, Params: params, Value: "mailto:" + x.Address})
	}
	for _, x := range c.is.Guests {
		if contains(c.was.Guests, x.Address) || slices.ContainsFunc(e.All("ATTENDEE"), func(p *ical.Property) bool {
			return strings.EqualFold(ical.Address(p), x.Address)
		}) {
			continue
		}
		if e.Get("ORGANIZER") == nil {
			add("ORGANIZER", c.owner)
			add("ATTENDEE", c.owner, ical.Param{Name: "PARTSTAT", Values: []string{"ACCEPTED"}})
		}
		kind := "INDIVIDUAL"
		if x.Room {
			kind = "ROOM"
		}
		add("ATTENDEE", x, ical.Param{Name: "CUTYPE", Values: []string{kind}})
	}
	for _, a := range e.All("ATTENDEE") {
		switch was, is := c.was.IsOptional(ical.Address(a)), c.is.IsOptional(ical.Address(a)); {
		case is && !was:
			a.SetParam("ROLE", optionalRole)
		case was && !is:
			a.SetParam("ROLE", "REQ-PARTICIPANT")
		}
	}
}

// clock returns the format in which the times of e are written after the change.
func (c *change) clock(e *ical.Component) ical.Clock {
	k, ok := c.ClockOf(e, c.home)
	switch {
	case c.is.AllDay:
		return ical.Days(c.home)
	case c.is.Zone != nil:
		return c.InZone(c.is.Zone, c.is.Start)
	case !ok || k.Date:
		return c.InZone(c.home, c.is.Start)
	}
	return k
}

// applyToEvent changes an event that does not repeat yet, or the override of one occurrence.
func (c *change) applyToEvent(e *ical.Component) error {
	c.applyFields(e, nil)
	if !c.was.sameTime(&c.is) || e.Get("DTSTART") == nil {
		k := c.clock(e)
		reschedule(c.Component, e, c.home, k, k.Wall(c.is.Start), c.is.length())
	}
	if e.Get("RECURRENCE-ID") != nil || c.is.Repeats == "" {
		return nil
	}
	// The user has chosen the days by the dates in the form. A series also follows daylight saving time, which UTC lacks.
	k := c.clock(e)
	if !k.Date && (k.Zone == time.UTC || k.Wall(c.is.Start).Day() != c.is.Start.Day()) {
		k = c.InZone(c.is.Start.Location(), c.is.Start)
	}
	s := startingAt(k, k.Wall(c.is.Start))
	if err := c.replaceRule(&s, c.is.Count); err != nil {
		return err
	}
	reschedule(c.Component, e, c.home, k, s.Start, c.is.length())
	e.Set("RRULE", s.Rule.String())
	setInstanceType(e, instanceSeries)
	return nil
}
