package calendar

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"posthouse/freebusy"
	"posthouse/freebusy/editing"
	"posthouse/freebusy/ical"
)

// task holds the values of the task form.
type task struct {
	Title, Note string
	Due         time.Time // in the user's time zone; zero for none
	Timed       bool      // Due has a time of day
	Priority    int       // 1 to 9, the highest first; 0: none
	Repeats     string    // a key of repeats, or custom
}

// todo is a task (VTODO, RFC 5545 section 3.6.2) with its calendar data. Properties that the form does not know are preserved.
//
// A recurring task is shown at one occurrence. Completing it advances the task to the next one, as in Tasks.org. Thunderbird
// instead stores an override for each completed occurrence; an object that has overrides continues in that style.
type todo struct {
	task
	Over  bool      // completed or canceled
	Ended time.Time // when; zero if unknown

	data         *ical.Component
	home         *time.Location
	series       *ical.Component // the component that is no override
	event        *ical.Component // the component shown: the series or an override
	hasOverrides bool
	begin        ical.Stamp    // of the series
	offset       time.Duration // from begin to the occurrence shown, in wall-clock time
}

// readTodo reads a task. ok is false if the object is not a task.
func readTodo(data *ical.Component, home *time.Location, now time.Time) (t *todo, ok bool) {
	t = &todo{data: data, home: home}
	dates := map[int64]*ical.Component{}
	for _, e := range data.Events() {
		if e.Name != "VTODO" {
			return nil, false
		}
		if id, isOverride := data.RecurrenceID(e, home); isOverride {
			dates[id.Unix()] = e
		} else {
			t.series = e
		}
	}
	if t.series == nil {
		if len(data.Events()) == 0 {
			return nil, false
		}
		t.series, dates = data.Events()[0], nil
	}
	t.event, t.hasOverrides = t.series, len(dates) > 0
	if t.begin, ok = data.Stamp(t.series.Get("DTSTART"), home); !ok {
		t.begin, ok = data.Stamp(t.series.Get("DUE"), home)
	}
	t.Over = t.series.IsOver()
	if t.series.Value("RRULE") != "" && ok {
		t.Repeats = custom
		if s, hasRule := editing.RecurrenceOf(data, t.series, home); hasRule && s.Rule.Count == 0 {
			t.Repeats = presetOf(s.Rule, s.Start)
		}
		if !t.Over {
			t.find(dates, now)
		}
	}
	t.Title, t.Note = formText(t.event, "SUMMARY"), formText(t.event, "DESCRIPTION")
	t.Priority, _ = strconv.Atoi(strings.TrimSpace(t.event.Value("PRIORITY")))
	if t.Priority < 0 || t.Priority > 9 {
		t.Priority = 0
	}
	if due, ok := t.due(t.event); ok {
		if t.event == t.series {
			due.Wall = due.Wall.Add(t.offset)
		}
		t.Due, t.Timed = freebusy.At(due.Wall, due.Zone).In(home), !due.Date
	}
	if at, ok := data.Stamp(t.event.Get("COMPLETED"), home); ok {
		t.Ended = at.In(home)
	}
	return t, true
}

// due returns when a component is due. A recurring task may have only a start.
func (t *todo) due(e *ical.Component) (ical.Stamp, bool) {
	if s, ok := t.data.Stamp(e.Get("DUE"), t.home); ok {
		return s, true
	}
	s, ok := t.data.Stamp(e.Get("DTSTART"), t.home)
	if ok && e.Get("DURATION") != nil {
		s.Wall = s.Wall.Add(t.data.Length(e, t.home))
		return s, true
	}
	return s, ok && t.series.Get("RRULE") != nil
}

// maxDates bounds how many occurrences are examined: 27 years of a daily series.
const maxDates = 10_000

// each calls f with the occurrences that are not excluded, until f returns false.
func (t *todo) each(f func(wall, at time.Time) bool) error {
	gone := map[int64]bool{}
	for _, p := range t.series.All("EXDATE") {
		for _, s := range t.data.SeriesStamps(p, t.home) {
			gone[s.Unix()] = true
		}
	}
	n := 0
	err := freebusy.Repeat(t.series.Value("RRULE"), t.begin.Wall, t.begin.Zone, func(wall time.Time) bool {
		at := freebusy.At(wall, t.begin.Zone)
		n++
		return n <= maxDates && (gone[at.Unix()] || f(wall, at))
	})
	if n > maxDates {
		return freebusy.ErrRule
	}
	return err
}

