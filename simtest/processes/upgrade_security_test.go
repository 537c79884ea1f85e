package processes

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/demo"
	"posthouse/appliance/security/factors/factorstest"
)

// signInSecurity follows two-factor authentication, app passwords, access rules and the ban on external
// forwarding.
type signInSecurity struct {
	*workload
	old, current string
	// remote works at praha, which stays updated, and local at plzen, which rolls back.
	remote, local  securedUser
	releaseSession *webSession
}

const forwardingBan = "the ban on external forwarding"

type securedUser struct {
	demo.User
	codeSecret, appPassword string
}

// newSignInSecurity creates the users and signs a colleague in. All offices still run the release, which also
// creates the credentials.
func newSignInSecurity(w *workload, old, current string) *signInSecurity {
	w.t.Helper()
	add := func(office string) securedUser {
		u := demo.User{Address: "treasurer-" + office + "@company.test", Password: "seven green boats", Home: office}
		w.typed("hq", u.Password+"\n", "user", "add", u.Address, "--office", office)
		return securedUser{User: u}
	}
	s := &signInSecurity{workload: w, old: old, current: current, remote: add("praha"), local: add("plzen")}
	s.turnOn()
	s.releaseSession, _ = s.enterPassword(w.User("praha", 1), "plzen")
	s.checkOpensPages("the release's session", s.releaseSession, true)
	return s
}

// newBrowser returns a browser that is not signed in.
func (s *signInSecurity) newBrowser(office string) *webSession {
	v := s.visitor(s.t, office)
	return &webSession{t: s.t, client: v.Client, origin: v.at}
}

// enterPassword passes the first step of a sign-in. The page is empty if the response is a refusal.
func (s *signInSecurity) enterPassword(u demo.User, office string) (*webSession, webPage) {
	b, form := s.newBrowser(office), url.Values{"name": {u.Address}, "password": {u.Password}, "next": {"/me"}}
	page, err := b.request("POST", "/me/login", "application/x-www-form-urlencoded", []byte(form.Encode()))
	if err != nil {
		s.t.Logf("%s signs in at %s: %.300v", u.Address, office, err)
	}
	return b, page
}

// checkOpensPages checks whether a browser is signed in.
func (s *signInSecurity) checkOpensPages(what string, b *webSession, want bool) {
	s.t.Helper()
	s.checkSettingsPage(what, b, nil, want)
}

// checkSettingsPage requests the Settings page, with HTTP Basic authentication unless u is nil. It waits for a definite answer.
func (s *signInSecurity) checkSettingsPage(what string, b *webSession, u *demo.User, want bool) {
	s.t.Helper()
	s.eventually(what+" gets an answer", func() error {
		r, err := http.NewRequestWithContext(s.t.Context(), "GET", b.origin+"/me", nil)
		s.must(err)
		if r.Header.Set("Accept", "text/html"); u != nil {
			r.SetBasicAuth(u.Address, u.Password)
		}
		w, err := b.client.Do(r)
		if err != nil {
			return err
		}
		defer w.Body.Close()
		if _, err := io.Copy(io.Discard, w.Body); err != nil {
			return err
		}
		if w.StatusCode >= http.StatusInternalServerError || w.StatusCode == http.StatusTooManyRequests {
			return fmt.Errorf("status %s", w.Status)
		}
		if got := w.StatusCode == http.StatusOK && w.Request.URL.Path == "/me"; got != want {
			s.t.Errorf("%s opens pages: %v, want %v (%s at %s)", what, got, want, w.Status, w.Request.URL)
		}
		return nil
	})
}

// submitStep posts the form of a step of two-factor authentication.
func (s *webSession) submitStep(page webPage, changes url.Values) webPage {
	s.t.Helper()
	if page.root == nil {
		s.t.Fatal("the password was refused")
	}
	for n := range page.root.Descendants() {
		if action, _ := nodeAttr(n, "action"); n.Data == "form" && formValues(n).Has("ticket") {
			return s.submit(page, action, changes)
		}
	}
	s.t.Fatalf("%s is no step of two-factor authentication: %s", page.url, nodeText(page.root))
	return page
}

// settingChanges returns the operations that turn features on, by their names.
func (s *signInSecurity) settingChanges(office string) map[string]func() error {
	ctx, client := s.t.Context(), s.API(office)
	return map[string]func() error{
		"two-factor authentication": func() error {
			return api.ChangeSettings.Do(ctx, client, apitypes.SettingsChange{TwoFactor: new("optional")})
		},
		forwardingBan: func() error {
			return api.ChangeSettings.Do(ctx, client, apitypes.SettingsChange{ExternalForwarding: new(apitypes.ForwardingForbid)})
		},
		"access rules": func() error {
			return api.AddAccessRule.Do(ctx, client, apitypes.NewAccessRule{Action: apitypes.AccessDeny,
				When: apitypes.AccessConditions{Users: []string{s.remote.Address}, Protocols: []string{"dav"}}})
		},
		"app passwords": func() error {
			created, err := api.CreateAppPassword.Call(ctx, client, apitypes.AppPasswordRequest{Address: s.remote.Address, Name: "Phone"})
			s.remote.appPassword = created.Password
			return err
		},
	}
}

