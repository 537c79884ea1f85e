package factors

import (
	"bytes"
	"encoding/json"
	"testing"
	"time"

	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/factors/factorstest"
	"posthouse/appliance/security/signin"
	"posthouse/mesh/domain"
)

const (
	hqHost   = "hq.company.test"
	hqOrigin = "https://" + hqHost
)

func (o *office) addPasskey(account credentials.Account) *factorstest.Authenticator {
	o.t.Helper()
	key := &factorstest.Authenticator{}
	options, err := o.BeginPasskeyRegistration(account, hqHost)
	o.must(err)
	response := key.Register(options, hqOrigin)
	passkey, err := o.FinishPasskeyRegistration(account, hqHost, "Laptop", response)
	o.must(err)
	if _, err := o.FinishPasskeyRegistration(account, hqHost, "Laptop", response); err == nil {
		o.t.Error("a registration challenge works twice")
	}
	o.must(o.edit(o.t.Context(), account, credentials.Change{AddPasskey: passkey}))
	return key
}

func (o *office) challenge(account credentials.Account, host string) json.RawMessage {
	o.t.Helper()
	options, err := o.BeginPasskey(account, host)
	o.must(err)
	return options
}

func TestPasskeysByHostName(t *testing.T) {
	c := newCompany(t)
	c.Apply(&domain.SetSettings{ClientName: new("mail.company.test")})
	c.Apply(&domain.UpdateNode{Node: c.praha.node.ID, ClientName: new("mail.firma.co.uk")})
	evas, admins := c.hq.addPasskey(c.eva), c.hq.addPasskey(c.admin)
	c.shop.cut(true)
	for _, tc := range []struct {
		host                      string
		canAdd, forUser, forAdmin bool
	}{
		{"hq.company.test", true, true, true},
		{"mail.company.test:8443", true, true, true},
		{"praha.company.test", false, true, true}, // its certificate is not trusted
		{"shop.company.test", true, true, false},
		{"mail.firma.co.uk", true, false, false},
		{"www.company.test", false, false, false},
		{"hq.company.test.example.com", false, false, false},
		{"10.0.0.1", false, false, false},
		{"[::1]:443", false, false, false},
		{"", false, false, false},
	} {
		works := func(o *office, account credentials.Account, key *factorstest.Authenticator) bool {
			options, err := o.BeginPasskey(account, tc.host)
			if o.CanUsePasskey(account, tc.host) != (err == nil) {
				t.Errorf("%s: CanUsePasskey disagrees with %v", tc.host, err)
			}
			return err == nil && o.VerifyPasskey(signin.Attempt{Account: account}, tc.host, key.Assert(options, "https://"+tc.host)) == nil
		}
		_, err := c.hq.BeginPasskeyRegistration(c.eva, tc.host)
		got := [4]bool{err == nil, c.hq.CanAddPasskey(c.eva, tc.host), works(c.shop, c.eva, evas), works(c.praha, c.admin, admins)}
		if want := [4]bool{tc.canAdd, tc.canAdd, tc.forUser, tc.forAdmin}; got != want {
			t.Errorf("%s: %v, want %v", tc.host, got, want)
		}
	}
	if at, _ := c.hq.siteOf(c.eva, "mail.firma.co.uk"); at.relyingParty != "firma.co.uk" {
		t.Errorf("relying party %q", at.relyingParty)
	}
}

func TestPasskeyRefusals(t *testing.T) {
	withCompany(t, func(t *testing.T, c *company) {
		o := c.hq
		key, evas := o.addPasskey(c.admin), o.addPasskey(c.eva)
		verify := func(response []byte) error {
			return o.VerifyPasskey(signin.Attempt{Account: c.admin}, hqHost, response)
		}
		late := key.Assert(o.challenge(c.admin, hqHost), hqOrigin)
		time.Sleep(challengeLifetime + time.Second)
		fresh := func() []byte { return o.challenge(c.admin, hqHost) }
		good := key.Assert(fresh(), hqOrigin)
		for range 1000 { // a password thief's requests displace nothing
			fresh()
		}
		c.must(verify(good))
		registration, err := o.BeginPasskeyRegistration(c.admin, hqHost)
		c.must(err)
		cases := map[string][]byte{
			"replayed":                   good,
			"expired":                    late,
			"relayed by a branch":        key.Assert(fresh(), "https://shop.company.test"),
			"another port":               key.Assert(fresh(), hqOrigin+":8443"),
			"another relying party":      key.Assert(bytes.Replace(fresh(), []byte(`"company.test"`), []byte(`"`+hqHost+`"`), 1), hqOrigin),
			"another account's key":      evas.Assert(fresh(), hqOrigin),
			"another account's request":  key.Assert(o.challenge(c.eva, hqHost), hqOrigin),
			"another office's challenge": key.Assert(c.praha.challenge(c.admin, hqHost), hqOrigin),
			"registration challenge":     key.Assert(bytes.Replace(registration, []byte("{"), []byte(`{"rpId":"company.test",`), 1), hqOrigin),
			"too large":                  append(key.Assert(fresh(), hqOrigin), bytes.Repeat([]byte(" "), MaxResponseBytes)...),
		}
		for name, response := range cases {
			if verify(response) == nil {
				t.Errorf("%s: accepted", name)
			}
		}
		if len(c.failures) != len(cases) || c.failures[0] != signin.Passkey {
			t.Errorf("recorded %v", c.failures)
		}
		pending := key.Assert(fresh(), hqOrigin)
		c.must(o.edit(t.Context(), c.admin, credentials.Change{ResetFactors: true}))
		if verify(pending) == nil {
			t.Error("a removed passkey works")
		}
	})
}

// No response is valid, because each seed's challenge is spent or was issued by another office.
func FuzzBrowserResponse(f *testing.F) {
	c := newCompany(f)
	key := c.hq.addPasskey(c.eva)
	options, err := c.praha.BeginPasskeyRegistration(c.eva, hqHost)
	c.must(err)
	f.Add(new(factorstest.Authenticator).Register(options, hqOrigin))
	f.Add(key.Assert(c.praha.challenge(c.eva, hqHost), hqOrigin))
	f.Add([]byte(`{"id":"AA","rawId":"AA","type":"public-key","response":{"clientDataJSON":"e30","attestationObject":"oA"}}`))
	f.Add([]byte(`null`))
	f.Fuzz(func(t *testing.T, response []byte) {
		_, err := c.hq.FinishPasskeyRegistration(c.eva, hqHost, "Laptop", response)
		if err == nil || c.hq.verifyPasskey(c.eva, hqHost, response) == nil {
			t.Error("accepted")
		}
	})
}
