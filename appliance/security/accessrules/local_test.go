package accessrules

import (
	"net/netip"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/siterouter"
)

func TestPrivilegesOfLocalAddresses(t *testing.T) {
	const router, desk, guest = "192.168.1.1", "192.168.1.20", "192.168.77.9"
	type privileges struct{ console, metrics, busyTimes bool }
	c := newCompany(t)
	c.praha.Declare(siterouter.Declared)
	c.praha.Env.Routers = func() []netip.Addr { return []netip.Addr{netip.MustParseAddr(router)} }
	expect := func(address string, want privileges) {
		t.Helper()
		a := netip.MustParseAddr(address)
		if got := (privileges{c.IsLocal(a), c.IsInternal(a), c.IsNamedInternal(a)}); got != want {
			t.Errorf("%s has %+v, want %+v", address, got, want)
		}
	}

	expect(desk, privileges{console: true, metrics: true})
	expect(router, privileges{console: true}) // as after an update

	c.apply(siterouter.IsDistrusted.Command(true))
	expect(router, privileges{})
	expect("::ffff:"+router, privileges{})

	c.define("offices", "192.168.1.0/24")
	expect(desk, privileges{console: true, metrics: true, busyTimes: true})
	expect(guest, privileges{console: true})
	expect(router, privileges{})
}

func TestRouterCountsOnlyIfListedByItself(t *testing.T) {
	const router = "192.168.1.1"
	c := newCompany(t)
	c.praha.Declare(siterouter.Declared)
	c.praha.Env.Routers = func() []netip.Addr { return []netip.Addr{netip.MustParseAddr(router)} }
	c.deny(when{}, when{Networks: list("offices")})
	expect := func(address string, want bool) {
		t.Helper()
		c.expect(want, "from="+address)
		if c.IsOfficeNetwork(c.attempt("from="+address)) != want {
			t.Errorf("IsOfficeNetwork(%s) is not %v", address, want)
		}
		verdict, err := c.test(t.Context(), apitypes.AccessTest{User: "eva@company.test", Protocol: "imap", From: address})
		if err != nil || verdict.Allowed != want {
			t.Errorf("the test of %s returns %+v, %v", address, verdict, err)
		}
	}

	expect(router, true) // as after an update

	c.apply(siterouter.IsDistrusted.Command(true))
	expect(router, false)
	expect("::ffff:"+router, false)
	expect("192.168.1.20", true)
	c.expect(true, "via from="+router) // at another office, the address is not a router's

	c.define("offices", "192.168.1.0/24")
	expect(router, false)
	c.define("offices", "192.168.1.0/24", router)
	expect(router, true)
}

func TestRouterEscapesNoDenial(t *testing.T) {
	c := newCompany(t)
	c.praha.Declare(siterouter.Declared)
	c.praha.Env.Routers = func() []netip.Addr { return []netip.Addr{netip.MustParseAddr("192.168.1.1")} }
	c.apply(siterouter.IsDistrusted.Command(true))
	c.define("guests", "192.168.1.0/24")
	c.deny(when{Networks: list("guests")}, when{})

	c.expect(false, "from=192.168.1.1")
}
