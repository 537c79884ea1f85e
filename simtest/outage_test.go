package simtest

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/users/portal"
	"posthouse/mailstore/access"
)

const (
	replicaBanner = "This is a read-only copy as of"
	priceList     = "From: Jitka <jitka@kolb.example>\r\nTo: " + plzenUser + "\r\nSubject: prices\r\nMessage-ID: <prices@kolb.example>\r\n" +
		"MIME-Version: 1.0\r\nContent-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n\r\nThe list is ready.\r\n--b\r\n" +
		"Content-Type: application/octet-stream\r\nContent-Disposition: attachment; filename=list.bin\r\n\r\nbolts 12\r\n--b--\r\n"
)

// outageStory is a company whose office plzen has its replicas at hq. Its user has a message and an invitation.
type outageStory struct {
	*homeLoss
	hq, plzen, praha *Office
}

func newOutageStory(t *testing.T, w *World) outageStory {
	for _, o := range w.Offices {
		o.enableWeb()
		w.Until("the mesh is whole", time.Minute, w.isHealthy)
	}
	s := outageStory{newHomeLoss(t, w, "plzen", "hq"), w.Office("hq"), w.Office("plzen"), w.Office("praha")}
	w.deliverFromOutside(t, "jitka@kolb.example", plzenUser, priceList)
	s.hq.books("budget", plzenUser, time.Now().Add(3*time.Hour))
	s.replicate(s.plzen)
	return s
}

func (w *World) deliverFromOutside(t *testing.T, from, to, message string) {
	t.Helper()
	c, err := w.smtp("hq", 25, "", "")
	if err != nil {
		t.Fatal(err)
	}
	defer c.close()
	if codes, err := c.send(from, []string{to}, message); err != nil || codes[0] != 250 {
		t.Fatal(codes, err)
	}
}

func (s outageStory) killHome() {
	s.plzen.Kill()
	time.Sleep(time.Minute)
}

// dumpReplica returns the replica's folders with their counters, its messages with their flags, and its rows.
func (s outageStory) dumpReplica() string {
	node := s.hq.process().node
	mailbox := s.hq.mailbox(plzenUser)
	mail, err := node.LocalMail().Mailbox(mailbox)
	s.must(err)
	folders, err := mail.Folders(Ctx())
	s.must(err)
	var dump strings.Builder
	for _, folder := range folders {
		page, err := mail.Search(Ctx(), folder.Name, access.Query{}, 0, 100)
		s.must(err)
		fmt.Fprintf(&dump, "%+v\n", folder)
		for _, m := range page.Messages {
			fmt.Fprintln(&dump, m.Ref(), m.Flags)
		}
	}
	s.must(node.Rows().Scan("", func(key string, value []byte) bool {
		if strings.Contains(key, mailbox.String()+"/") {
			fmt.Fprintf(&dump, "%s %x\n", key, value)
		}
		return true
	}))
	return dump.String()
}

// forwardPrices returns the form that forwards the message with its attachment.
func forwardPrices(u *webmailUser, subject string) *webDraft {
	page := u.expect("/webmail/write?forward="+u.firstResult("prices"), "The list is ready.", "data-in-replica")
	draft := newWebDraft(subject, plzenUser, "praha@"+Domain)
	draft.Set("keep", u.capture(page, `name="keep" value="([^"]+)"`))
	draft.Set("answers", u.capture(page, `name="answers" value="([^"]+)"`))
	return draft
}

// awaitForwards checks that the recipient and Sent have each message once, with its attachment.
func (s outageStory) awaitForwards(subjects ...string) {
	s.t.Helper()
	time.Sleep(time.Minute)
	for user, folder := range map[string]string{"praha": "INBOX", "plzen": "Sent"} {
		messages := bySubject(s.t, s.w, "hq", user, folder)
		for _, subject := range subjects {
			if copies := messages[subject]; len(copies) != 1 || !strings.Contains(copies[0].text, "Ym9sdHMgMTI") {
				s.t.Errorf("%s of %s has %s as %v", folder, user, subject, copies)
			}
		}
	}
}

