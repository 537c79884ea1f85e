package simtest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/emersion/go-imap/v2/imapclient"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// appPasswordStory runs in a company whose offices hq and praha are master candidates, while plzen is branch-only.
func appPasswordStory(t *testing.T, withPages bool, f func(t *testing.T, w *World)) {
	t.Helper()
	runMesh(t, []string{"hq", "praha", "plzen"}, func(t *testing.T, w *World) {
		if err := api.ChangeNode.Do(Ctx(), w.Office("hq").API(), apitypes.NodeChange{Name: "plzen", Candidate: new(false)}); err != nil {
			t.Fatal(err)
		}
		for _, o := range w.Offices {
			if withPages {
				o.enableWeb()
			}
		}
		w.Until("all offices agree and are connected", time.Minute, func() bool {
			return w.Equal() && !slices.ContainsFunc(w.Offices, func(o *Office) bool {
				s := o.Status()
				return s.Master != "hq" || slices.ContainsFunc(s.Members, func(m apitypes.Member) bool { return m.State != serving })
			})
		})
		f(t, w)
	})
}

// newAppPassword creates an app password as an administrator at hq, and waits until all offices know it.
func newAppPassword(t *testing.T, w *World, user, name string) apitypes.NewAppPassword {
	t.Helper()
	p, err := api.CreateAppPassword.Call(Ctx(), w.Office("hq").API(), apitypes.AppPasswordRequest{Address: user + "@" + Domain, Name: name})
	if err != nil {
		t.Fatal(err)
	}
	w.Until("all offices know the app password", time.Minute, w.Equal)
	return p
}

func listAppPasswords(t *testing.T, o *Office, user string) []apitypes.AppPassword {
	t.Helper()
	list, err := api.AppPasswords.Call(Ctx(), o.API(), user+"@"+Domain)
	if err != nil {
		t.Fatal(err)
	}
	return list.AppPasswords
}

// statusWithPassword returns the status of a request with HTTP Basic credentials.
func statusWithPassword(t *testing.T, o *Office, method, path, address, password string) int {
	t.Helper()
	r, err := http.NewRequest(method, "https://"+o.cfg.Host+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	r.SetBasicAuth(address, password)
	r.Header.Set("Depth", "0")
	transport := &http.Transport{DisableKeepAlives: true, TLSClientConfig: clientTLS,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return o.w.dial(ctx, netip.MustParseAddrPort("192.0.2.1:50000"), o.cfg.Listen.HTTPS)
		}}
	response, err := transport.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	return response.StatusCode
}

func sendWithPassword(w *World, office string, p apitypes.NewAppPassword, to, subject string) error {
	c, err := w.smtp(office, 587, p.Address, p.Password)
	if err != nil {
		return err
	}
	defer c.close()
	answers, err := c.send(p.Address, []string{to}, text(p.Address, to, subject))
	if err == nil && answers[0] != 250 {
		err = fmt.Errorf("the reply is %d", answers[0])
	}
	return err
}

