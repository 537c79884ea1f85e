package smtpout

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/transport"
)

const text = "Subject: x\r\n\r\nhello\r\n"

var all = []string{"PIPELINING", "SIZE 1000000", "8BITMIME", "SMTPUTF8", "DSN", "ENHANCEDSTATUSCODES"}

func ans(kv ...string) map[string]string {
	m := map[string]string{}
	for i := 0; i < len(kv); i += 2 {
		m[kv[i]] = kv[i+1]
	}
	return m
}

// TestOneLeg checks the result for each way in which a host can behave. S is the result of a success.
func TestOneLeg(t *testing.T) {
	const S = "relayed 250 2.0.0 stored as F1\n"
	long := strings.Repeat("x", 5000)
	for _, c := range []struct {
		name    string
		host    *fakeHost
		leg     *transport.Leg
		want    string
		wantErr string
		took    int // messages that the host received
		within  time.Duration
	}{
		{name: "a plain host", host: &fakeHost{}, want: S, took: 1},
		{name: "a host with everything", host: &fakeHost{ehlo: all}, want: S, took: 1},
		{name: "a host that knows only HELO", host: &fakeHost{answers: ans("EHLO", "502 what?")}, want: S, took: 1},
		{name: "a host that knows neither", host: &fakeHost{answers: ans("EHLO", "502 what?", "HELO", "550 5.7.1 go away")},
			want: "failed 550 5.7.1 mx.away.test: go away\n"},
		{name: "greeting 554 on two lines", host: &fakeHost{answers: ans("", "554-5.7.1 you are\n554 5.7.1 on a list")},
			want: "failed 554 5.7.1 mx.away.test: you are on a list\n"},
		{name: "greeting 421", host: &fakeHost{answers: ans("", "421 4.7.0 busy")}, wantErr: "421 4.7.0 mx.away.test: busy"},
		{name: "no greeting", host: &fakeHost{answers: ans("", "hang")}, wantErr: "did not respond in time", within: 5 * time.Minute},
		{name: "closed at once", host: &fakeHost{answers: ans("", "close")}, wantErr: "Connection lost"},
		{name: "unreachable", host: &fakeHost{unreachable: true}, wantErr: "No connection", within: 30 * time.Second},
		{name: "MAIL deferred", host: &fakeHost{answers: ans("MAIL", "451 4.7.1 greylisted")}, want: "deferred 451 4.7.1 greylisted\n"},
		{name: "MAIL refused, pipelined", host: &fakeHost{ehlo: all, answers: ans("MAIL", "550 5.7.1 no", "RCPT", "503 5.5.1 no MAIL")},
			want: "failed 550 5.7.1 no (in reply to MAIL FROM)\n"},
		{name: "MAIL hangs", host: &fakeHost{answers: ans("MAIL", "hang")}, want: "deferred 0 4.4.2 The remote server did not respond in time\n",
			within: 5 * time.Minute},
		{name: "MAIL closes", host: &fakeHost{answers: ans("MAIL", "close")}, want: "deferred 0 4.4.2 Connection lost during transfer\n"},
		{name: "RCPT refused without an enhanced code", host: &fakeHost{answers: ans("RCPT", "550 no such user")},
			want: "failed 550  no such user\n"},
		{name: "RCPT refused without text", host: &fakeHost{answers: ans("RCPT", "550")},
			want: "failed 550  rejected without a reason (RCPT TO)\n"},
		{name: "two recipients, one refused", host: &fakeHost{ehlo: all, answers: ans("RCPT TO:<b@", "550 5.1.1 who?")},
			leg: leg(text, "a@away.test", "b@away.test"), want: S + "failed 550 5.1.1 who?\n", took: 1},
		{name: "RCPT 421", host: &fakeHost{answers: ans("RCPT", "421 4.3.2 down")}, want: "deferred 421 4.3.2 down\n"},
		{name: "an enhanced code of another class is plain text", host: &fakeHost{answers: ans("RCPT", "550 4.1.1 odd")},
			want: "failed 550  4.1.1 odd\n"},
		{name: "DATA refused", host: &fakeHost{answers: ans("DATA", "452 4.3.1 full")}, want: "deferred 452 4.3.1 full\n"},
		{name: "DATA answered 250", host: &fakeHost{answers: ans("DATA", "250 ok")}, want: "deferred 451 4.5.0 ok\n"},
		{name: "DATA hangs", host: &fakeHost{answers: ans("DATA", "hang")}, want: "deferred 0 4.4.2 The remote server did not respond in time\n",
			within: 2 * time.Minute},
		{name: "4xx after the dot", host: &fakeHost{answers: ans(".", "451 4.3.0 later")}, want: "deferred 451 4.3.0 later\n", took: 1},
		{name: "5xx after the dot", host: &fakeHost{answers: ans(".", "554 5.7.1 spam")}, want: "failed 554 5.7.1 spam\n", took: 1},
		{name: "lost after the dot is unknown, never failed", host: &fakeHost{answers: ans(".", "close")},
			want: "deferred 0 4.4.2 No response after the message was sent; it may have been delivered\n", took: 1},
		{name: "silent after the dot", host: &fakeHost{answers: ans(".", "hang")},
			want: "deferred 0 4.4.2 No response after the message was sent; it may have been delivered\n", took: 1, within: 10 * time.Minute},
		{name: "nonsense after the dot", host: &fakeHost{answers: ans(".", "hello")},
			want: "deferred 0 4.4.2 No response after the message was sent; it may have been delivered\n", took: 1},
		{name: "a reply line without end", host: &fakeHost{answers: ans("RCPT", "550 "+long)},
			want: "deferred 0 4.4.2 Connection lost during transfer\n"},
		{name: "a reply of endless lines", host: &fakeHost{answers: ans("RCPT", strings.Repeat("550-x\n", 200)+"550 x")},
			want: "deferred 0 4.4.2 Connection lost during transfer\n"},
		{name: "a reply that harms terminals", host: &fakeHost{answers: ans("RCPT", "550 5.1.1 \x1b[31mred\u202e\x00\xff")},
			want: "failed 550 5.1.1 [31mred?\n"},
		{name: "lines of different codes", host: &fakeHost{answers: ans("RCPT", "250-x\n550 x")},
			want: "deferred 0 4.4.2 Connection lost during transfer\n"},
		{name: "too large by SIZE", host: &fakeHost{ehlo: []string{"SIZE 10"}},
			want: "failed 552 5.3.4 The message is 21 bytes, but the remote server accepts at most 10\n"},
		{name: "SIZE without a limit", host: &fakeHost{ehlo: []string{"SIZE"}}, want: S, took: 1},
		{name: "8-bit content and no 8BITMIME", host: &fakeHost{}, leg: leg("Subject: x\r\n\r\nh\xe9\r\n", "a@away.test"), want: S, took: 1},
		{name: "an 8-bit header and no 8BITMIME", host: &fakeHost{}, leg: leg("Subject: \xe9\r\n\r\nh\r\n", "a@away.test"),
			want: "failed 554 5.6.3 The message has 8-bit text in its header or in a signed part, which the remote server does not support\n"},
		{name: "8-bit content", host: &fakeHost{ehlo: all}, leg: leg("Subject: x\r\n\r\nh\xe9\r\n", "a@away.test"), want: S, took: 1},
		{name: "UTF-8 recipient and no SMTPUTF8", host: &fakeHost{}, leg: leg(text, "ž@away.test", "b@away.test"),
			want: "failed 553 5.6.7 The address requires SMTPUTF8, which the remote server does not support\n" + S, took: 1},
		{name: "a UTF-8 domain has an ASCII form", host: &fakeHost{answers: ans("RCPT TO:<a@xn--53h.test>", "250 ok", "RCPT", "550 no")},
			leg: leg(text, "a@☕.test"), want: S, took: 1},
		{name: "a bare LF in the store never leaves", host: &fakeHost{}, leg: leg("Subject: x\r\n\r\nh\n.\r\n", "a@away.test"),
			want: "failed 554 5.6.0 The message contains a bare CR or LF\n"},
		{name: "an address that is two commands", host: &fakeHost{}, leg: leg(text, "a@away.test>\r\nRCPT TO:<b@away.test"),
			want: "failed 553 5.1.3 Bad recipient address\n"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := c.leg
				if l == nil {
					l = leg(text, "a@away.test")
				}
				start := time.Now()
				got, err := carry(t, one(c.host), nil, l)
				took := time.Since(start)
				if c.wantErr != "" {
					if err == nil || !strings.Contains(err.Error(), c.wantErr) || got != strings.Repeat("pending\n", len(l.Rcpts)) {
						t.Fatalf("%v; %s", err, got)
					}
				} else if err != nil || got != c.want {
					t.Fatalf("got %q (%v), want %q", got, err, c.want)
				}
				if len(c.host.taken()) != c.took || c.within > 0 && took != c.within {
					t.Fatalf("%d texts, after %v", len(c.host.taken()), took)
				}
			})
		})
	}
}