func TestOutageSessionsLeaveTheReplicaUnchanged(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		s := newOutageStory(t, w)
		atHome := s.plzen.openWebmail(t, "plzen")
		atHome.expect("/me", "https://"+s.hq.cfg.Host+"/webmail")
		atHome.submit("/me/signature", url.Values{"signature": {"Greetings from Plzen"}})
		atHome.post(newWebDraft("unfinished", plzenUser, "hq@"+Domain), "save")
		s.replicate(s.plzen)
		s.killHome()
		s.send(s.hq, "first")
		s.send(s.praha, "second")
		before := s.dumpReplica()

		for _, front := range []*Office{s.hq, s.praha} {
			u := front.openWebmail(t, "plzen")
			u.expect("/webmail?language=en", replicaBanner, "2 new messages will arrive later.")
			u.expect("/webmail?find=ready", "1 message found", "were not searched")
			u.expect("/calendar", replicaBanner, "<b>budget</b>")
			u.expect("/calendar?find=other", "Only your own events", "!<b>budget</b>")
			u.expect("/webmail?open="+u.firstResult("budget"), "<button disabled>Yes")
			u.expect("/webmail?open="+u.firstResult("unfinished"), "Hello")
			ref := u.firstResult("from:*@kolb.example")
			page := u.expect("/webmail?open="+ref, "The list is ready.", "This is not possible until", `!value="delete"`)
			u.expect(u.capture(page, `"(/webmail/file\?[^"]*part=[^"]*)"`), "bolts 12")
			u.expect("/webmail/write?answer="+ref, "Re: prices", "Greetings from Plzen")
			for _, action := range []string{"read", "flag", "delete", "erase", "snooze", "block", "yes"} {
				r := u.submit("/webmail/act", url.Values{"do": {action}, "id": {ref}})
				u.expect(r.location.RequestURI(), "<span>This is not possible until")
			}
			for _, path := range []string{"/webmail/folders", "/webmail/pictures", "/webmail/share", "/webmail/templates", "/calendar/event"} {
				if r := u.submit(path, url.Values{"conversations": {"off"}}); r.status < http.StatusConflict {
					t.Errorf("%s: status %d", path, r.status)
				}
			}
			draft := forwardPrices(u, "via-"+front.Name)
			u.post(draft, "save")
			u.post(draft, "send")
			u.expect(u.post(draft, "send").location.RequestURI(), "Message sent.")

			// The same numbers in a shared mailbox name another message.
			draft.Set("keep", strings.Replace(draft.Get("keep"), "/", "-7/", 1))
			if r := u.post(draft, "send"); !strings.Contains(r.body, "Attach the files again") {
				t.Errorf("an attachment of a shared mailbox: status %d", r.status)
			}
		}
		if c, err := w.LogInAs("hq", "plzen", testPassword); err == nil || !strings.Contains(err.Error(), "UNAVAILABLE") {
			t.Errorf("a mail client gets %v, %v", c, err)
		}
		if after := s.dumpReplica(); after != before || !strings.Contains(before, "cal/") {
			t.Errorf("the replica was:\n%s\nand is:\n%s", before, after)
		}
		s.plzen.Start()
		s.awaitForwards("via-hq", "via-praha")
		s.checkInbox(s.hq, "first", "prices", "second")
		s.praha.openWebmail(t, "plzen").expect("/webmail", "second", "!"+replicaBanner)
	})
}

func TestFailoverDuringAnOutageSessionLosesNothing(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		s := newOutageStory(t, w)
		s.killHome()
		s.send(s.praha, "queued")
		u := s.praha.openWebmail(t, "plzen")
		u.post(forwardPrices(u, "before"), "send")
		unsent := forwardPrices(u, "across")
		u.post(unsent, "save")
		s.failOver()
		w.Until("all offices know the new home", time.Minute, func() bool { return u.post(unsent, "save").status == http.StatusOK })
		u.undoToken(u.post(unsent, "send"))
		u.expect("/webmail", "prices", "!"+replicaBanner)
		s.plzen.Start()
		s.waitForHandover()
		s.awaitForwards("before", "across")
		s.checkInbox(s.hq, "prices", "queued")
	})
}

func TestAnOutageReplyThatIsRepeatedAtTheHomeLeavesOnce(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		s := newOutageStory(t, w)
		s.killHome()
		u := s.praha.openWebmail(t, "plzen")
		draft := forwardPrices(u, "repeated")
		u.post(draft, "send")

		s.plzen.Start()
		w.Until("the home serves the pages", time.Minute, func() bool { return !strings.Contains(u.get("/webmail").body, replicaBanner) })
		for range 2 { // at once, and after the copy has reached Sent
			if r := u.post(draft, "send"); !strings.Contains(alertText(r.body), "is being sent") {
				t.Errorf("the repetition has status %d: %s", r.status, alertText(r.body))
			}
			s.awaitForwards("repeated")
		}
	})
}

