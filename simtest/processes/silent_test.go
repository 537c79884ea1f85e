package processes

import (
	"net"
	"strconv"
	"testing"
	"time"
)

// Idle connections must not keep users from pages, calendars, mailboxes or sending mail.
func TestIntegrationThousandsOfIdleConnectionsBlockNobody(t *testing.T) {
	t.Parallel()
	m := Up(t, "hq")
	n, eva := m.Node("hq"), m.User("hq", 0)
	l := NewLedger()
	people := func(when string) {
		t.Helper()
		began := time.Now()
		if code, text := m.dav(eva, "hq", "PROPFIND", "calendar/", ""); code != 207 {
			t.Errorf("%s: the calendar: %d %s", when, code, text)
		}
		if _, err := m.Inbox(eva); err != nil {
			t.Errorf("%s: the mailbox: %v", when, err)
		}
		s, err := m.Submit(eva, "hq")
		if err != nil {
			t.Fatalf("%s: sending: %v", when, err)
		}
		defer s.Close()
		if err := l.Send(s, eva.Address); err != nil {
			t.Errorf("%s: sending: %v", when, err)
		}
		t.Logf("%s a calendar, a mailbox and a sent message took %v", when, time.Since(began).Round(time.Millisecond))
	}
	people("before")
	for _, x := range []struct{ port, many int }{ // the web server closes its idle connections first
		{n.Ports.IMAPS, 1000}, {n.Ports.Submissions, 1000}, {n.Ports.SMTP, 1000}, {n.Ports.HTTPS, 2500},
	} {
		for range x.many {
			c, err := net.DialTimeout("tcp", net.JoinHostPort(n.Address, strconv.Itoa(x.port)), 10*time.Second)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
		}
	}
	people("with 5500 silent connections")
	settle(t, m, l, 10*time.Second)
}
