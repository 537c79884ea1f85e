package portal

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"posthouse/appliance/security/signin"
	"posthouse/mesh"
)

type handlerTransport struct{ http.Handler }

func (h handlerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	response := w.Result()
	response.Request = r
	return response, nil
}

func TestBasicCredentialsOverrideASessionForClients(t *testing.T) {
	c := newCompany()
	ida := &browser{c: c}
	ida.logIn(2)
	const local, remote = "jan@company.test", "ota@company.test"
	homes := map[string]mesh.NodeID{local: 2, remote: 3}
	p := New(Deps{Gate: openGate{},
		Self: func() mesh.NodeID { return 2 }, HomeOffice: func(address string) mesh.NodeID { return homes[address] },
		Sessions: office{c, 2}, LookupUser: func(mesh.ID) (User, bool) { return c.ida, true }, CheckStarted: func() error { return nil },
		Now: time.Now, Log: slog.New(slog.DiscardHandler),
		Authenticate: func(_ context.Context, r signin.Request) (User, error) {
			address, password := r.Name, r.Password
			if password != "right" {
				return User{}, ErrBadCredentials
			}
			return User{Address: address}, nil
		},
		Transport: func(mesh.NodeID) http.RoundTripper {
			return handlerTransport{http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				name, _, _ := r.BasicAuth()
				io.WriteString(w, name+r.Header.Get("Cookie"))
			})}
		}})
	whoAmI := func(w http.ResponseWriter, _ *http.Request, who User) { io.WriteString(w, who.Address) }
	for name, x := range map[string]struct {
		handler              http.Handler
		user, password, want string // want is "" for status 401
	}{
		"only a cookie":          {p.RequireAuth(whoAmI), "", "", c.ida.Address},
		"another user":           {p.RequireAuth(whoAmI), local, "right", local},
		"user of another office": {p.RequireAuth(whoAmI), remote, "right", remote},
		"incorrect password":     {p.RequireAuth(whoAmI), local, "wrong", ""},
		"page":                   {p.RequireSession(whoAmI), local, "right", c.ida.Address},
	} {
		r, w := httptest.NewRequest("PROPFIND", "/dav/", nil), httptest.NewRecorder()
		r.AddCookie(&http.Cookie{Name: cookieName, Value: ida.cookie})
		if x.user != "" {
			r.SetBasicAuth(x.user, x.password)
		}
		x.handler.ServeHTTP(w, r)
		if x.want == "" && w.Code != http.StatusUnauthorized || x.want != "" && w.Body.String() != x.want {
			t.Errorf("%s: %d %q, want %q", name, w.Code, w.Body, x.want)
		}
	}
}
