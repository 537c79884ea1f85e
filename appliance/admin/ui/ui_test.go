package ui

import (
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/users/autoconfig"
)

const evil = `<script>alert(1)</script>"'&`

func TestPagesShowHostileTextsAsTexts(t *testing.T) {
	s, ops := newServer(t)
	ops.devices = []apitypes.Device{{Name: evil, Network: evil, Sender: evil}}
	ops.references = apitypes.ReferenceList{References: oneOfEverything(evil, evil), Unreachable: []string{evil}}
	h := s.PublicHandler()
	cookie := login(t, h)
	for _, path := range []string{"/devices", "/", "/mail", "/mail/trace?q=x", "/mail/quarantine", "/mail/quarantine?at=plzen&id=7", "/people",
		"/people/edit?address=" + url.QueryEscape(evil), "/people/import", "/people/added?list=7",
		"/people/letters?list=7", "/people/directories",
		officeRestorePath, "/people/groups", "/people/mail?address=" + url.QueryEscape(evil), "/people/find?find=x",
		aliasesPath, aliasKind.url(evil), groupKind.url(evil), roomKind.url(evil), deviceKind.url(evil),
		"/system/office?name=" + url.QueryEscape(evil), "/system/stolen?name=x", restoreReportPath, removalPath(evil), addOfficePath,
		"/rooms", "/domain", "/domain/dns", localDNSPath, "/system", "/archive?q=x", administratorsPath, replicasPath,
		administratorURL(evil), domainURL(evil), mailSettingsPath, clientSettingsPath} {
		resp := browser(h, "GET", path, "", cookie)
		body, _ := io.ReadAll(resp.Body)
		if resp.StatusCode != 200 || strings.Contains(string(body), "<script>alert") || strings.Contains(string(body), "<img") ||
			!strings.Contains(string(body), "alert(1)") {
			t.Errorf("%s: %s\n%s", path, resp.Status, body)
		}
		if csp := resp.Header.Get("Content-Security-Policy"); !strings.HasPrefix(csp, "default-src 'self'") {
			t.Errorf("%s: CSP %q", path, csp)
		}
	}
}

func TestThePageSaysHowThingsAreInWords(t *testing.T) {
	s, ops := newServer(t)
	h := s.PublicHandler()
	cookie := login(t, h)
	const away, outside = "No connection to praha since 16:24.", "1 message has been queued for an external mail server since 14:20."
	for _, tc := range []struct {
		name   string
		status apitypes.Status
		want   []string
	}{
		{"all is well", apitypes.Status{Node: "hq", Health: apitypes.Health{OK: true, Level: "ok", Summary: "Mail is flowing normally.",
			OutboundSummary: outside}},
			[]string{"<title>hq · Overview", `class="state ok"`, `<p class="sentence">Mail is flowing normally.</p>`,
				`<p class="outside">` + outside}},
		{"an office is away", apitypes.Status{Node: "hq", Members: []apitypes.Member{{Name: "hq"}},
			Health:     apitypes.Health{OK: true, Level: "warning", Summary: away},
			Conditions: []alerts.Condition{{SeverityName: "warning", Text: away, NextStep: "Check its power."}}},
			[]string{"<title>● Warning: hq · Overview", `class="state warning"`,
				"<strong>Warning:</strong> " + away + ` <span class="next">Check its power.</span>`}},
		{"the whole company is affected", apitypes.Status{Node: "hq", Members: []apitypes.Member{{Name: "hq"}},
			Health: apitypes.Health{OK: true, Level: "warning", Summary: away,
				Impact: &apitypes.Impact{IsMajor: true, Text: "Internet mail waits in both directions."}},
			Conditions: []alerts.Condition{{SeverityName: "warning", Text: away}}},
			[]string{`class="state problem"`, "<strong>Major outage:</strong> " + away + ` <span class="impact">Internet mail waits`}},
		{"the node starts", apitypes.Status{Node: "hq", Health: apitypes.Health{Level: "problem", Summary: "Posthouse is starting."}},
			[]string{"<title>● Problem: hq · Overview", "<strong>Problem:</strong> Posthouse is starting."}},
	} {
		ops.status = &tc.status
		body, _ := io.ReadAll(browser(h, "GET", "/", "", cookie).Body)
		for _, want := range tc.want {
			if !strings.Contains(string(body), want) {
				t.Errorf("%s: no %q in\n%s", tc.name, want, body)
			}
		}
	}
}

func TestNobodySeesOrDoesAnythingWithoutLogin(t *testing.T) {
	s, ops := newServer(t)
	h := s.PublicHandler()
	for _, tc := range []struct {
		method, path string
		want         int
	}{
		{"GET", "/mail", 303}, {"POST", "/act/approve", 303}, {"GET", "/api/v1/status", 403}, {"GET", "/api/v1/events", 403},
		{"POST", "/api/v1/mesh/approve", 403}, {"GET", "/livez", 200}, {"GET", "/readyz", 503}, {"GET", "/metrics", 200},
		{"GET", "/nowhere", 404}, {"GET", "/live", 403}, {"GET", "/live/state", 303}, {"GET", "/history", 303},
	} {
		if got := browser(h, tc.method, tc.path, "", "").StatusCode; got != tc.want {
			t.Errorf("%s %s: %d, want %d", tc.method, tc.path, got, tc.want)
		}
	}
	if resp := browser(h, "POST", "/login", "name=a&password=wrong", ""); resp.StatusCode != 401 || len(resp.Cookies()) != 0 {
		t.Errorf("wrong password: %s", resp.Status)
	}
	if ops.approved != "" {
		t.Error("a stranger admitted a node")
	}
}