// find selects the open occurrence, normally the first. With overrides, it is the latest one up to today that follows all
// completed ones, or else the next.
func (t *todo) find(dates map[int64]*ical.Component, now time.Time) {
	tomorrow := midnight(now.In(t.home), 1)
	var open, last *ical.Component
	err := t.each(func(wall, at time.Time) bool {
		e := dates[at.Unix()]
		switch {
		case e != nil && e.IsOver():
			open, last = nil, e
			return true
		case open != nil && !at.Before(tomorrow):
			return false
		case e == nil:
			e = t.series
		}
		open, t.event, t.offset = e, e, wall.Sub(t.begin.Wall)
		return t.hasOverrides
	})
	if open == nil && err == nil {
		t.Over, t.offset = true, 0
		if last != nil {
			t.event = last
		}
	}
}

// tick completes the task. A recurring task advances to its next occurrence from today on.
func (t *todo) tick(now time.Time) {
	switch {
	case t.Repeats == "" || t.Over:
	case t.hasOverrides:
		t.addOverride()
	case t.advance(now):
		return
	}
	t.event.Set("STATUS", "COMPLETED")
	t.event.Set("COMPLETED", ical.UTC(now))
	t.event.Set("PERCENT-COMPLETE", "100")
	touch(t.event, now)
}

// advance starts the series at its next occurrence and reports whether there is one.
func (t *todo) advance(now time.Time) bool {
	t.coverShortMonths()
	due, _ := t.due(t.series)
	late, today := due.Wall.Sub(t.begin.Wall), midnight(now.In(t.home), 0)
	var next time.Time
	if err := t.each(func(wall, _ time.Time) bool {
		if wall.Sub(t.begin.Wall) > t.offset && !freebusy.At(wall.Add(late), due.Zone).Before(today) {
			next = wall
			return false
		}
		return true
	}); err != nil || next.IsZero() {
		return false
	}
	t.skipTo(next)
	t.series.Del("PERCENT-COMPLETE")
	if t.series.Get("STATUS") != nil {
		t.series.Set("STATUS", "NEEDS-ACTION")
	}
	touch(t.series, now)
	return true
}

// coverShortMonths makes a task on the 29th to 31st repeat on the last day of a month that lacks its day. It changes the stored
// rule, so that other apps find the same dates. A series with overrides keeps its rule, which would otherwise gain past dates.
func (t *todo) coverShortMonths() {
	s, hasRule := editing.RecurrenceOf(t.data, t.series, t.home)
	if rule, ok := s.Rule.Clamp(s.Start); ok && hasRule && !t.hasOverrides {
		editing.SetValue(t.series, "RRULE", rule.String())
	}
}

// reopen marks the task as not completed.
func (t *todo) reopen(now time.Time) {
	t.event.Set("STATUS", "NEEDS-ACTION")
	t.event.Del("COMPLETED", "PERCENT-COMPLETE")
	touch(t.event, now)
}

func touch(e *ical.Component, now time.Time) {
	e.Set("DTSTAMP", ical.UTC(now))
	e.Set("LAST-MODIFIED", ical.UTC(now))
}

// addOverride gives the occurrence shown its own component, if it has none.
func (t *todo) addOverride() {
	if t.event != t.series {
		return
	}
	name := "DTSTART"
	if t.series.Get(name) == nil {
		name = "DUE"
	}
	t.event = t.series.Clone()
	t.event.Del("RRULE", "RDATE", "EXDATE")
	t.shift(t.event, t.offset)
	t.event.Set("RECURRENCE-ID", t.event.Value(name), t.event.Get(name).Params...)
	t.data.Sub = append(t.data.Sub, t.event)
}

// shift moves the dates and alarms of a component by a wall-clock duration.
func (t *todo) shift(e *ical.Component, by time.Duration) {
	if by == 0 {
		return
	}
	instants := freebusy.At(t.begin.Wall.Add(by), t.begin.Zone).Sub(t.begin.Time)
	for _, p := range []*ical.Property{e.Get("DTSTART"), e.Get("DUE")} {
		if k, s, ok := editing.ClockOf(t.data, p, t.home); ok && k.Zone == time.UTC && !k.Date {
			e.Set(p.Name, k.Write(s.Wall.Add(instants)), p.Params...)
		} else if ok {
			e.Set(p.Name, k.Write(s.Wall.Add(by)), p.Params...)
		}
	}
	editing.MoveAlarms(t.data, e, t.home, instants)
}

