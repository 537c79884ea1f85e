package doctor

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"testing"

	"posthouse/appliance/core/resolver"
	"posthouse/transport/link/tunnel"
)

// machineNames is what a machine finds by name.
type machineNames struct {
	resolver.Resolver // for the lookups that the checks do not make

	hosts map[string]string
	srv   map[string]string
	down  bool
}

func (m machineNames) LookupNetIP(_ context.Context, _, host string) ([]netip.Addr, error) {
	if a, ok := m.hosts[host]; ok {
		return []netip.Addr{netip.AddrFrom16(netip.MustParseAddr(a).As16())}, nil // as net.Resolver does
	}
	return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: !m.down}
}

func (m machineNames) LookupSRV(_ context.Context, _, _, name string) (string, []*net.SRV, error) {
	if target, ok := m.srv[name]; ok {
		return "", []*net.SRV{{Target: target + ".", Port: 44337}}, nil
	}
	return "", nil, &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
}

// silent is a UDP port that takes packets and never answers.
func silent(t *testing.T) string {
	c, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c.LocalAddr().String()
}

// pages is an HTTPS server with one page.
func pages(t *testing.T, title string) string {
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/me/login" {
			fmt.Fprintf(w, "<title>%s</title>", title)
		}
	}))
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

func TestABlockedPortIsToldFromAWrongAddress(t *testing.T) {
	const hq = "203.0.113.1"
	office := fmt.Sprintf("127.0.0.1:%d", greeter(t, "220 hq.company.test ESMTP Posthouse"))
	other := fmt.Sprintf("127.0.0.1:%d", greeter(t, "220 mx.example.net ESMTP"))
	udp := silent(t)
	names := machineNames{hosts: map[string]string{"hq.company.test": hq}, srv: map[string]string{"company.test": "hq.company.test"}}
	for _, c := range []struct {
		name, at string
		open     map[string]string // port of hq: where it is for this test; "refused"
		names    machineNames
		says     string
	}{
		{"UDP is blocked, mail gets through", "hq.company.test", map[string]string{"44337": udp, "25": office}, names,
			"hq.company.test is online, but UDP port 44337 is blocked. Check the firewalls"},
		{"UDP is blocked, pages get through", "hq.company.test", map[string]string{"443": pages(t, "Log in · Posthouse")}, names,
			"hq.company.test is online, but UDP port 44337"},
		{"the domain's records lead there", "company.test", map[string]string{"25": office}, names,
			"hq.company.test is online, but UDP port 44337"},
		{"an address with a port", hq + ":5000", map[string]string{"25": office}, names, hq + " is online, but UDP port 5000"},
		{"nobody is there", hq, nil, names, "No machine responds at 203.0.113.1. Check the address"},
		{"nobody is at the name's address", "hq.company.test", nil, names,
			"No machine responds at hq.company.test (203.0.113.1). Check the address"},
		{"somebody else is there", hq, map[string]string{"25": other, "443": pages(t, "Welcome")}, names,
			"A machine responds at 203.0.113.1, but it is not a Posthouse office."},
		{"all ports are closed", hq, map[string]string{"25": "refused", "443": "refused"}, names,
			"A machine responds at 203.0.113.1, but it is not a Posthouse office."},
		{"a name that is not there", "qh.company.test", nil, names,
			"The name qh.company.test does not resolve to an IP address. Check the spelling"},
		{"no DNS", "hq.company.test", nil, machineNames{down: true}, "the DNS server is not responding"},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := doctor{targets: []string{c.at}}
			d.Env.Resolver = c.names
			d.Env.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
				host, port, _ := net.SplitHostPort(address)
				if host != hq {
					t.Errorf("it tries %s", address)
				}
				switch to := c.open[port]; {
				case network == "udp" && to != "": // a firewall drops the packets
					return new(net.Dialer).DialContext(ctx, network, to)
				case to == "refused":
					return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
				case to != "":
					return new(net.Dialer).DialContext(ctx, network, to)
				}
				return nil, &net.OpError{Op: "dial", Err: os.ErrDeadlineExceeded}
			}
			got := d.offices(t.Context())
			if len(got) != 1 || got[0].OK || !strings.HasPrefix(got[0].Text+" "+got[0].NextStep, c.says) && !strings.Contains(got[0].Text, c.says) {
				t.Errorf("it says %+v, want %q", got, c.says)
			}
		})
	}
}

func TestAnOfficeThatAcceptsATunnelPasses(t *testing.T) {
	mux := tunnel.NewMux(nil)
	defer mux.Close()
	s := httptest.NewTLSServer(mux.Wrap(http.NotFoundHandler()))
	defer s.Close()
	d := doctor{targets: []string{"203.0.113.1"}, httpsPort: 8443}
	d.Env.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		if address != "203.0.113.1:8443" {
			return nil, os.ErrDeadlineExceeded
		}
		return new(net.Dialer).DialContext(ctx, network, s.Listener.Addr().String())
	}
	const want = "does not respond on UDP port 44337, so traffic will use its HTTPS port 8443."
	if got := d.offices(t.Context()); len(got) != 1 || !got[0].OK || !strings.Contains(got[0].Text, want) {
		t.Errorf("got %+v, want %q", got, want)
	}
}
