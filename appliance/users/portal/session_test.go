package portal

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/security/signin"
	"posthouse/mesh"
)

// company is what all offices know. Office 1 leads; ida lives at office 2.
type company struct {
	ida   User
	gone  bool // she has no account any more
	ended map[string]bool
	cut   bool // nobody reaches office 2
	heard bool // and the others know it
	doors map[mesh.NodeID]http.Handler
	did   []string // what office 2 was asked to do
}

type office struct {
	*company
	id mesh.NodeID
}

func (o office) Sign(data []byte) []byte { return append([]byte{byte(o.id)}, data...) }

func (o office) Verify(by mesh.NodeID, who User, data, signature []byte) bool {
	return (by == 1 || by == who.Home) && bytes.Equal(signature, office{id: by}.Sign(data))
}
func (o office) End(_ context.Context, name string, _ time.Time) error {
	o.ended[name] = true
	return nil
}
func (o office) HasEnded(name string) bool { return o.ended[name] }

// RoundTrip is the line to office 2.
func (o office) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Body == nil {
		r.Body = http.NoBody
	}
	if o.cut {
		io.ReadAll(r.Body)
		return nil, errors.New("no line")
	}
	w := httptest.NewRecorder()
	o.doors[2].ServeHTTP(w, r.WithContext(WithPeerOrigin(r.Context())))
	answer := w.Result()
	answer.Request = r
	return answer, nil
}

func newCompany() *company {
	c := &company{ida: User{ID: mesh.ID{1}, Address: "ida@company.test", PasswordVersion: 4, Home: 2}, ended: map[string]bool{},
		doors: map[mesh.NodeID]http.Handler{}}
	for id := range mesh.NodeID(4) {
		o := office{c, id}
		p := New(Deps{Gate: openGate{},
			Self: func() mesh.NodeID { return id }, HomeOffice: func(string) mesh.NodeID { return c.ida.Home }, Sessions: o,
			LookupUser: func(mesh.ID) (User, bool) { return c.ida, !c.gone }, CheckStarted: func() error { return nil }, Now: time.Now,
			IsUnreachable: func(mesh.NodeID) bool { return c.cut && c.heard }, Log: slog.New(slog.DiscardHandler),
			Authenticate: func(_ context.Context, r signin.Request) (User, error) {
				password := r.Password
				if password != "right" {
					return User{}, ErrBadCredentials
				}
				return c.ida, nil
			},
			Transport: func(mesh.NodeID) http.RoundTripper { return o }, NodeName: func(mesh.NodeID) string { return "praha" },
			RenderLogin: func(w http.ResponseWriter, _ *http.Request, code int, _, _, _ string) { w.WriteHeader(code) },
			RenderUnavailable: func(w http.ResponseWriter, _ *http.Request, text, _ string) {
				w.WriteHeader(http.StatusServiceUnavailable)
				io.WriteString(w, text)
			}})
		page := func(where string) Page {
			return func(w http.ResponseWriter, r *http.Request, who User) {
				text, err := io.ReadAll(r.Body)
				if err != nil {
					text = append(text, "…"...)
				}
				if where == "home" && r.Method == http.MethodPost {
					c.did = append(c.did, string(text))
				}
				io.WriteString(w, where+" of "+who.Address)
				if where == "here" && r.Method == http.MethodPost {
					io.WriteString(w, ": "+string(text))
				}
				if MayHaveBeenProcessed(r.Context()) {
					io.WriteString(w, ", perhaps done")
				}
			}
		}
		mux := http.NewServeMux()
		mux.Handle("/webmail", p.RequireSessionWithFallback(page("home"), page("here")))
		mux.Handle("/me", p.RequireSession(page("home")))
		mux.Handle(LoginPath, p.Login())
		mux.Handle(LogoutPath, p.Logout())
		c.doors[id] = mux
	}
	return c
}

// browser asks one office after the other.
type browser struct {
	c      *company
	cookie string
}

func (b *browser) ask(at mesh.NodeID, method, path, body string) string {
	r, w := httptest.NewRequest(method, path, strings.NewReader(body)), httptest.NewRecorder()
	r.Header.Set("Accept", "text/html")
	if b.cookie != "" {
		r.AddCookie(&http.Cookie{Name: cookieName, Value: b.cookie})
	}
	b.c.doors[at].ServeHTTP(w, r)
	for _, x := range w.Result().Cookies() {
		b.cookie = x.Value
	}
	if to := w.Header().Get("Location"); to != "" {
		return to
	}
	return w.Body.String()
}

func (b *browser) logIn(at mesh.NodeID) string {
	return b.ask(at, "POST", LoginPath, url.Values{"name": {b.c.ida.Address}, "password": {"right"}}.Encode())
}

