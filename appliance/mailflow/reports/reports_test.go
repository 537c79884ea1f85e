package reports

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/emersion/go-msgauth/dkim"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/core/resolver"
	"posthouse/appliance/mailflow/dnsrecords"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

const (
	reporter = "reports@receiver.test"
	officeIP = "192.0.2.1"
	monitor  = "v=DMARC1; p=none; adkim=s; rua=mailto:postmaster@company.test"
)

var signingKey = ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))

// dns publishes signingKey for every domain, a DMARC record, and two reverse names of which one is false.
type dns struct {
	resolver.Resolver
	dmarc []string
	err   error
}

func (d *dns) LookupTXT(_ context.Context, name string) ([]string, error) {
	if strings.HasPrefix(name, "_dmarc.") {
		return d.dmarc, d.err
	}
	return []string{"v=DKIM1; k=ed25519; p=" + base64.StdEncoding.EncodeToString(signingKey.Public().(ed25519.PublicKey))}, nil
}

func (*dns) LookupAddr(_ context.Context, address string) ([]string, error) {
	return map[string][]string{"198.51.100.7": {"out7.hosting.test."}, "203.0.113.66": {"out7.hosting.test."}}[address], nil
}

func (*dns) LookupNetIP(context.Context, string, string) ([]netip.Addr, error) {
	return []netip.Addr{netip.MustParseAddr("198.51.100.7")}, nil
}

type body struct{ text string }

type bodyReader struct{ *strings.Reader }

func (b body) Size() int64                         { return int64(len(b.text)) }
func (b body) Open() (transport.BodyReader, error) { return bodyReader{strings.NewReader(b.text)}, nil }
func (bodyReader) Close() error                    { return nil }

type company struct {
	*parttest.Office
	t        *testing.T
	dns      *dns
	services map[mesh.NodeID]*Service
	messages int
}

func inCompany(t *testing.T, f func(c *company)) {
	synctest.Test(t, func(t *testing.T) {
		c := &company{Office: parttest.NewOffice(t), t: t, dns: &dns{dmarc: []string{monitor}}, services: map[mesh.NodeID]*Service{}}
		c.open(c.Office)
		f(c)
	})
}

func (c *company) open(o *parttest.Office) {
	o.Env.Resolver, o.Env.PublicResolver = c.dns, c.dns
	s := New(o.Host(), Deps{Keys: func(string) []dnsrecords.DKIMKey { return []dnsrecords.DKIMKey{{Selector: "ph1"}} },
		Addresses: func(_ context.Context, x *domain.Node) []netip.Addr {
			return []netip.Addr{netip.AddrFrom4([4]byte{192, 0, 2, byte(x.ID)})}
		}})
	o.Open(s.Part())
	c.services[o.ID] = s
}

func (c *company) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// record returns a row of a DMARC report. results lists the words dkim and spf (aligned passes), ours (our selector),
// list (an override), and domains for which SPF passes.
func record(address string, count int, results string) string {
	evaluated, auth := "", ""
	for word := range strings.FieldsSeq(results) {
		switch word {
		case "dkim", "spf":
			evaluated += fmt.Sprintf("<%s>pass</%[1]s>", word)
		case "list":
			evaluated += "<reason><type>mailing_list</type></reason>"
		case "ours":
			auth += "<dkim><domain>company.test</domain><selector>ph1</selector></dkim>"
		default:
			auth += "<spf><domain>" + word + "</domain><result>pass</result></spf>"
		}
	}
	return fmt.Sprintf("<record><row><source_ip>%s</source_ip><count>%d</count><policy_evaluated>%s</policy_evaluated></row>"+
		"<auth_results>%s</auth_results></record>\r\n", address, count, evaluated, auth)
}

func report(daysAgo int, records ...string) string {
	return fmt.Sprintf("<feedback><report_metadata><report_id>%d</report_id><date_range><begin>%d</begin></date_range></report_metadata>"+
		"<policy_published><domain>company.test</domain></policy_published>\r\n%s</feedback>\r\n",
		daysAgo, time.Now().AddDate(0, 0, -daysAgo).Unix(), strings.Join(records, ""))
}

func (c *company) message(from, signer, content string) string {
	text := "From: " + from + "\r\nSubject: Report Domain: company.test\r\nContent-Type: text/xml\r\n\r\n" + content
	if signer == "" {
		return text
	}
	var signed bytes.Buffer
	c.must(dkim.Sign(&signed, strings.NewReader(text), &dkim.SignOptions{Domain: signer, Selector: "s", Signer: signingKey}))
	return signed.String()
}

