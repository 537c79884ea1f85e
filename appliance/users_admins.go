package appliance

import (
	"context"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"posthouse/appliance/admin/ui"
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
func (lg *logins) AuthenticateAdmin(ctx context.Context, name, password string, from netip.Addr) (apitypes.Actor, error) {
	n := lg.n
	if err := n.mayAdminister(); err != nil {
		return apitypes.Actor{}, err
	}
	began := time.Now()
	a, known := n.state.Admin(name)
	var c passwords.Credential
	verifier := ""
	if known {
		c = passwords.Credential{User: a.ID, Version: a.CredVersion, Fingerprint: a.Verifier.Candidates}
		var err error
		if verifier, err = n.state.AdminVerifier(a); err != nil {
			return apitypes.Actor{}, err
		}
	}
	end, err := lg.turns.Wait(ctx, from, name)
	if err != nil {
		return apitypes.Actor{}, err
	}
	right, err := lg.check.Check(ctx, c, verifier, password)
	if err == nil && !right {
		if known && from.IsValid() {
			n.security.gate.Record(signin.Attempt{Account: credentials.Account{ID: a.ID, IsAdmin: true}, Protocol: signin.Admin,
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
	who := n.accounts.SessionActor(a)
	if !who.Valid() {
		return apitypes.Actor{}, apitypes.Errorf(apitypes.Denied, "login.closed",
			"This administrator account is disabled because its mailbox is disabled.")
	}
	if u := n.accounts.LinkedUser(a.ID); u != nil {
		if same, err := lg.opens(ctx, u, password); err == nil && same && !lg.oneForBoth(a, u) {
			who.PasswordChangeReason = apitypes.PasswordReused
		}
	}
	return who, nil
}

// oneForBoth reports whether a password may open mailbox and administration: that of who has founded the
// company, until it has an office whose machine may be stolen.
func (lg *logins) oneForBoth(a *domain.Admin, u *domain.User) bool {
	return a.CredVersion == 1 && u.CredVersion == 1 &&
		!slices.ContainsFunc(lg.n.state.Members(), func(x *domain.Node) bool { return !x.Candidate() })
}

// opens reports whether a password that is kept here opens a mailbox.
func (lg *logins) opens(ctx context.Context, u *domain.User, password string) (bool, error) {
	verifier, err := lg.n.state.Verifier(u)
	if err != nil || verifier == "" {
		return false, err
	}
	return lg.check.Check(ctx, credential(u), verifier, password)
}

// IsMailbox implements ui.Deps.OpenMailbox.
func (lg *logins) IsMailbox(name string) bool {
	u, ok := lg.n.directories.UserByLogin(name)
	return ok && !u.Disabled && (u.Verifier != nil || lg.n.directories.Manages(u)) // the founder's may have no password
}

// AdminHasMailbox implements ui.Deps.AdminHasMailbox.
func (lg *logins) AdminHasMailbox(name string) bool {
	a, ok := lg.n.state.Admin(name)
	if !ok {
		return false
	}
	u := lg.n.accounts.LinkedUser(a.ID)
	return u != nil && lg.IsMailbox(u.Address)
}

// IsAdministrator implements ui.Deps.IsAdministrator. The mailbox is here: no other office is to see what
// may be the administrator's password.
func (lg *logins) IsAdministrator(name string) bool {
	_, ok := lg.n.state.Admin(name)
	u, person := lg.n.directories.UserByLogin(name)
	return ok && person && u.Home == lg.n.id
}

// resumeAdmin is ui.Deps.ResumeSession.
func (n *Node) resumeAdmin(account string) (apitypes.Actor, error) {
	if err := n.mayAdminister(); err != nil {
		return apitypes.Actor{}, err
	}
	for _, a := range n.state.Admins() {
		if accounts.AdminCredentialID(a) == account {
			return n.accounts.SessionActor(a), nil
		}
	}
	return apitypes.Actor{}, apitypes.Errorf(apitypes.Denied, "login", "Sign in again.")
}

// lookupAdmin implements ui.Deps.LookupAdmin.
func (n *Node) lookupAdmin(id mesh.ID) (ui.Admin, bool) {
	for _, a := range n.state.Admins() {
		if a.ID == id && n.mayAdminister() == nil {
			who := n.accounts.SessionActor(a)
			return ui.Admin{Actor: who, PasswordVersion: a.CredVersion, NotBefore: n.adminNotBefore(id), Created: a.Created.Std()}, who.Valid()
		}
	}
	return ui.Admin{}, false
}

// adminNotBefore implements ui.Deps.AdminNotBefore.
func (n *Node) adminNotBefore(id mesh.ID) int64 {
	return credentials.Account{ID: id, IsAdmin: true}.Factors(n.state).NotBefore
}

// SignedInUser implements ui.Deps.SignedInUser.
func (lg *logins) SignedInUser(r *http.Request) (portal.User, string) {
	p, ok := lg.n.userData.Portal().SessionUser(r)
	if a, is := lg.n.accounts.LinkedAdmin(p.ID); ok && is {
		return p, a.Name
	}
	return p, ""
}

// valueOrigins is where administrators may come from: apitypes.AdminNetworks.
const valueOrigins = "admins-from"

// ofOffice reports whether an address is one from which another office speaks: its people come
// from there too. So are those that an administrator has named.
func (n *Node) ofOffice(a netip.Addr) bool {
	if o, err := apitypes.ParseAdminNetworks(n.state.Settings().Values[valueOrigins]); err == nil && o.Allows(a) {
		return true
	}
	if n.life.CheckReady() != nil {
		return false
	}
	for _, p := range n.link.Peers() {
		if p.Addr.Addr().Unmap() == a {
			return true
		}
	}
	return false
}
