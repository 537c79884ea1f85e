package simtest

import (
	"context"
	"crypto/tls"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2/imapclient"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// accessClient is the user of plzen, connecting from one address to one office.
type accessClient struct {
	office *Office
	from   netip.Addr
}

func (c accessClient) imap() (*imapclient.Client, error) {
	conn, err := c.office.w.dial(context.Background(), netip.AddrPortFrom(c.from, 50000), netip.AddrPortFrom(c.office.Addr, 143).String())
	if err != nil {
		return nil, err
	}
	session, err := imapclient.NewStartTLS(conn, &imapclient.Options{TLSConfig: clientTLS})
	if err != nil {
		return nil, err
	}
	if err := session.Login("plzen@"+Domain, testPassword).Wait(); err != nil {
		session.Close()
		return nil, err
	}
	return session, nil
}

func (c accessClient) submission() (*client, error) {
	return c.office.w.smtpFrom(c.from, c.office.Name, 587, "plzen@"+Domain, testPassword)
}

func (c accessClient) web() *formBrowser {
	b := c.office.newBrowser()
	b.from = c.from
	return b.open("/me/login", url.Values{"name": {"plzen@" + Domain}, "password": {testPassword}}).open("/me", nil)
}

func (c accessClient) davStatus(t *testing.T) int {
	r, err := http.NewRequest("PROPFIND", "https://"+c.office.cfg.Host+"/dav/", nil)
	if err != nil {
		t.Fatal(err)
	}
	r.SetBasicAuth("plzen@"+Domain, testPassword)
	r.Header.Set("Depth", "0")
	response, err := (&http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return c.office.w.dial(ctx, netip.AddrPortFrom(c.from, 50000), c.office.cfg.Listen.HTTPS)
		}}).RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	return response.StatusCode
}

// expect signs in once with each protocol.
func (c accessClient) expect(t *testing.T, isAllowed bool) {
	t.Helper()
	imap, imapErr := c.imap()
	if imapErr == nil {
		imap.Close()
	}
	smtp, smtpErr := c.submission()
	if smtpErr == nil {
		smtp.close()
	}
	dav, web := c.davStatus(t), c.web()
	got := map[string]bool{"imap": imapErr == nil, "smtp": smtpErr == nil, "dav": dav == http.StatusMultiStatus, "web": isSignedIn(web)}
	if !maps.Equal(got, map[string]bool{"imap": isAllowed, "smtp": isAllowed, "dav": isAllowed, "web": isAllowed}) {
		t.Errorf("from %s at %s: %v, want all %v (%v; %v; DAV %d; %s %d)", c.from, c.office.Name, got, isAllowed, imapErr, smtpErr, dav,
			web.path, web.status)
	}
	if imapErr != nil && !strings.Contains(imapErr.Error(), "rule") {
		t.Errorf("the IMAP refusal does not mention the rules: %v", imapErr)
	}
}

func isSignedIn(b *formBrowser) bool { return b.status == http.StatusOK && b.path == "/me" }

