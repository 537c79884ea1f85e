package sourceip

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/alerts"
)

// names is a fake DNS with PTR and address records.
type names struct {
	of    map[string][]string
	down  bool
	asked atomic.Int32 // the number of PTR lookups
}

func (n *names) look(name string) ([]string, error) {
	if n.down {
		return nil, &net.DNSError{Err: "timeout", Name: name, IsTimeout: true}
	}
	if found := n.of[strings.TrimSuffix(name, ".")]; len(found) > 0 {
		return found, nil
	}
	return nil, &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
}

func (n *names) LookupAddr(_ context.Context, a string) ([]string, error) {
	n.asked.Add(1)
	return n.look(a)
}

func (n *names) LookupNetIP(_ context.Context, _, host string) (out []netip.Addr, err error) {
	found, err := n.look(host)
	for _, a := range found {
		out = append(out, netip.MustParseAddr(a))
	}
	return out, err
}

// machine has these addresses, "" for none.
func machine(v4, v6 string) func(netip.Addr) (netip.Addr, error) {
	return func(to netip.Addr) (netip.Addr, error) {
		from := v6
		if to.Is4() {
			from = v4
		}
		if from == "" {
			return netip.Addr{}, errors.New("network is unreachable")
		}
		return netip.MustParseAddr(from), nil
	}
}

const (
	host   = "hq.company.test"
	own4   = "203.0.113.1"
	own6   = "2001:db8::1"
	other4 = "198.51.100.9"
	other6 = "2001:db8:9::9"
)

func both() []netip.Addr {
	return []netip.Addr{netip.MustParseAddr(other6), netip.MustParseAddr(other4)}
}

func TestMailLeavesWhereItHasAReverseName(t *testing.T) {
	all := map[string][]string{own4: {host + "."}, own6: {host + "."}, host: {own4, own6}}
	for _, c := range []struct {
		name   string
		v4, v6 string
		dns    map[string][]string
		to     string // "" is both
		says   string
	}{
		{"both have their names", own4, own6, all, "", ""},
		{"IPv6 came from the provider, unasked", own4, own6, map[string][]string{own4: {host + "."}, host: {own4}}, other4,
			"over IPv4 only, because " + own6},
		{"its name leads elsewhere", own4, own6, map[string][]string{own4: {host + "."}, own6: {host + "."}, host: {own4}}, other4,
			"over IPv4 only, because " + own6},
		{"IPv4 has no name", own4, own6, map[string][]string{own6: {host + "."}, host: {own6}}, other6, "over IPv6 only, because " + own4},
		{"neither has one", own4, own6, nil, "", "is sent from " + own6},
		{"IPv4 leaves through a router", "192.168.1.10", own6,
			map[string][]string{own4: {"dsl.example.net."}, "dsl.example.net": {own4}, host: {own4}}, other4, "over IPv4 only"},
		{"the router's address is not known", "192.168.1.10", own6, nil, "", "is sent from " + own6},
		{"there is no IPv6", own4, "", all, "", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := New(Deps{Host: host, LocalAddr: machine(c.v4, c.v6), Resolver: &names{of: c.dns}})
			want := both()
			if c.to != "" {
				want = []netip.Addr{netip.MustParseAddr(c.to)}
			}
			if got := f.Choose(t.Context(), both()); !slices.Equal(got, want) {
				t.Errorf("mail goes to %v, want %v", got, want)
			}
			x, is := f.Condition(time.Now())
			if is != (c.says != "") || !strings.Contains(x.Text, c.says) {
				t.Errorf("it says %q, want %q", x.Text, c.says)
			}
			if is && (x.Severity == alerts.SeverityNotice) != (c.to != "") {
				t.Errorf("%q is a %v", x.Text, x.Severity)
			}
			only := both()[:1]
			if got := f.Choose(t.Context(), only); !slices.Equal(got, only) {
				t.Errorf("a host with one address gets no mail")
			}
		})
	}
}

func TestTheDNSIsAskedOnceAnHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dns := &names{of: map[string][]string{own4: {host + "."}, host: {own4}}}
		f := New(Deps{Host: host, LocalAddr: machine(own4, own6), Resolver: dns})
		choose := func(asked int32, goes int) {
			t.Helper()
			if got := f.Choose(t.Context(), both()); len(got) != goes || dns.asked.Load() != asked {
				t.Errorf("mail goes to %v, want %d; the DNS was asked %d times, want %d", got, goes, dns.asked.Load(), asked)
			}
		}
		dns.down = true
		choose(2, 2) // without an answer, nothing changes
		choose(2, 2)
		dns.down = false
		time.Sleep(silentFor)
		choose(4, 1)
		time.Sleep(remembered - time.Second)
		choose(4, 1)
		dns.down = true
		time.Sleep(time.Second)
		choose(6, 1) // as it was
		dns.down = false
		dns.of[own6], dns.of[host] = []string{host + "."}, []string{own4, own6}
		time.Sleep(silentFor)
		choose(8, 2)
	})
}
