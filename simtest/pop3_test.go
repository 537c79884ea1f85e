package simtest

import (
	"bufio"
	"context"
	"io"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

var anyPOP3Line = regexp.MustCompile(``)

func (c *lineClient) pop3SignIn(user, password string) string {
	c.startTLS()
	c.ask("", anyPOP3Line)
	c.ask("USER "+user, anyPOP3Line)
	return c.ask("PASS "+password, anyPOP3Line)
}

// pop3 signs in from outside, and returns the response or the error's text. The caller closes c.conn unless c is nil.
func (o *Office) pop3(user, password string) (c *lineClient, response string) {
	conn, err := o.w.dial(context.Background(), netip.AddrPortFrom(remoteClient, 50000), o.cfg.Listen.POP3S)
	if err != nil {
		return nil, err.Error()
	}
	c = &lineClient{conn: conn, reader: bufio.NewReader(conn)}
	return c, c.pop3SignIn(user, password)
}

// pop3Lines returns the lines of a multi-line response.
func (c *lineClient) pop3Lines(t *testing.T, command string) (lines []string) {
	t.Helper()
	if response := c.ask(command, anyPOP3Line); !strings.HasPrefix(response, "+OK") {
		t.Fatalf("%s: %s", command, response)
	}
	for {
		line, err := c.reader.ReadString('\n')
		if err != nil {
			t.Fatalf("%s: %v", command, err)
		}
		if line == ".\r\n" {
			return lines
		}
		lines = append(lines, strings.TrimSuffix(line, "\r\n"))
	}
}

func TestPOP3SessionsFollowTheAccount(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		hq, plzen, user := w.Office("hq"), w.Office("plzen"), "plzen@"+Domain
		apply := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
			w.Until("both offices have the change", time.Minute, w.Equal)
		}
		expect := func(o *Office, password, want string) *lineClient {
			t.Helper()
			c, response := o.pop3(user, password)
			if c != nil {
				t.Cleanup(func() { c.conn.Close() })
			}
			if !strings.Contains(response, want) {
				t.Fatalf("at %s: got %q, want %q", o.Name, response, want)
			}
			return c
		}
		// endsSessions checks that a change ends a session at each office, and that neither deletes anything.
		endsSessions := func(what, password string, change func() error) {
			t.Helper()
			sessions := []*lineClient{expect(hq, password, "+OK"), expect(plzen, password, "+OK")}
			for _, c := range sessions {
				c.ask("DELE 1", anyPOP3Line)
			}
			apply(change())
			for i, c := range sessions {
				c.conn.SetDeadline(time.Now().Add(time.Minute))
				if rest, err := io.ReadAll(c.reader); err != nil && err != io.ErrUnexpectedEOF || len(rest) > 0 {
					t.Errorf("%s: session %d got %q, %v instead of its end", what, i, rest, err)
				}
				c.conn.Close()
			}
		}
		turn := func(isOn bool) error {
			return api.ChangeSettings.Do(Ctx(), hq.API(), apitypes.SettingsChange{POP3: &isOn})
		}
		disable := func(is bool) error {
			return api.ChangeUser.Do(Ctx(), hq.API(), apitypes.UserChange{Address: user, Disabled: &is})
		}

		expect(hq, testPassword, "refused")
		apply(turn(true))
		apply(w.Submit("hq", "customer@"+outsideDomain, user, "invoice"))
		w.Until("the message has arrived", time.Minute, func() bool { inbox, _ := w.Inbox("plzen"); return len(inbox) == 1 })
		c := expect(hq, testPassword, "+OK 1 messages")
		ids := c.pop3Lines(t, "UIDL")
		if !slices.Contains(c.pop3Lines(t, "RETR 1"), "Subject: invoice") {
			t.Error("RETR returns another message")
		}
		began := time.Now()
		if expect(hq, "wrong", "-ERR [AUTH]"); time.Since(began) < time.Second {
			t.Error("a wrong password is not delayed")
		}
		history, err := api.SearchSignIns.Call(Ctx(), hq.API(), apitypes.SignInSearch{Account: user, Protocol: "pop3"})
		if err != nil || len(history.SignIns) != 2 {
			t.Errorf("the sign-in history has %+v, %v", history.SignIns, err)
		}

		app, err := api.CreateAppPassword.Call(Ctx(), hq.API(), apitypes.AppPasswordRequest{Address: user, Name: "Accounting"})
		apply(err)
		expect(hq, app.Password, "+OK")
		began = time.Now()
		if expect(hq, "wrong", "-ERR [AUTH]"); time.Since(began) < 2*time.Second {
			t.Error("an app password clears the delay for guessing the main password")
		}
		endsSessions("revocation", app.Password, func() error {
			return api.RevokeAppPassword.Do(Ctx(), hq.API(), apitypes.AppPasswordRevocation{Address: user, All: true})
		})
		endsSessions("a rule for IMAP", testPassword, func() error {
			return api.AddAccessRule.Do(Ctx(), hq.API(), apitypes.NewAccessRule{Action: apitypes.AccessDeny,
				When: apitypes.AccessConditions{Protocols: []string{"imap"}, Networks: []string{remoteClient.String()}}})
		})
		expect(hq, testPassword, "-ERR [AUTH] Your company's access rules")
		apply(api.RemoveAccessRule.Do(Ctx(), hq.API(), "1"))
		endsSessions("disabling", testPassword, func() error { return disable(true) })
		apply(disable(false))
		endsSessions("turning off", testPassword, func() error { return turn(false) })
		expect(plzen, testPassword, "refused")
		apply(turn(true))

		plzen.Stop()
		expect(hq, testPassword, "-ERR [SYS/TEMP] Your mailbox is hosted at plzen, which is currently unreachable")
		plzen.Start()
		w.Until("plzen serves", time.Minute, func() bool { return plzen.Status().State == serving && w.Equal() })
		endsSessions("a move", testPassword, func() error {
			return api.MoveMailbox.Do(Ctx(), hq.API(), apitypes.MoveRequest{User: user, To: "hq"})
		})
		w.Until("both offices know the new home", time.Minute, w.Equal)
		c = expect(plzen, testPassword, "+OK 2 messages") // with the notice about the app password
		if got := c.pop3Lines(t, "UIDL"); got[0] != ids[0] {
			t.Errorf("the IDs have changed from %q to %q", ids, got)
		}
		c.ask("DELE 1\r\nQUIT", regexp.MustCompile("Goodbye"))
		expect(hq, testPassword, "+OK 1 messages")
	})
}
