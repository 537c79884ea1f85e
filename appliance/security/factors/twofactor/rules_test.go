package twofactor

import (
	"net/http/httptest"
	"testing"
	"time"

	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/portal"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

// The offices. Only hq is a candidate, and Eva's home is praha.
const hq, praha, brno mesh.NodeID = 1, 2, 3

const day = 24 * time.Hour

// privateNetworks are access rules that take private addresses for the offices' networks.
type privateNetworks struct{ signin.Rules }

func (privateNetworks) IsOfficeNetwork(a signin.Attempt) bool { return a.From.IsPrivate() }

// company has a Flow at each office, with one shared state.
type company struct {
	t *testing.T
	*parttest.Company
	now   time.Time
	flows map[mesh.NodeID]*Flow
	eva   Subject
}

func newCompany(t *testing.T) *company {
	first := parttest.NewOffice(t)
	c := &company{t: t, Company: first.Company, now: time.Unix(1_800_000_000, 0), flows: map[mesh.NodeID]*Flow{},
		eva: Subject{Account: credentials.Account{ID: first.AddUser("eva").ID}, PasswordVersion: 1, User: portal.User{Home: praha}}}
	for _, o := range []*parttest.Office{first, c.AddOffice("praha", false), c.AddOffice("brno", false)} {
		o.Env.Now = func() time.Time { return c.now }
		c.flows[o.ID] = &Flow{state: c.State, d: Deps{Host: o.Host(), Sign: o.Key.Sign,
			Gate: &signin.Gate{State: c.State, Now: o.Env.Now, Rules: privateNetworks{}}}}
	}
	return c
}

func (c *company) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *company) set(key, value string) {
	c.Apply(&domain.SetSettings{Values: map[string]string{key: value}})
}

func TestTicketValidity(t *testing.T) {
	for _, test := range []struct {
		name   string
		issuer mesh.NodeID
		change func(*company)
		want   bool
	}{
		{"from the home", praha, nil, true},
		{"from a candidate", hq, nil, true},
		{"from another branch-only office", brno, nil, false},
		{"for another user", hq, func(c *company) { c.eva.ID = identity.NewID() }, false},
		{"for an administrator with the same ID", hq, func(c *company) { c.eva.IsAdmin = true }, false},
		{"after a new password", hq, func(c *company) { c.eva.PasswordVersion++ }, false},
		{"after signing out everywhere", hq, func(c *company) { c.eva.NotBefore++ }, false},
		{"after a change of provider", hq, func(c *company) { c.set(signin.ProviderEpochKey.Name, "new") }, false},
		{"after ten minutes", hq, func(c *company) { c.now = c.now.Add(10 * time.Minute) }, false},
	} {
		c := newCompany(t)
		c.set(signin.ProviderEpochKey.Name, "old")
		c.eva.Proof.Method = signin.SingleSignOn
		text := c.flows[test.issuer].issue(verifyTicket, c.eva).text
		if test.change != nil {
			test.change(c)
		}
		got := parseTicket(verifyTicket, text)
		if c.flows[hq].isValid(got, c.eva) != test.want || got.Method != signin.SingleSignOn {
			t.Errorf("%s: want valid = %v for %+v", test.name, test.want, got.statement)
		}
		if c.flows[hq].isValid(parseTicket(trustTicket, text), c.eva) {
			t.Errorf("%s: the ticket is valid as a trust cookie", test.name)
		}
	}
}

func TestMayEnroll(t *testing.T) {
	const outside, inside = "203.0.113.7:1", "10.0.0.7:1"
	after := func(change credentials.Change, age time.Duration) func(*company) {
		return func(c *company) {
			command, err := change.Command(c.State, c.eva.Account, c.now.Add(-age))
			c.must(err)
			c.Apply(command)
		}
	}
	for _, test := range []struct {
		name, from string
		change     func(*company)
		want       bool
	}{
		{"the password alone", outside, nil, false},
		{"an old session", outside, func(c *company) { c.eva.SignedInAt = c.now.Add(-day) }, false},
		{"an office network", inside, nil, true},
		{"single sign-on", outside, func(c *company) { c.eva.Proof.Method = signin.SingleSignOn }, true},
		{"the mode optional", outside, func(c *company) { c.set(signin.ModeKey.Name, "optional") }, true},
		{"the grace period", outside, func(c *company) { c.set(signin.DeadlineKey.Name, c.now.Add(day).Format(time.RFC3339)) }, true},
		{"a new account", outside, func(c *company) { c.eva.Created = c.now.Add(-6 * day) }, true},
		{"an old account", outside, func(c *company) { c.eva.Created = c.now.Add(-7 * day) }, false},
		{"a recent reset", outside, after(credentials.Change{ResetFactors: true}, 6*day), true},
		{"an old reset", outside, after(credentials.Change{ResetFactors: true}, 7*day), false},
		{"a recent welcome link", outside, after(credentials.Change{RecordWelcome: true}, 6*day), true},
		{"an old welcome link", outside, after(credentials.Change{RecordWelcome: true}, 7*day), false},
	} {
		c := newCompany(t)
		c.set(signin.ModeKey.Name, "required")
		if test.change != nil {
			test.change(c)
		}
		r := httptest.NewRequest("POST", "/me/login", nil)
		r.RemoteAddr = test.from
		if got := c.flows[hq].mayEnroll(r, c.eva); got != test.want {
			t.Errorf("%s: got %v, want %v", test.name, got, test.want)
		}
	}
}
