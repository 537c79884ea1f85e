package sso

import (
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/part/parttest"
	"posthouse/mesh/domain"
)

func (c *company) alertsAt(now time.Time) (text string) {
	c.offices[hq].service.conditions(now, func(x alerts.Condition) { text += x.Name + ": " + x.Text + " " + x.NextStep })
	return text
}

func TestUnverifiedAddressRaisesAnAlertUntilTheUserSignsIn(t *testing.T) {
	c := withSingleSignOn(t)
	c.set(change{TrustAddresses: new(true)})
	const refusal = "ask your administrator to make the provider mark it as verified"
	c.expectRefusal(hq, eva(object{"email": "stranger@company.test", "email_verified": false}), refusal)
	if got := c.alertsAt(time.Now()); got != "" {
		t.Errorf("a stranger raised %q", got)
	}
	c.expectRefusal(hq, eva(object{"email_verified": false}), refusal)
	c.expect(c.alertsAt(time.Now()), "sso.unverified: eva@company.test cannot sign in")
	c.expect(c.alertsAt(time.Now()), "scope mapping")
	if got := c.alertsAt(time.Now().Add(unverifiedAlertLifetime + time.Hour)); got != "" {
		t.Errorf("after a week: %q", got)
	}
	c.expect(c.browser(praha).signIn(eva()), "eva@company.test by sso")
	if got := c.alertsAt(time.Now()); got != "" {
		t.Errorf("after a sign-in at another office: %q", got)
	}
}

func TestTrustingUnverifiedAddresses(t *testing.T) {
	c := withSingleSignOn(t)
	s, trust := c.offices[hq].service, change{TrustUnverified: new(true)}
	confirmation, err := s.confirmSet(t.Context(), trust)
	c.must(err)
	c.expect(confirmation.Text+strings.Join(confirmation.Lines, ""), "marks them as unverified.Anyone who can set an account's email address")
	c.set(trust)
	c.set(change{Label: new("ID"), TrustAddresses: new(false)}) // as a released client saves
	c.expectRefusal(hq, eva(object{"email_verified": false, "idp": "https://other.test"}), "did not send a verified email address")
	c.expect(c.browser(plzen).signIn(eva(object{"email_verified": false})), "eva@company.test by sso")

	public := c.fullChange()
	public.Issuer, public.TrustUnverified = new("https://accounts.google.com"), new(true)
	if _, _, err := s.prepare(public); err == nil || !strings.Contains(err.Error(), "Anyone can create an account") {
		t.Errorf("a public issuer: %v", err)
	}
	c.apply(&domain.SetSettings{Values: map[string]string{issuerKey.Name: issuer + "/other"}}) // as an older office saves
	if s.load().TrustUnverified {
		t.Error("the trust passed to another issuer")
	}
}

func TestUnverifiedOfficeHasNoHostNames(t *testing.T) {
	o := parttest.NewOffice(t)
	s := &Service{state: o.State}
	verified, unverified := s.hostNames(o.AddOffice("brno", false).ID), s.hostNames(o.AddUnverifiedOffice("plzen").ID)
	if len(verified) != 1 || len(unverified) != 0 {
		t.Errorf("a verified office has %q, and an unverified one %q", verified, unverified)
	}
}