func TestAForeignPageCannotPressAButton(t *testing.T) {
	s, ops := newServer(t)
	h := s.PublicHandler()
	cookie := login(t, h)
	const form = "id=1&code=AB-CD"
	if got := browser(h, "POST", "/act/approve", form, cookie, "Sec-Fetch-Site", "cross-site").StatusCode; got != 403 || ops.approved != "" {
		t.Errorf("cross-site button: %d, approved %q", got, ops.approved)
	}
	if got := browser(h, "POST", "/act/approve", form, cookie, "Sec-Fetch-Site", "same-origin").StatusCode; got != 303 ||
		ops.approved != "1" {
		t.Errorf("own button: %d, approved %q", got, ops.approved)
	}
}

func TestWhatAFormHasAndLeavesEmptyCounts(t *testing.T) {
	s, ops := newServer(t)
	h := s.PublicHandler()
	cookie := login(t, h)
	for form, isNew := range map[string]bool{"address=all@x&members=eva@x&seen=eva@x+jan@x": false, "address=all@x&members=eva@x": true} {
		if browser(h, "POST", "/act/group-put", form, cookie); ops.group.New != isNew || ops.group.Address != "all@x" ||
			len(ops.group.BaseMembers) > 0 == isNew {
			t.Errorf("%s: %+v", form, ops.group)
		}
	}
	browser(h, "POST", "/act/settings", "client_name=&postmaster=&acme=&time_zone=", cookie)
	if c := ops.settings; c.ClientName == nil || c.Postmaster == nil || c.ACME == nil || c.TimeZone == nil ||
		c.Quota != nil {
		t.Errorf("what was emptied stays: %+v", c)
	}
	for typed, want := range map[string]int64{"": 0, "2000": 2000 << 20} {
		if browser(h, "POST", "/act/settings", "largest="+typed, cookie); ops.settings.Quota == nil || *ops.settings.Quota != want {
			t.Errorf("%q MB: %+v", typed, ops.settings)
		}
	}
}

func TestASessionEndsByLogoutAndByTime(t *testing.T) {
	s, _ := newServer(t)
	h := s.PublicHandler()
	cookie := login(t, h)
	browser(h, "POST", "/logout", "x=1", cookie)
	if got := browser(h, "GET", "/", "", cookie).StatusCode; got != 303 {
		t.Errorf("after logout: %d", got)
	}
	cookie = login(t, h)
	s.mu.Lock()
	s.sessions[cookie].made = time.Now().Add(-sessionLife - time.Second)
	s.mu.Unlock()
	if got := browser(h, "GET", "/", "", cookie).StatusCode; got != 303 {
		t.Errorf("after %v: %d", sessionLife, got)
	}
}

func TestAnAdministratorWhoIsNoneAnyMoreIsOutAtOnce(t *testing.T) {
	s, ops := newServer(t)
	h := s.PublicHandler()
	cookie := login(t, h)
	ops.deleted = true
	if got := browser(h, "GET", "/", "", cookie).StatusCode; got != 303 {
		t.Errorf("a deleted administrator's page: %d", got)
	}
	if got := browser(h, "POST", "/api/v1/mesh/approve", `{"name":"7"}`, cookie).StatusCode; got != 403 || ops.approved != "" {
		t.Errorf("a deleted administrator's button: %d, approved %q", got, ops.approved)
	}
}

func TestOnlyTheCompanysNetworksMayKnock(t *testing.T) {
	s, _ := newServer(t)
	for from, want := range map[string]int{"192.0.2.7:999": 403, otherOffice.String() + ":999": 200, "10.0.0.1:999": 200} {
		r := httptest.NewRequest("GET", "https://hq.company.test/login", nil)
		r.RemoteAddr = from
		w := httptest.NewRecorder()
		s.PublicHandler().ServeHTTP(w, r)
		if w.Code != want {
			t.Errorf("%s got %d, want %d", from, w.Code, want)
		}
		if page := w.Body.String(); want == 403 && (!strings.Contains(page, "ssh -L 8443:localhost:443 hq.company.test") ||
			!strings.Contains(page, "--admins-from 192.0.2.7") || w.Header().Get("Content-Security-Policy") == "") {
			t.Errorf("%s does not read which ways there are:\n%s", from, page)
		}
	}
}

