package portal

import (
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"posthouse/mesh"
)

// strictHome answers every request, except that it fails on an invalid trailer as http.Transport does.
type strictHome struct{}

func (strictHome) RoundTrip(r *http.Request) (*http.Response, error) {
	if _, ok := r.Trailer["Not A Name"]; ok {
		return nil, errors.New("invalid trailer")
	}
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Body: io.NopCloser(strings.NewReader("home")), Request: r}, nil
}

func TestAMalformedRequestStillGoesToAReachableHome(t *testing.T) {
	p := New(Deps{Self: func() mesh.NodeID { return 1 }, IsUnreachable: func(mesh.NodeID) bool { return false },
		Transport: func(mesh.NodeID) http.RoundTripper { return strictHome{} }, NodeName: func(mesh.NodeID) string { return "praha" },
		Log: slog.New(slog.DiscardHandler)})
	for name, damage := range map[string]func(*http.Request){
		"upgrade": func(r *http.Request) { r.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {"\x80"}} },
		"trailer": func(r *http.Request) { r.Trailer = http.Header{"Not A Name": nil} },
	} {
		r, w := httptest.NewRequest(http.MethodPost, "/me/two-factor/verify", strings.NewReader("code=123456")), httptest.NewRecorder()
		damage(r)
		p.ServeAtHome(w, r, 2, func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "front office") })
		if got := w.Body.String(); got != "home" {
			t.Errorf("a request with an invalid %s was answered by %q", name, got)
		}
	}
}
