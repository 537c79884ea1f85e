package credentials

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

var today = time.Date(2026, 12, 1, 8, 0, 0, 0, time.UTC)

// company is a domain state with one user and one administrator.
type company struct {
	t           *testing.T
	state       *domain.Machine
	index       uint64
	user, admin Account
}

func newCompany(t *testing.T) *company {
	t.Helper()
	c := &company{t: t, state: domain.NewMachine(), user: Account{ID: identity.NewID()}, admin: Account{identity.NewID(), true}}
	nodeKey, err := identity.Generate(rand.Reader)
	c.must(err)
	ring := identity.Keyring{Key: nodeKey, Node: 1}
	c.state.SetKeyring(ring)
	key, err := domain.NewCandidateKey(ring, nodeKey.SealKey())
	c.must(err)
	admin := domain.Admin{ID: c.admin.ID, Name: "jana"}
	admin.Verifier, err = domain.SealForCandidates(ring, admin.ID, []byte("verifier"), key)
	c.must(err)
	c.propose(&domain.Found{Lineage: mesh.ID{1}, Admin: admin, Key: *key,
		Node:   domain.AdmitNode{ID: 1, Name: "hq", Key: nodeKey.Hash(), Seal: nodeKey.SealKey(), Voter: true, Level: domain.Level},
		Domain: domain.Domain{ID: identity.NewID(), Name: "company.test"},
		User:   domain.User{ID: c.user.ID, Mailbox: mesh.MailboxID{1}, Address: "eva@company.test", Home: 1}})
	return c
}

func (c *company) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *company) propose(b domain.Body) {
	c.t.Helper()
	command, err := c.state.Prepare((&domain.Command{ID: identity.NewID(), Body: b}).Encode(), 1, today)
	c.must(err)
	c.index++
	result, err := c.state.ApplyResult(c.index, 1, command)
	c.must(errors.Join(err, result.Err()))
}

// edit applies a change and returns the code of its refusal, or "".
func (c *company) edit(account Account, change Change) string {
	c.t.Helper()
	command, err := change.Command(c.state, account, today)
	if e, ok := errors.AsType[*apitypes.Error](err); ok {
		return strings.TrimPrefix(e.Code, "credentials.")
	}
	if c.must(err); command != nil {
		c.propose(command)
	}
	return ""
}

func (c *company) want(code string, account Account, change Change) {
	c.t.Helper()
	if got := c.edit(account, change); got != code {
		c.t.Fatalf("%+v: refusal %q, want %q", change, got, code)
	}
}

func (c *company) eva() *domain.User {
	u, _ := c.state.User(c.user.ID)
	return u
}

func (c *company) newAppPassword(name string) (Change, string) {
	stored, password, err := NewAppPassword(rand.Reader, c.user.ID, name, today)
	c.must(err)
	return Change{AddAppPassword: &stored}, password
}

func nonce(b byte) []byte { return bytes.Repeat([]byte{b}, 16) }

func TestAppPasswordMatchesAsUsersTypeIt(t *testing.T) {
	c := newCompany(t)
	add, password := c.newAppPassword("Eva's iPhone")
	c.want("", c.user, add)
	c.want("", c.user, add) // a retry
	if !regexp.MustCompile(`^[a-z]{4}(-[a-z]{4}){5}$`).MatchString(password) || len(AppPasswordsOf(c.eva())) != 1 {
		t.Fatalf("%q, stored as %v", password, AppPasswordsOf(c.eva()))
	}
	for _, typed := range []string{password, strings.ToUpper(password), strings.ReplaceAll(password, "-", ""),
		strings.ReplaceAll(password, "-", " ") + " "} {
		if MatchAppPassword(c.eva(), typed) != add.AddAppPassword.ID {
			t.Errorf("%q does not match", typed)
		}
	}
	_, other := c.newAppPassword("not stored")
	for _, typed := range []string{"", other, password[1:], password + "a", "correct horse battery staple"} {
		if MatchAppPassword(c.eva(), typed) != "" {
			t.Errorf("%q matches", typed)
		}
	}
	if MatchAppPassword(&domain.User{ID: identity.NewID(), Attributes: c.eva().Attributes}, password) != "" {
		t.Error("the hash works for another user")
	}
	if LooksLikeAppPassword("abcd-efgh-jkmn-pqrs-tuvw-xyza") {
		t.Error("a main password of the same shape is taken for an app password")
	}
	c.want("", c.user, Change{RevokeAppPassword: add.AddAppPassword.ID})
	if MatchAppPassword(c.eva(), password) != "" || !LooksLikeAppPassword(password) || len(c.eva().Attributes) != 0 {
		t.Errorf("after revoking: %v", c.eva().Attributes)
	}
}

