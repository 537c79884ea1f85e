package editing

import (
	"slices"
	"strings"
	"time"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/recurrence"
)

// maxDates bounds how many occurrences are examined: 27 years of a daily series.
const maxDates = 10_000

// Move is the change that a user has made to one occurrence, and wants for the whole series.
//
// A new start or end time becomes that of every date, including those that had their own. A new day becomes the day of that occurrence
// in the series, and the other dates follow, except those that were moved to another day singly.
type Move struct {
	Date        time.Time // the recurrence ID of the occurrence
	IsOtherPart bool      // the occurrence is in another part of a split series
	Was, Is     Time
}

// HasNewDay reports whether the user has entered another day.
func (m Move) HasNewDay() bool { return !WallDay(m.Was.wall()).Equal(WallDay(m.Is.wall())) }

// hasNewHours reports whether the user has entered another time of day, length or time zone.
func (m Move) hasNewHours() bool {
	hasNewClock := m.Is.Zone != nil || m.Was.AllDay != m.Is.AllDay
	return hasNewClock || m.Was.Length != m.Is.Length || TimeOfDay(m.Was.wall()) != TimeOfDay(m.Is.wall())
}

// Plan is a change of all dates of a series that is not applied yet.
type Plan struct {
	// Series is the series after the move. The caller may change its end, for which see SetEnd.
	Series recurrence.Series
	// Old is the series before the move. HasRule is as for RecurrenceOf.
	Old     recurrence.Series
	HasRule bool
	// CanFollow is false if the rule cannot express the move, so that the caller must refuse it or call ReplaceRule.
	CanFollow bool

	move          Move
	object, event *ical.Component
	home          *time.Location
	before, after ical.Clock
	mapDate       DateMap
	movedRule     string // the rule that has exactly the moved dates
	hasNewRule    bool
}

// PlanMove plans a move of the series in o. It returns nil if the series has no valid start.
func PlanMove(o *ical.Component, home *time.Location, m Move) *Plan {
	e := Main(o)
	before, ok := o.ClockOf(e, home)
	if !ok {
		return nil
	}

	p := &Plan{move: m, object: o, event: e, home: home, before: before, after: before}
	if m.hasNewHours() {
		p.after = m.Is.Clock(o, e, home)
		if zone := m.Is.Start.Location(); !p.after.Date && p.after.Zone == time.UTC && zone.String() != "UTC" {
			p.after = o.InZone(zone, m.Is.Start) // in UTC, the entered time would not survive a change of the clocks
		}
	}

	p.Old, p.HasRule = RecurrenceOf(o, e, home)
	added := addedDates(o, e, home)
	from := before.Wall(m.Date)
	if m.IsOtherPart || added[m.Date.Unix()] { // the rule does not produce the opened date
		from = p.Old.Start
	}

	var mapDate DateMap
	p.Series, mapDate, p.CanFollow = MoveSeries(p.Old, p.HasRule, from, StartingAt(p.after, p.target(from)))
	p.movedRule = p.Series.Rule.String()
	p.mapDate = func(old time.Time) (time.Time, bool) {
		wall, isByRule := mapDate(old)
		if added[before.At(old).Unix()] && !(isByRule && p.HasRule) { // it may have had its own time
			wall = p.target(old)
		}
		return wall, isByRule
	}
	return p
}

// target returns where a wall-clock time of the old series goes if it moves as many days as the opened occurrence.
func (p *Plan) target(from time.Time) time.Time {
	was := p.before.Wall(p.move.Was.Start)
	is := p.after.Wall(p.move.Is.Start)
	oldDay := WallDay(was)
	if p.move.HasNewDay() {
		oldDay = WallDay(p.before.Wall(p.move.Date))
	}

	day := WallDay(from).Add(WallDay(is).Sub(oldDay))
	switch {
	case p.after.Date:
		return day
	case p.move.hasNewHours():
		return day.Add(TimeOfDay(is))
	}
	return day.Add(TimeOfDay(from) + TimeOfDay(is) - TimeOfDay(was)) // they differ if only the series' zone changes its clocks in between
}

