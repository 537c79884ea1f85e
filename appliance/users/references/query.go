package references

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// selection is a ReferenceQuery with its subject looked up.
type selection struct {
	apitypes.ReferenceQuery
	user   *domain.User // the user in question, or the one who has the address; may be nil
	owner  mesh.ID      // the user, group or alias that has the address
	office mesh.NodeID
}

func (s *Service) parse(ctx context.Context, q apitypes.ReferenceQuery) (selection, error) {
	sel := selection{ReferenceQuery: q}
	if len(slices.DeleteFunc([]string{q.User, q.Address, q.Domain, q.Office}, func(v string) bool { return v == "" })) != 1 {
		return sel, apitypes.Errorf(apitypes.Usage, "references.query", "Specify one user, address, domain or office.")
	}
	switch {
	case q.User != "":
		u, ok := s.h.Company.State().Login(q.User)
		if !ok {
			return sel, apitypes.Errorf(apitypes.NotFound, "user.unknown", "User %s does not exist.", q.User)
		}
		sel.user, sel.owner, sel.office = u, u.ID, u.Home
	case q.Address != "":
		sel.owner, _ = s.h.Company.State().AddressOwner(q.Address)
		behind := sel.owner
		if a, ok := s.h.Company.State().Alias(sel.owner); ok && len(a.Targets) == 1 {
			behind = a.Targets[0].ID
		}
		if u, ok := s.h.Company.State().User(behind); ok {
			sel.user, sel.office = u, u.Home
		}
	case q.Office != "":
		x, err := s.h.Company.NodeByName(q.Office)
		if err != nil {
			return sel, err
		}
		sel.office = x.ID
	}
	if sel.user != nil {
		return sel, s.h.Company.CheckUserAccess(ctx, sel.user)
	}
	return sel, s.h.Company.CheckOfficeAccess(ctx, sel.office)
}

// List returns the forwarding, rules, shares and other settings at all offices that match a query.
// It handles the api.References operation.
func (s *Service) List(ctx context.Context, q apitypes.ReferenceQuery) (apitypes.ReferenceList, error) {
	sel, err := s.parse(ctx, q)
	if err != nil {
		return apitypes.ReferenceList{}, err
	}
	s.index.queries.Lock()
	out := apitypes.ReferenceList{References: export(s.find(s.companyTable(), sel))}
	s.index.queries.Unlock()
	out.Unreachable, err = api.CallAll(ctx, s.h.Offices, api.OfficeTimeout,
		func(ctx context.Context, c *api.Client) ([]apitypes.Reference, error) {
			return api.OfficeReferences.Call(ctx, c, q)
		},
		func(ctx context.Context) ([]apitypes.Reference, error) { return s.listLocal(ctx, q) },
		func(office string, refs []apitypes.Reference) {
			for _, r := range refs { // an office may speak only for its own users
				if u, ok := s.h.Company.State().Login(r.Holder); ok &&
					(office == s.h.Offices.Name() || office == s.h.Company.State().NodeName(u.Home)) {
					out.References = append(out.References, r)
				}
			}
		})
	if s.h.Company.CheckCanAdminister() != nil {
		for _, x := range s.h.Company.State().Members() {
			if x.ID != s.h.Offices.Self() {
				out.Unreachable = append(out.Unreachable, x.Name)
			}
		}
	}
	if q.Office != "" {
		out.Unreachable = slices.DeleteFunc(out.Unreachable, func(name string) bool { return name != s.h.Company.State().NodeName(sel.office) })
	}
	for i, r := range out.References {
		switch r.Kind {
		case apitypes.RefForwarding, apitypes.RefRuleForward, apitypes.RefSuccessor, apitypes.RefPlannedSuccessor:
			out.References[i].Blocked = s.d.IsForwardingBlocked(r.Target)
		}
	}
	slices.SortFunc(out.References, func(a, b apitypes.Reference) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Holder, b.Holder), cmp.Compare(a.Label, b.Label),
			cmp.Compare(a.Target, b.Target), cmp.Compare(a.ID, b.ID))
	})
	return out, err
}