func TestLimitsFitTheDomainState(t *testing.T) {
	c := newCompany(t)
	longest := strings.Repeat("ž", MaxNameBytes/2)
	for range MaxAppPasswords {
		add, _ := c.newAppPassword(longest)
		c.want("", c.user, add)
	}
	for name, code := range map[string]string{"one more": "too-many", longest + "a": "name", " ": "name", "a\nb": "name", "\xff": "name"} {
		add, _ := c.newAppPassword(name)
		c.want(code, c.user, add)
	}
	for _, x := range []struct {
		account        Account
		keyBytes, fits int
	}{{c.user, 77, MaxPasskeys}, {c.admin, 272, 6}} { // ES256 and RS256
		c.want("", x.account, Change{SetAuthenticator: &Authenticator{Nonce: nonce(1)}, SetRecoveryCodes: &RecoveryCodes{Nonce: nonce(2)}})
		for i := range MaxPasskeys + 1 {
			code := c.edit(x.account, Change{AddPasskey: &Passkey{ID: bytes.Repeat([]byte{byte(i)}, 64), PublicKey: make([]byte, x.keyBytes),
				RelyingParty: "company.test", Name: longest, Created: today.Unix()}})
			if (code == "") != (i < x.fits) || code != "" && code != "too-many" {
				t.Errorf("passkey %d of %d bytes: %q", i+1, x.keyBytes, code)
			}
		}
		c.want("", x.account, Change{SignOutEverywhere: true, UseRecoveryCodes: &RecoveryCodes{Nonce: nonce(2), Used: 1<<10 - 1}})
	}
}

func TestEnrollmentNeedsRoomForBothAttributes(t *testing.T) {
	c := newCompany(t)
	attributes := map[string]string{}
	for i := range domain.MaxAttributes - 1 {
		attributes[fmt.Sprint("other.", i)] = "x"
	}
	c.propose(&domain.UpdateUser{User: c.user.ID, Attributes: attributes})
	add, _ := c.newAppPassword("phone")
	c.want("no-room", c.user, add)
	c.propose(&domain.UpdateUser{User: c.user.ID, Attributes: map[string]string{"other.0": ""}})
	c.want("", c.user, add)
	c.want("", c.user, Change{SetAuthenticator: &Authenticator{Nonce: nonce(1)}})
}

func TestFactorChanges(t *testing.T) {
	c := newCompany(t)
	for _, account := range []Account{c.user, c.admin} {
		enroll := Change{IfNotEnrolled: true, SetAuthenticator: &Authenticator{Nonce: nonce(1)},
			SetRecoveryCodes: &RecoveryCodes{Nonce: nonce(2)}}
		c.want("", account, enroll)
		c.want("enrolled", account, Change{IfNotEnrolled: true, SetAuthenticator: &Authenticator{Nonce: nonce(9)}})
		c.want("", account, Change{UseRecoveryCodes: &RecoveryCodes{Nonce: nonce(2), Used: 4}})
		c.want("", account, Change{UseRecoveryCodes: &RecoveryCodes{Nonce: nonce(3), Used: 1}})
		c.want("", account, Change{SetRecoveryCodes: &RecoveryCodes{Nonce: nonce(2)}}) // a retry must not revive used codes
		if f := account.Factors(c.state); !f.IsEnrolled() || f.Recovery.Used != 4 || f.NotBefore != 0 {
			t.Errorf("%+v, %+v", f, f.Recovery)
		}
		c.want("", account, Change{SignOutEverywhere: true})
		c.want("", account, Change{ResetFactors: true})
		if f := account.Factors(c.state); f.IsEnrolled() || f.Recovery != nil || f.NotBefore != today.Unix()+1 || f.ResetAt != today.Unix() {
			t.Errorf("after signing out and a reset in the same second: %+v", f)
		}
		c.want("", account, enroll)
		c.want("", account, Change{RemoveAuthenticator: true})
		if f := account.Factors(c.state); f.IsEnrolled() || f.Recovery != nil || f.ResetAt != 0 {
			t.Errorf("after removing the last factor: %+v", f)
		}
	}
	c.want("", c.user, Change{PinIdentity: &Identity{"https://id.example", "1"}})
	c.want("identity", c.user, Change{PinIdentity: &Identity{"https://id.example", "2"}})
	c.want("account", Account{ID: c.admin.ID}, Change{SignOutEverywhere: true})
	c.propose(&domain.UpdateUser{User: c.user.ID, Disabled: new(true)})
	c.want("disabled", c.user, Change{SetAuthenticator: &Authenticator{Nonce: nonce(1)}})
}

