package pop3d

import (
	"encoding/base64"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mesh/panics"
	"posthouse/simtest/bufpipe"
)

const (
	first  = "Subject: one\r\n\r\n.\r\n..two\r\nthree\r\n"
	second = "Subject: two\r\n\r\nno final line ending"
)

func plain(response string) string { return base64.StdEncoding.EncodeToString([]byte(response)) }

func TestSignIn(t *testing.T) {
	inOffice(t, func(t *testing.T, o *office) {
		for _, dialog := range [][]string{
			{"user ada", "+OK", "pass " + password, "+OK 0 messages", "USER ada", "-ERR"},
			{"AUTH PLAIN " + plain("\x00ada\x00"+password), "+OK 0 messages"},
			{"auth plain", "+ \r\n", plain("ada\x00ada\x00" + password), "+OK 0 messages"},
			{"AUTH PLAIN", "+ \r\n", "*", "-ERR Authentication canceled", "STAT", "-ERR"},
			{"AUTH PLAIN " + plain("bob\x00ada\x00"+password), "-ERR [AUTH]"},
			{"AUTH PLAIN =", "-ERR", "AUTH PLAIN " + plain("ada"), "-ERR", "AUTH LOGIN", "-ERR", "APOP ada 00", "-ERR", "STLS", "-ERR"},
			{"PASS " + password, "-ERR Send USER", "USER", "-ERR", "RETR 1", "-ERR", "QUIT", "+OK"},
			{"USER ada", "+OK", "PASS two  spaces", "-ERR [AUTH] Incorrect", "PASS " + password, "-ERR Send USER"},
			{"USER nobody", "+OK", "PASS " + password, "-ERR [AUTH] Incorrect"},
			{"USER refused", "+OK", "PASS " + password, "-ERR [AUTH] Use an app password"},
			{"USER unreachable", "+OK", "PASS " + password, "-ERR [SYS/TEMP] plzen is unreachable"},
		} {
			c := o.connect()
			for i := 0; i < len(dialog); i += 2 {
				c.ask(dialog[i], dialog[i+1])
			}
			c.conn.Close()
		}
		for _, c := range []*client{o.connect(), o.signIn()} {
			c.expectLines("CAPA", "USER\r\nSASL PLAIN\r\nTOP\r\nUIDL\r\nRESP-CODES\r\nAUTH-RESP-CODE\r\nPIPELINING\r\n")
		}
	})
}

func TestWrongPasswordsAreDelayedAndLimited(t *testing.T) {
	inOffice(t, func(t *testing.T, o *office) {
		c, began := o.connect(), time.Now()
		for range maxWrongPasswords {
			c.ask("AUTH PLAIN "+plain("\x00ada\x00wrong"), "-ERR [AUTH]")
		}
		if c.expectEnd(); time.Since(began) != (1+2+3+4+5)*time.Second {
			t.Errorf("the responses and the end took %v", time.Since(began))
		}
	})
}

func TestTransaction(t *testing.T) {
	inOffice(t, func(t *testing.T, o *office) {
		o.add(first)
		o.add("Subject: hidden\r\n\r\n", mailstore.Deleted)
		o.add(second)
		c := o.signIn()
		c.ask("STAT", fmt.Sprintf("+OK 2 %d\r\n", len(first)+len(second)))
		c.expectLines("LIST", fmt.Sprintf("1 %d\r\n2 %d\r\n", len(first), len(second)))
		c.ask("LIST 2", fmt.Sprintf("+OK 2 %d\r\n", len(second)))
		c.expectLines("RETR 1", "Subject: one\r\n\r\n..\r\n...two\r\nthree\r\n")
		c.expectLines("RETR 2", second+"\r\n")
		c.expectLines("TOP 1 1", "Subject: one\r\n\r\n..\r\n")
		c.expectLines("TOP 2 99999999999999999999", second+"\r\n")
		c.ask("DELE 1", "+OK")
		for _, command := range []string{"DELE 1", "RETR 1", "TOP 1 0", "LIST 1", "UIDL 1", "RETR 0", "RETR 3", "RETR -1", "RETR +2", "RETR",
			"RETR 2 2", "TOP 2", "TOP 2 -1", "LIST 18446744073709551618", "", "XTND"} {
			c.ask(command, "-ERR")
		}
		c.ask("STAT", fmt.Sprintf("+OK 1 %d\r\n", len(second)))
		c.expectLines("LIST", fmt.Sprintf("2 %d\r\n", len(second)))
		c.ask("RSET", "+OK 2 messages")
		c.ask("DELE 2", "+OK")
		c.ask("NOOP", "+OK")
		o.expectInbox(3, 3)
		c.ask("QUIT", "+OK")
		c.expectEnd()
		o.expectInbox(2, 2)
		if deleted, err := o.mail.Box.Deleted(); err != nil || len(deleted) != 1 || deleted[0].Info.Size != int64(len(second)) {
			t.Errorf("the recoverable messages are %+v, %v", deleted, err)
		}
	})
}

