package portal

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"posthouse/mesh"
)

// stolen is an office that answers what it likes. Jan lives there, Anna does not.
func stolen(t *testing.T, answer http.HandlerFunc) (front http.Handler) {
	t.Helper()
	home := httptest.NewServer(answer)
	t.Cleanup(home.Close)
	there := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "tcp", home.Listener.Addr().String())
	}}
	t.Cleanup(there.CloseIdleConnections)
	p := New(Deps{Gate: openGate{},
		Self: func() mesh.NodeID { return 1 }, CheckStarted: func() error { return nil }, Now: time.Now,
		Log: slog.New(slog.DiscardHandler),
		HomeOffice: func(address string) mesh.NodeID {
			return map[string]mesh.NodeID{"anna@company.test": 1, "jan@company.test": 2}[address]
		},
		LookupUser: func(id mesh.ID) (User, bool) {
			home, ok := map[mesh.ID]mesh.NodeID{annasID: 1, jansID: 2}[id]
			return User{ID: id, Home: home}, ok
		},
		Transport: func(mesh.NodeID) http.RoundTripper { return there }, NodeName: func(mesh.NodeID) string { return "brno" }})
	mux := http.NewServeMux()
	mux.Handle("/webmail", p.RequireSession(nil))
	mux.HandleFunc("/calendar/link/", func(w http.ResponseWriter, r *http.Request) { p.ForwardToHome(w, r, 2) })
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(policyField, "default-src 'self'")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		mux.ServeHTTP(w, r)
	})
}

var jansCookie = mesh.NodeID(2).String() + ".random"

var annasID, jansID, adminsID = mesh.ID{1}, mesh.ID{2}, mesh.ID{3}

func TestOnlyAUsersHomeReadsAndSetsHerTrustCookie(t *testing.T) {
	all := []string{TrustCookieName(annasID) + "=a", TrustCookieName(jansID) + "=j", TrustCookieName(adminsID) + "=b"}
	front := stolen(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header()["Set-Cookie"] = all
		io.WriteString(w, r.Header.Get("Cookie"))
	})
	response := visit(front, "/calendar/link/x/y.ics", all...)
	if got, err := io.ReadAll(response.Body); string(got) != all[1] || err != nil {
		t.Errorf("Jan's home received %q, %v; want only %q", got, err, all[1])
	}
	if got := strings.Join(response.Header["Set-Cookie"], ", "); got != all[1] {
		t.Errorf("Jan's home set %q, want only %q", got, all[1])
	}
}

func visit(front http.Handler, path string, cookies ...string) *http.Response {
	r, w := httptest.NewRequest("GET", "https://hq.company.test"+path, nil), httptest.NewRecorder()
	r.Header.Set("Cookie", strings.Join(cookies, "; "))
	r.Header.Set("Referer", "https://hq.company.test/people/edit?address=anna")
	r.SetBasicAuth("anna@company.test", "secret")
	front.ServeHTTP(w, r)
	return w.Result()
}

func TestAnOfficeGetsOnlyWhatIsForIt(t *testing.T) {
	front := stolen(t, func(w http.ResponseWriter, r *http.Request) {
		_, _, password := r.BasicAuth()
		io.WriteString(w, r.Header.Get("Cookie")+r.Referer())
		if password {
			io.WriteString(w, " and Anna's password")
		}
	})
	const others = "__Host-posthouse=administrator; __Host-posthouse-setup=x; intranet=x; "
	annas, jans := cookieName+"="+mesh.NodeID(1).String()+".random", cookieName+"="+jansCookie
	for _, c := range []struct{ path, cookies, want string }{
		{"/webmail", others + "undo=7; posthouse-language=cs; " + jans, "undo=7; posthouse-language=cs; " + jans},
		{"/calendar/link/x/y.ics", others + annas, ""},
	} {
		got, err := io.ReadAll(visit(front, c.path, c.cookies).Body)
		if string(got) != c.want || err != nil {
			t.Errorf("%s: the office gets %q, want %q, %v", c.path, got, c.want, err)
		}
	}
}

