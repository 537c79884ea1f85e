package login

import (
	"context"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/passwords"
	"posthouse/appliance/webapp/portal"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// Administrators are accounts of their own. Their passwords are sealed to the
// candidates, so a plain member, whose machine may be stolen, neither holds nor
// sees one: its commands and pages say where to go instead.

// AuthenticateAdmin checks an administrator's password and records a wrong one. It opens nothing: the admin console
// starts a session only if the gate admits it.
func (lg *Service) AuthenticateAdmin(ctx context.Context, name, password string, from netip.Addr) (apitypes.Actor, error) {
	if err := lg.h.Company.CheckCanAdminister(); err != nil {
		return apitypes.Actor{}, err
	}
	began := time.Now()
	a, known := lg.state.Admin(name)
	var c passwords.Credential
	verifier := ""
	if known {
		c = passwords.Credential{User: a.ID, Version: a.CredVersion, Fingerprint: a.Verifier.Candidates}
		var err error
		if verifier, err = lg.state.AdminVerifier(a); err != nil {
			return apitypes.Actor{}, err
		}
	}
	end, err := lg.turns.Wait(ctx, from, name)
	if err != nil {
		return apitypes.Actor{}, err
	}
	right, err := lg.Checker.Check(ctx, c, verifier, password)
	if err == nil && !right {
		if known && from.IsValid() {
			lg.d.Gate().Record(signin.Attempt{Account: credentials.Account{ID: a.ID, IsAdmin: true}, Protocol: signin.Admin,
				Proof: passwordProof(""), From: from}, signin.ErrWrongPassword)
		}
		delayFailure(ctx, &lg.AdminFailures, from, name, began, end)
		return apitypes.Actor{}, &apitypes.Error{Kind: apitypes.Denied, Code: "login", Text: "The user name or password is incorrect.",
			NextStep: "Administrators have a separate user name and password; a mailbox password does not work in the admin console."}
	}
	end()
	if err != nil {
		return apitypes.Actor{}, err
	}
	lg.AdminFailures.Succeeded(from, name)
	who := lg.d.Accounts().SessionActor(a)
	if !who.Valid() {
		return apitypes.Actor{}, apitypes.Errorf(apitypes.Denied, "login.closed",
			"This administrator account is disabled because its mailbox is disabled.")
	}
	if u := lg.d.Accounts().LinkedUser(a.ID); u != nil {
		if same, err := lg.IsMailboxPassword(ctx, u, password); err == nil && same && !lg.oneForBoth(a, u) {
			who.PasswordChangeReason = apitypes.PasswordReused
		}
	}
	return who, nil
}

// oneForBoth reports whether a password may open mailbox and administration: that of who has founded the
// company, until it has an office whose machine may be stolen.
func (lg *Service) oneForBoth(a *domain.Admin, u *domain.User) bool {
	return a.CredVersion == 1 && u.CredVersion == 1 &&
		!slices.ContainsFunc(lg.state.Members(), func(x *domain.Node) bool { return !x.Candidate() })
}

// IsMailboxPassword reports whether password matches the verifier that Posthouse stores for a user.
func (lg *Service) IsMailboxPassword(ctx context.Context, u *domain.User, password string) (bool, error) {
	verifier, err := lg.state.Verifier(u)
	if err != nil || verifier == "" {
		return false, err
	}
	return lg.Checker.Check(ctx, credential(u), verifier, password)
}

// IsMailbox implements ui.Deps.OpenMailbox.
func (lg *Service) IsMailbox(name string) bool {
	u, ok := lg.d.Directories().UserByLogin(name)
	return ok && !u.Disabled && (u.Verifier != nil || lg.d.Directories().Manages(u)) // the founder's may have no password
}

// AdminHasMailbox implements ui.Deps.AdminHasMailbox.
func (lg *Service) AdminHasMailbox(name string) bool {
	a, ok := lg.state.Admin(name)
	if !ok {
		return false
	}
	u := lg.d.Accounts().LinkedUser(a.ID)
	return u != nil && lg.IsMailbox(u.Address)
}

// IsAdministrator implements ui.Deps.IsAdministrator. The mailbox is here: no other office is to see what
// may be the administrator's password.
func (lg *Service) IsAdministrator(name string) bool {
	_, ok := lg.state.Admin(name)
	u, person := lg.d.Directories().UserByLogin(name)
	return ok && person && u.Home == lg.h.Offices.Self()
}

// ResumeAdmin returns the administrator whose saved session has the given accounts.AdminCredentialID.
func (lg *Service) ResumeAdmin(account string) (apitypes.Actor, error) {
	if err := lg.h.Company.CheckCanAdminister(); err != nil {
		return apitypes.Actor{}, err
	}
	for _, a := range lg.state.Admins() {
		if accounts.AdminCredentialID(a) == account {
			return lg.d.Accounts().SessionActor(a), nil
		}
	}
	return apitypes.Actor{}, apitypes.Errorf(apitypes.Denied, "login", "Sign in again.")
}

// LookupAdmin returns an administrator and the actor for a new session. It returns false if the account may not sign in here.
func (lg *Service) LookupAdmin(id mesh.ID) (*domain.Admin, apitypes.Actor, bool) {
	for _, a := range lg.state.Admins() {
		if a.ID == id && lg.h.Company.CheckCanAdminister() == nil {
			who := lg.d.Accounts().SessionActor(a)
			return a, who, who.Valid()
		}
	}
	return nil, apitypes.Actor{}, false
}

// AdminNotBefore returns the credentials.Factors.NotBefore of an administrator.
func (lg *Service) AdminNotBefore(id mesh.ID) int64 {
	return credentials.Account{ID: id, IsAdmin: true}.Factors(lg.state).NotBefore
}

// SignedInUser implements ui.Deps.SignedInUser.
func (lg *Service) SignedInUser(r *http.Request) (portal.User, string) {
	p, ok := lg.d.SessionUser(r)
	if a, is := lg.d.Accounts().LinkedAdmin(p.ID); ok && is {
		return p, a.Name
	}
	return p, ""
}

// AdminNetworksSetting is the settings key of the apitypes.AdminNetworks from which administrators may sign in.
const AdminNetworksSetting = "admins-from"

// IsAllowedAddr reports whether an address is in the administrators' networks, or is one from which another office
// connects. That office's users come from the same address.
func (lg *Service) IsAllowedAddr(a netip.Addr) bool {
	if o, err := apitypes.ParseAdminNetworks(lg.state.Settings().Values[AdminNetworksSetting]); err == nil && o.Allows(a) {
		return true
	}
	if lg.h.Lifecycle.CheckReady() != nil {
		return false
	}
	for _, p := range lg.d.Peers() {
		if p.Addr.Addr().Unmap() == a {
			return true
		}
	}
	return false
}