func TestCommandsUseOnlyOfferedExtensions(t *testing.T) {
	l := leg("Subject: ž\r\n\r\nx\r\n", "a@away.test", "ž@away.test")
	l.Envelope = transport.Envelope{From: "", Ret: "HDRS", EnvID: "e+2B1", SMTPUTF8: true}
	l.Rcpts[0].Notify = transport.NotifySuccess | transport.NotifyFailure
	l.Rcpts[0].ORcpt = "rfc822;a+40b"
	l.Rcpts[1].Notify = transport.NotifyNever
	plain := leg(text, "a@away.test")
	plain.Envelope = transport.Envelope{From: "joe@here.test", Ret: "FULL", EnvID: "x", SMTPUTF8: true, Body: transport.Body8Bit}
	plain.Rcpts[0].Notify = transport.NotifyDelay
	for _, c := range []struct {
		name string
		host *fakeHost
		leg  *transport.Leg
		want string
		dsn  bool
	}{
		{"everything that is offered is used", &fakeHost{ehlo: all}, l,
			"EHLO out.here.test\nMAIL FROM:<> SIZE=18 BODY=8BITMIME SMTPUTF8 RET=HDRS ENVID=e+2B1\nRCPT TO:<a@away.test> NOTIFY=SUCCESS,FAILURE " +
				"ORCPT=rfc822;a+40b\nRCPT TO:<ž@away.test> NOTIFY=NEVER\nDATA\nQUIT", true},
		{"nothing that is not offered is used; SMTPUTF8 is decided by the content", &fakeHost{}, plain,
			"EHLO out.here.test\nMAIL FROM:<joe@here.test>\nRCPT TO:<a@away.test>\nDATA\nQUIT", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := one(c.host)
				src := &source{legs: []*transport.Leg{c.leg}}
				if err := carrier(t, w, nil).Carry(context.Background(), c.leg.Dest, src); err != nil {
					t.Fatal(err)
				}
				w.wg.Wait()
				if got := c.host.commands(); got != c.want {
					t.Fatalf("said\n%s\nwant\n%s", got, c.want)
				}
				if r := src.results[c.leg][0]; r.Outcome != transport.Relayed || r.DSN != c.dsn || r.By != "mx.away.test" {
					t.Fatalf("%+v", r)
				}
			})
		})
	}
}

