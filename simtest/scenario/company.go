package scenario

import "slices"

// Limits of a company.
const (
	maxUsers = 10_000
	maxRooms = 100 // per office
)

// Group is a group address and its mail.
type Group struct {
	// Name is the local part of the address, such as "sales".
	Name string `toml:"name"`
	// Members is the number of members, who are spread over Offices in proportion to their users. Default: all users.
	Members int `toml:"members"`
	// Offices lists the offices that have members. Default: all that belong to the company from the start.
	Offices Names `toml:"offices"`
	// PerHour is how many messages the group receives per hour, in addition to Mail.PerHour. Default 0.
	PerHour float64 `toml:"per_hour"`
}

// Calendar is the background calendar load of all offices together.
type Calendar struct {
	// FreeBusyPerHour is how often per hour a user asks when a user of another office is free. Default 0.
	FreeBusyPerHour float64 `toml:"free_busy_per_hour"`
	// BookingsPerHour is how often per hour a user requests a room. Many requests are for a time that another user wants. Default 0.
	BookingsPerHour float64 `toml:"bookings_per_hour"`
}

// joinsLater reports whether an office is not a member at the start.
func (s *Scenario) joinsLater(office string) bool {
	return slices.ContainsFunc(s.Event, func(e Event) bool { return slices.Contains(e.Join, office) })
}

// groupOffices returns the offices that may have members of a group, and the number of their users.
func (s *Scenario) groupOffices(g Group) (names Names, users int) {
	for _, o := range s.Office {
		if slices.Contains(g.Offices, o.Name) || len(g.Offices) == 0 && !s.joinsLater(o.Name) {
			names, users = append(names, o.Name), users+max(1, o.Users)
		}
	}
	return names, users
}

func (s *Scenario) setCompanyDefaults() {
	for i := range s.Office {
		s.Office[i].Users = max(1, s.Office[i].Users)
	}
	for i, g := range s.Group {
		var users int
		if s.Group[i].Offices, users = s.groupOffices(g); g.Members == 0 {
			s.Group[i].Members = users
		}
	}
}

// company checks the users, roles, rooms, groups and copies.
func (c *checker) company() {
	s := c.s
	users, rooms := 0, 0
	for i, o := range s.Office {
		if users += o.Users; o.Users < 0 || o.Users > maxUsers || users > maxUsers && users-o.Users <= maxUsers {
			c.bad("office.users", i, "expected 1 to 10,000 users in all offices together")
		}
		if rooms += o.Rooms; o.Rooms < 0 || o.Rooms > maxRooms {
			c.bad("office.rooms", i, "expected 0 to %d rooms", maxRooms)
		}
		if s.joinsLater(o.Name) && (o.Users > 1 || o.Rooms > 0) {
			c.bad("office", i, "%s joins later, so it has one user and no rooms; remove \"users\" and \"rooms\"", o.Name)
		}
		if o.BranchOnly && o.Gateway {
			c.bad("office.gateway", i, "cannot be combined with branch_only, because only master candidates send mail to the Internet")
		}
		if o.BranchOnly && i == 0 {
			c.bad("office.branch_only", i, "the first office creates the mesh and cannot be branch-only; list another office first")
		}
	}
	if s.Backups != "" {
		c.names("backups", 0, Names{s.Backups})
		if s.joinsLater(s.Backups) {
			c.bad("backups", 0, "%s joins later; name an office that is a member from the start", s.Backups)
		}
	}
	for i, g := range s.Group {
		c.group(i, g)
	}
	c.rate("calendar.free_busy_per_hour", 0, s.Calendar.FreeBusyPerHour)
	c.rate("calendar.bookings_per_hour", 0, s.Calendar.BookingsPerHour)
	if s.Calendar.BookingsPerHour > 0 && rooms == 0 {
		c.bad("calendar.bookings_per_hour", 0, "requires an office with \"rooms\"")
	}
	for i, e := range s.Event {
		for _, o := range s.Office {
			if o.BranchOnly && (slices.Contains(e.Lead, o.Name) || slices.Contains(e.Promote, o.Name)) {
				c.bad("event."+e.verb(), i, "%s is branch-only and cannot become the master", o.Name)
			}
		}
	}
}

func (c *checker) rate(key string, index int, perHour float64) {
	if !(perHour >= 0 && perHour <= 1e5) {
		c.bad(key, index, "expected 0 to 100,000 per hour")
	}
}

func (c *checker) group(i int, g Group) {
	s := c.s
	switch {
	case !validName(g.Name):
		c.bad("group.name", i, "%q: expected lowercase letters, digits and hyphens, such as \"sales\", other than \"all\"", g.Name)
	case slices.ContainsFunc(s.Group[:i], func(x Group) bool { return x.Name == g.Name }),
		slices.ContainsFunc(s.Office, func(o Office) bool { return o.Name == g.Name }):
		c.bad("group.name", i, "%q is already the name of a group or an office", g.Name)
	}
	c.names("group.offices", i, g.Offices)
	if j := slices.IndexFunc(g.Offices, s.joinsLater); j >= 0 {
		c.bad("group.offices", i, "%s joins later, so its user cannot be a member", g.Offices[j])
	}
	if _, users := s.groupOffices(g); g.Members < 0 || g.Members > users {
		c.bad("group.members", i, "expected 1 to %d members, the number of users at the group's offices", users)
	}
	c.rate("group.per_hour", i, g.PerHour)
}
