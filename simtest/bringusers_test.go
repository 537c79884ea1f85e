package simtest

import (
	"bytes"
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/emersion/go-imap/v2"
	"github.com/emersion/go-imap/v2/imapclient"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/backup"
	"posthouse/mailstore/calendars"
)

// branchDomain is the domain of plzen's own company. It is also plzen's host name, and so its implicit MX.
const branchDomain = "plzen." + Domain

// twoCompanies is hq with Domain, and plzen with branchDomain.
type twoCompanies struct {
	t         *testing.T
	w         *World
	hq, plzen *Office
	request   apitypes.BringUsersRequest
	crashes   *tripwire
}

func withTwoCompanies(t *testing.T, f func(c *twoCompanies)) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWorld(t, two...)
		defer w.Close()
		c := &twoCompanies{t: t, w: w, hq: w.Office("hq"), plzen: w.Office("plzen")}
		c.crashes = &tripwire{o: c.plzen}
		w.trace = c.crashes
		c.plzen.apart.Store(true)
		w.Found()
		c.plzen.Start()
		c.awaitReady()
		c.must(api.Init.Do(Ctx(), c.plzen.API(), apitypes.InitRequest{Domain: branchDomain, AdminPassword: testPassword}))
		c.request.JoinRequest = apitypes.JoinRequest{Target: w.token, At: w.seenAt(c.hq).String()}
		f(c)
	})
}

func (c *twoCompanies) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *twoCompanies) awaitReady() {
	c.t.Helper()
	c.w.Until("plzen is ready", time.Minute, func() bool { return c.plzen.Status().Code != "" })
}

func (c *twoCompanies) addUser(name string) string {
	c.t.Helper()
	address := name + "@" + branchDomain
	c.must(api.CreateUser.Do(Ctx(), c.plzen.API(), apitypes.UserChange{Address: address, Password: new(testPassword)}))
	return address
}

// approve approves plzen's request at hq once it lists the given number of users.
func (c *twoCompanies) approve(users int) {
	c.t.Helper()
	c.w.Until(fmt.Sprintf("hq has approved %d users", users), time.Minute, func() bool {
		if !slices.ContainsFunc(c.plzen.Status().JoinProgress, func(l string) bool { return strings.Contains(l, fmt.Sprint(users, " users;")) }) {
			return false
		}
		preview, err := api.PreviewMerge.Call(Ctx(), c.hq.API(), "plzen")
		c.must(err)
		c.must(api.ApproveMerge.Do(Ctx(), c.hq.API(), apitypes.MergeApproval{ID: "plzen", Digest: preview.Digest}))
		return true
	})
}

// inbox returns the UIDVALIDITY of a user's INBOX and its subjects by UID.
func (c *twoCompanies) inbox(o *Office, address, password string) (uint32, map[imap.UID]string) {
	c.t.Helper()
	conn, err := c.w.dial(c.t.Context(), netip.AddrPortFrom(o.Addr, 50000), netip.AddrPortFrom(o.Addr, 143).String())
	c.must(err)
	session, err := imapclient.NewStartTLS(conn, &imapclient.Options{TLSConfig: clientTLS})
	c.must(err)
	defer session.Close()
	if err := session.Login(address, password).Wait(); err != nil {
		c.t.Fatalf("sign in as %s at %s: %v", address, o.Name, err)
	}
	box, err := session.Select("INBOX", nil).Wait()
	c.must(err)
	subjects := map[imap.UID]string{}
	if box.NumMessages > 0 {
		messages, err := session.Fetch(imap.SeqSet{{Start: 1}}, &imap.FetchOptions{UID: true, Envelope: true}).Collect()
		c.must(err)
		for _, m := range messages {
			subjects[m.UID] = m.Envelope.Subject
		}
	}
	return box.UIDValidity, subjects
}

// tripwire cuts an office's power at the instant at which it logs the next of a list of lines.
type tripwire struct {
	o *Office

	mu    sync.Mutex
	lines []string
}

func (x *tripwire) arm(lines ...string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.lines = lines
}

func (x *tripwire) remaining() []string {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.lines
}

func (x *tripwire) Write(line []byte) (int, error) {
	x.mu.Lock()
	isHit := len(x.lines) > 0 && bytes.Contains(line, []byte(" "+x.o.Name+": ")) && bytes.Contains(line, []byte(x.lines[0])) && x.o.Up()
	if isHit {
		x.lines = x.lines[1:]
	}
	x.mu.Unlock()
	if isHit {
		x.o.w.wg.Go(func() {
			x.o.Kill()
			time.Sleep(time.Second)
			x.o.Start()
		})
		time.Sleep(time.Nanosecond) // the power is off before the caller's next statement
	}
	return len(line), nil
}

