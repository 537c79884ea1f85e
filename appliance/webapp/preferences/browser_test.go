package preferences

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/browsertest"
)

// serve starts a server for the pages with their scripts and styles, and returns its origin.
func (s *site) serve() string {
	s.mux.Handle("GET "+layout.Prefix, layout.Static())
	for path, dir := range map[string]string{"/static/": "../../admin/ui/static", "/plan/": "../scheduling/pages", "/me/": "pages"} {
		s.mux.Handle("GET "+path, http.StripPrefix(path, http.FileServer(http.Dir(dir))))
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.isSignedOut.Load() {
			http.Redirect(w, r, portal.LoginPath, http.StatusSeeOther)
			return
		}
		s.mux.ServeHTTP(w, r)
	}))
	s.t.Cleanup(server.Close)
	return server.URL
}

func TestPartRuleEditorKeepsItsInput(t *testing.T) {
	s := openSite(t)
	b, origin := browsertest.Start(t), s.serve()
	b.AllowErrors("422")
	b.Open(origin + "/me/rules/edit")
	b.Fill("[name=text]", "shop <&>")
	b.Click("[name=any][value=yes]")
	b.Click("[name=folder]")
	b.Type("to Trash\n")
	for _, name := range []string{"read", "flag", "stop"} {
		b.Click("[name=" + name + "]")
	}
	b.Fill("[name=forward]", "nobody@company.test")
	check := func(detour string) {
		t.Helper()
		const filled = `[...new FormData(document.querySelector("form.edit"))].filter(([name, value]) => value && !["n", "seen"].includes(name))`
		const want = `what,from text,shop <&> any,yes folder,\Trash read,on flag,on forward,nobody@company.test stop,on`
		if got := browsertest.Eval[string](b, filled+`.join(" ")`); got != want {
			t.Errorf("after %s: %s", detour, got)
		}
	}
	b.Click("[value=try]")
	b.WaitVisible("#tried")
	check("a test")
	b.Phone()
	b.Click("button.main")
	b.WaitVisible(".sentence.bad")
	check("an error")
	s.isSignedOut.Store(true)
	b.Click("button.main")
	b.WaitText("[data-session-check]", "You are signed out.")
	check("an expired session")
}