func TestAMessageThatABranchHasSentIsNotRepeatedAtTheHome(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		branch := w.Office("praha")
		branch.isBranchOnly = true
		branch.enableWeb()
		w.Until("the mesh is whole", time.Minute, w.isHealthy)
		u := branch.openWebmail(t, "plzen")
		draft := newWebDraft("repeated", plzenUser, "hq@"+Domain)
		w.expectUnverified("praha", plzenUser) // her home does not see the message

		for i, change := range []func(...string){w.Stop, w.Start} {
			change("plzen")
			time.Sleep(steady)
			isWarned := strings.Contains(u.get("/webmail/write").body, "This office cannot prove")
			if isHomeDown := i == 0; isWarned != isHomeDown {
				t.Errorf("the home is down: %t, but the author is warned: %t", isHomeDown, isWarned)
			}
			u.post(draft, "send")
			time.Sleep(steady)
			inbox := bySubject(t, w, "hq", "hq", "INBOX")
			if marked, unmarked := len(inbox["[Unverified sender] repeated"]), len(inbox["repeated"]); marked != 1 || unmarked != 0 {
				t.Errorf("the recipient has %d copies with a warning, and %d without", marked, unmarked)
			}
		}
	})
}

func TestARepeatedSendAsksIfAnotherOfficeMayHaveSentIt(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		s := newOutageStory(t, w)
		repeatAt := func(front *Office, subject string, asks bool) {
			u := front.openWebmail(t, "plzen")
			draft := newWebDraft(subject, plzenUser, "hq@"+Domain)
			draft.Set("repeat", "yes")
			if r := u.post(draft, "send"); strings.Contains(r.body, "Another office may already have sent") != asks {
				t.Errorf("%s: status %d: %s", subject, r.status, alertText(r.body))
			}
			if asks && u.post(draft, "sure").location == nil {
				t.Errorf("%s: the confirmation sent nothing", subject)
			}
		}

		repeatAt(s.plzen, "at-home", false)
		repeatAt(s.praha, "through-praha", true)
		s.killHome()
		repeatAt(s.praha, "during-the-outage", true)
		if err := api.FailOver.Do(Ctx(), s.praha.API(), apitypes.FailoverRequest{Office: "plzen"}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(steady)
		repeatAt(s.praha, "after-the-failover-at-praha", true)
		repeatAt(w.Office("hq"), "after-the-failover-at-hq", true)
	})
}

func TestMailOfALeaverAtACutOffReplicaIsHeld(t *testing.T) {
	for _, outage := range []time.Duration{time.Second, 3 * time.Minute} {
		t.Run(outage.String(), func(t *testing.T) { testLeaverAtReplica(t, outage) })
	}
}

// testLeaverAtReplica restores the line some time after the message was written.
func testLeaverAtReplica(t *testing.T, outage time.Duration) {
	runMesh(t, three, func(t *testing.T, w *World) {
		const to = "keep@" + outsideDomain
		s := newOutageStory(t, w)
		s.must(api.PlaceReplicas.Do(Ctx(), s.hq.API(), apitypes.ReplicaPlacement{Office: "plzen", At: "praha"}))
		time.Sleep(time.Minute)
		s.replicate(s.plzen)
		w.Cut("praha").FromAll()
		w.Cut("praha").From("outside")
		time.Sleep(time.Minute)

		ctx, withdrawals := api.TrackWithdrawals(Ctx())
		s.must(api.OffboardUser.Do(ctx, s.hq.API(), apitypes.Offboarding{Address: plzenUser}))
		if got := withdrawals.Warning(ctx, s.hq.API()); !strings.HasSuffix(got, "there: praha.") {
			t.Errorf("the warning is %q", got)
		}
		time.Sleep(time.Second)
		u := s.praha.openWebmail(t, "plzen")
		u.expect("/webmail", replicaBanner)
		u.post(newWebDraft("customers", plzenUser, to), "send")

		time.Sleep(outage)
		w.HealAll()
		time.Sleep(5 * time.Minute)
		left := len(w.Outside.acceptances(delivery{"customers", to}))
		if held := s.praha.Status().QueuedOnHold; left > 0 || held == 0 {
			t.Errorf("the message has left %d times, and %d recipients are on hold", left, held)
		}
		u.expect("/webmail", "!prices")
	})
}