// Gmail permanently rejects mail from an IPv6 address without a reverse name.
func TestHostsThatWouldRejectOurAddressAreSkipped(t *testing.T) {
	w := &world{mx: map[string][]*net.MX{"d": {{Host: "a.", Pref: 10}, {Host: "b.", Pref: 20}}},
		addrs: map[string][]string{"a": {"2001:db8::1"}, "b": {"2001:db8::2", "192.0.2.2"}}}
	for _, c := range []struct {
		name string
		most int // Config.MaxHosts
		want string
	}{
		{"the next exchanger has IPv4", 0, "b 192.0.2.2"},
		{"there is no other way", 1, "a 2001:db8::1"},
	} {
		t.Run(c.name, func(t *testing.T) {
			ca := carrier(t, w, func(cfg *Config, d *Deps) {
				cfg.MaxHosts = c.most
				d.Choose = func(_ context.Context, to []netip.Addr) []netip.Addr {
					if slices.ContainsFunc(to, netip.Addr.Is4) {
						return slices.DeleteFunc(slices.Clone(to), netip.Addr.Is6)
					}
					return to
				}
			})
			hs, err := ca.route(t.Context(), "d")
			if err != nil || len(hs) != 1 || hs[0].name+" "+hs[0].addr.String() != c.want {
				t.Errorf("mail goes to %v (%v), want %s", hs, err, c.want)
			}
		})
	}
}

