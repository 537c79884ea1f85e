package theft

import (
	"context"
	"crypto/rand"
	"fmt"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/accounts"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// protectedUser is eva at the branch-only office plzen, with a password, an app password and a passkey.
type protectedUser struct {
	t   *testing.T
	s   *Service
	id  mesh.ID
	do  func(domain.Body)
	ctx context.Context // of a company administrator
}

func newProtectedUser(t *testing.T) protectedUser {
	s, eva, do := withBranch(t)
	p := protectedUser{t, s, eva.ID, do, apitypes.WithActor(t.Context(), apitypes.Actor{Name: "root", Role: apitypes.CompanyAdmin})}
	p.protect(credentials.Account{ID: eva.ID})
	return p
}

func (p protectedUser) check(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p protectedUser) protect(account credentials.Account) {
	p.t.Helper()
	c := credentials.Change{AddPasskey: &credentials.Passkey{ID: []byte{1}, PublicKey: []byte{2}, RelyingParty: "company.test", Name: "Key"},
		PinIdentity: &credentials.Identity{Issuer: "https://provider.test", Subject: "1"}}
	if !account.IsAdmin {
		app, _, err := credentials.NewAppPassword(rand.Reader, account.ID, "Phone", time.Now())
		p.check(err)
		c.AddAppPassword = &app
	}
	p.check(p.s.d.EditCredentials(p.ctx, account, c))
}

func (p protectedUser) user() *domain.User {
	u, _ := p.s.state.User(p.id)
	return u
}

// fillAttributes adds notification devices up to the limit.
func (p protectedUser) fillAttributes() {
	filler := map[string]string{}
	for i := len(p.user().Attributes); i < domain.MaxAttributes; i++ {
		filler[fmt.Sprint("push.device.", i)] = "x"
	}
	p.do(&domain.UpdateUser{User: p.id, Attributes: filler})
}

func (p protectedUser) runDue() {
	p.t.Helper()
	todo, _ := p.s.due()
	for _, task := range todo {
		p.check(task(p.t.Context()))
	}
}

func TestTheftCoversAUserWhoHasMovedAway(t *testing.T) {
	p := newProtectedUser(t)
	p.do(&domain.SetHome{User: p.id, Home: 1})
	plzen, _ := p.s.state.Node(2)
	p.check(p.s.removeExposedCredentials(p.ctx, plzen, false))
	if accounts.HasCredentials(p.user()) {
		t.Error("the user keeps credentials that her former office knew")
	}
}

func TestTheftEndsEnrollmentFromAnywhere(t *testing.T) {
	p := newProtectedUser(t)
	state := p.s.state
	p.do(&domain.SetSettings{Values: map[string]string{signin.ModeKey.Name: string(signin.Required)}})
	other, _ := state.Login("anna@company.test")
	exposed, elsewhere := credentials.Account{ID: p.id}, credentials.Account{ID: other.ID}
	for _, account := range []credentials.Account{exposed, elsewhere} {
		p.check(p.s.d.EditCredentials(p.ctx, account,
			credentials.Change{RevokeAllAppPasswords: true, UnpinIdentity: true, ResetFactors: true, RecordWelcome: true}))
	}
	plzen, _ := state.Node(2)
	p.check(p.s.removeExposedCredentials(p.ctx, plzen, false))
	if f := exposed.Factors(state); f.ResetAt != 0 || f.WelcomedAt != 0 {
		t.Errorf("the stolen office's user has %+v", f)
	}
	if f := elsewhere.Factors(state); f.ResetAt == 0 || f.WelcomedAt == 0 {
		t.Errorf("another office's user has %+v", f)
	}
}

func TestTheftRemovesExposedCredentials(t *testing.T) {
	for _, wasCandidate := range []bool{false, true} {
		p := newProtectedUser(t)
		p.fillAttributes()
		p.do(&domain.SetSettings{Values: map[string]string{signin.ModeKey.Name: string(signin.Required)}})
		state, isKeyReplaced := p.s.state, false
		p.s.d.ReplaceCodeKey = func(context.Context) error { isKeyReplaced = true; return nil }
		rotate := api.RotateDKIMKeys.Handle(func(context.Context, api.None) ([]apitypes.DKIMKey, error) { return nil, nil })
		p.s.d.APIClient = func() *api.Client { return api.NewInProcessClient(api.Handler([]api.Route{rotate}, nil)) }
		other, _ := state.Login("anna@company.test")
		elsewhere := []credentials.Account{{ID: other.ID}, {ID: state.Admins()[0].ID, IsAdmin: true}}
		for _, account := range elsewhere {
			p.protect(account)
		}
		if report, err := p.s.TheftReport(p.ctx, "plzen"); err != nil || report.CredentialResets != 1 {
			t.Errorf("the report is %+v, %v", report, err)
		}
		p.do(&domain.RevokeNode{Node: 2})
		plzen, _ := state.Node(2)
		p.check(p.s.noteTheft(p.ctx, plzen, &record{Version: 1, Since: time.Now(), WasCandidate: wasCandidate, IsPending: true}))
		p.runDue()
		if f := credentials.FactorsOf(p.user()); accounts.HasCredentials(p.user()) || f.Identity != nil || f.NotBefore == 0 || f.ResetAt != 0 {
			t.Errorf("the stolen office's user has %+v", f)
		}
		for _, account := range elsewhere {
			if account.Factors(state).IsEnrolled() == wasCandidate || isKeyReplaced != wasCandidate {
				t.Errorf("candidate %v: %+v has %+v, key replaced %v", wasCandidate, account, account.Factors(state), isKeyReplaced)
			}
		}
	}
}
