package simtest

import (
	"bufio"
	"context"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/users/passwords"
	"posthouse/mesh"
	"posthouse/mesh/identity"
	"posthouse/transport/link"
)

// praha is a plain member, which cannot check the passwords of other offices' users.
func TestUsersReadAndSendAtAnyOffice(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		var caps []string
		for _, office := range []string{"plzen", "hq", "praha"} {
			c, err := w.LogInAs(office, "plzen", testPassword)
			if err != nil {
				t.Fatalf("at %s: %v", office, err)
			}
			defer c.Close()
			var has []string
			for x := range c.Caps() {
				has = append(has, string(x))
			}
			slices.Sort(has)
			if caps == nil {
				caps = has
			} else if !slices.Equal(has, caps) {
				t.Errorf("%s offers %q, the home %q", office, has, caps)
			}

			large := sizedText("a@example.net", "plzen@"+Domain, "large "+office, 3<<20)
			a := c.Append("INBOX", int64(len(large)), nil)
			if _, err := io.WriteString(a, large); err != nil {
				t.Fatal(err)
			}
			a.Close()
			at, err := a.Wait()
			if err != nil {
				t.Fatalf("APPEND at %s: %v", office, err)
			}
			if _, err := c.Select("INBOX", nil).Wait(); err != nil {
				t.Fatal(err)
			}
			section := &imap.FetchItemBodySection{Peek: true}
			got, err := c.Fetch(imap.UIDSetNum(at.UID), &imap.FetchOptions{BodySection: []*imap.FetchItemBodySection{section}}).Collect()
			if err != nil || len(got) != 1 || string(got[0].FindBodySection(section)) != large {
				t.Errorf("FETCH at %s: %d messages, %v", office, len(got), err)
			}

			idle, err := c.Idle()
			if err != nil {
				t.Fatal(err)
			}
			before := c.Mailbox().NumMessages
			s, err := w.smtp(office, 587, "plzen@"+Domain, testPassword)
			if err != nil {
				t.Fatal(err)
			}
			if said, err := s.send("plzen@"+Domain, []string{"plzen@" + Domain, "hq@" + Domain},
				text("plzen@"+Domain, "hq@"+Domain, "sent at "+office)); err != nil || said[0] != 250 || said[1] != 250 {
				t.Errorf("sending at %s: %v %v", office, said, err)
			}
			if err := s.must("QUIT", "221"); err != nil {
				t.Error(err)
			}
			s.close()
			w.Until("IDLE at "+office+" tells of the message", 10*time.Second, func() bool { return c.Mailbox().NumMessages == before+1 })
			if err := idle.Close(); err != nil {
				t.Error(err)
			}
			if err := idle.Wait(); err != nil {
				t.Error(err)
			}
			var head string
			w.Until("hq has it", 10*time.Second, func() bool { head = w.header(t, "hq", "sent at "+office); return head != "" })
			if !strings.Contains(head, "by plzen."+Domain+" ") || !strings.Contains(head, "client.example.net") ||
				!strings.Contains(head, "192.0.2.1") {
				t.Errorf("sent at %s, it was not taken by plzen as from its client:\n%s", office, head)
			}
			if err := c.Logout().Wait(); err != nil {
				t.Errorf("LOGOUT at %s: %v", office, err)
			}
		}
	})
}

// header returns the header of a message in the INBOX of an office's user, or "".
func (w *World) header(t *testing.T, office, subject string) string {
	t.Helper()
	c, err := w.Login(office, testPassword)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Select("INBOX", nil).Wait(); err != nil {
		t.Fatal(err)
	}
	section := &imap.FetchItemBodySection{Specifier: imap.PartSpecifierHeader, Peek: true}
	got, err := c.Fetch(imap.SeqSet{{Start: 1}}, &imap.FetchOptions{BodySection: []*imap.FetchItemBodySection{section}}).Collect()
	if err != nil {
		return "" // there is none yet
	}
	for _, m := range got {
		if b := string(m.FindBodySection(section)); strings.Contains(b, "Subject: "+subject+"\r\n") {
			return b
		}
	}
	return ""
}

// Old mail clients send no SNI. The common name resolves only to candidates; praha is branch-only and has its own name.
func TestClientsWithoutSNIGetConfiguredName(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		s, err := api.Settings.Call(Ctx(), w.Office("praha").API())
		if err != nil || s.MailServers.Host != "mail."+Domain {
			t.Errorf("people are told %+v, %v", s.MailServers, err)
		}
		for o, name := range map[string]string{"hq": s.MailServers.Host, "plzen": s.MailServers.Host, "praha": "praha." + Domain} {
			w.Until(o+" shows a certificate for "+name, time.Minute, func() bool {
				c, err := w.smtp(o, 587, o+"@"+Domain, testPassword)
				if err != nil {
					t.Fatal(err)
				}
				defer c.close()
				return c.c.(*tls.Conn).ConnectionState().PeerCertificates[0].VerifyHostname(name) == nil
			})
		}
	})
}

