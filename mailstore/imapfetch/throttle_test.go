package imapfetch_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/mailstore/imapfetch"
	"posthouse/simtest/testcert"
)

const oldHost = "old.company.test"

func petr() imapfetch.Source {
	return imapfetch.Source{URL: "imaps://" + oldHost, Login: "petr", Password: "x"}
}

// changingServer returns dependencies that reach server(n) on the nth connection, counted from 0.
func (o *office) changingServer(server func(n int) oldServer) imapfetch.Deps {
	cert, roots := testcert.For(oldHost)
	d := imapfetch.Deps{Roots: roots}
	o.into("", &d)
	n := -1
	d.Dial = func(context.Context, string, string) (net.Conn, error) {
		n++
		client, conn := net.Pipe()
		go server(n).serve(tls.Server(conn, cert))
		return client, nil
	}
	return d
}

// refusingBodies answers every request for a message's text with the response.
func refusingBodies(response string) oldServer {
	return oldServer{"UID FETCH 1:2 (UID BODY": response, "UID FETCH 1 (UID BODY": response, "UID FETCH 2 (UID BODY": response}
}

// viaRelay returns a source without a password that reaches src through the candidate's relay.
func viaRelay(candidate *imapfetch.Fetcher, src imapfetch.Source) imapfetch.Source {
	return imapfetch.Source{URL: src.URL, Login: src.Login, Connect: func(ctx context.Context) (net.Conn, error) {
		branch, stream := net.Pipe()
		go candidate.Relay(ctx, src, stream)
		return branch, nil
	}}
}

// directAndRelayed runs a test in virtual time, once with a direct connection and once through a relay.
func directAndRelayed(t *testing.T, name string,
	test func(t *testing.T, route func(*imapfetch.Fetcher, imapfetch.Source) imapfetch.Source)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			test(t, func(_ *imapfetch.Fetcher, src imapfetch.Source) imapfetch.Source { return src })
		})
	})
	t.Run(name+" through a relay", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { test(t, viaRelay) })
	})
}

func TestThrottlingIsWaitedOut(t *testing.T) {
	const exchange = "Request is throttled. Suggested Backoff Time: 299961 milliseconds"
	for _, c := range []struct {
		name           string
		throttled      oldServer
		lasts          time.Duration
		maxConnections int
	}{
		{"Exchange names a time", refusingBodies("T BAD " + exchange + "\r\n* BYE Connection closed. 14\r\n<END>"), 299 * time.Second, 2},
		{"Exchange after the first message", oldServer{"UID FETCH 1:2 (UID BODY": text(1) + "T NO " + exchange + "\r\n"}, time.Minute, 2},
		{"Exchange in a listing", oldServer{"UID FETCH 1:*": listing(1, "") + "T NO " + exchange + "\r\n"}, time.Minute, 2},
		{"Exchange at EXAMINE", oldServer{"EXAMINE": "T NO " + exchange + "\r\n"}, 8 * time.Minute, 3},
		{"Exchange at LIST", oldServer{"LIST": "T NO Server Unavailable. 15\r\n"}, time.Minute, 6},
		{"Exchange after the sign-in", oldServer{"CAPABILITY": "* CAPABILITY NAMESPACE\r\n",
			"NAMESPACE": "T BAD User is authenticated but not connected.\r\n"}, time.Minute, 6},
		{"Exchange in the middle", refusingBodies("T BAD User is authenticated but not connected.\r\n"), time.Hour, 13},
		{"Gmail's daily limit", refusingBodies("* BYE [OVERQUOTA] Account exceeded command or bandwidth limits.\r\n<END>"), 24 * time.Hour, 60},
		{"Gmail's refusal", refusingBodies("T NO Some messages could not be FETCHed (Failure) [THROTTLED]\r\n"), time.Minute, 6},
		{"Gmail's OK without messages", refusingBodies("T OK Success [THROTTLED]\r\n"), time.Minute, 6},
		{"Gmail at the sign-in", oldServer{"LOGIN": "T NO [ALERT] Too many simultaneous connections. (Failure)\r\n"}, time.Hour, 12},
		{"Dovecot at the sign-in", oldServer{"LOGIN": "T NO [UNAVAILABLE] Maximum number of connections from user+IP exceeded " +
			"(mail_max_userip_connections=10)\r\n"}, time.Hour, 12},
		{"a greeting", oldServer{"GREETING": "* BYE Too many connections\r\n"}, time.Minute, 6},
		{"a locked folder", oldServer{"EXAMINE": "T NO [INUSE] Timeout while waiting for lock\r\n"}, time.Minute, 6},
		{"a limit", refusingBodies("T NO [LIMIT] Slow down\r\n"), time.Minute, 6},
	} {
		directAndRelayed(t, c.name, func(t *testing.T, route func(*imapfetch.Fetcher, imapfetch.Source) imapfetch.Source) {
			here, start, connections := newOffice(t), time.Now(), 0
			f := imapfetch.New(here.changingServer(func(int) oldServer {
				if connections++; time.Since(start) < c.lasts {
					return ordinary.with(c.throttled)
				}
				return ordinary.with(oldServer{"UID FETCH 2:*": listing(2, "")})
			}))
			src := route(f, petr())
			var last imapfetch.Wait
			waits := 0
			src.Waiting = func(w imapfetch.Wait) {
				if w == (imapfetch.Wait{}) && !time.Now().Equal(last.Until) {
					t.Errorf("resumed at %v after %q", time.Now(), last)
				}
				if last = w; w != (imapfetch.Wait{}) && strings.Contains(w.String(), "because "+oldHost+" responded: ") {
					waits++
				}
			}
			var p imapfetch.Progress
			here.must(f.Mailbox(t.Context(), src, here.box, func(x imapfetch.Progress) { p = x }))
			if got := here.subjects(); len(got) != 2 || len(p.Left) > 0 {
				t.Errorf("imported %q, left out %q", got, p.Left)
			}
			if connections > c.maxConnections || waits != connections-1 || last != (imapfetch.Wait{}) {
				t.Errorf("%d connections, %d reported waits, and finally %q", connections, waits, last)
			}
		})
	}
}

