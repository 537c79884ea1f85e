package simtest

import (
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

func TestAuditLogNamesClientsAndValuesAndOutlivesItsOffice(t *testing.T) {
	appPasswordStory(t, true, func(t *testing.T, w *World) {
		hq, praha, plzen := w.Office("hq"), w.Office("praha"), w.Office("plzen")
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		find := func(o *Office, words string) []apitypes.AuditEntry {
			list, err := api.SearchAudit.Call(Ctx(), o.API(), apitypes.AuditSearch{Words: words})
			must(err)
			return list.Entries
		}
		// An administrator works at praha, which is not the master.
		ctx := apitypes.WithActor(Ctx(), apitypes.Actor{Name: "admin", Role: apitypes.CompanyAdmin, From: netip.MustParseAddr("203.0.113.7")})
		console := praha.API()
		must(api.CreateAdministrator.Do(ctx, console,
			apitypes.AdministratorChange{Name: "temp", Password: testPassword, Role: apitypes.OfficeAdmin, Office: "plzen"}))
		must(api.ChangeUser.Do(ctx, console, apitypes.UserChange{Address: "praha@" + Domain, SendAs: &[]string{"hq@" + Domain}}))
		phone, err := api.CreateAppPassword.Call(ctx, console, apitypes.AppPasswordRequest{Address: "plzen@" + Domain, Name: "Phone"})
		must(err)
		// A user of the branch-only office connects to hq.
		if code, text := hq.browse("plzen", "/me/forward", url.Values{"to": {"praha@" + Domain}}); code >= 400 {
			t.Fatalf("%d %s", code, text)
		}

		wanted := []string{"created administrator temp role office plzen 203.0.113.7", "send-as added: hq@ praha@ 203.0.113.7",
			"app password phone 203.0.113.7", "forwarded to praha@ 192.0.2.1"}
		for _, o := range []*Office{hq, praha} {
			for _, words := range wanted {
				w.Until(o.Name+" has one entry for: "+words, time.Minute, func() bool { return len(find(o, words)) == 1 })
			}
		}
		if own := find(plzen, ""); !slices.ContainsFunc(own, func(e apitypes.AuditEntry) bool { return e.From != "" }) ||
			slices.ContainsFunc(own, func(e apitypes.AuditEntry) bool { return e.Office != "plzen" }) {
			t.Errorf("the branch-only office has %+v", own)
		}

		w.Burn("praha")
		w.Burn("plzen")
		hq.Kill()
		hq.Start()
		w.Until("hq is ready", time.Minute, func() bool { return api.SearchAudit.Do(Ctx(), hq.API(), apitypes.AuditSearch{}) == nil })
		for _, words := range wanted {
			if got := find(hq, words); len(got) != 1 || got[0].From == "" || got[0].By == "" {
				t.Errorf("%s: %+v", words, got)
			}
		}
		for _, e := range find(hq, "") {
			if all := e.Text + strings.Join(e.Details, " "); strings.Contains(all, phone.Password) || strings.Contains(all, "argon2") {
				t.Errorf("a secret in %+v", e)
			}
		}
	})
}