func TestRoute(t *testing.T) {
	mx := func(s ...any) (out []*net.MX) {
		for i := 0; i < len(s); i += 2 {
			out = append(out, &net.MX{Host: s[i].(string), Pref: uint16(s[i+1].(int))})
		}
		return out
	}
	for _, c := range []struct {
		name  string
		w     *world
		dom   string
		want  string // names in order, or a prefix of the error
		perms int
	}{
		{name: "by preference", w: &world{mx: map[string][]*net.MX{"d": mx("c.", 30, "a.", 10, "b.", 20)},
			addrs: map[string][]string{"a": {"192.0.2.1", "2001:db8::1"}, "b": {"192.0.2.2"}, "c": {"192.0.2.3"}}}, dom: "d",
			want: "a 192.0.2.1,a 2001:db8::1,b 192.0.2.2,c 192.0.2.3"},
		{name: "implicit MX", w: &world{addrs: map[string][]string{"d": {"192.0.2.1"}}}, dom: "D", want: "d 192.0.2.1"},
		{name: "no such domain", w: &world{}, dom: "d", want: "550 5.1.2"},
		{name: "null MX", w: &world{mx: map[string][]*net.MX{"d": mx(".", 0)}}, dom: "d", want: "556 5.1.10"},
		{name: "null MX among others is not one",
			w: &world{mx: map[string][]*net.MX{"d": mx(".", 0, "a.", 10)}, addrs: map[string][]string{"a": {"192.0.2.1"}}}, dom: "d",
			want: "a 192.0.2.1"},
		{name: "exchangers without address", w: &world{mx: map[string][]*net.MX{"d": mx("a.", 0)}}, dom: "d", want: "451 4.4.4"},
		{name: "DNS fails", w: &world{mxErr: map[string]error{"d": errors.New("servfail")}}, dom: "d", want: "451 4.4.3"},
		{name: "DNS of an exchanger hangs", w: &world{mx: map[string][]*net.MX{"d": mx("a.", 0)}, addrs: map[string][]string{"a": {"hang"}}},
			dom: "d", want: "451 4.4.3"},
		{name: "we are second, so equal and lower preferences are dropped",
			w: &world{mx: map[string][]*net.MX{"d": mx("b.", 20, "Us.Here.", 20, "a.", 10, "c.", 30)},
				addrs: map[string][]string{"a": {"192.0.2.1"}, "b": {"192.0.2.2"}, "c": {"192.0.2.3"}}}, dom: "d", want: "a 192.0.2.1"},
		{name: "we are the best", w: &world{mx: map[string][]*net.MX{"d": mx("us.here.", 5, "a.", 10)}}, dom: "d", want: "554 5.4.6"},
		{name: "our address under another name", w: &world{addrs: map[string][]string{"d": {"192.0.2.99"}}}, dom: "d", want: "554 5.4.6"},
		{name: "literal", w: &world{}, dom: "[192.0.2.7]", want: " 192.0.2.7"},
		{name: "IPv6 literal", w: &world{}, dom: "[IPv6:2001:db8::7]", want: " 2001:db8::7"},
		{name: "unspecified literal", w: &world{}, dom: "[0.0.0.0]", want: "550 5.1.2"},
		{name: "a multicast address", w: &world{addrs: map[string][]string{"d": {"224.0.0.1"}}}, dom: "d", want: "550 5.1.2"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ca := carrier(t, c.w, func(_ *Config, d *Deps) {
					d.OwnName = func(h string) bool { return h == "us.here" }
					d.OwnAddr = func(a netip.Addr) bool { return a.String() == "192.0.2.99" }
				})
				hs, err := ca.route(context.Background(), c.dom)
				var got []string
				for _, h := range hs {
					got = append(got, h.name+" "+h.addr.String())
				}
				s := strings.Join(got, ",")
				if err != nil {
					s = err.Error()
				}
				if err == nil && s != c.want || err != nil && !strings.HasPrefix(s, c.want) {
					t.Fatalf("got %s, want %s", s, c.want)
				}
			})
		})
	}
	t.Run("random among equals", func(t *testing.T) {
		w := &world{mx: map[string][]*net.MX{"d": mx("a.", 10, "b.", 10)}, addrs: map[string][]string{"a": {"192.0.2.1"}, "b": {"192.0.2.2"}}}
		first := map[string]int{}
		for range 100 {
			hs, err := carrier(t, w, nil).route(context.Background(), "d")
			if err != nil {
				t.Fatal(err)
			}
			first[hs[0].name]++
		}
		if first["a"] < 20 || first["b"] < 20 {
			t.Fatal(first)
		}
	})
}

// A host that does not accept the connection is skipped.
func TestNextHost(t *testing.T) {
	for name, bad := range map[string]*fakeHost{
		"unreachable":     {unreachable: true},
		"greeting 4xx":    {answers: ans("", "421 4.7.0 busy")},
		"greeting 5xx":    {answers: ans("", "554 5.7.1 no")},
		"EHLO 4xx":        {answers: ans("EHLO", "421 no")},
		"no SMTP":         {answers: ans("", "HTTP/1.1 400 Bad Request")},
		"closes":          {answers: ans("", "close")},
		"injected answer": {ehlo: []string{"STARTTLS"}, answers: ans("STARTTLS", "220 go\n250 evil")},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				good := &fakeHost{}
				w := &world{
					mx:    map[string][]*net.MX{"away.test": {{Host: "one.", Pref: 1}, {Host: "two.", Pref: 2}}},
					addrs: map[string][]string{"one": {"192.0.2.1"}, "two": {"192.0.2.2"}},
					hosts: map[string]*fakeHost{"192.0.2.1:25": bad, "192.0.2.2:25": good},
				}
				got, err := carry(t, w, nil, leg(text, "a@away.test"))
				if err != nil || !strings.HasPrefix(got, "relayed") || len(good.taken()) != 1 {
					t.Fatal(got, err)
				}
			})
		})
	}
}

