package autoconfig

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/knownhosts"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/core/resolver"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// partialDNS resolves all names but one, unless it is down.
type partialDNS struct {
	resolver.Resolver
	missing string
	isDown  bool
}

func (d partialDNS) LookupNetIP(_ context.Context, _, host string) ([]netip.Addr, error) {
	if d.isDown || host == d.missing {
		return nil, &net.DNSError{IsNotFound: !d.isDown}
	}
	return []netip.Addr{netip.MustParseAddr("192.0.2.1")}, nil
}

func TestOnlyHostsThatResolveAreGivenOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		home := parttest.NewOffice(t)
		relay := home.AddOffice("relay", true)
		praha := home.AddOffice("praha", true)
		s := New(home.Host(), Deps{ReadingOffices: func(state *domain.Machine, _ mesh.NodeID) []*domain.Node {
			first, _ := state.Node(relay.ID)
			second, _ := state.Node(praha.ID)
			return []*domain.Node{first, second}
		}})
		check := s.Part().Tasks[0].Step
		at := func(office *parttest.Office) string { return "https://" + office.Config.Host + "/webmail" }

		for _, step := range []struct {
			dns          partialDNS
			bookmark     string
			alternatives []string // for a browser at praha
		}{
			{partialDNS{isDown: true}, "", nil},
			{partialDNS{missing: relay.Config.Host}, at(praha), []string{at(home)}},
			{partialDNS{}, at(relay), []string{at(relay), at(home)}},
			{partialDNS{isDown: true}, at(relay), []string{at(relay), at(home)}},
			{partialDNS{missing: home.Config.Host}, at(relay), []string{at(relay)}},
		} {
			home.Env.PublicResolver = step.dns
			time.Sleep(time.Hour)
			if _, err := check(t.Context()); err != nil {
				t.Fatal(err)
			}
			bookmark := s.outageURL(home.ID, false)
			alternatives := s.AlternativeURLs(home.ID, praha.Config.Host)
			if bookmark != step.bookmark || fmt.Sprint(alternatives) != fmt.Sprint(step.alternatives) {
				t.Errorf("%+v: got %q and %v", step, bookmark, alternatives)
			}
		}
		if knownhosts.ConsoleHost(home.Host()) == home.Config.Host {
			t.Error("alerts link to a name that does not exist")
		}
	})
}
