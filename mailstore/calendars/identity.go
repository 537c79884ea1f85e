package calendars

import (
	"slices"
	"strings"

	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
)

// Users maps between the addresses of the company's users and their IDs, which never change.
type Users interface {
	// ID returns the ID of the user or room that an address stands for, or "" if there is none.
	ID(address string) string
	// Address returns the primary address of a user in lower case, a placeholder if the user was
	// deleted, or "" if the ID is unknown. was is an address that the user had.
	Address(id, was string) string
	// IsDeleted reports whether an address is the placeholder for a deleted user.
	IsDeleted(address string) bool
}

// noUsers is the default for Deps.Users: addresses never change.
type noUsers struct{}

func (noUsers) ID(string) string              { return "" }
func (noUsers) Address(string, string) string { return "" }
func (noUsers) IsDeleted(string) bool         { return false }

// Properties of the VCALENDAR in scheduling messages to colleagues.
const (
	// userProperty has the ID and the address of a participant, separated by a space. Offices learn of
	// an address change at different times, so the recipient may know the participant by another address.
	userProperty = "X-POSTHOUSE-USER"
	// formerOrganizerProperty has the ID of a user who has handed the meeting over.
	formerOrganizerProperty = "X-POSTHOUSE-FORMER-ORGANIZER"
	// calendarProperty has the ID of the user whose calendar holds a meeting with a room. That user need not be the organizer.
	calendarProperty = "X-POSTHOUSE-CALENDAR"
)

// identify returns a scheduling message with the IDs of its participants and former organizers.
func (x *change) identify(m *ical.Component) *ical.Component {
	out := &ical.Component{Name: m.Name, Props: slices.Clone(m.Props), Sub: m.Sub}
	seen, hasRoom := map[string]bool{"": true}, false
	for _, e := range m.Events() {
		for _, p := range append(e.All("ORGANIZER"), e.All("ATTENDEE")...) {
			for _, address := range []string{ical.Address(p), schedule.SentBy(p)} {
				if seen[address] {
					continue
				}
				seen[address], hasRoom = true, hasRoom || x.d.IsResource(address)
				if id := x.d.Users.ID(address); id != "" {
					out.Add(&ical.Property{Name: userProperty, Value: id + " " + address})
				}
			}
		}
	}
	if hasRoom && method(m) != "REPLY" {
		if owner, ok := x.d.Person(x.p.Mailbox); ok { // x.p may be a secretary
			out.Add(&ical.Property{Name: calendarProperty, Value: x.d.Users.ID(owner.Address)})
		}
	}
	for _, id := range x.formerOrganizers {
		out.Add(&ical.Property{Name: formerOrganizerProperty, Value: id})
	}
	return out
}

// localize gives the participants of a received message the addresses that they have at this office.
// It grants nothing, because the sender's right to speak for an address is checked afterward.
func (s *Store) localize(m *ical.Component) {
	r := Replacements{}
	for _, p := range m.All(userProperty) {
		id, address, _ := strings.Cut(p.Value, " ")
		if s.d.Users.ID(address) == id && !s.d.Users.IsDeleted(address) {
			continue
		}
		if to := s.d.Users.Address(id, address); to != "" && to != address {
			r[address] = to
		}
	}
	m.Del(userProperty)
	s.replaceAddresses(m, r)
}