func TestAppPasswordOpensClientsEverywhereAndNoPage(t *testing.T) {
	appPasswordStory(t, true, func(t *testing.T, w *World) {
		p := newAppPassword(t, w, "praha", "Phone")
		for _, o := range w.Offices {
			c, err := w.LogInAs(o.Name, "praha", p.Password)
			if err == nil {
				_, err = c.Select("INBOX", nil).Wait()
				c.Close()
			}
			if err != nil {
				t.Errorf("IMAP at %s: %v", o.Name, err)
			}
			if err := sendWithPassword(w, o.Name, p, "hq@"+Domain, "at "+o.Name); err != nil {
				t.Errorf("submission at %s: %v", o.Name, err)
			}
			if got := statusWithPassword(t, o, "PROPFIND", "/dav/", p.Address, p.Password); got != http.StatusMultiStatus {
				t.Errorf("DAV at %s: status %d", o.Name, got)
			}
			for path, want := range map[string]int{"/webmail": 403, "/calendar": 403, "/me": 403, "/me/app-passwords": 303} {
				if got := statusWithPassword(t, o, "GET", path, p.Address, p.Password); got != want {
					t.Errorf("%s at %s: status %d, want %d", path, o.Name, got, want)
				}
			}
			response := new(webSession).request(o, "/me/login", url.Values{"name": {p.Address}, "password": {p.Password}})
			if response.Body.Close(); response.StatusCode != http.StatusForbidden || len(response.Cookies()) > 0 {
				t.Errorf("the sign-in form at %s: %s with the cookies %v", o.Name, response.Status, response.Cookies())
			}
			if c, err := w.LogInAs(o.Name, "hq", p.Password); err == nil {
				c.Close()
				t.Errorf("at %s, the password opens another user's mailbox", o.Name)
			}
		}
		use := listAppPasswords(t, w.Office("praha"), "praha")[0].LastUsed
		if use == nil || use.From != "192.0.2.1" || !slices.Equal(use.Protocols, []string{"dav", "imap", "submission"}) {
			t.Errorf("the last use is %+v", use)
		}

		// No office has cached this one when the home fails.
		unused := newAppPassword(t, w, "praha", "Laptop")
		w.Kill("praha")
		w.expectUnverified("plzen", unused.Address) // a branch cannot vouch for a visitor
		for office, warning := range map[string]string{"hq": "", "plzen": "[Unverified sender] "} {
			if err := sendWithPassword(w, office, unused, "hq@"+Domain, "outage at "+office); err != nil {
				t.Fatalf("submission at %s while the home is down: %v", office, err)
			}
			w.Until("the message from "+office+" arrives", time.Minute, func() bool {
				subjects, _ := w.Inbox("hq")
				return slices.Contains(subjects, warning+"outage at "+office)
			})
		}
	})
}

// clientSession is an open IMAP or SMTP session that sends nothing.
type clientSession struct {
	name   string
	closed <-chan struct{}
	// check returns an error if the session no longer answers a command.
	check func() error
}

// openClientSessions opens, at each office, IMAP sessions in every state and an SMTP session.
func openClientSessions(t *testing.T, w *World, user, password string, willEnd bool) (all []clientSession) {
	t.Helper()
	for _, o := range w.Offices {
		for _, state := range []struct {
			folder string
			isIdle bool
		}{{"", false}, {"INBOX", false}, {"INBOX", true}, {"Shared/info", false}, {"Shared/info", true}} {
			name := fmt.Sprintf("IMAP of %s at %s (folder %q, IDLE %v)", user, o.Name, state.folder, state.isIdle)
			c, err := w.LogInAs(o.Name, user, password)
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			t.Cleanup(func() { c.Close() })
			// The client sends CAPABILITY in the background. During IDLE, that would block on a mutex and stop virtual time.
			synctest.Wait()
			if state.folder != "" {
				_, err = c.Select(state.folder, nil).Wait()
			}
			var idle *imapclient.IdleCommand
			if err == nil && state.isIdle {
				idle, err = c.Idle()
			}
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			all = append(all, clientSession{name, c.Closed(), func() error {
				if idle != nil {
					return errors.Join(idle.Close(), idle.Wait())
				}
				return c.Noop().Wait()
			}})
		}
		c, err := w.smtp(o.Name, 587, user+"@"+Domain, password)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.close)
		var closed <-chan struct{}
		if willEnd {
			closed = whenClosed(c)
		}
		all = append(all, clientSession{"SMTP of " + user + " at " + o.Name, closed, func() error { return c.must("NOOP", "250") }})
	}
	return all
}

// revokeAndMeasure revokes an app password and checks that its sessions end within two seconds of the request.
func revokeAndMeasure(t *testing.T, at *Office, p apitypes.NewAppPassword, sessions []clientSession) {
	t.Helper()
	const limit = 2 * time.Second
	began, took := time.Now(), make([]time.Duration, len(sessions))
	var wg sync.WaitGroup
	for i, s := range sessions {
		select {
		case <-s.closed:
			t.Fatalf("%s ended before the revocation", s.name)
		default:
		}
		wg.Go(func() {
			select {
			case <-s.closed:
			case <-time.After(time.Minute):
			}
			took[i] = time.Since(began)
		})
	}
	err := api.RevokeAppPassword.Do(Ctx(), at.API(), apitypes.AppPasswordRevocation{Address: p.Address, AppPassword: p.ID})
	if wg.Wait(); err != nil {
		t.Fatal(err)
	}
	for i, s := range sessions {
		if took[i] > limit {
			t.Errorf("%s was still open after %v", s.name, took[i])
		}
	}
	t.Logf("%d sessions of %s ended within %v of the request", len(sessions), p.Address, slices.Max(took))
}

