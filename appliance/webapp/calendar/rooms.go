package calendar

import (
	"cmp"
	"net/url"
	"slices"
	"strings"
	"time"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
)

// maxOthers is how many rooms are offered in place of one.
const maxOthers = 3

// Booking is what somebody should know of a room before inviting it.
type Booking struct {
	Group string    // whose members alone may book it; "" for who may
	Until time.Time // how far ahead it can be booked; zero: as far as one likes
}

// noRoom is a chosen room that declines the event, with what would do.
type noRoom struct {
	invited
	Others []Somebody // are free then
	At     string     // a later time of that day at which the room and all guests are free, or ""
}

// refuses says why a room will decline the event, or is "".
func (s *Pages) refuses(v *visit, p *eventPage, x invited) string {
	b := s.d.Booking(x.Address, p.Calendar.Owner.Address)
	if b.Group != "" {
		return v.Lang.T("restricted to %s", b.Group)
	}
	if dates := p.dates(); !b.Until.IsZero() && dates[len(dates)-1].End.After(b.Until) {
		return v.Lang.T("can be booked until %s", v.Lang.Date(b.Until.In(v.zone()), "2 January 2006"))
	}
	var times []string
	for _, b := range s.plans(p, x, p.Interval) {
		if b.End.Sub(b.Start) >= 23*time.Hour {
			return v.Lang.T("unavailable all day")
		}
		one := b.Start.In(v.zone()).Format("15:04") + " – " + b.End.In(v.zone()).Format("15:04")
		if b.Title != "" {
			one += " (" + b.Title + ")"
		}
		times = append(times, one)
	}
	if len(times) > 0 {
		return v.Lang.T("unavailable %s", strings.Join(times, ", "))
	}
	return s.clashes(v, p, x.Address)
}

// plans returns when somebody is busy, but for the event itself.
func (s *Pages) plans(p *eventPage, x invited, within freebusy.Interval) []freebusy.Busy {
	if !within.End.After(within.Start) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(s.d.Times(x.Address, within).Busy), func(b freebusy.Busy) bool {
		return !b.Overlaps(within) || !x.Declined && b.Start.Equal(p.was.Start) && b.End.Equal(p.was.End)
	})
}

// instead finds what would do for each chosen room that declines.
func (s *Pages) instead(v *visit, p *eventPage) {
	p.NoRoom = nil
	for _, x := range slices.Concat(p.Invited, p.Rooms) {
		if !x.Room || !x.On || x.Busy == "" {
			continue
		}
		n := noRoom{invited: x, At: s.later(p, x)}
		for _, o := range s.d.Alike(x.Address) {
			other := invited{Somebody: o}
			if len(n.Others) < maxOthers && s.refuses(v, p, other) == "" &&
				!slices.ContainsFunc(p.Invited, func(y invited) bool { return y.Address == o.Address }) {
				n.Others = append(n.Others, o)
			}
		}
		p.NoRoom = append(p.NoRoom, n)
	}
}

// later returns a time after the event's, on the same day, at which a room and all guests are free.
func (s *Pages) later(p *eventPage, room invited) string {
	day := freebusy.Interval{Start: p.Start, End: midnight(p.Start, 1)}
	if p.AllDay || p.End.After(day.End) || len(p.dates()) > 1 || s.d.Booking(room.Address, p.Calendar.Owner.Address).Group != "" {
		return ""
	}
	busy := [][]freebusy.Busy{s.plans(p, room, day), s.plans(p, invited{Somebody: p.Calendar.Owner}, day)}
	for _, x := range slices.Concat(p.Invited, p.New) {
		if x.On && !x.Room {
			busy = append(busy, s.plans(p, x, day))
		}
	}
	for _, t := range freebusy.Suggest(busy, day, p.End.Sub(p.Start), freebusy.Office(p.Start.Location()), 1) {
		return t.Start.In(p.Start.Location()).Format("15:04")
	}
	return ""
}

// suit changes the fields of the form as a button of instead says: another room, or another time.
func suit(v *visit, what, value string) {
	f := v.Form
	switch what {
	case "room":
		was, is, _ := strings.Cut(value, " ")
		for _, field := range []string{"keep", "guest"} {
			f[field] = slices.DeleteFunc(f[field], func(a string) bool { return a == was })
		}
		f.Add("guest", is)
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

// meeting is an event that was written, at a date of its series or at none.
type meeting struct {
	calendar, name string
	date           time.Time
}

// roomAnswer is what a room has answered to a meeting.
type roomAnswer struct {
	Name, Says string
	No, Waits  bool
}

// asked says what is to come of an invitation that a room has not answered yet.
func (s *Pages) asked(v *visit, room string) string {
	if s.d.Times(room, freebusy.Interval{}).Away {
		return v.Lang.T("requested; the room will respond when its office is back online")
	}
	return v.Lang.T("requested; awaiting confirmation")
}

// booked fills the page with what the rooms have answered to the meeting that was written last.
func (s *Pages) booked(v *visit, p *shown) {
	if p.Done == nil || p.Done.meeting.name == "" {
		return
	}
	m := p.Done.meeting
	o, err := s.program(v).get(v.Context(), m.calendar, m.name)
	if err != nil || len(o.Events()) == 0 {
		return // it is gone, or far away
	}
	e := on(o.Component, v.zone(), m.date)
	if e == nil {
		e = o.Events()[0]
	}
	for _, a := range e.All("ATTENDEE") {
		if ical.Person(a) {
			continue
		}
		x := roomAnswer{Name: cmp.Or(a.Param("CN"), ical.Address(a))}
		switch strings.ToUpper(a.Param("PARTSTAT")) {
		case "ACCEPTED":
			x.Says = v.Lang.T("booked")
		case "DECLINED":
			x.Says, x.No = v.Lang.T("unavailable"), true
		default:
			x.Says, x.Waits = s.asked(v, ical.Address(a)), true
		}
		p.Booked = append(p.Booked, x)
		p.Waits = p.Waits || x.Waits
		if x.No {
			q := url.Values{"in": {m.calendar}, "name": {m.name}, "back": {p.Back}}
			if !m.date.IsZero() {
				q.Set("date", ical.UTC(m.date))
			}
			p.Again = Path + "/event?" + q.Encode()
		}
	}
}
