package sso

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/security/sso/ssotest"
)

type change = apitypes.SingleSignOnChange

func TestSetNamesWhatIsMissingAndSavesNothing(t *testing.T) {
	metadata := func(key string, value any) func(*ssotest.Provider, *change) {
		return func(p *ssotest.Provider, _ *change) { p.Metadata[key] = value }
	}
	for _, test := range []struct {
		code, text string
		damage     func(*ssotest.Provider, *change)
	}{
		{"issuer", "https://", func(_ *ssotest.Provider, q *change) { q.Issuer = new("http://example.com") }},
		{"secret", "client secret", func(_ *ssotest.Provider, q *change) { q.Secret = nil }},
		{"ca", "PEM", func(_ *ssotest.Provider, q *change) { q.CA = new("text") }},
		{"label", "40 characters", func(_ *ssotest.Provider, q *change) { q.Label = new(strings.Repeat("x", 41)) }},
		{"public", "Anyone", func(_ *ssotest.Provider, q *change) {
			q.Issuer, q.TrustAddresses = new("https://accounts.google.com"), new(true)
		}},
		{"check.connection", "connection refused", func(p *ssotest.Provider, _ *change) { p.IsDown = true }},
		{"check.certificate", "unknown CA", func(_ *ssotest.Provider, q *change) { q.CA = nil }},
		{"check.certificate", "not id.company.test", func(_ *ssotest.Provider, q *change) { q.Issuer = new("https://id.company.test") }},
		{"check.discovery", "/realm/.well-known", func(_ *ssotest.Provider, q *change) { q.Issuer = new(issuer + "/realm") }},
		{"check.discovery", "too large", metadata("padding", strings.Repeat("x", 1<<20))},
		{"check.discovery", "over HTTPS", metadata("token_endpoint", "http://example.com/token")},
		{"check.issuer", "as " + issuer + ".", func(_ *ssotest.Provider, q *change) { q.Issuer = new(issuer + "/") }},
		{"check.issuer", "your own tenant ID", metadata("issuer", issuer+"/{tenantid}/v2.0")},
		{"check.flow", "code flow", metadata("response_types_supported", []string{"id_token"})},
		{"check.flow", "client secrets", metadata("token_endpoint_auth_methods_supported", []string{"private_key_jwt"})},
		{"check.keys", "404", metadata("jwks_uri", issuer+"/none")},
		{"check.keys", "RS256", func(p *ssotest.Provider, _ *change) { p.Keys = nil }},
		{"check.keys", "RS256", metadata("id_token_signing_alg_values_supported", []string{"HS256"})},
		{"check.pkce", "S256", metadata("code_challenge_methods_supported", []string{"plain"})},
		{"check.email", "“email” scope", metadata("scopes_supported", []string{"openid"})},
		{"check.client", "rejects", func(_ *ssotest.Provider, q *change) { q.Secret = new("wrong") }},
		{"check.client", "rejects", func(_ *ssotest.Provider, q *change) { q.ClientID = new("wrong") }},
	} {
		t.Run(test.code, func(t *testing.T) {
			c := newCompany(t)
			s, q := c.offices[hq].service, c.fullChange()
			c.provider.Change(func(p *ssotest.Provider) { test.damage(p, &q) })
			_, err := s.set(t.Context(), q)
			e, ok := errors.AsType[*apitypes.Error](err)
			if !ok || e.Code != "sso."+test.code || !strings.Contains(e.Text, test.text) || s.load().isOn() {
				t.Fatalf("got %#v, want sso.%s with %q and nothing saved", err, test.code, test.text)
			}
			expectTranslation(t, e.Text)
		})
	}
}

func expectTranslation(t *testing.T, text string) {
	t.Helper()
	for _, l := range i18n.All[1:] {
		for sentence := range strings.SplitSeq(text, ". ") {
			if strings.Contains(l.Translate(text), sentence) {
				t.Errorf("%s: %q has no translation", l.Name, sentence)
			}
		}
	}
}

