package login

import (
	"context"
	"errors"
	"net/netip"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/passwords"
	"posthouse/mesh/domain"
)

// noDirectory implements Directories for a company without an LDAP directory.
type noDirectory struct {
	Directories
	state *domain.Machine
}

func (d noDirectory) UserByLogin(name string) (*domain.User, bool) { return d.state.Login(name) }
func (noDirectory) Manages(*domain.User) bool                      { return false }

// noRules implements signin.Rules for a company without access rules.
type noRules struct{ signin.Rules }

func (noRules) Allows(signin.Attempt) bool          { return true }
func (noRules) Decide(signin.Attempt) bool          { return true }
func (noRules) IsOfficeNetwork(signin.Attempt) bool { return false }

func TestSignInClearsOnlyTheDelayForItsOwnPassword(t *testing.T) {
	const name, password = "admin", "unrelated tulip ladder"
	hq := parttest.NewOffice(t)
	h, u := hq.Host(), hq.AddUser(name)
	verifier, err := passwords.NewWeakVerifier(password, h.Env.Random)
	if err != nil {
		t.Fatal(err)
	}
	sealed, err := hq.State.SealVerifier(u.ID, []byte(verifier), hq.ID)
	if err != nil {
		t.Fatal(err)
	}
	hq.Apply(&domain.SetPassword{User: u.ID, Verifier: sealed})
	gate := &signin.Gate{State: hq.State, Now: h.Now, Rules: noRules{}, Record: func(signin.Attempt, error) {}}
	s, err := New(h, Deps{Directories: func() Directories { return noDirectory{state: hq.State} }, Gate: func() *signin.Gate { return gate },
		WaitForCatchUp: func(context.Context) error { return nil }})
	if err != nil {
		t.Fatal(err)
	}
	from, now := netip.MustParseAddr("203.0.113.7"), time.Now()
	s.Failures.Failed(from, name, now)
	s.AdminFailures.Failed(from, name, now)
	if _, err := s.LogIn(t.Context(), signin.Request{Name: name, Password: password, Protocol: signin.IMAP, From: from}); err != nil {
		t.Fatal(err)
	}
	mailbox, admin := s.Failures.Failed(from, name, now), s.AdminFailures.Failed(from, name, now)
	if mailbox != time.Second || admin != 2*time.Second {
		t.Errorf("the next wrong password waits %v for the mailbox and %v for the administrator", mailbox, admin)
	}
}

func TestHomeRefusesAnUnverifiedFrontOffice(t *testing.T) {
	hq := parttest.NewOffice(t)
	brno, plzen := hq.AddOffice("brno", false), hq.AddUnverifiedOffice("plzen")
	gate := &signin.Gate{State: hq.State, Now: time.Now, Rules: noRules{}, Record: func(signin.Attempt, error) {}}
	if err := gate.Admit(signin.Attempt{Protocol: signin.Web, Via: brno.ID}); err != nil {
		t.Errorf("a sign-in through a verified office: %v", err)
	}
	s, err := New(hq.Host(), Deps{})
	if err != nil {
		t.Fatal(err)
	}
	_, guess := s.LogIn(api.WithPeer(t.Context(), plzen.ID), signin.Request{Name: "anna", Protocol: signin.PasswordCheck})
	attempt := signin.Attempt{Protocol: signin.Web, Via: plzen.ID}
	for what, err := range map[string]error{"password": guess, "sign-in": gate.Admit(attempt), "session": gate.Permit(attempt)} {
		if !errors.Is(err, passwords.AccessDenied) {
			t.Errorf("%s: got %v", what, err)
		}
	}
}
