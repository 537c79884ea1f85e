package proxies

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/config"
	"posthouse/simtest/bufpipe"
)

const (
	mailPort, webPort = ":25", ":443"

	v2       = "\r\n\r\n\x00\r\nQUIT\n"
	v2Source = "\x11\x00\x0c\xcb\x00\x71\x07\x0a\x09\x00\x02\x00\x07\x00\x19" // TCP from 203.0.113.7:7
)

func newResolver(listed ...string) *Resolver {
	return New(&config.Config{TrustedProxies: listed, Listen: config.Listen{HTTPS: webPort}}, slog.New(slog.DiscardHandler))
}

func warnings(r *Resolver) string {
	var all []string
	r.Conditions(time.Now(), func(c alerts.Condition) { all = append(all, c.Name+" "+c.Subject) })
	return strings.Join(all, ", ")
}

// listen returns a wrapped listener, and a function that connects to it from an address and sends text.
func listen(t *testing.T, r *Resolver, port string) (net.Listener, func(from, text string) *bufpipe.Conn) {
	inner := bufpipe.Listen(&net.TCPAddr{})
	l, err := r.Listen(func(context.Context, string, string) (net.Listener, error) { return inner, nil })(t.Context(), "tcp", port)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l, func(from, text string) *bufpipe.Conn {
		c, err := inner.Dial(net.TCPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr(from), 9)))
		if err != nil {
			t.Fatal(err)
		}
		io.WriteString(c, text)
		return c
	}
}

// receive returns the remote address and the bytes that a server gets for one connection, or "closed".
func receive(t *testing.T, r *Resolver, port, from, text string) string {
	l, dial := listen(t, r, port)
	defer time.AfterFunc(time.Minute, func() { l.Close() }).Stop()
	go func() { dial(from, text).CloseWrite() }()
	c, err := l.Accept()
	if err != nil {
		return "closed"
	}
	got, _ := io.ReadAll(c)
	return c.RemoteAddr().String() + " " + string(got)
}

func TestHeaders(t *testing.T) {
	const v1 = "PROXY TCP4 203.0.113.7 10.9.0.2 7 25\r\n"
	const missing = "proxy.header 10.9.0.2"
	for _, x := range []struct{ name, port, from, text, want, warning string }{
		{"version 1", mailPort, "10.9.0.2", v1 + "hi", "203.0.113.7:7 hi", ""},
		{"version 2", mailPort, "10.9.0.2", v2 + "\x21" + v2Source + "hi", "203.0.113.7:7 hi", ""},
		{"IPv6", webPort, "::ffff:10.9.0.2", "PROXY TCP6 2001:db8::7 fd00::1 7 25\r\n", "[2001:db8::7]:7 ", ""},
		{"the client's own header", mailPort, "10.9.0.2", v1 + "PROXY UNKNOWN\r\n", "203.0.113.7:7 PROXY UNKNOWN\r\n", ""},
		{"health check", webPort, "10.9.0.2", v2 + "\x20" + v2Source + "hi", "0.0.0.0:0 hi", ""},
		{"unknown client", mailPort, "10.9.0.2", "PROXY UNKNOWN\r\n", "0.0.0.0:0 ", ""},
		{"the proxy's loopback", mailPort, "10.9.0.2", "PROXY TCP4 127.0.0.1 127.0.0.1 7 25\r\n", "0.0.0.0:0 ", ""},
		{"another proxy", webPort, "10.9.0.2", "PROXY TCP4 10.9.0.3 10.9.0.2 7 25\r\n", "0.0.0.0:7 ", ""},
		{"HTTP proxy", webPort, "10.9.0.2", "PROPFIND /", "0.0.0.0:9 PROPFIND /", ""},
		{"port probe", mailPort, "10.9.0.2", "", "closed", ""},
		{"no header", mailPort, "10.9.0.2", "EHLO x\r\n", "closed", missing},
		{"malformed", webPort, "10.9.0.2", "PROXY TCP4 nonsense\r\n", "closed", missing},
		{"oversized", mailPort, "10.9.0.2", v2 + "\x21\x11\xff\xff" + strings.Repeat("x", 5000), "closed", missing},
		{"unlisted, private", mailPort, "10.9.0.50", v1, "10.9.0.50:9 " + v1, "proxy.unlisted 10.9.0.50"},
		{"unlisted, public", mailPort, "198.51.100.1", v1, "198.51.100.1:9 " + v1, ""},
		{"direct", mailPort, "10.9.0.50", "EHLO x\r\n", "10.9.0.50:9 EHLO x\r\n", ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newResolver("10.9.0.2/31")
			if got := receive(t, r, x.port, x.from, x.text); got != x.want || warnings(r) != x.warning {
				t.Errorf("%s: got %q and the warning %q, want %q and %q", x.name, got, warnings(r), x.want, x.warning)
			}
		})
	}
}

func TestSilentProxyDelaysNoOtherConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, began := newResolver("10.9.0.2"), time.Now()
		l, dial := listen(t, r, mailPort)
		expectClosed := func(c net.Conn, after time.Duration) {
			t.Helper()
			if _, err := c.Read(make([]byte, 1)); err == nil || time.Since(began) != after {
				t.Errorf("%v after %v, want the end after %v", err, time.Since(began), after)
			}
		}
		silent := dial("10.9.0.2", "")
		dial("10.9.0.2", "PROXY TCP4 203.0.113.7 10.9.0.2 7 25\r\n")
		proxied, err := l.Accept()
		if err != nil || time.Since(began) != 0 {
			t.Fatalf("%v after %v", err, time.Since(began))
		}
		for range maxPending - 1 {
			synctest.Wait()
			dial("10.9.0.2", "")
		}
		expectClosed(dial("10.9.0.2", ""), 0)
		dial("198.51.100.1", "")
		if _, err := l.Accept(); err != nil {
			t.Fatal(err)
		}
		expectClosed(silent, headerTimeout)
		if synctest.Wait(); warnings(r) != "proxy.header 10.9.0.2" {
			t.Errorf("warnings: %q", warnings(r))
		}
		if _, err := io.WriteString(proxied, "220"); err != nil {
			t.Errorf("an accepted connection ended with the header's timeout: %v", err)
		}

		silent = dial("10.9.0.2", "")
		synctest.Wait()
		l.Close()
		expectClosed(silent, headerTimeout)
		if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("Accept after Close: %v", err)
		}
	})
}

func TestWarningsAreBoundedAndExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		r := New(&config.Config{}, slog.New(slog.NewTextHandler(&log, nil)))
		receive(t, r, mailPort, "10.0.0.0", v2)
		for i := range 200 {
			clientOf(r, fmt.Sprintf("10.0.0.%d:9", 1+i%100), "203.0.113.7")
		}
		if got := warnings(r); !strings.HasPrefix(got, "proxy.unlisted 10.0.0.0,") || strings.Count(got, "proxy") != maxWarnings ||
			strings.Count(log.String(), "\n") != maxWarnings {
			t.Errorf("%s\n%s", got, &log)
		}
		time.Sleep(warningLife / 2)
		clientOf(r, "10.0.0.1:9", "203.0.113.7")
		time.Sleep(warningLife / 2)
		if clientOf(r, "198.51.100.1:9", "10.0.0.1"); warnings(r) != "proxy.unlisted 10.0.0.1" {
			t.Errorf("after an hour: %s", warnings(r))
		}
	})
}

func clientOf(r *Resolver, remote string, forwarded ...string) (client string) {
	req := &http.Request{RemoteAddr: remote, Header: http.Header{forwardedFor: forwarded}}
	r.Handler(http.HandlerFunc(func(_ http.ResponseWriter, req *http.Request) { client = req.RemoteAddr })).
		ServeHTTP(httptest.NewRecorder(), req)
	return client
}

func TestForwardedFor(t *testing.T) {
	const proxy = "0.0.0.0:9"
	for _, x := range []struct{ remote, lines, want string }{
		{proxy, "203.0.113.7", "203.0.113.7:9"},
		{proxy, "10.0.0.1, 203.0.113.7", "203.0.113.7:9"},
		{proxy, "10.0.0.1\n203.0.113.7:5,10.9.0.2\n10.9.0.3", "203.0.113.7:9"},
		{proxy, "[2001:db8::7]:5", "[2001:db8::7]:9"},
		{proxy, "10.0.0.1, ::ffff:10.9.0.2", "10.0.0.1:9"},
		{proxy, "10.9.0.2", proxy},
		{proxy, "10.0.0.1, 127.0.0.1", proxy},
		{proxy, "10.0.0.1, unknown", proxy},
		{proxy, "10.0.0.1,", proxy},
		{proxy, "10.0.0.1" + strings.Repeat(",10.9.0.2", maxHops), proxy},
		{"0.0.0.0:0", "10.0.0.1", "0.0.0.0:0"},
		{"203.0.113.7:9", "10.0.0.1", "203.0.113.7:9"},
		{"10.9.0.50:9", "203.0.113.7", "10.9.0.50:9"},
	} {
		if got := clientOf(newResolver("10.9.0.2/31"), x.remote, strings.Split(x.lines, "\n")...); got != x.want {
			t.Errorf("%q from %s: %s, want %s", x.lines, x.remote, got, x.want)
		}
	}
}

func checkNotProxy(t *testing.T, r *Resolver, remote string) {
	if a := parseRemote(remote).Addr(); !a.IsValid() || a.IsLoopback() || r.isListed(a) {
		t.Errorf("the client is %s", remote)
	}
}

// Whatever a client puts into the field, the entry that the proxy appends decides.
func FuzzForwardedFor(f *testing.F) {
	f.Add("10.0.0.1, [::1%x]:5,,10.9.0.2")
	f.Fuzz(func(t *testing.T, claim string) {
		r := newResolver("10.9.0.2/31")
		if got := clientOf(r, "0.0.0.0:9", claim+", 203.0.113.7"); got != "203.0.113.7:9" {
			t.Errorf("the client is %s", got)
		}
		checkNotProxy(t, r, clientOf(r, "0.0.0.0:9", claim))
	})
}

func FuzzHeader(f *testing.F) {
	f.Add("PROXY TCP6 ::ffff:10.9.0.3 ::1 7 25\r\nhi")
	f.Add(v2 + "\x21" + v2Source + "hi")
	f.Fuzz(func(t *testing.T, text string) {
		synctest.Test(t, func(t *testing.T) {
			r := newResolver("10.9.0.2/31")
			if remote, rest, ok := strings.Cut(receive(t, r, webPort, "10.9.0.2", text[:min(len(text), 8<<10)]), " "); ok {
				if checkNotProxy(t, r, remote); !strings.Contains(text, rest) {
					t.Errorf("the server read %q", rest)
				}
			}
		})
	})
}