const (
	home  = "home of ida@company.test"
	here  = "here of ida@company.test"
	first = LoginPath + "?next=%2Fwebmail"
	away  = "Your mailbox is hosted at the office praha, which is currently unreachable."
)

func TestASessionGoesOnWhileTheHomeIsAway(t *testing.T) {
	c := newCompany()
	b := &browser{c: c}
	expect := func(got, want string) {
		t.Helper()
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	expect(b.logIn(3), StartPath)
	expect(b.ask(3, "GET", "/webmail", ""), home)
	c.cut = true
	expect(b.ask(3, "GET", "/webmail", ""), here)
	expect(b.ask(3, "POST", "/webmail", "a letter"), here+": a letter, perhaps done")
	c.heard = true
	expect(b.ask(3, "POST", "/webmail", "a letter"), here+": a letter")
	expect(b.ask(3, "GET", "/me", ""), away)

	// Another password ends it, also an account that is disabled, and a log-out.
	c.ida.PasswordVersion++
	expect(b.ask(3, "GET", "/webmail", ""), first)
	c.ida.PasswordVersion--
	c.gone = true
	expect(b.ask(3, "GET", "/webmail", ""), first)
	c.gone = false
	copied := browser{c, b.cookie}
	expect(b.ask(3, "POST", LogoutPath, ""), LoginPath)
	expect(b.ask(3, "GET", "/webmail", ""), first)
	expect(copied.ask(1, "GET", "/webmail", ""), first)
	c.cut, c.heard = false, false
	expect(copied.ask(3, "GET", "/webmail", ""), first)
	if len(c.did) > 0 {
		t.Errorf("the home has done %q", c.did)
	}
}

func TestWhoMaySignASession(t *testing.T) {
	for at, believed := range map[mesh.NodeID]bool{1: true, 3: false} { // office 1 leads
		c := newCompany()
		c.cut, c.heard = true, true
		b := &browser{c: c}
		if got := b.logIn(at); got != StartPath {
			t.Fatalf("at %v: %q", at, got)
		}
		c.cut = false
		if got := b.ask(1, "GET", "/webmail", ""); (got == home) != believed {
			t.Errorf("signed by %v, the home says %q", at, got)
		}
	}
}

func TestTheCookieOfAnOlderHomeIsPassedOn(t *testing.T) {
	c := newCompany()
	c.doors[2] = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		x, _ := r.Cookie(cookieName)
		io.WriteString(w, x.Value)
	})
	b := &browser{c, mesh.NodeID(2).String() + ".Q46RGRTCGCFGA6QNN4447J3CEZ"}
	if got := b.ask(3, "GET", "/webmail", ""); got != b.cookie {
		t.Errorf("the home gets %q", got)
	}
	c.cut = true
	if got := b.ask(3, "GET", "/webmail", ""); got != away {
		t.Errorf("while it is away: %q", got)
	}
}

func TestOfALargeRequestTheBeginningIsKept(t *testing.T) {
	c := newCompany()
	b := &browser{c: c}
	b.logIn(3)
	c.cut = true
	got := b.ask(3, "POST", "/webmail", strings.Repeat("x", maxReread+1))
	if want := here + ": " + strings.Repeat("x", maxReread) + "…, perhaps done"; got != want {
		t.Errorf("%d bytes, want %d", len(got), len(want))
	}
}

// Ida has just chosen a password at office 1, and her home has not heard of it.
func TestASessionWaitsForANewPassword(t *testing.T) {
	c := newCompany()
	asked, w := 0, httptest.NewRecorder()
	now := c.ida
	now.PasswordVersion++
	if err := New(Deps{Gate: openGate{},
		Self: func() mesh.NodeID { return 1 }, Sessions: office{c, 1}, Now: time.Now}).StartSession(w,
		httptest.NewRequest("POST", LoginPath, nil), now); err != nil {
		t.Fatal(err)
	}
	home := New(Deps{Gate: openGate{},
		Self: func() mesh.NodeID { return 2 }, Sessions: office{c, 2}, Now: time.Now, CheckStarted: func() error { return nil },
		LookupUser: func(mesh.ID) (User, bool) { return c.ida, true }, WaitUntilCaughtUp: func(context.Context) error {
			asked++
			c.ida = now
			return nil
		}})
	page := home.RequireSession(func(w http.ResponseWriter, _ *http.Request, who User) { io.WriteString(w, who.Address) })
	for range 2 {
		r, got := httptest.NewRequest("GET", "/webmail", nil), httptest.NewRecorder()
		r.AddCookie(w.Result().Cookies()[0])
		page.ServeHTTP(got, r)
		if got.Body.String() != now.Address || asked != 1 {
			t.Errorf("%d %s, asked %d times", got.Code, got.Body, asked)
		}
	}
}
