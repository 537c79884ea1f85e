package collect

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/gate"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/core/resolver"
	"posthouse/appliance/mailflow/collect/providertest"
	"posthouse/mailstore"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/simtest/testcert"
	"posthouse/transport"
)

// fixture is a master that collects a provider's inbox for a user at another office.
type fixture struct {
	*providertest.Inbox
	t            *testing.T
	master, home *parttest.Office
	service      *Service // at the master
	user         *domain.User
	account      account

	// inbox has the subjects of the messages that the home has stored.
	inbox []string
	// queue has the accepted messages that are not delivered yet. It is flushed after each run, unless isQueueStuck is set.
	queue        []queuedMessage
	isQueueStuck bool
	quarantine   map[transport.MessageID]bool
	// accepted has the envelope of each accepted message, by its subject.
	accepted map[string]transport.Envelope
	// filter, if set, may refuse or quarantine a message.
	filter   func(subject string) (isQuarantined bool, err error)
	isTwin   bool
	isAlone  bool // no other office confirms the master
	fullDisk mesh.NodeID
}

type queuedMessage struct {
	id   transport.MessageID
	text string
}

type localResolver struct{ resolver.Resolver }

func (localResolver) LookupNetIP(context.Context, string, string) ([]netip.Addr, error) {
	return []netip.Addr{netip.MustParseAddr("192.0.2.1")}, nil
}

func forEachProtocol(t *testing.T, name string, isDeleting bool, test func(*fixture)) {
	for _, scheme := range []string{"pop3s", "imaps"} {
		t.Run(fmt.Sprintf("%s %s delete=%v", name, scheme, isDeleting), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(newFixture(t, scheme, isDeleting)) })
		})
	}
}

func newFixture(t *testing.T, scheme string, isDeleting bool) *fixture {
	f := &fixture{Inbox: &providertest.Inbox{Generation: 1}, t: t, master: parttest.NewOffice(t)}
	f.quarantine = map[transport.MessageID]bool{}
	f.accepted = map[string]transport.Envelope{}
	f.TLS, f.master.Env.OldServerRoots = testcert.For("provider.example")
	f.master.Env.SearchResolver = localResolver{}
	f.master.Env.Dial = f.Dial
	f.master.Open()
	f.restartMaster()

	f.home = f.master.AddOffice("plzen", false)
	homePart := New(f.home.Host(), Deps{IsLive: func(context.Context, mesh.MailboxID) (bool, error) { return true, nil }}).Part()
	f.home.Open(homePart)
	f.user = f.home.AddUser("eva")
	f.must(f.home.Mail.Create(t.Context(), f.user.Mailbox, 0))

	f.account = account{
		Name:            "shop",
		Server:          scheme + "://provider.example",
		User:            "shop",
		To:              f.user.ID,
		IntervalMinutes: 5,
		Delete:          isDeleting,
	}
	command, err := f.service.replace(account{}, f.account, "secret")
	f.must(err)
	f.master.Apply(command)
	return f
}

