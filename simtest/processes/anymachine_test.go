package processes

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/demo"
	"posthouse/simtest/need"
)

// withdrawalAge is how long before a machine's destruction its users' access is withdrawn.
const withdrawalAge = 15 * time.Second

// A customer creates a company at a terminal, joins two branch-only offices behind routers, adds users, and turns nothing on.
// Each machine is then destroyed under mail, and recovered as docs/recovery.md says.
func TestPartAnyMachineCanBeDestroyed(t *testing.T) {
	t.Parallel()
	need.Root(t)
	need.Programs(t, "ip", "nft", "unshare")
	if !namespaced(t) {
		return
	}
	c := &plainCompany{internet: newInternet(t), staff: map[string]*officeStaff{}}
	c.setUp()
	c.grantAccess()
	c.startMail()
	began := time.Now()

	// The office that stores hq's backup goes before hq, which then depends on a backup that was made again.
	order := []string{"plzen", "brno", "hq"}
	if c.awaitCopies() == "brno" {
		order = []string{"brno", "plzen", "hq"}
	}
	<-time.After(time.Until(began.Add(excusedAge))) // the first loss must find mail that it may not take

	for _, office := range order {
		keeper := c.awaitCopies()
		c.withdrawAccess(c.staff[office])
		<-time.After(withdrawalAge)

		c.destroy(office)
		if office == "hq" {
			c.restoreHeadOffice(keeper)
		} else {
			c.recoverBranch(office)
		}
		c.awaitMail(time.Now(), true)
		c.checkAccess(c.staff[office])
	}

	c.mail.stop()
	c.awaitMail(time.Now(), false)
	for _, office := range order[:2] { // the restore of hq must not undo these either
		c.checkAccess(c.staff[office])
	}
	c.logLosses()
}

// plainCompany is a company whose administrator has only followed the README up to the users.
type plainCompany struct {
	*internet
	// The key sheet
	key, fingerprint string

	staff     map[string]*officeStaff // by office
	collector *demo.User              // receives the forwarded mail
	users     []*demo.User
	mail      *mailStream
	losses    []machineLoss
}

// officeStaff holds an office's two users. A new password would also end an app password, so each user loses something else.
type officeStaff struct {
	clerk       *demo.User // gets a new password
	oldPassword string

	traveler        *demo.User // loses an app password and a forwarding
	appPassword     string
	forwardingEnded time.Time
}

const (
	plainAdminPassword = "correct horse"
	backupKeyPattern   = `(AGE-SECRET-KEY-[0-9A-Z]+)\s`
)

var (
	typedConfirmation = regexp.MustCompile(`^Type (.+) to confirm: $`)
	keyOnScreen       = regexp.MustCompile(backupKeyPattern)
)

// answer answers as an administrator whose machine is dead, and who has a new one and the key sheet.
func (c *plainCompany) answer(screen, question string) (string, bool) {
	if found := typedConfirmation.FindStringSubmatch(question); found != nil {
		return found[1], true
	}
	key := c.key
	if found := keyOnScreen.FindStringSubmatch(screen); found != nil {
		key = found[1]
	}

	for _, known := range []struct{ question, answer string }{
		{`^(Password for .*|Confirm password): $`, plainAdminPassword},
		{`^Fingerprint on the key sheet.*: $`, c.fingerprint},
		{`(?i)^\S.*\bkey\b.*: $`, key},
		{`^Answer: $`, "dead"},
		{`(stolen or broken into|could not be verified)\? \(yes/no\) $`, "no"},
		{`\(yes/no\) $`, "yes"},
		{`\[\w+\]: $`, ""},
	} {
		if regexp.MustCompile(known.question).MatchString(question) {
			return known.answer, true
		}
	}
	return "", false
}

// begin starts a command at an office's terminal.
func (c *plainCompany) begin(office, format string, args ...any) *terminal {
	c.t.Helper()
	return c.startAtTerminal(office, fmt.Sprintf(format, args...), c.answer)
}

// enter runs a command at an office's terminal.
func (c *plainCompany) enter(office, format string, args ...any) *terminal {
	c.t.Helper()
	return c.begin(office, format, args...).succeed()
}