// requestAsOffice requests a page of the replica from hq, as an office that vouches for a user.
func (s outageStory) requestAsOffice(from *Office, address, path string) int {
	mux := http.NewServeMux()
	for _, p := range s.hq.process().node.Parts() {
		for _, call := range p.Calls {
			mux.Handle(call.Pattern, call.Handler)
		}
	}
	office, err := s.hq.process().node.Company().NodeByName(from.Name)
	s.must(err)
	ctx := api.WithPeer(Ctx(), office.ID)
	for _, u := range s.hq.state().Users() {
		if u.Address == address {
			ctx = portal.WithUser(ctx, portal.User{ID: u.ID})
		}
	}
	response := httptest.NewRecorder()
	mux.ServeHTTP(response, httptest.NewRequestWithContext(ctx, http.MethodGet, "/offices/outage/page"+path, nil))
	return response.Code
}

func TestRightsToAReplica(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		s := newOutageStory(t, w)
		s.must(w.addUser("hq", "neighbor", "plzen"))
		s.must(api.ChangeNode.Do(Ctx(), s.hq.API(), apitypes.NodeChange{Name: "plzen", Candidate: new(false)}))
		s.replicate(s.plzen)
		s.killHome()
		owner := s.praha.openWebmail(t, "plzen")
		ref := owner.firstResult("prices")
		paths := []string{"/webmail?open=" + ref, "/webmail?find=ready", "/webmail/file?id=" + ref, "/webmail/files?id=" + ref,
			"/webmail?panel=print&id=" + ref, "/webmail/write?forward=" + ref, "/webmail/people?find=jit", "/calendar"}
		secret := regexp.MustCompile(`Jitka|list\.bin|budget`)
		check := func(who string, session *webSession, mayRead bool, fronts ...*Office) {
			t.Helper()
			time.Sleep(2 * time.Second) // for changes to reach all offices
			for _, front := range fronts {
				for _, path := range paths {
					u := webmailUser{t: t, office: front, session: session}
					if r := u.get(path); secret.MatchString(r.body) != mayRead {
						t.Errorf("%s at %s: %s has status %d, and reading is %t", who, front.Name, path, r.status, !mayRead)
					}
				}
			}
		}
		checkOffice := func(from *Office, address string, want int) {
			t.Helper()
			for _, path := range paths {
				if got := s.requestAsOffice(from, address, path); got != want {
					t.Errorf("%s for %q: %s has status %d, want %d", from.Name, address, path, got, want)
				}
			}
		}
		check("the owner", owner.session, true, s.hq, s.praha)
		check("a visitor", &webSession{}, false, s.hq, s.praha)
		check("another user of the office", s.hq.signIn("neighbor"), false, s.hq, s.praha)
		check("a user of another office", s.hq.signIn("praha"), false, s.hq, s.praha)
		checkOffice(s.praha, plzenUser, http.StatusOK)
		checkOffice(s.praha, "", http.StatusForbidden)
		checkOffice(s.plzen, plzenUser, http.StatusForbidden) // a stolen branch-only office, even for its own user

		signedOut := s.praha.openWebmail(t, "plzen")
		signedOut.submit("/me/logout", nil)
		check("a session that has ended", signedOut.session, false, s.hq, s.praha)

		s.must(api.ChangeSettings.Do(Ctx(), s.hq.API(), apitypes.SettingsChange{OutageAccess: new(false)}))
		check("outage access is off", owner.session, false, s.hq, s.praha)
		owner.expect("/webmail", "You can still send messages")
		s.must(api.ChangeSettings.Do(Ctx(), s.hq.API(), apitypes.SettingsChange{OutageAccess: new(true)}))

		s.must(api.ChangeUser.Do(Ctx(), s.hq.API(), apitypes.UserChange{Address: plzenUser, Disabled: new(true)}))
		check("a disabled user", owner.session, false, s.hq, s.praha)
		checkOffice(s.praha, plzenUser, http.StatusForbidden)
		s.must(api.ChangeUser.Do(Ctx(), s.hq.API(), apitypes.UserChange{Address: plzenUser, Disabled: new(false)}))

		s.must(api.ChangeNode.Do(Ctx(), s.hq.API(), apitypes.NodeChange{Name: "praha", Candidate: new(false)}))
		time.Sleep(time.Minute)
		owner.session = s.hq.signIn("plzen")
		check("the owner", owner.session, true, s.hq)
		check("a branch-only office", owner.session, false, s.praha)
		checkOffice(s.praha, plzenUser, http.StatusForbidden)
		owner.expect("/webmail", `href="https://`+s.hq.cfg.Host+`/webmail"`)

		s.must(api.ChangeSettings.Do(Ctx(), s.hq.API(), apitypes.SettingsChange{TwoFactor: new("required"), TwoFactorGraceDays: new(0)}))
		check("a session without the second factor", owner.session, false, s.hq)
	})
}

