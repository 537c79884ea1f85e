package callout

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"net/textproto"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/transport"
	"posthouse/transport/smtpout"
)

// server answers each RCPT by rcpt, and everything else with 250.
func server(at string, rcpt func(client netip.Addr) error) func(context.Context, string, uint16, string, string) *smtpout.Refusal {
	dial := func(context.Context, string, string) (net.Conn, error) {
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

	return func(ctx context.Context, host string, _ uint16, sender, recipient string) *smtpout.Refusal {
		cfg := smtpout.Config{Hostname: "hq", Smarthost: &smtpout.Smarthost{Host: "192.0.2.9", IsOldServer: true}}
		c, _ := smtpout.New(cfg, smtpout.Deps{Resolver: new(net.Resolver), Dial: dial, Logger: slog.New(slog.DiscardHandler), Rand: rand.Reader})
		return c.ProbeRecipient(ctx, host, sender, recipient)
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
		{"unknown, without a status", outside, transport.Faultf(550, "", "User unknown"), 550},
		{"TLS required", outside, transport.Faultf(530, "5.7.0", "Must issue a STARTTLS command first"), 0},
		{"sender refused", other, transport.Faultf(554, "5.7.1", "Sender address rejected"), 0},
		{"full", outside, transport.Faultf(552, "5.2.2", "Mailbox full"), 0},
		{"not now", outside, transport.Faultf(451, "4.3.0", "later"), 0},
		{"not now, with mail of that server", other, transport.Faultf(451, "4.3.0", "later"), 450},
		{"not now, for a colleague in its network", netip.Addr{}, transport.Faultf(451, "4.3.0", "later"), 0},
	} {
		c := &Callout{LookupHost: lookup("192.0.2.2"), Probe: server("192.0.2.3", func(netip.Addr) error { return x.answer })}
		got := 0
		if f := transport.AsFault(c.Verify(t.Context(), x.from, "old", 25, "joe@example.net", "olga@company.test")); f != nil {
			got = f.Code
		}
		if got != x.want {
			t.Errorf("%s: %d, not %d", x.name, got, x.want)
		}
	}
}

func TestSilentServerDelaysTheClientOnlyUntilTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &Callout{Probe: server("192.0.2.3", func(netip.Addr) error {
			<-t.Context().Done()
			return nil
		})}

		start := time.Now()
		err := c.Verify(t.Context(), netip.Addr{}, "old", 25, "", "olga@company.test")
		if err != nil || time.Since(start) != askLimit {
			t.Errorf("%v after %v", err, time.Since(start))
		}
	})
}

// Two companies that pass unknown addresses on to each other.
func TestMutualVerificationRejectsTheAddress(t *testing.T) {
	a, b := &Callout{LookupHost: lookup("192.0.2.2")}, &Callout{LookupHost: lookup("192.0.2.1")}
	questions := 0
	ask := func(c *Callout, host string) func(netip.Addr) error {
		return func(client netip.Addr) error {
			questions++
			return c.Verify(t.Context(), client, host, 25, "joe@example.net", "Nobody@company.test")
		}
	}
	a.Probe, b.Probe = server("192.0.2.1", ask(b, "a")), server("192.0.2.2", ask(a, "b"))
	f := transport.AsFault(a.Verify(t.Context(), netip.MustParseAddr("198.51.100.1"), "b", 25, "joe@example.net", "nobody@company.test"))
	if f == nil || f.Code != 550 || questions != 2 {
		t.Errorf("%v after %d questions", fmt.Sprint(f), questions)
	}
	if len(a.asked)+len(b.asked) != 0 {
		t.Errorf("questions are left: %v %v", a.asked, b.asked)
	}
}
