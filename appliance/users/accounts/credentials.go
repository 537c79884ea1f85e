package accounts

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/signin"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// This file removes app passwords and second factors when an account is reset, closed or
// exposed by a theft. See "Resets and removal" in appliance/security/DESIGN.md.

// hasCredentials reports whether a user has an app password or a second factor.
func hasCredentials(u *domain.User) bool {
	return u.Attributes[credentials.AppPasswordsAttribute] != "" || credentials.FactorsOf(u).IsEnrolled()
}

// noCredentials returns the attribute changes that remove all of a user's credentials.
func noCredentials() map[string]string {
	return map[string]string{credentials.AppPasswordsAttribute: "", credentials.FactorsAttribute: ""}
}

func describeRevocation(appPasswords int) string {
	return apitypes.Pluralize(appPasswords, "app password will be revoked permanently.", "app passwords will be revoked permanently.")
}

// describeRemoval returns the lines of a confirmation about the credentials that a user loses.
func describeRemoval(u *domain.User) (lines []string) {
	if n := len(credentials.AppPasswordsOf(u)); n > 0 {
		lines = append(lines, describeRevocation(n))
	}
	if credentials.FactorsOf(u).IsEnrolled() {
		lines = append(lines, "The user's authenticator app, passkeys and recovery codes will be removed permanently.")
	}
	return lines
}

// isOwnMailbox reports whether u is the mailbox of the calling administrator.
func (acc *Accounts) isOwnMailbox(ctx context.Context, u *domain.User) bool {
	a, ok := acc.LinkedAdmin(u.ID)
	return ok && apitypes.ActorFromContext(ctx).Account == AdminCredentialID(a)
}

// isPasswordReset reports whether a new password for u is an administrator's reset, and not the user's own
// change or first password.
func (acc *Accounts) isPasswordReset(ctx context.Context, u *domain.User) bool {
	return apitypes.ActorFromContext(ctx).Role != "" && u.Verifier != nil && !acc.isOwnMailbox(ctx, u)
}

// CheckCanResetCredentials returns an error if the caller may not reset u's credentials, that is,
// remove u's second factors or app passwords.
func (acc *Accounts) CheckCanResetCredentials(ctx context.Context, u *domain.User) error {
	if IsList(u) {
		return RefuseList(u)
	}
	if acc.isOwnMailbox(ctx, u) {
		return apitypes.Errorf(apitypes.Denied, "two-factor.own", "You cannot reset your own two-factor authentication.").
			WithNext("Ask another administrator, or run this as root at a master candidate: posthouse user two-factor reset %s", u.Address)
	}
	if err := acc.h.Company.CheckCanAdminister(); err != nil {
		return err
	}
	return acc.h.Company.CheckUserAccess(ctx, u)
}

// DescribePasswordReset describes the app passwords and second factors that u would lose in a
// password reset, as lines for a confirmation. It returns nil if none would be lost. It returns an
// error if the caller may not remove them.
func (acc *Accounts) DescribePasswordReset(ctx context.Context, u *domain.User) ([]string, error) {
	if !acc.isPasswordReset(ctx, u) || !hasCredentials(u) {
		return nil, nil
	}
	return describeRemoval(u), acc.CheckCanResetCredentials(ctx, u)
}

// ResetForSetupLink prepares a user for a new password setup link. If the user has app passwords or
// second factors, it removes the password and then those credentials. The order matters: without the
// second factors, the old password alone would be enough to sign in.
func (acc *Accounts) ResetForSetupLink(ctx context.Context, u *domain.User) error {
	if lines, err := acc.DescribePasswordReset(ctx, u); err != nil || lines == nil {
		return err
	}
	if _, err := acc.h.Company.Propose(ctx, &domain.SetPassword{User: u.ID}); err != nil {
		return err
	}
	return acc.finishPasswordReset(ctx, u.ID)
}