func TestIncompleteAndDivergedReplicasAreNotShown(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		s := newOutageStory(t, w)
		w.deliverFromOutside(t, "jitka@kolb.example", plzenUser, attachmentText("jitka@kolb.example", plzenUser, "large", 2<<20))
		s.replicate(s.plzen)

		// While the replica is copied to praha, the complete one at hq is shown.
		w.SetLine("plzen", "praha", Quality{Latency: 20 * time.Millisecond, Bandwidth: 200e3})
		s.must(api.PlaceReplicas.Do(Ctx(), s.hq.API(), apitypes.ReplicaPlacement{Office: "plzen", At: "praha"}))
		time.Sleep(20 * time.Second)
		s.killHome()
		u := s.praha.openWebmail(t, "plzen")
		u.expect("/webmail", replicaBanner, ">large<")
		s.must(api.PlaceReplicas.Do(Ctx(), s.hq.API(), apitypes.ReplicaPlacement{Office: "plzen", At: "hq"}))

		older := s.plzen.image(t)
		s.plzen.Start()
		s.replicate(s.plzen)
		s.receive(s.plzen, "lost")
		s.replicate(s.plzen)
		s.plzen.Stop()
		s.plzen.restore(t, older)
		s.plzen.Start()
		w.Until("the replica has diverged", 5*time.Minute, func() bool { return s.status(s.plzen).State == apitypes.ReplicasDiverged })
		s.killHome()
		u.expect("/webmail", "You can still send messages", "!prices")
	})
}

func TestWebmailReportsACutLine(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		s := newOutageStory(t, w)
		const banner, queued, mark = "Your office has no connection", "Mail for hq is queued", ">Queued<"
		u := s.plzen.openWebmail(t, "plzen")
		organizer := s.hq.openWebmail(t, "hq")
		s.must(api.ChangeNode.Do(Ctx(), s.hq.API(), apitypes.NodeChange{Name: "plzen", Candidate: new(false)}))
		u.expect("/webmail/people?parse=zora@example.net", "!delay")
		s.must(api.AddCompanyRule.Do(Ctx(), s.hq.API(), apitypes.CompanyRule{Name: "Copy", Action: apitypes.RuleCopy, CopyTo: "hq",
			Conditions: []apitypes.RuleCondition{{Kind: "subject", Text: "copied"}}}))
		u.post(newWebDraft("early", plzenUser, "hq@"+Domain), "send")
		time.Sleep(20 * time.Second)
		w.Cut("plzen").FromAll()
		time.Sleep(time.Minute)
		u.expect("/webmail?in=Sent", banner, "early", "!"+mark)
		organizer.expect("/webmail", "!"+banner)
		u.expect("/webmail/write", banner)
		u.expect("/webmail/people?parse=zora@example.net", "Mail for external recipients is queued")
		u.expect("/webmail/people?parse=hq@"+Domain, queued)
		u.expect("/webmail/people?parse="+plzenUser, "!delay")
		u.expect(u.post(newWebDraft("late", plzenUser, "hq@"+Domain), "send").location.RequestURI(), queued, "!1 message sent")
		u.post(newWebDraft("copied", plzenUser, plzenUser), "send") // only its hidden recipient waits
		s.hq.books("review", plzenUser, time.Now().Add(5*time.Hour))
		time.Sleep(20 * time.Second)
		if page := u.expect("/webmail?in=Sent"); strings.Count(page, mark) != 1 {
			t.Errorf("Sent does not mark one message:\n%s", page)
		}
		organizer.expect("/calendar/event?in=calendar&name=review", "not delivered yet")
		organizer.expect("/calendar/event?in=calendar&name=budget", "no response yet")
		w.HealAll()
		time.Sleep(time.Minute)
		u.expect("/webmail?in=Sent", "late", "!"+banner, "!"+mark)
		organizer.expect("/calendar/event?in=calendar&name=review", "no response yet")
	})
}
