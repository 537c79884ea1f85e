package accounts

import (
	"strings"

	"posthouse/appliance/core/setting"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// ownedGroupsAttribute lists the IDs of the groups that a deleted user owned, separated by spaces. A group cannot keep a placeholder
// as its owner, because the owner is the envelope sender of its mail.
var ownedGroupsAttribute = setting.Attribute{Name: "deleted.owned", Merge: setting.Carry,
	Label: setting.Label{Name: "owned groups", IsSecondary: true}}

// maxOwnedGroups is how many IDs fit into an attribute.
const maxOwnedGroups = 120

// recordOwnedGroups returns the command, if any, that records the groups of a user who is about to be deleted.
func (acc *Accounts) recordOwnedGroups(body domain.Body) []domain.Body {
	c, ok := body.(*domain.DeleteUser)
	if !ok {
		return nil
	}
	var ids []string
	for _, g := range acc.state.Groups() {
		switch owner, _ := acc.state.AddressOwner(g.Owner); {
		case owner != c.User:
		case len(ids) < maxOwnedGroups:
			ids = append(ids, g.ID.String())
		default:
			acc.h.Log.Warn("restoring this user will not restore the group's owner", "user", g.Owner, "group", g.Address)
		}
	}
	if len(ids) == 0 {
		return nil
	}
	return []domain.Body{ownedGroupsAttribute.Command(c.User, strings.Join(ids, " "))}
}

// restoreOwnedGroups returns the corrections that give a restored user back the groups that have no new owner.
func (acc *Accounts) restoreOwnedGroups(body domain.Body) (fixes []correction) {
	c, ok := body.(*domain.RestoreUser)
	if !ok {
		return nil
	}
	u, ok := acc.state.User(c.User)
	if !ok || ownedGroupsAttribute.Of(u) == "" {
		return nil
	}
	for field := range strings.FieldsSeq(ownedGroupsAttribute.Of(u)) {
		id, _ := mesh.ParseID(field) // a damaged ID matches no group
		if g, ok := acc.state.Group(id); ok {
			fixes = append(fixes, ifNeeded(g, id, acc.state.Group, func(old *domain.Group) domain.Body {
				if old.Owner != "" {
					return nil
				}
				g := *old
				g.Owner = u.Address
				return &domain.PutGroup{Group: g}
			})...)
		}
	}
	return append(fixes, func() domain.Body {
		return ownedGroupsAttribute.Command(u.ID, "")
	})
}
