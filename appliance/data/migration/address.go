package migration

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

// keepAddress creates an alias for a user's name on the old server, if that is another address in the company's domains. It returns
// a sentence about the result, or "". Unlike an address in the account, an alias survives a directory synchronization.
func (o *Importer) keepAddress(ctx context.Context, u *domain.User, login string) (string, error) {
	state, address := o.d.Company.State(), login
	if !strings.Contains(login, "@") {
		address += u.Address[strings.LastIndexByte(u.Address, '@'):]
	}
	a, err := mesh.ParseAddress(address)
	if err != nil || !state.IsLocalDomain(a.Domain) || state.AddressKey(address) == state.AddressKey(u.Address) {
		return "", nil
	}
	// Mail for postmaster is delivered although no user has that address.
	if state.Free(address) && state.Resolve(a).Kind == domain.Unknown {
		alias := domain.Alias{ID: identity.NewID(), Address: address, Targets: []domain.Target{{ID: u.ID}}}
		if _, err := o.d.Company.Propose(ctx, &domain.PutAlias{Alias: alias}); err != nil {
			return "", err
		}
	}
	if slices.ContainsFunc(state.Resolve(a).Recipients, func(r domain.Recipient) bool { return r.User == u.ID }) {
		return fmt.Sprintf("Mail to %s is now also delivered to %s.", address, u.Address), nil
	}
	return fmt.Sprintf("The address %s belongs to someone else, so mail sent to it is not delivered to %s.", address, u.Address), nil
}
