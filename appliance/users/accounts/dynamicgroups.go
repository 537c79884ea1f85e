package accounts

import (
	"context"
	"slices"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/core/setting"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// A dynamic group contains all users of the company or of one office. Its members are stored in the domain state like those of
// any group, so that offices of every version deliver to them, and scheduler.go keeps them current.

// fillsAll is the GroupScope of a group with all users of the company.
const fillsAll = "all"

// GroupScope holds the scope of a dynamic group: "all", or an office's node ID.
var GroupScope = setting.Key[string]{Name: "group.everybody.", Codec: setting.Text, Owner: "dynamic group", Merge: setting.Convert,
	HoldsOfficeIDs: true,
	Label: setting.Label{Name: "dynamic groups", Sentences: map[string]string{
		"all": "A group now includes all users in the company", "*": "A group now includes all users at one office",
		"none": "A group's members are now managed manually"}}}

// filling is the scope of a dynamic group. The zero value is a group with manual membership.
type filling struct {
	on     bool
	office mesh.NodeID // 0: with the whole company
}

func (f filling) value() string {
	switch {
	case !f.on:
		return ""
	case f.office == 0:
		return fillsAll
	}
	return f.office.String()
}

func fillingOf(value string) filling {
	if value == fillsAll {
		return filling{on: true}
	}
	id, err := mesh.ParseNodeID(value)
	return filling{on: err == nil, office: id}
}

func (acc *Accounts) filling(group mesh.ID) filling {
	return fillingOf(GroupScope.For(group.String()).Get(acc.state))
}

// has reports whether a user belongs in the group, which requires being able to sign in.
func (f filling) has(state *domain.Machine, u *domain.User) bool {
	return !u.Disabled && IsPerson(u) && (f.office == 0 || state.OfficeOf(u) == state.CurrentOffice(f.office))
}

// isWrongAbout reports whether a user must be added to the group or removed from it.
func (f filling) isWrongAbout(state *domain.Machine, g *domain.Group, u *domain.User) bool {
	return f.has(state, u) != slices.ContainsFunc(g.Members, func(t domain.Target) bool { return t.ID == u.ID })
}

// isRemoved reports whether an office was revoked or decommissioned.
func isRemoved(state *domain.Machine, office mesh.NodeID) bool {
	x, ok := state.Node(office)
	return ok && !x.Member()
}

// isObsolete reports whether a group must switch to manual membership, because its office was decommissioned, or was revoked
// and its users are being assigned to other offices. The group would otherwise lose them. Until then, the group of a revoked
// office stays automatic, for a replacement to inherit.
func (f filling) isObsolete(state *domain.Machine, g *domain.Group) bool {
	x, ok := state.Node(f.office)
	if !ok || x.Member() {
		return false
	}
	_, hosted := state.UserCount(f.office)
	isDissolved := !x.Revoked && hosted == 0 || slices.ContainsFunc(g.Members, func(t domain.Target) bool {
		u, ok := state.User(t.ID)
		return ok && state.OfficeOf(u) != f.office
	})
	return isDissolved && state.CurrentOffice(f.office) == f.office // last, because a replacement may have happened meanwhile
}

// OfficeGroups returns the groups that automatically contain all users at an office.
func OfficeGroups(state *domain.Machine, office mesh.NodeID) []*domain.Group {
	return slices.DeleteFunc(state.Groups(), func(g *domain.Group) bool {
		return fillingOf(GroupScope.For(g.ID.String()).Get(state)) != filling{on: true, office: office}
	})
}

// members returns the users who belong in the group now.
func (f filling) members(state *domain.Machine, people []*domain.User) (out []domain.Target) {
	for _, u := range people {
		if f.has(state, u) {
			out = append(out, domain.Target{ID: u.ID})
		}
	}
	return out
}

// change returns the command that corrects a group's members, or nil if they are correct. A deleted user stays listed, and is a
// member again when restored.
func (f filling) change(state *domain.Machine, g *domain.Group, people []*domain.User, inForce func(mesh.ID) bool) *domain.ChangeMembers {
	c, here := &domain.ChangeMembers{Group: g.ID}, map[mesh.ID]bool{}
	for _, t := range f.members(state, people) {
		here[t.ID] = true
	}
	for _, t := range g.Members {
		switch {
		case here[t.ID]:
			delete(here, t.ID)
		case t.ID.IsZero() || inForce(t.ID):
			c.Remove = append(c.Remove, t)
		}
	}
	for _, u := range people {
		if here[u.ID] {
			c.Add = append(c.Add, domain.Target{ID: u.ID})
		}
	}
	if len(c.Add)+len(c.Remove) == 0 {
		return nil
	}
	return c
}

// everybody returns a scope as the API names it: "", apitypes.AllUsers, or an office.
func (acc *Accounts) everybody(f filling) string {
	switch {
	case !f.on:
		return ""
	case f.office == 0:
		return apitypes.AllUsers
	}
	return acc.state.NodeName(f.office)
}

// newFilling parses a scope as the API names it. It returns was if with is nil.
func (acc *Accounts) newFilling(was filling, with *string) (filling, error) {
	switch {
	case with == nil || *with == acc.everybody(was): // the office may be revoked, and a new machine may have its name
		return was, nil
	case *with == "":
		return filling{}, nil
	case *with == apitypes.AllUsers:
		return filling{on: true}, nil
	}
	x, err := placement.ByName(acc.h.Company, *with)
	if err != nil {
		return was, err
	}
	return filling{on: true, office: x.ID}, nil
}

// setFilling writes down with whom a group fills itself.
func (acc *Accounts) setFilling(ctx context.Context, group mesh.ID, f filling) error {
	if acc.filling(group) == f {
		return nil
	}
	_, err := acc.h.Company.Propose(ctx, GroupScope.For(group.String()).Command(f.value()))
	return err
}

// fillsItself returns the error for a manual change to the members of a dynamic group.
func (acc *Accounts) fillsItself(g *domain.Group, f filling) error {
	who := "all users in the company"
	if f.office != 0 {
		who = "all users at " + acc.state.NodeName(f.office)
	}
	return apitypes.Errorf(apitypes.Conflict, "group.fills", "Membership of %s is automatic and includes %s.", g.Address, who).
		WithNext("To manage the members manually: posthouse group set %s --manual", g.Address)
}

// sameMembers reports whether two lists of addresses have the same ones.
func sameMembers(a, b []string) bool {
	sorted := func(x []string) []string {
		out := make([]string, len(x))
		for i := range x {
			out[i] = strings.ToLower(x[i])
		}
		slices.Sort(out)
		return slices.Compact(out)
	}
	return slices.Equal(sorted(a), sorted(b))
}
