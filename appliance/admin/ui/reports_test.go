package ui

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
)

// newReportsServer serves company.test, which has reports older than a week, and its alias firma.test, which has none.
func newReportsServer(t *testing.T) *Server {
	s, ops := newServer(t)
	d := s.d
	d.API = append(slices.DeleteFunc(ops.served(), func(r api.Route) bool { return r.Pattern() == api.Domains.Pattern() }),
		api.Domains.Handle(func(context.Context) ([]apitypes.Domain, error) {
			return []apitypes.Domain{{Name: "company.test", Aliases: []string{"firma.test"}}}, nil
		}),
		api.DomainReports.Handle(func(_ context.Context, q apitypes.ReportsRequest) (apitypes.DomainReports, error) {
			if q.Domain != "company.test" || time.Since(q.Since) < 10*24*time.Hour {
				return apitypes.DomainReports{Advice: apitypes.DMARCAdvice{State: apitypes.DMARCNoReports}}, nil
			}
			return apitypes.DomainReports{Passed: 4210, Failed: 163, Reporters: []string{"reports@receiver.test"}, Unreadable: 2,
				TLSSucceeded: 310, TLSFailed: 4,
				TLSFailures: []apitypes.ReportedTLS{{Type: "certificate-expired", Host: "hq.company.test", Detail: evil, Sessions: 4,
					LastFailure: "2026-12-20"}},
				Senders: []apitypes.ReportedSender{
					{Kind: apitypes.SourceUnaligned, Name: "newsletter.test", Addresses: []string{"203.0.113.4", "2001:db8:4:1::25"}, Failed: 163,
						FailedDKIM: 163, FailedSPF: 163, LastFailure: "2026-12-21", NeedsAttention: true},
					{Kind: apitypes.SourceOffice, Name: "hq", Addresses: []string{"192.0.2.1"}, Passed: 4210, FailedSPF: 3}},
				Advice: apitypes.DMARCAdvice{State: apitypes.DMARCReview, Senders: []string{"newsletter.test"},
					Record: "v=DMARC1; p=quarantine; rua=mailto:postmaster@company.test"}}, nil
		}))
	s, err := New(d)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestDomainPageShowsReportsAsText(t *testing.T) {
	s := newReportsServer(t)
	checkPage(t, s, domainURL("company.test"), "4210 of 4373 messages passed DMARC.", "mail sent through newsletter.test would be",
		"p=quarantine; rua=", "Your office", "mailbox: 2.", "The certificate was refused.", evil)
	checkPage(t, s, domainURL("company.test")+"&alias=firma.test", "There are no DMARC reports", "There are no TLS reports", "!newsletter")
	h := s.PublicHandler()
	if page, _ := io.ReadAll(browser(h, "GET", domainURL("company.test"), "", login(t, h)).Body); strings.Contains(string(page), evil) {
		t.Error("the reporter's text is not escaped")
	}
}

func TestDMARCLineOfTheOverview(t *testing.T) {
	for d, want := range map[apitypes.DMARCSummary]string{
		{}: "No DMARC reports", {Passed: 9999, Failed: 1}: "✓99.9% passes DMARC", {Passed: 5}: "✓100% passes DMARC",
		{Passed: 97, Failed: 3}: "97% passes DMARC", {Passed: 5, IsIncomplete: true}: "DMARC reports are incomplete",
	} {
		text, isOK := strings.CutPrefix(want, "✓")
		if line := dmarcLine(i18n.All[0], d); line.Text != text || line.IsOK != isOK {
			t.Errorf("%+v: got %+v", d, line)
		}
	}
}

func TestPartReportsOnTheDomainPage(t *testing.T) {
	b, node := signedInBrowser(t, newReportsServer(t))
	b.Open(node.URL + domainURL("company.test"))
	b.WaitText("#reports", "newsletter.test")
	b.Audit()
	if dir := os.Getenv("PICTURES"); dir != "" {
		b.Screenshot(filepath.Join(dir, "reports.png"))
	}
	b.ClickText("#reports a", "7 days")
	b.WaitText("#reports", "There are no DMARC reports")
	b.ClickText("#reports a", "DMARC reports for firma.test")
	b.WaitText("#reports h2", "firma.test")
}
