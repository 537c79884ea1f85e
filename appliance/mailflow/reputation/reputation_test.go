package reputation

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/core/resolver"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

// fakeDNS has the test entries of every zone, and the records that a test sets.
type fakeDNS struct {
	resolver.Resolver
	records sync.Map // addresses by name
	isDown  atomic.Bool
	queries atomic.Int64
}

func (d *fakeDNS) LookupNetIP(_ context.Context, _, name string) (out []netip.Addr, _ error) {
	d.queries.Add(1)
	found, ok := d.records.Load(name)
	switch {
	case d.isDown.Load():
		return nil, &net.DNSError{Name: name, IsTimeout: true}
	case strings.HasPrefix(name, "2.0.0.127."):
		found = "127.0.0.2"
	case !ok:
		return nil, &net.DNSError{Name: name, IsNotFound: true}
	}
	for a := range strings.FieldsSeq(found.(string)) {
		out = append(out, netip.MustParseAddr(a))
	}
	return out, nil
}

func (d *fakeDNS) LookupTXT(_ context.Context, name string) ([]string, error) {
	return []string{"Reported as " + name}, nil
}

type gateway struct {
	*parttest.Office
	*Monitor
	t            *testing.T
	dns          *fakeDNS
	hasSmartHost atomic.Bool
}

// newGateway returns an office that is not started, with the given source addresses.
func newGateway(t *testing.T, o *parttest.Office, sources ...string) *gateway {
	g := &gateway{Office: o, t: t, dns: new(fakeDNS)}
	o.Env.Resolver, o.Env.PublicResolver = g.dns, g.dns
	o.Env.SourceAddr = func(to netip.Addr) (netip.Addr, error) {
		for _, source := range sources {
			if a := netip.MustParseAddr(source); a.Is4() == to.Is4() {
				return a, nil
			}
		}
		return netip.Addr{}, errors.New("no route")
	}
	g.reset()
	return g
}

func (g *gateway) reset() {
	g.Monitor = New(g.Host(), Deps{IsGateway: (*domain.Node).Candidate, SendsDirectly: func() bool { return !g.hasSmartHost.Load() }})
}

func (g *gateway) set(on bool, lists ...string) {
	g.t.Helper()
	c := apitypes.ReputationChange{On: &on}
	if lists != nil {
		c.Lists = &lists
	}
	if err := g.change(g.t.Context(), c); err != nil {
		g.t.Fatal(err)
	}
}

// expect compares the alerts, each as "severity name subject", and returns their texts.
func (g *gateway) expect(when string, want ...string) (texts string) {
	g.t.Helper()
	var got []string
	g.conditions(g.Host().Now(), func(c alerts.Condition) {
		got = append(got, strings.TrimSpace(fmt.Sprint(c.Severity, " ", c.Name, " ", c.Subject)))
		texts += c.Text + " " + c.NextStep + "\n"
	})
	if !slices.Equal(got, want) {
		g.t.Errorf("%s: alerts %q, want %q", when, got, want)
	}
	return texts
}

