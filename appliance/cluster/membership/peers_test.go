package membership

import (
	"slices"
	"testing"
	"time"

	"posthouse/appliance/cluster/record"
	"posthouse/appliance/core/config"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

func TestAdvertisedAddresses(t *testing.T) {
	for _, tc := range []struct {
		name, config string
		have, want   []string
	}{
		{"founded", `host="hq.company.test"`, nil, []string{"hq.company.test:44337"}},
		{"seen at its join", `host="plzen.company.test"`, []string{"198.51.100.10:50001"},
			[]string{"plzen.company.test:44337", "198.51.100.10:50001"}},
		{"advertised before", `host="plzen.company.test"`, []string{"plzen.company.test:44337", "198.51.100.10:50001"},
			[]string{"plzen.company.test:44337", "198.51.100.10:50001"}},
		{"renamed", `host="brno.company.test"`, []string{"plzen.company.test:44337", "198.51.100.10:50001"},
			[]string{"brno.company.test:44337", "198.51.100.10:50001"}},
		{"custom port", "host=\"hq.company.test\"\n[listen]\nmesh=\":4000\"", nil, []string{"hq.company.test:4000"}},
		{"custom address", "host=\"hq.company.test\"\n[listen]\nmesh=\"192.0.2.1:4000\"", []string{"192.0.2.9:4000"},
			[]string{"hq.company.test:4000", "192.0.2.1:4000"}},
		{"as configured", "host=\"hq.company.test\"\nadvertise=[\"vpn.company.test:4000\"]", []string{"192.0.2.9:4000"},
			[]string{"vpn.company.test:4000"}},
		{"no full name", `host="debian"`, []string{"192.0.2.9:4000"}, []string{"192.0.2.9:4000"}},
	} {
		cfg, problems := config.Parse(tc.config)
		if len(problems) > 0 {
			t.Fatal(tc.name, problems)
		}
		ms := &Members{cl: &Cluster{Host: part.Host{Config: cfg}}}
		if got := ms.advertisedAddresses(tc.have); !slices.Equal(got, tc.want) {
			t.Errorf("%s: %q, want %q", tc.name, got, tc.want)
		}
	}
}

func TestNodeOfFirstReleaseIsAlsoDialedByHostName(t *testing.T) {
	for _, tc := range []struct{ have, want []string }{
		{nil, []string{"hq.company.test:44337"}},
		{[]string{"192.0.2.1:4000"}, []string{"192.0.2.1:4000", "hq.company.test:44337"}},
		{[]string{"vpn.company.test:4000"}, []string{"vpn.company.test:4000"}},
	} {
		if got := dialAddresses(&domain.Node{Host: "hq.company.test", Addresses: tc.have}); !slices.Equal(got, tc.want) {
			t.Errorf("%q: %q, want %q", tc.have, got, tc.want)
		}
	}
}

func TestGatewayIsLostAfterHoursIfAnotherIsReachable(t *testing.T) {
	const self, first, second = 1, 2, 3
	for name, x := range map[string]struct {
		away, other time.Duration // how long first and second have been in their states
		otherIs     mesh.State
		lost        bool
	}{
		"for hours":                   {5 * time.Hour, time.Hour, mesh.Serving, true},
		"for an hour":                 {time.Hour, 5 * time.Hour, mesh.Serving, false},
		"no other gateway":            {5 * time.Hour, 5 * time.Hour, mesh.Unreachable, false},
		"other gateway just returned": {5 * time.Hour, time.Minute, mesh.Serving, false},
	} {
		peers := New(parttest.NewOffice(t).Host(), &record.File{NodeID: self}, "test").Peers
		ago := func(d time.Duration) time.Time { return time.Now().Add(-d) }
		peers.View.Store(&mesh.View{Self: self, Members: []mesh.Member{
			{ID: self, State: mesh.Serving, Gateway: true, Since: ago(9 * time.Hour)},
			{ID: first, State: mesh.Unreachable, Gateway: true, Since: ago(x.away)},
			{ID: second, State: x.otherIs, Gateway: true, Since: ago(x.other)},
		}})
		if lost := peers.GatewayLost(first); lost != x.lost {
			t.Errorf("%s: lost %v", name, lost)
		}
	}
}
