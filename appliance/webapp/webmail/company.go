package webmail

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/appliance/mailflow/compose"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/namesearch"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/users/sharing"
	"posthouse/mailstore/access"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// company implements the fields of Deps that read the company configuration. Deps documents its methods.
type company struct {
	h        part.Host
	state    *domain.Machine
	settings Settings
	contacts Calendars
	folders  FolderShares
	sharing  *sharing.Mailboxes
}

func (c company) owners() (hosted []compose.Owner) {
	for _, u := range c.state.Users() {
		if u.Home == c.h.Offices.Self() && !u.Disabled {
			hosted = append(hosted, compose.Owner{User: u.ID, Mailbox: u.Mailbox, Address: u.Address})
		}
	}
	return hosted
}

func (c company) autoReply(who portal.User) (AutoReply, error) {
	r, err := c.settings.Rules().Get(who.Mailbox)
	if err != nil || r.Vacation == "" {
		return AutoReply{}, err
	}
	away, err := c.settings.Rules().Away(who.Mailbox)
	return AutoReply{Text: r.Vacation, InternalText: away.Colleagues, From: away.From, Until: r.Until}, err
}

func (c company) domains() (names []string) {
	for _, d := range c.state.LocalDomains() {
		names = append(append(names, d.Name), d.Aliases...)
	}
	return names
}

func (c company) shared(who portal.User) (all []SharedMailbox) {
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

func (c company) away(who portal.User) (office string, since time.Time) {
	if m, _ := c.h.Offices.View().Member(who.Home); m.State == mesh.Unreachable || m.State == mesh.Left {
		return c.state.OfficeName(who.Home), m.Since
	}
	return c.state.OfficeName(who.Home), c.h.Now() // the outage has not been detected yet
}

func (c company) aliases(who portal.User) []string {
	u, ok := c.state.User(who.ID)
	if !ok {
		return nil
	}
	return slices.Concat(u.Aliases, c.state.AliasesOf(who.ID))
}

func (c company) people(_ context.Context, who portal.User, find string, limit int) (out []Person) {
	add := func(name, address, place string) {
		if namesearch.Matches(name, find) || find != "" && strings.HasPrefix(access.Fold(address), access.Fold(find)) {
			out = append(out, Person{Name: cmp.Or(name, address), Address: address, Place: place})
		}
	}
	for _, u := range c.state.Users() {
		if !u.Disabled {
			add(accounts.DisplayName(u), u.Address, strings.TrimPrefix(u.Attributes[accounts.JobTitleAttribute]+", "+c.state.OfficeName(u.Home),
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

func (c company) colleagues(who portal.User) (out []Person) {
	for _, u := range c.folders.Colleagues(who.ID) {
		out = append(out, Person{Name: accounts.DisplayName(u), Address: u.Address})
	}
	for _, g := range c.state.Groups() {
		out = append(out, Person{Name: cmp.Or(g.Name, g.Address), Address: g.Address})
	}
	return out
}

func (c company) colleague(address string) (name, office string, ok bool) {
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

func (c company) isOwnAddress(address string) bool {
	a, err := mesh.ParseAddress(address)
	return err == nil && c.state.IsLocalDomain(a.Domain)
}

func (c company) hasUserNamed(name string) bool {
	return slices.ContainsFunc(c.state.Users(),
		func(u *domain.User) bool { return u.Name != "" && access.Fold(u.Name) == access.Fold(name) })
}

func (c company) isOfficeHost(host string) bool {
	return slices.ContainsFunc(c.state.Members(), func(x *domain.Node) bool { return strings.EqualFold(x.Host, host) })
}
