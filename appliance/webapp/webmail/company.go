package webmail

import (
	"cmp"
	"net/mail"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/appliance/mailflow/compose"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/namesearch"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/users/sharing"
	"posthouse/appliance/webapp/foldershares"
	"posthouse/mailstore/access"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// Contacts searches users' address books; see calendarserver.Service.
type Contacts interface {
	// FindContacts returns up to limit contacts of a mailbox, by partial name or address.
	FindContacts(m mesh.MailboxID, query string, limit int) ([]mail.Address, error)
}

// Retention is the company's policy for Trash and Junk; see retention.Service.
type Retention interface {
	// Days returns after how many days a user's Trash and Junk are emptied, or 0 for never.
	Days(*domain.User) (trashDays, junkDays int)
}

// Company implements Directory from the domain state.
type Company struct {
	h         part.Host
	state     *domain.Machine
	sharing   *sharing.Mailboxes
	contacts  Contacts
	retention Retention
	names     nameIndex
}

// NewCompany returns the Directory of a node.
func NewCompany(h part.Host, shared *sharing.Mailboxes, contacts Contacts, retention Retention) *Company {
	return &Company{h: h, state: h.Company.State(), sharing: shared, contacts: contacts, retention: retention}
}

// Owners implements Directory.
func (c *Company) Owners() (hosted []compose.Owner) {
	for _, u := range c.state.Users() {
		if u.Home == c.h.Offices.Self() && !u.Disabled {
			hosted = append(hosted, compose.Owner{User: u.ID, Mailbox: u.Mailbox, Address: u.Address})
		}
	}
	return hosted
}

// Domains implements Directory.
func (c *Company) Domains() (names []string) {
	for _, d := range c.state.LocalDomains() {
		names = append(append(names, d.Name), d.Aliases...)
	}
	return names
}

// SharedMailboxes implements Directory.
func (c *Company) SharedMailboxes(who portal.User) (all []SharedMailbox) {
	for _, b := range sharing.AccessibleMailboxes(c.state, who.ID) {
		x := SharedMailbox{MountedMailbox: c.sharing.Attachable(who.ID, b), Address: b.Address, Title: cmp.Or(b.User.Name, b.Name),
			DisplayName: b.User.Name, IsList: accounts.IsList(b.User)}
		if b.Permission == sharing.ReadWrite {
			for _, u := range sharing.Participants(c.state, b.User) {
				if u.Permission == sharing.ReadWrite {
					x.Members = append(x.Members, Person{Name: accounts.DisplayName(u.User), Address: u.Address})
				}
			}
		}
		all = append(all, x)
	}
	return all
}

// HomeOutage implements Directory.
func (c *Company) HomeOutage(who portal.User) (office string, since time.Time) {
	if m, _ := c.h.Offices.View().Member(who.Home); m.State == mesh.Unreachable || m.State == mesh.Left {
		return c.state.OfficeName(who.Home), m.Since
	}
	return c.state.OfficeName(who.Home), c.h.Now() // the outage has not been detected yet
}

// IsCutOff implements Directory.
func (c *Company) IsCutOff() bool {
	offices := c.state.Members()
	isConnected := func(x *domain.Node) bool { return x.ID != c.h.Offices.Self() && c.h.Offices.IsOnline(x.ID) }
	return len(offices) > 1 && !slices.ContainsFunc(offices, isConnected)
}

// HasGateway implements Directory.
func (c *Company) HasGateway() bool {
	return slices.ContainsFunc(c.h.Offices.View().Members, func(m mesh.Member) bool {
		return m.Gateway && !m.Offline && c.h.Offices.IsOnline(m.ID)
	})
}

// LeavesCompany implements Directory.
func (c *Company) LeavesCompany(text string) bool {
	address, err := mesh.ParseAddress(text)
	if err != nil || !c.IsOwnAddress(text) {
		return true
	}
	return slices.ContainsFunc(c.state.Resolve(address).Recipients, func(r domain.Recipient) bool { return r.Home == 0 })
}

// OutageFingerprint implements Directory.
func (c *Company) OutageFingerprint() (sum uint64) {
	for _, office := range c.state.Members() {
		if !c.h.Offices.IsOnline(office.ID) {
			sum += uint64(office.ID)
		}
	}
	return sum
}

// UnreachableOffices implements Directory.
func (c *Company) UnreachableOffices(addresses []string) (names []string) {
	homes := map[mesh.NodeID]bool{}
	for _, text := range addresses {
		address, err := mesh.ParseAddress(text)
		if err != nil {
			continue
		}
		for _, recipient := range c.state.Resolve(address).Recipients {
			homes[recipient.Home] = true
		}
	}
	for home := range homes {
		if home != 0 && !c.h.Offices.IsOnline(home) {
			names = append(names, c.state.OfficeName(home))
		}
	}
	slices.Sort(names)
	return names
}

// Aliases implements Directory.
func (c *Company) Aliases(who portal.User) []string {
	u, ok := c.state.User(who.ID)
	if !ok {
		return nil
	}
	return slices.Concat(u.Aliases, c.state.AliasesOf(who.ID))
}

// People implements Directory.
func (c *Company) People(who portal.User, find string, limit int) (out []Person) {
	add := func(name, address, place string) {
		if namesearch.Matches(name, find) || find != "" && strings.HasPrefix(access.Fold(address), access.Fold(find)) {
			out = append(out, Person{Name: cmp.Or(name, address), Address: address, Place: place})
		}
	}
	for _, u := range c.state.Users() {
		if !u.Disabled {
			add(accounts.DisplayName(u), u.Address, strings.TrimPrefix(accounts.JobTitleAttribute.Of(u)+", "+c.state.OfficeName(u.Home),
				", "))
		}
	}
	for _, g := range c.state.Groups() {
		add(g.Name, g.Address, "")
	}
	slices.SortFunc(out, func(a, b Person) int { return strings.Compare(access.Fold(a.Name), access.Fold(b.Name)) })
	out = out[:min(limit, len(out))]
	own, err := c.contacts.FindContacts(who.Mailbox, find, limit)
	if err != nil {
		c.h.Log.Warn("cannot search the user's address books", "user", who.Address, "err", err)
	}
	for _, x := range own {
		out = append(out, Person{Name: cmp.Or(x.Name, x.Address), Address: x.Address})
	}
	return out
}

// Colleagues implements Directory.
func (c *Company) Colleagues(who portal.User) (out []Person) {
	for _, u := range foldershares.Colleagues(c.state, who.ID) {
		out = append(out, Person{Name: accounts.DisplayName(u), Address: u.Address})
	}
	for _, g := range c.state.Groups() {
		out = append(out, Person{Name: cmp.Or(g.Name, g.Address), Address: g.Address})
	}
	return out
}

// Colleague implements Directory.
func (c *Company) Colleague(address string) (name, office string, ok bool) {
	a, err := mesh.ParseAddress(address)
	if err != nil || !c.state.IsLocalDomain(a.Domain) {
		return "", "", false
	}
	u, ok := c.state.Login(address)
	if !ok {
		return "", "", false
	}
	return accounts.DisplayName(u), c.state.OfficeName(u.Home), true
}

// IsOwnAddress implements Directory.
func (c *Company) IsOwnAddress(address string) bool {
	a, err := mesh.ParseAddress(address)
	return err == nil && c.state.IsLocalDomain(a.Domain)
}

// HasUserNamed implements Directory. A look-alike of a user's name or address counts too.
func (c *Company) HasUserNamed(name string) bool {
	return c.names.contains(c.state.Users(), name)
}

// IsOfficeHost implements Directory.
func (c *Company) IsOfficeHost(host string) bool {
	return slices.ContainsFunc(c.state.Members(), func(x *domain.Node) bool { return strings.EqualFold(x.Host, host) })
}

// RetentionDays implements Directory.
func (c *Company) RetentionDays(address string) (trashDays, junkDays int) {
	if u, ok := c.state.Login(address); ok {
		return c.retention.Days(u)
	}
	return 0, 0
}
