package signins

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/signin"
	"posthouse/mesh/domain"
)

// isSessionOpen reports whether e began a browser session that the user can still use.
func (s *Service) isSessionOpen(u *domain.User, e *entry) bool {
	return e.Session != "" && !u.Disabled && e.PasswordVersion == u.CredVersion &&
		!s.d.Sessions().IsSessionOver(e.Session, timeOf(e.First)) && e.NotBefore == credentials.FactorsOf(u).NotBefore
}

func (s *Service) sessionsOf(ctx context.Context, u *domain.User) apitypes.UserSessions {
	r := s.summarize(ctx, credentials.Account{ID: u.ID})
	out := apitypes.UserSessions{Address: u.Address, HasSecondFactor: credentials.FactorsOf(u).IsEnrolled(),
		IsTwoFactorOff: signin.PolicyOf(s.state).Mode == signin.Off, Sessions: []apitypes.SignIn{}, Unreachable: r.unreachable}
	for i := range r.hits {
		h := &r.hits[i]
		if i == 0 {
			out.LastSignIn = timeOf(h.Entry.Last)
		}
		if s.isSessionOpen(u, &h.Entry) {
			out.Sessions = append(out.Sessions, s.describe(h))
		}
	}
	return out
}

// managedUser returns a user whom the caller in ctx may manage.
func (s *Service) managedUser(ctx context.Context, address string) (*domain.User, error) {
	u, ok := s.state.Login(address)
	if !ok {
		return nil, apitypes.Errorf(apitypes.NotFound, "user.unknown", "User %s does not exist.", address)
	}
	if err := s.h.Company.CheckUserAccess(ctx, u); err != nil {
		return nil, err
	}
	if u.Home == s.h.Offices.Self() {
		return u, nil
	}
	return u, s.h.Company.CheckCanAdminister()
}

// userSessions implements api.UserSessions.
func (s *Service) userSessions(ctx context.Context, address string) (apitypes.UserSessions, error) {
	u, err := s.managedUser(ctx, address)
	if err != nil {
		return apitypes.UserSessions{}, err
	}
	return s.sessionsOf(ctx, u), nil
}

// findSession returns the sign-in that began one of a user's open sessions.
func (s *Service) findSession(ctx context.Context, u *domain.User, name string) (apitypes.SignIn, error) {
	all := s.sessionsOf(ctx, u)
	if i := slices.IndexFunc(all.Sessions, func(x apitypes.SignIn) bool { return x.Session == name }); i >= 0 {
		return all.Sessions[i], nil
	}
	if len(all.Unreachable) > 0 {
		return apitypes.SignIn{}, apitypes.Errorf(apitypes.Unavailable, "session.unknown",
			"This session has ended, or it began at an office that is not responding. To be sure, sign out everywhere.")
	}
	return apitypes.SignIn{}, apitypes.Errorf(apitypes.NotFound, "session.unknown", "This session has already ended.")
}

func (s *Service) confirmEndSession(ctx context.Context, ref apitypes.SessionRef) (apitypes.Confirmation, error) {
	u, err := s.managedUser(ctx, ref.Address)
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	session, err := s.findSession(ctx, u, ref.Session)
	return apitypes.Confirmf("%s will be signed out in one browser (%s) and can sign in again.", u.Address, cmp.Or(session.Browser, "?")).
		WithAction("Sign out browser").WithSuccess("The browser was signed out."), err
}

// endSession implements api.EndSession.
func (s *Service) endSession(ctx context.Context, ref apitypes.SessionRef) error {
	u, err := s.managedUser(ctx, ref.Address)
	if err != nil {
		return err
	}
	if err := s.endSessionOf(ctx, u, ref.Session); err != nil {
		return err
	}
	return s.h.Company.RecordAudit(ctx, fmt.Sprintf("Signed %s out of a browser", u.Address))
}

func (s *Service) endSessionOf(ctx context.Context, u *domain.User, name string) error {
	if _, err := s.findSession(ctx, u, name); err != nil {
		return err
	}
	return s.d.Sessions().EndSession(ctx, name)
}

func (s *Service) confirmSignOut(ctx context.Context, address string) (apitypes.Confirmation, error) {
	u, err := s.managedUser(ctx, address)
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	return apitypes.Confirmf("%s will be signed out in all browsers, and mail clients will be disconnected.", u.Address).
		WithLine("The browsers will stop receiving notifications and will no longer be trusted.").
		WithLine("The password and app passwords keep working, so mail clients reconnect by themselves.").
		WithLine("If a device was lost, also revoke its app password or reset the password.").
		WithAction("Sign out everywhere").WithSuccess("%s was signed out everywhere.", u.Address), nil
}

// signOut implements api.SignOutEverywhere.
func (s *Service) signOut(ctx context.Context, address string) error {
	u, err := s.managedUser(ctx, address)
	if err != nil {
		return err
	}
	return s.signOutUser(ctx, u)
}

func (s *Service) signOutUser(ctx context.Context, u *domain.User) error {
	return s.d.Edit(ctx, credentials.Account{ID: u.ID}, credentials.Change{SignOutEverywhere: true})
}