func TestUnreadableFactorsCountAsEnrolledUntilReset(t *testing.T) {
	c := newCompany(t)
	c.propose(&domain.UpdateUser{User: c.user.ID, Attributes: map[string]string{FactorsAttribute.Name: "ogECAqA"}}) // version 2
	add, _ := c.newAppPassword("phone")
	c.want("", c.user, add)
	c.want("unreadable", c.user, Change{SignOutEverywhere: true})
	if !FactorsOf(c.eva()).IsEnrolled() {
		t.Error("the password alone would sign in")
	}
	c.want("", c.user, Change{ResetFactors: true})
	if FactorsOf(c.eva()).IsEnrolled() {
		t.Error("the reset had no effect")
	}
}

// Values as the first version stored them.
const (
	storedAppPasswords = "ogEBAoGkAWgwMTAyMDMwNAJYIDuIjOg3x7AVon8zpZZn5zmffMiTYDtl7y3LTSuoeEOnA2VQaG9uZQQaaw5+gA"
	storedFactors      = "ogEBAqYBogFQAQEBAQEBAQEBAQEBAQEBAQIKAoGmAUEBAkECA2xjb21wYW55LnRlc3QEZkxhcHRvcAULBhhdA6IBUA" +
		"ICAgICAgICAgICAgICAgICBQQMBaIBcmh0dHBzOi8vaWQuZXhhbXBsZQJiNDIGDQ"
)

func TestStoredFormats(t *testing.T) {
	u := &domain.User{ID: mesh.ID{7}, Attributes: map[string]string{"signin.apps": storedAppPasswords, "signin.factors": storedFactors}}
	if id := MatchAppPassword(u, "mkze-kwny-cfpp-tnaj-cbdt-yndf"); id != "01020304" || AppPasswordsOf(u)[0].Name != "Phone" {
		t.Errorf("app password %q of %+v", id, AppPasswordsOf(u))
	}
	want := Factors{Authenticator: &Authenticator{Nonce: nonce(1), Created: 10}, Recovery: &RecoveryCodes{Nonce: nonce(2), Used: 5},
		Passkeys:  []Passkey{{ID: []byte{1}, PublicKey: []byte{2}, RelyingParty: "company.test", Name: "Laptop", Created: 11, Flags: 93}},
		NotBefore: 12, Identity: &Identity{Issuer: "https://id.example", Subject: "42"}, ResetAt: 13}
	if got := FactorsOf(u); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v", got)
	}
}

func FuzzStoredValues(f *testing.F) {
	f.Add(storedAppPasswords, "abcd-efgh-jkmn-pqrs-tuvw-xyza")
	f.Add(storedFactors, strings.Repeat("İ", 12))
	f.Fuzz(func(t *testing.T, value, password string) {
		u := &domain.User{Attributes: map[string]string{AppPasswordsAttribute.Name: value, FactorsAttribute.Name: value}}
		if MatchAppPassword(u, password) != "" && !LooksLikeAppPassword(password) {
			t.Error("a match that does not look like an app password")
		}
		if text, err := (Change{ResetFactors: true}).editFactors(value, today); err != nil || parseFactors(text).IsEnrolled() {
			t.Errorf("a reset leaves %q, %v", text, err)
		}
	})
}