func TestProxiedSessionEndsWithAccountOrNode(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		open := func(office, password string) (ended func(why string)) {
			t.Helper()
			c, err := w.LogInAs(office, "plzen", password)
			if err != nil {
				t.Fatal(err)
			}
			s, err := w.smtp(office, 587, "plzen@"+Domain, password)
			if err != nil {
				t.Fatal(err)
			}
			return func(why string) {
				t.Helper()
				if err := c.Noop().Wait(); err == nil {
					t.Errorf("%s: IMAP at %s goes on", why, office)
				}
				if code, said, err := s.say(""); code != 421 {
					t.Errorf("%s: submission at %s: %q %v, want 421", why, office, said, err)
				}
				c.Close()
				s.close()
			}
		}
		atHQ, atPraha := open("hq", testPassword), open("praha", testPassword)
		password := "another-password"
		if _, err := api.ChangeUser.Call(Ctx(), w.Office("hq").API(),
			apitypes.UserChange{Address: "plzen@" + Domain, Password: &password}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		atHQ("a new password")
		atPraha("a new password")
		for _, o := range w.Names() {
			if _, err := w.LogInAs(o, "plzen", testPassword); err == nil || !strings.Contains(err.Error(), "AUTHENTICATIONFAILED") {
				t.Errorf("the old password at %s: %v", o, err)
			}
		}
		for _, stops := range []string{"praha", "plzen"} {
			ended := open("praha", password)
			w.Stop(stops)
			ended(stops + " stops")
			w.Start(stops)
			w.Until("log-ins work again", time.Minute, func() bool {
				c, err := w.LogInAs("praha", "plzen", password)
				if err == nil {
					c.Close()
				}
				return err == nil
			})
		}
	})
}

func TestUnreachableHomeIsReportedAndMailIsAccepted(t *testing.T) {
	runScenario(t, 3, func(w *World) {
		names := w.Names()
		home, other := names[2], names[1]
		c, err := w.LogInAs(other, home, testPassword)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		w.Cut(home).FromAll()
		for _, after := range []time.Duration{0, time.Minute} { // before and after the mesh has noticed
			time.Sleep(after)
			_, err := w.LogInAs(other, home, testPassword)
			if want := "NO [UNAVAILABLE] Your mailbox is hosted at " + home + ", which is currently unreachable"; err == nil ||
				!strings.Contains("NO "+strings.TrimPrefix(err.Error(), "imap: NO "), want) {
				t.Errorf("%v after the cut: %v", after, err)
			}
			if _, err := w.LogInAs(other, home, "wrong"); err == nil || !strings.Contains(err.Error(), "AUTHENTICATIONFAILED") {
				t.Errorf("a wrong password: %v", err)
			}
			s, err := w.smtp(other, 587, home+"@"+Domain, testPassword)
			if err != nil {
				t.Fatalf("submission at a candidate: %v", err)
			}
			subject := "sent away from home " + after.String()
			if said, err := s.send(home+"@"+Domain, []string{other + "@" + Domain}, text(home+"@"+Domain, other+"@"+Domain, subject)); err != nil ||
				said[0] != 250 {
				t.Errorf("submission at a candidate: %v %v", said, err)
			}
			s.close()
			w.Until("it is delivered", 10*time.Second,
				func() bool { all, err := w.Inbox(other); return err == nil && slices.Contains(all, subject) })
		}
		if err := c.Noop().Wait(); err == nil {
			t.Error("a session goes on without its home")
		}
	})
}