func (f *fixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// restartMaster discards what the master has in memory.
func (f *fixture) restartMaster() { f.service = f.newCollector(f.master) }

func (f *fixture) newCollector(o *parttest.Office) *Service {
	h := o.Host()
	h.Gate = gate.Gate{Obstacle: f.checkSingle, Confirm: f.confirm}
	return New(h, Deps{Accept: f.accept, QueuedMessages: f.queuedMessages, IsDiskFull: func(id mesh.NodeID) bool { return id == f.fullDisk }})
}

func (f *fixture) confirm(context.Context) error {
	if f.isAlone {
		return errors.New("alone")
	}
	return nil
}

func (f *fixture) checkSingle() error {
	if f.isTwin {
		return gate.ErrTwins
	}
	return nil
}

func subjectOf(text string) string {
	_, rest, _ := strings.Cut(text, "Subject: ")
	subject, _, _ := strings.Cut(rest, "\r\n")
	return subject
}

func (f *fixture) accept(_ context.Context, env *transport.Envelope, _ transport.Recipient, r io.Reader) (bool, error) {
	text, err := io.ReadAll(r)
	f.must(err)

	if f.filter != nil {
		isQuarantined, err := f.filter(subjectOf(string(text)))
		if err != nil {
			return false, err
		}
		if isQuarantined {
			f.quarantine[env.ID] = true
			return true, nil
		}
	}
	f.accepted[subjectOf(string(text))] = *env
	f.queue = append(f.queue, queuedMessage{env.ID, string(text)})
	return false, nil
}

func (f *fixture) queuedMessages(context.Context) (map[transport.MessageID]QueuedMessage, error) {
	all := map[transport.MessageID]QueuedMessage{}
	for id := range f.quarantine {
		all[id] = QueuedMessage{IsQuarantined: true}
	}
	for _, m := range f.queue {
		all[m.id] = QueuedMessage{}
	}
	return all, nil
}

// save adds or changes the account as an administrator does.
func (f *fixture) save(c apitypes.CollectedMailboxChange) (apitypes.CollectedMailbox, error) {
	c.Name = "shop"
	saved, err := f.service.change(f.t.Context(), c)
	f.Sessions.Wait()
	f.account = accountsKey.Get(f.master.State)[0]
	return saved, err
}

// addAgain removes the account, and adds it with its test.
func (f *fixture) addAgain(isOnlyNew bool) (apitypes.CollectedMailbox, error) {
	a := f.account
	f.must(f.service.remove(f.t.Context(), apitypes.CollectedMailboxRef{Name: a.Name}))
	saved, err := f.service.add(f.t.Context(), apitypes.CollectedMailboxChange{Name: a.Name, Server: &a.Server, User: &a.User,
		Password: "secret", To: &f.user.Address, Delete: &a.Delete, OnlyNew: &isOnlyNew})
	f.Sessions.Wait()
	if err == nil {
		f.account = accountsKey.Get(f.master.State)[0]
	}
	return saved, err
}

// deliver stores a message at the home, which drops it if it has had the ID before.
func (f *fixture) deliver(m queuedMessage) {
	isRepeat, err := f.home.Mail.HasStored(m.id, f.user.Mailbox)
	f.must(err)
	if isRepeat {
		return
	}

	draft := f.home.Journal.NewDraft()
	defer draft.Discard()
	_, err = draft.WriteString(m.text)
	f.must(err)
	f.must(draft.Seal(f.t.Context()))
	structure, err := mime.Parse(strings.NewReader(m.text), int64(len(m.text)))
	f.must(err)

	_, err = f.home.Mail.Deliver(f.t.Context(), &mailstore.Delivery{
		Envelope:  transport.Envelope{ID: m.id},
		Rcpts:     []transport.Recipient{{Mailbox: f.user.Mailbox}},
		Draft:     draft,
		Structure: structure,
	})
	f.must(err)
	f.inbox = append(f.inbox, subjectOf(m.text))
}

// run performs count runs and returns the result of the last.
func (f *fixture) run(count int) apitypes.CollectRun {
	for range count {
		f.must(f.service.collectNow(f.t.Context(), apitypes.CollectedMailboxRef{Name: "shop"}))
		_, err := f.service.step(f.t.Context())
		f.must(err)
		f.Sessions.Wait()

		if !f.isQueueStuck {
			for _, m := range f.queue {
				f.deliver(m)
			}
			f.queue = nil
		}
	}
	if last := f.service.statusOf(f.account).Last; last != nil {
		return *last
	}
	return apitypes.CollectRun{}
}

// runRelease14 collects as release 1.4 did without deletion, which leaves receipts but no digests.
func (f *fixture) runRelease14() {
	q := receiptQuery{Mailbox: f.user.Mailbox, Account: f.account.id()}
	for _, m := range f.Messages {
		q.Listed = append(q.Listed, messageID(q.Account, fmt.Sprintf("%d/%d", f.Generation, m.UID)))
	}

	for range 2 {
		states, err := receiptsCall.Do(f.t.Context(), f.master.Host().Offices, f.home.ID, q)
		f.must(err)
		for i, state := range states {
			if state == noReceipt {
				f.deliver(queuedMessage{q.Listed[i], f.Messages[i].Text()})
			}
		}
	}
}

// expect checks the subjects in the user's inbox and at the provider. Each list is sorted and separated by spaces.
func (f *fixture) expect(inbox, atProvider string) {
	f.t.Helper()
	if got := strings.Join(slices.Sorted(slices.Values(f.inbox)), " "); got != inbox {
		f.t.Errorf("the inbox has %q, want %q", got, inbox)
	}

	var left []string
	for _, m := range f.Messages {
		left = append(left, m.Subject)
	}
	slices.Sort(left)
	if got := strings.Join(left, " "); got != atProvider {
		f.t.Errorf("the provider has %q, want %q", got, atProvider)
	}
}

func (f *fixture) expectAlerts(want ...string) {
	f.t.Helper()
	var got []string
	f.service.conditions(time.Now(), func(c alerts.Condition) { got = append(got, c.Name) })
	if !slices.Equal(got, want) {
		f.t.Errorf("the alerts are %q, want %q", got, want)
	}
}

// unlessDeleted returns the subjects that stay at the provider after their delivery.
func (f *fixture) unlessDeleted(subjects string) string {
	if f.account.Delete {
		return ""
	}
	return subjects
}

// refuse makes the filter fail for the messages whose subject begins with "bad".
func (f *fixture) refuse(fault error) {
	f.filter = func(subject string) (bool, error) {
		if strings.HasPrefix(subject, "bad") {
			return false, fault
		}
		return false, nil
	}
}

var errFilterDown = transport.Faultf(451, "4.3.0", "The filter is down")