func TestOnlyQuitDeletes(t *testing.T) {
	for name, end := range map[string]func(*office, *client){
		"the client disconnects": func(_ *office, c *client) { c.conn.Close() },
		"the client is idle":     func(_ *office, c *client) { c.expectEnd() },
		"QUIT is incomplete":     func(_ *office, c *client) { io.WriteString(c.conn, "QUIT"); c.conn.Close() },
		"the server stops":       func(o *office, c *client) { o.stop(); c.expectEnd() },
		"the account changes": func(o *office, c *client) {
			began := time.Now()
			o.isRevoked.Store(true)
			o.server.Recheck()
			if c.expectEnd(); time.Since(began) > 0 {
				o.t.Error("the session did not end at once")
			}
		},
		"QUIT precedes the recheck": func(o *office, c *client) { o.isRevoked.Store(true); c.ask("QUIT", "-ERR [SYS/TEMP]") },
		"the mailbox is reset":      func(o *office, c *client) { must(o.t, o.store.Renew(o.t.Context())); c.ask("QUIT", "-ERR [SYS/TEMP]") },
	} {
		t.Run(name, func(t *testing.T) {
			inOffice(t, func(t *testing.T, o *office) {
				o.add(first)
				c := o.signIn()
				c.ask("DELE 1", "+OK")
				end(o, c)
				synctest.Wait()
				o.expectInbox(1, 1)
			})
		})
	}
}

func TestSessionsKeepTheirView(t *testing.T) {
	inOffice(t, func(t *testing.T, o *office) {
		o.add(first)
		moved := o.add(second)
		a, b := o.signIn(), o.signIn()
		ids := b.lines("UIDL")
		a.ask("DELE 1", "+OK")
		a.ask("QUIT", "+OK")
		archived, err := o.mail.Move(t.Context(), []access.ID{moved}, string(mailstore.Archive))
		must(t, err)
		o.add("Subject: new\r\n\r\n")
		b.expectLines("UIDL", ids)
		for _, number := range []string{"1", "2"} {
			b.ask("RETR "+number, "-ERR The message has been deleted or moved")
			b.ask("DELE "+number, "+OK")
		}
		b.ask("QUIT", "+OK")
		o.expectInbox(1, 1)
		if _, err := o.mail.Message(t.Context(), archived[0]); err != nil {
			t.Errorf("the archived message is lost: %v", err)
		}
	})
}

func TestPipeliningAcrossTheSignIn(t *testing.T) {
	for _, name := range []string{"ada", "bob"} {
		inOffice(t, func(t *testing.T, o *office) {
			o.add(second)
			c := o.connect()
			c.send("USER " + name + "\r\nPASS " + password + "\nTOP 1 0\r\nDELE 1\r\nQUIT")
			for _, line := range []string{"+OK Send", "+OK 1 messages", "+OK", "Subject: two", "\r\n", ".\r\n", "+OK", "+OK Goodbye"} {
				c.expect(line)
			}
			o.expectInbox(0, 0)
		})
	}
}

func TestStopInterruptsAClientThatDoesNotRead(t *testing.T) {
	inOffice(t, func(t *testing.T, o *office) {
		o.add(first + strings.Repeat(strings.Repeat("x", 998)+"\r\n", 2000))
		o.signIn().send(strings.Repeat("RETR 1\r\n", 10) + "DELE 1\r\nQUIT")
		synctest.Wait()
		began := time.Now()
		if o.stop(); time.Since(began) > 0 {
			t.Errorf("the stop took %v", time.Since(began))
		}
		o.expectInbox(1, 1)
	})
}