// finishPasswordReset removes the credentials of a user whose password has just been replaced.
func (acc *Accounts) finishPasswordReset(ctx context.Context, id mesh.ID) error {
	u, ok := acc.state.User(id)
	if !ok {
		return nil
	}
	// Even if this office knows of none, the master may be adding one for a session that has just ended.
	change := credentials.Change{RevokeAllAppPasswords: true, RemoveAllFactors: true, ResetFactors: hasCredentials(u)}
	err := acc.d.EditCredentials(context.WithoutCancel(ctx), credentials.Account{ID: id}, change)
	if err != nil && change.ResetFactors {
		acc.h.Log.Warn("cannot remove credentials after a password reset", "user", u.Address, "err", err)
		return &apitypes.Error{Kind: apitypes.Unavailable, Code: "credentials.remain",
			Text:     "The old password no longer works, but the app passwords and second factors could not be removed.",
			NextStep: "Revoke the app passwords and reset two-factor authentication when the master office responds again."}
	}
	return nil
}

// revokeAppPasswords revokes a user's app passwords, if there are any.
func (acc *Accounts) revokeAppPasswords(ctx context.Context, u *domain.User) error {
	if u.Attributes[credentials.AppPasswordsAttribute] == "" {
		return nil
	}
	return acc.d.EditCredentials(ctx, credentials.Account{ID: u.ID}, credentials.Change{RevokeAllAppPasswords: true})
}

// prepareDeletion ends what restoring a user must not revive; a deleted user's record cannot be changed.
// Second factors stay, because the password does too.
func (acc *Accounts) prepareDeletion(ctx context.Context, u *domain.User) error {
	isPostmaster := acc.state.Settings().Postmaster == u.ID ||
		slices.ContainsFunc(acc.state.LocalDomains(), func(d *domain.Domain) bool { return d.Postmaster == u.ID })
	if isPostmaster || !mayLeave(u) { // the deletion will be refused, or nobody signs in
		return nil
	}
	acc.warnOfSessions(u, acc.advancePasswordVersion(ctx, u.ID))
	return acc.revokeAppPasswords(ctx, u)
}

// isExposed reports whether the thief of an office could read or add the user's credentials, and the user has any.
func isExposed(x *domain.Node, wasCandidate bool, u *domain.User) bool {
	return hadHashOf(x, wasCandidate, u) && (hasCredentials(u) || credentials.FactorsOf(u).Identity != nil)
}

// exposedAccounts returns the accounts whose credentials must be removed after the theft of an office.
func (acc *Accounts) exposedAccounts(x *domain.Node, wasCandidate bool) (exposed []credentials.Account) {
	for _, u := range acc.state.Users() {
		if isExposed(x, wasCandidate, u) {
			exposed = append(exposed, credentials.Account{ID: u.ID})
		}
	}
	for _, a := range acc.state.Admins() {
		account := credentials.Account{ID: a.ID, IsAdmin: true}
		if f := account.Factors(acc.state); wasCandidate && (f.IsEnrolled() || f.Identity != nil) {
			exposed = append(exposed, account)
		}
	}
	return exposed
}

