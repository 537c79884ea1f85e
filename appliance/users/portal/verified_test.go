package portal

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"posthouse/appliance/security/signin"
	"posthouse/mesh"
)

func TestRequireVerifiedSession(t *testing.T) {
	c := newCompany()
	p := New(Deps{Gate: openGate{}, Self: func() mesh.NodeID { return 2 }, Sessions: office{c, 2}, Now: time.Now,
		HomeOffice: func(string) mesh.NodeID { return 2 }, CheckStarted: func() error { return nil },
		LookupUser:   func(mesh.ID) (User, bool) { return c.ida, true },
		Authenticate: func(context.Context, signin.Request) (User, error) { return c.ida, nil }})
	p.SetStepUp(func(w http.ResponseWriter, _ *http.Request, _ User, next string) bool {
		io.WriteString(w, "second step, then "+next)
		return true
	})
	h := p.RequireVerifiedSession(func(w http.ResponseWriter, _ *http.Request, _ User) { io.WriteString(w, "the page") })
	withSession := func(factor signin.Factor) func(*http.Request) {
		return func(r *http.Request) {
			w, who := httptest.NewRecorder(), c.ida
			who.Proof.Factor = factor
			if err := p.StartSession(w, r, who); err != nil {
				t.Fatal(err)
			}
			r.AddCookie(w.Result().Cookies()[0])
		}
	}
	for _, test := range []struct {
		name    string
		prepare func(*http.Request)
		status  int
		body    string
	}{
		{"HTTP Basic", func(r *http.Request) { r.SetBasicAuth(c.ida.Address, "right") }, http.StatusSeeOther, ""},
		{"another office", func(r *http.Request) { *r = *r.WithContext(WithUser(r.Context(), c.ida)) }, http.StatusForbidden, ""},
		{"no factor", withSession(""), http.StatusOK, "second step, then /me/keys"},
		{"a factor", withSession(signin.Code), http.StatusOK, "the page"},
	} {
		r, w := httptest.NewRequest("GET", "/me/keys", nil), httptest.NewRecorder()
		test.prepare(r)
		h.ServeHTTP(w, r)
		if w.Code != test.status || test.body != "" && w.Body.String() != test.body {
			t.Errorf("%s: got %d %q, want %d %q", test.name, w.Code, w.Body, test.status, test.body)
		}
	}
}
