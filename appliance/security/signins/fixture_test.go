package signins

import (
	"crypto/rand"
	"net/netip"
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/signin"
	"posthouse/mailstore/rows"
)

// office is a company with one office, its administrator "admin" and the users "eva" and "petr".
type office struct {
	testing.TB
	*Service
	node             *parttest.Office
	store            *rows.Store
	now              time.Time
	eva, petr, admin credentials.Account
	writes           map[string]int // by the first five bytes of the row's key
}

func newOffice(t testing.TB) *office {
	hq := parttest.NewOffice(t)
	o := &office{TB: t, node: hq, now: time.Date(2026, 12, 1, 8, 0, 0, 0, time.UTC), writes: map[string]int{},
		eva: credentials.Account{ID: hq.AddUser("eva").ID}, petr: credentials.Account{ID: hq.AddUser("petr").ID},
		admin: credentials.Account{ID: hq.AdminID, IsAdmin: true}}
	hq.Env.Now = func() time.Time { return o.now }
	hq.Open(part.Part{RegisterData: func() { hq.Rows.Watch("", func(key string, _ []byte) { o.writes[key[:5]]++ }) }})
	o.store = hq.Rows
	o.restart()
	return o
}

// restart loses what has not been saved.
func (o *office) restart() { o.Service = New(o.node.Host(), Deps{}) }

func (o *office) must(err error) {
	o.Helper()
	if err != nil {
		o.Fatal(err)
	}
}

// addAppPassword gives Eva an app password.
func (o *office) addAppPassword(name string) signin.Proof {
	p, _, err := credentials.NewAppPassword(rand.Reader, o.eva.ID, name, o.now)
	o.must(err)
	command, err := credentials.Change{AddAppPassword: &p}.Command(o.state, o.eva, o.now)
	o.must(err)
	o.node.Apply(command)
	return signin.Proof{Method: signin.AppPassword, AppPasswordID: p.ID}
}

// attempt records an attempt with the main password, one second after the previous one.
func (o *office) attempt(account credentials.Account, protocol signin.Protocol, from string, err error) {
	o.now = o.now.Add(time.Second)
	o.Record(signin.Attempt{Account: account, Protocol: protocol, From: netip.MustParseAddr(from)}, err)
}

func (o *office) checkpoint() {
	o.Helper()
	o.must(o.save(o.Context(), saveLater))
	o.must(o.prune(o.Context()))
}

// search searches as a company administrator.
func (o *office) search(q apitypes.SignInSearch) apitypes.SignInList {
	o.Helper()
	list, err := o.Search(apitypes.WithActor(o.Context(), apitypes.Actor{Role: apitypes.CompanyAdmin}), q)
	o.must(err)
	return list
}
