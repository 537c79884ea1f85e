package localuse

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/clientnames"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/security/signins"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport/link"
)

// The addresses of the branch plzen.
const (
	machine = "192.168.2.10"
	router  = "192.168.2.1"
	desk    = "192.168.2.50"
	public  = "203.0.113.2"
	subnet6 = "2001:db8:2::"
	road    = "198.51.100.77"
)

// company has the candidate hq and the branch plzen, with their real sign-in histories.
type company struct {
	t         *testing.T
	hq, plzen *parttest.Office
	services  map[*parttest.Office]*Service
	history   *signins.Service // of plzen
	observed  string           // the address at which hq sees plzen, or ""
	now       time.Time
}

func newCompany(t *testing.T) *company {
	c := &company{t: t, hq: parttest.NewOffice(t), services: map[*parttest.Office]*Service{}, observed: public}
	c.now = time.Date(2026, 12, 1, 8, 0, 0, 0, time.UTC)
	c.plzen = c.hq.AddOffice("plzen", false)
	c.plzen.AddUser("eva")
	c.plzen.AddUser("petr")

	c.open(c.hq, "192.168.1.10", "2001:db8:1::10")
	c.history = c.open(c.plzen, machine, subnet6+"10")
	c.plzen.Env.Routers = func() []netip.Addr { return []netip.Addr{netip.MustParseAddr(router)} }
	return c
}

func (c *company) open(o *parttest.Office, ipv4, ipv6 string) *signins.Service {
	o.Env.Now = func() time.Time { return c.now }
	o.Env.SourceAddr = func(to netip.Addr) (netip.Addr, error) {
		if to.Is4() {
			return netip.ParseAddr(ipv4)
		}
		return netip.ParseAddr(ipv6)
	}
	links := func() []link.PeerInfo {
		if o != c.hq || c.observed == "" {
			return nil
		}
		return []link.PeerInfo{{ID: c.plzen.ID, Addr: netip.AddrPortFrom(netip.MustParseAddr(c.observed), 44337)}}
	}

	history := signins.New(o.Host(), signins.Deps{})
	unpublished := func(context.Context, *domain.Node) []netip.Addr { return nil }
	c.services[o] = New(o.Host(), Deps{SignIns: history.EachSuccess, Links: links, PublishedAddresses: unpublished})
	o.Start(c.services[o].Part())
	return history
}

// visit is a sign-in that plzen decides.
type visit struct {
	user     string
	protocol signin.Protocol
	from     string
	isViaHQ  bool
	isInUse  bool // a request of a browser that has signed in before
	err      error
	pause    time.Duration // before the next step
}

func (c *company) signIn(v visit) {
	a := signin.Attempt{Account: credentials.Account{ID: c.hq.User(v.user).ID}, Protocol: v.protocol, From: netip.MustParseAddr(v.from)}
	if v.isViaHQ {
		a.Via = c.hq.ID
	}
	if v.isInUse {
		c.services[c.plzen].RecordSessionUse(a)
	} else {
		c.history.Record(a, v.err)
	}
	c.now = c.now.Add(time.Minute + v.pause)
}

func (c *company) report(at *parttest.Office, r apitypes.LocalUseRequest) []apitypes.OfficeLocalUse {
	c.t.Helper()
	use, err := c.services[at].Report(c.t.Context(), r)
	if err != nil {
		c.t.Fatal(err)
	}
	return use.Offices
}

func (c *company) ofPlzen() apitypes.OfficeLocalUse {
	c.t.Helper()
	return c.report(c.hq, apitypes.LocalUseRequest{Office: "plzen"})[0]
}

