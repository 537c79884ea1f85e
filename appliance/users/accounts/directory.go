package accounts

import (
	"slices"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// Source describes the LDAP directory that a user or group comes from.
type Source struct {
	Name string // name of the directory; "" if the user or group was created in Posthouse
	// IsDisabled means that the directory disabled the user's sign-in. IsRemoved means that the
	// user is no longer in the directory.
	IsDisabled, IsRemoved bool
	// FormerAliases lists the addresses that the directory no longer has for the user but that
	// remain aliases in Posthouse. An example is the address from before a rename.
	FormerAliases []string
}

// DirectoryName returns the name of the LDAP directory that manages a user, or "" if the user was
// created in Posthouse.
func (acc *Accounts) DirectoryName(u mesh.ID) string { return acc.d.SourceOf(u).Name }

// fromDirectory refuses a change that only a directory can make.
func fromDirectory(reason *phrase.Message) error {
	return apitypes.Errorf(apitypes.Conflict, "directory.owns", "%v", reason).
		WithNext("Make the change in the directory. It takes effect here within 5 minutes, or immediately if you run posthouse directory sync.")
}

// mayChange refuses what the user's directory decides.
func (acc *Accounts) mayChange(u *domain.User, r *apitypes.UserChange) error {
	s := acc.d.SourceOf(u.ID)
	switch {
	case IsList(u) && (r.Password != nil || r.Disabled != nil || r.SendAs != nil || r.AddSendAs != nil):
		return RefuseList(u)
	case s.Name == "":
		return nil
	case r.Name != nil || r.Password != nil || r.NewAddress != nil:
		return fromDirectory(phrase.New("The name, address and password of %s are managed in the directory %s.", u.Address, s.Name))
	case r.Title != nil || r.Phone != nil || r.Mobile != nil || r.Location != nil:
		return fromDirectory(phrase.New("The job title, phone numbers and location of %s are managed in the directory %s.",
			u.Address, s.Name))
	case r.Disabled != nil && !*r.Disabled && s.IsDisabled:
		return fromDirectory(phrase.New("%s is disabled in the directory %s.", u.Address, s.Name))
	}
	return nil
}

// mayDelete refuses to delete a user whom the next directory sync would create again.
func (acc *Accounts) mayDelete(u *domain.User) error {
	if s := acc.d.SourceOf(u.ID); s.Name != "" && !s.IsRemoved {
		return fromDirectory(phrase.New("%s still exists in the directory %s.", u.Address, s.Name))
	}
	return nil
}

func (acc *Accounts) mayChangeGroup(g *domain.Group) error {
	if s := acc.d.SourceOf(g.ID); s.Name != "" {
		return fromDirectory(phrase.New("The members of %s are managed in the directory %s.", g.Address, s.Name))
	}
	return nil
}

// mayPut refuses changes to a directory's group, except to its owner and to whether it accepts external mail.
func (acc *Accounts) mayPut(old, g *domain.Group) error {
	members := map[domain.Target]bool{} // not keyed by ID, because external members have none
	for _, t := range old.Members {
		members[t] = true
	}
	other := func(t domain.Target) bool { return !members[t] }
	if old.Name == g.Name && len(old.Members) == len(g.Members) && !slices.ContainsFunc(g.Members, other) {
		return nil
	}
	return acc.mayChangeGroup(old)
}
