package branchnames

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/clientnames"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/core/resolver"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

const (
	shared    = "mail." + parttest.Domain
	plzenName = "mail-plzen." + parttest.Domain

	publicAddress  = "203.0.113.1"
	foreignAddress = "198.51.100.9"
	plzenAddress   = "192.168.2.10"
	failing        = "timeout"
)

// zone answers from a map, in which "*" is a wildcard.
type zone struct {
	resolver.Resolver
	records map[string]string
}

func (z zone) LookupNetIP(_ context.Context, _, host string) ([]netip.Addr, error) {
	address, ok := z.records[host]
	if !ok {
		address = z.records["*"]
	}
	switch address {
	case "":
		return nil, &net.DNSError{IsNotFound: true}
	case failing:
		return nil, errors.New(failing)
	}
	return []netip.Addr{netip.MustParseAddr(address)}, nil
}

type certificates struct{ isMissing, isPublic, isSharedPublic bool }

func (c *certificates) HasBranchCertificate(string) (bool, bool) { return !c.isMissing, c.isPublic }
func (c *certificates) IsPubliclyTrusted(string) bool            { return c.isSharedPublic }

type office struct {
	*parttest.Office
	*Service
	dns   map[string]string
	certs certificates
}

// fixture is a company with the candidate hq and the branch plzen, which has no name yet.
type fixture struct {
	t         *testing.T
	hq, plzen *office
	stolen    []mesh.NodeID
	hasSSO    bool
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{t: t}
	f.hq = f.serve(parttest.NewOffice(t))
	f.hq.Apply(&domain.SetSettings{ClientName: new(shared)})
	f.plzen = f.serve(f.hq.AddOffice("plzen", false))
	return f
}

func (f *fixture) serve(base *parttest.Office) *office {
	o := &office{Office: base, dns: map[string]string{shared: publicAddress}}
	o.Env.PublicResolver = zone{records: o.dns}
	o.Service = New(o.Host(), Deps{
		Certificates: &o.certs,
		Addresses: func(context.Context, *domain.Node) []netip.Addr {
			return []netip.Addr{netip.MustParseAddr(publicAddress)}
		},
		LocalAddress:     func() netip.Addr { return netip.MustParseAddr(plzenAddress) },
		IsStolen:         func(_ *domain.Machine, x *domain.Node) bool { return slices.Contains(f.stolen, x.ID) },
		IsSingleSignOnOn: func(*domain.Machine) bool { return f.hasSSO },
	})
	o.Serve(o.Part())
	return o
}

// step runs both tasks once, and returns the next steps of the notices.
func (f *fixture) step() (advice string) {
	f.t.Helper()
	if err := f.hq.assign(f.t.Context()); err != nil {
		f.t.Fatal(err)
	}
	if _, err := f.hq.check(f.t.Context()); err != nil {
		f.t.Fatal(err)
	}
	f.hq.conditions(time.Now(), func(c alerts.Condition) { advice += c.NextStep })
	return advice
}

// expect runs step, and checks the name that the users of plzen are given and the start of the advice.
func (f *fixture) expect(situation, wantName, wantAdvice string) {
	f.t.Helper()
	advice := f.step()
	node, _ := f.hq.State.Node(f.plzen.ID)
	given := clientnames.Given(f.hq.State, node)
	if given != wantName || !strings.HasPrefix(advice, wantAdvice) || wantAdvice == "" && advice != "" {
		f.t.Errorf("%s: users are given %s with the advice %q, want %s and %q", situation, given, advice, wantName, wantAdvice)
	}
}

func (f *fixture) publish() {
	f.t.Helper()
	f.step()
	f.hq.dns[plzenName] = publicAddress
	f.expect("published", plzenName, "")
}

func TestNameIsGivenOnlyWhileItResolvesAndIsTrusted(t *testing.T) {
	f := newFixture(t)
	f.expect("no users", shared, "")
	f.plzen.AddUser("petr")
	f.expect("no alias", shared, "Publish "+plzenName)
	f.hq.dns[plzenName] = foreignAddress
	f.expect("a wrong record", shared, "Publish "+plzenName)

	f.hq.dns[plzenName] = publicAddress
	f.plzen.IsCutOff.Store(true)
	f.expect("the branch has not answered", shared, "")
	f.plzen.IsCutOff.Store(false)
	f.plzen.certs.isMissing = true
	f.expect("no certificate", shared, "A trusted certificate for "+plzenName+" is still missing at plzen.")
	f.plzen.certs.isMissing = false
	f.expect("ready", plzenName, "")

	f.plzen.IsCutOff.Store(true)
	f.expect("the line is cut", plzenName, "")
	f.plzen.IsCutOff.Store(false)
	f.hq.dns[plzenName] = failing
	f.expect("the DNS fails", plzenName, "")
	f.hq.dns[plzenName] = publicAddress

	f.hq.certs.isSharedPublic = true
	f.plzen.certs.isPublic = true
	f.expect("only one side is trusted like the shared name", shared, "A trusted certificate for "+plzenName+" is still missing at hq.")
	f.hq.certs.isPublic = true
	f.expect("both sides are", plzenName, "")
}

