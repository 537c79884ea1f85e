package calendar

import (
	"slices"
	"strings"
	"time"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
)

// maxNamedDates is how many dates without a room a page names.
const maxNamedDates = 3

// forecast is the answer that a room is expected to give. The zero value means that it will accept.
type forecast struct {
	refusal string // why it will decline the event or the whole series
	isRule  bool   // the refusal is about its booking rules, not about other bookings
	taken   string // the dates that it will decline while it accepts the others
	// dates are all the dates that taken or refusal abbreviates.
	dates []freebusy.Interval
}

func (f forecast) acceptsAll() bool { return f.refusal == "" && f.taken == "" }

// forecast predicts a room's answer to the form, as schedule.Calendar.Book decides.
func (s *Pages) forecast(v *visit, p *eventPage, room invited) forecast {
	rules := s.d.Booking(room.Address, p.Calendar.Owner.Address)
	if rules.Group != "" {
		return forecast{refusal: v.Lang.T("restricted to %s", rules.Group), isRule: true}
	}
	all := p.dates()
	isSeries := len(all) > 1
	upcoming := slices.DeleteFunc(slices.Clone(all), func(i freebusy.Interval) bool { return !i.End.After(v.Now) })
	held, _ := s.roomDates(v, p.object.Component, room.Address)
	if !rules.Until.IsZero() && len(upcoming) > 0 {
		until := v.Lang.Date(rules.Until.In(v.zone()), "2 January 2006")
		switch {
		case !isSeries && (!p.Series || len(held) == 0):
			if upcoming[len(upcoming)-1].End.After(rules.Until) {
				return forecast{refusal: v.Lang.T("can be booked only until %s", until), isRule: true}
			}
		case len(held) == 0 && upcoming[0].End.After(rules.Until):
			return forecast{refusal: v.Lang.T("a series must start by %s", until), isRule: true}
		}
	}
	if !isSeries {
		return forecast{refusal: s.occupied(v, p, room)}
	}
	if len(upcoming) == 0 {
		return forecast{}
	}
	busy := s.d.Times(room.Address, freebusy.Interval{Start: upcoming[0].Start, End: upcoming[len(upcoming)-1].End}).Busy
	taken := slices.DeleteFunc(slices.Clone(upcoming), func(date freebusy.Interval) bool { return !isTaken(date, busy, held) })
	// A series that keeps its time keeps its bookings, and the dates that the room has declined do not count again.
	conflicts, isBooked := len(taken), len(held) > 0 && p.unmoved()
	if isBooked {
		_, declined := s.roomDates(v, p.object.Component, room.Address)
		conflicts -= len(declined)
	}
	switch {
	case len(taken) == 0:
		return forecast{}
	case len(taken) == len(upcoming):
		return forecast{refusal: v.Lang.T("unavailable on all dates")}
	case schedule.HasTooManyConflicts(conflicts, len(upcoming), isBooked):
		return forecast{refusal: v.Lang.T("unavailable on too many dates: %s", dateList(v, taken)), dates: taken}
	}
	return forecast{taken: dateList(v, taken), dates: taken}
}

// isTaken reports whether a room is busy during a date, other than at the times that the event itself holds.
func isTaken(date freebusy.Interval, busy []freebusy.Busy, held []ical.Occurrence) bool {
	return date.End.After(date.Start) && slices.ContainsFunc(busy, func(b freebusy.Busy) bool {
		if !b.Overlaps(date) {
			return false
		}
		shared := freebusy.Within([]freebusy.Busy{b}, date)[0]
		return !slices.ContainsFunc(held, func(x ical.Occurrence) bool { return !x.Start.After(shared.Start) && !x.End.Before(shared.End) })
	})
}

// occupied describes a room's other bookings during a single event, or returns "".
func (s *Pages) occupied(v *visit, p *eventPage, room invited) string {
	var times []string
	for _, b := range s.conflicts(v, p, room) {
		if b.End.Sub(b.Start) >= 23*time.Hour {
			return v.Lang.T("unavailable all day")
		}
		one := v.Lang.Time(b.Start.In(v.zone())) + " – " + v.Lang.Time(b.End.In(v.zone()))
		if b.Title != "" {
			one += " (" + b.Title + ")"
		}
		times = append(times, one)
	}
	if len(times) == 0 {
		return ""
	}
	return v.Lang.T("unavailable %s", strings.Join(times, ", "))
}

// roomDates returns the upcoming dates of an object that a room has accepted, and those that it has
// declined. The object may be nil.
func (s *Pages) roomDates(v *visit, o *ical.Component, room string) (accepted, declined []ical.Occurrence) {
	if o == nil {
		return nil, nil
	}
	answers := map[*ical.Component]string{}
	for _, e := range o.Events() {
		for _, a := range e.All("ATTENDEE") {
			if !ical.Person(a) && s.d.Same(ical.Address(a), room) {
				answers[e] = strings.ToUpper(a.Param("PARTSTAT"))
			}
		}
	}
	if len(answers) == 0 {
		return nil, nil
	}
	list, _ := o.Occurrences(v.Now, v.Now.Add(schedule.Checked), v.zone()) // a room declines a rule that cannot be expanded
	for _, x := range list {
		switch answers[x.Event] {
		case "ACCEPTED":
			accepted = append(accepted, x)
		case "DECLINED":
			declined = append(declined, x)
		}
	}
	return accepted, declined
}

// bookedExcept describes the answer of a room that has accepted a series, and returns the first upcoming
// date that it has declined, or zero.
func (s *Pages) bookedExcept(v *visit, o *ical.Component, room string) (text string, first time.Time) {
	_, declined := s.roomDates(v, o, room)
	if len(declined) == 0 {
		return v.Lang.T("booked"), time.Time{}
	}
	var times []freebusy.Interval
	for _, x := range declined {
		times = append(times, x.Interval)
	}
	return v.Lang.T("booked, except on %s", dateList(v, times)), declined[0].ID
}

// readUnbooked sets p.Unbooked.
func (s *Pages) readUnbooked(v *visit, p *eventPage) {
	p.Unbooked = map[string][]string{}
	for _, x := range p.Invited {
		if x.Room && x.Good && p.Series {
			_, declined := s.roomDates(v, p.object.Component, x.Address)
			for _, date := range declined {
				p.Unbooked[x.Address] = append(p.Unbooked[x.Address], fullDate(v, date.Start))
			}
		}
	}
}

func fullDate(v *visit, t time.Time) string { return v.Lang.Date(t.In(v.zone()), "Mon 2 Jan 2006") }

// dateList names the first dates and counts the others.
func dateList(v *visit, dates []freebusy.Interval) string {
	var names []string
	for _, date := range dates[:min(len(dates), maxNamedDates)] {
		names = append(names, v.Lang.Date(date.Start.In(v.zone()), "2 January"))
	}
	if n := len(dates) - maxNamedDates; n > 0 {
		names = append(names, v.Lang.Count(n, "%d more|%d more"))
	}
	return strings.Join(names, ", ")
}