func TestSignInsDecideTheState(t *testing.T) {
	type result struct {
		state                   apitypes.LocalUseState
		local, detoured, remote int
	}
	const day = 24 * time.Hour
	atDesk := visit{user: "eva", protocol: signin.IMAP, from: desk}
	throughHQ := visit{user: "eva", protocol: signin.IMAP, from: public, isViaHQ: true}
	phoneThroughHQ := visit{user: "eva", protocol: signin.ActiveSync, from: public, isViaHQ: true}
	by := func(from string, isViaHQ bool) visit {
		return visit{user: "petr", protocol: signin.DAV, from: from, isViaHQ: isViaHQ}
	}
	webThroughHQ := visit{user: "eva", protocol: signin.Web, from: public, isViaHQ: true}
	browse := func(from string, isViaHQ bool) visit {
		return visit{user: "eva", protocol: signin.Web, from: from, isViaHQ: isViaHQ, isInUse: true}
	}
	then := func(v visit, pause time.Duration) visit {
		v.pause = pause
		return v
	}

	for _, x := range []struct {
		name     string
		observed string
		visits   []visit
		want     result
	}{
		{"no sign-ins", public, nil, result{apitypes.UseUnknown, 0, 0, 0}},
		{"at a desk", public, []visit{atDesk}, result{apitypes.UseLocal, 1, 0, 0}},
		{"through hq", public, []visit{throughHQ}, result{apitypes.UseNotLocal, 0, 1, 0}},
		{"only on the road", public, []visit{by(road, true)}, result{apitypes.UseUnknown, 0, 0, 1}},
		{"one on the road", public, []visit{atDesk, by(road, true)}, result{apitypes.UseLocal, 1, 0, 1}},
		{"one visits hq", public, []visit{atDesk, by("192.168.2.77", true)}, result{apitypes.UseLocal, 1, 0, 1}},
		{"one through hq", public, []visit{by(public, true), atDesk}, result{apitypes.UseNotLocal, 1, 1, 0}},
		{"through hq over IPv6", public, []visit{by(subnet6+"50", true)}, result{apitypes.UseNotLocal, 0, 1, 0}},
		{"by the public IPv6 address", public, []visit{by(subnet6+"50", false)}, result{apitypes.UseUnknown, 0, 0, 1}},
		{"through hq over a VPN", machine, []visit{by(desk, true)}, result{apitypes.UseNotLocal, 0, 1, 0}},
		{"hq is in the same network", "192.168.1.11", []visit{by("192.168.1.50", true)}, result{apitypes.UseUnknown, 0, 0, 1}},
		{"reflected by the router", public, []visit{by(router, false)}, result{apitypes.UseNotLocal, 0, 1, 0}},
		{"reflected from the public address", public, []visit{by(public, false)}, result{apitypes.UseNotLocal, 0, 1, 0}},
		{"through an SSH tunnel", public, []visit{by("127.0.0.1", false)}, result{apitypes.UseUnknown, 0, 0, 1}},
		{"the public address is unknown", "", []visit{atDesk, by(public, true)}, result{apitypes.UseUnknown, 1, 0, 1}},
		{"the entry was added", public, []visit{throughHQ, atDesk}, result{apitypes.UseLocal, 1, 0, 0}},
		{"the entry was lost", public, []visit{atDesk, throughHQ}, result{apitypes.UseNotLocal, 0, 1, 0}},
		{"the phone still takes the detour", public, []visit{phoneThroughHQ, atDesk}, result{apitypes.UseNotLocal, 0, 1, 0}},
		{"the phone has stopped", public, []visit{then(phoneThroughHQ, day), atDesk}, result{apitypes.UseLocal, 1, 0, 0}},
		{"an open webmail finds the entry", public, []visit{webThroughHQ, browse(desk, false), browse(road, true)},
			result{apitypes.UseLocal, 1, 0, 0}},
		{"an open webmail keeps the detour", public, []visit{then(webThroughHQ, day), browse(public, true), atDesk},
			result{apitypes.UseNotLocal, 0, 1, 0}},
		{"the webmail was closed long ago", public, []visit{then(browse(desk, false), 8*day)}, result{apitypes.UseUnknown, 0, 0, 0}},
		{"a week later", public, []visit{then(atDesk, 7*day)}, result{apitypes.UseLocal, 1, 0, 0}},
		{"more than a week later", public, []visit{then(atDesk, 8*day)}, result{apitypes.UseUnknown, 0, 0, 0}},
		{"no evidence", public, []visit{
			{user: "eva", protocol: signin.IMAP, from: desk, err: signin.ErrWrongPassword},
			{user: "eva", protocol: signin.LDAP, from: desk},
			{user: "anna", protocol: signin.Submission, from: desk},
		}, result{apitypes.UseUnknown, 0, 0, 0}},
	} {
		t.Run(x.name, func(t *testing.T) {
			c := newCompany(t)
			c.observed = x.observed
			for _, v := range x.visits {
				c.signIn(v)
			}

			o := c.ofPlzen()
			if got := (result{o.State, o.LocalUsers, o.DetouredUsers, o.RemoteUsers}); got != x.want || len(o.Detoured) != x.want.detoured {
				t.Errorf("got %+v, want %+v", o, x.want)
			}
		})
	}
}