// The test acts as a stolen node, whose key is admitted and which can claim anything.
func TestNodeThatForgesLoginGetsNothing(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		stolen, hq := w.Office("praha"), w.Office("hq")
		users, err := api.Users.Call(Ctx(), hq.API())
		if err != nil {
			t.Fatal(err)
		}
		var victim mesh.ID
		for _, u := range users {
			if u.Address == "hq@"+Domain {
				victim, _ = mesh.ParseID(u.ID)
			}
		}
		ids := map[string]mesh.NodeID{}
		for _, m := range hq.Status().Members {
			ids[m.Name], _ = mesh.ParseNodeID(m.ID)
		}
		keys := map[string]*identity.Key{}
		for _, o := range w.Offices {
			if keys[o.Name], err = identity.Load(filepath.Join(o.cfg.DataDir, "node.key")); err != nil {
				t.Fatal(err)
			}
		}
		stolen.Stop()
		stolen.waitExited()
		socket, open, unplug := stolen.connect(meshPort)
		open()
		thief, err := link.New(link.Config{},
			link.Deps{Conn: socket, Identity: keys["praha"], Random: rand.Reader, Log: slog.New(slog.DiscardHandler),
				Facts: func(mesh.NodeID) link.Facts { return link.Facts{BootCount: 1000, LogEnd: 1 << 40} }})
		if err != nil {
			t.Fatal(err)
		}
		thief.SetPeers(ids["praha"], []link.Peer{{ID: ids["hq"], Key: keys["hq"].Hash(),
			Addrs: []netip.AddrPort{netip.AddrPortFrom(hq.Addr, 44337)}}})
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() { thief.Run(ctx) })
		defer func() {
			cancel()
			wg.Wait()
			socket.Close()
			unplug()
		}()
		w.Until("hq lets it in", time.Minute, func() bool { return thief.Peers()[0].Connected })
		// try sends the request of a proxying node, and continues as if the login had succeeded.
		try := func(service, password string, from byte) (v passwords.Result, took time.Duration, got string) {
			s, err := thief.Dial(ctx, ids["hq"], service, link.Client)
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close()
			began := time.Now()
			q := passwords.NewRequest(passwords.Credential{User: victim, Version: 1}, password, netip.AddrFrom4([4]byte{203, 0, 113, from}))
			reply, err := passwords.CheckRemote(s, q)
			if err != nil {
				t.Fatal(err)
			}
			v, took = reply.Verdict, time.Since(began).Truncate(time.Second)
			passwords.WriteFrame(s, map[int]string{1: "a"})
			fmt.Fprintf(s, "b SELECT INBOX\r\n")
			s.SetReadDeadline(time.Now().Add(time.Second))
			b, _ := io.ReadAll(s)
			return v, took, string(b)
		}
		if v, _, got := try("imap/1", testPassword, 1); v != passwords.Correct || !strings.HasPrefix(got, "a OK ") {
			t.Fatalf("the right password: verdict %d, %q", v, got)
		}
		// The address changes each time, because the home also throttles the node as a whole.
		for i, want := range []time.Duration{1, 2, 4, 8, 16} {
			service := []string{"imap/1", "submission/1"}[i%2]
			if v, took, got := try(service, "guess", byte(10+i)); v != passwords.Incorrect || took != want*time.Second || got != "" {
				t.Errorf("guess %d at %s: verdict %d after %v, want %d s; then %q", i+1, service, v, took, want, got)
			}
		}
	})
}

// A phone that loses its network in the middle of a large message leaves the bytes in the stream between the two
// offices.
func TestStalledClientsDoNotBlockOthers(t *testing.T) {
	runScenario(t, 2, func(w *World) {
		names := w.Names()
		home, front := names[1], names[0]
		c, err := w.LogInAs(front, home, testPassword)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		large := sizedText("a@example.net", home+"@"+Domain, "large", 8<<20)
		a := c.Append("Drafts", int64(len(large)), nil)
		io.WriteString(a, large)
		a.Close()
		if _, err := a.Wait(); err != nil {
			t.Fatal(err)
		}
		for range 20 {
			raw, err := w.dial(t.Context(), netip.AddrPortFrom(w.Office(front).Addr, 50000), netip.AddrPortFrom(w.Office(front).Addr, 143).String())
			if err != nil {
				t.Fatal(err)
			}
			defer raw.Close()
			raw.(*conn).SetReadWindow(64 << 10)
			fmt.Fprintf(raw, "a STARTTLS\r\n")
			for r := bufio.NewReader(raw); err == nil; {
				if line, _ := r.ReadString('\n'); strings.HasPrefix(line, "a ") {
					break
				}
			}
			s := tls.Client(raw, clientTLS)
			fmt.Fprintf(s, "a LOGIN %s@%s %s\r\nb SELECT Drafts\r\nc FETCH 1 BODY[]\r\n", home, Domain, testPassword)
		}
		time.Sleep(10 * time.Second)
		began := time.Now()
		if err := c.Noop().Wait(); err != nil || time.Since(began) > time.Second {
			t.Errorf("another session: %v after %v", err, time.Since(began))
		}
		if err := w.Submit(home, "a@example.net", front+"@"+Domain, "meanwhile"); err != nil {
			t.Error(err)
		}
		w.Until("mail between the two offices arrives", 5*time.Second,
			func() bool { all, err := w.Inbox(front); return err == nil && slices.Contains(all, "meanwhile") })
	})
}