// deliver runs the hook, which must leave the delivery alone.
func (c *company) deliver(user string, env transport.Envelope, message string) {
	c.t.Helper()
	c.messages++
	env.ID = transport.MessageID{byte(c.messages), byte(c.messages >> 8)}
	u := c.User(user)
	structure, err := mime.Parse(strings.NewReader(message), int64(len(message)))
	c.must(err)
	a := &part.Arrival{Envelope: &env, Recipient: &transport.Recipient{Mailbox: u.Mailbox}, Structure: structure, Body: body{message}}
	if err := c.services[u.Home].arrive(c.t.Context(), a); err != nil || !a.IsDefault() || a.IsFinal {
		c.t.Fatalf("the hook has changed the delivery: %+v, %v", a.Place, err)
	}
}

// receive delivers a report whose sender has passed SPF.
func (c *company) receive(from, content string) {
	c.t.Helper()
	c.deliver("anna", transport.Envelope{From: from, Proven: true}, c.message(from, "", content))
}

func (c *company) show(r apitypes.ReportsRequest) apitypes.DomainReports {
	c.t.Helper()
	out, err := c.services[c.ID].domainReports(c.t.Context(), r)
	c.must(err)
	return out
}

func (c *company) all() apitypes.DomainReports { return c.show(apitypes.ReportsRequest{}) }

func TestRepeatedReportCountsOnceAtAnyPostmaster(t *testing.T) {
	inCompany(t, func(c *company) {
		praha := c.AddOffice("praha", true)
		c.open(praha)
		petr := praha.AddUser("petr")
		first := c.message(reporter, "receiver.test", report(1, record(officeIP, 10, "dkim")))
		second := c.message(reporter, "receiver.test", report(2, record(officeIP, 5, "dkim")))
		c.deliver("anna", transport.Envelope{}, first)
		c.deliver("anna", transport.Envelope{}, first)
		c.deliver("petr", transport.Envelope{}, second) // he is not the postmaster yet
		if r := c.all(); r.Passed != 10 {
			c.t.Errorf("got %+v", r)
		}

		group := domain.Group{ID: mesh.ID{9}, Address: "it@company.test", Members: []domain.Target{{ID: c.User("anna").ID}, {ID: petr.ID}}}
		c.Apply(&domain.PutGroup{Group: group})
		c.Apply(&domain.SetSettings{Postmaster: &group.ID})
		c.deliver("anna", transport.Envelope{}, second)
		c.deliver("petr", transport.Envelope{}, second)
		c.Apply(&domain.SetSettings{Postmaster: &petr.ID})
		c.deliver("petr", transport.Envelope{}, first)
		c.deliver("petr", transport.Envelope{}, c.message(reporter, "receiver.test", report(3, record(officeIP, 1, "dkim"))))
		if r := c.all(); r.Passed != 16 || len(r.Gaps()) > 0 {
			c.t.Errorf("got %+v", r)
		}

		praha.IsCutOff.Store(true)
		if r := c.all(); r.Passed != 15 || !slices.Equal(r.Unreachable, []string{"praha"}) || r.Advice.State != apitypes.DMARCIncomplete {
			c.t.Errorf("without praha: %+v", r)
		}
	})
}

func TestUntrustedReportsAreNotCountedAndDisplaceNothing(t *testing.T) {
	inCompany(t, func(c *company) {
		genuine, forged := report(1, record(officeIP, 10, "dkim")), report(1, record(officeIP, 9000, "dkim"))
		c.deliver("anna", transport.Envelope{}, c.message(reporter, "", forged)) // it must not take the real report's ID
		c.receive(reporter, genuine)
		c.deliver("anna", transport.Envelope{}, c.message(reporter, "forger.test", report(2, record(officeIP, 9000, "dkim"))))
		c.deliver("anna", transport.Envelope{From: "a@forger.test", Proven: true}, c.message(reporter, "", report(3)))
		c.deliver("anna", transport.Envelope{}, strings.Replace(c.message(reporter, "receiver.test", report(4)), ">4<", ">5<", 1))
		c.receive(reporter, strings.ReplaceAll(forged, "company.test", "other.test"))
		c.receive(reporter, genuine[:200])
		c.receive(reporter, report(91, record(officeIP, 1, "dkim")))
		c.receive(reporter, report(-3, record(officeIP, 1, "dkim")))
		if r := c.all(); r.Passed != 10 || r.Unauthenticated != 3 || r.Unreadable != 3 || r.Advice.Days != 1 {
			c.t.Errorf("got %+v", r)
		}

		for i := range maxProblems + 1 {
			c.deliver("anna", transport.Envelope{}, c.message(fmt.Sprint(i, "@forger.test"), "", forged))
		}
		large := entry{Domain: parttest.Domain, Day: dayOf(time.Now()), Failures: []failure{{Detail: strings.Repeat("x", maxReporterBytes/2)}}}
		for _, id := range []string{"a", "b", "c"} {
			large.ID, large.Reporter = id, id+"@"+id+".flood.test"
			c.must(c.services[c.ID].store(c.t.Context(), c.User("anna").Mailbox, []entry{large}))
		}
		c.receive(reporter, report(6, record(officeIP, 1, "dkim")))
		r := c.all()
		if r.Passed != 11 || r.Unauthenticated > maxProblems || r.Unreadable != 3 || r.OverLimit != 2 || r.Advice.State != "incomplete" {
			c.t.Errorf("after a flood: %+v", r.Gaps())
		}
	})
}

