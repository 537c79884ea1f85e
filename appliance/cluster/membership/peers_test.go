package membership

import (
	"slices"
	"testing"

	"posthouse/appliance/core/config"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/mesh/domain"
)

func TestANodeTellsItsHostNameBesideWhereOthersSawIt(t *testing.T) {
	for _, tc := range []struct {
		name, config string
		have, want   []string
	}{
		{"founded", `host="hq.company.test"`, nil, []string{"hq.company.test:44337"}},
		{"seen at its join", `host="plzen.company.test"`, []string{"198.51.100.10:50001"},
			[]string{"plzen.company.test:44337", "198.51.100.10:50001"}},
		{"told before", `host="plzen.company.test"`, []string{"plzen.company.test:44337", "198.51.100.10:50001"},
			[]string{"plzen.company.test:44337", "198.51.100.10:50001"}},
		{"renamed", `host="brno.company.test"`, []string{"plzen.company.test:44337", "198.51.100.10:50001"},
			[]string{"brno.company.test:44337", "198.51.100.10:50001"}},
		{"a port of its own", "host=\"hq.company.test\"\n[listen]\nmesh=\":4000\"", nil, []string{"hq.company.test:4000"}},
		{"an address of its own", "host=\"hq.company.test\"\n[listen]\nmesh=\"192.0.2.1:4000\"", []string{"192.0.2.9:4000"},
			[]string{"hq.company.test:4000", "192.0.2.1:4000"}},
		{"as configured", "host=\"hq.company.test\"\nadvertise=[\"vpn.company.test:4000\"]", []string{"192.0.2.9:4000"},
			[]string{"vpn.company.test:4000"}},
		{"no full name", `host="debian"`, []string{"192.0.2.9:4000"}, []string{"192.0.2.9:4000"}},
	} {
		cfg, problems := config.Parse(tc.config)
		if len(problems) > 0 {
			t.Fatal(tc.name, problems)
		}
		ms := New(part.Host{Config: cfg, Company: parttest.NewOffice(t).Host().Company}, nil, "test").Members
		if got := ms.advertisedAddresses(tc.have); !slices.Equal(got, tc.want) {
			t.Errorf("%s: %q, want %q", tc.name, got, tc.want)
		}
	}
}

func TestANodeOfTheFirstReleaseIsDialledByItsHostNameToo(t *testing.T) {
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
