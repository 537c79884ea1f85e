package ui

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/simtest/bufpipe"
)

// street is a door that clients of any address come to.
type street struct {
	t *testing.T
	l *bufpipe.Listener
}

func (s street) dial(from string) net.Conn {
	c, err := s.l.Dial(net.TCPAddrFromAddrPort(netip.MustParseAddrPort(from)))
	if err != nil {
		s.t.Fatal(err)
	}
	return c
}

func serveDoor(t *testing.T) (street, *Server) {
	s, _ := newServer(t)
	l := bufpipe.Listen(&net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 443})
	srv := &http.Server{Handler: s.PublicHandler(), ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute,
		ConnContext: s.ConnContext, ConnState: s.ConnState}
	done := make(chan struct{})
	go func() { srv.Serve(s.LimitListener(l)); close(done) }()
	t.Cleanup(func() { srv.Close(); <-done })
	return street{t, l}, s
}

// closedAfter reads until the end and says how long that took.
func closedAfter(c net.Conn) (answer string, took time.Duration) {
	began := time.Now()
	b, _ := io.ReadAll(c)
	return string(b), time.Since(began)
}

const slowForm = "POST /login HTTP/1.1\r\nHost: x\r\nContent-Type: application/x-www-form-urlencoded\r\nContent-Length: 100\r\n\r\nna"

func TestStrangersHoldFiftyConnectionsAnAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, s := serveDoor(t)
		var held []net.Conn
		for i := range strangersPerAddr {
			held = append(held, l.dial(fmt.Sprintf("10.0.0.7:%d", i+1)))
			time.Sleep(time.Millisecond)
		}
		synctest.Wait()
		held = append(held, l.dial("10.0.0.7:99"))
		if _, took := closedAfter(held[0]); took != 0 {
			t.Errorf("the first, which has said nothing, was closed %v after one too many came", took)
		}
		held = held[1:]
		for _, c := range held {
			io.WriteString(c, slowForm)
		}
		synctest.Wait()
		if _, took := closedAfter(l.dial("10.0.0.7:100")); took != 0 {
			t.Errorf("all others are busy, and one more was closed after %v", took)
		}
		for _, other := range []string{"10.0.0.8:1", "127.0.0.1:1", "127.0.0.1:2"} {
			c := l.dial(other)
			io.WriteString(c, "GET /livez HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
			if got, _ := closedAfter(c); !strings.Contains(got, "200 OK") {
				t.Errorf("%s got %q", other, got)
			}
		}
		// Whoever is logged in does not count.
		held[0].Close()
		synctest.Wait()
		cookie := login(t, s.PublicHandler())
		for i := range 3 {
			c := l.dial(fmt.Sprintf("10.0.0.7:%d", 101+i))
			held = append(held, c)
			fmt.Fprintf(c, "GET / HTTP/1.1\r\nHost: x\r\nCookie: %s=%s\r\n\r\n", cookieName, cookie)
			if resp, err := http.ReadResponse(bufio.NewReader(c), nil); err != nil || resp.StatusCode != 200 {
				t.Fatal(resp, err)
			}
		}
		for _, c := range held {
			c.Close()
		}
		synctest.Wait()
		s.door.mu.Lock()
		defer s.door.mu.Unlock()
		if len(s.door.inside) != 0 || len(s.door.strangers) != 0 {
			t.Errorf("%d connections, %d strangers are counted for ever", len(s.door.inside), len(s.door.strangers))
		}
	})
}

// A listed HTTP proxy has the address 0.0.0.0, and carries the requests of many clients.
func TestProxyIsExemptFromTheLimitPerAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := serveDoor(t)
		first := l.dial("0.0.0.0:1")
		for i := range strangersPerAddr {
			time.Sleep(time.Millisecond)
			l.dial(fmt.Sprintf("0.0.0.0:%d", i+2))
		}
		synctest.Wait()
		io.WriteString(first, "GET /livez HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
		if got, _ := closedAfter(first); !strings.Contains(got, "200 OK") {
			t.Errorf("got %q", got)
		}
	})
}

// A company that thousands of connections come to, from hundreds of addresses, which send
// nothing, or a byte now and then: who wants a page gets it at once.
func TestSilentConnectionsKeepNobodyOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, s := serveDoor(t)
		cookie := login(t, s.PublicHandler())
		ask := func(c net.Conn) error {
			fmt.Fprintf(c, "GET / HTTP/1.1\r\nHost: x\r\nCookie: %s=%s\r\n\r\n", cookieName, cookie)
			resp, err := http.ReadResponse(bufio.NewReader(c), nil)
			if err == nil {
				_, err = io.Copy(io.Discard, resp.Body)
			}
			return err
		}
		regular := l.dial("10.1.0.1:1")
		if err := ask(regular); err != nil {
			t.Fatal(err)
		}
		for i := range maxConns + 500 {
			c := l.dial(fmt.Sprintf("10.0.%d.%d:1", i/250, i%125)) // two each
			if i%2 == 0 {
				io.WriteString(c, "GET /")
			}
			t.Cleanup(func() { c.Close() })
		}
		synctest.Wait()
		began := time.Now()
		for _, c := range []net.Conn{regular, l.dial("10.1.0.2:1"), l.dial("127.0.0.1:1")} {
			if err := ask(c); err != nil {
				t.Errorf("%v gets no page: %v", c.LocalAddr(), err)
			}
		}
		if took := time.Since(began); took != 0 {
			t.Errorf("three pages took %v", took)
		}
		s.door.mu.Lock()
		defer s.door.mu.Unlock()
		if n := len(s.door.inside); n > maxConns {
			t.Errorf("%d connections are open", n)
		}
	})
}

func TestNobodyTakesForeverToSayWhatHeWants(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := serveDoor(t)
		for _, c := range []struct {
			name, say string
			within    time.Duration
		}{
			{"nothing", "", 10 * time.Second},
			{"half a request line", "GET /", 10 * time.Second},
			{"a form that does not come", slowForm, bodyTimeout},
			{"a body where none is wanted", "GET /login HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\nna", bodyTimeout},
			{"a chunk that does not come", "POST /login HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\nFF\r\n", bodyTimeout},
		} {
			conn := l.dial("127.0.0.1:1")
			io.WriteString(conn, c.say)
			if _, took := closedAfter(conn); took > c.within+time.Second {
				t.Errorf("%s: closed after %v", c.name, took)
			}
		}
	})
}
