package calendar

import (
	"cmp"
	"net/http"
	"net/mail"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/namesearch"
	"posthouse/appliance/users/references/binding"
	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
)

const maxGuests = 500

// invited is a guest with what has become of the invitation, or somebody who may get one.
type invited struct {
	Somebody
	Says     string
	Good     bool
	On       bool // has the tick
	Told     bool // the person knows that the guest is busy
	Declined bool
	Busy     string // what is known of other plans at that time
}

// What guests have answered, and rooms.
var (
	answers = map[string]string{"ACCEPTED": i18n.Text("yes"), "TENTATIVE": i18n.Text("maybe"), "DECLINED": i18n.Text("no"),
		"DELEGATED": i18n.Text("delegated")}
	roomAnswers = map[string]string{"ACCEPTED": i18n.Text("booked"), "DECLINED": i18n.Text("unavailable")}
)

// People are those whom the form offers.
func (p *eventPage) People() []Somebody {
	return append(some(p.Everybody, false), p.groupSuggestions()...)
}

// somebody is who has an address, by the name in the company or that in the event.
func (s *Pages) somebody(p *eventPage, address, name string) Somebody {
	for _, x := range p.Everybody {
		if strings.EqualFold(x.Address, address) {
			return x
		}
	}
	return Somebody{Name: cmp.Or(name, address), Address: address}
}

// participant is like somebody for an ORGANIZER or ATTENDEE, who may have been deleted.
func (s *Pages) participant(v *visit, p *eventPage, property *ical.Property) Somebody {
	address, name := ical.Address(property), property.Param("CN")
	if binding.IsPlaceholder(address) {
		name = v.Lang.T("%s (deleted user)", cmp.Or(name, binding.Display(address)))
	}
	return s.somebody(p, address, name)
}

// readGuests fills the page with who is invited, and what they have answered.
func (s *Pages) readGuests(v *visit, p *eventPage, organiser string) {
	owner := p.Calendar.Owner.Address
	for _, a := range p.event.All("ATTENDEE") {
		who, says := ical.Address(a), strings.ToUpper(a.Param("PARTSTAT"))
		if s.d.Same(who, owner) && !s.d.Same(organiser, owner) && p.Calendar.Write {
			p.Answer = cmp.Or(says, "NEEDS-ACTION")
		}
		if who == "" || who == organiser || p.May && s.d.Same(who, owner) {
			continue
		}
		x := invited{Somebody: s.participant(v, p, a), Good: says == "ACCEPTED", Declined: says == "DECLINED", On: true}
		x.Room = x.Room || !ical.Person(a)
		text := answers[says]
		if x.Room && roomAnswers[says] != "" {
			text = roomAnswers[says]
		}
		if status := a.Param("SCHEDULE-STATUS"); text == "" && (strings.HasPrefix(status, "3.") || strings.HasPrefix(status, "5.")) {
			text = i18n.Text("invitation not delivered")
		}
		if x.Says = v.Lang.T(cmp.Or(text, i18n.Text("no response yet"))); x.Room && text == "" && p.May {
			x.Says = s.asked(v, who)
		}
		if said := schedule.CommentBy(a); said != "" {
			x.Says += " “" + said + "”"
		}
		p.Invited, p.Guests = append(p.Invited, x), append(p.Guests, x.Somebody)
	}
}

// guests reads from the form who is invited: those who stay, and those who are new.
func (s *Pages) guests(v *visit, p *eventPage) (all []Somebody) {
	for i := range p.Invited {
		x := &p.Invited[i]
		if x.On = slices.Contains(v.Form["keep"], x.Address); x.On {
			all = append(all, x.Somebody)
		}
	}
	return append(all, s.chosen(v, p)...)
}

// chosen reads who shall be invited besides those who are.
func (s *Pages) chosen(v *visit, p *eventPage) (all []Somebody) {
	p.New, p.Typed, p.Lost = nil, nil, ""
	for _, text := range s.expandGroups(v, p, v.Form["guest"]) {
		names := namesearch.Split(text)
		if _, wrong := s.named(p, text); wrong == "" { // a name may have a comma
			names = []string{text}
		}
		for _, one := range names {
			x, wrong := s.named(p, one)
			if wrong != "" {
				p.Typed, p.Lost = append(p.Typed, one), cmp.Or(p.Lost, v.Lang.T(wrong, one))
				continue
			}
			if s.d.Same(x.Address, p.Calendar.Owner.Address) || slices.Contains(all, x) ||
				slices.ContainsFunc(p.Invited, func(y invited) bool { return y.On && s.d.Same(x.Address, y.Address) }) {
				continue
			}
			if all = append(all, x); !x.Room {
				p.New = append(p.New, invited{Somebody: x, On: true})
			}
		}
	}
	p.Rooms = nil
	for _, x := range some(p.Everybody, true) {
		if !slices.ContainsFunc(p.Guests, func(y Somebody) bool { return s.d.Same(x.Address, y.Address) }) {
			p.Rooms = append(p.Rooms, invited{Somebody: x, On: slices.Contains(all, x)})
		}
	}
	return all
}

