package sso

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/environment"
	"posthouse/appliance/core/lifecycle"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting/settingtest"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/security/sso/provider"
	"posthouse/appliance/security/sso/ssotest"
	"posthouse/appliance/users/portal"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

const issuer = "https://example.com"

type object = map[string]any

// hq and praha are candidates; plzen and brno are branch-only.
const hq, praha, plzen, brno mesh.NodeID = 1, 2, 3, 4

var officeNames = map[mesh.NodeID]string{hq: "hq", praha: "praha", plzen: "plzen", brno: "brno"}

// Eva's home is hq, and Jan's is brno.
var evaID, janID = mesh.ID{1}, mesh.ID{2}

func eva(more ...object) object {
	claims := object{"sub": "eva-1", "email": "eva@company.test", "email_verified": true}
	for _, m := range more {
		maps.Copy(claims, m)
	}
	return claims
}

var jan = object{"sub": "jan-1", "email": "jan@company.test", "email_verified": true}

// company is four offices with real portals and domain states, and a provider.
type company struct {
	t        *testing.T
	provider *ssotest.Provider
	offices  map[mesh.NodeID]*office
	index    uint64
	isCut    map[mesh.NodeID]bool
	noMaster bool
}

// office implements the interfaces that a Service and its Portal need. Unlike an office of package parttest, it has a
// domain state of its own, so that a branch-only office cannot open the client secret.
type office struct {
	part.Company
	part.Offices
	*company
	id          mesh.NodeID
	state       *domain.Machine
	service     *Service
	pages, mesh *http.ServeMux
}

func newCompany(t *testing.T) *company {
	t.Parallel()
	c := &company{t: t, provider: ssotest.Start(issuer), offices: map[mesh.NodeID]*office{}, isCut: map[mesh.NodeID]bool{}}
	t.Cleanup(c.provider.Close)
	var commands []domain.Body
	for id := hq; id <= brno; id++ {
		key, err := identity.Generate(rand.Reader)
		c.must(err)
		ring := identity.Keyring{Key: key, Node: id}
		c.addOffice(id).state.SetKeyring(ring)
		node := domain.AdmitNode{ID: id, Name: officeNames[id], Host: officeNames[id] + ".company.test", Key: key.Hash(), Seal: key.SealKey(),
			Voter: id <= praha, Level: domain.Level}
		if id != hq {
			commands = append(commands, &node)
			continue
		}
		candidates, err := domain.NewCandidateKey(ring, key.SealKey())
		c.must(err)
		admin := domain.Admin{ID: identity.NewID(), Name: "admin"}
		admin.Verifier, err = domain.SealForCandidates(ring, admin.ID, []byte("verifier"), candidates)
		c.must(err)
		commands = append(commands, &domain.Found{Lineage: mesh.ID{9}, Admin: admin, Key: *candidates, Node: node, Client: "mail.company.test",
			Domain: domain.Domain{ID: identity.NewID(), Name: "company.test"},
			User:   domain.User{ID: evaID, Mailbox: mesh.MailboxID{1}, Address: "eva@company.test", Home: hq}})
	}
	c.apply(commands...)
	c.apply(&domain.CreateUser{User: domain.User{ID: janID, Mailbox: mesh.MailboxID{2}, Address: "jan@company.test", Home: brno,
		Aliases: []string{"petr@company.test"}}})
	return c
}

// withSingleSignOn returns a company that has turned single sign-on on.
func withSingleSignOn(t *testing.T) *company {
	c := newCompany(t)
	c.set(c.fullChange())
	return c
}

func (c *company) fullChange() apitypes.SingleSignOnChange {
	return apitypes.SingleSignOnChange{Issuer: new(issuer), ClientID: new(ssotest.ClientID), Secret: new(ssotest.ClientSecret),
		CA: new(c.provider.CA())}
}

func (c *company) set(change apitypes.SingleSignOnChange) {
	c.t.Helper()
	_, err := c.offices[hq].service.set(c.t.Context(), change)
	c.must(err)
}

func (c *company) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *company) apply(commands ...domain.Body) {
	c.t.Helper()
	for _, b := range commands {
		command, err := c.offices[hq].state.Prepare((&domain.Command{ID: identity.NewID(), Body: b}).Encode(), hq, time.Now())
		c.must(err)
		c.index++
		for _, o := range c.offices {
			result, err := o.state.ApplyResult(c.index, 1, command)
			c.must(errors.Join(err, result.Err()))
		}
	}
}

// changeProvider changes the provider and lets the offices notice at once.
func (c *company) changeProvider(f func(*ssotest.Provider)) {
	c.provider.Change(f)
	for _, o := range c.offices {
		o.service.discovery = discovery{}
	}
}

