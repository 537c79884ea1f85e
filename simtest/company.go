package simtest

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// Company describes what the offices host beyond one user each.
//
// Each office's first user is named after the office, and stands for it: personal mail, calendars and the checks during a
// run use that account. The other users are colleagues, such as plzen.2. They receive the groups' mail.
type Company struct {
	Sites   map[string]Site // by office; absent means a master candidate with one user
	Groups  []Group
	Archive bool
	Backups string // the office that stores the backups; empty means none
}

// Site is one office's part of a Company.
type Site struct {
	Users, Rooms int
	IsBranchOnly bool
	IsRelay      bool // a relay server, which has no users
}

// Group is a group address. Its members are the first users of some offices.
type Group struct {
	Name    string
	Members map[string]int // how many at each office
}

// Users returns the number of an office's users.
func (c Company) Users(office string) int { return max(1, c.Sites[office].Users) }

// userAddress returns the address of an office's user, counted from 1.
func userAddress(office string, number int) string {
	if number == 1 {
		return office + "@" + Domain
	}
	return fmt.Sprintf("%s.%d@%s", office, number, Domain)
}

// firstUser returns the address of the first user at a colleague's office, and any other address unchanged.
func firstUser(address string) string {
	if local, ok := strings.CutSuffix(address, "@"+Domain); ok {
		office, _, _ := strings.Cut(local, ".")
		return userAddress(office, 1)
	}
	return address
}

// Room returns the local part of the address of an office's room, counted from 1.
func Room(office string, number int) string { return fmt.Sprintf("%s.room%d", office, number) }

// recipients returns the members of a group, and any other address by itself.
func (w *World) recipients(address string) []string {
	if members, ok := w.groups[address]; ok {
		return members
	}
	return []string{address}
}

// candidates returns those of the offices that may become the master.
func candidates(offices []*Office) []*Office {
	return slices.DeleteFunc(slices.Clone(offices), func(o *Office) bool { return o.isBranchOnly })
}

// withUsers returns those of the offices that are not relay servers.
func withUsers(offices []*Office) []*Office {
	return slices.DeleteFunc(slices.Clone(offices), func(o *Office) bool { return o.isRelay })
}

// voters returns how many of the members have a vote.
func (w *World) voters() int {
	n := len(candidates(w.members()))
	if n < 3 {
		return 1
	}
	return min(n-(n+1)%2, 5)
}

// admin returns the API of the first master candidate, which must be running.
func (w *World) admin() *api.Client { return candidates(w.members())[0].API() }

// tokenRequest returns the request for a token that gives the office its role.
func (o *Office) tokenRequest() apitypes.TokenRequest {
	if o.isRelay {
		return apitypes.TokenRequest{Relay: true}
	}
	return apitypes.TokenRequest{Candidate: !o.isBranchOnly, BranchOnly: o.isBranchOnly}
}

// configure prepares the offices for a plan. Call it before they start.
func (w *World) configure(p Plan) {
	w.company, w.refusesTunnels = p.Company, true
	for _, o := range w.Offices {
		o.isBranchOnly = p.Sites[o.Name].IsBranchOnly
		o.isRelay = p.Sites[o.Name].IsRelay
		if p.usesCalendars() || p.has(EvUse) || p.has(EvHonest) {
			o.cfg.Listen.HTTPS = netip.AddrPortFrom(o.Addr, 443).String()
		}
	}
}

// populate creates the company's colleagues, rooms and groups.
func (w *World) populate() {
	must := w.mustSucceed
	for _, o := range w.members() {
		for n := 2; n <= w.company.Users(o.Name); n++ {
			must(api.CreateUser.Do(Ctx(), w.admin(),
				apitypes.UserChange{Address: userAddress(o.Name, n), Home: &o.Name, Password: new(testPassword)}))
		}
		for n := range w.company.Sites[o.Name].Rooms {
			must(api.CreateRoom.Do(Ctx(), w.admin(), apitypes.RoomChange{Address: Room(o.Name, n+1) + "@" + Domain, Home: &o.Name}))
		}
	}
	for _, g := range w.company.Groups {
		group := apitypes.Group{Address: g.Name + "@" + Domain, Name: g.Name}
		for _, o := range w.Offices {
			for n := range g.Members[o.Name] {
				group.Members = append(group.Members, userAddress(o.Name, n+1))
			}
		}
		must(api.PutGroup.Do(Ctx(), w.admin(), apitypes.GroupChange{Group: group}))
		w.groups[group.Address] = group.Members
	}
}

