package accounts

import (
	"context"
	"errors"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/security/credentials"
	"posthouse/mesh/domain"
)

// sessionStamp returns what a session records of its user. The session ends when it changes.
func sessionStamp(u *domain.User) credentials.SignIn {
	return credentials.SignIn{PasswordVersion: u.CredVersion, NotBefore: credentials.FactorsOf(u).NotBefore}
}

// propose submits a command as any part of this office does. In contrast, do ends no sessions, as after a crash.
func (p protectedUser) propose(body domain.Body) {
	p.t.Helper()
	_, err := p.acc.h.Company.Propose(p.ctx, body)
	p.check(err)
}

func (p protectedUser) setDisabled(isDisabled bool) domain.Body {
	return &domain.UpdateUser{User: p.id, Disabled: &isDisabled}
}

func TestEnablingRevivesNoSessions(t *testing.T) {
	p := newProtectedUser(t)
	p.check(p.acc.CreateAdministrator(p.ctx, apitypes.AdministratorChange{User: new(evaAddress), Password: "unrelated tulip ladder"}))
	a, _ := p.acc.LinkedAdmin(p.id)
	adminStamp := func() int64 { return credentials.Account{ID: a.ID, IsAdmin: true}.Factors(p.acc.state).NotBefore }
	for name, c := range map[string]struct{ disable, enable func(domain.Body) }{
		"both times":         {p.propose, p.propose},
		"only when enabled":  {p.do, p.propose},
		"only when disabled": {p.propose, p.do},
	} {
		user, admin := sessionStamp(p.user()), adminStamp()
		c.disable(p.setDisabled(true))
		c.enable(p.setDisabled(false))
		if sessionStamp(p.user()) == user || adminStamp() == admin {
			t.Errorf("%s: the user's or the administrator's sessions work again", name)
		}
	}
	before := sessionStamp(p.user())
	if p.propose(p.setDisabled(false)); sessionStamp(p.user()) != before {
		t.Error("a directory sync that leaves the user enabled ended the sessions")
	}
	p.do(&domain.DeleteUser{User: p.id})
	if p.propose(&domain.RestoreUser{User: p.id}); sessionStamp(p.user()) == before {
		t.Error("after a deletion and a restore, the sessions work again")
	}
	if u := p.user(); u.Verifier == nil || len(credentials.AppPasswordsOf(u)) != 1 || !credentials.FactorsOf(u).IsEnrolled() {
		t.Error("the user lost a credential")
	}
}

func TestEnablingKeepsTheWelcomeLink(t *testing.T) {
	p := newProtectedUser(t)
	u, _ := p.acc.state.Login("person1@company.test")
	p.id = u.ID
	sign, now := func(string, []byte) []byte { return nil }, p.acc.h.Company.Now()
	p.do(&domain.UpdateUser{User: u.ID, Attributes: map[string]string{SetupLinkAttribute.Name: NewSetupLink(sign, u, now)}})
	p.propose(p.setDisabled(true))
	p.propose(p.setDisabled(false))
	if code := SetupCode(sign, p.user(), now); code == "" || sessionStamp(p.user()) == sessionStamp(u) {
		t.Errorf("the link's code is %q, and sessions need %+v", code, sessionStamp(p.user()))
	}
}

func TestEnablingFailsIfSessionsCannotBeEnded(t *testing.T) {
	p := newProtectedUser(t)
	propose, errNoMaster := companyOf(p.acc).propose, errors.New("no master")
	p.acc.d.EditCredentials = func(context.Context, credentials.Account, credentials.Change) error { return errNoMaster }
	companyOf(p.acc).propose = func(ctx context.Context, body domain.Body) (domain.Result, error) {
		if _, ok := body.(*domain.SetPassword); ok {
			return domain.Result{}, errNoMaster
		}
		return propose(ctx, body)
	}
	p.propose(p.setDisabled(true))
	if _, err := propose(p.ctx, p.setDisabled(false)); err == nil || !p.user().Disabled {
		t.Errorf("enabling returned %v", err)
	}
}