func TestReachedReportsConnectivity(t *testing.T) {
	fails := func(e net.DNSError) *world {
		return &world{mxErr: map[string]error{"away.test": &e}}
	}
	smarthost := &Smarthost{Host: "smart.test"}
	for _, tc := range []struct {
		name, want string
		w          *world
		smarthost  *Smarthost
	}{
		{"a host takes the message", "reached", one(&fakeHost{}), nil},
		{"a host refuses the connection with a reply", "reached", one(&fakeHost{answers: ans("", "421 4.3.2 too busy")}), nil},
		{"no host answers", "not reached", one(nil), nil},
		{"the domain does not exist", "", &world{}, nil},
		{"the domain's DNS servers are broken", "not reached", fails(net.DNSError{Err: "server misbehaving", IsTemporary: true}), nil},
		{"no DNS server is responding in time", "no DNS", fails(net.DNSError{Err: "i/o timeout", IsTimeout: true}), nil},
		{"the DNS server is down", "no DNS", fails(net.DNSError{Err: "read udp 127.0.0.1:1->127.0.0.1:53: read: connection refused"}), nil},
		{"the smarthost's name does not exist", "not reached", &world{}, smarthost},
	} {
		t.Run(tc.name, func(t *testing.T) {
			got := ""
			said, _ := carry(t, tc.w, func(c *Config, d *Deps) {
				c.Smarthost = tc.smarthost
				d.Reached = func(domain string, err error) {
					switch {
					case domain != "away.test":
						t.Errorf("domain %q", domain)
					case err == nil:
						got = "reached"
					case errors.Is(err, ErrNoDNS):
						got = "no DNS"
					default:
						got = "not reached"
					}
				}
			}, leg(text, "bob@away.test"))
			if got != tc.want {
				t.Errorf("told %q, want %q", got, tc.want)
			}
			// No host has replied, so there is no reply code.
			if tc.want == "" && said != "failed 0 5.1.2 The domain away.test does not exist or does not accept mail\n" {
				t.Error(said)
			}
		})
	}
}

func TestTLS(t *testing.T) {
	requireTLS := leg(text, "a@away.test")
	requireTLS.Envelope.RequireTLS = true
	tls := []string{"STARTTLS", "REQUIRETLS"}
	for _, c := range []struct {
		name   string
		host   *fakeHost
		leg    *transport.Leg
		mxName string
		want   string
		conns  int
	}{
		{name: "used when offered", host: &fakeHost{ehlo: tls}, want: "relayed", conns: 1},
		{name: "opportunistic TLS accepts a certificate for another name", host: &fakeHost{ehlo: tls}, mxName: "other.test",
			want: "relayed", conns: 1},
		{name: "a failed handshake is repeated in the clear", host: &fakeHost{ehlo: tls, badTLS: true}, want: "relayed", conns: 2},
		{name: "a refusal goes on in the clear", host: &fakeHost{ehlo: tls, answers: ans("STARTTLS", "454 no")}, want: "relayed", conns: 1},
		{name: "injected answers are no reason to go on in the clear", host: &fakeHost{ehlo: tls, answers: ans("STARTTLS", "220 go\n250 evil")},
			want: "451 4.7.0", conns: 1},
		{name: "required and good", host: &fakeHost{ehlo: tls}, leg: requireTLS, want: "relayed", conns: 1},
		{name: "required and not offered", host: &fakeHost{}, leg: requireTLS, want: "451 4.7.10", conns: 1},
		{name: "required and broken", host: &fakeHost{ehlo: tls, badTLS: true}, leg: requireTLS, want: "451 4.7.5", conns: 1},
		{name: "required and another name", host: &fakeHost{ehlo: tls}, leg: requireTLS, mxName: "other.test", want: "451 4.7.5", conns: 1},
		{name: "required, but REQUIRETLS is not offered", host: &fakeHost{ehlo: tls[:1]}, leg: requireTLS, want: "failed 550 5.7.30", conns: 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := one(c.host)
				if c.mxName != "" {
					w.mx["away.test"][0].Host = c.mxName
					w.addrs[c.mxName] = []string{"192.0.2.1"}
				}
				l := c.leg
				if l == nil {
					l = leg(text, "a@away.test")
				}
				got, err := carry(t, w, nil, l)
				if err != nil {
					got = err.Error()
				}
				if !strings.HasPrefix(got, c.want) || c.host.conns != c.conns {
					t.Fatalf("got %q over %d connections, want %q over %d", got, c.host.conns, c.want, c.conns)
				}
			})
		})
	}
}