func TestPanicAndStoreFailureDoNotDeferTheMessage(t *testing.T) {
	inCompany(t, func(c *company) {
		c.must(c.Rows.Hold(c.t.Context(), part.SettingsRows(c.User("anna").Mailbox)))
		c.receive(reporter, report(1, record(officeIP, 1, "dkim")))
		c.services[c.ID].d.Keys = nil // causes a panic
		c.receive(reporter, report(2, record(officeIP, 1, "dkim")))
		if r := c.all(); r.Passed != 0 {
			c.t.Errorf("got %+v", r)
		}
	})
}

func TestSendersAreGrouped(t *testing.T) {
	inCompany(t, func(c *company) {
		c.Apply(&domain.SetSettings{Smarthost: new("smtp.provider.test:587")})
		c.receive(reporter, report(1, record(officeIP, 90, "dkim spf ours"), record("203.0.113.1", 80, "dkim spf ours"),
			record("203.0.113.2", 70, "dkim bounce.shop.test"), record("203.0.113.3", 1, "bounce.shop.test"),
			record("203.0.113.4", 60, "a.news.test"), record("203.0.113.5", 1, "b.news.test"),
			record("203.0.113.6", 3, "ours uni.test"), record("203.0.113.7", 2, "list lists.test"),
			record("198.51.100.7", 30, ""), record("203.0.113.66", 20, ""), record("203.0.113.67", 1, "")))
		var got []string
		for _, x := range c.all().Senders {
			got = append(got, fmt.Sprint(x.Kind, " ", x.Name, " ", x.Passed, x.Failed, x.NeedsAttention))
		}
		want := []string{"unaligned news.test 0 61 true", "office hq 90 0 false", "smarthost smtp.provider.test 80 0 false",
			"authorized shop.test 70 1 false", "unknown hosting.test 0 30 false", "unknown 203.0.113.0/24 0 21 false",
			"forwarder uni.test 0 3 false", "forwarder lists.test 0 2 false"}
		if !slices.Equal(got, want) {
			c.t.Errorf("got %q", got)
		}
		summary, err := c.services[c.ID].dmarcSummary(c.t.Context())
		if c.must(err); summary != (apitypes.DMARCSummary{Passed: 240, Failed: 62, Domain: parttest.Domain}) {
			c.t.Errorf("got %+v", summary)
		}
	})
}

func TestAdvice(t *testing.T) {
	const quarantine = "v=DMARC1; p=quarantine; adkim=s; rua=mailto:postmaster@company.test"
	const first = "v=DMARC1; p=none; rua=mailto:postmaster@company.test"
	own := record(officeIP, 10, "dkim spf ours")
	for name, x := range map[string]struct {
		days               int
		daily, once, other string // other comes from a second reporter
		dns                dns
		state, record      string
	}{
		"no record":          {dns: dns{err: &net.DNSError{IsNotFound: true}}, state: "no-reports", record: first},
		"no reports":         {state: "no-reports"},
		"few days":           {days: 13, daily: own, state: "wait"},
		"few messages":       {days: 14, daily: record(officeIP, 7, "spf") + record("203.0.113.1", 99, "spf"), state: "wait"},
		"all pass":           {days: 14, daily: own, state: "safe", record: quarantine},
		"a wave of forgery":  {days: 14, daily: own, once: record("203.0.113.1", 5000, ""), state: "safe", record: quarantine},
		"some forwarding":    {days: 14, daily: own, once: record("203.0.113.1", 7, "ours"), state: "safe", record: quarantine},
		"much forwarding":    {days: 14, daily: own, once: record("203.0.113.1", 8, "ours"), state: "review", record: quarantine},
		"a newsletter":       {days: 14, daily: own, once: record("203.0.113.1", 5, "news.test"), state: "review", record: quarantine},
		"a web shop":         {days: 14, daily: own + record("203.0.113.1", 1, ""), state: "review", record: quarantine},
		"own mail fails":     {days: 14, daily: own, once: record(officeIP, 5, ""), state: "fix"},
		"invented successes": {days: 14, daily: own, once: record(officeIP, 5, ""), other: record(officeIP, 1e6, "spf"), state: "fix"},
		"already strict":     {days: 1, daily: own, dns: dns{dmarc: []string{quarantine}}, state: "enforced"},
		"DNS is down":        {days: 14, daily: own, dns: dns{err: errors.New("timeout")}, state: "unchecked"},
	} {
		inCompany(t, func(c *company) {
			if x.dns.dmarc != nil || x.dns.err != nil {
				*c.dns = x.dns
			}
			for i := range x.days {
				c.receive(reporter, report(i+1, x.daily, x.once))
				x.once = ""
			}
			c.receive("a@other.test", report(1, x.other))
			// The period that is shown does not affect the advice.
			if a := c.show(apitypes.ReportsRequest{Since: time.Now()}).Advice; a.State != x.state || a.Record != x.record {
				c.t.Errorf("%s: got %+v", name, a)
			}
		})
	}
}

