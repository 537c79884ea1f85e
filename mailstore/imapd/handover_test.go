package imapd

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"

	"posthouse/simtest/bufpipe"
)

// visit makes the server hand every login over to itself, as if to another node.
func visit(w *world) {
	there := w.srv.deps.Login
	w.srv.deps.Login = func(ctx context.Context, user, password string, from netip.Addr) (Account, error) {
		acc, err := there(ctx, user, password, from)
		if err != nil {
			return acc, err
		}
		return Account{Elsewhere: func(c Client) {
			front, home := bufpipe.New(&net.TCPAddr{}, &net.TCPAddr{})
			w.srv.Resume(Client{Conn: home, Tag: c.Tag, From: c.From}, acc)
			go func() {
				front.Write(c.Sent)
				io.Copy(front, c)
				front.CloseWrite()
			}()
			io.Copy(c, front)
			c.Close()
		}}, nil
	}
}

// Commands pipelined after the login are executed at the home, once and in order. The client sees one response and no
// second greeting.
func TestSessionResumesAtTheHomeOffice(t *testing.T) {
	w := newWorld(t, Config{})
	visit(w)
	plain := base64.StdEncoding.EncodeToString([]byte("\x00ada\x00pw of ada"))
	text := "Subject: x\r\n\r\na LOGOUT\r\nb CREATE pwned\r\n"
	behind := "b CREATE Visit\r\nc SELECT Visit\r\n" + fmt.Sprintf("d APPEND Visit {%d+}\r\n%s\r\n", len(text), text) + "e NOOP\r\n"
	for name, login := range map[string][]string{
		"LOGIN":                          {`a LOGIN ada "pw of ada"` + "\r\n"},
		"LOGIN with literals":            {"a LOGIN {3+}\r\nada {9+}\r\npw of ada\r\n"},
		"AUTHENTICATE with the response": {"a AUTHENTICATE PLAIN " + plain + "\r\n"},
		"AUTHENTICATE":                   {"a AUTHENTICATE PLAIN\r\n", plain + "\r\n"},
	} {
		t.Run(name, func(t *testing.T) {
			c := w.dial()
			for i, l := range login {
				if i > 0 {
					if l := c.line(); !strings.HasPrefix(l, "+") {
						t.Fatalf("no challenge: %q", l)
					}
				}
				if i == len(login)-1 {
					l += behind
				}
				c.say(l)
			}
			if l := c.line(); !strings.HasPrefix(l, "a OK [CAPABILITY ID QUOTA ") || !strings.Contains(l, " MOVE ") {
				t.Errorf("the log-in's answer: %q", l)
			}
			var answers, exists []string
			for l := c.line(); ; l = c.line() {
				if strings.HasSuffix(l, " EXISTS") {
					exists = append(exists, l)
				}
				if l[0] != '*' {
					answers = append(answers, strings.Join(strings.Fields(l)[:2], " "))
				}
				if l == "" || l[0] == 'e' {
					break
				}
			}
			if got := strings.Join(answers, ", "); got != "b OK, c OK, d OK, e OK" {
				t.Errorf("answers: %s", got)
			}
			if got := strings.Join(exists, ", "); got != "* 0 EXISTS, * 1 EXISTS" {
				t.Errorf("%s", got)
			}
			c.ok("CLOSE")
			c.ok("DELETE Visit")
			if u := c.ok(`LIST "" pwned`); len(u) > 0 {
				t.Errorf("a message's text was executed: %q", u)
			}
			if u := c.ok("LOGOUT"); len(u) != 1 || !strings.HasPrefix(u[0], "* BYE ") || c.line() != "" {
				t.Errorf("LOGOUT: %q", u)
			}
		})
	}
	c := w.dial()
	c.no("LOGIN ada wrong", "NO [AUTHENTICATIONFAILED]")
	c.ok(`LOGIN ada "pw of ada"`)
	w.srv.EndUser("ada", "your account was changed")
	if l := c.line(); l != "* BYE your account was changed" || c.line() != "" {
		t.Errorf("after a change of the account: %q", l)
	}
	w.srv.Drain(t.Context())
	for a, n := range w.srv.limits.waiting {
		t.Errorf("%s has %d connections that wait for a log-in", a, n)
	}
}

func TestHomeSendsBYEWhenTheRelayingNodeStops(t *testing.T) {
	w := newWorld(t, Config{PerUser: 1})
	front, home := bufpipe.New(&net.TCPAddr{}, &net.TCPAddr{})
	w.srv.Resume(Client{Conn: home, Tag: "x7"}, Account{User: "ada", Mailbox: boxID("ada")})
	c := w.client(front)
	if l := c.line(); !strings.HasPrefix(l, "x7 OK [CAPABILITY ") {
		t.Fatalf("first line %q", l)
	}
	for _, tc := range []struct{ user, want string }{{"ada", "x8 NO [LIMIT] "}, {"nobody", "x8 NO [UNAVAILABLE] "}} {
		front, home := bufpipe.New(&net.TCPAddr{}, &net.TCPAddr{})
		w.srv.Resume(Client{Conn: home, Tag: "x8"}, Account{User: tc.user, Mailbox: boxID(tc.user)})
		if c := w.client(front); !strings.HasPrefix(c.line(), tc.want) || c.line() != "" {
			t.Errorf("%s: want %s and the end", tc.user, tc.want)
		}
	}
	c.ok("SELECT INBOX")
	c.say("i IDLE\r\n")
	if l := c.line(); !strings.HasPrefix(l, "+ ") {
		t.Fatal(l)
	}
	front.CloseWrite()
	if l := c.line(); l != "* BYE "+goingDown || c.line() != "" {
		t.Errorf("at the end: %q", l)
	}
}
