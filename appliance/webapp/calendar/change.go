package calendar

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/freebusy"
	"posthouse/freebusy/editing"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/recurrence"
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
		return editing.WallDay(d.End).Sub(editing.WallDay(d.Start))
	}
	return d.End.Sub(d.Start)
}

func (d *details) eventTime() editing.Time {
	return editing.Time{Start: d.Start, Length: d.length(), AllDay: d.AllDay, Zone: d.Zone}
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
	date            time.Time      // the recurrence ID of that occurrence
	isOtherPart     bool           // that occurrence is in another part of the series (parts.go)
}

// series returns the component of o that does not override an occurrence, or nil.
func series(o *ical.Component) *ical.Component { return editing.Main(o) }

func repeating(e *ical.Component) bool {
	return e != nil && (e.Get("RRULE") != nil || e.Get("RDATE") != nil)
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
		if c.is.Private {
			editing.SetValue(e, "CLASS", "PRIVATE")
		} else {
			e.Del("CLASS")
		}
	}
	if c.was.Free != c.is.Free {
		setFree(e, c.is.Free)
	}
	if c.was.Colour != c.is.Colour {
		editing.SetValue(e, "COLOR", c.is.Colour)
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

// applyToEvent changes an event that does not repeat yet, or the override of one occurrence.
func (c *change) applyToEvent(e *ical.Component) error {
	c.applyFields(e, nil)
	if !c.was.sameTime(&c.is) || e.Get("DTSTART") == nil {
		editing.SetEventTime(c.Component, e, c.home, c.is.eventTime())
	}
	if e.Get("RECURRENCE-ID") != nil || c.is.Repeats == "" {
		return nil
	}
	// The user has chosen the days by the dates in the form. A series also follows daylight saving time, which UTC lacks.
	k := c.is.eventTime().Clock(c.Component, e, c.home)
	if !k.Date && (k.Zone == time.UTC || k.Wall(c.is.Start).Day() != c.is.Start.Day()) {
		k = c.InZone(c.is.Start.Location(), c.is.Start)
	}
	s := editing.StartingAt(k, k.Wall(c.is.Start))
	if err := c.replaceRule(&s, c.is.Count); err != nil {
		return err
	}
	editing.StartRepeating(c.Component, e, c.home, k, s, c.is.length())
	return nil
}

func invalidChange(text string) error { return &refusal{http.StatusUnprocessableEntity, text} }

const cannotMoveSeries = i18n.Text("This series cannot be moved to that day. Select another day, or change the recurrence under “Repeat”.")

// replaceRule gives s the rule that the user has chosen, and starts it on the first date that fits.
func (c *change) replaceRule(s *recurrence.Series, count int) error {
	rule, err := recurrence.Parse(c.is.ruleText(s.Start))
	if err != nil {
		return err
	}
	first, ok := firstMatch(rule, s.Start)
	if !ok {
		return invalidChange(i18n.Text("No date matches this recurrence. Select another day or month."))
	}
	if !c.is.Until.IsZero() && editing.WallDay(c.is.Until).Before(editing.WallDay(first)) {
		return invalidChange(endsBeforeStart)
	}
	s.Rule, s.Start = rule, first
	editing.SetEnd(s, c.is.Until, count)
	return nil
}

// applyToSeries changes all occurrences of the object's series.
func (c *change) applyToSeries() error {
	e := series(c.Component)
	base := e.Clone()
	for _, x := range c.Events() {
		c.applyFields(x, base)
	}
	if c.was.sameTime(&c.is) && c.was.sameRecurrence(&c.is) {
		return nil
	}

	plan := editing.PlanMove(c.Component, c.home, c.move())
	if plan == nil {
		return nil
	}
	if !plan.CanFollow && e.Get("RRULE") != nil && c.was.samePattern(&c.is) {
		return invalidChange(cannotMoveSeries)
	}

	// The form shows the count of the whole series, of which this object may be the rest.
	count := c.is.Count
	if count > 0 && c.was.Count > 0 {
		count += plan.Old.Rule.Count - c.was.Count
		if count < 1 {
			return invalidChange(endsBeforeStart)
		}
	}

	next := plan.Series
	chosen, err := recurrence.Parse(c.is.ruleText(next.Start))
	isEquivalent := err == nil && plan.CanFollow && plan.HasRule && patternOf(chosen, next.Start) == patternOf(next.Rule, next.Start)
	switch {
	case c.is.Repeats == "":
	case !c.was.samePattern(&c.is) && !isEquivalent:
		if err := c.replaceRule(&next, count); err != nil {
			return err
		}
		plan.ReplaceRule(next)
	case !c.was.sameEnd(&c.is):
		editing.SetEnd(&plan.Series, c.is.Until, count)
	}

	plan.Apply()
	if c.is.Repeats == "" {
		editing.StopRepeating(c.Component, c.home)
	}
	return nil
}

func (c *change) move() editing.Move {
	return editing.Move{Date: c.date, IsOtherPart: c.isOtherPart, Was: c.was.eventTime(), Is: c.is.eventTime()}
}