func TestOfAnotherOfficesAnswerABrowserGetsWhatPagesNeed(t *testing.T) {
	front := stolen(t, func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Link", "</system>; rel=preload")
		w.WriteHeader(http.StatusEarlyHints) // ReverseProxy forgets the headers of the office in front here
		h.Set("Service-Worker-Allowed", "/")
		h.Set("Clear-Site-Data", `"*"`)
		h.Set("X-Content-Type-Options", "none")
		h.Set("X-Posthouse-Organiser", "yes") // that office invites people for a secretary: mailstore/davd
		h.Set("Content-Type", "text/html")
		h.Set("Cache-Control", "max-age=31536000")
		h.Set("WWW-Authenticate", "Negotiate")
		h.Set("Location", r.URL.Query().Get("to"))
		for _, c := range []string{"__Host-posthouse=administrator; Path=/; Secure",
			cookieName + "=" + mesh.NodeID(1).String() + ".x; Path=/; Secure",
			"posthouse-zone=x; Domain=company.test", "undo=7; Path=/webmail", cookieName + "=" + jansCookie + "; Path=/; Secure"} {
			h.Add("Set-Cookie", c)
		}
	})
	a := visit(front, "/webmail?to=/webmail%3Fopen=1-2", cookieName+"="+jansCookie)
	want := http.Header{"Cache-Control": {"no-store"}, "Content-Type": {"text/html"}, "Location": {"/webmail?open=1-2"},
		"X-Posthouse-Organiser": {"yes"}, "X-Content-Type-Options": {"nosniff"},
		"Set-Cookie":     {"undo=7; Path=/webmail", cookieName + "=" + jansCookie + "; Path=/; Secure"},
		"Content-Length": {"0"}, policyField: {"default-src 'self'", policy("hq.company.test")}}
	for field := range a.Header {
		if got, want := strings.Join(a.Header[field], "\n"), strings.Join(want[field], "\n"); got != want {
			t.Errorf("%s is\n%s\nwant\n%s", field, got, want)
		}
	}
	if len(a.Header) != len(want) || a.StatusCode != http.StatusOK {
		t.Errorf("%s %v", a.Status, a.Header)
	}

	// Nothing that such an office serves without a log-in there is a page.
	a = visit(front, "/calendar/link/x/y.ics")
	if got := a.Header[policyField]; len(got) != 1 || got[0] != "sandbox; default-src 'none'" {
		t.Errorf("who has not logged in gets the policy %q", got)
	}
	for to, want := range map[string]string{"/act/user-add": StartPath, "https://evil.example/webmail": StartPath,
		"//evil.example/webmail":   StartPath,
		"/webmail/../act/user-add": StartPath, "/webmail/%2e%2e/act/user-add": StartPath, `/webmail/..\act`: `/webmail/..%5Cact`,
		"/membership":          StartPath,
		"/me/rules?done=saved": "/me/rules?done=saved"} {
		a := visit(front, "/webmail?to="+url.QueryEscape(to), cookieName+"="+jansCookie)
		if got := a.Header.Get("Location"); got != want {
			t.Errorf("to %s: leads to %s, want %s", to, got, want)
		}
	}
}

// A page with formatted text goes on with the policy of the office in front; one that shows a letter has its own.
func TestPagesOfAnotherOfficeKeepTheirPolicy(t *testing.T) {
	for theirs, want := range map[string]string{
		"":                                      "default-src 'self'",
		"; img-src 'self' blob:":                "default-src 'self'; img-src 'self' blob:",
		"default-src 'none'; img-src 'self' x:": "default-src 'none'; img-src 'self' x:",
	} {
		front := stolen(t, func(w http.ResponseWriter, _ *http.Request) { w.Header().Set(policyField, theirs) })
		got := visit(front, "/webmail", cookieName+"="+jansCookie).Header[policyField]
		if len(got) != 2 || got[0] != want || got[1] != policy("hq.company.test") {
			t.Errorf("with %q: %q, want %q", theirs, got, want)
		}
	}
}