// named finds whom somebody means, or says why it does not.
func (s *Pages) named(p *eventPage, text string) (x Somebody, wrong i18n.Text) {
	x, n := namesearch.Find(p.Everybody, func(x Somebody) (string, string) { return x.Name, x.Address }, text)
	if n == 1 {
		return x, ""
	}
	a, err := mail.ParseAddress(text)
	switch {
	case err == nil && !strings.ContainsAny(a.Address, "\r\n\""):
		return s.somebody(p, strings.ToLower(a.Address), a.Name), ""
	case n > 1:
		return x, i18n.Text("More than one colleague matches “%s”. Select one from the list.")
	}
	return x, i18n.Text("No one matches “%s”. Enter an email address.")
}

// look finds out who of the guests and rooms has other plans at the time of the event.
func (s *Pages) look(v *visit, p *eventPage) {
	for _, x := range []struct {
		list []invited
		know bool // they have answered to that time
	}{{p.New, false}, {p.Rooms, false}, {p.Invited, p.unmoved()}} {
		for i := range x.list {
			g := &x.list[i]
			switch {
			case g.Room && (!x.know || g.Declined):
				g.Busy = s.refuses(v, p, *g)
			case !x.know:
				g.Busy = s.busy(v, p, *g)
			}
			// A room that is taken is more than a note beside a name: who saves hears of it once more.
			g.Told = g.On && g.Busy != "" && (!g.Room || x.know || p.Error != "" || slices.Contains(v.Form["told"], g.Address))
		}
	}
	s.instead(v, p)
}

// busy says when somebody is busy during the event, but for the event itself; "" is for never, and
// for who is not known.
func (s *Pages) busy(v *visit, p *eventPage, x invited) string {
	var times []string
	for _, b := range s.plans(p, x, p.Interval) {
		if b.End.Sub(b.Start) >= 23*time.Hour {
			return v.Lang.T("busy all day")
		}
		times = append(times, b.Start.In(v.zone()).Format("15:04")+" – "+b.End.In(v.zone()).Format("15:04"))
	}
	if len(times) == 0 {
		return ""
	}
	return v.Lang.T("busy: %s", strings.Join(times, ", "))
}

// unmoved reports whether the event takes place when it did until now.
func (p *eventPage) unmoved() bool { return p.Start.Equal(p.was.Start) && p.End.Equal(p.was.End) }

// unsaid are the names of the guests who have other plans, of which the form has not told yet.
func (p *eventPage) unsaid(told []string) (names []string) {
	for _, x := range slices.Concat(p.Invited, p.New, p.Rooms) {
		if x.On && x.Busy != "" && !(x.Declined && p.unmoved()) && !slices.Contains(told, x.Address) {
			names = append(names, x.Name)
		}
	}
	return names
}

// plan is the address of the page that finds a time for these guests, and leads back here with it.
func (p *eventPage) plan() string {
	long := p.End.Sub(p.Start)
	if long <= 0 || long > 10*time.Hour {
		long = time.Hour
	}
	q := url.Values{"minutes": {strconv.Itoa(int(max(long, 15*time.Minute).Minutes()))}, "from": {p.Day}, "title": {p.Title}}
	for _, x := range slices.Concat(p.Invited, p.New) {
		if x.On && !x.Room {
			q.Add("who", x.Address)
		}
	}
	rest := map[string]string{"place": p.Place, "note": p.Note}
	if p.Name != "" {
		rest = map[string]string{"in": p.Calendar.ID, "name": p.Name, "date": p.Date}
	}
	for k, x := range rest {
		if x != "" {
			q.Set(k, x)
		}
	}
	return "/plan?" + q.Encode()
}

// guestFields answers with the part of the form that is about guests, as it is after a change.
func (s *Pages) guestFields(v *visit) error {
	p, err := s.open(v)
	if err != nil {
		return err
	}
	if !p.May {
		return &refusal{http.StatusForbidden, i18n.Text("Only the organizer can reschedule this event.")}
	}
	if _, wrong := s.typed(v, p); wrong != "" && wrong != p.Lost {
		p.Interval = freebusy.Interval{} // nobody is busy at no time
	}
	s.look(v, p)
	return s.pages.Render(v.ResponseWriter, v.Request, http.StatusOK, "guests", p)
}
