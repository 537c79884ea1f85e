package accounts

import (
	"testing"

	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/signin"
	"posthouse/mesh/domain"
)

func TestTheftCoversAUserWhoHasMovedAway(t *testing.T) {
	p := newProtectedUser(t)
	p.do(&domain.SetHome{User: p.id, Home: 1})
	plzen, _ := p.acc.state.Node(2)
	p.check(p.acc.removeExposedCredentials(p.ctx, plzen, false))
	if hasCredentials(p.user()) {
		t.Error("the user keeps credentials that her former office knew")
	}
}

func TestTheftEndsEnrollmentFromAnywhere(t *testing.T) {
	p := newProtectedUser(t)
	state := p.acc.state
	p.do(&domain.SetSettings{Values: map[string]string{signin.ModeKey: string(signin.Required)}})
	other, _ := state.Login("person1@company.test")
	exposed, elsewhere := credentials.Account{ID: p.id}, credentials.Account{ID: other.ID}
	for _, account := range []credentials.Account{exposed, elsewhere} {
		p.check(p.acc.d.EditCredentials(p.ctx, account,
			credentials.Change{RevokeAllAppPasswords: true, UnpinIdentity: true, ResetFactors: true, RecordWelcome: true}))
	}
	plzen, _ := state.Node(2)
	p.check(p.acc.removeExposedCredentials(p.ctx, plzen, false))
	if f := exposed.Factors(state); f.ResetAt != 0 || f.WelcomedAt != 0 {
		t.Errorf("the stolen office's user has %+v", f)
	}
	if f := elsewhere.Factors(state); f.ResetAt == 0 || f.WelcomedAt == 0 {
		t.Errorf("another office's user has %+v", f)
	}
}
