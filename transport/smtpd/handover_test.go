package smtpd

import (
	"context"
	"io"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"

	"posthouse/mesh"
	"posthouse/simtest/bufpipe"
)

// passed is an Authenticator that hands every authenticated session over to the server home.
type passed struct {
	*rig
	home *Server
}

func (p *passed) Authenticate(ctx context.Context, user, password string, from netip.Addr) (Login, error) {
	who, err := p.rig.Authenticate(ctx, user, password, from)
	if err != nil {
		return who, err
	}
	return Login{Address: who.Address, Elsewhere: func(c Client) {
		front, home := bufpipe.New(addr("192.0.2.1:1"), addr("192.0.2.2:1"))
		done := make(chan struct{})
		go func() {
			defer close(done)
			there := c
			there.Conn = home
			p.home.Resume(ctx, there, who)
		}()
		go func() {
			front.Write(c.Sent)
			io.Copy(front, c)
			front.CloseWrite()
		}()
		io.Copy(c, front)
		c.Close()
		<-done
	}}, nil
}

// Commands that the client pipelined after AUTH run at the home, once and in order.
func TestSessionIsResumedAtSendersHome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		home := newRig(t, PortSubmission, nil)
		defer home.close()
		front := newRig(t, PortSubmission, func(g *rig, _ *Config, d *Deps) { d.Authenticator = &passed{rig: g} })
		defer front.close()
		front.srv.deps.Authenticator.(*passed).home = home.srv
		begin := func() *client {
			c := front.dial()
			c.want("220", "connect")
			c.do("EHLO x", "250")
			c.do("STARTTLS", "220")
			c.startTLS()
			c.do("EHLO laptop.example.net", "250")
			return c
		}
		c := begin()
		defer c.close()
		c.do("AUTH PLAIN AGpvZQB3cm9uZw==", "535")
		c.send("AUTH PLAIN AGpvZQBzZWNyZXQ=\r\nMAIL FROM:<joe@here.test>\r\nRCPT TO:<ann@away.test>\r\nDATA\r\n")
		for _, want := range []string{"235 2.7.0", "250 2.1.0", "250 2.1.5", "354"} {
			c.want(want, "a pipelined log-in")
		}
		c.do("Subject: x\r\n\r\ntext\r\n.", "250 2.0.0 Queued")
		c.do("MAIL FROM:<jane@here.test>", "553")
		c.do("QUIT", "221")
		c.want("EOF", "QUIT")
		got := home.accepted()
		if len(got) != 1 || len(front.accepted()) != 0 {
			t.Fatalf("%d messages at home, %d at the other node", len(got), len(front.accepted()))
		}
		env := got[0].env
		if env.Login != "joe@here.test" || env.Helo != "laptop.example.net" || env.ClientAddr != "198.51.100.7" ||
			!strings.HasPrefix(env.TLS, "TLS1.3 ") {
			t.Errorf("%+v", env)
		}
		c = begin()
		defer c.close()
		c.do("AUTH PLAIN AGpvZQBzZWNyZXQ=", "235")
		synctest.Wait()
		home.srv.EndUser(mesh.ID([]byte("joe             ")))
		c.want("421 4.7.0 Your account has changed", "a change of the account")
		c.want("EOF", "421")
	})
}

// The client details that another node reports end up in a header field.
func TestResumeSanitizesClientDetails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, PortSubmission, nil)
		defer g.close()
		front, home := bufpipe.New(addr("192.0.2.1:1"), addr("192.0.2.2:1"))
		go g.srv.Resume(t.Context(), Client{Conn: home, Helo: "x\r\nBcc: a", TLS: "TLS1.3\r\nBcc: a"}, Login{Address: "joe@here.test"})
		c := newClient(t, front)
		c.want("235", "the log-in")
		c.do("MAIL FROM:<joe@here.test>", "250")
		c.do("RCPT TO:<ann@away.test>", "250")
		c.do("DATA", "354")
		c.do("Subject: x\r\n\r\ntext\r\n.", "250")
		if env := g.accepted()[0].env; env.Helo != "" || env.TLS != "TLS" {
			t.Errorf("helo %q, TLS %q", env.Helo, env.TLS)
		}
		front.CloseWrite()
		c.want("421 4.3.2", "the other node's end")
		c.want("EOF", "421")
	})
}