func TestRevokedAppPasswordEndsItsSessionsWithinTwoSeconds(t *testing.T) {
	appPasswordStory(t, false, func(t *testing.T, w *World) {
		hq, praha := w.Office("hq"), w.Office("praha")
		if err := api.CreateSharedMailbox.Do(Ctx(), hq.API(), apitypes.SharedMailboxChange{Address: "info@" + Domain, Home: new("hq"),
			Add: []string{"praha@" + Domain, "plzen@" + Domain}}); err != nil {
			t.Fatal(err)
		}
		for _, name := range w.Names() {
			w.Slow(50*time.Millisecond, name).FromAll()
		}
		for _, user := range []string{"praha", "plzen"} { // hosted at a candidate and at a branch-only office
			lost, kept := newAppPassword(t, w, user, "Phone"), newAppPassword(t, w, user, "Laptop")
			others := append(openClientSessions(t, w, user, kept.Password, false), openClientSessions(t, w, user, testPassword, false)...)
			revokeAndMeasure(t, praha, lost, openClientSessions(t, w, user, lost.Password, true))
			for _, s := range others {
				if err := s.check(); err != nil {
					t.Errorf("with another password, %s: %v", s.name, err)
				}
			}
			for _, o := range w.Offices {
				if err := sendWithPassword(w, o.Name, lost, "hq@"+Domain, "revoked"); err == nil || !strings.Contains(err.Error(), ": 535 ") {
					t.Errorf("the revoked password at %s: %v", o.Name, err)
				}
			}
		}

		// While the home is down, the other offices serve submission themselves.
		p := newAppPassword(t, w, "plzen", "Tablet")
		w.Kill("plzen")
		var sessions []clientSession
		for _, o := range []*Office{hq, praha} {
			c, err := w.smtp(o.Name, 587, p.Address, p.Password)
			if err != nil {
				t.Fatal(err)
			}
			defer c.close()
			sessions = append(sessions, clientSession{name: "SMTP at " + o.Name + " while the home is down", closed: whenClosed(c)})
		}
		revokeAndMeasure(t, hq, p, sessions)
	})
}

// whenClosed returns a channel that is closed when the server ends an SMTP session. It consumes all further replies.
func whenClosed(c *client) <-chan struct{} {
	closed := make(chan struct{})
	go func() {
		defer close(closed)
		io.Copy(io.Discard, c.r)
	}()
	return closed
}

func TestAppPasswordsAddedAtTwoOfficesAtOnceAreAllKept(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		const address = "plzen@" + Domain
		add := func(o *Office, name string) error {
			return api.CreateAppPassword.Do(Ctx(), o.API(), apitypes.AppPasswordRequest{Address: address, Name: name})
		}
		var wg sync.WaitGroup
		var want []string
		for i := range 20 {
			name := fmt.Sprintf("%02d%s", i, strings.Repeat("ž", 39)) // the longest names must fit
			want = append(want, name)
			wg.Go(func() {
				if err := add(w.Offices[i%2], name); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		w.Until("the offices agree", time.Minute, w.Equal)
		for _, o := range w.Offices {
			var got []string
			for _, p := range listAppPasswords(t, o, "plzen") {
				got = append(got, p.Name)
			}
			if slices.Sort(got); !slices.Equal(got, want) {
				t.Errorf("%s has %q", o.Name, got)
			}
			if err := add(o, "One more"); err == nil || !strings.Contains(err.Error(), "at most 20 app passwords") {
				t.Errorf("the 21st at %s: %v", o.Name, err)
			}
		}
	})
}
