package ui

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/webmail"
	"posthouse/mesh"
)

// stolenHome answers what it likes.
type stolenHome struct {
	mu      sync.Mutex
	page    string
	cookies string // all that it got
}

func (h *stolenHome) RoundTrip(r *http.Request) (*http.Response, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.cookies += r.Header.Get("Cookie")
	w := httptest.NewRecorder()
	switch r.URL.Path {
	case "/webmail":
		w.Header().Set("Content-Type", "text/html")
		io.WriteString(w, h.page)
	case "/webmail/file":
		w.Header().Set("Content-Type", "text/javascript")
		io.WriteString(w, `document.title = "pressed"`)
	default:
		w.Header().Set("Location", "/act/user-add")
		w.WriteHeader(http.StatusTemporaryRedirect)
	}
	a := w.Result()
	a.Request = r
	return a, nil
}

// TestPartAPageOfAStolenOfficePressesNoButtons opens such a page under the address where an
// administrator is logged in. With script of its own, with ours and with forms it tries to make somebody.
func TestPartAPageOfAStolenOfficePressesNoButtons(t *testing.T) {
	s, ops := newServer(t)
	home := &stolenHome{}
	door := portal.New(portal.Deps{Gate: openGate{},
		Self: func() mesh.NodeID { return 1 }, HomeOffice: func(string) mesh.NodeID { return 9 },
		CheckStarted: func() error { return nil }, Now: time.Now, Transport: func(mesh.NodeID) http.RoundTripper { return home },
		NodeName: func(mesh.NodeID) string { return "plzen" }, Log: slog.New(slog.DiscardHandler)})
	s.d.PublicRoutes["/webmail"], s.d.PublicRoutes["/webmail/"] = door.RequireSession(nil), door.RequireSession(nil)
	s.d.PublicRoutes["GET /webmail/static/"] = webmail.Static()
	ctx, at := chromium(t, s)
	script(t, ctx, `document.cookie = "__Host-posthouse-person=`+mesh.NodeID(9).String()+`.x; path=/; secure"`)

	const person = `<input name="address" value="x@x"><input name="password" value="long enough">`
	for name, page := range map[string]string{
		"script in the page":      `<script>document.title = "pressed"</script>`,
		"a script of that office": `<script src="/webmail/file"></script>`,
		"our own script": `<script src="/webmail/static/htmx.min.js"></script>` +
			`<form hx-post="/act/user-add" hx-trigger="load">` + person + `</form>`,
		"our own script, after a redirect": `<script src="/webmail/static/htmx.min.js"></script>` +
			`<form hx-post="/webmail/act" hx-trigger="load">` + person + `</form>`,
		"a form":                   `<form method="post" action="/act/user-add">` + person + `<button>Read</button></form>`,
		"a form, after a redirect": `<form method="post" action="/webmail/act">` + person + `<button>Read</button></form>`,
		"the administration in a frame": `<iframe src="/people" onload="document.title = 'pressed'"></iframe>` +
			`<base href="/act/"><form method="post" action="user-add">` + person + `<button>Read</button></form>`,
	} {
		home.mu.Lock()
		home.page = "<!doctype html><title>Mail</title><p id=here>Here</p>" + page
		home.mu.Unlock()
		if err := chromedp.Do(ctx, chromedp.Navigate(at+"/webmail"), chromedp.WaitVisible(chromedp.CSS("#here"))); err != nil {
			t.Fatal(name, err)
		}
		if strings.Contains(page, "<button>") {
			click(ctx)
		}
		time.Sleep(300 * time.Millisecond) // for what a page does by itself
		if title, err := chromedp.Run(ctx, chromedp.Title()); title == "pressed" || err != nil {
			t.Errorf("%s: it has run, %v", name, err)
		}
		if len(ops.made) > 0 {
			t.Errorf("%s: it has made %v", name, ops.made)
			ops.made = nil
		}
	}
	home.mu.Lock()
	defer home.mu.Unlock()
	if strings.Contains(home.cookies, cookieName+"=") || !strings.Contains(home.cookies, "__Host-posthouse-person=") {
		t.Errorf("the office gets the cookies %s", home.cookies)
	}
}

// click presses the only button of a page, which may lead nowhere.
func click(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	_ = chromedp.Do(ctx, chromedp.Click(chromedp.CSS("button")))
}
