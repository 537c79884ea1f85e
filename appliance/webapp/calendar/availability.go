package calendar

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/users/layout"
	"posthouse/appliance/webapp/scheduling"
	"posthouse/freebusy"
)

const (
	suggestionDays    = 28 // how far after the shown day times are suggested
	maxSuggestions    = 4
	suggestionsPerDay = 2
	gridMarginHours   = 2 // shown before and after the owner's working hours
)

// availabilityGrid shows when the participants of the event form are busy on one day.
type availabilityGrid struct {
	scheduling.Timeline
	// Browsed is the value of the field "grid-day": the event's date, and the shown date. It applies only until the former changes.
	Browsed        string
	Previous, Next time.Time
	Scale          []scaleMark
	Rows           []gridRow
	Chosen         scheduling.Stretch // the event's time
	ChosenText     string             // "" if that time is invalid
	Suggestions    []suggestion
	Note           string // about the suggestions
}

// scaleMark is a full hour, of which some have a label.
type scaleMark struct {
	Percent float64
	Label   string
}

type gridRow struct {
	scheduling.Bar
	IsOptional bool
	LocalTime  string // of the event, if it differs in that user's time zone
	Warning    string
}

type suggestion struct {
	Value, Text string // Value is "DATE FROM TO"
	IsChosen    bool
}

// participants returns the calendar's owner, and the guests and rooms that the form has.
func (p *eventPage) participants() []invited {
	all := slices.DeleteFunc(slices.Concat(p.Invited, p.New, p.Rooms), func(x invited) bool { return !x.On })
	isRoom := map[bool]int{true: 1}
	slices.SortStableFunc(all, func(a, b invited) int { return isRoom[a.Room] - isRoom[b.Room] })
	return slices.Insert(all, 0, invited{Somebody: p.Calendar.Owner})
}

// availability returns the working hours of a user or room, and its busy times apart from the event itself.
func (s *Pages) availability(v *visit, p *eventPage, x invited, within freebusy.Interval) scheduling.Availability {
	t := s.d.Times(x.Address, within)
	a := scheduling.Availability{Busy: slices.Clone(t.Busy), Until: t.Until, Unreachable: t.Away, AsOf: t.AsOf, Hours: t.Hours,
		HasOwnHours: t.HasOwnHours}
	if strings.EqualFold(x.Address, v.Who.Address) {
		a = a.ForViewer(v.zone())
	}
	hasEvent := x.Address == p.Calendar.Owner.Address ||
		slices.ContainsFunc(p.Invited, func(y invited) bool { return y.Address == x.Address && !y.Declined })
	if p.Name != "" && hasEvent && (x.Room || !p.stored.Free) {
		for _, own := range p.storedTimes(within) {
			a.Busy = withoutEvent(a.Busy, own)
		}
	}
	return a
}

// storedTimes returns the times of the occurrences that saving the form replaces, at least those within a period.
func (p *eventPage) storedTimes(within freebusy.Interval) []freebusy.Interval {
	if !p.Series || p.Scope == one {
		return []freebusy.Interval{p.was}
	}
	if p.replaced == nil || p.replacedWithin != within {
		p.replaced, p.replacedWithin = []freebusy.Interval{p.was}, within
		occurrences, _ := p.object.Occurrences(within.Start, within.End, p.home) // an unsupported rule yields its first date
		for _, x := range occurrences {
			if x.ID.After(p.at) || p.Scope == all && x.ID.Before(p.at) {
				p.replaced = append(p.replaced, x.Interval)
			}
		}
	}
	return p.replaced
}

