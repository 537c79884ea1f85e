package simtest

import (
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/security/factors/factorstest"
)

// The other checks sign in with Eva's main password alone, so a second user, Vera, has the second factor
// and the app password. She works at Eva's office, and every event that happens to Eva happens to her too.

const (
	codeStep      = 30 * time.Second
	veraRule      = "lifecycle"
	deniedNetwork = "198.18.0.0/16"
	deniedClient  = "198.18.0.1"
)

// securityModel is the model of Vera's credentials.
type securityModel struct {
	vera      *account
	newcomers []*account // they have, or had, one of her addresses

	app        *authenticatorApp // nil while she has no second factor; the first recovery code is used
	lastCodeAt time.Time         // the start of the time step of the last code that she has used

	appPassword     string // "" while she has none
	revokedPassword string

	session       *webSession
	endedSessions []*webSession
	clients       byte // the number of client addresses used
}

// addSecurityUser adds a user that only the checks in this file sign in.
func (l *lifecycle) addSecurityUser(role, local, home string) *account {
	a := l.addUser(role, local, home)
	a.isSecurityOnly = true
	return a
}

// configureSecurity gives Vera her credentials, a session that "Sign out everywhere" has ended, and an access rule.
func (l *lifecycle) configureSecurity() {
	s := &l.security
	s.vera = l.addSecurityUser("vera", "vera", l.eva.home)
	l.must(api.AddAccessRule.Do(Ctx(), l.admin(), apitypes.NewAccessRule{Name: veraRule, Action: apitypes.AccessDeny,
		When: apitypes.AccessConditions{Users: []string{l.address(s.vera)}, Groups: []string{l.at("sales")},
			ConnectedTo: []string{"hq", "brno"}, Networks: []string{deniedNetwork}}}))
	l.w.setTwoFactor("optional", 0)
	l.enrollVera()
	l.must(api.SignOutEverywhere.Do(Ctx(), l.admin(), l.address(s.vera)))
	s.endSession()
	l.createVeraAppPassword()
}

func (s *securityModel) endSession() {
	if s.session != nil {
		s.endedSessions, s.session = append(s.endedSessions, s.session), nil
	}
}

// close records what both offboarding and deletion end.
func (s *securityModel) close() {
	if s.endSession(); s.appPassword != "" {
		s.revokedPassword, s.appPassword = s.appPassword, ""
	}
}

func (l *lifecycle) renameVera() { l.rename(l.security.vera, "vera") }

func (l *lifecycle) addVeraNewcomer(local string) {
	l.security.newcomers = append(l.security.newcomers, l.addSecurityUser("the new "+local, local, "hq"))
}

func (l *lifecycle) reuseVeraAlias()   { l.addVeraNewcomer(l.removeAlias(l.security.vera)) }
func (l *lifecycle) reuseVeraAddress() { l.addVeraNewcomer(l.security.vera.local) }

// moveVera moves her to Eva's office.
func (l *lifecycle) moveVera() {
	if vera := l.security.vera; vera.home != l.eva.home {
		l.move(l.address(vera), vera.home, l.eva.home)
		vera.home = l.eva.home
	}
}

func (l *lifecycle) offboardVera() {
	s := &l.security
	l.must(api.OffboardUser.Do(Ctx(), l.admin(), apitypes.Offboarding{Address: l.address(s.vera)}))
	s.vera.isOffboarded, s.app = true, nil
	s.close()
}

func (l *lifecycle) undoVeraOffboarding() {
	l.must(api.UndoOffboarding.Do(Ctx(), l.admin(), l.address(l.security.vera)))
	l.security.vera.isOffboarded = false
}

// deleteVera leaves her second factor in the model, because a restore brings back the password too.
func (l *lifecycle) deleteVera() {
	s := &l.security
	l.must(api.DeleteUser.Do(Ctx(), l.admin(), l.address(s.vera)))
	s.vera.isDeleted = true
	s.close()
}

func (l *lifecycle) restoreVera() {
	vera := l.security.vera
	if newcomer := l.owner(l.address(vera)); newcomer != nil {
		l.rename(newcomer, "newcomer")
		l.removeAlias(newcomer)
	}
	l.must(api.RestoreUser.Do(Ctx(), l.admin(), l.address(vera)))
	vera.isDeleted = false
}

