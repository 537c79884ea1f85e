package calendar

import (
	"cmp"
	"net/http"
	"net/mail"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/namesearch"
	"posthouse/appliance/users/references/binding"
	"posthouse/appliance/webapp/contacts/groups"
	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
)

const maxGuests = 500

// optionalRole is the ROLE of an optional guest (RFC 5545 section 3.2.16).
const optionalRole = "OPT-PARTICIPANT"

// invited is a guest or room with its response, or one that may be invited.
type invited struct {
	Somebody
	Says      string
	Good      bool
	On        bool // its checkbox is selected
	Told      bool // the user has been warned of Busy
	Declined  bool
	Busy      string // why a guest is busy or a room will decline, or ""
	Taken     string // the dates that a room will decline while it accepts the rest of the series, or ""
	IsFree    bool   // a room is known to be free on all dates
	IsUnknown bool   // a room has no known conflict, but its bookings are outdated or do not reach that far
	isRule    bool   // Busy names a booking rule of the room, not another booking
}

// The responses of guests and of rooms. A room also declines when it is free but its rules forbid the booking.
var (
	answers = map[string]string{"ACCEPTED": i18n.Text("yes"), "TENTATIVE": i18n.Text("maybe"), "DECLINED": i18n.Text("no"),
		"DELEGATED": i18n.Text("delegated")}
	roomAnswers = map[string]string{"ACCEPTED": i18n.Text("booked"), "DECLINED": i18n.Text("not booked")}
)

// People returns the guests that the form suggests.
func (p *eventPage) People() []Somebody {
	return append(some(p.Everybody, false), p.groupSuggestions()...)
}

// somebody returns the user with an address, or else an external guest with the given name.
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

// readGuests adds the guests and their responses to the page.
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
		if text == "" && !x.Room && s.isInvitationQueued(p, a, x.Somebody) {
			text = i18n.Text("not delivered yet")
		}
		if x.Says = v.Lang.T(cmp.Or(text, i18n.Text("no response yet"))); x.Room && text == "" && p.May {
			x.Says = s.asked(v, who)
		}
		if x.Room && x.Good && p.Series {
			x.Says, _ = s.bookedExcept(v, p.object.Component, who)
		}
		if said := schedule.CommentBy(a); said != "" {
			x.Says += " “" + said + "”"
		}
		p.Invited, p.Guests = append(p.Invited, x), append(p.Guests, x.Somebody)
		if !x.Room && strings.EqualFold(a.Param("ROLE"), optionalRole) {
			p.Optional = append(p.Optional, x.Address)
		}
	}
}

// isInvitationQueued reports whether a guest's invitation is still pending (RFC 6638 section 3.2.9). That status lags by some
// seconds, so for a colleague it counts only while the colleague's office is unreachable.
func (s *Pages) isInvitationQueued(p *eventPage, attendee *ical.Property, guest Somebody) bool {
	if attendee.Param("SCHEDULE-STATUS") != "1.0" {
		return false
	}
	return !slices.Contains(p.Everybody, guest) || s.d.Times(guest.Address, freebusy.Interval{}).Away
}

// guests returns the guests in the form: those that remain and the new ones.
func (s *Pages) guests(v *visit, p *eventPage) (all []Somebody) {
	for i := range p.Invited {
		x := &p.Invited[i]
		if x.On = slices.Contains(v.Form["keep"], x.Address); x.On {
			all = append(all, x.Somebody)
		}
	}
	return append(all, s.chosen(v, p)...)
}

// IsOptional reports whether the guest with an address is optional.
func (d *details) IsOptional(address string) bool {
	return slices.ContainsFunc(d.Optional, func(a string) bool { return strings.EqualFold(a, address) })
}

// OptionalChoice returns the checkbox that makes a guest optional.
func (p *eventPage) OptionalChoice(x invited) invited {
	return invited{Somebody: x.Somebody, On: p.IsOptional(x.Address)}
}

// submittedOptional returns the addresses of the guests that the form marks as optional.
func (p *eventPage) submittedOptional(v *visit, guests []Somebody) (optional []string) {
	marked := v.Form["optional"]
	if !v.Form.Has("optional-list") { // a form without the list changes no role
		marked = p.stored.Optional
	}
	for _, x := range guests {
		if !x.Room && slices.Contains(marked, x.Address) {
			optional = append(optional, x.Address)
		}
	}
	return optional
}

// RoomPlace returns the name of the room that becomes the location if none is entered, or "".
func (p *eventPage) RoomPlace() string {
	for _, x := range p.participants() {
		if x.Room && !x.Declined {
			return x.Name
		}
	}
	return ""
}

// TypedPlace returns the location, unless the server has written it for a room. That one follows the room.
func (p *eventPage) TypedPlace() string {
	if p.Place == p.stored.Place && p.isPlaceARoom() {
		return ""
	}
	return p.Place
}

func (p *eventPage) isPlaceARoom() bool {
	return p.event != nil && p.event.Get("LOCATION").Param("X-POSTHOUSE-ROOM") != ""
}