// ReplaceRule makes s the planned series. Exceptions stay on their day if s takes place on it, and otherwise follow the move.
func (p *Plan) ReplaceRule(s recurrence.Series) {
	oldDays := datesByDay(p.Old)
	newDays := datesByDay(s)
	moved := p.mapDate
	p.Series = s
	p.HasRule = true
	p.hasNewRule = true

	p.mapDate = func(old time.Time) (time.Time, bool) {
		if wall, ok := newDays[WallDay(old)]; ok {
			return wall, true
		}
		wall, ok := moved(old)
		if _, isTaken := oldDays[WallDay(wall)]; isTaken && !WallDay(wall).Equal(WallDay(old)) { // that date stays, with its own exception
			return WallDay(old).Add(TimeOfDay(wall)), false
		}
		return wall, ok
	}
}

// datesByDay returns the first occurrences of s by their days. It has none if the rule is not expanded.
func datesByDay(s recurrence.Series) map[time.Time]time.Time {
	byDay := map[time.Time]time.Time{}
	_ = freebusy.Repeat(s.Rule.String(), s.Start, s.Zone, func(wall time.Time) bool {
		byDay[WallDay(wall)] = wall
		return len(byDay) < maxDates
	})
	return byDay
}

// Apply changes the series with its exceptions, added dates and overrides.
func (p *Plan) Apply() {
	o, e := p.object, p.event
	length := o.Length(e, p.home)
	if p.move.hasNewHours() {
		length = p.move.Is.Length
	}
	if p.hasNewRule {
		e.Del("EXRULE")
		first := e.Get("RRULE")
		e.Props = slices.DeleteFunc(e.Props, func(x *ical.Property) bool { return x.Name == "RRULE" && x != first })
	}

	// Exceptions and recurrence IDs are resolved against the start of the series, so that changes last.
	MoveExceptions(o, e, p.home, p.before, p.after, p.isSameClock(), p.mapDate)
	for _, x := range o.Events() {
		if id, isOverride := o.RecurrenceID(x, p.home); isOverride {
			p.moveOverride(x, id.Time, length)
		}
	}
	reschedule(o, e, p.home, p.after, p.Series.Start, length)

	rule := p.Series.Rule.String()
	if p.HasRule && rule != p.Old.Rule.String() {
		SetValue(e, "RRULE", rule)
	}
	if p.hasNewRule || rule != p.movedRule {
		removeOrphans(o, p.home)
	}
}

func (p *Plan) isSameClock() bool {
	return p.before.Date == p.after.Date && p.before.Zone.String() == p.after.Zone.String() && p.move.Is.Zone == nil
}

// moveOverride moves the override x, which has the recurrence ID id. length is the new one of the series.
func (p *Plan) moveOverride(x *ical.Component, id time.Time, length time.Duration) {
	o, m := p.object, p.move
	oldSlot := p.before.Wall(id)
	slot, _ := p.mapDate(oldSlot)
	if !p.isSameClock() || !slot.Equal(oldSlot) {
		SetTime(x, "RECURRENCE-ID", p.after, slot)
	}
	clock, own, ok := ClockOf(o, x.Get("DTSTART"), p.home)
	if !ok {
		return
	}

	ownLength := o.Length(x, p.home)
	ownDay := WallDay(own.In(m.Was.Start.Location()))
	followsNewDay := x.IsRange() && m.HasNewDay() // it stands for the later dates, which may include the opened one
	hasOwnDay := !ownDay.Equal(WallDay(id.In(m.Was.Start.Location()))) && !followsNewDay
	isOpened := !m.IsOtherPart && id.Equal(m.Date)
	switch {
	case own.Equal(id) && ownLength == o.Length(p.event, p.home):
		if !p.isSameClock() || !slot.Equal(oldSlot) || length != ownLength {
			reschedule(o, x, p.home, p.after, slot, length)
		}
	case isOpened && (m.HasNewDay() || m.hasNewHours()):
		SetEventTime(o, x, p.home, m.Is)
	case m.hasNewHours() && hasOwnDay:
		ahead := WallDay(p.after.Wall(m.Is.Start)).Sub(WallDay(m.Is.wall())) // a day if the series' zone is on another date than the user's
		reschedule(o, x, p.home, p.after, ownDay.Add(ahead+TimeOfDay(slot)), length)
	case m.hasNewHours():
		reschedule(o, x, p.home, p.after, slot, length)
	case !hasOwnDay && (followsNewDay || !slot.Equal(oldSlot)):
		days := WallDay(p.after.At(slot).In(m.Was.Start.Location())).Sub(ownDay)
		reschedule(o, x, p.home, clock, own.Wall.Add(days), ownLength)
	}
}