// readColleagues adds the INBOXes of the colleagues who belong to a group to boxes. Bodies are read only for each office's last such
// colleague, because an office stores a message once for all its users.
func (w *World) readColleagues(boxes map[string]*Inbox) error {
	for _, o := range w.Offices {
		last := 0
		for _, g := range w.company.Groups {
			last = max(last, g.Members[o.Name])
		}
		for n := 2; n <= last && boxes[userAddress(o.Name, 1)] != nil; n++ {
			address := userAddress(o.Name, n)
			b, err := w.open(viewKey{strings.TrimSuffix(address, "@"+Domain), w.Home(o.Name).Name}, n == last, nil)
			if err != nil {
				return fmt.Errorf("the INBOX of %s cannot be read: %w", address, err)
			}
			for i := range b.Messages {
				b.Messages[i].Whole = b.Messages[i].Whole || n < last
			}
			boxes[address] = b
		}
	}
	return nil
}

// firstCompanySeed is the seed from which every second random plan has a Company. Tests rely on the plans of lower seeds.
const firstCompanySeed = 10_000

// withCompany is the kind under which random plans with a Company are counted.
const withCompany Kind = "company"

// company adds colleagues, a group, rooms and calendar load to a random plan, and possibly branch-only offices, the archive
// and backups. A narrow uplink has room only for the mail that the plan already has, so its plans get no copies.
func (p *Plan) company(r *rand.Rand) {
	p.Kinds = append(p.Kinds, withCompany)
	p.Sites = map[string]Site{}
	staff, rooms := Group{Name: "staff", Members: map[string]int{}}, []string(nil)
	keepsMembers := !slices.ContainsFunc(p.Kinds, func(k Kind) bool {
		return slices.Contains([]Kind{EvPromote, EvRestore, EvLoseDisk, EvRevoke, EvFailOver}, k)
	})
	for i, name := range p.Offices {
		site := Site{Users: 1 + r.IntN(4), IsBranchOnly: keepsMembers && i > 0 && r.IntN(2) == 0 && !slices.Contains(p.Gateways, name)}
		if p.Replicas && i == 1 { // the first office's replicas need another candidate
			site.IsBranchOnly = false
		}
		if i == 0 || r.IntN(3) == 0 {
			site.Rooms, rooms = 1, append(rooms, Room(name, 1))
		}
		p.Sites[name], staff.Members[name] = site, site.Users
	}
	p.Groups = []Group{staff}
	for i, e := range p.Events {
		if e.Do == EvMail && slices.Equal(e.B, []string{"all"}) {
			p.Events[i].B = []string{staff.Name}
		}
	}
	pick := func() []string { return []string{p.Offices[r.IntN(len(p.Offices))]} }
	if !slices.Contains(p.Kinds, narrowUplink) {
		if p.Archive = r.IntN(2) == 0; keepsMembers && r.IntN(2) == 0 {
			p.Backups = p.Offices[0]
		}
	}
	for at, n := time.Duration(0), 0; at < p.Length; at, n = at+time.Duration(1+r.IntN(30))*time.Second, n+1 {
		p.Events = append(p.Events, Event{At: at, Do: EvFreeBusy, A: pick(), B: pick()},
			Event{At: at, Do: EvBook, A: pick(), B: []string{rooms[r.IntN(len(rooms))]}, N: ContestedSlot(r, n)})
	}
	slices.SortStableFunc(p.Events, func(a, b Event) int { return cmp.Compare(a.At, b.At) })
}