func TestSmarthost(t *testing.T) {
	smart := func(cfg *Config, _ *Deps) {
		cfg.Smarthost = &Smarthost{Host: "mx.away.test", User: "joe", Password: "secret"}
	}
	for _, c := range []struct {
		name string
		host *fakeHost
		want string
	}{
		{"PLAIN", &fakeHost{ehlo: []string{"STARTTLS", "AUTH LOGIN PLAIN"}}, "relayed"},
		{"LOGIN", &fakeHost{ehlo: []string{"STARTTLS", "AUTH LOGIN"}, answers: ans("AUTH LOGIN", "334 VXNlcm5hbWU6", "am9l", "334 UGFzc3dvcmQ6",
			"c2VjcmV0", "235 ok")}, "relayed"},
		{"never without TLS", &fakeHost{ehlo: []string{"AUTH PLAIN"}}, "451 4.7.10"},
		{"rejected credentials never bounce", &fakeHost{ehlo: []string{"STARTTLS", "AUTH PLAIN"}, answers: ans("AUTH", "535 5.7.8 wrong")},
			"451 4.7.8"},
		{"no mechanism", &fakeHost{ehlo: []string{"STARTTLS", "AUTH GSSAPI"}}, "451 4.7.0"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := one(nil)
				w.hosts = map[string]*fakeHost{"192.0.2.1:587": c.host}
				w.mx = nil
				got, err := carry(t, w, smart, leg(text, "a@anywhere.test"))
				if err != nil {
					got = err.Error()
				}
				if !strings.HasPrefix(got, c.want) {
					t.Fatal(got)
				}
				if c.name == "never without TLS" && strings.Contains(c.host.commands(), "AUTH") {
					t.Fatal("password in the clear")
				}
			})
		})
	}
}

func TestManyLegs(t *testing.T) {
	t.Run("one after the other over few connections", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h := &fakeHost{ehlo: all}
			w := one(h)
			var legs []*transport.Leg
			for i := range 20 {
				legs = append(legs, leg(text, fmt.Sprintf("u%d@away.test", i)))
			}
			got, err := carry(t, w, nil, legs...)
			if err != nil || strings.Count(got, "relayed") != 20 || h.conns > 3 || len(h.taken()) != 20 {
				t.Fatal(err, got, h.conns)
			}
		})
	})
	t.Run("a host that allows one connection gets all legs on it", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h := &fakeHost{ehlo: all, limitConns: 1}
			w := one(h)
			var legs []*transport.Leg
			for i := range 9 {
				legs = append(legs, leg(text, fmt.Sprintf("u%d@away.test", i)))
			}
			got, err := carry(t, w, nil, legs...)
			n := strings.Count(got, "relayed")
			if n+strings.Count(got, "pending") != 9 || n != len(h.taken()) || n < 9 && err == nil || n == 0 {
				t.Fatal(err, got, h.conns)
			}
		})
	})
	t.Run("a reused connection that broke is replaced", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h := &fakeHost{answers: ans("MAIL{2}", "close")}
			got, err := carry(t, one(h), func(c *Config, _ *Deps) { c.MaxConns = 1 }, leg(text, "a@away.test"), leg(text, "b@away.test"))
			if err != nil || strings.Count(got, "relayed") != 2 || h.conns != 2 {
				t.Fatal(got, err, h.conns)
			}
		})
	})
	t.Run("recipients over the host's limit use further transactions", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h := &fakeHost{ehlo: all, answers: ans("RCPT{3}", "452 4.5.3 too many", "RCPT{4}", "452 4.5.3 too many")}
			got, err := carry(t, one(h), nil, leg(text, "a@away.test", "b@away.test", "c@away.test", "d@away.test"))
			if err != nil || strings.Count(got, "relayed") != 4 || len(h.taken()) != 2 || h.conns != 1 {
				t.Fatal(got, err, h.commands())
			}
		})
	})
	t.Run("500 recipients are pipelined in groups", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h := &fakeHost{ehlo: all}
			l := leg(text)
			for i := range 500 {
				l.Rcpts = append(l.Rcpts, transport.Recipient{Address: fmt.Sprintf("u%d@away.test", i)})
			}
			got, err := carry(t, one(h), nil, l)
			if err != nil || strings.Count(got, "relayed") != 500 || len(h.taken()) != 1 {
				t.Fatal(err)
			}
		})
	})
	t.Run("an idle connection is closed", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h := &fakeHost{}
			w := one(h)
			ctx, cancel := context.WithCancel(context.Background())
			src := &source{legs: []*transport.Leg{leg(text, "a@away.test")}, wait: true}
			done := make(chan error)
			c := carrier(t, w, nil)
			go func() {
				done <- c.Carry(ctx, transport.Destination{Scope: transport.ScopeOutside, Domain: "away.test"}, src)
			}()
			time.Sleep(9 * time.Second)
			if w.openNow() != 1 {
				t.Error("closed too early")
			}
			time.Sleep(2 * time.Second)
			if w.openNow() != 0 || !strings.HasSuffix(h.commands(), "QUIT") {
				t.Error("still open", h.commands())
			}
			cancel()
			if err := <-done; err != context.Canceled {
				t.Error(err)
			}
			w.wg.Wait()
		})
	})
}