// chosen returns the guests that the form adds.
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
				p.Typed, p.Lost = append(p.Typed, one), cmp.Or(p.Lost, wrong)
				continue
			}
			if s.d.Same(x.Address, p.Calendar.Owner.Address) ||
				slices.ContainsFunc(all, func(y Somebody) bool { return strings.EqualFold(x.Address, y.Address) }) ||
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
	slices.SortStableFunc(p.Rooms, func(a, b invited) int { return strings.Compare(a.Office, b.Office) })
	return all
}

// named resolves a typed name or address, or returns an error message.
func (s *Pages) named(p *eventPage, text string) (x Somebody, wrong string) {
	matches := groups.Match(p.Everybody, nameAndAddress, text)
	for _, g := range p.groupsMatching(text) {
		matches = append(matches, Somebody{Name: p.groupOption(g)})
	}
	if len(matches) == 1 && matches[0].Address != "" {
		return matches[0], ""
	}
	a, err := mail.ParseAddress(text)
	switch {
	case err == nil && !strings.ContainsAny(a.Address, "\r\n\""):
		return s.somebody(p, strings.ToLower(a.Address), a.Name), ""
	case len(matches) > 1:
		return x, groups.Ambiguous(p.lang, matches, nameAndAddress, text)
	}
	return x, p.lang.T("No one matches “%s”. Enter an email address.", text)
}

func nameAndAddress(x Somebody) (name, address string) { return x.Name, x.Address }

// look determines which guests and rooms are busy during the event.
func (s *Pages) look(v *visit, p *eventPage) {
	for _, x := range []struct {
		list []invited
		know bool // they have answered to that time
	}{{p.New, false}, {p.Rooms, false}, {p.Invited, p.unmoved()}} {
		for i := range x.list {
			g := &x.list[i]
			switch {
			case g.Room && (!x.know || g.Declined || !p.stored.sameRecurrence(&p.details)):
				f := s.forecast(v, p, *g)
				g.Busy, g.Taken, g.isRule = f.refusal, f.taken, f.isRule
				if f.acceptsAll() && p.End.After(p.Start) {
					times := s.d.Times(g.Address, p.Interval)
					g.IsUnknown = times.Away || times.Until.Before(p.End)
					g.IsFree = !g.IsUnknown
				}
			case !x.know:
				g.Busy = s.busy(v, p, *g)
			}
			// A note beside its name is not warning enough for a room that will decline, so saving asks again.
			g.Told = g.On && g.Busy != "" && (!g.Room || x.know || p.Error != "" || slices.Contains(v.Form["told"], g.Address))
		}
	}
	s.instead(v, p)
}

// busy describes a guest's other events during this one. It returns "" if none are known.
func (s *Pages) busy(v *visit, p *eventPage, x invited) string {
	var times []string
	for _, b := range s.conflicts(v, p, x) {
		if b.End.Sub(b.Start) >= 23*time.Hour {
			return v.Lang.T("busy all day")
		}
		times = append(times, v.Lang.Time(b.Start.In(v.zone()))+" – "+v.Lang.Time(b.End.In(v.zone())))
	}
	if len(times) == 0 {
		return ""
	}
	return v.Lang.T("busy: %s", strings.Join(times, ", "))
}

// unmoved reports whether the form leaves the time of the event unchanged.
func (p *eventPage) unmoved() bool { return p.Start.Equal(p.was.Start) && p.End.Equal(p.was.End) }

// conflictWarning warns of the busy required guests and the rooms that will decline, except those whose addresses
// are in told. It returns "" if there are none.
func (p *eventPage) conflictWarning(told []string) string {
	var busy, warnings []string
	for _, x := range slices.Concat(p.Invited, p.New, p.Rooms) {
		switch {
		case !x.On || x.Busy == "" || x.Declined && p.unmoved() || p.IsOptional(x.Address) || slices.Contains(told, x.Address):
		case x.isRule:
			warnings = append(warnings, p.lang.T("%s cannot be booked (%s).", x.Name, x.Busy))
		default:
			busy = append(busy, x.Name)
		}
	}
	switch {
	case len(busy) > 0:
		warnings = append(warnings, p.lang.T("Busy at this time: %s. Save again to send the invitation anyway.", strings.Join(busy, ", ")))
	case len(warnings) > 0:
		warnings = append(warnings, p.lang.T("Save again to send the invitation anyway."))
	}
	return strings.Join(warnings, " ")
}

// guestFields renders the guest section and the availability grid of the form after a change.
func (s *Pages) guestFields(v *visit) error {
	p, err := s.open(v)
	if err != nil {
		return err
	}
	if !p.May {
		return &refusal{http.StatusForbidden, i18n.Text("Only the organizer can reschedule this event.")}
	}
	if _, wrong := s.typed(v, p); wrong != "" && wrong != p.Lost {
		p.Interval = freebusy.Interval{} // without a valid time, there are no conflicts
	}
	s.look(v, p)
	s.showAvailability(v, p)
	return s.pages.Render(v.ResponseWriter, v.Request, http.StatusOK, "guest-fields", p)
}