func TestConnectionLimits(t *testing.T) {
	inOffice(t, func(t *testing.T, o *office) {
		for range maxSessionsPerUser {
			o.signIn()
		}
		c := o.connect()
		c.ask("AUTH PLAIN "+plain("\x00ada\x00"+password), "-ERR [IN-USE]")
		c.expectEnd()
		c = o.connect()
		for range maxEarlyCommands {
			c.ask("USER ada", "+OK")
		}
		c.expect("-ERR More than")
		c.expectEnd()
		synctest.Wait()
		for range maxWaitingPerAddress {
			o.connect()
		}
		o.dial().expectEnd()
		time.Sleep(signInTimeout)
		synctest.Wait()
		o.connect()
	})
}

// endlessLine counts the bytes that are read from it.
type endlessLine struct{ count int }

func (r *endlessLine) Read(p []byte) (int, error) {
	r.count += len(p)
	return copy(p, strings.Repeat("A", len(p))), nil
}

func TestOversizedLineIsRefusedWithoutBeingBuffered(t *testing.T) {
	inOffice(t, func(t *testing.T, o *office) {
		for _, before := range []string{"", "AUTH PLAIN\r\n", "USER ada\r\nPASS " + password + "\r\n"} {
			line := &endlessLine{}
			output := o.converse(io.MultiReader(strings.NewReader(before), line))
			if !strings.HasSuffix(output, "-ERR The line exceeds the limit of 4096 bytes\r\n") || line.count > maxLineBytes {
				t.Errorf("after %q, the server read %d bytes and sent %q", before, line.count, output)
			}
		}
	})
}

// converse serves a whole session without TLS and returns the responses.
func (o *office) converse(input io.Reader) string {
	near, far := bufpipe.New(nil, nil)
	go func() {
		defer far.Close()
		x := o.server.newSession(o.t.Context(), readerConn{far, input}, netip.Addr{})
		defer x.close()
		if account, ok := x.authorize(); ok && account.Forward == nil {
			x.transact(account)
		}
	}()
	output, err := io.ReadAll(near)
	must(o.t, err)
	return string(output)
}

func FuzzSession(f *testing.F) {
	signIn := "USER ada\r\nPASS " + password + "\r\n"
	for _, seed := range []string{
		"CAPA\r\nAUTH\r\nAUTH PLAIN\r\n" + plain("\x00ada\x00"+password) + "\r\nSTAT\r\n",
		"USER \xff\x00\nPASS \r\r\n",
		signIn + "LIST\r\nUIDL 1\r\nTOP 1 1\r\nRETR 1\r\nDELE 1\r\nRSET\r\nDELE 1\r\nQUIT\r\n",
		signIn + "RETR 9223372036854775808\nTOP  1\t0\n",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, input string) {
		inOffice(t, func(t *testing.T, o *office) {
			o.add(first)
			for line := range strings.Lines(o.converse(strings.NewReader(input))) {
				if text, ok := strings.CutSuffix(line, "\r\n"); !ok || len(line) > 512 || strings.ContainsAny(text, "\r\x00") {
					t.Errorf("invalid response %q", line)
				}
			}
			if upper := strings.ToUpper(input); !strings.Contains(upper, "DELE") || !strings.Contains(upper, "QUIT") {
				o.expectInbox(1, 1)
			}
		})
	})
}

func TestPanicEndsOnlyItsSession(t *testing.T) {
	inOffice(t, func(t *testing.T, o *office) {
		var reports atomic.Int32
		o.add("Subject: one\r\n\r\n")
		other := o.signIn()
		synctest.Wait()
		o.server.deps.Log = slog.New(panics.Watch(slog.DiscardHandler, func(string) { reports.Add(1) }))
		o.server.deps.Mailbox = nil // opening the inbox panics

		c := o.connect()
		c.ask("USER ada", "+OK")
		c.send("PASS " + password)
		c.expectEnd()

		client, server := net.Pipe()
		defer client.Close()
		o.server.Resume(t.Context(), server, netip.Addr{}, o.account())

		other.ask("STAT", "+OK 1 ")
		if synctest.Wait(); reports.Load() != 2 || len(o.server.signedIn) != 1 {
			t.Errorf("%d reports and %d sessions, want 2 and 1", reports.Load(), len(o.server.signedIn))
		}
	})
}