// setUp follows the README's steps for the company, its branches and its users.
func (c *plainCompany) setUp() {
	c.office("hq")
	c.branch("plzen", "masquerade")
	c.branch("brno", "masquerade random")
	c.formCompany()

	for _, office := range []string{"hq", "plzen", "brno"} {
		c.staff[office] = &officeStaff{clerk: c.addUser("clerk-"+office, office), traveler: c.addUser("traveler-"+office, office)}
	}
	c.collector = c.addUser("collector", "hq")
}

// formCompany starts all offices, creates the company at the first, hq, and announces the others with the given flags.
func (c *plainCompany) formCompany(flags ...string) {
	for i, n := range c.state.Nodes {
		c.network.Connect(n.Name, fmt.Sprintf("203.0.113.%d", 1+i))
	}
	c.publish("hq")
	for _, n := range c.state.Nodes {
		c.start(n.Name)
	}

	sheet := c.enter("hq", "posthouse init %s --admin anna", c.state.Domain)
	c.key = sheet.await(backupKeyPattern)
	c.fingerprint = sheet.await(`Fingerprint: (\S+)`)
	if err := os.WriteFile(c.state.CAFile, []byte(c.typed("hq", "", "domain", "ca")), 0o600); err != nil {
		c.t.Fatal(err)
	}

	for i, n := range c.state.Nodes[1:] {
		branch := n.Name
		c.enter("hq", "posthouse office expect %s --from %s %s", branch, c.network.PublicAddress(branch), strings.Join(flags, " "))
		code := c.enter(branch, "posthouse join hq.%s", c.state.Domain).await(`\b([0-9A-Z]{4}-[0-9A-Z]{4}-[0-9A-Z]{4})\b`)
		c.enter("hq", "posthouse office verify %s %s --branch-only", branch, code)
		c.serves(branch, i+2, 30*time.Second)
	}
}

func (c *plainCompany) addUser(name, office string) *demo.User {
	u := &demo.User{Address: name + "@" + c.state.Domain, Password: NewID(), Home: office}
	c.typed("hq", u.Password+"\n", "user", "add", name, "--office", office)
	c.users = append(c.users, u)
	return u
}

// grantAccess gives each traveler the app password and the forwarding that withdrawAccess ends.
func (c *plainCompany) grantAccess() {
	for _, s := range c.staff {
		created := c.typed("hq", "", "user", "app-password", "add", s.traveler.Address, "Phone", "--json")
		s.appPassword = JSON[apitypes.NewAppPassword](c.t, created).Password
		c.typed("hq", "", "user", "set", s.traveler.Address, "--forward-to", c.collector.Address, "--keep-copy", "--yes")
	}
}

func (c *plainCompany) startMail() {
	var senders, recipients []demo.User
	for _, s := range c.staff {
		senders = append(senders, *s.traveler)
	}
	for _, u := range c.users {
		c.WaitFor(u.Address+" signs in", time.Minute, func() bool { return c.logsIn(u.Address, u.Password, u.Home) == nil })
		recipients = append(recipients, *u)
	}
	c.mail = c.startMailStream(senders, recipients)
}

// until is WaitFor for a condition that can say why it does not hold.
func (c *plainCompany) until(what string, limit time.Duration, try func() error) {
	c.t.Helper()
	var err error
	defer func() { // also if WaitFor ends the test
		if err != nil {
			c.t.Logf("%s: %v", what, err)
		}
	}()
	took := c.WaitFor(what, limit, func() bool {
		if err = try(); err != nil {
			<-time.After(500 * time.Millisecond)
		}
		return err == nil
	})
	c.t.Logf("%s after %v", what, took.Round(time.Second))
}