func TestLargeReportKeepsItsTotalsUntilItExpires(t *testing.T) {
	inCompany(t, func(c *company) {
		records := []string{record(officeIP, 50, "spf")}
		for i := range 1000 {
			records = append(records, record(fmt.Sprintf("10.%d.%d.1", i/256, i%256), 1, fmt.Sprintf("d%d.test", i)))
		}
		c.receive(reporter, report(40, records...))
		storedBytes := func() (n int) {
			c.must(c.services[c.ID].deleteExpired(c.t.Context()))
			c.must(c.Rows.Scan(rowPrefix(c.User("anna").Mailbox), func(_ string, value []byte) bool { n += len(value); return true }))
			return n
		}
		period := apitypes.ReportsRequest{Since: time.Now().Add(-retention)}
		if r, n := c.show(period), storedBytes(); r.Passed != 50 || r.Failed != 1000 || len(r.Senders) != maxListed || n == 0 || n > 16<<10 {
			c.t.Errorf("%d passed, %d failed, %d senders, %d bytes", r.Passed, r.Failed, len(r.Senders), n)
		}
		if period.Until = time.Now().Add(-41 * day); c.all().Passed != 0 || c.show(period).Passed != 0 {
			c.t.Error("the report counts outside its period")
		}
		c.ClockOffset.Store(int64(51 * day))
		if n := storedBytes(); n != 0 {
			c.t.Errorf("%d bytes are left after 91 days", n)
		}
	})
}

func TestTLSFailuresAreAddedUp(t *testing.T) {
	inCompany(t, func(c *company) {
		const detail = `{"result-type":"certificate-expired","receiving-mx-hostname":"hq.company.test","failed-session-count":2}`
		for _, id := range []string{"a", "b", "b"} { // the policy names no domain, so the subject does
			c.receive(reporter, `{"report-id":"`+id+`","date-range":{"start-datetime":"1999-12-30T00:00:00Z"},"policies":[{"summary":`+
				`{"total-successful-session-count":7,"total-failure-session-count":4},"failure-details":[`+detail+","+detail+"]}]}")
		}
		want := []apitypes.ReportedTLS{{Type: "certificate-expired", Host: "hq.company.test", Sessions: 8, LastFailure: "1999-12-30"}}
		if r := c.all(); r.TLSSucceeded != 14 || r.TLSFailed != 8 || !slices.Equal(r.TLSFailures, want) || r.Advice.Days != 0 {
			c.t.Errorf("got %+v", r)
		}
	})
}

// This is the row in its first format. Never change it.
func TestStoredEntryKeepsItsMeaning(t *testing.T) {
	const value = `{"id":"1","domain":"company.test","day":"1999-12-30","reporter":"a@b.test","tls_ok":3,"tls_failed":2,` +
		`"sources":[{"ip":"192.0.2.1","dkim":true,"spf":true,"ours":true,"n":5},{"as":"c.test","forwarded":true,"n":1}],` +
		`"failures":[{"type":"t","host":"h","detail":"d","n":2}]}`
	inCompany(t, func(c *company) {
		key := "rules/" + c.User("anna").Mailbox.String() + "/reports/company.test/1999-12-30/b.test/1"
		c.must(c.Rows.Update(c.t.Context(), "test", func(tx *rows.Tx) error { tx.Put(key, []byte(value)); return nil }))
		got, err := c.services[c.ID].collect(c.t.Context(), query{})
		want := entry{"1", "company.test", "1999-12-30", "", "a@b.test", []source{{netip.MustParseAddr(officeIP), "", true, true, false, true, 5},
			{Domain: "c.test", IsForwarded: true, Count: 1}}, 3, 2, []failure{{"t", "h", "d", 2}}}
		if c.must(err); !reflect.DeepEqual(got.entries, []entry{want}) || want.key(c.User("anna").Mailbox) != key {
			c.t.Errorf("got %+v", got)
		}
	})
}