func TestUnknownOfficesSayWhy(t *testing.T) {
	c := newCompany(t)
	c.signIn(visit{user: "eva", protocol: signin.IMAP, from: desk})
	c.ofPlzen() // an earlier answer must not stand in for an unreachable office
	c.plzen.IsCutOff.Store(true)
	c.open(c.hq.AddOffice("brno", false), "192.168.3.10", "2001:db8:3::10")
	c.hq.AddUnverifiedOffice("unverified")

	var got []string
	for _, o := range c.report(c.hq, apitypes.LocalUseRequest{AllowCached: true}) {
		got = append(got, o.Office+" "+string(o.State)+" "+string(o.Reason))
	}
	want := []string{"brno unknown no-users", "hq unknown no-sign-ins", "plzen unknown unreachable"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestOnlyACachedRequestMayBeOld(t *testing.T) {
	c := newCompany(t)
	c.ofPlzen()
	c.signIn(visit{user: "eva", protocol: signin.Web, from: desk})

	cached := c.report(c.hq, apitypes.LocalUseRequest{Office: "plzen", AllowCached: true})[0]
	if fresh := c.ofPlzen(); cached.State != apitypes.UseUnknown || fresh.State != apitypes.UseLocal {
		t.Errorf("cached: %+v\nfresh: %+v", cached, fresh)
	}
}

func TestABranchReportsOnlyItself(t *testing.T) {
	c := newCompany(t)
	if all := c.report(c.plzen, apitypes.LocalUseRequest{}); len(all) != 1 || all[0].Office != "plzen" {
		t.Errorf("got %+v", all)
	}

	_, err := c.services[c.plzen].Report(t.Context(), apitypes.LocalUseRequest{Office: "hq"})
	if _, ok := errors.AsType[*apitypes.Error](err); !ok {
		t.Errorf("asking about hq: %v", err)
	}
}

func TestTheEntryHasANameThatTheOfficeServes(t *testing.T) {
	c := newCompany(t)
	c.hq.Declare(clientnames.Declared)
	c.hq.Apply(&domain.SetSettings{ClientName: new("mail.company.test")})
	if o := c.ofPlzen(); o.Record != nil || o.GivenName != "mail.company.test" {
		t.Errorf("without a name of its own: %+v", o)
	}

	names := []clientnames.Name{{Host: "mail-plzen.company.test", Office: c.plzen.ID}}
	if err := clientnames.Key.Set(t.Context(), c.hq.Host().Company, names); err != nil {
		t.Fatal(err)
	}
	all := c.report(c.hq, apitypes.LocalUseRequest{})
	if got := all[0].Entries["dnsmasq"]; !slices.Contains(got, "host-record=mail.company.test,192.168.1.10") {
		t.Errorf("hq: %q", got)
	}
	want := []string{"local=/mail-plzen.company.test/", "host-record=mail-plzen.company.test," + machine}
	if o := all[1]; !slices.Equal(o.Entries["dnsmasq"], want) || o.BranchName != names[0].Host || o.IsBranchNameInUse {
		t.Errorf("plzen: %+v", o)
	}
}

func TestAnOfficeCanNameOnlyItsOwnUsers(t *testing.T) {
	c := newCompany(t)
	plzen, _ := c.hq.State.Node(c.plzen.ID)
	ids := []mesh.ID{c.hq.User("anna").ID, c.hq.User("eva").ID}

	o := c.services[c.hq].describe(plzen, answer{counts: counts{Address: netip.MustParseAddr("2001:db8::1%\nserver=x"), DetouredIDs: ids}})
	if !slices.Equal(o.Detoured, []string{"eva@company.test"}) || o.Record.Address != "2001:db8::1" {
		t.Errorf("got %+v with %+v", o, o.Record)
	}
}