func TestNothingIsSentWhileResultsCannotBeRecorded(t *testing.T) {
	for _, conns := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			h := &fakeHost{ehlo: all}
			w := one(h)
			var asked atomic.Int32
			var legs []*transport.Leg
			for i := range 12 {
				legs = append(legs, leg(text, fmt.Sprintf("u%d@away.test", i)))
			}
			got, err := carry(t, w, func(c *Config, d *Deps) {
				c.MaxConns = conns
				d.Ready = func() error { // the disk is full from the sixth message on
					if asked.Add(1) > 5 {
						return transport.ErrNoSpace
					}
					return nil
				}
			}, legs...)
			if err != transport.ErrNoSpace || strings.Count(got, "relayed") != 5 || strings.Count(got, "pending") != 7 || len(h.taken()) != 5 ||
				w.openNow() != 0 {
				t.Fatal(err, got, len(h.taken()), w.openNow())
			}
		})
	}
	synctest.Test(t, func(t *testing.T) { // full from the start: no connection is opened
		h := &fakeHost{ehlo: all}
		got, err := carry(t, one(h), func(_ *Config, d *Deps) { d.Ready = func() error { return transport.ErrNoSpace } },
			leg(text, "a@away.test"))
		if err != transport.ErrNoSpace || h.conns != 0 || !strings.HasPrefix(got, "pending") {
			t.Fatal(err, got, h.conns)
		}
	})
}

// Ending ctx leaves legs pending, except one whose message may have arrived. Its reply is awaited briefly.
func TestStopping(t *testing.T) {
	for _, c := range []struct {
		name, cmd string
		want      string
		after     time.Duration
	}{
		{"in MAIL", "MAIL", "pending\n", time.Minute},
		{"in DATA", "DATA", "pending\n", time.Minute},
		{"after the dot", ".", "deferred 0 4.4.2 No response after the message was sent; it may have been delivered\n",
			time.Minute + 9*time.Second},
		{"in the greeting", "", "pending\n", time.Minute},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := &fakeHost{answers: ans(c.cmd, "hang")}
				w := one(h)
				l := leg(text, "a@away.test")
				src := &source{legs: []*transport.Leg{l}}
				ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
				defer cancel()
				start := time.Now()
				err := carrier(t, w, nil).Carry(ctx, l.Dest, src)
				w.wg.Wait()
				got := "pending\n"
				if r := src.results[l]; r != nil {
					got = fmt.Sprintf("%s %d %s %s\n", r[0].Outcome, r[0].Code, r[0].Enhanced, r[0].Text)
				}
				if got != c.want || time.Since(start) != c.after || got == "pending\n" && !errors.Is(err, context.DeadlineExceeded) {
					t.Fatalf("%s %v after %v", got, err, time.Since(start))
				}
			})
		})
	}
}

// The message is sent dot-stuffed and otherwise unchanged. Hosts that treat a bare LF or CR as a line ending also see
// one message.
func TestWire(t *testing.T) {
	for in, want := range map[string]string{
		"":                      ".\r\n",
		"a\r\n":                 "a\r\n.\r\n",
		"a":                     "a\r\n.\r\n",
		".\r\n":                 "..\r\n.\r\n",
		"..a\r\n.b\r\nc.\r\n":   "...a\r\n..b\r\nc.\r\n.\r\n",
		"a\r\n.\r\nMAIL\r\n":    "a\r\n..\r\nMAIL\r\n.\r\n",
		"a\r\n.":                "a\r\n..\r\n.\r\n",
		"h: v\r\n\r\n\x00.\r\n": "h: v\r\n\r\n\x00.\r\n.\r\n",
	} {
		var out strings.Builder
		if err := writeText(func(b []byte) error { out.Write(b); return nil }, nil, memBody(in), func() {}); err != nil || out.String() != want {
			t.Errorf("%q leaves as %q, want %q", in, out.String(), want)
		}
		if _, err := scan(memBody(in)); err != nil {
			t.Errorf("%q: %v", in, err)
		}
	}
	ends := []string{"\r\n", "\n", "\r", "\r\r\n", "\n\r", "\r\n\r", "\n\n"}
	for _, a := range ends {
		for _, b := range ends {
			body := "x: y\r\n\r\nfirst" + a + "." + b + "MAIL FROM:<evil@b.test>\r\n"
			_, err := scan(memBody(body))
			if bare := strings.ContainsAny(strings.ReplaceAll(body, "\r\n", ""), "\r\n"); bare != (err != nil) {
				t.Errorf("%q: %v", body, err)
			}
		}
	}
	// Across the buffers of scan and writeText.
	for _, pad := range []int{32<<10 - 3, 32<<10 - 2, 32<<10 - 1, 64<<10 - 2, 64<<10 - 1} {
		body := strings.Repeat("x", pad) + "\r\n.\r\n.y\r\n"
		var out strings.Builder
		if err := writeText(func(b []byte) error { out.Write(b); return nil }, nil, memBody(body), func() {}); err != nil ||
			out.String() != strings.Repeat("x", pad)+"\r\n..\r\n..y\r\n.\r\n" {
			t.Errorf("pad %d", pad)
		}
		if _, err := scan(memBody(body)); err != nil {
			t.Errorf("pad %d: %v", pad, err)
		}
		if _, err := scan(memBody(strings.Repeat("x", pad) + "\r\r\n")); err == nil {
			t.Errorf("pad %d: bare CR unseen", pad)
		}
	}
}

