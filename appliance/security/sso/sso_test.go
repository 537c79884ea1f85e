package sso

import (
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/security/sso/provider"
	"posthouse/appliance/security/sso/ssotest"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

func TestUsersSignInAtEveryOffice(t *testing.T) {
	c := withSingleSignOn(t)
	for at := range officeNames {
		c.expect(c.browser(at).signIn(eva()), "eva@company.test by sso+ at hq")
		c.expect(c.browser(at).signIn(jan), "jan@company.test by sso+ at brno")
	}
	if _, err := c.offices[plzen].service.loadWithSecrets(); err == nil {
		t.Error("a branch-only office can read the client secret")
	}
}

func TestSignInWhileOfficesAreUnreachable(t *testing.T) {
	c := withSingleSignOn(t)
	c.browser(hq).signIn(eva())
	c.isCut[hq], c.noMaster = true, true
	atCandidate, atBranch := c.browser(praha), c.browser(plzen)
	c.expect(atCandidate.signIn(eva()), "eva@company.test by sso+ at praha")
	c.expect(atBranch.signIn(eva()), "eva@company.test by sso+ at plzen")
	c.expectRefusal(praha, jan, "single sign-on requires the master office")
	c.isCut[praha] = true
	c.expectRefusal(plzen, eva(), "Single sign-on is not available at this office")

	clear(c.isCut)
	c.expect(atCandidate.get("/webmail"), "at hq")
	if atBranch.isSignedIn() {
		t.Error("the home accepts a session that a branch-only office signed")
	}
}

func TestInvalidTokensAreRefused(t *testing.T) {
	c := withSingleSignOn(t)
	for _, claims := range []object{
		{"nonce": "other"}, {"nonce": nil}, {"aud": "other"}, {"aud": []string{ssotest.ClientID, "other"}}, {"azp": "other"},
		{"iss": "https://other.example.com"}, {"exp": time.Now().Add(-time.Minute).Unix()}, {"exp": 0}, {"sub": ""},
		{"sub": strings.Repeat("x", 256)},
	} {
		c.expectRefusal(plzen, eva(claims), "could not be verified")
	}
	c.changeProvider(func(p *ssotest.Provider) { _, p.Key, _ = ed25519.GenerateKey(nil) })
	c.expectRefusal(plzen, eva(), "could not be verified")
	if users := c.offices[hq].service.linkedUsers(""); len(users) > 0 {
		t.Errorf("%s was linked", users[0].Address)
	}
}

func TestOnlyAVerifiedPrimaryAddressOfAPersonIsLinked(t *testing.T) {
	c := withSingleSignOn(t)
	for i, u := range []domain.User{
		{Address: "room@company.test", Attributes: map[string]string{"room.type": "ROOM"}},
		{Address: "info@company.test", Attributes: map[string]string{"shared": "yes"}},
		{Address: "former@company.test", Disabled: true},
	} {
		u.ID, u.Mailbox, u.Home = mesh.ID{7, byte(i)}, mesh.MailboxID{7, byte(i)}, hq
		c.apply(&domain.CreateUser{User: u})
		c.expectRefusal(hq, eva(object{"email": u.Address}), "is not allowed")
	}
	for _, address := range []string{"eva", "eva@other.test", "eva+tag@company.test", "petr@company.test"} {
		c.expectRefusal(hq, eva(object{"email": address}), "No mailbox has the primary address "+address)
	}
	for _, claims := range []object{{"email_verified": false}, {"email_verified": nil}, {"email": nil}} {
		c.expectRefusal(hq, eva(claims), "did not send a verified email address")
	}

	c.changeProvider(func(p *ssotest.Provider) { p.Metadata["userinfo_endpoint"], p.UserInfo = issuer+"/userinfo", jan })
	c.expectRefusal(hq, object{"sub": "eva-1"}, "could not be verified")
	c.changeProvider(func(p *ssotest.Provider) { p.UserInfo = eva(object{"email": "Eva@Company.test"}) })
	c.expectRefusal(hq, eva(object{"email_verified": false}), "did not send a verified email address")
	c.expect(c.browser(hq).signIn(object{"sub": "eva-1"}), "eva@company.test by sso")
}

func TestTheSubjectDecidesAfterLinking(t *testing.T) {
	c := withSingleSignOn(t)
	first := c.browser(hq)
	first.signIn(eva())
	c.expect(c.browser(hq).signIn(eva(object{"email": "jan@company.test"})), "eva@company.test by sso")
	c.expectRefusal(hq, eva(object{"sub": "eva-2"}), "linked to a different account")
	c.apply(&domain.UpdateUser{User: evaID, Address: new("eva.nova@company.test")})
	c.expect(c.browser(hq).signIn(eva()), "eva.nova@company.test by sso")
	c.apply(&domain.UpdateUser{User: evaID, Disabled: new(true)})
	c.expectRefusal(hq, eva(), "is not allowed")
	c.apply(&domain.UpdateUser{User: evaID, Disabled: new(false)})

	_, err := c.offices[hq].service.unlink(t.Context(), apitypes.SingleSignOnUnlink{Address: "eva.nova@company.test"})
	if c.must(err); first.isSignedIn() {
		t.Error("the unlinked account is still signed in")
	}
	c.expect(c.browser(hq).signIn(eva(object{"sub": "eva-2", "email": "eva.nova@company.test"})), "eva.nova@company.test by sso")
}

func TestCallbackIsBoundToTheBrowserAndWorksOnce(t *testing.T) {
	c := withSingleSignOn(t)
	b, other := c.browser(plzen), c.browser(plzen)
	callback := c.provider.Authorize(b.get(startPath), eva())
	u, _ := url.Parse(callback)
	cookies := b.jar.Cookies(u)
	const expired = "form: This sign-in has expired"
	c.expect(other.get(callback), expired)
	c.expect(other.get(callbackPath+"?code=x&state="+provider.Flow{}.State()), expired)
	othersCallback := c.provider.Authorize(other.get(startPath), jan)
	c.expect(other.get(callback), expired)
	c.expect(b.get(strings.Replace(callback, "state=", "state=x", 1)), expired)

	c.expect(b.get(callback), "/webmail")
	c.expect(b.get(callback), expired)
	thief := c.browser(plzen)
	thief.jar.SetCookies(u, cookies)
	c.expect(thief.get(callback), "could not be verified")

	// A stolen code is useless in another flow, because of PKCE.
	stolen, _ := url.Parse(othersCallback)
	thief = c.browser(plzen)
	own, _ := url.Parse(thief.get(startPath))
	c.expect(thief.get(callbackPath+"?code="+stolen.Query().Get("code")+"&state="+own.Query().Get("state")), "could not be verified")
	c.expect(other.get(c.provider.Authorize(other.get(startPath), jan)+"&iss=https://other.example.com"), expired)
	c.expect(other.get(c.provider.Authorize(other.get(startPath), jan)+"&error=access_denied"), "form: The sign-in was canceled")
	if other.isSignedIn() || thief.isSignedIn() {
		t.Error("a refused callback started a session")
	}
}

func TestSignInLeadsOnlyToLocalPages(t *testing.T) {
	c := withSingleSignOn(t)
	for next, want := range map[string]string{
		"/calendar?day=1": "/calendar?day=1", "https://evil.test/": "/webmail", "//evil.test": "/webmail", `/\evil.test`: "/webmail",
		"/\t/evil.test": "/webmail", "/calendar?" + strings.Repeat("x", maxNextBytes): "/webmail",
	} {
		for _, at := range []mesh.NodeID{hq, plzen} {
			b := c.browser(at)
			if got := b.get(c.provider.Authorize(b.get(startPath+"?next="+url.QueryEscape(next)), eva())); got != want {
				t.Errorf("next=%.40q at %s leads to %.40q, want %q", next, officeNames[at], got, want)
			}
		}
	}
	c.expect(c.browser(hq).get("https://evil.test"+startPath+"?next=/me"), "https://hq.company.test/sso/start?next=/me")
	c.expect(c.browser(praha).get("https://mail.company.test"+startPath), url.QueryEscape("https://mail.company.test/sso/callback"))
}

func TestProviderFailuresShowThePasswordForm(t *testing.T) {
	c := withSingleSignOn(t)
	b := c.browser(plzen)
	callback := c.provider.Authorize(b.get(startPath), eva())
	c.provider.Change(func(p *ssotest.Provider) { p.IsDown = true })
	const down = "The sign-in provider (example.com) is not responding. Sign in with your password"
	c.expect(b.get(callback), "form: "+down)
	c.changeProvider(func(*ssotest.Provider) {})
	c.expectRefusal(plzen, eva(), down)

	alert := func() (name string) {
		c.offices[hq].service.conditions(time.Now(), func(x alerts.Condition) { name = x.Name })
		return name
	}
	c.changeProvider(func(p *ssotest.Provider) { p.IsDown, p.Secret = false, "renewed" })
	c.expectRefusal(hq, eva(), "not set up correctly")
	c.expect(alert(), "sso.client")
	if c.set(apitypes.SingleSignOnChange{Secret: new("renewed")}); alert() != "" {
		t.Error("the alert outlasts the new secret")
	}
	c.expect(b.signIn(eva()), "eva@company.test by sso")
}

func TestProviderCountsAsSecondFactorOnlyIfItSaysSoOrIsTrusted(t *testing.T) {
	c := withSingleSignOn(t)
	c.expect(c.browser(plzen).signIn(eva(object{"amr": []string{"pwd"}})), "by sso+ at")
	c.expect(c.browser(plzen).signIn(eva(object{"amr": []string{"pwd", "mfa"}})), "by sso+provider at")
	c.set(apitypes.SingleSignOnChange{TrustSecondFactor: new(true)})
	c.expect(c.browser(plzen).signIn(eva()), "by sso+provider at")
}

// A stolen branch-only office can send any request to the others.
func TestBranchOnlyOfficeCannotSignInOtherUsers(t *testing.T) {
	c := withSingleSignOn(t)
	stolen := c.offices[plzen].service
	redeem := func(host string) (grant, error) {
		flow := provider.Flow{Secret: "secret", RedirectURI: "https://" + host + callbackPath}
		u, err := url.Parse(c.provider.Authorize(c.offices[hq].service.discovery.client.AuthorizationURL(flow), jan))
		c.must(err)
		return call(t.Context(), stolen, hq, redeemPath, stolen.redeem, redemption{flow, u.Query().Get("code")})
	}
	finish := func(from, home, candidate mesh.NodeID, ticket string) bool {
		form := url.Values{"candidate": {candidate.String()}, "ticket": {ticket}}.Encode()
		response, err := c.offices[from].transport(home).RoundTrip(httptest.NewRequest(http.MethodPost, finishPath, strings.NewReader(form)))
		c.must(err)
		return len(response.Cookies()) > 0
	}
	ticket := func() string {
		g, err := redeem("plzen.company.test")
		c.must(err)
		return g.Ticket
	}
	c.browser(hq).get(startPath)
	for _, host := range []string{"hq.company.test", "mail.company.test", "plzen.company.test@hq.company.test"} {
		if _, err := redeem(host); err == nil {
			t.Errorf("plzen redeemed a code that was sent to %s", host)
		}
	}
	stolen.grants["forged"] = storedGrant{grant{User: janID, Epoch: stolen.load().epoch}, plzen, time.Now()}
	used, old := ticket(), ticket()
	x := c.offices[hq].service.grants[old]
	x.at = x.at.Add(-2 * grantLifetime)
	c.offices[hq].service.grants[old] = x
	if finish(plzen, brno, hq, old) {
		t.Error("an expired ticket started a session")
	}
	if !finish(plzen, brno, hq, used) {
		t.Fatal("a genuine ticket started no session")
	}
	for name, hasSession := range map[string]bool{
		"its own grant": finish(plzen, brno, plzen, "forged"), "an invented ticket": finish(plzen, brno, hq, "forged"),
		"a used ticket": finish(plzen, brno, hq, used), "another office's ticket": finish(praha, brno, hq, ticket()),
		"a ticket at an office other than the home": finish(plzen, praha, hq, ticket()),
	} {
		if hasSession {
			t.Errorf("%s started a session", name)
		}
	}
}

// Other releases read these requests.
func TestMessagesBetweenOfficesKeepTheirFormat(t *testing.T) {
	got, _ := json.Marshal([]any{redemption{provider.Flow{Secret: "s", RedirectURI: "r"}, "c"}, claimRequest{"t", hq},
		response[grant]{Result: grant{evaID, "provider", "e", "t"}}})
	front, _ := json.Marshal(hq)
	want := fmt.Sprintf(`[{"secret":"s","redirect_uri":"r","code":"c"},{"ticket":"t","front":%s},`+
		`{"result":{"user":"%s","factor":"provider","epoch":"e","ticket":"t"}}]`, front, evaID)
	if string(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func FuzzParseFlowCookie(f *testing.F) {
	f.Add(strings.Repeat("a", 2*secretBytes) + "." + base64.RawURLEncoding.EncodeToString([]byte("/me")))
	f.Add(".")
	f.Fuzz(func(t *testing.T, value string) {
		secret, next, ok := parseFlowCookie(value)
		if ok && (len(secret) != 2*secretBytes || len(next) > maxNextBytes) || !ok && secret+next != "" {
			t.Errorf("parseFlowCookie(%q) = %q, %q, %v", value, secret, next, ok)
		}
	})
}
