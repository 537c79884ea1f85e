package ui

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/users/portal"
)

// jana's browser has opened her mailbox, and knows her as an administrator.
func janasServer(t *testing.T) (*Server, *client) {
	s, _ := newServer(t)
	nodeOf(s).signedInUser = func(r *http.Request) (portal.User, string) {
		if !portal.HasSessionCookie(r) {
			return portal.User{}, ""
		}
		return portal.User{Address: "jana@company.test", IsAdmin: true}, "jana"
	}
	s.d.PublicRoutes[portal.LogoutPath] = http.NotFoundHandler()
	const mailbox = "__Host-posthouse-person"
	return s, &client{t, s.PublicHandler(), inside, map[string]string{mailbox: "1.x.y"}}
}

func (p *client) text(path string) string {
	b, _ := io.ReadAll(p.ask("GET", path, nil).Body)
	return string(b)
}

func (p *client) leads(method, path string, form url.Values, to string) {
	p.t.Helper()
	if a := p.ask(method, path, form); a.Header.Get("Location") != to {
		p.t.Errorf("%s %s: %s to %q, want %q", method, path, a.Status, a.Header.Get("Location"), to)
	}
}

func TestAPersonOpensTheAdministrationAndLocksIt(t *testing.T) {
	_, p := janasServer(t)
	open := url.Values{"name": {"jana"}, "password": {"right"}, "next": {"/rooms"}}
	p.leads("GET", "/", nil, "/webmail")
	p.leads("GET", "/administration", nil, "/login")
	p.leads("GET", "/rooms", nil, "/login?next=%2Frooms")
	if page := p.text("/login?next=%2Frooms"); !strings.Contains(page, `value="jana"`) || !strings.Contains(page, "/webmail") ||
		strings.Contains(page, `type="text"`) {
		t.Errorf("the page asks for more than a password, or leads nowhere else:\n%s", page)
	}
	if a := p.ask("POST", "/login", url.Values{"name": {"jana"}, "password": {"wrong"}}); a.StatusCode != http.StatusUnauthorized {
		t.Errorf("a wrong password: %s", a.Status)
	}
	p.leads("POST", "/login", open, "/rooms")
	if page := p.text("/rooms"); !strings.Contains(page, `href="/webmail"`) || !strings.Contains(page, "Zamknout") {
		t.Errorf("no way to the person's own pages:\n%s", page)
	}
	p.leads("GET", "/administration", nil, "/")
	p.leads("POST", "/logout", nil, "/webmail")
	p.leads("GET", "/rooms", nil, "/login?next=%2Frooms")

	// Who leaves the mailbox leaves the administration, too.
	p.leads("POST", "/login", open, "/rooms")
	cookie := p.cookies[cookieName]
	p.ask("POST", portal.LogoutPath, nil)
	p.cookies[cookieName] = cookie
	p.leads("GET", "/rooms", nil, "/login?next=%2Frooms")
}

func TestTheAdministrationClosesWhenNobodyUsesIt(t *testing.T) {
	s, p := janasServer(t)
	p.leads("POST", "/login", url.Values{"name": {"jana"}, "password": {"right"}}, "/")
	x := s.sessions[p.cookies[cookieName]]
	ask := func(kind string) {
		r := httptest.NewRequest("GET", "/rooms", nil)
		r.AddCookie(&http.Cookie{Name: cookieName, Value: p.cookies[cookieName]})
		r.Header.Set("Sec-Fetch-Dest", kind)
		s.actor(r)
	}
	x.until = time.Now().Add(time.Minute)
	ask("empty") // a page that follows the mesh
	if left := time.Until(x.until); left > time.Minute {
		t.Errorf("a page alone keeps it open: %v", left)
	}
	ask("document")
	if left := time.Until(x.until); left < openFor-time.Minute || left > openFor {
		t.Errorf("it closes %v after it was used", left)
	}
	for accept, isActivity := range map[string]bool{
		"text/html": false, "text/event-stream": false, "*/*": false, "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8": true,
	} {
		r := httptest.NewRequest("GET", "/rooms", nil)
		r.Header.Set("Accept", accept)
		if x.used(r) != isActivity {
			t.Errorf("without Sec-Fetch-Dest, a request for %s counts as activity: %v", accept, !isActivity)
		}
	}
	x.until = time.Now().Add(-time.Second)
	p.leads("GET", "/", nil, "/webmail")
	p.leads("GET", "/rooms", nil, "/login?next=%2Frooms")
}

