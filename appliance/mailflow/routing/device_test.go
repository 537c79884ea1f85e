package routing

import (
	"net/netip"
	"testing"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/core/siterouter"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

func TestRouterIsADeviceOnlyIfNamedOrStillTrusted(t *testing.T) {
	router := netip.MustParseAddr("192.168.1.1")
	network := &domain.Device{CIDR: "192.168.1.0/24"}
	hq := parttest.NewOffice(t)
	hq.Declare(siterouter.Declared)
	hq.Env.Routers = func() []netip.Addr { return []netip.Addr{router} }
	hq.Serve(siterouter.Part(hq.Host()))
	r := New(hq.Host(), Deps{})

	if !r.isAddressOf(network, router.Next()) || len(hq.Alerts.Conditions()) > 0 {
		t.Errorf("a direct client was refused or raised alerts: %v", hq.Alerts.Conditions())
	}
	if !r.isAddressOf(network, router) {
		t.Error("an updated company stopped a printer behind hairpin NAT")
	}
	if all := hq.Alerts.Conditions(); len(all) != 1 || all[0].Name != alerts.RouterTrusted {
		t.Errorf("alerts while the router is trusted: %v", all)
	}

	hq.Apply(siterouter.IsDistrusted.Command(true))
	if r.isAddressOf(network, router) {
		t.Error("the router still belongs to the device's network")
	}
	if !r.isAddressOf(network, router.Next()) || !r.isAddressOf(&domain.Device{CIDR: "192.168.1.1/32"}, router) {
		t.Error("a direct client, or a router that the device names, was refused")
	}
	if all := hq.Alerts.Conditions(); len(all) > 0 {
		t.Errorf("alerts after the trust has ended: %v", all)
	}
}

func TestWhichSendersAProgramMayName(t *testing.T) {
	hq := parttest.NewOffice(t)
	shop := hq.AddOffice("shop", false)
	for _, name := range []string{"boss", "billing", "scanner", "till"} {
		hq.AddUser(name)
	}
	address := func(name string) mesh.Address { return mesh.Address{Local: name, Domain: parttest.Domain} }
	addDevice := func(name string, office mesh.NodeID, network string) {
		device := domain.Device{ID: identity.NewID(), Name: name, Node: office, CIDR: network, Senders: []string{address(name).String()}}
		hq.Apply(&domain.PutDevice{Device: device})
	}
	addDevice("billing", hq.ID, "127.0.0.1/32")
	addDevice("scanner", hq.ID, "10.0.0.7/32")
	addDevice("till", shop.ID, "127.0.0.1/32")
	r := New(hq.Host(), Deps{})

	for _, c := range []struct {
		own, sender string
		want        bool
	}{
		{"anna", "anna", true},
		{"anna", "postmaster", true},
		{"anna", "boss", false},
		{"anna", "BOSS", false},
		{"anna", "boss+news", false},
		{"postmaster", "boss", false},
		{"postmaster", "noreply", true},
		{"postmaster", "billing", true},
		{"postmaster", "scanner", false},
		{"postmaster", "till", false},
	} {
		if got := r.MayProgramName(address(c.own), address(c.sender)); got != c.want {
			t.Errorf("%s as %s: %t, want %t", c.own, c.sender, got, c.want)
		}
	}
}
