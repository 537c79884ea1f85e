package domain

import (
	"fmt"
	"slices"
	"strings"

	"posthouse/mesh"
)

// PutDomain creates or changes a domain. A different Name renames it: addresses under the old name are rewritten, and
// the old name remains as an alias.
type PutDomain struct {
	Domain Domain `cbor:"1,keyasint"`
}

func (*PutDomain) kind() Kind { return KindPutDomain }

func (b *PutDomain) check() (r Result) {
	d := &b.Domain
	r = first(checkID("the domain", d.ID), checkHost("domain", d.Name))
	if d.Name == "" || len(d.Aliases) > maxPerObject {
		r = first(r, no(Invalid, "a domain needs a name, and at most %d others", maxPerObject))
	}
	for _, a := range d.Aliases {
		if r = first(r, checkHost("domain", a)); a == "" {
			r = first(r, no(Invalid, "a domain's other name is empty"))
		}
	}
	return r
}

func (b *PutDomain) apply(s *state, c *Command) (Result, string) {
	d := b.Domain
	d.Aliases = slices.Clone(d.Aliases)
	old := s.domains[d.ID]
	if old == nil && s.known(d.ID) {
		return no(Conflict, "that id is in use"), ""
	}
	if d.Made = s.index; old != nil {
		d.Made = old.Made
	}
	if old == nil && len(s.domains) >= MaxDomains {
		return no(Limit, "more than %d domains", MaxDomains), ""
	}
	if !d.Postmaster.IsZero() && !s.isRecipient(d.Postmaster) {
		return no(NotFound, "the postmaster has to be a user or a group"), ""
	}
	renamed := old != nil && mesh.DomainKey(old.Name) != mesh.DomainKey(d.Name)
	if renamed { // the old name keeps working
		key := mesh.DomainKey(old.Name)
		if !slices.ContainsFunc(d.Aliases, func(a string) bool { return mesh.DomainKey(a) == key }) {
			d.Aliases = append(d.Aliases, old.Name)
		}
	}
	keys := map[string]bool{mesh.DomainKey(d.Name): true}
	for _, a := range d.Aliases {
		k := mesh.DomainKey(a)
		if keys[k] {
			return no(Invalid, "%s is named twice", a), ""
		}
		keys[k] = true
	}
	for k := range keys {
		if o := s.domainNames[k]; o != nil && o.ID != d.ID {
			return no(NameTaken, "a name is taken by domain %s", s.lowestTaken(keys, d.ID)), ""
		}
	}
	if old != nil {
		for _, name := range old.Names() {
			if in := s.addressesUnder(mesh.DomainKey(name)); !keys[mesh.DomainKey(name)] && len(in) > 0 {
				return no(InUse, "there are still addresses in %s: %s", name, listed(in)), ""
			}
		}
	}
	s.domains[d.ID] = &d
	if renamed {
		s.rename(mesh.DomainKey(old.Name), d.Name)
	}
	if old == nil && len(s.domainNames) > 0 {
		for k := range keys { // a new domain changes no existing lookup key
			s.domainNames[k] = &d
		}
	} else {
		s.rebuild()
	}
	s.changed |= Domains
	if old != nil {
		s.detailDomain(old, &d)
	}
	return Result{}, fmt.Sprintf("%s domain %s", yesNo(old == nil, "made", yesNo(renamed, "renamed to", "changed")), d.Name)
}

// lowestTaken returns the name of the domain that holds the first of the keys in sorted order.
func (s *state) lowestTaken(keys map[string]bool, except mesh.ID) string {
	sorted := make([]string, 0, len(keys))
	for k := range keys {
		sorted = append(sorted, k)
	}
	slices.Sort(sorted)
	for _, k := range sorted {
		if o := s.domainNames[k]; o != nil && o.ID != except {
			return o.Name
		}
	}
	return ""
}

// addressesUnder returns the sorted local addresses in the domain key.
func (s *state) addressesUnder(key string) (in []string) {
	look := func(addresses ...string) {
		for _, a := range addresses {
			if mesh.DomainKey(a[strings.LastIndexByte(a, '@')+1:]) == key {
				in = append(in, a)
			}
		}
	}
	for _, u := range s.users {
		if u.Deleted == 0 {
			look(u.Address)
			look(u.Aliases...)
		}
	}
	for _, g := range s.groups {
		look(g.Address)
		look(g.Aliases...)
	}
	for _, a := range s.aliases {
		look(a.Address)
	}
	slices.Sort(in)
	return in
}

// rename rewrites the addresses in the domain key from.
func (s *state) rename(from, to string) {
	one := func(a string) string {
		at := strings.LastIndexByte(a, '@')
		if mesh.DomainKey(a[at+1:]) != from {
			return a
		}
		if n := a[:at+1] + to; len(n) <= mesh.MaxPathLen {
			return n
		}
		return a
	}
	all := func(list []string) []string {
		n := slices.Clone(list)
		for i := range n {
			n[i] = one(n[i])
		}
		return n
	}
	for _, u := range s.users {
		n := *u
		n.Address, n.Aliases = one(u.Address), all(u.Aliases)
		s.putUser(&n)
	}
	for _, g := range s.groups {
		n := *g
		n.Address, n.Aliases = one(g.Address), all(g.Aliases)
		s.groups[g.ID] = &n
	}
	for _, a := range s.aliases {
		n := *a
		n.Address = one(a.Address)
		s.aliases[a.ID] = &n
	}
	s.changed |= Users | Groups | Aliases
}

// DeleteDomain removes a domain in which no address is left.
type DeleteDomain struct {
	ID mesh.ID `cbor:"1,keyasint"`
}

func (*DeleteDomain) kind() Kind    { return KindDeleteDomain }
func (*DeleteDomain) check() Result { return Result{} }

func (b *DeleteDomain) apply(s *state, c *Command) (Result, string) {
	d := s.domains[b.ID]
	if d == nil {
		return no(NotFound, "no such domain"), ""
	}
	if len(s.domains) == 1 {
		return no(InUse, "%s is the last domain", d.Name), ""
	}
	for _, name := range d.Names() {
		if in := s.addressesUnder(mesh.DomainKey(name)); len(in) > 0 {
			return no(InUse, "there are still addresses in %s: %s", name, listed(in)), ""
		}
	}
	delete(s.domains, d.ID)
	s.rebuild()
	s.changed |= Domains
	return Result{}, "deleted domain " + d.Name
}