// awaitCopies waits until hq reports that each office has a backup and a current copy. It returns the office that stores hq's backup.
func (c *plainCompany) awaitCopies() (keeper string) {
	c.t.Helper()
	c.until("hq reports current copies", 2*time.Minute, func() error {
		backups := JSON[apitypes.Backup](c.t, c.typed("hq", "", "backup", "status", "--json"))
		if !backups.On || len(backups.Offices) != len(c.state.Nodes) {
			return fmt.Errorf("the backups are %+v", backups)
		}
		for _, b := range backups.Offices {
			if b.At.IsZero() {
				return fmt.Errorf("%s has no backup: %+v", b.Office, b)
			}
			if b.Office == "hq" {
				keeper = b.To
			}
		}

		for _, o := range JSON[apitypes.WhatIf](c.t, c.typed("hq", "", "whatif", "--json")).Offices {
			for _, a := range o.Destroyed {
				isAboutCopies := a.Topic == apitypes.TopicStored && a.Code != "stored.encrypted"
				if isAboutCopies && a.Level != apitypes.AnswerOK {
					return fmt.Errorf("if %s is destroyed: %s", o.Office, a.Text)
				}
			}
		}
		return nil
	})
	return keeper
}

// withdrawAccess first proves that what it withdraws has worked.
func (c *plainCompany) withdrawAccess(s *officeStaff) {
	c.t.Helper()
	if err := c.logsIn(s.traveler.Address, s.appPassword, s.traveler.Home); err != nil {
		c.t.Fatalf("the app password of %s: %v", s.traveler.Address, err)
	}
	if len(c.forwardedMail(s)) == 0 {
		c.t.Fatalf("no mail of %s has been forwarded", s.traveler.Address)
	}

	s.oldPassword = s.clerk.Password
	s.clerk.Password = NewID()
	c.typed("hq", s.clerk.Password+"\n", "user", "passwd", s.clerk.Address, "--yes")
	c.typed("hq", "", "user", "app-password", "remove", s.traveler.Address, "Phone", "--yes")
	c.typed("hq", "", "user", "set", s.traveler.Address, "--forward-to", "", "--yes")
	s.forwardingEnded = time.Now()
}

// forwardedMail returns the traveler's messages that the collector has.
func (c *plainCompany) forwardedMail(s *officeStaff) []*acceptedMessage {
	c.t.Helper()
	copies, err := c.countCopies(*c.collector)
	if err != nil {
		c.t.Fatal(err)
	}
	return slices.DeleteFunc(c.mail.messagesTo(*s.traveler), func(m *acceptedMessage) bool { return copies[m.id] == 0 })
}

// checkAccess fails the test if anything works that withdrawAccess has ended.
func (c *plainCompany) checkAccess(s *officeStaff) {
	c.t.Helper()
	for u, withdrawn := range map[*demo.User]string{s.clerk: s.oldPassword, s.traveler: s.appPassword} {
		if err := c.logsIn(u.Address, u.Password, u.Home); err != nil {
			c.t.Errorf("%s cannot sign in with the current password: %v", u.Address, err)
		}
		err := c.logsIn(u.Address, withdrawn, u.Home)
		if refusal, ok := errors.AsType[*imap.Error](err); !ok || refusal.Code != imap.ResponseCodeAuthenticationFailed {
			c.t.Errorf("the sign-in of %s with the withdrawn password ends with %v", u.Address, err)
		}
	}

	for _, m := range c.forwardedMail(s) {
		if m.began.After(s.forwardingEnded) {
			c.t.Fatalf("a message to %s was forwarded %v after the forwarding had ended", m.to.Address, m.began.Sub(s.forwardingEnded))
		}
	}
}

// destroy kills an office's process, deletes its disk, and puts an empty machine in its place.
func (c *plainCompany) destroy(office string) {
	c.t.Helper()
	c.procs[office].Kill()
	loss := machineLoss{office: office, at: time.Now()}
	c.losses = append(c.losses, loss)
	c.t.Logf("--- %s is destroyed", office)

	isFresh := func(m *acceptedMessage) bool { return m.to.Home == office && loss.at.Sub(m.accepted) < withdrawalAge }
	if len(c.mail.messages(isFresh)) == 0 {
		c.t.Fatalf("no mail was flowing to %s", office)
	}
	if err := os.RemoveAll(c.Node(office).DataDir); err != nil {
		c.t.Fatal(err)
	}
	c.start(office)
}

