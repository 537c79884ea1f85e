package accounts

import (
	"context"
	"fmt"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh/domain"
)

// AddressConflict returns the reason why a new user cannot have the address, or "" if it is
// available.
func (acc *Accounts) AddressConflict(ctx context.Context, address string) string {
	if u, ok := acc.state.Login(address); ok {
		if u.Name == "" {
			return address + " is already used by another user"
		}
		return address + " already belongs to " + u.Name
	}
	if g, ok := acc.state.GroupAt(address); ok {
		return fmt.Sprintf("%s is the address of the group %s", address, g.Name)
	}
	if !acc.state.Free(address) {
		return address + " is already an alias"
	}
	if err := acc.mayTake(ctx, address); err != nil {
		return address + " delivers to users at another office"
	}
	if acc.CheckRank(ctx, api.CreateUser, &apitypes.UserChange{Address: address}) != nil {
		return address + " is already used by another user"
	}
	if was, ok := acc.deletedUser(address); ok {
		return fmt.Sprintf("%s was deleted %s ago and can be restored on the Users page", was.Address,
			apitypes.FormatDuration(acc.h.Company.Now().Sub(was.Deleted.Std())))
	}
	return ""
}

// AddUser creates a user whose IDs the caller has already assigned, so that a retry never creates a
// duplicate. If password is empty, the user cannot sign in yet.
func (acc *Accounts) AddUser(ctx context.Context, u domain.User, password string) error {
	if _, done := acc.state.User(u.ID); done {
		return nil
	}
	if err := acc.CheckOfficeAccess(ctx, u.Home); err != nil {
		return err
	}
	if why := acc.AddressConflict(ctx, u.Address); why != "" {
		return apitypes.Errorf(apitypes.Conflict, "user.exists", "%s.", why)
	}
	var v []byte
	if password != "" {
		var err error
		if v, err = acc.HashPassword(password, u.Address, u.Name); err != nil {
			return err
		}
	}
	err := acc.create(ctx, u, v)
	if _, done := acc.state.User(u.ID); done { // an answer was lost on its way
		return nil
	}
	return err
}

// create proposes a user with the verifier of a password, nil for none.
func (acc *Accounts) create(ctx context.Context, u domain.User, verifier []byte) error {
	if u.Quota == 0 {
		u.Quota = acc.beginning(u.Home).Quota
	}
	return acc.proposeSealed(ctx, func() (domain.Body, error) {
		sealed, err := acc.sealed(u.ID, verifier, u.Home)
		x := u
		x.Verifier = sealed
		return &domain.CreateUser{User: x}, err
	})
}
