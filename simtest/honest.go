package simtest

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// The accounts with which a branch sends honest mail that its own users have not written under their own addresses.
const (
	honestWriter   = "writer@" + Domain  // at the first office
	honestManager  = "manager@" + Domain // at the first office; the clerk assists her
	honestShared   = "orders@" + Domain  // a shared mailbox at the first office; the clerk is a member
	honestReader   = "reader@" + Domain  // at the second office
	honestClerk    = "clerk@" + Domain   // at the branch, like all that follow
	honestRenamed  = "maiden@" + Domain
	honestMoved    = "rover@" + Domain
	honestForward  = "forward-in@" + Domain
	honestExport   = "forward-out@" + Domain
	honestRule     = "rule-in@" + Domain
	honestRuleOut  = "rule-out@" + Domain
	honestList     = "talk@" + Domain
	honestDevice   = "scanner@" + Domain
	honestRoom     = "hall@" + Domain
	honestCustomer = "keep-customer@" + outsideDomain
)

var scannerAddr = netip.MustParseAddr("198.51.100.77")

// honestCase is one way in which a branch passes mail on, or writes it in another's name.
type honestCase struct {
	name string
	// send reports whether an office has accepted the message.
	send func(subject string) bool
	// isInternal and isExternal tell whether the message is for honestReader and for honestCustomer.
	isInternal, isExternal bool
	// isAuthenticated is true if the reader must see it as a colleague's.
	isAuthenticated bool
	// afterwards changes the author's account. Such a case can be played only once.
	afterwards func() bool
}

// honestBranch plays the honest cases at one office. The company needs at least three offices, which serve web pages.
type honestBranch struct {
	w             *World
	first, branch *Office
}

func (w *World) newHonestBranch(branch *Office) honestBranch {
	return honestBranch{w, w.Offices[0], branch}
}

func (b honestBranch) prepare() {
	w, must := b.w, b.w.mustSucceed
	homes := map[*Office][]string{
		b.first:      {honestWriter, honestManager},
		w.Offices[1]: {honestReader},
		b.branch:     {honestClerk, honestRenamed, honestMoved, honestForward, honestExport, honestRule, honestRuleOut},
	}
	for home, addresses := range homes {
		for _, address := range addresses {
			must(api.CreateUser.Do(Ctx(), w.admin(), apitypes.UserChange{Address: address, Home: &home.Name, Password: new(testPassword)}))
		}
	}

	shared := apitypes.SharedMailboxChange{Address: honestShared, Home: &b.first.Name, Members: &[]string{honestClerk}}
	must(api.CreateSharedMailbox.Do(Ctx(), w.admin(), shared))
	must(api.CreateRoom.Do(Ctx(), w.admin(), apitypes.RoomChange{Address: honestRoom, Home: &b.branch.Name}))
	device := apitypes.Device{Name: "scanner", Network: scannerAddr.String(), Sender: honestDevice, Office: b.branch.Name}
	must(api.PutDevice.Do(Ctx(), w.admin(), device))
	list := apitypes.MailingListChange{Address: honestList, Home: &b.branch.Name, Policy: new("anyone"), Moderators: &[]string{honestClerk}}
	must(api.CreateMailingList.Do(Ctx(), w.admin(), list))
	w.Until("all offices know the accounts", time.Minute, w.Equal)

	must(api.AddListMembers.Do(Ctx(), w.admin(), apitypes.ListAddresses{List: honestList, Addresses: []string{honestReader, honestCustomer}}))
	for user, to := range map[string]string{honestForward: honestReader, honestExport: honestCustomer} {
		must(api.ChangeMailRules.Do(Ctx(), w.admin(), apitypes.MailRulesChange{Address: user, ForwardTo: &to, KeepCopy: new(true)}))
	}
	for user, to := range map[string]string{honestRule: honestReader, honestRuleOut: honestCustomer} {
		rule := url.Values{"n": {"-1"}, "do": {"save"}, "what": {"subject"}, "text": {"honest"}, "forward": {to}}
		b.saveForm(b.branch, user, "/me/rules/edit", rule)
	}
	clerk, _ := b.first.process().node.Company().State().Login(honestClerk)
	b.saveForm(b.first, honestManager, "/me/invitations?assistant="+clerk.ID.String(), url.Values{"calendar": {""}, "send": {"on"}})
	w.Until("all offices know the rights", time.Minute, w.Equal)
}

var seenField = regexp.MustCompile(`name="seen" value="(\w+)"`)