// change writes the differences between the task and is.
func (t *todo) change(is task, now time.Time) error {
	both := []*ical.Component{t.series}
	if t.event != t.series {
		both = append(both, t.event)
	}
	for _, e := range both {
		if is.Title != t.Title {
			setText(e, "SUMMARY", is.Title)
		}
		if is.Note != t.Note {
			setText(e, "DESCRIPTION", is.Note)
		}
		if is.Priority != t.Priority {
			if is.Priority == 0 {
				e.Del("PRIORITY")
			} else {
				editing.SetValue(e, "PRIORITY", strconv.Itoa(is.Priority))
			}
		}
		touch(e, now)
	}
	if !is.Due.Equal(t.Due) || is.Timed != t.Timed || is.Repeats != t.Repeats {
		if err := t.schedule(is); err != nil {
			return err
		}
		t.coverShortMonths()
	}
	t.task = is
	return nil
}

// schedule writes the due date and the recurrence.
func (t *todo) schedule(is task) error {
	isNewRule := is.Repeats != t.Repeats
	switch {
	case isNewRule: // the series restarts with the current occurrence
		t.data.Sub = slices.DeleteFunc(t.data.Sub, func(x *ical.Component) bool { return x.Get("RECURRENCE-ID") != nil && x != t.series })
		t.series.Del("RDATE", "EXDATE")
		t.event, t.hasOverrides = t.series, false
		t.shift(t.series, t.offset)
	case t.hasOverrides && t.Repeats != "":
		t.addOverride()
	case t.event == t.series:
		t.skipTo(t.begin.Wall.Add(t.offset))
	}
	e := t.event
	if is.Due.IsZero() {
		if e.Get("DUE") == nil {
			e.Del("DTSTART")
		}
		e.Del("DUE", "DURATION", "RRULE")
		return nil
	}
	oldDue, hadDue := t.due(e)
	anchor := cmp.Or(e.Get("DTSTART"), e.Get("DUE"))
	dueClock, _, ok := editing.ClockOf(t.data, cmp.Or(e.Get("DUE"), anchor), t.home)
	if !is.Timed {
		dueClock = ical.Days(t.home)
	} else if !ok || dueClock.Date {
		dueClock = t.data.InZone(t.home, is.Due)
	}
	before, oldStart, hadAnchor := editing.ClockOf(t.data, anchor, t.home)
	isSameKind := hadAnchor && before.Date == dueClock.Date
	after := dueClock
	if isSameKind {
		after = before
	}
	// The task starts as long before it is due as it did.
	start := after.Wall(is.Due)
	if e.Get("DTSTART") != nil && hadDue {
		start = start.Add(-max(0, before.Wall(freebusy.At(oldDue.Wall, oldDue.Zone)).Sub(oldStart.Wall)))
	} else if e.Get("DTSTART") != nil && hadAnchor && oldStart.Before(is.Due) {
		start = after.Wall(oldStart.Time)
	}
	if after.Date {
		start = editing.WallDay(start)
	}
	if !isNewRule && e.Get("RRULE") != nil && hadAnchor {
		old, hasRule := editing.RecurrenceOf(t.data, e, t.home)
		next, mapDate, ok := editing.MoveSeries(old, hasRule, old.Start, editing.StartingAt(after, start))
		if !ok {
			return invalidChange(cannotMoveSeries)
		}
		editing.MoveExceptions(t.data, e, t.home, before, after, isSameKind, mapDate)
		if next.Rule.String() != old.Rule.String() {
			editing.SetValue(e, "RRULE", next.Rule.String())
		}
	}
	if hadDue {
		editing.MoveAlarms(t.data, e, t.home, is.Due.Sub(freebusy.At(oldDue.Wall, oldDue.Zone)))
	}
	// Without DUE, DTSTART and DURATION continue to express the due date if they can.
	if e.Get("DUE") != nil || !hadDue || !isSameKind || isNewRule && e.Get("DURATION") == nil {
		e.Del("DURATION")
		editing.SetTime(e, "DUE", dueClock, dueClock.Wall(is.Due))
	}
	if e.Get("DTSTART") != nil || e == t.series && is.Repeats != "" { // a series must have a start
		editing.SetTime(e, "DTSTART", after, start)
	}
	if isNewRule {
		editing.SetValue(e, "RRULE", presetRule(is.Repeats, start))
	}
	return nil
}

// skipTo starts the series with its occurrence at a wall-clock time.
func (t *todo) skipTo(wall time.Time) {
	if rule := t.series.Value("RRULE"); rule != "" {
		passed := 0
		// The caller has found wall by expanding the same rule.
		_ = freebusy.Repeat(rule, t.begin.Wall, t.begin.Zone, func(date time.Time) bool {
			if date.Before(wall) {
				passed++
			}
			return date.Before(wall)
		})
		if passed > 0 {
			editing.SetValue(t.series, "RRULE", editing.WithFewerDates(rule, passed))
		}
	}
	t.shift(t.series, wall.Sub(t.begin.Wall))
}
