package ui

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/passwords"
	"posthouse/mesh"
)

// fakeGate refuses the attempts for which refuse returns an error.
type fakeGate struct{ refuse func(signin.Attempt) error }

func (g *fakeGate) Admit(a signin.Attempt) error { return g.Permit(a) }

func (g *fakeGate) Permit(a signin.Attempt) error {
	if g.refuse == nil {
		return nil
	}
	return g.refuse(a)
}

func requireFactor(a signin.Attempt) error {
	if a.Factor == "" {
		return passwords.SecondFactorRequired
	}
	return nil
}

// signInWith passes a first step that needs no form.
func signInWith(s *Server, proof signin.Proof) *http.Response {
	r, w := httptest.NewRequest("GET", "https://hq.company.test/callback", nil), httptest.NewRecorder()
	r.RemoteAddr = "10.1.2.3:4444"
	subject, _, _ := s.subject(mesh.ID{})
	subject.Proof = proof
	s.continueSignIn(w, r, subject, "/rooms")
	return w.Result()
}

func TestGateDecidesEverySignInForm(t *testing.T) {
	s, _ := newServer(t)
	s.d.PublicRoutes["/me/login"] = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) })
	s.d.Gate = &fakeGate{func(a signin.Attempt) error {
		if !a.Account.IsAdmin || a.Protocol != signin.Admin || a.Method != signin.Password || a.From != netip.MustParseAddr("10.1.2.3") {
			t.Errorf("attempt %+v", a)
		}
		return requireFactor(a)
	}}
	h := s.PublicHandler()
	// A mailbox named jana exists too, and is tried first.
	for _, tc := range [][2]string{{"/login", "admin"}, {"/me/login", "admin"}, {"/me/login", "jana"}} {
		resp := browser(h, "POST", tc[0], "password=right&name="+tc[1], "")
		body, _ := io.ReadAll(resp.Body)
		if resp.StatusCode != http.StatusForbidden || len(resp.Cookies()) != 0 || !strings.Contains(string(body), "a password alone") {
			t.Errorf("%s: %s, cookies %v\n%s", tc, resp.Status, resp.Cookies(), body)
		}
	}
}

func TestGateDecidesEveryRequestButNotTheControlSocket(t *testing.T) {
	s, ops := newServer(t)
	gate := &fakeGate{}
	s.d.Gate = gate
	h := s.PublicHandler()
	cookie := login(t, h)
	gate.refuse = func(signin.Attempt) error { return passwords.AccessDenied }
	for _, tc := range []struct {
		method, path string
		want         int
	}{
		{"GET", "/rooms", 303}, {"GET", "/account", 303}, {"POST", "/act/approve", 303}, {"POST", "/act/own-password", 303},
		{"GET", "/api/v1/status", 403}, {"GET", "/api/v1/events", 403},
	} {
		resp := browser(h, tc.method, tc.path, "id=7", cookie)
		if resp.StatusCode != tc.want || tc.want == 303 && !strings.HasPrefix(resp.Header.Get("Location"), "/login") {
			t.Errorf("%s %s: %s to %q", tc.method, tc.path, resp.Status, resp.Header.Get("Location"))
		}
	}
	if ops.approved != "" || s.isSessionOpen(httptest.NewRequest("GET", "/", nil), cookie) {
		t.Error("a refused session pressed a button or kept its status stream")
	}
	if got := browser(s.ControlHandler(), "GET", "/api/v1/status", "", "").StatusCode; got != http.StatusOK {
		t.Errorf("control socket: %d", got)
	}
	gate.refuse = nil
	if got := browser(h, "GET", "/rooms", "", cookie).StatusCode; got != http.StatusOK {
		t.Errorf("the session does not continue once the gate permits it: %d", got)
	}
}

func TestSavedSessionsKeepTheirFactorAndNotBefore(t *testing.T) {
	s, _ := newServer(t)
	h := s.PublicHandler()
	passwordOnly := login(t, h)
	withFactor := signInWith(s, signin.Proof{Method: signin.SingleSignOn, Factor: signin.Provider}).Cookies()[0].Value
	saved, err := s.MarshalSessions()
	if err != nil || !strings.Contains(string(saved), `"method":"sso","factor":"provider"`) {
		t.Fatalf("saved %s, %v", saved, err)
	}
	for _, tc := range []struct {
		name, cookie string
		notBefore    int64
		want         int
	}{{"factor", withFactor, 0, 200}, {"no factor", passwordOnly, 0, 303}, {"signed out everywhere", withFactor, 1, 303}} {
		restarted, _ := newServer(t)
		restarted.d.Lifecycle.SetStage("")
		restarted.d.Gate = &fakeGate{requireFactor}
		nodeOf(restarted).notBefore = tc.notBefore
		if err := restarted.RestoreSessions(saved); err != nil {
			t.Fatal(err)
		}
		if got := browser(restarted.PublicHandler(), "GET", "/rooms", "", tc.cookie).StatusCode; got != tc.want {
			t.Errorf("%s: %d, want %d", tc.name, got, tc.want)
		}
	}
}
