package accounts

import (
	"context"
	"strconv"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/security/credentials"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// StolenPasswordAttribute holds the User.CredVersion of a user's last password whose hash was stolen. Package theft sets it.
var StolenPasswordAttribute = setting.Attribute{Name: "password.stolen",
	Label: setting.Label{Name: "mark for a stolen password", IsSecondary: true}}

type proposeFunc = func(context.Context, domain.Body) (domain.Result, error)

// withSessionsEnded wraps propose so that reopening an account revives no session. Sessions are ended after an account
// is closed and again when it is reopened, because a crash may follow the first change.
func (acc *Accounts) withSessionsEnded(propose proposeFunc) proposeFunc {
	return func(ctx context.Context, body domain.Body) (domain.Result, error) {
		var endAfter mesh.ID
		switch c := body.(type) {
		case *domain.RestoreUser: // a deleted user's record cannot be changed beforehand
			endAfter = c.User
		case *domain.UpdateUser:
			u, ok := acc.state.User(c.User)
			if !ok || c.Disabled == nil || *c.Disabled == u.Disabled {
				break
			}
			if *c.Disabled {
				endAfter = u.ID
			} else if err := acc.endSessions(ctx, u); err != nil {
				return domain.Result{}, err
			}
		}
		result, err := propose(ctx, body)
		if u, ok := acc.state.User(endAfter); ok && err == nil && mayLeave(u) {
			acc.warnOfSessions(u, acc.endSessions(context.WithoutCancel(ctx), u))
		}
		return result, err
	}
}

// endSessions permanently ends the sessions of a user, and those of the administrator account that is locked with the user.
func (acc *Accounts) endSessions(ctx context.Context, u *domain.User) error {
	signOut := func(account credentials.Account) error {
		office := apitypes.Actor{Name: domain.SystemActor(acc.state.NodeName(acc.h.Offices.Self()))} // not listed in the audit log
		return acc.d.EditCredentials(apitypes.WithActor(ctx, office), account, credentials.Change{SignOutEverywhere: true})
	}
	// A new password version would void a welcome link. It fails while the stored password waits to be sealed again.
	awaitsFirstPassword := u.CredVersion == 0 && !gone(u) && acc.d.SourceOf(u.ID).Name == ""
	if awaitsFirstPassword || acc.advancePasswordVersion(ctx, u.ID) != nil {
		if err := signOut(credentials.Account{ID: u.ID}); err != nil {
			return err
		}
	}
	if a, ok := acc.LinkedAdmin(u.ID); ok && !acc.IsEmployed(a, u.ID) {
		return signOut(credentials.Account{ID: a.ID, IsAdmin: true})
	}
	return nil
}

// advancePasswordVersion stores a user's password again, which ends all sessions and setup links because they record the
// password's version. That needs no attribute.
func (acc *Accounts) advancePasswordVersion(ctx context.Context, id mesh.ID) error {
	u, ok := acc.state.User(id)
	if !ok {
		return nil
	}
	ctx = apitypes.WithActor(ctx, apitypes.Actor{}) // the audit log must not report a new password
	_, err := acc.h.Company.Propose(ctx, &domain.SetPassword{User: id, Verifier: u.Verifier, IfVersion: u.CredVersion})
	if err != nil {
		return err
	}
	if stolen, none := strconv.ParseUint(StolenPasswordAttribute.Of(u), 10, 64); none == nil && u.CredVersion <= stolen {
		stillStolen := map[string]string{StolenPasswordAttribute.Name: strconv.FormatUint(u.CredVersion+1, 10)}
		_, err = acc.h.Company.Propose(ctx, &domain.UpdateUser{User: id, Attributes: stillStolen})
	}
	return err
}

// warnOfSessions logs a failure to end sessions, if there was one. Such a failure must not keep an account open.
func (acc *Accounts) warnOfSessions(u *domain.User, err error) {
	if err != nil {
		acc.h.Log.Warn("cannot end the sessions of a closed account permanently", "user", u.Address, "err", err)
	}
}
