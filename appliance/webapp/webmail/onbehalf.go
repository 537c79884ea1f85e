package webmail

import (
	"slices"
	"strings"

	"posthouse/appliance/users/portal"
	"posthouse/appliance/users/sharing"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// managerAt returns the owner of an address if the user sends from it only on that owner's behalf, or nil.
func (s *Webmail) managerAt(who portal.User, address string) *domain.User {
	a, err := mesh.ParseAddress(address)
	if err != nil {
		return nil
	}
	manager, _ := sharing.ManagerAt(s.h.Company.State(), who.ID, a)
	return manager
}

// isSentOnBehalf reports whether Sender names someone other than the only author.
func isSentOnBehalf(e *mime.Envelope) bool {
	isSame := func(a, b mime.Address) bool { return strings.EqualFold(email(a), email(b)) }
	return len(e.Sender) > 0 && !slices.EqualFunc(e.Sender, e.From, isSame)
}