func TestThrottlingThatNeverEndsIsAnError(t *testing.T) {
	for _, c := range []struct {
		name      string
		throttled oldServer
		within    time.Duration
		want      string
	}{
		{"a rate limit", refusingBodies("T NO [THROTTLED] Slow down\r\n"), 26 * time.Hour, "[THROTTLED] Slow down"},
		{"a missing permission", oldServer{"LOGIN": "T NO User is authenticated but not connected.\r\n"}, 10 * time.Minute, "has IMAP enabled"},
	} {
		directAndRelayed(t, c.name, func(t *testing.T, route func(*imapfetch.Fetcher, imapfetch.Source) imapfetch.Source) {
			here, start := newOffice(t), time.Now()
			f := imapfetch.New(here.changingServer(func(int) oldServer { return ordinary.with(c.throttled) }))
			err := f.Mailbox(t.Context(), route(f, petr()), here.box, func(imapfetch.Progress) {})
			if _, ok := errors.AsType[*imapfetch.ThrottledError](err); !ok || errors.Is(err, imapfetch.ErrLogin) ||
				!strings.Contains(err.Error(), c.want) {
				t.Error(err)
			}
			if time.Since(start) > c.within {
				t.Errorf("gave up after %v", time.Since(start))
			}
		})
	}
}

func TestOneUnavailableMessageDoesNotBlockTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, start := newOffice(t), time.Now()
		server := ordinary.with(refusingBodies("T NO [UNAVAILABLE] Server error\r\n")).with(oldServer{"UID FETCH 2 (UID BODY": text(2)})
		f := imapfetch.New(here.changingServer(func(int) oldServer { return server }))
		var p imapfetch.Progress
		f.Mailbox(t.Context(), petr(), here.box, func(x imapfetch.Progress) { p = x })
		if got := here.subjects(); len(got) != 1 || len(p.Left) != 1 || time.Since(start) > 20*time.Minute {
			t.Errorf("imported %q and left out %q after %v", got, p.Left, time.Since(start))
		}
	})
}

func TestAWrongPasswordIsTriedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here := newOffice(t)
		f := imapfetch.New(here.changingServer(func(n int) oldServer {
			if n > 0 {
				t.Error("a second connection")
			}
			return ordinary.with(oldServer{"LOGIN": "T NO Login failed, try again later\r\n"})
		}))
		if err := f.Mailbox(t.Context(), petr(), here.box, func(imapfetch.Progress) {}); !errors.Is(err, imapfetch.ErrLogin) {
			t.Error(err)
		}
	})
}

func TestUnknownRefusalsArePaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, start, list := newOffice(t), time.Now(), ""
		for i := range 20 {
			list += fmt.Sprintf("* LIST () \"/\" F%d\r\n", i)
		}
		server := ordinary.with(oldServer{"LIST": list, "EXAMINE": "T NO Not now\r\n"})
		s, err := imapfetch.New(here.changingServer(func(int) oldServer { return server })).Survey(t.Context(), petr())
		here.must(err)
		isUnexplained := func(x imapfetch.LeftOut) bool {
			return x.IsPermanent || !strings.HasSuffix(x.Reason, "responded: Not now")
		}
		if len(s.LeftOut) != 20 || slices.ContainsFunc(s.LeftOut, isUnexplained) || time.Since(start) < 5*time.Minute {
			t.Errorf("after %v: %+v", time.Since(start), s.LeftOut)
		}
	})
}

func TestAWaitCanBeCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, start := newOffice(t), time.Now()
		server := ordinary.with(refusingBodies("T NO Request is throttled. Suggested Backoff Time: 3000000 milliseconds\r\n"))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		err := imapfetch.New(here.changingServer(func(int) oldServer { return server })).Mailbox(ctx, petr(), here.box,
			func(imapfetch.Progress) {})
		if !errors.Is(err, context.DeadlineExceeded) || time.Since(start) != time.Minute {
			t.Error(err, time.Since(start))
		}
	})
}

// After the pause, UID 1 names another message, which must not get the first one's date and flags.
func TestAFolderRenumberedDuringAWaitIsNotMixedUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here := newOffice(t)
		f := imapfetch.New(here.changingServer(func(n int) oldServer {
			if n == 0 {
				return ordinary.with(refusingBodies("T NO [THROTTLED] Slow down\r\n"))
			}
			return ordinary.with(oldServer{"EXAMINE": "* 2 EXISTS\r\n* OK [UIDVALIDITY 8] new\r\n",
				"UID FETCH 1:*": listing(1, "") + listing(2, "")})
		}))
		f.Mailbox(t.Context(), petr(), here.box, func(imapfetch.Progress) {})
		here.must(f.Mailbox(t.Context(), petr(), here.box, func(imapfetch.Progress) {}))
		if got := here.subjects(); len(got) != 2 || strings.Contains(got[0], `\Seen`) {
			t.Error(got)
		}
	})
}
