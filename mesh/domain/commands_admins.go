package domain

import (
	"strings"

	"posthouse/mesh"
)

// MaxAdmins limits the number of administrators.
const MaxAdmins = 200

func (s *state) admin(name string) *Admin {
	for _, a := range s.admins {
		if foldName(a.Name) == foldName(name) {
			return a
		}
	}
	return nil
}

func checkAdmin(a *Admin) Result {
	bad := a.Name == "" || len(a.Name) > 64 || strings.ContainsAny(a.Name, " @\"\\")
	if bad {
		return no(Invalid, "administrator name %.80q: use letters, digits, dots and hyphens, at most 64", a.Name)
	}
	return first(checkID("the administrator", a.ID), checkText("name", a.Name, 64), a.Verifier.check("the password", maxVerifier, false))
}

// sealedToCandidates rejects a new password that is not sealed to the current candidates' key.
func (s *state) sealedToCandidates(v *Sealed) Result {
	if v.Key != s.candidateKey().Number {
		return no(Resealed, "the candidates have changed meanwhile; try again")
	}
	return Result{}
}

// CreateAdmin creates an administrator. The machine sets CredVersion and Created.
type CreateAdmin struct {
	Admin Admin `cbor:"1,keyasint"`
}

func (*CreateAdmin) kind() Kind      { return KindCreateAdmin }
func (b *CreateAdmin) check() Result { return checkAdmin(&b.Admin) }

func (b *CreateAdmin) apply(s *state, c *Command) (Result, string) {
	a := b.Admin
	switch {
	case s.known(a.ID) || s.admins[a.ID] != nil:
		return no(Conflict, "that id is in use"), ""
	case s.admin(a.Name) != nil:
		return no(NameTaken, "there is an administrator called %s already", a.Name), ""
	case len(s.admins) >= MaxAdmins:
		return no(Limit, "more than %d administrators", MaxAdmins), ""
	}
	if r := s.sealedToCandidates(&a.Verifier); r.Code != OK {
		return r, ""
	}
	a.CredVersion, a.Created = 1, c.At
	s.admins[a.ID] = &a
	s.changed |= Admins
	return Result{}, "made administrator " + a.Name
}

// SetAdminPassword replaces an administrator's password.
type SetAdminPassword struct {
	Admin    mesh.ID `cbor:"1,keyasint"`
	Verifier Sealed  `cbor:"2,keyasint"`
}

func (*SetAdminPassword) kind() Kind { return KindAdminPassword }
func (b *SetAdminPassword) check() Result {
	return b.Verifier.check("the password", maxVerifier, false)
}

func (b *SetAdminPassword) apply(s *state, c *Command) (Result, string) {
	old := s.admins[b.Admin]
	if old == nil {
		return no(NotFound, "no such administrator"), ""
	}
	if r := s.sealedToCandidates(&b.Verifier); r.Code != OK {
		return r, ""
	}
	a := *old
	a.Verifier, a.CredVersion = b.Verifier, old.CredVersion+1
	s.admins[a.ID] = &a
	s.changed |= Admins
	return Result{}, "set the password of administrator " + a.Name
}

// DeleteAdmin deletes an administrator, unless it is the last one.
type DeleteAdmin struct {
	ID mesh.ID `cbor:"1,keyasint"`
}

func (*DeleteAdmin) kind() Kind    { return KindDeleteAdmin }
func (*DeleteAdmin) check() Result { return Result{} }

func (b *DeleteAdmin) apply(s *state, c *Command) (Result, string) {
	a := s.admins[b.ID]
	if a == nil {
		return no(NotFound, "no such administrator"), ""
	}
	if len(s.admins) == 1 {
		return no(InUse, "%s is the last administrator; make another one first", a.Name), ""
	}
	delete(s.admins, a.ID)
	s.changed |= Admins
	return Result{}, "deleted administrator " + a.Name
}