func TestMailProgramsAnywhereAreToldTheServersAndNothingElse(t *testing.T) {
	s, _ := newServer(t)
	s.d.PublicRoutes = map[string]http.Handler{}
	for _, path := range autoconfig.Paths {
		s.d.PublicRoutes[path] = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, "servers") })
	}
	for path, want := range map[string]int{"/.well-known/autoconfig/mail/config-v1.1.xml": 200, "/mail/config-v1.1.xml": 200,
		"/autodiscover/autodiscover.xml": 200, "/mail.mobileconfig": 200,
		"/mail": 403, "/mail/": 403, "/people": 403, "/api/v1/status": 403, "/metrics": 403, "/mail/config-v1.1.xml/../../metrics": 307,
		"/.well-known/": 403} {
		r := httptest.NewRequest("GET", "https://mail.company.test"+path, nil)
		r.RemoteAddr = "192.0.2.7:999"
		w := httptest.NewRecorder()
		s.PublicHandler().ServeHTTP(w, r)
		if w.Code != want {
			t.Errorf("%s: %d, want %d", path, w.Code, want)
		}
	}
}

func TestTheCommandLineSpeaksTheSameCalls(t *testing.T) {
	s, ops := newServer(t)
	socket := t.TempDir() + "/c.sock"
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	srv := &http.Server{Handler: s.ControlHandler()}
	done := make(chan struct{})
	go func() { srv.Serve(l); close(done) }()
	t.Cleanup(func() { srv.Close(); <-done })
	c := api.NewSocketClient(socket)
	st, err := api.Status.Call(t.Context(), c)
	if err != nil || st.Master != "hq" || len(st.Members) != 2 {
		t.Errorf("%+v, %v", st, err)
	}
	if err := api.ApproveJoin.Do(t.Context(), c, apitypes.JoinApproval{ID: "9"}); err != nil || ops.approved != "9" {
		t.Errorf("%v, %q", err, ops.approved)
	}
	if _, err := api.Status.Call(t.Context(), api.NewSocketClient(socket+"x")); !errors.Is(err, api.ErrNoResponse) {
		t.Errorf("no node there: %v", err)
	}
}

func TestAnAdministratorGetsANewPassword(t *testing.T) {
	s, ops := newServer(t)
	h := s.PublicHandler()
	body, _ := io.ReadAll(browser(h, "POST", "/act/admin-password", "name=karel&password=", login(t, h)).Body)
	if p := ops.changed.Password; len(p) < 10 || !strings.Contains(string(body), p) ||
		ops.changed != (apitypes.AdministratorChange{Name: "karel", Password: p, MustChangePassword: true}) {
		t.Errorf("%+v\n%s", ops.changed, body)
	}
}

func TestMailForUnknownAddressesGoesSomewhere(t *testing.T) {
	s, _ := newServer(t)
	h := s.PublicHandler()
	resp := browser(h, "POST", "/act/domain-set", "unknown=person&to=&name="+url.QueryEscape(evil), login(t, h))
	if body, _ := io.ReadAll(resp.Body); resp.StatusCode != 400 || !strings.Contains(string(body), "Enter the address or server") ||
		!strings.Contains(string(body), `action="/act/domain-set"`) {
		t.Errorf("%s\n%s", resp.Status, body)
	}
}

func TestPagesShowOnlyWhatTheRoleMayDo(t *testing.T) {
	s, ops := newServer(t)
	h := s.PublicHandler()
	pages := []string{"/", "/mail", "/people", "/rooms", "/domain", "/archive", "/system"}
	for role, may := range map[apitypes.Role]string{apitypes.CompanyAdmin: "/ /mail /people /rooms /domain /archive /system",
		apitypes.DomainAdmin: "/ /mail /people /rooms /domain /system", apitypes.OfficeAdmin: "/ /mail /people /domain /system",
		apitypes.Auditor: "/archive"} {
		ops.role = role
		cookie := login(t, h)
		for _, path := range pages {
			resp := browser(h, "GET", path, "", cookie)
			body, _ := io.ReadAll(resp.Body)
			if path == "/" && role == apitypes.Auditor {
				if resp.Header.Get("Location") != "/archive" {
					t.Errorf("an auditor's first page: %s", resp.Status)
				}
				continue
			}
			if ok := slices.Contains(strings.Fields(may), path); ok != (resp.StatusCode == 200) {
				t.Errorf("%s, %s: %s", role, path, resp.Status)
			} else if !ok {
				if !strings.Contains(string(body), "Your role ("+role.DisplayName()+") does not allow") {
					t.Errorf("%s, %s: no plain sentence in\n%s", role, path, body)
				}
				continue
			}
			for _, link := range pages {
				if shown := strings.Contains(string(body), `<a href="`+link+`"`); shown != slices.Contains(strings.Fields(may), link) {
					t.Errorf("%s, %s: a link to %s: %v", role, path, link, shown)
				}
			}
		}
		if role != apitypes.CompanyAdmin {
			if got := browser(h, "POST", "/act/approve", "id=1&code=AB-CD", cookie).StatusCode; got != 403 || ops.approved != "" {
				t.Errorf("%s admits a node: %d", role, got)
			}
		}
	}
}
