package imapfetch_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"posthouse/mailstore"
	"posthouse/mailstore/imapfetch"
)

func TestRelayedImportKeepsEveryByte(t *testing.T) {
	old, candidate, branch := newOffice(t), newOffice(t), newOffice(t)
	at := time.Date(2019, 3, 4, 5, 6, 7, 0, time.UTC)
	old.put("INBOX", "Content-Transfer-Encoding: binary\r\n\r\na\x00b\x80c", at)
	old.put("Projects/Žižkov", "Subject: like IMAP\r\n\r\nT5 OK\r\nT6 OK\r\nT7 OK\r\n* BYE {3}\r\n", at, mailstore.Flagged)
	old.put("Sent", "Subject: large\r\n\r\n"+strings.Repeat("x", 300<<10), at)
	before := old.all()
	src := viaRelay(candidate.into(old.serve(true)), imapfetch.Source{URL: "imaps://" + oldHost, Login: "petr", Password: "right"})
	var d imapfetch.Deps
	branch.into("", &d)
	d.Dial = nil // the branch never connects to the old server
	branch.must(imapfetch.New(d).Mailbox(t.Context(), src, branch.box, func(imapfetch.Progress) {}))
	if diff := cmp.Diff(before, branch.all()) + cmp.Diff(before, old.all()); diff != "" {
		t.Error(diff)
	}
}

func TestRelayReportsTheSameErrors(t *testing.T) {
	is := func(target error) func(error) bool { return func(err error) bool { return errors.Is(err, target) } }
	for _, c := range []struct {
		name    string
		server  oldServer
		change  func(*imapfetch.Deps)
		hasType func(error) bool
	}{
		{"a wrong password", oldServer{"LOGIN": "T NO [AUTHENTICATIONFAILED] Wrong]\r\n"}, func(*imapfetch.Deps) {}, is(imapfetch.ErrLogin)},
		{"unreachable", nil, func(d *imapfetch.Deps) {
			d.Dial = func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("no route") }
		}, is(imapfetch.ErrAway)},
		{"untrusted", nil, func(d *imapfetch.Deps) { d.Now = func() time.Time { return time.Unix(1<<34, 0) } }, func(err error) bool {
			u, ok := errors.AsType[*imapfetch.Unknown](err)
			return ok && len(u.Fingerprint) == 64
		}},
		{"throttled", oldServer{"LOGIN": "T NO [LIMIT] Too many connections\r\n"}, func(*imapfetch.Deps) {}, func(err error) bool {
			_, ok := errors.AsType[*imapfetch.ThrottledError](err)
			return ok && !errors.Is(err, imapfetch.ErrLogin)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := newOffice(t).changingServer(func(int) oldServer { return ordinary.with(c.server) })
				c.change(&d)
				f := imapfetch.New(d)
				direct, relayed := f.Try(t.Context(), petr()), f.Try(t.Context(), viaRelay(f, petr()))
				if !c.hasType(direct) || !c.hasType(relayed) || direct.Error() != relayed.Error() {
					t.Errorf("direct:  %v\nrelayed: %v", direct, relayed)
				}
			})
		})
	}
}

func TestRelayDoesNotCompleteAMessageThatWasCutOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here := newOffice(t)
		f := imapfetch.New(here.changingServer(func(n int) oldServer {
			if n == 0 {
				return ordinary.with(refusingBodies("* 1 FETCH (UID 1 BODY[] {14}\r\nSubj<END>"))
			}
			return ordinary
		}))
		here.must(f.Mailbox(t.Context(), viaRelay(f, petr()), here.box, func(imapfetch.Progress) {}))
		if got := here.subjects(); len(got) != 2 || !strings.HasSuffix(got[0], "Subject: 1") {
			t.Error(got)
		}
	})
}

// The old server in this test accepts every command, so only the relay can refuse one.
func TestRelayOpensOnlyTheUsersOwnFolders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := ordinary.with(withNamespaces(`(("" "/")) (("shared/" "/")) NIL`)).with(oldServer{"": "",
			"LIST": listOf("/", "INBOX", "Vertr\xe4ge", "shared/anna/Salaries")})
		conn, _ := viaRelay(newOffice(t).from(oldHost, server), petr()).Connect(t.Context())
		defer conn.Close()
		in := bufio.NewReader(conn)
		if greeting, _ := in.ReadString('\n'); !strings.HasPrefix(greeting, "* PREAUTH ") {
			t.Fatal(greeting)
		}
		for _, c := range []struct{ command, want string }{
			{`EXAMINE "INBOX"`, "a OK"},
			{"EXAMINE \"Vertr\xe4ge\"", "a OK"},
			{`EXAMINE "shared/anna/Salaries"`, "a NO"},
			{`EXAMINE "shared/"`, "a NO"},
			{`GETACL "INBOX"`, "a OK"},
			{`GETACL "shared/anna/Salaries"`, "a NO"},
			{`MYRIGHTS "shared/anna/Salaries"`, "a NO"},
			{`EXAMINE "../anna/INBOX"`, "a NO"},
			{`LIST "" "*"`, "a OK"},
			{`SELECT "INBOX"`, "* BYE"},
		} {
			fmt.Fprintf(conn, "a %s\r\n", c.command)
			for line := ""; !strings.HasPrefix(line, c.want); {
				var err error
				line, err = in.ReadString('\n')
				if err != nil || strings.Contains(line, "anna") || strings.HasPrefix(line, "a ") && !strings.HasPrefix(line, c.want) {
					t.Fatalf("%s: %q, %v; want %s", c.command, line, err, c.want)
				}
			}
		}
		if _, err := in.ReadByte(); err != io.EOF {
			t.Errorf("the session continues after a forbidden command: %v", err)
		}
	})
}

func TestRelayRefusesAServerThatHidesItsNamespaces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newOffice(t).from(oldHost, ordinary.with(withNamespaces("")).with(oldServer{"NAMESPACE": "T NO secret\r\n"}))
		if err := f.Try(t.Context(), viaRelay(f, petr())); err == nil || !strings.Contains(err.Error(), "which folders belong to petr") {
			t.Error(err)
		}
	})
}

func TestRelayEndsAnIdleSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn, _ := viaRelay(newOffice(t).from(oldHost, ordinary), petr()).Connect(t.Context())
		start := time.Now()
		if _, err := io.Copy(io.Discard, conn); err != nil || time.Since(start) > time.Hour {
			t.Error(err, time.Since(start))
		}
	})
}