// FuzzReply checks that no input makes the reader panic or exceed its limits.
func FuzzReply(f *testing.F) {
	f.Add([]byte("250 ok\r\n"))
	f.Add([]byte("250-a\r\n250 2.1.0 b\r\n"))
	f.Add([]byte("550 5.1.1 \xff\xfe\r\n"))
	f.Add([]byte("99999\n\n"))
	f.Fuzz(func(t *testing.T, in []byte) {
		rd := reader{conn: stringConn{strings.NewReader(string(in))}}
		for {
			rp, err := rd.read()
			if err != nil {
				return
			}
			enhanced, words := rp.text()
			if len(rp.lines) > maxReplyLines || len(words) > maxReplyText || strings.ContainsAny(words, "\r\n\x1b\x00") || len(enhanced) > 9 {
				t.Fatalf("%q %q", enhanced, words)
			}
		}
	})
}

type stringConn struct{ *strings.Reader }

func (stringConn) Write(p []byte) (int, error)        { return len(p), nil }
func (stringConn) Close() error                       { return nil }
func (stringConn) LocalAddr() net.Addr                { return nil }
func (stringConn) RemoteAddr() net.Addr               { return nil }
func (stringConn) SetDeadline(t time.Time) error      { return nil }
func (stringConn) SetReadDeadline(t time.Time) error  { return nil }
func (stringConn) SetWriteDeadline(t time.Time) error { return nil }

// The signature covers the form that is sent.
func TestMessageIsConvertedForHost(t *testing.T) {
	const head = "MIME-Version: 1.0\r\nContent-Type: text/plain; charset=utf-8\r\n"
	eight, long := head+"\r\nkůň\r\n", head+"\r\n"+strings.Repeat("a", 998)+"b\r\n"
	const quoted = head + "Content-Transfer-Encoding: quoted-printable\r\n\r\n"
	broken := strings.Repeat(strings.Repeat("a", 75)+"=\r\n", 13) + strings.Repeat("a", 23) + "b\r\n"
	for _, c := range []struct {
		name   string
		text   string
		origin transport.Origin
		ehlo   []string
		want   string
	}{
		{"8-bit text", eight, transport.OriginSubmission, all, eight},
		{"8-bit text for an old host", eight, transport.OriginSubmission, nil, quoted + "k=C5=AF=C5=88\r\n"},
		{"8-bit text from outside for an old host", eight, transport.OriginOutside, nil, quoted + "k=C5=AF=C5=88\r\n"},
		{"a long line", long, transport.OriginSubmission, all, quoted + broken},
		{"a long line from outside", long, transport.OriginOutside, all, long},
		{"the longest line", strings.Replace(long, "b", "", 1), transport.OriginSubmission, nil, strings.Replace(long, "b", "", 1)},
	} {
		h, l := &fakeHost{ehlo: c.ehlo}, leg(c.text, "a@away.test")
		l.Envelope.Origin = c.origin
		var signed string
		got, err := carry(t, one(h), func(_ *Config, d *Deps) {
			d.Sign = func(_ context.Context, _ *transport.Envelope, body transport.Body) (Signature, error) {
				r, err := body.Open()
				if err != nil {
					return nil, err
				}
				defer r.Close()
				b, err := io.ReadAll(r)
				signed = string(b)
				return func([]byte) ([]byte, error) { return []byte("X-Sig: 1\r\n"), nil }, err
			}
		}, l)
		if err != nil || !strings.HasPrefix(got, "relayed") || signed != c.want || h.taken()[0] != "X-Sig: 1\r\n"+c.want+".\r\n" {
			t.Errorf("%s: %v %s\nsigned %q\nsent %q", c.name, err, got, signed, h.taken())
		}
	}
}