// DateMap returns where an occurrence is after a change, both as wall-clock times. ok is false if the series did not have it.
type DateMap func(old time.Time) (wall time.Time, ok bool)

// MoveSeries moves old so that its occurrence from is at to.Start. If no rule can express that, ok is false, and the results
// describe a plain shift.
func MoveSeries(old recurrence.Series, hasRule bool, from time.Time, to recurrence.Series) (s recurrence.Series, m DateMap, ok bool) {
	by := to.Start.Sub(from)
	isUnmoved := by == 0 && old.AllDay == to.AllDay && old.Zone.String() == to.Zone.String() && old.Floating == to.Floating
	if hasRule && !isUnmoved {
		if moved, err := old.Move(from, to); err == nil {
			return moved.Series, moved.Date, true
		}
	}
	ok = isUnmoved || !hasRule && WallDay(from).Equal(WallDay(to.Start))
	to.Rule, to.Start = old.Rule, old.Start.Add(by)
	return to, func(wall time.Time) (time.Time, bool) { return wall.Add(by), true }, ok
}

// addedDates returns the RDATEs of the event or task e as Unix times.
func addedDates(o, e *ical.Component, home *time.Location) map[int64]bool {
	added := map[int64]bool{}
	for _, p := range e.All("RDATE") {
		for _, s := range o.SeriesStamps(p, home) {
			added[s.Unix()] = true
		}
	}
	return added
}

// MoveExceptions moves the EXDATEs and RDATEs of the event or task e. A property whose dates stay is not rewritten.
func MoveExceptions(o, e *ical.Component, home *time.Location, before, after ical.Clock, isSameClock bool, mapDate DateMap) {
	added := addedDates(o, e, home)
	rewriteDates(e, func(p *ical.Property) *ical.Property {
		var values []string
		isChanged, hasPeriods := !isSameClock, false
		for value := range strings.SplitSeq(p.Value, ",") {
			for _, s := range o.SeriesStamps(withValue(p, value), home) {
				wall, ok := mapDate(before.Wall(s.Time))
				if !ok && p.Name == "EXDATE" && !added[s.Unix()] { // it excluded nothing, but might at its new place
					isChanged = true
					continue
				}
				isChanged = isChanged || !wall.Equal(before.Wall(s.Time))
				written := after.Write(wall)
				if _, end, isPeriod := strings.Cut(value, "/"); isPeriod && !after.Date {
					if at, ok := o.Stamp(withValue(p, end), home); ok {
						end = FormatDuration(at.Sub(s.Time), false)
					}
					written, hasPeriods = written+"/"+end, true
				}
				values = append(values, written)
			}
		}
		if !isChanged {
			return p
		}
		moved := &ical.Property{Name: p.Name, Params: timeParams(p, after), Value: strings.Join(values, ",")}
		if hasPeriods {
			moved.SetParam("VALUE", "PERIOD")
		}
		return moved
	})
}

func withValue(p *ical.Property, value string) *ical.Property {
	return &ical.Property{Name: p.Name, Params: p.Params, Value: value}
}

// rewriteDates replaces each EXDATE and RDATE of e with the result of rewrite, and removes those that become empty.
func rewriteDates(e *ical.Component, rewrite func(*ical.Property) *ical.Property) {
	var props []*ical.Property
	for _, p := range e.Props {
		if p.Name == "EXDATE" || p.Name == "RDATE" {
			if p = rewrite(p); p.Value == "" {
				continue
			}
		}
		props = append(props, p)
	}
	e.Props = props
}
