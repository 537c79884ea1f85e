package apppasswords

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/sharing"
	"posthouse/mesh/domain"
)

// managedUser returns the user with the given address if the caller may manage that user.
func (s *Service) managedUser(ctx context.Context, address string) (*domain.User, error) {
	u, ok := s.h.Company.State().Login(address)
	if !ok {
		return nil, apitypes.Errorf(apitypes.NotFound, "user.unknown", "User %s does not exist.", address)
	}
	return u, s.h.Company.CheckUserAccess(ctx, u)
}

// list handles api.AppPasswords.
func (s *Service) list(ctx context.Context, address string) (apitypes.AppPasswordList, error) {
	u, err := s.managedUser(ctx, address)
	if err != nil {
		return apitypes.AppPasswordList{}, err
	}
	return s.describe(ctx, u, credentials.AppPasswordsOf(u)), nil
}

// checkCanSignIn returns an error if u is not a user who can sign in.
func checkCanSignIn(u *domain.User) error {
	_, isRoom := accounts.RoomOf(u)
	_, isShared := sharing.MailboxOf(u)
	switch {
	case accounts.IsList(u):
		return accounts.RefuseList(u)
	case isRoom:
		return apitypes.Errorf(apitypes.Usage, "app-password.room", "%s is a room. Only users can have app passwords.", u.Address)
	case isShared:
		return apitypes.Errorf(apitypes.Usage, "app-password.shared",
			"%s is a shared mailbox. Its members open it with their own app passwords.", u.Address)
	case u.Disabled:
		return apitypes.Errorf(apitypes.Conflict, "credentials.disabled", "This account is disabled. Enable it first.")
	}
	return nil
}

// create handles api.CreateAppPassword.
func (s *Service) create(ctx context.Context, q apitypes.AppPasswordRequest) (apitypes.NewAppPassword, error) {
	u, err := s.managedUser(ctx, q.Address)
	if err == nil {
		err = cmp.Or(s.h.Company.CheckCanAdminister(), checkCanSignIn(u))
	}
	if err != nil {
		return apitypes.NewAppPassword{}, err
	}
	stored, password, err := s.generate(u, cleanName(q.Name))
	if err == nil {
		err = s.d.Edit(ctx, credentials.Account{ID: u.ID}, credentials.Change{AddAppPassword: &stored})
	}
	if err != nil {
		return apitypes.NewAppPassword{}, err
	}
	result := apitypes.NewAppPassword{AppPassword: apiAppPassword(stored), Address: u.Address, Password: password}
	result.IsUserNotified = s.notify(ctx, u, stored.Name, creator{admin: s.h.Company.ActorName(ctx)})
	return result, nil
}

// selectForRevocation returns the user and the app passwords that q names.
func (s *Service) selectForRevocation(ctx context.Context, q apitypes.AppPasswordRevocation) (
	*domain.User, []credentials.AppPassword, error) {
	u, err := s.managedUser(ctx, q.Address)
	if err = cmp.Or(err, s.h.Company.CheckCanAdminister()); err != nil {
		return nil, nil, err
	}
	all := credentials.AppPasswordsOf(u)
	if q.All == (q.AppPassword != "") {
		return nil, nil, apitypes.Errorf(apitypes.Usage, "app-password.which", "Specify either one app password or all of them.")
	}
	if q.All {
		return u, all, nil
	}
	if i := slices.IndexFunc(all, func(p credentials.AppPassword) bool { return p.ID == q.AppPassword }); i >= 0 {
		return u, all[i : i+1], nil
	}
	named := slices.DeleteFunc(all, func(p credentials.AppPassword) bool { return !strings.EqualFold(p.Name, cleanName(q.AppPassword)) })
	switch len(named) {
	case 0:
		return nil, nil, apitypes.Errorf(apitypes.NotFound, "app-password.unknown", "%s has no app password “%s”.", u.Address, q.AppPassword)
	case 1:
		return u, named, nil
	}
	// Two offices can add the same name at the same moment.
	return nil, nil, apitypes.Errorf(apitypes.Conflict, "app-password.ambiguous",
		"Several app passwords are named “%s”. Specify the ID instead.", q.AppPassword)
}

// confirmRevocation asks only before all app passwords are revoked. A single one is quick to replace.
func (s *Service) confirmRevocation(ctx context.Context, q apitypes.AppPasswordRevocation) (apitypes.Confirmation, error) {
	u, selected, err := s.selectForRevocation(ctx, q)
	if err != nil || !q.All || len(selected) == 0 {
		return apitypes.Confirmation{}, err
	}
	return apitypes.Confirmf("Mail and calendar clients that use an app password of %s will be disconnected and need a new one. "+
		"App passwords to revoke: %d.", u.Address, len(selected)).WithAction("Revoke all app passwords"), nil
}

// revoke handles api.RevokeAppPassword.
func (s *Service) revoke(ctx context.Context, q apitypes.AppPasswordRevocation) (apitypes.AppPasswordList, error) {
	u, selected, err := s.selectForRevocation(ctx, q)
	if err != nil {
		return apitypes.AppPasswordList{}, err
	}
	change := credentials.Change{RevokeAllAppPasswords: q.All}
	if !q.All {
		change.RevokeAppPassword = selected[0].ID
	}
	if err := s.d.Edit(ctx, credentials.Account{ID: u.ID}, change); err != nil {
		return apitypes.AppPasswordList{}, err
	}
	revoked := apitypes.AppPasswordList{Address: u.Address, AppPasswords: []apitypes.AppPassword{}}
	for _, p := range selected {
		revoked.AppPasswords = append(revoked.AppPasswords, apiAppPassword(p))
	}
	return revoked, nil
}
