package merge

import (
	"context"
	"fmt"
	"slices"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/mailflow/routing"
	"posthouse/appliance/users/ldapsync"
	"posthouse/appliance/users/references/binding"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

// addressPlan gives the records of one domain the same local parts in the main domain.
type addressPlan struct {
	state      *domain.Machine
	from, main *domain.Domain
	asAliases  bool
	reserved   map[string]bool
	results    []apitypes.MainAddress
	commands   []domain.Body
}

func (t *Target) planMainAddresses(r apitypes.MainAddressRequest) (*addressPlan, error) {
	from, ok := t.state.LocalDomain(r.Domain)
	if !ok {
		return nil, apitypes.Errorf(apitypes.NotFound, "domain.unknown", "%s is not one of the company's mail domains.", r.Domain)
	}
	p := &addressPlan{state: t.state, from: from, main: t.state.LocalDomains()[0], asAliases: r.AsAliases,
		reserved: deletedAddresses(t.state, t.h.Company.Now()), results: []apitypes.MainAddress{}}
	if from.ID == p.main.ID {
		return nil, apitypes.Errorf(apitypes.Usage, "merge.main-domain", "%s is the main domain. Specify a different domain.", r.Domain)
	}
	if IsPendingDomain(t.state, from.Name) {
		return nil, apitypes.Errorf(apitypes.Conflict, "merge.running",
			"The users in the domain %s are still being created. Try again later.", r.Domain)
	}
	for _, u := range t.state.Users() {
		if command := p.extendUser(u); command != nil {
			p.commands = append(p.commands, command)
		}
	}
	for _, g := range t.state.Groups() {
		if command := p.extendGroup(*g); command != nil {
			p.commands = append(p.commands, command)
		}
	}
	for _, a := range t.state.Aliases() {
		address, ok := p.counterpart(a.Address)
		id, _ := t.state.AddressOwner(address)
		if twin, exists := t.state.Alias(id); !ok || exists && slices.Equal(twin.Targets, a.Targets) {
			continue
		}
		if p.record(a.ID, a.Address, address) {
			p.commands = append(p.commands, &domain.PutAlias{Alias: domain.Alias{ID: identity.NewID(), Address: address, Targets: a.Targets}})
		}
	}
	return p, nil
}

func (p *addressPlan) extendUser(u *domain.User) domain.Body {
	if address, aliases, ok := p.extend(u.ID, u.Address, u.Aliases); ok {
		return &domain.UpdateUser{User: u.ID, Address: &address, Aliases: &aliases}
	}
	return nil
}

func (p *addressPlan) extendGroup(g domain.Group) domain.Body {
	var ok bool
	if g.Address, g.Aliases, ok = p.extend(g.ID, g.Address, g.Aliases); ok {
		return &domain.PutGroup{Group: g}
	}
	return nil
}

// rebuild derives a planned command again from the current record, which an earlier rename or another administrator
// may have changed. It returns nil if nothing is left to do. The receiver is a copy, so the results stay as planned.
func (p addressPlan) rebuild(planned domain.Body) domain.Body {
	switch b := planned.(type) {
	case *domain.UpdateUser:
		if u, ok := p.state.User(b.User); ok {
			return p.extendUser(u)
		}
	case *domain.PutGroup:
		if g, ok := p.state.Group(b.Group.ID); ok {
			return p.extendGroup(*g)
		}
	default:
		return planned
	}
	return nil
}

func (p *addressPlan) counterpart(address string) (string, bool) {
	local, host := split(address)
	d, ok := p.state.LocalDomain(host)
	return local + "@" + p.main.Name, ok && d.ID == p.from.ID
}

// extend returns a record's addresses with their counterparts, and whether they differ from the current ones.
func (p *addressPlan) extend(id mesh.ID, primary string, aliases []string) (_ string, _ []string, isChanged bool) {
	extended := slices.Clone(aliases)
	for i, old := range append([]string{primary}, aliases...) {
		address, ok := p.counterpart(old)
		isSame := func(other string) bool { return p.state.AddressKey(other) == p.state.AddressKey(address) }
		becomesPrimary := i == 0 && !p.asAliases
		if !ok || !becomesPrimary && (isSame(primary) || slices.ContainsFunc(extended, isSame)) || !p.record(id, old, address) {
			continue
		}
		if isChanged = true; becomesPrimary {
			primary, extended = address, append(slices.DeleteFunc(extended, isSame), old)
		} else {
			extended = append(extended, address)
		}
	}
	return primary, extended, isChanged
}

// record adds an address to the results and reports whether the record can have it.
func (p *addressPlan) record(id mesh.ID, old, address string) bool {
	result := apitypes.MainAddress{Old: old, New: address}
	local, _ := split(address)
	holder, _ := p.state.AddressOwner(address)
	user, isUser := p.state.User(id)
	namesake, hasNamesake := p.state.Login(local)
	switch {
	case isUser && ldapsync.EntryAttribute.Of(user) != "":
		result.Conflict = "The addresses of this user come from a directory."
	case holder == id:
	case !holder.IsZero():
		result.Conflict = fmt.Sprintf("The address belongs to %s.", p.describe(holder))
	case isTaken(p.state, p.reserved, address):
		result.Conflict = "The address belongs to a deleted user or to the postmaster."
	case isUser && hasNamesake && namesake.ID != id: // the main domain comes first when a user signs in without a domain
		result.Conflict = fmt.Sprintf("%s signs in with the name %s.", namesake.Address, local)
	}
	p.results = append(p.results, result)
	return result.Conflict == ""
}

func (p *addressPlan) describe(id mesh.ID) string {
	if u, ok := p.state.User(id); ok && u.Name != "" {
		return u.Name
	}
	return binding.PrimaryAddress(p.state, id)
}

// PreviewMainAddresses implements api.PreviewMainAddresses. It returns the addresses that
// AddMainAddresses would add, and any conflicts, without changing anything.
func (t *Target) PreviewMainAddresses(_ context.Context, r apitypes.MainAddressRequest) ([]apitypes.MainAddress, error) {
	p, err := t.planMainAddresses(r)
	if err != nil {
		return nil, err
	}
	return p.results, nil
}

func (t *Target) confirmMainAddresses(_ context.Context, r apitypes.MainAddressRequest) (apitypes.Confirmation, error) {
	p, err := t.planMainAddresses(r)
	if err != nil || len(p.commands) == 0 {
		return apitypes.Confirmation{}, err
	}
	added := len(slices.DeleteFunc(slices.Clone(p.results), func(a apitypes.MainAddress) bool { return a.Conflict != "" }))
	c := apitypes.Confirmf("New addresses in %s: %d. The addresses and sign-in names in %s keep working.", p.main.Name, added, p.from.Name).
		WithAction("Add addresses").WithSuccess("Added the addresses in %s.", p.main.Name)
	if !r.AsAliases {
		c.Lines = append(c.Lines, "The new addresses will become the primary addresses, which are used in webmail and the address book.")
	}
	if skipped := len(p.results) - added; skipped > 0 {
		c = c.WithLine("Addresses that are skipped because of a conflict: %d.", skipped)
	}
	if server := routing.UnknownTo.For(p.main.ID.String()).Get(t.state); server != "" {
		c = c.WithLine("Users who still have one of these addresses on the server %s will no longer get their mail.", server)
	}
	return c, nil
}

// AddMainAddresses implements api.AddMainAddresses. It gives each user, group and alias of one
// domain a matching address in the company's main domain. After a failure, calling it again adds
// the remaining addresses.
func (t *Target) AddMainAddresses(ctx context.Context, r apitypes.MainAddressRequest) ([]apitypes.MainAddress, error) {
	release, err := t.beginWork(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	p, err := t.planMainAddresses(r)
	if err != nil {
		return nil, err
	}
	for _, command := range p.commands {
		if _, err := t.h.Company.Update(ctx, func() (domain.Body, error) { return p.rebuild(command), nil }); err != nil {
			return nil, err
		}
	}
	return p.results, nil
}
