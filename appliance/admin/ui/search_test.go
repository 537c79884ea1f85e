package ui

import (
	"context"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

func TestSearch(t *testing.T) {
	s, ops := newServer(t)
	for i := range matchesPerKind + 1 {
		ops.made = append(ops.made, fmt.Sprintf("sales%d@x", i))
	}
	ops.leaver = &apitypes.User{Name: "Eva Malá", Address: "eva@x", Aliases: []string{"boss@x"}}
	ops.shared = []apitypes.SharedMailbox{{Name: "Invoices", Address: "invoices@x"}}
	h := s.PublicHandler()
	for _, tc := range []struct {
		role            apitypes.Role
		language, query string
		want, unwanted  string
	}{
		{query: "pop3", want: `"/settings/clients"><b>Settings › Mail clients`, unwanted: "Mail delivery"},
		{query: "Disclaimer", want: `"/settings/mail"`},
		{query: "smart host", want: `"/settings/mail"`},
		{query: "dkim", want: `"/domain/dns"`},
		{query: "audit", want: `"/security/audit"`},
		{language: "cs", query: "paticka", want: `"/settings/mail"><b>Nastavení`},
		{language: "de", query: "quota", want: `"/settings/mail"><b>Einstellungen`},
		{query: "resetting passwords", want: "Reset password · Select a user in the list first."},
		{query: "start maintenance", want: "Start maintenance… · Select an office in the list first."},
		{language: "cs", query: "reset password", want: "Obnovit heslo · Nejprve vyberte uživatele"},
		{query: "prometheus", want: `"/help/metrics`},
		{query: "admin@company.test", want: "Messages", unwanted: "Pages and settings"},
		{query: "the ? \xff", want: "Messages", unwanted: "Pages and settings"},
		{role: apitypes.OfficeAdmin, query: "start maintenance", want: "Messages", unwanted: "Start maintenance"},
		{query: "mala eva", want: `/people/edit?address=eva%40x`},
		{query: "Eva Malá <eva@x>", want: `/people/edit?address=eva%40x`},
		{query: "boss", want: `/people/edit?address=eva%40x`},
		{query: "sales", want: `"/people?q=sales">Show all matches`, unwanted: "sales5@x"},
		{query: "invoices", want: `/people/shared?open=invoices%40x`},
		{query: "hq", want: `/system/office?name=hq`},
		{query: "bank", want: `/mail/trace?days=30&amp;q=bank`},
		{query: "bank", want: "an office did not respond"},
		{query: "alert(1)", want: "/rooms?open=", unwanted: "<script>"},
		{role: apitypes.OfficeAdmin, query: "invoices", want: "Messages", unwanted: "invoices@x"},
		{role: apitypes.DomainAdmin, query: "backup", want: "Messages", unwanted: `"/backups"`},
		{role: apitypes.Auditor, query: "eva", want: "does not allow", unwanted: "eva@x"},
	} {
		ops.role = tc.role
		query := url.Values{"q": {tc.query}, "language": {tc.language}}
		page, _ := io.ReadAll(browser(h, "GET", searchPath+"?"+query.Encode(), "", login(t, h)).Body)
		_, results, _ := strings.Cut(string(page), "<main")
		if !strings.Contains(results, tc.want) || tc.unwanted != "" && strings.Contains(results, tc.unwanted) {
			t.Errorf("%+v:\n%s", tc, results)
		}
	}
}

func TestPartLiveUpdatesDoNotRepeatASearch(t *testing.T) {
	s, ops := newServer(t)
	var searches atomic.Int32
	s.node = api.NewInProcessClient(api.Handler(slices.Concat(
		slices.DeleteFunc(ops.served(), func(r api.Route) bool { return r.Pattern() == api.Trace.Pattern() }),
		[]api.Route{api.Trace.Handle(func(context.Context, apitypes.TraceRequest) (apitypes.Trace, error) {
			searches.Add(1)
			return apitypes.Trace{}, nil
		})}), ops.watch))
	b, _ := signedInBrowser(t, s)
	b.Fill("header [name=q]", "pop3\n")
	b.WaitText(".search-results", "Mail clients")
	b.Wait(`performance.getEntriesByType("resource").filter((r) => r.initiatorType === "fetch").length > 0`)
	if n := searches.Load(); n != 1 {
		t.Errorf("searched %d times", n)
	}
	b.WaitGone("#sidebar [aria-current]")
	b.ClickText(".search-results a", "Mail clients")
	b.WaitText("#protocols", "POP3")
}
