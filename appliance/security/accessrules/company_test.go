package accessrules

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/accounts"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

const plzen mesh.NodeID = 2

type (
	when    = apitypes.AccessConditions
	newRule = apitypes.NewAccessRule
)

func list(entries ...string) []string { return entries }

// company is the master, praha, and the branch-only office plzen. It has these accounts:
//
//	eva       at praha, linked to the administrator jana
//	petr      at plzen, in contractors through the group agency
//	temp-ida  at praha, in contractors through an alias
//	karel     an administrator without a mailbox
type company struct {
	*Service
	t            *testing.T
	praha, plzen *parttest.Office
	state        *domain.Machine
	zone         *time.Location
	now          time.Time // a Tuesday, 09:00 in zone
	ids          map[string]mesh.ID
	adminsFrom   string
}

func newCompany(t *testing.T) *company {
	t.Helper()
	o := parttest.NewOffice(t)
	c := &company{t: t, praha: o, plzen: o.AddOffice("plzen", false), state: o.State, now: time.Date(2026, 12, 1, 8, 0, 0, 0, time.UTC)}
	o.Name, o.Env.Now = "praha", func() time.Time { return c.now }
	c.ids = map[string]mesh.ID{"eva": o.User("anna").ID, "petr": c.plzen.AddUser("petr").ID, "temp-ida": o.AddUser("temp-ida").ID,
		"domain": c.state.LocalDomains()[0].ID, "agency": identity.NewID(), "contractors": identity.NewID()}
	c.apply(&domain.UpdateNode{Node: o.ID, Name: &o.Name})
	c.apply(&domain.UpdateUser{User: c.ids["eva"], Address: new("eva@company.test")})
	c.apply(&domain.SetSettings{Values: map[string]string{part.TimeZoneSetting.Name: "Europe/Prague"}})
	c.zone = o.Host().Company.TimeZone()
	for _, name := range list("jana", "karel") {
		c.ids[name] = identity.NewID()
		verifier, err := c.state.SealAdmin(c.ids[name], []byte("verifier"))
		c.must(err)
		c.apply(&domain.CreateAdmin{Admin: domain.Admin{ID: c.ids[name], Name: name, Verifier: verifier}})
	}
	c.apply(&domain.DeleteAdmin{ID: o.AdminID})
	c.apply(&domain.UpdateUser{User: c.ids["eva"],
		Attributes: map[string]string{accounts.AdministratorAttribute.Name: "1 " + c.ids["jana"].String() + " 0"}})
	c.apply(&domain.PutAlias{Alias: domain.Alias{ID: identity.NewID(), Address: "temps@company.test", Targets: c.targets("temp-ida")}})
	c.apply(&domain.PutGroup{Group: domain.Group{ID: c.ids["agency"], Address: "agency@company.test", Members: c.targets("petr")}})
	c.apply(&domain.PutGroup{Group: domain.Group{ID: c.ids["contractors"], Address: "contractors@company.test",
		Members: append(c.targets("agency"), domain.Target{Address: "temps@company.test"})}})
	c.restart()
	return c
}

func (c *company) restart() {
	c.Service = New(c.praha.Host(), Deps{AdminNetworks: func() apitypes.AdminNetworks {
		networks, err := apitypes.ParseAdminNetworks(c.adminsFrom)
		c.must(err)
		return networks
	}})
}

func (c *company) targets(name string) []domain.Target { return []domain.Target{{ID: c.ids[name]}} }

func (c *company) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *company) apply(b domain.Body) {
	c.t.Helper()
	c.praha.Apply(b)
}

func (c *company) add(r newRule) apitypes.AccessRule {
	c.t.Helper()
	added, err := c.addRule(c.t.Context(), r)
	c.must(err)
	return added
}

func (c *company) deny(conditions, exceptions when) apitypes.AccessRule {
	c.t.Helper()
	return c.add(newRule{Action: "deny", When: conditions, Except: exceptions})
}

func (c *company) define(network string, addresses ...string) {
	c.t.Helper()
	_, err := c.setNetwork(c.t.Context(), apitypes.NetworkDefinition{Name: network, Addresses: addresses})
	c.must(err)
}

func (c *company) listed() []apitypes.AccessRule {
	c.t.Helper()
	all, err := c.listRules(c.t.Context())
	c.must(err)
	return all.Rules
}

func (c *company) alerts() (texts string) {
	c.conditions(c.now, func(a alerts.Condition) { texts += a.Name + ": " + a.Text })
	return texts
}

// attempt returns Eva's IMAP sign-in from 203.0.113.7 with her main password, changed by words such as "as=petr".
// The word "at=DAY_TIME" sets the clock.
func (c *company) attempt(words string) signin.Attempt {
	c.t.Helper()
	a := signin.Attempt{Account: credentials.Account{ID: c.ids["eva"]}, Protocol: signin.IMAP, From: netip.MustParseAddr("203.0.113.7"),
		Proof: signin.Proof{Method: signin.Password}}
	for word := range strings.FieldsSeq(words) {
		switch key, value, _ := strings.Cut(word, "="); key {
		case "as":
			a.Account.ID = c.ids[value]
		case "admin":
			a.Account, a.Protocol = credentials.Account{ID: c.ids[value], IsAdmin: true}, signin.Admin
		case "protocol":
			a.Protocol = signin.Protocol(value)
		case "from":
			a.From, _ = netip.ParseAddr(value)
		case "via":
			a.Via = plzen
		case "method":
			a.Method = signin.Method(value)
		case "factor":
			a.Factor = signin.Factor(value)
		case "at":
			at, err := parseMoment(strings.Replace(value, "_", " ", 1), c.now.In(c.zone))
			c.must(err)
			c.now = at.UTC()
		default:
			c.t.Fatalf("unknown word %q", word)
		}
	}
	return a
}

// expect checks the decision for each attempt.
func (c *company) expect(isAllowed bool, attempts ...string) {
	c.t.Helper()
	for _, words := range attempts {
		if got := c.Allows(c.attempt(words)); got != isAllowed {
			c.t.Errorf("attempt %q: allowed is %v, want %v", words, got, isAllowed)
		}
	}
}

func (c *company) expectError(want string, err error) {
	c.t.Helper()
	if e, ok := errors.AsType[*apitypes.Error](err); !ok || !strings.Contains(e.Text, want) {
		c.t.Errorf("got error %v, want %q", err, want)
	}
}

func errorOf[T any](_ T, err error) error { return err }