// enterMainPassword passes the first step of a sign-in at the user's home.
func (l *lifecycle) enterMainPassword(a *account) *formBrowser {
	l.t.Helper()
	form := url.Values{"name": {l.address(a)}, "password": {testPassword}, "next": {"/me"}}
	return l.w.Office(a.home).newBrowser().open("/me/login", form)
}

// canSubmit reports whether a password opens submission. Each attempt comes from a new address, so that none is delayed.
func (l *lifecycle) canSubmit(office, address, password string) bool {
	l.security.clients++
	return l.canSubmitFrom(netip.AddrFrom4([4]byte{198, 19, 0, l.security.clients}), office, address, password)
}

func (l *lifecycle) canSubmitFrom(from netip.Addr, office, address, password string) bool {
	c, err := l.w.smtpFrom(from, office, 587, address, password)
	if err == nil {
		c.close()
	}
	return err == nil
}

// enrollVera sets up an authenticator app, for which the password must be enough, and uses a recovery code.
func (l *lifecycle) enrollVera() {
	s := &l.security
	b := l.enterMainPassword(s.vera).expect(settingsPage).open("/me/two-factor/change?action=add", nil)
	s.app = new(b.setUpApp(s.vera.local))
	s.lastCodeAt = s.app.enrolledAt.Truncate(codeStep)
	l.w.Until("all offices know Vera's second factor", time.Minute, l.w.Equal)
	s.session = l.enterMainPassword(s.vera).submit(`name="code"`, "code", s.app.recoveryCodes[0]).expect(settingsPage).session()
}

// createVeraAppPassword creates an app password and uses it for IMAP, which no later check does.
func (l *lifecycle) createVeraAppPassword() {
	const saveDelay = 10 * time.Second // of the sign-in history
	s := &l.security
	created, err := api.CreateAppPassword.Call(Ctx(), l.admin(), apitypes.AppPasswordRequest{Address: l.address(s.vera), Name: "Phone"})
	l.must(err)
	s.appPassword = created.Password
	l.w.Until("all offices know Vera's app password", time.Minute, l.w.Equal)
	c := l.dialIMAP(s.vera.home, clientTLS)
	defer c.Close()
	l.must(c.Login(l.address(s.vera), s.appPassword).Wait())
	time.Sleep(saveDelay + time.Second)
}

// checkSecurity checks Vera's credentials, and replaces those that an event has removed.
func (l *lifecycle) checkSecurity() {
	s, hq := &l.security, l.w.Office("hq")
	for i, session := range s.endedSessions {
		if status := session.status(hq, "/me", nil); status != http.StatusSeeOther {
			l.t.Errorf("Vera's ended session %d gets status %d", i+1, status)
		}
	}
	if s.revokedPassword != "" && l.canSubmit("hq", l.address(s.vera), s.revokedPassword) {
		l.t.Error("Vera's revoked app password works")
	}
	l.checkVeraNewcomers()
	l.checkAccessRule()
	if s.vera.isDeleted {
		return
	}
	l.checkListedCredentials(s.vera, s.app != nil, s.appPassword != "")
	if s.vera.isOffboarded {
		return
	}
	if s.app == nil {
		l.enrollVera()
	} else {
		l.checkSecondStep()
	}
	if s.appPassword == "" {
		l.createVeraAppPassword()
	}
	address := l.address(s.vera)
	if !l.canSubmit("hq", address, s.appPassword) {
		l.t.Error("Vera's app password does not work")
	}
	if l.canSubmit("hq", address, testPassword) {
		l.t.Error("Vera's main password opens submission")
	}
	if l.canSubmitFrom(netip.MustParseAddr(deniedClient), "hq", address, s.appPassword) {
		l.t.Error("the access rule does not stop Vera")
	}
}