// Microsoft Entra ID announces neither PKCE nor email_verified.
func TestSetSavesWithWarningsAndListsRedirectURIs(t *testing.T) {
	c := newCompany(t)
	c.provider.Change(func(p *ssotest.Provider) {
		delete(p.Metadata, "code_challenge_methods_supported")
		delete(p.Metadata, "claims_supported")
		p.Metadata["token_endpoint_auth_methods_supported"] = []string{"client_secret_post"}
	})
	result, err := c.offices[hq].service.set(t.Context(), c.fullChange())
	c.must(err)
	var warnings []string
	for _, x := range result.Checks {
		if expectTranslation(t, x.Text); x.Result != apitypes.CheckPassed {
			warnings = append(warnings, x.Name)
		}
	}
	c.expect("["+strings.Join(warnings, " ")+"]", "[pkce email]")
	var want []string
	for _, name := range []string{"brno", "hq", "mail", "plzen", "praha"} {
		want = append(want, "https://"+name+".company.test/sso/callback")
	}
	if !slices.Equal(result.RedirectURIs, want) {
		t.Errorf("redirect URIs are %q, want %q", result.RedirectURIs, want)
	}
	c.expect(c.browser(hq).signIn(eva(object{"email_verified": nil, "xms_edov": "1"})), "eva@company.test by sso")
}

func TestSettingsKeepTheirFormat(t *testing.T) {
	c := withSingleSignOn(t)
	c.set(change{TrustAddresses: new(true), TrustSecondFactor: new(true), Label: new("Company ID")})
	stored := c.offices[plzen].state.Settings()
	want := map[string]string{"sso.issuer": issuer, "sso.client": ssotest.ClientID, "sso.label": "Company ID", "sso.trust-addresses": "yes",
		"sso.trust-second-factor": "yes", "sso.epoch": stored.Values["sso.epoch"]}
	if secrets := slices.Sorted(maps.Keys(stored.Secrets)); !maps.Equal(stored.Values, want) || len(want["sso.epoch"]) != 16 ||
		!slices.Equal(secrets, []string{"sso.ca", "sso.secret"}) {
		t.Errorf("stored %v and the secrets %q", stored.Values, secrets)
	}
	_, err := c.offices[hq].service.turnOff(t.Context(), api.None{})
	if stored = c.offices[hq].state.Settings(); err != nil || len(stored.Values)+len(stored.Secrets) > 0 {
		t.Errorf("turning off left %v and %d secrets: %v", stored.Values, len(stored.Secrets), err)
	}
	c.expectRefusal(hq, eva(), "Single sign-on is off.")
}

func TestChangesThatEndSessions(t *testing.T) {
	c := withSingleSignOn(t)
	s := c.offices[hq].service
	step := func(name string, wantSignedIn bool, f func()) {
		t.Helper()
		b := c.browser(plzen)
		c.expect(b.signIn(jan), "jan@company.test by sso")
		if f(); b.isSignedIn() != wantSignedIn {
			t.Errorf("after %s, signed in = %v", name, !wantSignedIn)
		}
	}
	step("a new label and secret", true, func() {
		c.set(change{Label: new("ID"), Secret: new(ssotest.ClientSecret), TrustSecondFactor: new(true)})
	})
	step("distrusting the second factor", false, func() { c.set(change{TrustSecondFactor: new(false), TrustAddresses: new(true)}) })
	step("a new issuer", false, func() {
		c.changeProvider(func(p *ssotest.Provider) { p.Metadata["issuer"] = issuer + "/other" })
		q := change{Issuer: new(issuer + "/other"), CA: new(c.provider.CA())}
		if _, err := s.set(t.Context(), q); err == nil {
			t.Error("the former issuer's secret was sent to the new one")
		}
		q.Secret = new(ssotest.ClientSecret)
		confirmation, err := s.confirmSet(t.Context(), q)
		c.must(err)
		c.expect(confirmation.Text, "will be signed out")
		if c.set(q); s.load().TrustAddresses {
			t.Error("the new issuer's addresses are trusted")
		}
		c.expectRefusal(hq, object{"sub": "jan-1"}, "did not send a verified email address")
	})
	step("turning off and on", false, func() {
		_, err := s.turnOff(t.Context(), api.None{})
		c.must(err)
		q := c.fullChange()
		q.Issuer = new(issuer + "/other")
		c.set(q)
	})
}
