package ui

import (
	"io"
	"maps"
	"strings"
	"testing"

	"posthouse/appliance/core/apitypes"
)

func TestFilterPage(t *testing.T) {
	s, ops := newServer(t)
	h := s.PublicHandler()
	cookie := login(t, h)
	ops.filter = apitypes.CompanyFilter{Filter: apitypes.Filter{Settings: []apitypes.FilterSetting{{Name: "check", Value: "no"}}},
		Offices: []apitypes.OfficeFilter{
			{Office: "hq", ScannerStatus: apitypes.ScannerStatus{State: apitypes.ScannersWorking, Text: "rspamd and ClamAV are running"}},
			{Office: "plzen", ScannerStatus: apitypes.ScannerStatus{State: apitypes.ScannersUnavailable, Text: "rspamd is <b>not</b> installed",
				NextStep: "As root: apt install rspamd"}}}}
	page := func(path string) string {
		body, _ := io.ReadAll(browser(h, "GET", path, "", cookie).Body)
		return string(body)
	}
	got := page(filterPage)
	for _, want := range []string{"Mail is not scanned", "<b>plzen</b>",
		"is &lt;b&gt;not&lt;/b&gt; installed", "As root: <code>apt install rspamd</code>",
		`value="yes">Turn on filter`, `value="meanwhile"`} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in\n%s", want, got)
		}
	}
	for form, want := range map[string]map[string]string{
		"check=yes": {"check": "yes"}, "check=no": {"check": "no"}, "check=meanwhile": {"check": "yes", "when-down": "pass"},
		"": {"check": "yes"},
	} {
		resp := browser(h, "POST", "/act/filter", form, cookie)
		if resp.StatusCode != 303 || !maps.Equal(ops.filterChange, want) {
			t.Errorf("%q: %s, changed %v", form, resp.Status, ops.filterChange)
		}
	}
	browser(h, "POST", "/act/filter-set", "block=203.0.113.0%2F24+198.51.100.7&allow=&spam=quarantine", cookie)
	want := map[string]string{"block": "203.0.113.0/24,198.51.100.7", "allow": "", "spam": "quarantine"}
	if !maps.Equal(ops.filterChange, want) {
		t.Errorf("saved %v", ops.filterChange)
	}
	ops.role = apitypes.OfficeAdmin
	cookie = login(t, h)
	if got := page("/mail/quarantine"); strings.Contains(got, filterPage) || strings.Contains(page(filterPage), `id="filter"`) {
		t.Errorf("an office's administrator sees what only the company's may change:\n%s", got)
	}
}