// awaitAbsence waits until an office's status shows that another is lost.
func (c *plainCompany) awaitAbsence(at, lost string) {
	c.t.Helper()
	c.WaitFor(at+" misses "+lost, time.Minute, func() bool {
		s, _ := c.Status(at) // the next round asks again
		return slices.ContainsFunc(s.Members, func(m apitypes.Member) bool { return m.Name == lost && m.IsAbsent() })
	})
}

// recoverBranch follows "Recover an office", and adds the flags to the join command.
func (c *plainCompany) recoverBranch(office string, flags ...string) {
	c.t.Helper()
	c.awaitAbsence("hq", office)
	recovery := c.begin("hq", "posthouse recover %s", office)
	c.enter(office, "%s %s", recovery.await(`(?m)^ +(posthouse join .+)\n`), strings.Join(flags, " "))
	recovery.succeed()
}

// restoreHeadOffice follows "Recover the whole company", with nothing but the key sheet.
func (c *plainCompany) restoreHeadOffice(keeper string) {
	c.t.Helper()
	c.awaitAbsence(keeper, "hq") // only then does it try hq's public address
	restore := c.begin("hq", "posthouse restore hq --from-office")
	sending := c.begin(keeper, "%s", restore.await(`(?m)^ +(posthouse backup send .+)\n`))
	restore.succeed()
	sending.succeed()

	if s, err := c.Status("hq"); err != nil || s.Master == "" {
		c.enter("hq", "posthouse mesh promote")
	}
	c.agree(time.Minute, "hq", "plzen", "brno")
}

func (c *plainCompany) isExcused(m *acceptedMessage) bool {
	return slices.ContainsFunc(c.losses, func(l machineLoss) bool { return l.excuses(m) })
}

// awaitMail waits until all mail from before a time has arrived, except what a loss excuses. With wantsNewer, each user must also
// have a later message. It fails the test if any message is there twice.
func (c *plainCompany) awaitMail(before time.Time, wantsNewer bool) {
	c.t.Helper()
	c.until("the mail is back", 2*time.Minute, func() error {
		for _, u := range c.users {
			if err := c.checkInbox(*u, before, wantsNewer); err != nil {
				return err
			}
		}
		return nil
	})
}

func (c *plainCompany) checkInbox(u demo.User, before time.Time, wantsNewer bool) error {
	copies, err := c.countCopies(u)
	if err != nil {
		return err
	}
	for id, n := range copies {
		if n > 1 {
			c.t.Fatalf("%s has the message %s %d times", u.Address, id, n)
		}
	}

	var missing []*acceptedMessage
	hasNewer := false
	for _, m := range c.mail.messagesTo(u) {
		switch {
		case copies[m.id] > 0:
			m.seen = time.Now()
			hasNewer = hasNewer || m.began.After(before)
		case m.began.Before(before) && !c.isExcused(m):
			missing = append(missing, m)
		}
	}

	if len(missing) > 0 {
		first := missing[0]
		sinceLoss := first.accepted.Sub(c.losses[len(c.losses)-1].at).Round(time.Millisecond)
		return fmt.Errorf("%s lacks %d messages; %s accepted the first, %s, at %v from the last loss",
			u.Address, len(missing), first.office, first.id, sinceLoss)
	}
	if wantsNewer && !hasNewer {
		return fmt.Errorf("%s has received no mail since the recovery", u.Address)
	}
	return nil
}

// logLosses logs what each destruction has cost. All mail must have been awaited after the last one.
func (c *plainCompany) logLosses() {
	last := c.losses[len(c.losses)-1].at
	all := c.mail.messages(func(*acceptedMessage) bool { return true })
	lost := c.mail.messages(func(m *acceptedMessage) bool { return m.seen.Before(last) })
	c.t.Logf("%d messages were sent, and %d lost", len(all), len(lost))

	for _, loss := range c.losses {
		count, oldest := 0, time.Duration(0)
		for _, m := range lost {
			if loss.excuses(m) {
				count++
				oldest = max(oldest, loss.at.Sub(m.accepted))
			}
		}
		c.t.Logf("with %s: %d lost, of which the oldest was %v old", loss.office, count, oldest.Round(time.Millisecond))
	}
}