// withoutEvent removes an event from busy times, in which it may have been merged with adjacent events. It cuts the event out
// of the shortest period that contains it, unless that is an absence.
func withoutEvent(busy []freebusy.Busy, event freebusy.Interval) []freebusy.Busy {
	best, length := -1, func(i freebusy.Interval) time.Duration { return i.End.Sub(i.Start) }
	for i, b := range busy {
		isAbsence := length(b.Interval) > length(event) && (b.Type == freebusy.Unavailable || length(b.Interval)-length(event) >= 16*time.Hour)
		if !b.Start.After(event.Start) && !b.End.Before(event.End) && !isAbsence &&
			(best < 0 || length(b.Interval) < length(busy[best].Interval)) {
			best = i
		}
	}
	if best < 0 {
		return busy
	}
	before, after := busy[best], busy[best]
	before.End, after.Start = event.Start, event.End
	return freebusy.Merge(slices.Replace(busy, best, best+1, before, after)) // which drops empty periods
}

// showAvailability sets p.Grid.
func (s *Pages) showAvailability(v *visit, p *eventPage) {
	zone, g := cmp.Or(p.details.Zone, v.zone()), &availabilityGrid{}
	p.Grid = g
	day := p.Day
	if eventDay, shown, _ := strings.Cut(v.Form.Get("grid-day"), " "); eventDay == p.Day && shown != "" {
		day, g.Browsed = shown, v.Form.Get("grid-day")
	}
	g.Day = v.Now.In(zone)
	if noon, err := time.ParseInLocation(time.DateOnly+" 15", day+" 12", zone); err == nil {
		g.Day = noon
	}
	g.Previous, g.Next = g.Day.AddDate(0, 0, -1), g.Day.AddDate(0, 0, 1)

	people, period := p.participants(), freebusy.Interval{Start: g.Hour(0), End: g.Hour(24 * suggestionDays)}
	isTooMany := len(people)-1 > scheduling.MaxPeople
	people = people[:min(len(people), 1+scheduling.MaxPeople)]
	var known, required []scheduling.Availability
	for _, x := range people {
		a := s.availability(v, p, x, period)
		if !p.IsOptional(x.Address) {
			required = append(required, a)
		}
		if period.Start.Before(v.Now.Add(-freebusy.Past)) {
			a.Until = time.Time{}
		}
		known = append(known, a)
	}
	event := p.Interval
	if p.Start.IsZero() || p.End.Before(p.Start) {
		event = freebusy.Interval{}
	}
	g.fit(known[0].Hours, event, p.AllDay)
	for hour := g.FirstHour; hour < g.LastHour; hour++ {
		mark := scaleMark{Percent: float64(1000*(hour-g.FirstHour)/(g.LastHour-g.FirstHour)) / 10}
		if every := 2 + (g.LastHour-g.FirstHour)/17; (hour-g.FirstHour)%every == 0 {
			mark.Label = scheduling.HourLabel(v.Lang, hour)
		}
		g.Scale = append(g.Scale, mark)
	}
	if g.Chosen = g.Stretch(event); !event.Start.IsZero() {
		g.ChosenText = when(v, &p.details)
	}
	for i, x := range people {
		g.Rows = append(g.Rows, g.row(v, p, x, known[i], event))
	}
	switch {
	case isTooMany:
		g.Note = v.Lang.T("You can check availability for up to 200 people at a time.")
	case len(people) > 1 && !p.AllDay && event.End.After(event.Start) && event.End.Sub(event.Start) <= 12*time.Hour:
		g.suggest(v, required, period, event)
	}
}

// fit chooses the hours to show: the owner's working hours with a margin, and the event.
func (g *availabilityGrid) fit(owner freebusy.Hours, event freebusy.Interval, isAllDay bool) {
	day := scheduling.Timeline{Day: g.Day, LastHour: 24}
	if owner.Zone == nil {
		owner = freebusy.Office(g.Day.Location())
	}
	owner.Days = [7]bool{true, true, true, true, true, true, true} // a day off has the same scale
	first, last := 0, day.Minutes()
	for _, off := range scheduling.OffHours(owner, day.Interval()) {
		if s := day.Stretch(off.Interval); s.X == 0 {
			first = s.W - 60*gridMarginHours
		} else if s.X+s.W == day.Minutes() {
			last = s.X + 60*gridMarginHours
		}
	}
	if s := day.Stretch(event); s.W > 0 && !isAllDay {
		first, last = min(first, s.X-30), max(last, s.X+s.W+30)
	}
	g.FirstHour, g.LastHour = max(0, first/60), min(24, (last+59)/60)
}