// checkListedCredentials checks what administrators see of a user's credentials, including the app password's last use.
func (l *lifecycle) checkListedCredentials(a *account, hasFactor, hasAppPassword bool) {
	sessions, err := api.UserSessions.Call(Ctx(), l.admin(), l.address(a))
	if l.must(err); sessions.HasSecondFactor != hasFactor {
		l.t.Errorf("%s has a second factor: %v, want %v", a.role, sessions.HasSecondFactor, hasFactor)
	}
	list, err := api.AppPasswords.Call(Ctx(), l.admin(), l.address(a))
	l.must(err)
	var got, want []string
	for _, p := range list.AppPasswords {
		if p.LastUsed != nil && slices.Contains(p.LastUsed.Protocols, "imap") {
			p.Name += ", used for IMAP"
		}
		got = append(got, p.Name)
	}
	if hasAppPassword {
		want = []string{"Phone, used for IMAP"}
	}
	l.compare("the app passwords of "+a.role, got, want)
}

// checkSecondStep checks that used codes stay used, and that a new one works. It never waits for a time step: it uses
// the next step's code, which stays valid for at least a minute, and so usually outlasts the next event.
func (l *lifecycle) checkSecondStep() {
	s := &l.security
	b := l.enterMainPassword(s.vera)
	if b.submit(`name="code"`, "code", s.app.recoveryCodes[0]); strings.Contains(b.page, settingsPage) {
		l.t.Fatal("Vera's used recovery code works again")
	}
	if time.Since(s.lastCodeAt) < 2*codeStep-time.Second { // an expired code would count as a guess
		b.submit(`name="code"`, "code", factorstest.Code(s.app.secret, s.lastCodeAt)).expect("This code has already been used.")
	}
	if next := time.Now().Truncate(codeStep).Add(codeStep); next.After(s.lastCodeAt) {
		s.session, s.lastCodeAt = b.submit(`name="code"`, "code", factorstest.Code(s.app.secret, next)).expect(settingsPage).session(), next
	}
}

// checkVeraNewcomers checks that nothing of Vera's has passed to the new owners of her addresses.
func (l *lifecycle) checkVeraNewcomers() {
	s := &l.security
	for _, a := range s.newcomers {
		l.checkListedCredentials(a, false, false)
		if !l.canSubmitFrom(netip.MustParseAddr(deniedClient), "hq", l.address(a), testPassword) {
			l.t.Errorf("Vera's second factor or access rule applies to %s", a.role)
		}
		if s.appPassword != "" && l.canSubmit("hq", l.address(a), s.appPassword) {
			l.t.Errorf("Vera's app password works for %s", a.role)
		}
		history, err := api.SearchSignIns.Call(Ctx(), l.admin(), apitypes.SignInSearch{Account: l.address(a), Protocol: "web"})
		if l.must(err); len(history.SignIns) > 0 {
			l.t.Errorf("the history of %s has Vera's sign-ins: %+v", a.role, history.SignIns)
		}
	}
}

// checkAccessRule checks that the rule follows its user, its group and its offices.
func (l *lifecycle) checkAccessRule() {
	list, err := api.AccessRules.Call(Ctx(), l.admin())
	l.must(err)
	i := slices.IndexFunc(list.Rules, func(r apitypes.AccessRule) bool { return r.Name == veraRule })
	if i < 0 {
		l.t.Fatalf("the access rule is lost: %+v", list.Rules)
	}
	when := list.Rules[i].When
	if vera := l.security.vera; !vera.isDeleted {
		l.compare("the access rule's users", when.Users, []string{l.address(vera)})
	}
	l.compare("the access rule's groups", when.Groups, []string{l.at("sales")})
	isGone := func(office string) bool { return strings.HasPrefix(office, apitypes.DeletedPrefix) }
	l.compare("the access rule's offices", slices.DeleteFunc(when.ConnectedTo, isGone),
		slices.DeleteFunc([]string{"hq", "brno"}, func(office string) bool { return !slices.Contains(l.officesExcept(), office) }))
	for a, want := range map[*account]bool{l.olga: false, l.dana: true} { // only Olga is in the group
		verdict, err := api.TestAccess.Call(Ctx(), l.admin(),
			apitypes.AccessTest{User: l.address(a), From: deniedClient, Protocol: "imap", Office: "hq"})
		if l.must(err); verdict.Allowed != want {
			l.t.Errorf("the access rule allows %s: %v, want %v", a.role, verdict.Allowed, want)
		}
	}
}
