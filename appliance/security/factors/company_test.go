package factors

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/factors/factorstest"
	"posthouse/appliance/security/signin"
	"posthouse/mesh/domain"
)

// company has the candidates hq (the master) and praha, and the branch-only office shop. The user eva is hosted at hq.
type company struct {
	*parttest.Company
	t               testing.TB
	hq, praha, shop *office
	eva, admin      credentials.Account

	mu       sync.Mutex
	failures []signin.Factor
	messages []string
}

type office struct {
	*company
	*Service
	node *parttest.Office
}

func newCompany(t testing.TB) *company {
	hq := parttest.NewOffice(t)
	c := &company{Company: hq.Company, t: t, eva: credentials.Account{ID: hq.User("anna").ID},
		admin: credentials.Account{ID: hq.AdminID, IsAdmin: true}}
	c.Apply(&domain.UpdateUser{User: c.eva.ID, Address: new("eva@company.test")})
	c.hq, c.praha, c.shop = c.newOffice(hq), c.newOffice(c.AddOffice("praha", true)), c.newOffice(c.AddOffice("shop", false))
	return c
}

// withCompany runs f in virtual time, with a store at each office. Tests call the background tasks themselves.
func withCompany(t *testing.T, f func(*testing.T, *company)) {
	synctest.Test(t, func(t *testing.T) {
		c := newCompany(t)
		for _, o := range []*office{c.hq, c.praha, c.shop} {
			o.node.Open(o.Part())
		}
		f(t, c)
	})
}

func (c *company) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *company) with(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

func (c *company) newOffice(node *parttest.Office) *office {
	o := &office{company: c, node: node}
	o.newService()
	return o
}

func (c *company) moveEva(to *office) { c.Apply(&domain.SetHome{User: c.eva.ID, Home: to.node.ID}) }

func (o *office) restart() {
	o.node.Stop()
	o.node.Disk.Crash(o.t)
	o.newService()
	o.node.Open(o.Part())
}

// slowCompany lets a concurrent request start during each change.
type slowCompany struct{ part.Company }

func (c slowCompany) Update(ctx context.Context, build func() (domain.Body, error)) (domain.Result, error) {
	return c.Company.Update(ctx, func() (domain.Body, error) {
		defer time.Sleep(time.Millisecond)
		return build()
	})
}

func (o *office) newService() {
	h := o.node.Host()
	h.Company = slowCompany{h.Company}
	o.Service = New(h, Deps{Edit: o.edit,
		Record: func(a signin.Attempt, _ error) { o.with(func() { o.failures = append(o.failures, a.Factor) }) },
		Notify: func(_ context.Context, _ credentials.Account, _, text string) error {
			o.with(func() { o.messages = append(o.messages, text) })
			return nil
		},
		HasTrustedCertificate: func(host string) bool { return !strings.HasPrefix(host, "praha.") }})
}

func (o *office) cut(isCutOff bool) { o.node.IsCutOff.Store(isCutOff) }

func (o *office) seedFile() string {
	b, err := o.node.Env.Files.Read("/data/factors.json")
	o.must(err)
	return string(b)
}

// edit applies a change at the master, as the editor does.
func (o *office) edit(ctx context.Context, account credentials.Account, change credentials.Change) error {
	if err := o.h.Company.WaitUntilCaughtUp(ctx); err != nil {
		return err
	}
	_, err := o.hq.node.Host().Company.Update(ctx, func() (domain.Body, error) { return change.Command(o.State, account, time.Now()) })
	return err
}

// app is an enrolled authenticator app with its recovery codes.
type app struct {
	Enrollment
	recoveryCodes []string
}

// next waits for an unused code.
func (a app) next() string {
	time.Sleep(stepSeconds * time.Second)
	return factorstest.Code(a.Secret, time.Now())
}

// wrong returns a code that is not valid now.
func (a app) wrong() string {
	var valid string
	for _, drift := range []time.Duration{-30, 0, 30} {
		valid += factorstest.Code(a.Secret, time.Now().Add(drift*time.Second)) + " "
	}
	for digit := '0'; ; digit++ {
		if code := strings.Repeat(string(digit), codeDigits); !strings.Contains(valid, code) {
			return code
		}
	}
}

func (o *office) enroll(account credentials.Account) app {
	o.t.Helper()
	ctx := o.t.Context()
	e, err := o.BeginAuthenticator(ctx, account)
	o.must(err)
	authenticator, err := o.ConfirmAuthenticator(ctx, account, e.Nonce, factorstest.Code(e.Secret, time.Now()))
	o.must(err)
	set, codes, err := o.NewRecoveryCodes(ctx, account)
	o.must(err)
	o.must(o.edit(ctx, account, credentials.Change{SetAuthenticator: authenticator, SetRecoveryCodes: set}))
	return app{e, codes}
}

// errorCode returns the code of an error for the user, or "" for nil.
func errorCode(err error) string {
	if e, ok := errors.AsType[*apitypes.Error](err); ok {
		return e.Code
	} else if err != nil {
		return err.Error()
	}
	return ""
}

// expect verifies what was typed and compares the error's code.
func (o *office) expect(account credentials.Account, typed, want string) {
	o.t.Helper()
	_, err := o.Verify(o.t.Context(), signin.Attempt{Account: account, From: netip.MustParseAddr("203.0.113.7")}, typed)
	if errorCode(err) != want {
		o.t.Fatalf("office %d, %q: %v (%s), want %q", o.node.ID, typed, err, errorCode(err), want)
	}
}