func TestWhoGetsAName(t *testing.T) {
	f := newFixture(t)
	f.hq.AddOffice("praha", true)
	f.hq.AddUnverifiedOffice("brno")
	ostrava := f.hq.AddOffice("ostrava", false)
	f.hq.Apply(&domain.UpdateNode{Node: ostrava.ID, ClientName: new("post." + parttest.Domain)})
	f.hq.dns[plzenName] = foreignAddress // the branch's old server
	f.step()
	want := []clientnames.Name{{Host: "mail-plzen-2." + parttest.Domain, Office: f.plzen.ID}}
	if names := clientnames.Key.Get(f.hq.State); !slices.Equal(names, want) {
		t.Errorf("got %+v, want %+v", names, want)
	}
}

func TestWildcardDoesNotChangeTheNameOfAnExistingOffice(t *testing.T) {
	f := newFixture(t)
	f.plzen.AddUser("petr")
	f.hq.dns["*"] = publicAddress
	f.plzen.dns["*"] = publicAddress
	f.expect("after the update", shared, "Add the local DNS entry")
	f.plzen.dns[plzenName] = plzenAddress
	f.expect("with the local entry", plzenName, "")
}

func TestNameStaysServed(t *testing.T) {
	f := newFixture(t)
	brno := f.hq.AddOffice("brno", false)
	f.publish()
	expectServed := func(situation string, at mesh.NodeID, want bool) {
		t.Helper()
		f.step()
		if got := slices.Contains(clientnames.Published(f.hq.State, at), plzenName); got != want {
			t.Errorf("%s: office %v serves the name: %v", situation, at, got)
		}
	}
	expectServed("another branch", brno.ID, false)

	f.hq.Apply(&domain.UpdateNode{Node: f.plzen.ID, Name: new("pilsen")})
	f.expect("renamed", plzenName, "")
	f.hq.Apply(&domain.UpdateNode{Node: f.plzen.ID, ClientName: new("post." + parttest.Domain)})
	f.expect("--client-name", "post."+parttest.Domain, "")
	expectServed("--client-name", f.plzen.ID, true)

	f.hq.Apply(&domain.RevokeNode{Node: f.plzen.ID, Left: true})
	expectServed("closed", f.hq.ID, true)
	expectServed("closed", f.plzen.ID, false)
	delete(f.hq.dns, plzenName)
	expectServed("the alias of a closed office is removed", f.hq.ID, false)
}

func TestTheftRetiresTheName(t *testing.T) {
	f := newFixture(t)
	f.publish()
	f.hq.Apply(&domain.RevokeNode{Node: f.plzen.ID})
	f.stolen = append(f.stolen, f.plzen.ID)
	f.step()
	if hosts := clientnames.Published(f.hq.State, f.hq.ID); len(hosts) > 0 {
		t.Errorf("hq still serves %v", hosts)
	}

	successor := f.hq.AddOffice("plzen", false)
	f.step()
	if name, _ := clientnames.Of(f.hq.State, successor.ID); name.Host != "mail-plzen-2."+parttest.Domain {
		t.Errorf("the new machine has %+v", name)
	}
}

func TestRedirectIsPendingOnlyUnderSingleSignOn(t *testing.T) {
	f := newFixture(t)
	for _, hasSSO := range []bool{true, false} {
		f.hasSSO = hasSSO
		f.step()
		if name, _ := clientnames.Of(f.hq.State, f.plzen.ID); name.IsRedirectPending != hasSSO {
			t.Errorf("single sign-on %v: %+v", hasSSO, name)
		}
	}
}

func TestCandidateServesOnlyClientsUnderABranchName(t *testing.T) {
	f := newFixture(t)
	f.step()
	next := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Location", "served "+r.Header.Get("Cookie"))
	})
	for _, tc := range []struct {
		at                         *office
		method, url, authorization string
		status                     int
		location                   string
	}{
		{f.hq, "PROPFIND", plzenName + "/dav/petr/", "Basic x", 200, "served "},
		{f.hq, "GET", plzenName + "/webmail?folder=a%2Fb", "", 302, "https://" + shared + "/webmail?folder=a%2Fb"},
		{f.hq, "GET", "MAIL-plzen." + parttest.Domain + ".:8443/login", "", 302, "https://" + shared + ":8443/login"},
		{f.hq, "GET", plzenName + "//evil.example/", "", 307, "/evil.example/"},
		{f.hq, "GET", plzenName + "/dav/../api/v1/users", "Bearer x", 307, "/api/v1/users"},
		{f.hq, "GET", plzenName + "/api/v1/users", "Bearer x", 403, ""},
		{f.hq, "POST", plzenName + "/login", "", 403, ""},
		{f.hq, "POST", shared + "/login", "", 200, "served a=b"},
		{f.plzen, "GET", plzenName + "/webmail", "", 200, "served a=b"},
	} {
		r := httptest.NewRequest(tc.method, "https://"+tc.url, nil)
		r.Header.Set("Cookie", "a=b")
		r.Header.Set("Authorization", tc.authorization)
		w := httptest.NewRecorder()
		tc.at.Restrict(next, "/dav/").ServeHTTP(w, r)
		if location := w.Header().Get("Location"); w.Code != tc.status || location != tc.location {
			t.Errorf("%s %s at %s: %d %q, want %d %q", tc.method, tc.url, tc.at.Name, w.Code, location, tc.status, tc.location)
		}
	}
}
