package ui

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"posthouse/appliance/webapp/browsertest"
)

func TestWithoutFetchMetadataTheOriginDecides(t *testing.T) {
	s, ops := newServer(t)
	h := s.PublicHandler()
	cookie := login(t, h)
	const form = "id=1&code=AB-CD"
	for _, origin := range []string{"null", "https://example.net", "https://plzen.company.test"} {
		if got := browser(h, "POST", "/act/approve", form, cookie, "Origin", origin).StatusCode; got != 403 || ops.approved != "" {
			t.Errorf("form from %s: status %d, approved %q", origin, got, ops.approved)
		}
	}
	if got := browser(h, "POST", "/act/approve", form, cookie, "Origin", "https://hq.company.test").StatusCode; got != 303 {
		t.Errorf("own form: status %d", got)
	}
}

// Safari before 16.4 sends no Sec-Fetch fields. The test removes them from Chromium's requests.
func TestPartSignInWithoutFetchMetadata(t *testing.T) {
	s, _ := newServer(t)
	h := s.PublicHandler()
	otherSite := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, "Referer: ["+r.Referer()+"]")
	}))
	t.Cleanup(otherSite.Close)
	office := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for _, field := range []string{"Sec-Fetch-Site", "Sec-Fetch-Mode", "Sec-Fetch-Dest", "Sec-Fetch-User"} {
			r.Header.Del(field)
		}
		if r.URL.Path != "/link" {
			h.ServeHTTP(w, r)
			return
		}
		headers(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			io.WriteString(w, `<!doctype html><a href="`+otherSite.URL+`">Other site</a>`)
		})).ServeHTTP(w, r)
	}))
	t.Cleanup(office.Close)

	b := browsertest.Start(t)
	b.Open(office.URL + "/login?next=/rooms")
	b.Fill("[name=name]", "admin@company.test")
	b.Fill("[name=password]", "right\n")
	b.WaitText("h1", "Rooms")

	b.Open(office.URL + "/link")
	b.Click("a")
	if got := b.WaitText("body", "Referer"); got != "Referer: []" {
		t.Errorf("another site receives %s", got)
	}
}
