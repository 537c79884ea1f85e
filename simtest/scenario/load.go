package scenario

import (
	"iter"
	"math/rand/v2"
	"time"

	"posthouse/simtest"
)

// company returns the users, rooms, groups and copies of the scenario's plan.
func (s *Scenario) company() simtest.Company {
	c := simtest.Company{Sites: map[string]simtest.Site{}, Archive: s.Archive, Backups: s.Backups}
	for _, o := range s.Office {
		c.Sites[o.Name] = simtest.Site{Users: o.Users, Rooms: o.Rooms, IsBranchOnly: o.BranchOnly, IsRelay: o.Relay}
	}
	for _, g := range s.Group {
		offices, users := s.groupOffices(g)
		group, left := simtest.Group{Name: g.Name, Members: map[string]int{}}, g.Members
		for _, name := range offices {
			if n := (left*c.Users(name) + users - 1) / users; n > 0 { // the office's share of the remaining members, rounded up
				group.Members[name] = n
			}
			left, users = left-group.Members[name], users-c.Users(name)
		}
		c.Groups = append(c.Groups, group)
	}
	return c
}

// pick returns the office of a random user of the offices.
func (p *planner) pick(dice *rand.Rand, offices []string) string {
	users := 0
	for _, name := range offices {
		users += p.Users(name)
	}
	n := dice.IntN(users)
	for _, name := range offices {
		if n -= p.Users(name); n < 0 {
			return name
		}
	}
	panic("unreachable")
}

// pickOther is like pick but avoids one of at least two offices.
func (p *planner) pickOther(dice *rand.Rand, offices []string, avoided string) string {
	for {
		if name := p.pick(dice, offices); name != avoided {
			return name
		}
	}
}

// times yields random times within the plan, at a mean rate.
func (p *planner) times(dice *rand.Rand, perHour float64) iter.Seq[time.Duration] {
	return func(yield func(time.Duration) bool) {
		for hours := 0.0; perHour > 0; {
			hours += dice.ExpFloat64() / perHour
			if hours >= p.Length.Hours() || !yield(time.Duration(hours*float64(time.Hour)).Round(time.Millisecond)) {
				return
			}
		}
	}
}

// groupMail adds the messages that users send to the groups.
func (p *planner) groupMail() {
	dice := p.gen(13)
	for _, g := range p.s.Group {
		for at := range p.times(dice, g.PerHour) {
			p.add(at, simtest.Event{Do: simtest.EvMail, A: []string{p.pick(dice, p.members(at))}, B: []string{g.Name}, Way: "submission", N: 1})
		}
	}
}

// calendars adds the free/busy requests and the bookings.
func (p *planner) calendars() {
	dice := p.gen(14)
	for at := range p.times(dice, p.s.Calendar.FreeBusyPerHour) {
		if members := p.members(at); len(members) > 1 {
			asking := p.pick(dice, members)
			p.add(at, simtest.Event{Do: simtest.EvFreeBusy, A: []string{asking}, B: []string{p.pickOther(dice, members, asking)}})
		}
	}
	var rooms []string
	for _, o := range p.s.Office {
		for n := range o.Rooms {
			rooms = append(rooms, simtest.Room(o.Name, n+1))
		}
	}
	requests := map[string]int{} // by room
	for at := range p.times(dice, p.s.Calendar.BookingsPerHour) {
		room := rooms[dice.IntN(len(rooms))]
		p.add(at, simtest.Event{Do: simtest.EvBook, A: []string{p.pick(dice, p.members(at))}, B: []string{room},
			N: simtest.ContestedSlot(dice, requests[room])})
		requests[room]++
	}
}