// mailFlow records what became of each message that a story sends.
type mailFlow struct {
	mu     sync.Mutex
	copies map[delivery][2]int // the least and most copies allowed
}

func (f *mailFlow) send(c *twoCompanies, o *Office, login, to, subject string, mailboxes ...string) {
	port, from := 25, "somebody@"+outsideDomain
	if login != "" {
		port, from = 587, login
	}
	session, err := c.w.smtp(o.Name, port, login, testPassword)
	if err != nil {
		return
	}
	defer session.close()
	var want [2]int
	switch answers, err := session.send(from, []string{to}, text(from, to, subject)); {
	case err != nil:
		want = [2]int{0, 1}
	case answers[0] == 250:
		want = [2]int{1, 1}
	case answers[0] >= 500:
		c.t.Errorf("%s rejected %q for %s with %d", o.Name, subject, to, answers[0])
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, address := range mailboxes {
		f.copies[delivery{subject, address}] = want
	}
}

func TestAServerBringsItsUsersThroughACrashAtEveryStep(t *testing.T) {
	withTwoCompanies(t, func(c *twoCompanies) {
		w, hq, plzen, boss := c.w, c.hq, c.plzen, "hq@"+Domain
		var users []string
		for i := range 19 {
			users = append(users, c.addUser(fmt.Sprintf("user%02d", i)))
		}
		forwarder, last, team, room := users[0], users[18], "team@"+branchDomain, "room@"+branchDomain
		group := apitypes.Group{Address: team, Members: users[1:3], AllowsExternal: true}
		c.must(api.PutGroup.Do(Ctx(), plzen.API(), apitypes.GroupChange{Group: group}))
		c.must(api.ChangeMailRules.Do(Ctx(), plzen.API(), apitypes.MailRulesChange{Address: forwarder, ForwardTo: &last, KeepCopy: new(true)}))
		c.must(api.CreateRoom.Do(Ctx(), plzen.API(), apitypes.RoomChange{Address: room}))
		app, err := api.CreateAppPassword.Call(Ctx(), plzen.API(), apitypes.AppPasswordRequest{Address: users[4], Name: "phone"})
		c.must(err)
		meeting := plzen.now().Truncate(time.Hour).Add(72 * time.Hour)
		_, err = plzen.process().node.Calendars().Write(Ctx(), calendars.Write{Mailbox: plzen.mailbox(users[5]), Name: "review",
			Collection: calendars.DefaultCalendar, Data: fmt.Appendf(nil, "BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nUID:review\r\nDTSTART:%s\r\n"+
				"DURATION:PT1H\r\nORGANIZER:mailto:%s\r\nATTENDEE:mailto:%s\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n", icalTime(meeting), users[5], room)})
		c.must(err)

		// plzen's smart host is down, so these two messages are still queued when it leaves its company.
		flow := &mailFlow{copies: map[delivery][2]int{}}
		c.must(api.ChangeSettings.Do(Ctx(), plzen.API(), apitypes.SettingsChange{Smarthost: new("mx." + outsideDomain)}))
		flow.send(c, plzen, last, boss, "flow queued", boss)
		flow.send(c, plzen, last, "customer@"+outsideDomain, "queued for outside")

		mailboxesOf := map[string][]string{forwarder: {forwarder, last}, team: users[1:3]}
		round := func(i int) {
			to := append(users, team)[i%20]
			mailboxes := mailboxesOf[to]
			if mailboxes == nil {
				mailboxes = []string{to}
			}
			flow.send(c, plzen, "", to, fmt.Sprint("flow outside ", i), mailboxes...)
			flow.send(c, hq, "", boss, fmt.Sprint("flow hq ", i), boss)
			if i%3 == 0 {
				flow.send(c, hq, boss, to, fmt.Sprint("flow across ", i), mailboxes...)
			}
		}
		users = slices.Clip(users)
		for i := range 20 {
			round(i)
		}
		time.Sleep(time.Second)
		validity, before := map[string]uint32{}, map[string]map[imap.UID]string{}
		for _, address := range users {
			validity[address], before[address] = c.inbox(plzen, address, testPassword)
		}
		var isDone atomic.Bool
		var sender sync.WaitGroup
		defer sender.Wait()
		defer isDone.Store(true)
		sender.Go(func() {
			for i := 20; !isDone.Load(); i++ {
				time.Sleep(700*time.Millisecond + 7*time.Microsecond)
				round(i)
			}
		})

		c.crashes.arm(
			"waiting for an administrator", "the users are approved", "the backup is complete", "expects this office",
			"restarting as an office", "discarded the former company", "adopted the new key", "connecting to", "office plzen approved",
			"waiting for the users", "the users have joined")
		begun, err := api.BringUsers.Call(Ctx(), plzen.API(), c.request)
		c.must(err)
		w.Until("plzen has crashed while waiting", time.Minute, func() bool { return len(c.crashes.remaining()) == 10 && !plzen.Up() })
		c.awaitReady()

		// These changes come after the preview.
		late := c.addUser("late")
		c.must(api.ChangeUser.Do(Ctx(), plzen.API(), apitypes.UserChange{Address: users[3], Password: new("changed-after-preview")}))
		c.approve(21)
		w.Until("plzen has joined", 5*time.Minute, func() bool {
			s := plzen.Status()
			return s.Code != "" && s.JoiningCompany == "" && len(s.Members) == 2
		})
		if left := c.crashes.remaining(); len(left) > 0 {
			t.Fatalf("plzen did not crash at %q", left)
		}
		time.Sleep(5 * time.Second)
		isDone.Store(true)
		sender.Wait()
		w.Outside.Open()
		w.Until("the queues are empty", 10*time.Minute, func() bool {
			time.Sleep(5 * time.Second)
			return !slices.ContainsFunc(w.Offices, func(o *Office) bool {
				s := o.Status()
				return s.QueuedExternal+s.QueuedOnHold > 0 ||
					slices.ContainsFunc(s.Members, func(m apitypes.Member) bool { return m.QueuedRecipients > 0 })
			})
		})

		got := map[delivery]int{}
		for _, address := range append(users, late, boss) {
			password := map[string]string{users[3]: "changed-after-preview", users[4]: app.Password}[address]
			now, subjects := c.inbox(hq, address, cmp.Or(password, testPassword))
			if was, ok := validity[address]; ok && now != was {
				t.Errorf("the UIDVALIDITY of %s changed from %d to %d", address, was, now)
			}
			for uid, subject := range before[address] {
				if subjects[uid] != subject {
					t.Errorf("UID %d of %s was %q and is %q", uid, address, subject, subjects[uid])
				}
			}
			for _, subject := range subjects {
				if got[delivery{subject, address}]++; strings.HasPrefix(subject, "flow ") && flow.copies[delivery{subject, address}][1] == 0 {
					t.Errorf("%s has %q, which was not accepted for it", address, subject)
				}
			}
		}
		for d, want := range flow.copies {
			if got[d] < want[0] || got[d] > want[1] {
				t.Errorf("%v arrived %d times, want %d to %d", d, got[d], want[0], want[1])
			}
		}
		t.Logf("%d deliveries checked", len(flow.copies))
		if n := len(w.Outside.acceptances(delivery{"queued for outside", "customer@" + outsideDomain})); n != 1 {
			t.Errorf("the queued external message left %d times", n)
		}
		w.Until("hq sees the room's booking", time.Minute, func() bool { return len(hq.busy(room, meeting).Busy) == 1 })
		backups := (&backup.Store{FS: plzen.disk(), Dir: begun.BackupFolder}).All()
		if len(backups) != 1 {
			t.Errorf("%s holds %d backups", begun.BackupFolder, len(backups))
		}
		for _, summary := range backups {
			if err := summary.CheckKey(begun.BackupKey); err != nil || !summary.HasOfficeState() {
				t.Errorf("the backup is %+v: %v", summary, err)
			}
		}
	})
}

func TestARejectedServerKeepsItsCompany(t *testing.T) {
	withTwoCompanies(t, func(c *twoCompanies) {
		anna := c.addUser("anna")
		code := c.plzen.Status().Code
		c.must(api.BringUsers.Do(Ctx(), c.plzen.API(), c.request))
		c.must(api.RejectMerge.Do(Ctx(), c.hq.API(), "plzen"))
		c.w.Until("plzen reports the rejection", time.Minute, func() bool { return c.plzen.condition(alerts.JoinFailed) != "" })
		if s := c.plzen.Status(); s.JoiningCompany != "" || s.Domain != branchDomain || s.Code != code {
			t.Errorf("plzen has changed: %+v", s)
		}
		c.inbox(c.plzen, anna, testPassword)
		c.addUser("petr")
	})
}