func TestABranchLeadsAdministratorsToAnOfficeThatCanLead(t *testing.T) {
	s, p := janasServer(t)
	s.d.OfficeName = "plzen"
	nodeOf(s).cannotAdminister = apitypes.Errorf(apitypes.Denied, "node.plain", "Not here.")
	p.leads("GET", "/administration", nil, "https://hq.company.test/login?as=jana&from=plzen")

	there, _ := newServer(t)
	q := &client{t, there.PublicHandler(), inside, map[string]string{}}
	if page := q.text("/login?as=jana&from=plzen"); !strings.Contains(page, `value="jana"`) || !strings.Contains(page, `value="plzen"`) {
		t.Errorf("the name has to be typed again:\n%s", page)
	}
	if page := q.text("/login?as=jana&from=nowhere"); strings.Contains(page, `nowhere`) {
		t.Errorf("an office that does not exist leads here:\n%s", page)
	}
	q.leads("POST", "/login", url.Values{"name": {"jana"}, "password": {"right"}, "from": {"plzen"}}, "/")
	if page := q.text("/"); !strings.Contains(page, `href="https://plzen.company.test/webmail"`) {
		t.Errorf("no way back to the mail:\n%s", page)
	}
	q.leads("POST", "/logout", nil, "https://plzen.company.test/webmail")
}

func TestAPasswordThatSomebodyElseHasMadeIsChangedFirst(t *testing.T) {
	s, p := janasServer(t)
	nodeOf(s).passwordChangeReason = apitypes.PasswordAssigned
	p.leads("POST", "/login", url.Values{"name": {"jana"}, "password": {"right"}, "next": {"/rooms"}}, "/rooms")
	p.leads("GET", "/rooms", nil, "/account?next=%2Frooms")
	p.leads("POST", "/act/user-add", url.Values{"address": {"x@x"}}, "/account?next=%2F%3Fundone%3Dyes")
	for _, path := range []string{"/people/letters?who=x", "/people/letters.csv", "/people/find", "/archive/export", "/domain/dns/zone"} {
		if a := p.ask("GET", path, nil); !strings.HasPrefix(a.Header.Get("Location"), accountPath) {
			t.Errorf("%s lets in who has to change the password: %s", path, a.Status)
		}
	}
	if a := p.ask("GET", "/api/v1/users", nil); a.StatusCode != http.StatusForbidden {
		t.Errorf("the API lets in who has to change the password: %s", a.Status)
	}
	if page := p.text("/account?next=%2Frooms"); !strings.Contains(page, "Vaše heslo nastavil někdo jiný") {
		t.Errorf("it does not say why:\n%s", page)
	}
}

// A stolen machine could press the buttons of an administration that is open under the same address.
func TestPagesOfABranchAndTheAdministrationStandApart(t *testing.T) {
	s, p := janasServer(t)
	drawn := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "a page of the home") })
	s.d.PublicRoutes["GET /webmail"] = drawn
	p.h = s.PublicHandler()
	open := url.Values{"name": {"jana"}, "password": {"right"}}
	p.leads("POST", "/login", open, "/")
	p.text("/webmail")
	p.leads("GET", "/administration", nil, "/")
	person := nodeOf(s).signedInUser
	nodeOf(s).signedInUser = func(r *http.Request) (portal.User, string) {
		x, account := person(r)
		x.Home = 9 // she has moved to plzen
		return x, account
	}
	p.text("/webmail")
	p.leads("GET", "/administration", nil, "https://hq.company.test/login?as=jana&from=plzen")
	if a := p.ask("POST", "/login", open); a.StatusCode != http.StatusUnauthorized {
		t.Errorf("it opens beside the mailbox: %s", a.Status)
	}
}