func (g *availabilityGrid) row(v *visit, p *eventPage, x invited, a scheduling.Availability, event freebusy.Interval) gridRow {
	r := gridRow{Bar: g.Bar(v.Lang, x.Name, a), IsOptional: p.IsOptional(x.Address)}
	if strings.EqualFold(x.Address, v.Who.Address) {
		r.Name = v.Lang.T("You§availability")
	}
	if r.IsStale {
		r.Warning = v.Lang.T("office unreachable, as of %s", v.Lang.Date(a.AsOf.In(g.Day.Location()), "Mon 2 Jan")+" "+
			v.Lang.Time(a.AsOf.In(g.Day.Location())))
	}
	if r.IsUnknown || a.Hours.Zone == nil || event.Start.IsZero() || p.AllDay {
		return r
	}
	here, there := event.Start.In(g.Day.Location()), event.Start.In(a.Hours.Zone)
	if text := v.Lang.Time(there); text != v.Lang.Time(here) || there.Day() != here.Day() {
		if there.Day() != here.Day() {
			text = v.Lang.Date(there, "Mon") + " " + text
		}
		r.LocalTime = text + " " + scheduling.City(layout.TimeZoneName(there))
	}
	return r
}

func (g *availabilityGrid) suggest(v *visit, required []scheduling.Availability, period, event freebusy.Interval) {
	if period.Start.Before(v.Now) {
		period.Start = v.Now.In(g.Day.Location())
	}
	times, isCompromise := scheduling.SuggestOrCompromise(required, period, event.End.Sub(event.Start), 48*maxSuggestions)
	switch {
	case isCompromise:
		g.Note = v.Lang.T("No time fits everyone’s working hours. These times are outside them for some guests.")
	case len(times) == 0 && period.End.After(v.Now):
		g.Note = v.Lang.T("No common free time was found in the next four weeks. Make some guests optional, or shorten the meeting.")
	}
	perDay := map[string]int{}
	for _, t := range times {
		day := t.Start.Format(time.DateOnly)
		if perDay[day]++; perDay[day] <= suggestionsPerDay && len(g.Suggestions) < maxSuggestions {
			g.Suggestions = append(g.Suggestions, suggestion{Value: day + t.Start.Format(" 15:04") + t.End.Format(" 15:04"),
				Text: v.Lang.Date(t.Start, "Mon 2 Jan") + ", " + v.Lang.Time(t.Start), IsChosen: t.Start.Equal(event.Start)})
		}
	}
}

// shadeOffHours marks the time outside the user's working hours in a week or day view, or the owner's in a calendar's column.
func (s *Pages) shadeOffHours(v *visit, p *shown) {
	if s.d.Hours == nil {
		return
	}
	for _, c := range p.Columns {
		address := v.Who.Address
		if c.Calendar != nil {
			address = c.Calendar.Owner.Address
		}
		var a scheduling.Availability
		if a.Hours, a.HasOwnHours = s.d.Hours(address); strings.EqualFold(address, v.Who.Address) {
			a = a.ForViewer(v.zone())
		}
		line := scheduling.Timeline{Day: c.Day, FirstHour: p.Hour, LastHour: p.Hour + len(p.Hours)}
		for _, off := range scheduling.OffHours(a.Hours, line.Interval()) {
			x := line.Stretch(off.Interval)
			c.OffHours = append(c.OffHours, place{Top: x.X / step, Height: x.W / step, Lanes: 1})
		}
	}
}
