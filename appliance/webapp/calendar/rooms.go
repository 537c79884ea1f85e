package calendar

import (
	"cmp"
	"net/url"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/webapp/scheduling"
	"posthouse/freebusy"
	"posthouse/freebusy/ical"
)

// maxOthers is how many rooms are offered in place of one.
const maxOthers = 3

// Booking has the rules by which a room can be booked.
type Booking struct {
	Group string    // the group to which it is restricted; "" if the user may book it
	Until time.Time // the latest end of an event or of the first date of a series; zero: no limit
}

// noRoom is a chosen room that will decline the event or some of its dates, with the alternatives.
type noRoom struct {
	invited
	Others []Somebody // rooms that are free on all dates
	At     string     // a later time on that day at which the room and all guests are free, or ""
	AtText string     // At for display
	Dates  []string   // on which the room is taken, if the event is a series
}

// conflicts returns when a user or room is busy during the event, apart from the event itself.
func (s *Pages) conflicts(v *visit, p *eventPage, x invited) []freebusy.Busy {
	if !p.End.After(p.Start) {
		return nil
	}
	return slices.DeleteFunc(s.availability(v, p, x, p.Interval).Busy, func(b freebusy.Busy) bool { return !b.Overlaps(p.Interval) })
}

// instead finds alternatives for each chosen room that will decline.
func (s *Pages) instead(v *visit, p *eventPage) {
	p.NoRoom = nil
	for _, x := range slices.Concat(p.Invited, p.Rooms) {
		if !x.Room || !x.On || x.Busy == "" && x.Taken == "" {
			continue
		}
		n := noRoom{invited: x}
		if at := s.later(v, p, x); !at.IsZero() {
			n.At, n.AtText = at.Format("15:04"), v.Lang.Time(at)
		}
		for _, date := range s.forecast(v, p, x).dates {
			n.Dates = append(n.Dates, fullDate(v, date.Start))
		}
		for _, o := range s.d.Alike(x.Address) {
			other := invited{Somebody: o}
			if len(n.Others) < maxOthers && s.forecast(v, p, other).acceptsAll() &&
				!slices.ContainsFunc(p.Invited, func(y invited) bool { return y.Address == o.Address }) {
				n.Others = append(n.Others, o)
			}
		}
		p.NoRoom = append(p.NoRoom, n)
	}
}

// later returns a time after the event's, on the same day, at which a room and the required guests are free, or zero.
func (s *Pages) later(v *visit, p *eventPage, room invited) time.Time {
	day := freebusy.Interval{Start: p.Start, End: midnight(p.Start, 1)}
	if p.AllDay || p.End.After(day.End) || len(p.dates()) > 1 || room.isRule {
		return time.Time{}
	}
	var required []scheduling.Availability
	for _, x := range p.participants() {
		if !p.IsOptional(x.Address) {
			required = append(required, s.availability(v, p, x, day))
		}
	}
	for _, t := range scheduling.Suggest(required, day, p.End.Sub(p.Start), 1) {
		return t.Start
	}
	return time.Time{}
}

// suit applies a chosen alternative, such as another room or time, to the fields of the form.
func suit(v *visit, what, value string) {
	f := v.Form
	switch what {
	case "room":
		was, is, _ := strings.Cut(value, " ")
		for _, field := range []string{"keep", "guest"} {
			f[field] = slices.DeleteFunc(f[field], func(a string) bool { return a == was })
		}
		f.Add("guest", is)
	case "day":
		f.Set("grid-day", f.Get("day")+" "+value)
	case "time":
		if parts := strings.Fields(value); len(parts) == 3 {
			f["day"], f["from"], f["to"] = parts[:1], parts[1:2], parts[2:]
			for _, field := range []string{"last", "allday", "grid-day"} {
				f.Del(field)
			}
		}
	case "at":
		from, err1 := time.Parse("15:04", f.Get("from"))
		to, err2 := time.Parse("15:04", f.Get("to"))
		at, err3 := time.Parse("15:04", value)
		if cmp.Or(err1, err2, err3) == nil {
			f.Set("from", value)
			f.Set("to", at.Add(to.Sub(from)).Format("15:04"))
		}
	}
}

// meeting identifies a saved event. date is zero unless it was saved from one date of a series.
type meeting struct {
	calendar, name string
	date           time.Time
}

// roomAnswer is what a room has answered to a meeting.
type roomAnswer struct {
	Name, Says string
	No, Waits  bool
}

// asked describes a request that a room has not answered yet.
func (s *Pages) asked(v *visit, room string) string {
	if s.d.Times(room, freebusy.Interval{}).Away {
		return v.Lang.T("requested; the room will respond when its office is back online")
	}
	return v.Lang.T("requested; awaiting confirmation")
}

// booked adds the rooms' answers to the meeting that was just saved to the page.
func (s *Pages) booked(v *visit, p *shown) {
	if p.Done == nil || p.Done.meeting.name == "" {
		return
	}
	m := p.Done.meeting
	o, err := s.program(v).get(v.Context(), m.calendar, m.name)
	if err != nil || len(o.Events()) == 0 {
		return // it was deleted, or its office is unreachable
	}
	e := o.Override(m.date, v.zone())
	if e == nil {
		e = cmp.Or(series(o.Component), o.Events()[0])
	}
	for _, a := range e.All("ATTENDEE") {
		if ical.Person(a) {
			continue
		}
		x, date := roomAnswer{Name: cmp.Or(a.Param("CN"), ical.Address(a))}, m.date
		switch strings.ToUpper(a.Param("PARTSTAT")) {
		case "ACCEPTED":
			if x.Says = v.Lang.T("booked"); repeating(e) {
				x.Says, date = s.bookedExcept(v, o.Component, ical.Address(a))
				x.No = !date.IsZero()
			}
		case "DECLINED":
			x.Says, x.No = v.Lang.T("not booked"), true
		default:
			x.Says, x.Waits = s.asked(v, ical.Address(a)), true
		}
		p.Booked = append(p.Booked, x)
		p.Waits = p.Waits || x.Waits
		if x.No {
			q := url.Values{"in": {m.calendar}, "name": {m.name}, "back": {p.Back}}
			if !date.IsZero() {
				q.Set("date", ical.UTC(date))
			}
			p.Again = Path + "/event?" + q.Encode()
		}
	}
}
