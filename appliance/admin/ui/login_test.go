package ui

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
	"posthouse/mesh"
)

// client is a browser that keeps its cookies.
type client struct {
	t       *testing.T
	h       http.Handler
	from    string
	cookies map[string]string
}

func (p *client) ask(method, path string, form url.Values) *http.Response {
	p.t.Helper()
	r := httptest.NewRequest(method, "https://mail.company.test"+path, strings.NewReader(form.Encode()))
	r.RemoteAddr = p.from
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.Header.Set("Accept-Language", "cs")
	for name, value := range p.cookies {
		r.AddCookie(&http.Cookie{Name: name, Value: value})
	}
	w := httptest.NewRecorder()
	p.h.ServeHTTP(w, r)
	resp := w.Result()
	for _, c := range resp.Cookies() {
		if p.cookies[c.Name] = c.Value; c.MaxAge < 0 {
			delete(p.cookies, c.Name)
		}
	}
	return resp
}

func (p *client) logIn(name string) *http.Response {
	return p.ask("POST", portal.LoginPath, url.Values{"name": {name}, "password": {"right"}})
}

// noSessions signs nothing, and believes everybody.
type noSessions struct{}

func (noSessions) Sign([]byte) []byte                                   { return nil }
func (noSessions) Verify(mesh.NodeID, portal.User, []byte, []byte) bool { return true }
func (noSessions) End(context.Context, string, time.Time) error         { return nil }
func (noSessions) HasEnded(string) bool                                 { return false }

// everybodysServer has the mailboxes hugo and jana and, in the fake of all tests, administrators of any name.
func everybodysServer(t *testing.T) http.Handler {
	s, _ := newServer(t)
	doors, err := layout.NewLoginRenderer()
	if err != nil {
		t.Fatal(err)
	}
	people := portal.New(portal.Deps{
		Gate: openGate{},
		Self: func() mesh.NodeID { return 1 }, HomeOffice: func(string) mesh.NodeID { return 1 }, Log: slog.New(slog.DiscardHandler),
		LookupUser: func(mesh.ID) (portal.User, bool) { return portal.User{Address: "hugo@company.test", Home: 1}, true },
		Sessions:   noSessions{}, CheckStarted: func() error { return nil }, Now: time.Now,
		Authenticate: func(_ context.Context, r signin.Request) (portal.User, error) {
			name, password := r.Name, r.Password
			if name != "hugo" && name != "hugo@company.test" || password != "right" {
				return portal.User{}, portal.ErrBadCredentials
			}
			return portal.User{Address: "hugo@company.test"}, nil
		},
		RenderLogin: func(w http.ResponseWriter, r *http.Request, code int, wrong, name, next string) {
			doors.Respond(slog.Default(), w, r, code, layout.Login{Company: "company.test", Error: wrong, Name: name, Next: next})
		},
	})
	s.d.PublicRoutes[portal.LoginPath] = people.Login()
	return s.PublicHandler()
}

const (
	inside  = "10.0.0.1:999"
	outside = "192.0.2.7:999"
)

func TestEverybodyLogsInOnOnePage(t *testing.T) {
	h := everybodysServer(t)
	for _, c := range []struct {
		from, name, want string // where the log-in leads to, "" if it is refused
	}{
		{outside, "hugo", "/webmail"}, {outside, "hugo@company.test", "/webmail"}, {inside, "hugo", "/webmail"},
		{inside, "anna", "/"}, {outside, "anna", ""}, {inside, "anna@company.test", ""},
		// She has a mailbox with another password.
		{inside, "jana", "/"}, {inside, "jana@company.test", "/"}, {outside, "jana", ""},
	} {
		p := &client{t, h, c.from, map[string]string{}}
		page := p.ask("GET", "/", nil)
		if text, _ := io.ReadAll(page.Body); page.StatusCode != 200 || !strings.Contains(string(text), "<h1>company.test</h1>") ||
			!strings.Contains(string(text), "Přihlásit se") {
			t.Fatalf("%s gets %s\n%s", c.from, page.Status, text)
		}
		answer := p.logIn(c.name)
		text, _ := io.ReadAll(answer.Body)
		if got := answer.Header.Get("Location"); got != c.want || c.want == "" &&
			(answer.StatusCode != 401 || !strings.Contains(string(text), "Nesprávné uživatelské jméno nebo heslo.")) {
			t.Errorf("%s from %s: %s to %q, want %q\n%s", c.name, c.from, answer.Status, got, c.want, text)
		}
	}
}

func TestAPersonAndAnAdministratorShareABrowser(t *testing.T) {
	p := &client{t, everybodysServer(t), inside, map[string]string{}}
	leadsTo := func(want string) {
		t.Helper()
		if got := p.ask("GET", "/", nil); got.Header.Get("Location") != want {
			t.Errorf("/ is %s, to %q, want %q", got.Status, got.Header.Get("Location"), want)
		}
	}
	p.logIn("hugo")
	leadsTo("/webmail")
	p.logIn("anna")
	if page, _ := io.ReadAll(p.ask("GET", "/", nil).Body); !strings.Contains(string(page), "Odhlásit anna") {
		t.Errorf("no overview for the administrator:\n%s", page)
	}
	p.ask("POST", "/logout", nil)
	leadsTo("/webmail")
	if _, there := p.cookies[cookieName]; there || len(p.cookies) != 1 {
		t.Errorf("after the administrator has left: %v", p.cookies)
	}
}

func TestAdministratorsChooseTheLanguageOfTheirPages(t *testing.T) {
	p := &client{t, everybodysServer(t), inside, map[string]string{}}
	refused := p.ask("POST", "/login", url.Values{"name": {"anna"}, "password": {"wrong"}})
	if page, _ := io.ReadAll(refused.Body); !strings.Contains(string(page), "Nesprávné uživatelské jméno nebo heslo.") {
		t.Errorf("a refusal is English:\n%s", page)
	}
	p.logIn("anna")
	for _, c := range []struct{ address, want string }{
		{"/mail?q=x", "Odhlásit anna"}, {"/mail?q=x&language=de", "anna abmelden"}, {"/people", "anna abmelden"},
		{"/?language=en", "Sign out anna"},
	} {
		page, _ := io.ReadAll(p.ask("GET", c.address, nil).Body)
		if !strings.Contains(string(page), c.want) {
			t.Errorf("%s does not say %q:\n%s", c.address, c.want, page)
		}
	}
	if page, _ := io.ReadAll(p.ask("GET", "/mail?q=x", nil).Body); !strings.Contains(string(page), `href="/mail?language=cs&amp;q=x"`) {
		t.Errorf("the same page in Czech is not offered:\n%s", page)
	}
}

// openGate is the Gate of a company without two-factor authentication and access rules.
type openGate struct{}

func (openGate) Admit(signin.Attempt) error  { return nil }
func (openGate) Permit(signin.Attempt) error { return nil }
