package portal

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/passwords"
	"posthouse/mesh"
)

// streamingHome serves an event stream that ends only when the request is canceled.
type streamingHome struct{}

func (streamingHome) RoundTrip(r *http.Request) (*http.Response, error) {
	body, w := io.Pipe()
	context.AfterFunc(r.Context(), func() { w.CloseWithError(context.Canceled) })
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{"Content-Type": {"text/event-stream"}}, Body: body, Request: r}, nil
}

func TestTheFrontOfficeEndsAStreamFromAnOlderHome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCompany()
		front := New(Deps{Gate: openGate{},
			Self: func() mesh.NodeID { return 1 }, Sessions: office{c, 1}, Now: time.Now, Log: slog.New(slog.DiscardHandler),
			CheckStarted: func() error { return nil }, LookupUser: func(mesh.ID) (User, bool) { return c.ida, !c.gone },
			Transport: func(mesh.NodeID) http.RoundTripper { return streamingHome{} }})
		signIn := httptest.NewRecorder()
		if err := front.StartSession(signIn, httptest.NewRequest("POST", LoginPath, nil), c.ida); err != nil {
			t.Fatal(err)
		}
		r := httptest.NewRequestWithContext(t.Context(), "GET", "/webmail/events", nil)
		r.AddCookie(signIn.Result().Cookies()[0])
		ended := make(chan bool, 1)
		go func() {
			front.RequireSession(nil).ServeHTTP(httptest.NewRecorder(), r)
			ended <- true
		}()
		for _, isDisabled := range []bool{false, true} {
			synctest.Wait()
			c.gone = isDisabled
			front.NotifyChanged()
			synctest.Wait()
			if hasEnded := len(ended) > 0; hasEnded != isDisabled {
				t.Errorf("user disabled: %v, stream ended: %v", isDisabled, hasEnded)
			}
		}
	})
}

func TestADirectoryRestrictionIsShownToTheUser(t *testing.T) {
	p := New(Deps{Gate: openGate{},
		Self: func() mesh.NodeID { return 1 }, HomeOffice: func(string) mesh.NodeID { return 1 },
		Authenticate: func(context.Context, signin.Request) (User, error) {
			return User{}, passwords.PasswordMustChange
		},
		RenderLogin: func(w http.ResponseWriter, _ *http.Request, code int, text, _, _ string) { http.Error(w, text, code) }})
	for name, h := range map[string]http.Handler{"sign-in form": p.Login(), "calendar app": p.RequireAuth(nil)} {
		r, w := httptest.NewRequest("POST", LoginPath, strings.NewReader("name=ida&password=right")), httptest.NewRecorder()
		r.SetBasicAuth("ida", "right")
		h.ServeHTTP(w, r)
		if w.Code != http.StatusForbidden || !strings.HasPrefix(w.Body.String(), "You must change your password first.") {
			t.Errorf("%s: %d %s", name, w.Code, w.Body)
		}
	}
}
