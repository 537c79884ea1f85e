package policy

import (
	"context"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/accounts"
)

// findAccount returns the account that a request names, if the caller may reset it.
func (s *Service) findAccount(ctx context.Context, r apitypes.TwoFactorReset) (account credentials.Account, err error) {
	if (r.User == "") == (r.Administrator == "") {
		return account, apitypes.Errorf(apitypes.Usage, "two-factor.account", "Specify either a user or an administrator.")
	}
	if r.User != "" {
		u, ok := s.state.Login(r.User)
		if !ok {
			return account, apitypes.Errorf(apitypes.NotFound, "user.unknown", "User %s does not exist.", r.User)
		}
		return credentials.Account{ID: u.ID}, s.d.Accounts.CheckCanResetCredentials(ctx, u)
	}
	who := apitypes.ActorFromContext(ctx)
	a, ok := s.state.Admin(r.Administrator)
	switch {
	case who.Role != apitypes.CompanyAdmin:
		return account, apitypes.Errorf(apitypes.Denied, "denied",
			"Only a company administrator can reset two-factor authentication for an administrator.")
	case !ok:
		return account, apitypes.Errorf(apitypes.NotFound, "admin.unknown", "Administrator %s does not exist.", r.Administrator)
	case who.Account == accounts.AdminCredentialID(a):
		return account, apitypes.Errorf(apitypes.Denied, "two-factor.own", "You cannot reset your own two-factor authentication.").
			WithNext("Ask another administrator, or run this as root at a master candidate: posthouse admin two-factor reset %s", a.Name)
	}
	return credentials.Account{ID: a.ID, IsAdmin: true}, s.h.Company.CheckCanAdminister()
}

// checkReset is like findAccount, and also fails if a reset would have no effect. Under a mandatory policy it has
// one even without factors: it lets the account enroll from outside the offices after the grace period.
func (s *Service) checkReset(ctx context.Context, r apitypes.TwoFactorReset) (account credentials.Account, name string, err error) {
	if account, err = s.findAccount(ctx, r); err != nil {
		return account, "", err
	}
	name, _ = account.Name(s.state)
	if !account.Factors(s.state).IsEnrolled() && !isMandatory(signin.PolicyOf(s.state).Mode) {
		err = apitypes.Errorf(apitypes.Conflict, "two-factor.none", "%s has not set up two-factor authentication.", name)
	}
	return account, name, err
}

func (s *Service) confirmReset(ctx context.Context, r apitypes.TwoFactorReset) (apitypes.Confirmation, error) {
	account, name, err := s.checkReset(ctx, r)
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	q := apitypes.Confirmf("%s will be signed out everywhere and will lose the authenticator app, passkeys and recovery codes.", name).
		WithLine("Anyone who knows the password can then set up a new second factor. Make sure that the request is genuine.").
		WithAction("Reset two-factor authentication").WithSuccess("Two-factor authentication was reset for %s.", name)
	if !account.Factors(s.state).IsEnrolled() {
		q = q.WithText("%s has no second factor, and will be allowed to set one up from outside the offices for 7 days.", name)
	}
	if u, ok := s.state.User(account.ID); ok && len(credentials.AppPasswordsOf(u)) > 0 {
		q.Lines = append(q.Lines, apitypes.Pluralize(len(credentials.AppPasswordsOf(u)), "app password keeps working.",
			"app passwords keep working.")+" If a device was lost, revoke its app password too.")
	}
	if account.IsAdmin && s.d.Accounts.LinkedUser(account.ID) == nil {
		q.Lines = append(q.Lines, "This administrator has no mailbox and will not be notified.")
	} else {
		q.Lines = append(q.Lines, "The user will be notified by email.")
	}
	if p := signin.PolicyOf(s.state); !isMandatory(p.Mode) || s.h.Company.Now().Before(p.Deadline) {
		q.Lines[0] = "The password alone will then be enough to sign in. Make sure that the request is genuine."
	}
	return q, nil
}

// reset handles api.ResetTwoFactor. The user's home sends the message; see dueNotices.
func (s *Service) reset(ctx context.Context, r apitypes.TwoFactorReset) error {
	account, _, err := s.checkReset(ctx, r)
	if err != nil {
		return err
	}
	return s.d.Edit(ctx, account, credentials.Change{ResetFactors: true})
}