// saveForm submits a form of a user's settings.
func (b honestBranch) saveForm(at *Office, user, path string, form url.Values) {
	u := &webmailUser{office: at, session: new(webSession)}
	u.session.cookies = u.submit("/me/login", url.Values{"name": {user}, "password": {testPassword}}).cookies
	if seen := seenField.FindStringSubmatch(u.get(path).body); seen != nil {
		form.Set("seen", seen[1])
	}

	if response := u.submit(path, form); response.status != http.StatusSeeOther {
		b.w.tb.Fatalf("%s cannot save %s: status %d", user, path, response.status)
	}
}

func (b honestBranch) cases() []honestCase {
	byColleague := func(to string) func(string) bool {
		return func(subject string) bool { return b.submit(b.first, honestWriter, honestWriter, subject, to) }
	}
	atBranch := func(login, from string) func(string) bool {
		return func(subject string) bool {
			return b.submit(b.branch, login, from, subject, honestReader, honestCustomer)
		}
	}
	inOwnName := func(name, user string, afterwards func() bool) honestCase {
		return honestCase{name, atBranch(user, user), true, true, true, afterwards}
	}

	return []honestCase{
		{name: "forward", send: byColleague(honestForward), isInternal: true, isAuthenticated: true},
		{name: "external-forward", send: byColleague(honestExport), isExternal: true},
		{name: "rule", send: byColleague(honestRule), isInternal: true, isAuthenticated: true},
		{name: "external-rule", send: byColleague(honestRuleOut), isExternal: true},
		{name: "list", send: byColleague(honestList), isInternal: true, isExternal: true},
		{name: "shared", send: atBranch(honestClerk, honestShared), isInternal: true, isExternal: true, isAuthenticated: true},
		{name: "assistant", send: atBranch(honestClerk, honestManager), isInternal: true, isExternal: true, isAuthenticated: true},
		{name: "device", send: b.scan, isInternal: true, isExternal: true},
		{name: "cron", send: b.reportByCron, isInternal: true, isExternal: true},
		{name: "room", send: b.bookRoom},
		inOwnName("rename", honestRenamed, b.rename),
		inOwnName("move", honestMoved, b.move),
	}
}

// play sends the message of a case. Faults may keep it from being accepted, but must never make an office distrust it.
func (b honestBranch) play(name string, number int) {
	for _, c := range b.cases() {
		if c.name != name {
			continue
		}
		subject := fmt.Sprint("honest-", name, "-", number)
		b.w.note("%s is accepted: %t", subject, c.send(subject))
		if c.afterwards != nil {
			b.w.note("the %s is confirmed: %t", name, c.afterwards())
		}
	}
}

func (b honestBranch) submit(at *Office, login, from, subject string, to ...string) bool {
	c, err := b.w.smtp(at.Name, 587, login, testPassword)
	return err == nil && c.sendAndClose(from, to, subject)
}

func (b honestBranch) scan(subject string) bool {
	c, err := b.w.smtpFrom(scannerAddr, b.branch.Name, 25, "", "")
	return err == nil && c.sendAndClose(honestDevice, []string{honestReader, honestCustomer}, subject)
}

func (s *client) sendAndClose(from string, to []string, subject string) (isAccepted bool) {
	defer s.close()
	codes, err := s.send(from, to, text(from, to[0], subject))
	return err == nil && codes[0] == 250
}

// reportByCron names no sender but root, as cron does.
func (b honestBranch) reportByCron(subject string) bool {
	message := "From: root (Cron Daemon)\nTo: " + honestReader + "\nSubject: " + subject + "\n\nThe job has ended.\n"
	return b.w.sendmail(b.branch, url.Values{"to": {honestReader, honestCustomer}}, message) == wasAccepted
}

// bookRoom makes the branch's room respond to the first office's user.
func (b honestBranch) bookRoom(uid string) bool {
	return b.w.putMeeting(b.first, uid, 1, participants(b.first, honestRoom)) == nil
}

// rename also takes the former address away.
func (b honestBranch) rename() bool {
	change := apitypes.UserChange{Address: honestRenamed, NewAddress: new("married@" + Domain)}
	return b.w.atMaster(func(ctx context.Context, master *api.Client) error {
		if err := api.ChangeUser.Do(ctx, master, change); err != nil {
			return err
		}
		return api.DeleteAlias.Do(ctx, master, honestRenamed)
	})
}

func (b honestBranch) move() bool {
	return b.w.atMaster(func(ctx context.Context, master *api.Client) error {
		return api.MoveMailbox.Do(ctx, master, apitypes.MoveRequest{User: honestMoved, To: b.first.Name})
	})
}
