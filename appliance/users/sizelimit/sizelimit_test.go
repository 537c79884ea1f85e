package sizelimit

import (
	"strings"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/core/part/parttest"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
	"posthouse/transport"
)

const mb = 1 << 20

// newChecker returns a company whose main domain has a limit of 10 MB. strict.test has 2 MB, and free.test none.
func newChecker(t *testing.T) Checker {
	o := parttest.NewOffice(t)
	values := map[string]string{"domain.outgoing-limit." + o.State.LocalDomains()[0].ID.String(): "10485760"}
	for name, limit := range map[string]int64{"strict.test": 2 * mb, "free.test": 0} {
		d := domain.Domain{ID: identity.NewID(), Name: name}
		o.Apply(&domain.PutDomain{Domain: d})
		values[DomainKey(d.ID).Name] = Text(limit)
	}
	o.Apply(&domain.SetSettings{Values: values})
	for name, stored := range map[string]string{"small": "1048576", "large": "20971520", "exempt": "-1"} {
		o.Apply(&domain.UpdateUser{User: o.AddUser(name).ID, Aliases: &[]string{name + "@free.test"},
			Attributes: map[string]string{"outgoing-limit": stored}})
	}
	return Checker{o.State, func(_ *transport.Envelope, rcpts []transport.Recipient) int { return len(rcpts) }}
}

func TestWhichLimitApplies(t *testing.T) {
	c, external := newChecker(t), []transport.Recipient{{Address: "customer@example.net"}}
	for _, tc := range []struct {
		name, login, from, author string
		limit                     int64
		owner                     string
	}{
		{"domain", "anna", "anna@company.test", "", 10 * mb, "domain company.test"},
		{"lower own limit", "small", "small@company.test", "", mb, "user small@company.test"},
		{"higher own limit", "large", "large@company.test", "", 20 * mb, "user large@company.test"},
		{"exempt", "exempt", "exempt@company.test", "", 0, ""},
		{"null sender", "anna", "", "", 10 * mb, "domain company.test"},
		{"alias in a domain without a limit", "small", "small@free.test", "", mb, "user small@company.test"},
		{"as an exempt colleague", "anna", "exempt@company.test", "", 10 * mb, "domain company.test"},
		{"as a limited colleague", "exempt", "small+tag@company.test", "", mb, "user small@company.test"},
		{"as a stricter domain", "anna", "info@strict.test", "", 2 * mb, "domain strict.test"},
		{"stricter domain only in From", "anna", "anna@company.test", "info@STRICT.test", 2 * mb, "domain strict.test"},
		{"own limit overrides every domain", "large", "info@strict.test", "", 20 * mb, "user large@company.test"},
		{"device", "", "scanner@strict.test", "", 2 * mb, "domain strict.test"},
		{"device in a domain without a limit", "", "scanner@free.test", "", 0, ""},
		{"device with a user's address", "", "large@company.test", "", 20 * mb, "user large@company.test"},
		{"program with a foreign address", "", "root@example.org", "", 10 * mb, "domain company.test"},
	} {
		env := &transport.Envelope{Origin: transport.OriginDevice, From: tc.from}
		if tc.login != "" {
			env.Origin, env.Login = transport.OriginSubmission, tc.login+"@company.test"
		}
		if tc.limit == 0 {
			if f := c.Check(env, external, 100*mb, tc.author); f != nil {
				t.Errorf("%s: %v", tc.name, f)
			}
			continue
		}
		if f := c.Check(env, external, tc.limit, tc.author); f != nil {
			t.Errorf("%s, at the limit: %v", tc.name, f)
		}
		if f := c.Check(env, external, tc.limit+1, tc.author); f == nil || f.Code != 552 || !strings.Contains(f.Text, tc.owner+" is") {
			t.Errorf("%s, above the limit: got %v, want the limit of the %s", tc.name, f, tc.owner)
		}
		if f := c.Check(env, nil, 100*mb, tc.author); f != nil {
			t.Errorf("%s, without external recipients: %v", tc.name, f)
		}
	}
	for _, origin := range []transport.Origin{transport.OriginOutside, transport.OriginLocal} {
		if f := c.Check(&transport.Envelope{Origin: origin, From: "small@company.test"}, external, 100*mb); f != nil {
			t.Errorf("origin %v: %v", origin, f)
		}
	}
}

func TestRefusalNamesBothSizesInEveryLanguage(t *testing.T) {
	env := &transport.Envelope{Origin: transport.OriginDevice, From: "scanner@company.test"}
	text := newChecker(t).Check(env, make([]transport.Recipient, 1), 10*mb+1).Text
	for code, want := range map[string]string{
		"en": "The message is 10.1 MB, but the size limit for external mail from the domain company.test is 10 MB. Remove",
		"de": "Die Nachricht ist 10,1 MB groß, aber das Größenlimit für externe E-Mails der Domäne company.test beträgt 10 MB. Entfernen",
		"cs": "Zpráva má 10,1 MB, ale limit velikosti externí pošty z domény company.test je 10 MB. Odeberte",
	} {
		if got := strings.ReplaceAll(i18n.ByCode(code).Translate(text), "\u00a0", " "); !strings.HasPrefix(got, want) {
			t.Errorf("%s: %s", code, got)
		}
	}
}

func TestValidate(t *testing.T) {
	if err := Validate(new(int64(mb))); err != nil {
		t.Error(err)
	}
	for limit, want := range map[int64]string{mb - 1: "at least 1 MB", -2: "at least 1 MB"} {
		if err := Validate(&limit); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%d: got %v, want %q", limit, err, want)
		}
	}
	for _, limit := range []int64{0, apitypes.NoOutgoingLimit} {
		if err := Validate(&limit); err != nil {
			t.Errorf("cannot remove a limit with %d: %v", limit, err)
		}
	}
}