func (c *company) addOffice(id mesh.NodeID) *office {
	o := &office{company: c, id: id, state: domain.NewMachine(), pages: http.NewServeMux(), mesh: http.NewServeMux()}
	c.offices[id] = o
	started, log := func() error { return nil }, slog.New(slog.DiscardHandler)
	portalUser := func(u *domain.User) portal.User {
		return portal.User{ID: u.ID, Address: u.Address, Home: u.Home, NotBefore: credentials.FactorsOf(u).NotBefore}
	}
	p := portal.New(portal.Deps{Self: o.Self, Gate: o, Sessions: o, CheckStarted: started, Now: time.Now, Transport: o.transport, Log: log,
		NodeName: o.state.OfficeName, IsUnreachable: func(id mesh.NodeID) bool { return !o.IsOnline(id) },
		ProviderEpoch: func() string { return signin.ProviderEpoch(o.state) },
		LookupUser: func(id mesh.ID) (portal.User, bool) {
			if u, ok := o.state.User(id); ok {
				return portalUser(u), true
			}
			return portal.User{}, false
		},
		RenderLogin: func(w http.ResponseWriter, _ *http.Request, code int, text, _, _ string) {
			http.Error(w, "form: "+text, code)
		}})
	o.service = New(part.Host{Company: o, Offices: o, Lifecycle: new(lifecycle.State), Log: log,
		Env: &environment.Environment{Random: rand.Reader}}, Deps{Portal: p, PortalUser: portalUser, EditCredentials: o.edit, HTTPSPort: 443,
		Network: provider.Environment{Dial: c.provider.Dial, Now: time.Now}})
	show := func(w http.ResponseWriter, _ *http.Request, who portal.User) {
		fmt.Fprintf(w, "%s by %s+%s at %s", who.Address, who.Proof.Method, who.Proof.Factor, officeNames[id])
	}
	served := o.service.Part()
	served.PublicHandlers["/webmail"] = p.RequireSessionWithFallback(show, show)
	for pattern, h := range served.PublicHandlers {
		o.pages.Handle(pattern, h)
		o.mesh.Handle(pattern, h)
	}
	for _, call := range served.Calls {
		o.mesh.Handle(call.Pattern, call.Handler)
	}
	return o
}

func (o *office) State() *domain.Machine                       { return o.state }
func (o *office) Name() string                                 { return officeNames[o.id] }
func (o *office) IsReachable(id mesh.NodeID) bool              { return o.IsOnline(id) }
func (o *office) IsCandidate(id mesh.NodeID) bool              { return id == hq || id == praha }
func (o *office) Self() mesh.NodeID                            { return o.id }
func (o *office) IsOnline(id mesh.NodeID) bool                 { return !o.isCut[id] }
func (o *office) WaitUntilCaughtUp(context.Context) error      { return nil }
func (o *office) CheckCanAdminister() error                    { return nil }
func (o *office) Admit(signin.Attempt) error                   { return nil }
func (o *office) Permit(signin.Attempt) error                  { return nil }
func (o *office) Sign(data []byte) []byte                      { return append([]byte{byte(o.id)}, data...) }
func (o *office) End(context.Context, string, time.Time) error { return nil }
func (o *office) HasEnded(string) bool                         { return false }

func (o *office) Verify(by mesh.NodeID, who portal.User, data, signature []byte) bool {
	return (by <= praha || by == who.Home || by == o.id) && bytes.Equal(signature, o.offices[by].Sign(data))
}

func (o *office) Update(ctx context.Context, build func() (domain.Body, error)) (domain.Result, error) {
	return settingtest.Update(ctx, func(_ context.Context, b domain.Body) (domain.Result, error) {
		o.apply(b)
		return domain.Result{}, nil
	}, build)
}

func (o *office) Transport(to mesh.NodeID, _ string) http.RoundTripper { return o.transport(to) }

func (o *office) edit(_ context.Context, account credentials.Account, change credentials.Change) error {
	if o.noMaster {
		return apitypes.Errorf(apitypes.Unavailable, "mesh.no-master", "No master.")
	}
	command, err := change.Command(o.state, account, time.Now())
	if command != nil {
		o.apply(command)
	}
	return err
}

type roundTripFunc func(*http.Request) (*http.Response, error)

func (f roundTripFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func (o *office) transport(to mesh.NodeID) http.RoundTripper {
	return roundTripFunc(func(r *http.Request) (*http.Response, error) {
		if o.isCut[to] {
			return nil, errors.New("unreachable")
		}
		w := httptest.NewRecorder()
		o.offices[to].mesh.ServeHTTP(w, r.WithContext(api.WithPeer(portal.WithPeerOrigin(r.Context()), o.id)))
		response := w.Result()
		response.Request = r
		return response, nil
	})
}

// browser visits one office and stores its cookies.
type browser struct {
	*office
	jar http.CookieJar
}

func (c *company) browser(at mesh.NodeID) *browser {
	jar, _ := cookiejar.New(nil)
	return &browser{c.offices[at], jar}
}

// get returns the target of a redirect, or else the page.
func (b *browser) get(address string) string {
	if strings.HasPrefix(address, "/") {
		address = "https://" + officeNames[b.id] + ".company.test" + address
	}
	r, w := httptest.NewRequest(http.MethodGet, address, nil), httptest.NewRecorder()
	for _, c := range b.jar.Cookies(r.URL) {
		r.AddCookie(c)
	}
	b.pages.ServeHTTP(w, r)
	b.jar.SetCookies(r.URL, w.Result().Cookies())
	if location := w.Header().Get("Location"); location != "" {
		return location
	}
	return w.Body.String()
}

// signIn goes through the provider as the given account, and returns the page at which the browser ends.
func (b *browser) signIn(claims object) string {
	page := b.get(startPath)
	if strings.HasPrefix(page, issuer) {
		page = b.get(b.provider.Authorize(page, claims))
	}
	if page == portal.StartPath {
		page = b.get(page)
	}
	return page
}

func (b *browser) isSignedIn() bool { return !strings.HasPrefix(b.get("/webmail"), portal.LoginPath) }

func (c *company) expect(got, want string) {
	c.t.Helper()
	if !strings.Contains(got, want) {
		c.t.Errorf("got %q, want %q", got, want)
	}
}

// expectRefusal checks that a sign-in shows the password form with a reason, and starts no session.
func (c *company) expectRefusal(at mesh.NodeID, claims object, reason string) {
	c.t.Helper()
	b := c.browser(at)
	page := b.signIn(claims)
	if !strings.HasPrefix(page, "form: ") || !strings.Contains(page, reason) || b.isSignedIn() {
		c.t.Errorf("%v at %s: got %q, want the form with %q and no session", claims, officeNames[at], page, reason)
	}
}