// listLocal returns the matching references in this office's mailboxes. It implements
// api.OfficeReferences.
func (s *Service) listLocal(ctx context.Context, q apitypes.ReferenceQuery) ([]apitypes.Reference, error) {
	sel, err := s.parse(ctx, q)
	if err = cmp.Or(s.h.Lifecycle.CheckStarted(), err); err != nil {
		return nil, err
	}
	var search []*domain.User
	if q.Domain != "" {
		search = s.h.Company.State().Users()
	} else if sel.user != nil {
		search = []*domain.User{sel.user}
	}
	found := newTable()
	for _, u := range search {
		if u.Home != s.h.Offices.Self() {
			continue
		}
		refs, err := s.collect(u, searchMailbox)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		found.add(refs)
	}
	s.index.queries.Lock()
	defer s.index.queries.Unlock()
	t, err := s.mailboxTable()
	if err != nil {
		return nil, err
	}
	return export(append(s.find(t, sel), s.find(found, sel)...)), nil
}

func searchMailbox(r *part.References) func(*domain.User) ([]part.Reference, error) {
	return r.SearchMailbox
}

// find returns the references in a table that match. s.index.queries must be held.
func (s *Service) find(t *table, sel selection) (out []part.Reference) {
	switch {
	case sel.User != "":
		out = slices.Clone(t.byHolder[sel.owner])
		notOwn := func(refs []part.Reference) []part.Reference {
			return slices.DeleteFunc(refs, func(r part.Reference) bool { return r.HolderID == sel.owner })
		}
		out = append(out, notOwn(t.pointingAt(sel.owner))...)
		aliases, groups := s.containers(sel.owner)
		for _, id := range aliases {
			out = append(out, notOwn(t.pointingAt(id))...)
		}
		for _, id := range groups {
			for _, r := range notOwn(t.pointingAt(id)) {
				if r.Kind == apitypes.RefSharedMailbox || r.Kind == apitypes.RefFolderShare || r.Kind == apitypes.RefGroupMember {
					r.ViaGroup, r.CanRemove, r.CanTransfer = true, false, false
					out = append(out, r)
				}
			}
		}
		return out
	case sel.Address != "":
		key := s.h.Company.State().AddressKey(sel.Address)
		return slices.DeleteFunc(t.pointingAt(sel.owner), func(r part.Reference) bool { return s.h.Company.State().AddressKey(r.Target) != key })
	}
	for _, refs := range t.byHolder {
		for _, r := range refs {
			host := r.Target[strings.LastIndexByte(r.Target, '@')+1:]
			if sel.Domain != "" && mesh.DomainKey(host) == mesh.DomainKey(sel.Domain) ||
				sel.Office != "" && r.Office == s.h.Company.State().NodeName(sel.office) {
				out = append(out, r)
			}
		}
	}
	return out
}

// containers returns the aliases that deliver only to a user, and the groups that contain the user
// directly or through other groups.
func (s *Service) containers(user mesh.ID) (aliases, groups []mesh.ID) {
	t := s.companyTable()
	for todo := []mesh.ID{user}; len(todo) > 0; todo = todo[1:] {
		for holder := range t.holders[todo[0]] {
			if a, ok := s.h.Company.State().Alias(holder); ok && len(a.Targets) == 1 && todo[0] == user {
				aliases = append(aliases, holder)
			}
			g, ok := s.h.Company.State().Group(holder)
			if ok && !slices.Contains(groups, holder) && slices.Contains(g.Members, domain.Target{ID: todo[0]}) {
				groups, todo = append(groups, holder), append(todo, holder)
			}
		}
	}
	return aliases, groups
}

func export(refs []part.Reference) []apitypes.Reference {
	out := make([]apitypes.Reference, len(refs))
	for i, r := range refs {
		out[i] = r.Reference
	}
	return out
}
