package appliance

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/environment"
	"posthouse/appliance/core/resolver"
	"posthouse/appliance/monitor/alerts"
	"posthouse/mesh/domain"
)

// addressed has one address for every name, or none, and no other records.
type addressed struct {
	resolver.Resolver
	at string
}

func (a addressed) LookupNetIP(_ context.Context, _, name string) ([]netip.Addr, error) {
	if a.at == "" {
		return nil, &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
	}
	return []netip.Addr{netip.MustParseAddr(a.at)}, nil
}

func (addressed) LookupMX(_ context.Context, name string) ([]*net.MX, error) {
	return nil, &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
}

func (addressed) LookupTXT(_ context.Context, name string) ([]string, error) {
	return nil, &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
}

func (addressed) LookupSRV(_ context.Context, _, _, name string) (string, []*net.SRV, error) {
	return "", nil, &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
}

func (addressed) LookupAddr(_ context.Context, name string) ([]string, error) {
	return nil, &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
}

// Debian's installer writes "127.0.1.1 hq.company.test hq" to /etc/hosts.
func TestNobodyIsToldToPublishAnAddressThatLeadsNowhere(t *testing.T) {
	n, _ := running(t, t.TempDir())
	if _, err := n.members.Init(t.Context(), apitypes.InitRequest{Domain: "company.test", AdminPassword: "correct horse"}); err != nil {
		t.Fatal(err)
	}
	n.env.Resolver = addressed{at: "127.0.1.1"} // as the machine has it
	n.env.SourceAddr = func(netip.Addr) (netip.Addr, error) { return netip.MustParseAddr("192.168.1.10"), nil }
	for _, tc := range []struct {
		dns  string
		said []string
		want []string
	}{
		{"203.0.113.1", nil, []string{"203.0.113.1"}},
		{"", nil, []string{""}}, // not known
		{"192.168.1.10", nil, []string{""}},
		{"100.64.1.10", nil, []string{""}},
		{"127.0.1.1", []string{"hq.company.test:44337", "10.0.0.1:44337", "203.0.113.2:50001"}, []string{"203.0.113.2"}},
	} {
		n.env.PublicResolver = addressed{at: tc.dns}
		if _, err := n.propose(t.Context(), &domain.UpdateNode{Node: n.id, Addresses: &tc.said}); err != nil {
			t.Fatal(err)
		}
		records, err := n.sending.DNS(t.Context(), apitypes.DNSRequest{Check: true})
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"hq.company.test", "mail.company.test"} {
			var got []string
			for _, r := range records {
				if r.Name == name && (r.Type == "A" || r.Type == "AAAA") {
					got = append(got, r.Value)
				}
			}
			if !slices.Equal(got, tc.want) {
				t.Errorf("the DNS has %q: %s is to have %q, want %q", tc.dns, name, got, tc.want)
			}
		}
	}
}

func TestAnOfficesOwnNetworkIsToldWhereItsServerIs(t *testing.T) {
	n, _ := running(t, t.TempDir())
	if _, err := n.members.Init(t.Context(), apitypes.InitRequest{Domain: "company.test", AdminPassword: "correct horse"}); err != nil {
		t.Fatal(err)
	}
	n.env.SourceAddr = func(netip.Addr) (netip.Addr, error) { return netip.MustParseAddr("192.168.1.10"), nil }
	for _, tc := range []struct {
		name, listen string
		want         string
	}{
		{"the common name", ":993", "mail.company.test 192.168.1.10"},
		{"it listens at one address", "10.1.0.5:993", "mail.company.test 10.1.0.5"},
		{"nobody else reaches it", "127.0.0.1:993", ""},
	} {
		n.cfg.Listen.IMAPS = tc.listen
		s, err := settings{n}.Settings(t.Context())
		got := ""
		if s.LocalDNS != nil {
			got = s.LocalDNS.Name + " " + s.LocalDNS.Address
		}
		if err != nil || got != tc.want {
			t.Errorf("%s: %q, want %q (%v)", tc.name, got, tc.want, err)
		}
	}
}

// The DNS knows this office's old address only. On a machine with a public address that is seen.
func TestAnOfficeThatHasMovedKnowsItsOwnAddress(t *testing.T) {
	n, _ := running(t, t.TempDir())
	if _, err := n.members.Init(t.Context(), apitypes.InitRequest{Domain: "company.test", AdminPassword: "correct horse"}); err != nil {
		t.Fatal(err)
	}
	n.env.PublicResolver = addressed{at: "203.0.113.1"}
	n.env.Dial = func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }
	n.env.SourceAddr = func(netip.Addr) (netip.Addr, error) { return netip.MustParseAddr("203.0.113.2"), nil }
	for listen, want := range map[string]string{":993": "203.0.113.2", "127.0.0.1:993": "203.0.113.1"} {
		n.cfg.Listen.IMAPS = listen
		records, err := n.sending.DNS(t.Context(), apitypes.DNSRequest{})
		if err != nil || records[0].Name != "hq.company.test" || records[0].Value != want {
			t.Errorf("at %s: %v %v, want %s", listen, records[0], err, want)
		}
	}
}

func TestWhatIsAStepIsNoAlarm(t *testing.T) {
	now := time.Date(2026, 12, 24, 10, 0, 0, 0, time.UTC)
	s := &sending{n: &Node{env: &environment.Environment{Now: func() time.Time { return now }}}}
	mx := func(states ...string) (out []apitypes.DNSRecord) {
		for _, state := range states {
			out = append(out, apitypes.DNSRecord{Type: "MX", State: state})
		}
		return out
	}
	for _, c := range []struct {
		is   string
		last *dnsCheck
		want alerts.Severity
	}{
		{"nobody has looked", nil, alerts.SeverityWarning},
		{"mail does not come here yet", &dnsCheck{mx(apitypes.RecordMissing, apitypes.RecordWrong), now}, alerts.SeverityNotice},
		{"it comes to one office", &dnsCheck{mx(apitypes.RecordOK, apitypes.RecordMissing), now}, alerts.SeverityWarning},
		{"that was long ago", &dnsCheck{mx(apitypes.RecordMissing), now.Add(-preparing)}, alerts.SeverityWarning},
	} {
		if s.checked.Store(c.last); s.Gravity() != c.want {
			t.Errorf("%s: %v, want %v", c.is, s.Gravity(), c.want)
		}
	}
}
