package simtest

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// request sends a GET request to an office, or a POST if form is not nil. It retries while the port is closed.
func (s *webSession) request(o *Office, path string, form url.Values) *http.Response {
	o.w.tb.Helper()
	method := http.MethodGet
	if form != nil {
		method = http.MethodPost
	}
	r, err := http.NewRequest(method, "https://"+o.cfg.Host+path, strings.NewReader(form.Encode()))
	if err != nil {
		o.w.tb.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.Header.Set("Sec-Fetch-Site", "same-origin")
	for _, c := range s.cookies {
		r.AddCookie(c)
	}
	transport := &http.Transport{DisableKeepAlives: true, TLSClientConfig: clientTLS,
		DialContext: func(ctx context.Context, _, _ string) (conn net.Conn, err error) {
			for range 1000 {
				if conn, err = o.w.dial(ctx, netip.MustParseAddrPort("192.0.2.1:50000"), o.cfg.Listen.HTTPS); err == nil {
					break
				}
				time.Sleep(time.Millisecond)
			}
			return conn, err
		}}
	response, err := transport.RoundTrip(r)
	if err != nil {
		o.w.tb.Fatal(err)
	}
	return response
}

// status returns the first status code other than 503.
func (s *webSession) status(o *Office, path string, form url.Values) int {
	o.w.tb.Helper()
	for range 1000 {
		response := s.request(o, path, form)
		if response.Body.Close(); response.StatusCode != http.StatusServiceUnavailable {
			return response.StatusCode
		}
		time.Sleep(10 * time.Millisecond)
	}
	return http.StatusServiceUnavailable
}

func (o *Office) signIn(user string) *webSession {
	o.w.tb.Helper()
	response := new(webSession).request(o, "/me/login", url.Values{"name": {user + "@" + Domain}, "password": {testPassword}})
	if response.Body.Close(); response.StatusCode != http.StatusSeeOther {
		o.w.tb.Fatalf("%s signs in at %s: %s", user, o.Name, response.Status)
	}
	return &webSession{response.Cookies()}
}

func TestAccessEndsForStreamsAndAtARestartedOffice(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		hq, plzen := w.Office("hq"), w.Office("plzen")
		hq.enableWeb()
		plzen.enableWeb()
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		newUser := func(name string) *webSession {
			must(w.addUser("hq", name, "plzen"))
			time.Sleep(time.Second)
			return hq.signIn(name)
		}
		yes, password := true, "another-password"
		endings := []struct {
			name string
			end  func(address string, s *webSession) error
		}{
			{"disabled", func(address string, _ *webSession) error {
				return api.ChangeUser.Do(Ctx(), hq.API(), apitypes.UserChange{Address: address, Disabled: &yes})
			}},
			{"password", func(address string, _ *webSession) error {
				return api.ChangeUser.Do(Ctx(), hq.API(), apitypes.UserChange{Address: address, Password: &password})
			}},
			{"deleted", func(address string, _ *webSession) error { return api.DeleteUser.Do(Ctx(), hq.API(), address) }},
			{"signedout", func(_ string, s *webSession) error { return s.request(hq, "/me/logout", url.Values{}).Body.Close() }},
			{"offboarded", func(address string, _ *webSession) error {
				return api.OffboardUser.Do(Ctx(), hq.API(), apitypes.Offboarding{Address: address})
			}},
		}
		for _, ending := range endings {
			session := newUser(ending.name)
			ended := make(chan bool, 2)
			for _, o := range w.Offices {
				stream := session.request(o, "/webmail/events", nil)
				defer stream.Body.Close()
				go func() {
					io.Copy(io.Discard, stream.Body)
					ended <- true
				}()
			}
			if time.Sleep(time.Second); len(ended) > 0 {
				t.Fatalf("%s: a stream ended during the session", ending.name)
			}
			must(ending.end(ending.name+"@"+Domain, session))
			if time.Sleep(2 * time.Second); len(ended) != 2 {
				t.Errorf("%s: %d of 2 streams ended", ending.name, len(ended))
			}
		}

		// The same events, except for offboarding, which needs the home, happen while the home is off.
		endings = endings[:4]
		unaffected, sessions := hq.signIn("plzen"), map[string]*webSession{}
		for _, ending := range endings {
			sessions[ending.name] = newUser(ending.name + "2")
		}
		plzen.Stop()
		w.Until("hq is the master", time.Minute, func() bool { return w.addUser("hq", "probe", "hq") == nil })
		for _, ending := range endings {
			must(ending.end(ending.name+"2@"+Domain, sessions[ending.name]))
		}
		time.Sleep(2 * time.Minute)
		w.Slow(100*time.Millisecond, "plzen").From("hq")
		start := time.Now()
		plzen.Start()
		imap := make(chan bool)
		go func() {
			accepted := false
			for range 20 {
				if c, err := w.LogInAs("plzen", "password2", testPassword); err == nil {
					accepted = true
					c.Close()
				}
				if time.Sleep(100 * time.Millisecond); time.Since(start) > 2*time.Second {
					break
				}
			}
			imap <- accepted
		}()
		for _, name := range []string{"signedout", "disabled", "password", "deleted"} {
			if code := sessions[name].status(plzen, "/me", nil); code != http.StatusSeeOther {
				t.Errorf("%s: the old session gets status %d", name, code)
			}
		}
		t.Logf("caught up after %v", time.Since(start))
		if code := unaffected.status(plzen, "/me", nil); code != http.StatusOK {
			t.Errorf("a valid session gets status %d", code)
		}
		if <-imap {
			t.Error("IMAP accepted the old password")
		}

		plzen.Stop()
		w.Cut("plzen").From("hq")
		start = time.Now()
		plzen.Start()
		if code := unaffected.status(plzen, "/me", nil); code != http.StatusOK || time.Since(start) > 5*time.Second {
			t.Errorf("an isolated office responds with status %d after %v", code, time.Since(start))
		}
	})
}