func TestAccessRuleFromPrahaDecidesAtPlzen(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		hq, plzen, praha := w.Office("hq"), w.Office("plzen"), w.Office("praha")
		hq.enableWeb()
		plzen.enableWeb()
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		awaitAllOffices := func() { w.Until("all offices have the change", time.Minute, w.Equal) }
		list := func() apitypes.AccessRules {
			t.Helper()
			rules, err := api.AccessRules.Call(Ctx(), praha.API())
			must(err)
			return rules
		}
		// The two IPv6 addresses differ only in their last bit.
		trusted4, trusted6 := netip.MustParseAddr("198.51.100.7"), netip.MustParseAddr("2001:db8:1:2:3:4:5:6")
		other4, other6 := trusted4.Next(), trusted6.Next()

		doomed, spared := accessClient{hq, other6}, accessClient{hq, trusted6}
		endedIMAP, err := doomed.imap()
		must(err)
		defer endedIMAP.Close()
		keptIMAP, err := spared.imap()
		must(err)
		defer keptIMAP.Close()
		endedSMTP, err := doomed.submission()
		must(err)
		defer endedSMTP.close()
		endedWeb, keptWeb := doomed.web(), spared.web()
		if !isSignedIn(endedWeb) {
			t.Fatalf("without rules, the sign-in leads to %s (%d)", endedWeb.path, endedWeb.status)
		}

		must(api.SetNamedNetwork.Do(Ctx(), praha.API(),
			apitypes.NetworkDefinition{Name: "trusted", Addresses: []string{trusted4.String(), trusted6.String()}}))
		must(api.AddAccessRule.Do(Ctx(), praha.API(), apitypes.NewAccessRule{Action: apitypes.AccessDeny,
			When: apitypes.AccessConditions{Offices: []string{"plzen"}}, Except: apitypes.AccessConditions{Networks: []string{"trusted"}}}))
		w.Until("the denied IMAP session ends", 2*time.Second, func() bool { return endedIMAP.Noop().Wait() != nil })
		awaitAllOffices()
		if endedSMTP.must("MAIL FROM:<plzen@"+Domain+">", "250") == nil || isSignedIn(endedWeb.open("/me", nil)) {
			t.Error("a denied SMTP or web session continues")
		}
		if err := keptIMAP.Noop().Wait(); err != nil || !isSignedIn(keptWeb.open("/me", nil)) {
			t.Errorf("an allowed session has ended: %v", err)
		}
		keptIMAP.Close()

		before := list().Rules[0].Hits
		for _, office := range []*Office{plzen, hq} {
			for from, isAllowed := range map[netip.Addr]bool{trusted4: true, trusted6: true, other4: false, other6: false} {
				accessClient{office, from}.expect(t, isAllowed)
			}
		}
		hits := list().Rules[0].Hits
		if hits-before != 16 {
			t.Errorf("16 refusals were counted as %d hits", hits-before)
		}

		plzen.Stop()
		if rules := list(); len(rules.Unreachable) != 1 || rules.Rules[0].Hits >= hits {
			t.Errorf("while plzen is off, the list is %+v", rules)
		}
		plzen.Start()
		w.Until("plzen reports its hits again", time.Minute, func() bool { return list().Rules[0].Hits == hits })

		// Both the front office and the home must see the office that the client connected to.
		must(api.ChangeAccessRule.Do(Ctx(), praha.API(),
			apitypes.AccessRuleChange{Rule: "1", Except: &apitypes.AccessConditions{ConnectedTo: []string{"hq"}}}))
		awaitAllOffices()
		accessClient{hq, other4}.expect(t, true)
		accessClient{plzen, other4}.expect(t, false)

		// An open session ends when a period begins, although nothing is changed then.
		start := time.Now().UTC().Add(2 * time.Minute)
		must(api.ChangeSettings.Do(Ctx(), praha.API(), apitypes.SettingsChange{TimeZone: new("UTC")}))
		must(api.AddAccessRule.Do(Ctx(), praha.API(), apitypes.NewAccessRule{Action: apitypes.AccessDeny,
			When: apitypes.AccessConditions{Times: []string{start.Format("15:04-") + start.Add(time.Hour).Format("15:04")}}}))
		session, err := accessClient{hq, other4}.imap()
		must(err)
		defer session.Close()
		if took := w.Until("the period ends the session", 3*time.Minute+time.Second, func() bool {
			select {
			case <-session.Closed():
				return true
			default:
				return false
			}
		}); took < 50*time.Second {
			t.Errorf("the session ended after %v, before the period began", took)
		}
	})
}

func TestHomeKnowsTheRouterOfTheOfficeThatTookTheConnection(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		hq, plzen := w.Office("hq"), w.Office("plzen")
		hq.enableWeb()
		plzen.enableWeb()
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
			w.Until("all offices have the change", time.Minute, w.Equal)
		}
		router := netip.MustParseAddr("192.168.1.1")
		hq.router.Store(&router)
		time.Sleep(2 * time.Minute) // hq publishes its router
		hidden := accessClient{hq, router}

		// As after an update, the router is trusted.
		must(api.ChangeSettings.Do(Ctx(), hq.API(), apitypes.SettingsChange{TrustRouter: new(true)}))
		must(api.AddAccessRule.Do(Ctx(), hq.API(), apitypes.NewAccessRule{Action: apitypes.AccessDeny,
			When: apitypes.AccessConditions{Offices: []string{"plzen"}}, Except: apitypes.AccessConditions{Networks: []string{"offices"}}}))
		hidden.expect(t, true)
		session, err := hidden.imap()
		must(err)
		defer session.Close()

		must(api.ChangeSettings.Do(Ctx(), hq.API(), apitypes.SettingsChange{TrustRouter: new(false)}))
		w.Until("the session through the router ends", 2*time.Second, func() bool { return session.Noop().Wait() != nil })
		hidden.expect(t, false)
		accessClient{hq, router.Next()}.expect(t, true)
		accessClient{plzen, router}.expect(t, true)

		// The two-factor policy draws the same line.
		must(api.RemoveAccessRule.Do(Ctx(), hq.API(), "1"))
		w.setTwoFactor("external", 0)
		if isSignedIn(hidden.web()) {
			t.Error("a client with the router's address needs no second factor")
		}
		must(api.SetNamedNetwork.Do(Ctx(), hq.API(), apitypes.NetworkDefinition{Name: "offices", Addresses: []string{router.String()}}))
		hidden.expect(t, true)
	})
}