// checkReleaseSession checks that updating all offices has signed nobody out.
func (s *signInSecurity) checkReleaseSession() {
	s.t.Helper()
	s.checkOpensPages("the release's session after the update", s.releaseSession, true)
}

// enroll sets up an authenticator app.
func (s *signInSecurity) enroll(u *securedUser) {
	s.t.Helper()
	b, _ := s.enterPassword(u.User, u.Home)
	page := b.submitStep(b.get("/me/two-factor/change?action=add"), url.Values{"step": {"app"}})
	for n := range page.root.Descendants() {
		if id, _ := nodeAttr(n, "id"); id == "key" {
			u.codeSecret = strings.ReplaceAll(nodeText(n), " ", "")
		}
	}
	b.submitStep(page, url.Values{"code": {factorstest.Code(u.codeSecret, time.Now())}})
	s.Barrier(u.Home)
}

// turnOn turns on the features that do not affect the workload, and enrolls both users.
func (s *signInSecurity) turnOn() {
	s.t.Helper()
	for name, change := range s.settingChanges("hq") {
		if name != forwardingBan {
			s.must(change())
		}
	}
	s.enroll(&s.remote)
	s.enroll(&s.local)
}

// rollBackAndUpdate turns the remaining features on, and has plzen run the release and then the current program. It is separate
// from the workload's rollback, whose users forward their mail externally. It calls afterReplacing after both replacements.
func (s *signInSecurity) rollBackAndUpdate(afterReplacing func()) {
	s.t.Helper()
	pop3 := s.openPOP3()
	s.checkPOP3(pop3, " messages (")
	s.must(s.settingChanges("hq")[forwardingBan]())

	s.replace("plzen", s.old)
	s.agree(30*time.Second, three...)
	s.checkPOP3(pop3, " messages (")
	s.must(s.setPOP3("hq", false))
	s.checkMainPasswordIsRefused(s.remote)
	s.checkAppPasswordOpensNoPage()
	weak, _ := s.enterPassword(s.local.User, "plzen")
	s.checkOpensPages("the password at a home that runs the release", weak, false)
	s.must(api.ChangeSettings.Do(s.t.Context(), s.API("hq"), apitypes.SettingsChange{ExternalForwarding: new(apitypes.ForwardingAllow)}))
	s.checkSameState()
	afterReplacing()

	s.replace("plzen", s.current)
	s.agree(30*time.Second, three...)
	for _, u := range []securedUser{s.remote, s.local} {
		s.checkMainPasswordIsRefused(u)
		b, page := s.enterPassword(u.User, "plzen")
		b.submitStep(page, url.Values{"code": {factorstest.Code(u.codeSecret, time.Now().Add(30*time.Second))}}) // never the enrollment's
		s.checkOpensPages("the code of "+u.Address, b, true)
	}
	s.checkAppPasswordOpensNoPage()
	phone := s.remote.User
	phone.Password = s.remote.appPassword
	s.must(s.logsIn(phone.Address, phone.Password, "plzen"))
	if code, text := s.dav(phone, "plzen", "PROPFIND", "calendar/", ""); code != http.StatusForbidden {
		s.t.Errorf("the access rule does not refuse CalDAV: %d %.300s", code, text)
	}
	s.checkSameState()
	afterReplacing()
}

// checkMainPasswordIsRefused checks that the password of an enrolled user opens neither mail nor pages through plzen.
func (s *signInSecurity) checkMainPasswordIsRefused(u securedUser) {
	s.t.Helper()
	s.eventually("plzen reaches "+u.Home, func() error { // a refusal must not be due to the restart
		colleague := s.User(u.Home, 1)
		return s.logsIn(colleague.Address, colleague.Password, "plzen")
	})
	if s.logsIn(u.Address, u.Password, "plzen") == nil {
		s.t.Errorf("the main password of %s opens IMAP", u.Address)
	}
	s.checkOpensNoPage("the main password of "+u.Address, u.User)
}

func (s *signInSecurity) checkAppPasswordOpensNoPage() {
	s.t.Helper()
	s.checkOpensNoPage("the app password", demo.User{Address: s.remote.Address, Password: s.remote.appPassword})
}

// checkOpensNoPage tries a password at plzen, in the form and with HTTP Basic authentication.
func (s *signInSecurity) checkOpensNoPage(what string, u demo.User) {
	s.t.Helper()
	b, _ := s.enterPassword(u, "plzen")
	s.checkOpensPages(what+" in the form", b, false)
	s.checkSettingsPage(what+" in a header", s.newBrowser("plzen"), &u, false)
}

// checkSameState checks that plzen serves with the same domain state as hq.
func (s *signInSecurity) checkSameState() {
	s.t.Helper()
	s.eventually("plzen has the domain state of hq", func() error {
		hq, err := s.Status("hq")
		if err != nil {
			return err
		}
		plzen, err := s.Status("plzen")
		if err == nil && (plzen.State != "serving" || plzen.AppliedIndex != hq.AppliedIndex || plzen.StateHash != hq.StateHash) {
			err = fmt.Errorf("plzen is %s with %s at %d, and hq has %s at %d", plzen.State, plzen.StateHash, plzen.AppliedIndex,
				hq.StateHash, hq.AppliedIndex)
		}
		return err
	})
}
