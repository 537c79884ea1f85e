package theft

import (
	"context"
	"errors"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/accounts"
	"posthouse/mesh/domain"
)

// This file removes the app passwords and second factors that a theft exposed. See "Resets and removal" in
// appliance/security/DESIGN.md.

// isExposed reports whether the thief of an office could read or add the user's credentials, and the user has any.
func isExposed(x *domain.Node, wasCandidate bool, u *domain.User) bool {
	return hadHashOf(x, wasCandidate, u) && (accounts.HasCredentials(u) || credentials.FactorsOf(u).Identity != nil)
}

// exposedAccounts returns the accounts whose credentials must be removed after the theft of an office.
func (s *Service) exposedAccounts(x *domain.Node, wasCandidate bool) (exposed []credentials.Account) {
	for _, u := range s.state.Users() {
		if isExposed(x, wasCandidate, u) {
			exposed = append(exposed, credentials.Account{ID: u.ID})
		}
	}
	for _, a := range s.state.Admins() {
		account := credentials.Account{ID: a.ID, IsAdmin: true}
		if f := account.Factors(s.state); wasCandidate && (f.IsEnrolled() || f.Identity != nil) {
			exposed = append(exposed, account)
		}
	}
	return exposed
}

// removeExposedCredentials follows up on a theft. It replaces the secret behind the codes before it removes factors, so that
// nobody enrolls again under the stolen one.
func (s *Service) removeExposedCredentials(ctx context.Context, x *domain.Node, wasCandidate bool) error {
	// A candidate could add tokens. Any office had the mail of its users, in which an administrator may have kept one.
	if err := credentials.RevokeTokens(ctx, s.h.Company, func(t credentials.Token) bool {
		u := s.d.Accounts.LinkedUser(t.Admin)
		return wasCandidate || u != nil && hadHashOf(x, false, u)
	}); err != nil {
		return err
	}
	if wasCandidate {
		if err := s.d.ReplaceCodeKey(ctx); err != nil {
			return err
		}
	}
	// Where a factor is mandatory, a reset would let the thief enroll from anywhere with the cracked password.
	mode := signin.PolicyOf(s.state).Mode
	isMandatory := mode == signin.External || mode == signin.Required
	for _, account := range s.exposedAccounts(x, wasCandidate) {
		err := s.d.EditCredentials(ctx, account, credentials.Change{RevokeAllAppPasswords: true, RemoveAllFactors: true, UnpinIdentity: true,
			SignOutEverywhere: true, ResetFactors: !isMandatory || account.Factors(s.state).IsUnreadable})
		if e, ok := errors.AsType[*apitypes.Error](err); err != nil && (!ok || e.Kind != apitypes.NotFound) {
			return err
		}
	}
	if isMandatory {
		return s.endEnrollmentWindows(ctx, x, wasCandidate)
	}
	return nil
}

// endEnrollmentWindows keeps a password that was cracked after a theft from enrolling from anywhere. An earlier reset
// or welcome link would allow that, and the stolen office could record a welcome link for each of its users.
func (s *Service) endEnrollmentWindows(ctx context.Context, x *domain.Node, wasCandidate bool) error {
	var exposed []credentials.Account
	for _, u := range s.state.Users() {
		if hadHashOf(x, wasCandidate, u) {
			exposed = append(exposed, credentials.Account{ID: u.ID})
		}
	}
	if wasCandidate {
		for _, a := range s.state.Admins() {
			exposed = append(exposed, credentials.Account{ID: a.ID, IsAdmin: true})
		}
	}
	for _, account := range exposed {
		if f := account.Factors(s.state); f.ResetAt == 0 && f.WelcomedAt == 0 {
			continue
		}
		if err := s.d.EditCredentials(ctx, account, credentials.Change{EndEnrollmentWindow: true}); err != nil {
			return err
		}
	}
	return nil
}
