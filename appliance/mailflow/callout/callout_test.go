package callout

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"net/textproto"
	"strings"
	"testing"

	"posthouse/transport"
)

// server answers each RCPT by rcpt, and everything else with 250.
func server(at string, rcpt func(client netip.Addr) error) func(ctx context.Context, network, address string) (net.Conn, error) {
	return func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		go func() {
			defer far.Close()
			c := textproto.NewConn(far)
			c.PrintfLine("220 hello")
			for {
				line, err := c.ReadLine()
				if err != nil {
					return
				}
				var f *transport.Fault
				if strings.HasPrefix(line, "RCPT") {
					f = transport.AsFault(rcpt(netip.MustParseAddr(at)))
				}
				if f == nil {
					f = transport.Faultf(250, "2.0.0", "fine")
				}
				c.PrintfLine("%d %s %s", f.Code, f.Enhanced, f.Text)
			}
		}()
		return near, nil
	}
}

func lookup(at string) func(context.Context, string) ([]netip.Addr, error) {
	return func(context.Context, string) ([]netip.Addr, error) { return []netip.Addr{netip.MustParseAddr(at)}, nil }
}

func TestVerify(t *testing.T) {
	outside, other := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")
	for _, x := range []struct {
		name   string
		from   netip.Addr
		answer error
		want   int // the reply code, or 0 if the address is accepted
	}{
		{"known", outside, nil, 0},
		{"unknown", outside, transport.Faultf(550, "5.1.1", "who?"), 550},
		{"unknown to the server whose own mail it is", other, transport.Faultf(550, "5.1.1", "who?"), 550},
		{"known, with mail of that server", other, nil, 0},
		{"not now", outside, transport.Faultf(451, "4.3.0", "later"), 0},
		{"not now, with mail of that server", other, transport.Faultf(451, "4.3.0", "later"), 450},
		{"not now, for a colleague in its network", netip.Addr{}, transport.Faultf(451, "4.3.0", "later"), 0},
	} {
		c := &Callout{Host: "hq", LookupHost: lookup("192.0.2.2"), Dial: server("192.0.2.3", func(netip.Addr) error { return x.answer })}
		got := 0
		if f := transport.AsFault(c.Verify(t.Context(), x.from, "old", 25, "olga@company.test")); f != nil {
			got = f.Code
		}
		if got != x.want {
			t.Errorf("%s: %d, not %d", x.name, got, x.want)
		}
	}
}

// Two companies that pass unknown addresses on to each other.
func TestMutualVerificationRejectsTheAddress(t *testing.T) {
	a, b := &Callout{Host: "a", LookupHost: lookup("192.0.2.2")}, &Callout{Host: "b", LookupHost: lookup("192.0.2.1")}
	questions := 0
	ask := func(c *Callout, host string) func(netip.Addr) error {
		return func(client netip.Addr) error {
			questions++
			return c.Verify(t.Context(), client, host, 25, "Nobody@company.test")
		}
	}
	a.Dial, b.Dial = server("192.0.2.1", ask(b, "a")), server("192.0.2.2", ask(a, "b"))
	f := transport.AsFault(a.Verify(t.Context(), netip.MustParseAddr("198.51.100.1"), "b", 25, "nobody@company.test"))
	if f == nil || f.Code != 550 || questions != 2 {
		t.Errorf("%v after %d questions", fmt.Sprint(f), questions)
	}
	if len(a.asked)+len(b.asked) != 0 {
		t.Errorf("questions are left: %v %v", a.asked, b.asked)
	}
}