func wait(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func TestListingLastsUntilRemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const entry, listed = "7.2.0.192.bl.example.test.", "warning reputation.listed 192.0.2.7 bl.example.test"
		g := newGateway(t, parttest.NewOffice(t), "10.0.0.5")
		g.dns.records.Store("hq.company.test", "192.0.2.7 2001:db8::7") // behind NAT, and without a route for IPv6
		g.Start(g.Part())
		wait(3 * day)
		if _, err := g.checkNow(t.Context(), apitypes.ReputationCheck{}); err == nil || g.dns.queries.Load() != 0 {
			t.Fatalf("while off: error %v, %d queries", err, g.dns.queries.Load())
		}
		g.set(true, "bl.example.test")
		wait(time.Minute)
		g.dns.records.Store(entry, "127.0.0.2")
		g.AddUser("petr") // other changes cause no check
		wait(23 * time.Hour)
		g.expect("before the daily check")
		wait(time.Hour)
		if text := g.expect("listed", listed); !strings.Contains(text, "Reported as") || !strings.Contains(text, "removal at example.test") {
			t.Error(text)
		}

		g.Stop()
		g.Disk.Close(t)
		g.dns.isDown.Store(true)
		g.reset()
		g.expect("after a restart", listed)
		g.Start(g.Part())
		wait(time.Hour)
		if text := g.expect("without DNS", listed, "notice reputation.unchecked bl.example.test"); !strings.Contains(text, "earlier result") {
			t.Error(text)
		}
		wait(day)
		g.expect("after a day without DNS", listed, "warning reputation.unchecked bl.example.test")
		g.dns.isDown.Store(false)
		g.dns.records.Delete(entry)
		wait(time.Hour)
		g.expect("removed")

		g.dns.records.Store(entry, "127.255.255.254")
		wait(day)
		g.expect("refused", "warning reputation.unchecked bl.example.test")
		g.set(false)
		before := g.dns.queries.Load()
		wait(3 * day)
		if g.expect("off"); g.dns.queries.Load() != before {
			t.Error("a list was queried while monitoring was off")
		}
	})
}

func TestStoredFormat(t *testing.T) {
	g := newGateway(t, parttest.NewOffice(t))
	g.Env.Files.Write("/data/reputation.json", []byte(`{"at":"2026-12-29T10:00:00Z","lists":"0","checks":[{"address":"192.0.2.7",
		"list":"bl.example.test","state":"refused","since":"2026-12-29T10:00:00Z","refusal":"Refused.",
		"listing":{"since":"2026-12-28T10:00:00Z","reason":"Dynamic","policy":true}}]}`), 0o600)
	g.set(true, "a.test", "b.test")
	text := g.expect("loaded", "warning reputation.listed 192.0.2.7 bl.example.test", "warning reputation.unchecked bl.example.test")
	lists, _ := g.State.Secret("reputation.lists")
	if !strings.Contains(text, "“Dynamic”") || !strings.Contains(text, "end users") || !strings.Contains(text, "Refused.") ||
		string(lists) != "a.test b.test" {
		t.Errorf("lists %q, alerts:\n%s", lists, text)
	}
}

func TestSmartHostAndUnknownAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGateway(t, parttest.NewOffice(t), "10.0.0.5")
		g.hasSmartHost.Store(true)
		g.Start(g.Part())
		g.set(true)
		r, err := g.checkNow(t.Context(), apitypes.ReputationCheck{})
		if g.expect("with a smart host"); err != nil || !strings.Contains(r.Gateways[0].Note, "smart host") || g.dns.queries.Load() != 0 {
			t.Errorf("%+v, error %v, %d queries", r, err, g.dns.queries.Load())
		}
		g.hasSmartHost.Store(false)
		g.AddUser("petr")
		wait(time.Minute)
		g.expect("without a public address", "warning reputation.unchecked")
	})
}

func TestReportCoversAllGatewaysAndHidesKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const key = "k3yk3yk3yk3yk3y"
		hq := newGateway(t, parttest.NewOffice(t), "192.0.2.7")
		plzen := newGateway(t, hq.AddOffice("plzen", true), "192.0.2.8")
		hq.AddOffice("cut", true).IsCutOff.Store(true)
		hq.AddOffice("branch", false)
		hq.Serve(hq.Part())
		plzen.Serve(plzen.Part())
		plzen.dns.records.Store("8.2.0.192."+key+".zen.dq.spamhaus.test.", "127.0.0.10")
		hq.set(true, strings.ToUpper(key)+".zen.dq.spamhaus.test.")
		hq.set(true, "*.zen.dq.spamhaus.test", "bl.example.test") // as the form submits it
		r, err := hq.checkNow(t.Context(), apitypes.ReputationCheck{})
		var got []string
		for _, g := range r.Gateways {
			got = append(got, fmt.Sprint(g.Office, " ", g.Checks, " ", len(g.Alerts), " ", g.Note))
		}
		slices.Sort(got)
		want := []string{"cut [] 0 This office did not report its results.",
			"hq [{192.0.2.7 *.zen.dq.spamhaus.test not-listed} {192.0.2.7 bl.example.test not-listed}] 0 ",
			"plzen [{192.0.2.8 *.zen.dq.spamhaus.test listed} {192.0.2.8 bl.example.test not-listed}] 1 "}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%q, error %v", got, err)
		}
		report, _ := json.Marshal(r)
		file, _ := plzen.Env.Files.Read(plzen.path())
		text := fmt.Sprint(string(report), string(file), hq.State.Settings().Values)
		if strings.Contains(text, key) || !strings.Contains(text, "relay server or a smart host") {
			t.Error(text)
		}
		for _, lists := range [][]string{{key + ".example..test"}, {"localhost"}, {"192.0.2.1"}, {"*.unknown.test"}, {"a.test", "A.test"},
			{strings.Repeat("a.", 95) + "test"}, strings.Fields("a.aa b.aa c.aa d.aa e.aa f.aa g.aa h.aa i.aa j.aa k.aa")} {
			if err := hq.change(t.Context(), apitypes.ReputationChange{Lists: &lists}); err == nil || strings.Contains(err.Error(), key) {
				t.Errorf("%q: error %v", lists, err)
			}
		}
		hq.set(false, []string{}...)
		if r, _ := hq.show(t.Context()); strings.Join(r.Lists, " ") != defaultLists {
			t.Errorf("the default lists are %q", r.Lists)
		}
	})
}

func TestRepeatedRejections(t *testing.T) {
	const (
		blocked  = "550 5.7.1 <eva@customer.test>: Client host blocked using bl.example.test"
		spam     = "554 5.7.1 Spam message rejected"
		rejected = "warning reputation.rejected provider.test"
	)
	synctest.Test(t, func(t *testing.T) {
		g := newGateway(t, parttest.NewOffice(t))
		reply := func(host, from, text string, messages ...byte) {
			res := transport.Result{Outcome: transport.Failed, By: host, Text: strings.SplitN(text, " ", 3)[2]}
			if fmt.Sscan(text, &res.Code, &res.Enhanced); res.Code == 250 {
				res.Outcome = transport.Relayed
			}
			for _, id := range messages {
				g.Observe(&transport.Envelope{ID: transport.MessageID{id}, From: from}, res)
			}
		}
		reply("mx.provider.test", "anna", blocked, 1, 2, 3)
		g.set(true)
		g.expect("rejections while off")
		reply("mx.provider.test", "anna", blocked, 1, 1, 1, 1)
		reply("mx.provider.test", "petr", "550 5.1.1 User unknown", 2, 3, 4)
		reply("mx.content.test", "anna", spam, 1, 2, 3, 4)
		g.expect("retries, unknown users, and one user's content")
		reply("a.mx.provider.test", "anna", "421 4.7.28 Slow down", 5)
		reply("b.mx.provider.test", "anna", blocked, 6)
		if text := g.expect("three messages", rejected); !strings.Contains(text, "“550 5.7.1 <…>: Client host blocked using bl.example.test”") {
			t.Error(text)
		}
		reply("mx.other.test", "anna", "250 2.0.0 OK", 7)
		g.expect("another provider accepts", rejected)
		reply("c.mx.provider.test", "anna", "250 2.0.0 OK", 8)
		g.expect("the provider accepts")

		reply("mx.content.test", "petr", spam, 9)
		reply("eur.olc.protection.outlook.com", "anna", "550 5.7.515 Access denied", 1, 2, 3)
		reply("customer.mail.protection.outlook.com", "anna", "250 2.0.0 OK", 4)
		wait(quietTime - time.Minute)
		text := g.expect("a second sender", "warning reputation.rejected content.test", "warning reputation.rejected olc.protection.outlook.com")
		if !strings.Contains(text, "SPF, DKIM and DMARC") {
			t.Error(text)
		}
		wait(time.Minute)
		reply("mx.content.test", "petr", spam, 10)
		g.expect("after the quiet time")
	})
}