func TestTheOnlyOfficeDoesNotWaitToCatchUp(t *testing.T) {
	runMesh(t, []string{"hq"}, func(t *testing.T, w *World) {
		hq := w.Office("hq")
		hq.enableWeb()
		session := hq.signIn("hq")
		hq.Stop()
		start := time.Now()
		hq.Start()
		if code := session.status(hq, "/me", nil); code != http.StatusOK || time.Since(start) > time.Second {
			t.Errorf("status %d after %v", code, time.Since(start))
		}
	})
}

func TestMembersReleaseQuarantinedMailOfASharedMailbox(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		hq, plzen := w.Office("hq"), w.Office("plzen")
		plzen.enableWeb()
		listener, err := w.listen(hq.cfg.Rspamd) // in the simulated network
		if err != nil {
			t.Fatal(err)
		}
		rspamd := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			io.Copy(io.Discard, r.Body)
			io.WriteString(w, `{"action": "quarantine"}`)
		})}
		go rspamd.Serve(listener)
		defer rspamd.Close()
		const info, sender = "info@" + Domain, "zora@example.net"
		if err := errors.Join(w.addUser("hq", "outsider", "plzen"),
			api.CreateSharedMailbox.Do(Ctx(), hq.API(), apitypes.SharedMailboxChange{Address: info, Add: []string{"plzen@" + Domain}}),
			api.ChangeFilter.Do(Ctx(), hq.API(), apitypes.FilterChange{Settings: map[string]string{"check": "yes"}, Force: true})); err != nil {
			t.Fatal(err)
		}
		client, err := w.smtp("hq", 25, "", "")
		if err != nil {
			t.Fatal(err)
		}
		defer client.close()
		if codes, err := client.send(sender, []string{info, "hq@" + Domain}, text(sender, info, "doubtful")); err != nil || codes[0] != 250 {
			t.Fatal(codes, err)
		}
		time.Sleep(time.Second)
		_, page := plzen.browse("plzen", "/me/held", nil)
		id := regexp.MustCompile(`name="id" value="([^"]+)"`).FindStringSubmatch(page)
		if id == nil || !strings.Contains(page, "for "+info) {
			t.Fatalf("the member's quarantine:\n%s", page)
		}
		form := url.Values{"at": {"hq"}, "id": {id[1]}}
		if code, page := plzen.browse("outsider", "/me/held/deliver", form); code != http.StatusUnprocessableEntity ||
			strings.Contains(page, "doubtful") {
			t.Errorf("a user who is not a member gets status %d:\n%s", code, page)
		}
		if code, page := plzen.browse("plzen", "/me/held/deliver", form); code != http.StatusSeeOther {
			t.Fatalf("the member gets status %d:\n%s", code, page)
		}
		w.Until("the shared mailbox has the message", time.Minute, func() bool { return w.subjectsIn("plzen", "Shared/info") == "doubtful" })
		if left, err := api.Quarantine.Call(Ctx(), hq.API()); err != nil || len(left) != 1 || len(left[0].Recipients) != 1 {
			t.Errorf("the other recipient's copy must stay in quarantine: %+v, %v", left, err)
		}
	})
}