// removeExposedCredentials follows up on a theft. It replaces the secret behind the codes before it removes factors, so that
// nobody enrolls again under the stolen one.
func (acc *Accounts) removeExposedCredentials(ctx context.Context, x *domain.Node, wasCandidate bool) error {
	// A candidate could add tokens. Any office had the mail of its users, in which an administrator may have kept one.
	if err := credentials.RevokeTokens(ctx, acc.h.Company, func(t credentials.Token) bool {
		u := acc.LinkedUser(t.Admin)
		return wasCandidate || u != nil && hadHashOf(x, false, u)
	}); err != nil {
		return err
	}
	if wasCandidate {
		if err := acc.d.ReplaceCodeKey(ctx); err != nil {
			return err
		}
	}
	// Where a factor is mandatory, a reset would let the thief enroll from anywhere with the cracked password.
	mode := signin.PolicyOf(acc.state).Mode
	isMandatory := mode == signin.External || mode == signin.Required
	for _, account := range acc.exposedAccounts(x, wasCandidate) {
		err := acc.d.EditCredentials(ctx, account, credentials.Change{RevokeAllAppPasswords: true, RemoveAllFactors: true, UnpinIdentity: true,
			SignOutEverywhere: true, ResetFactors: !isMandatory || account.Factors(acc.state).IsUnreadable})
		if e, ok := errors.AsType[*apitypes.Error](err); err != nil && (!ok || e.Kind != apitypes.NotFound) {
			return err
		}
	}
	if isMandatory {
		return acc.endEnrollmentWindows(ctx, x, wasCandidate)
	}
	return nil
}

// endEnrollmentWindows keeps a password that was cracked after a theft from enrolling from anywhere. An earlier reset
// or welcome link would allow that, and the stolen office could record a welcome link for each of its users.
func (acc *Accounts) endEnrollmentWindows(ctx context.Context, x *domain.Node, wasCandidate bool) error {
	var exposed []credentials.Account
	for _, u := range acc.state.Users() {
		if hadHashOf(x, wasCandidate, u) {
			exposed = append(exposed, credentials.Account{ID: u.ID})
		}
	}
	if wasCandidate {
		for _, a := range acc.state.Admins() {
			exposed = append(exposed, credentials.Account{ID: a.ID, IsAdmin: true})
		}
	}
	for _, account := range exposed {
		if f := account.Factors(acc.state); f.ResetAt == 0 && f.WelcomedAt == 0 {
			continue
		}
		if err := acc.d.EditCredentials(ctx, account, credentials.Change{EndEnrollmentWindow: true}); err != nil {
			return err
		}
	}
	return nil
}

// leftoverCredentials returns the commands that remove the credentials of offboarded users and deleted
// administrators. They remain if the master was editing them at that moment, or an older office closed the account.
func (acc *Accounts) leftoverCredentials(users []*domain.User) (commands []domain.Body) {
	for _, u := range users {
		if u.Disabled && u.Attributes[credentials.AppPasswordsAttribute]+u.Attributes[credentials.FactorsAttribute] != "" && gone(u) {
			commands = append(commands, &domain.UpdateUser{User: u.ID, Attributes: noCredentials()})
		}
	}
	for key := range acc.state.Settings().Values {
		if text, ok := strings.CutPrefix(key, credentials.AdminFactorsPrefix); ok {
			id, err := mesh.ParseID(text)
			if _, exists := (credentials.Account{ID: id, IsAdmin: true}).Name(acc.state); err == nil && !exists {
				commands = append(commands, &domain.SetSettings{Values: map[string]string{key: ""}})
			}
		}
	}
	return commands
}

// pushDevicePrefix starts the attributes that hold a user's devices for notifications (package push).
const pushDevicePrefix = "push.device."

// devicesRemoved is the warning for a user who lost devices to makeRoom.
const devicesRemoved = "To make room in the account's settings, notifications were turned off on some of the user's devices."

// makeRoom adds to changes the removal of as many notification devices as is needed for them to fit a user's
// attributes. All other attributes together stay within the limit, so that is always enough, unless a newer
// version has added more.
func makeRoom(u *domain.User, changes map[string]string) (removed int, fits bool) {
	count := len(u.Attributes)
	for key, value := range changes {
		if had := u.Attributes[key] != ""; had && value == "" {
			count--
		} else if !had && value != "" {
			count++
		}
	}
	for _, key := range slices.Sorted(maps.Keys(u.Attributes)) {
		if count-removed > domain.MaxAttributes && strings.HasPrefix(key, pushDevicePrefix) {
			changes[key] = ""
			removed++
		}
	}
	return removed, count-removed <= domain.MaxAttributes
}
