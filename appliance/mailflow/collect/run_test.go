package collect

import (
	"context"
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
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/core/resolver"
	"posthouse/mailstore"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/simtest/testcert"
	"posthouse/transport"
)

// fixture is a master that collects a provider's inbox for a user at another office.
type fixture struct {
	*provider
	t            *testing.T
	master, home *parttest.Office
	service      *Service // at the master
	homePart     part.Part
	user         *domain.User
	account      account

	// inbox has the subjects of the messages that the home has stored.
	inbox []string
	// queue has the accepted messages that are not delivered yet. It is flushed after each run, unless isQueueStuck is set.
	queue        []queuedMessage
	isQueueStuck bool
	quarantine   map[string]bool
	// filter, if set, may refuse or quarantine a message.
	filter func(subject string) (isQuarantined bool, err error)
	isTwin bool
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
	f := &fixture{provider: &provider{generation: 1}, t: t, master: parttest.NewOffice(t), quarantine: map[string]bool{}}
	f.tls, f.master.Env.OldServerRoots = testcert.For("provider.example")
	f.master.Env.SearchResolver = localResolver{}
	f.master.Env.Dial = f.dial
	f.master.Open()
	f.restartMaster()

	f.home = f.master.AddOffice("plzen", false)
	f.homePart = New(f.home.Host(), Deps{IsLive: func(context.Context, mesh.MailboxID) (bool, error) { return true, nil }}).Part()
	f.home.Open(f.homePart)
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
func (f *fixture) restartMaster() {
	h := f.master.Host()
	h.Gate.Obstacle = f.checkSingle
	f.service = New(h, Deps{Accept: f.accept, MessageIDs: f.messageIDs})
}

// rollBackHome makes the home serve only what release 1.4 serves.
func (f *fixture) rollBackHome() { f.home.Serve(part.Part{Calls: f.homePart.Calls[:1]}) }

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
			f.quarantine[env.ID.String()] = true
			return true, nil
		}
	}
	f.queue = append(f.queue, queuedMessage{env.ID, string(text)})
	return false, nil
}

func (f *fixture) messageIDs(_ context.Context, isQuarantined bool) (map[string]bool, error) {
	if isQuarantined {
		return f.quarantine, nil
	}
	ids := map[string]bool{}
	for _, m := range f.queue {
		ids[m.id.String()] = true
	}
	return ids, nil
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
		f.sessions.Wait()

		if !f.isQueueStuck {
			for _, m := range f.queue {
				f.deliver(m)
			}
			f.queue = nil
		}
	}
	last, _, _ := f.service.lastRun(f.account)
	return *last
}

// runRelease14 does what a master of release 1.4 does without deletion, until the home has the receipts.
func (f *fixture) runRelease14() {
	q := receiptQuery{Mailbox: f.user.Mailbox, Account: f.account.id()}
	for _, m := range f.messages {
		q.Listed = append(q.Listed, messageID(q.Account, fmt.Sprintf("%d/%d", f.generation, m.uid)))
	}

	for range 2 {
		states, err := receiptsCall.Do(f.t.Context(), f.master.Host().Offices, f.home.ID, q)
		f.must(err)
		for i, state := range states {
			if state == noReceipt {
				f.deliver(queuedMessage{q.Listed[i], f.messages[i].text()})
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
	for _, m := range f.messages {
		left = append(left, m.subject)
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

func TestAMessageWithAReusedIDIsDelivered(t *testing.T) {
	for _, isDeleting := range []bool{true, false} {
		for _, days := range []time.Duration{0, 31} {
			forEachProtocol(t, fmt.Sprintf("after %d days", days), isDeleting, func(f *fixture) {
				f.put(1, "a")
				f.run(2)
				f.messages = nil
				f.run(1)
				f.home.ClockOffset.Add(int64(days * 24 * time.Hour))
				f.run(1)

				f.put(1, "b")
				f.run(4)
				f.expect("a b", f.unlessDeleted("b"))
			})
		}

		forEachProtocol(t, "between two runs", isDeleting, func(f *fixture) {
			for _, subject := range []string{"a", "bb", "ccc", "dddd"} {
				f.put(1, subject)
				f.run(2)
			}
			f.expect("a bb ccc dddd", f.unlessDeleted("dddd"))
		})

		forEachProtocol(t, "while the first is queued", isDeleting, func(f *fixture) {
			f.isQueueStuck = true
			f.put(1, "a")
			f.run(1)
			f.put(1, "bb")
			f.run(2)
			f.expect("", "bb")

			f.isQueueStuck = false
			f.run(3)
			f.expect("a bb", f.unlessDeleted("bb"))
		})

		forEachProtocol(t, "while the first is quarantined", isDeleting, func(f *fixture) {
			f.filter = func(subject string) (bool, error) { return subject == "spam", nil }
			f.put(1, "spam")
			f.run(2)
			f.put(1, "b")
			f.put(2, "spam")
			f.run(3)
			f.expect("b", strings.TrimSpace(f.unlessDeleted("b")+" spam"))
		})
	}

	forEachProtocol(t, "with the same size before the deletion", true, func(f *fixture) {
		f.put(1, "a")
		f.run(1)
		f.put(1, "b")
		f.run(1)
		f.expect("a b", "b")

		f.run(1)
		f.expect("a b", "")
	})
}

func TestAMessageIsNotCollectedTwice(t *testing.T) {
	forEachProtocol(t, "when it stays listed", false, func(f *fixture) {
		f.put(1, "a")
		f.run(3)
		if f.retrievals != 1 {
			f.t.Errorf("the message was retrieved %d times", f.retrievals)
		}
	})

	forEachProtocol(t, "when it was hidden", false, func(f *fixture) {
		f.put(1, "a")
		f.run(2)
		f.messages = nil
		f.run(1)
		f.put(1, "a")
		f.run(2)
		f.expect("a", "a")
	})

	forEachProtocol(t, "when all IDs change", false, func(f *fixture) {
		f.put(1, "a")
		f.put(2, "b")
		f.put(3, "b")
		f.run(2)
		f.generation++
		f.put(4, "c")
		if last := f.run(2); last.Delivered != 4 {
			f.t.Errorf("the last run is %+v", last)
		}
		f.runRelease14()
		f.expect("a b b c", "a b b c")
	})

	forEachProtocol(t, "when the provider marks it as read", true, func(f *fixture) {
		f.onRetrieve = func(m *providerMessage) { m.header = "Status: RO\r\n" }
		f.put(1, "a")
		f.run(3)
		f.expect("a", "")
	})
}

func TestAMessageThatChangesWithEachRetrievalIsGivenUp(t *testing.T) {
	forEachProtocol(t, "", true, func(f *fixture) {
		f.onRetrieve = func(m *providerMessage) { m.header = fmt.Sprintf("X-Count: %03d\r\n", f.retrievals) }
		f.put(1, "a")
		f.run(10)
		f.expect("a a a", "a")
		f.expectAlerts(alerts.CollectionUnverified)
	})
}

func TestCollectingSurvivesARestartAfterEachStep(t *testing.T) {
	forEachProtocol(t, "", true, func(f *fixture) {
		for _, subject := range []string{"a", "b"} {
			f.put(1, subject)
			f.filter = func(string) (bool, error) { panic("crash") }
			f.run(1)
			f.filter = nil

			f.restartMaster()
			f.isQueueStuck = true
			f.run(1)
			f.queue = nil // lost with the master
			f.isQueueStuck = false

			for range 2 {
				f.restartMaster()
				f.run(1)
			}
		}
		f.expect("a b", "")
	})
}

func TestCollectingBesideRelease14(t *testing.T) {
	forEachProtocol(t, "a receipt without a digest deletes nothing", true, func(f *fixture) {
		f.put(1, "a")
		f.runRelease14()
		f.put(1, "b")
		f.put(2, "c")
		f.run(3)
		f.expect("a c", "b")
		f.expectAlerts(alerts.CollectionUnverified)
	})

	for _, isDeleting := range []bool{true, false} {
		forEachProtocol(t, "an ID returns", isDeleting, func(f *fixture) {
			f.put(1, "a")
			f.runRelease14()
			f.messages = nil
			f.runRelease14()
			f.put(1, "b")
			f.run(3)
			f.expect("a b", f.unlessDeleted("b"))
			f.expectAlerts()
		})
	}

	forEachProtocol(t, "masters take turns", false, func(f *fixture) {
		f.put(1, "a")
		f.runRelease14()
		f.put(2, "b")
		f.run(2)
		f.runRelease14()

		listed := f.messages
		f.messages = nil
		f.run(1)
		f.messages = listed
		f.run(2)

		f.put(2, "cc")
		f.run(2)
		f.home.ClockOffset.Add(int64(31 * 24 * time.Hour))
		f.run(1)
		f.runRelease14()
		f.expect("a b cc", "a cc")
		f.expectAlerts()
	})

	forEachProtocol(t, "the home is older", true, func(f *fixture) {
		f.rollBackHome()
		for _, subject := range []string{"a", "b"} {
			f.put(1, subject)
			f.run(2)
		}
		f.expect("a b", "")

		f.put(2, "c")
		f.run(1)
		f.restartMaster()
		f.put(3, "d")
		f.run(1)
		f.home.Serve(f.homePart)
		f.run(2)
		f.expect("a b c d", "c")
		f.expectAlerts(alerts.CollectionUnverified)
	})
}

func TestASessionWithARefusedMessageIsNotCommitted(t *testing.T) {
	for name, fault := range map[string]error{"filter": errFilterDown, "size": transport.Faultf(552, "5.3.4", "Too large")} {
		for _, isDeleting := range []bool{true, false} {
			forEachProtocol(t, name, isDeleting, func(f *fixture) {
				f.hidesRetrieved = true
				f.refuse(fault)
				f.put(1, "bad")
				f.run(3)
				f.expect("", "bad")

				f.filter = nil
				f.run(1)
				if !slices.Equal(f.inbox, []string{"bad"}) {
					f.t.Errorf("the inbox has %q", f.inbox)
				}
			})
		}
	}
}

func TestAFailingMessageHoldsUpNoOther(t *testing.T) {
	forEachProtocol(t, "refused by the filter", true, func(f *fixture) {
		f.hidesRetrieved = true
		f.refuse(errFilterDown)
		f.put(1, "bad1")
		f.put(2, "a")
		f.run(1)
		f.put(3, "bad2")
		f.run(2)
		f.expect("a", "bad1 bad2")
		f.expectAlerts(alerts.CollectionFailing)
	})

	forEachProtocol(t, "refused under a reused ID", true, func(f *fixture) {
		f.refuse(errFilterDown)
		f.put(1, "aaa")
		f.put(2, "b")
		f.run(1)
		f.hidesRetrieved = true
		f.put(1, "bad")
		f.run(2)
		f.expect("aaa b", "bad")
	})

	forEachProtocol(t, "ten are not returned", true, func(f *fixture) {
		for uid := range 10 {
			f.put(1+uid, "x").failure = "refuse"
		}
		f.put(11, "a")
		f.run(2)
		f.expect("a", "x x x x x x x x x x")
	})

	for _, failure := range []string{"refuse", "disconnect"} {
		forEachProtocol(t, failure+" at the comparison", true, func(f *fixture) {
			f.put(1, "a")
			damaged := f.put(2, "b")
			f.put(3, "c")
			f.run(1)
			damaged.failure = failure
			f.run(2)
			f.expect("a b c", "b")
		})
	}

	forEachProtocol(t, "not listed with its size", true, func(f *fixture) {
		f.put(1, "a")
		damaged := f.put(2, "b")
		damaged.isUnreadable = true
		damaged.failure = "refuse"
		f.put(3, "c")
		f.run(3)
		f.expect("a c", "b")
		f.expectAlerts(alerts.CollectionFailing)

		f.put(2, "b")
		f.run(2)
		f.expect("a b c", "")
	})

	forEachProtocol(t, "listed before mail that 1.4 has collected", false, func(f *fixture) {
		for uid, subject := range strings.Fields("a b c d") {
			f.put(2+uid, subject)
		}
		f.runRelease14()
		f.run(1)
		f.put(1, "x").isUnreadable = true
		f.run(2)
		f.expect("a b c d x", "a b c d x")
	})

	t.Run("DELE is refused", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := newFixture(t, "pop3s", true)
			f.put(1, "a").isLocked = true
			f.put(2, "b")
			f.run(2)
			f.expect("a b", "a")
		})
	})
}

func TestATwinCollectsNothing(t *testing.T) {
	forEachProtocol(t, "from the start", true, func(f *fixture) {
		f.put(1, "a")
		f.run(1)
		f.put(2, "b")
		f.isTwin = true
		if last := f.run(2); !strings.Contains(last.Error, "two machines") {
			f.t.Errorf("the last run is %+v", last)
		}
		f.expect("a", "a b")

		f.isTwin = false
		f.run(2)
		f.expect("a b", "")
	})

	forEachProtocol(t, "during a retrieval", true, func(f *fixture) {
		f.hidesRetrieved = true
		f.onRetrieve = func(*providerMessage) { f.isTwin = f.retrievals == 2 }
		f.put(1, "a")
		f.put(2, "b")
		f.put(3, "c")
		f.run(1)
		f.expect("a", "a b c")
	})

	forEachProtocol(t, "during the comparison", true, func(f *fixture) {
		f.put(1, "a")
		f.put(2, "b")
		f.run(1)
		f.onRetrieve = func(m *providerMessage) { f.isTwin = m.subject == "b" }
		f.run(1)
		f.expect("a b", "a b")
	})
}

func TestADigestOutlastsTheDeliveryHistory(t *testing.T) {
	forEachProtocol(t, "", false, func(f *fixture) {
		f.refuse(errFilterDown)
		f.put(1, "a")
		f.put(2, "bad")
		f.run(2)
		f.messages = nil
		f.run(1)
		f.home.ClockOffset.Add(int64(31 * 24 * time.Hour))
		f.run(1)

		var names []string
		f.must(f.home.Rows.Scan(receiptRows(f.user.Mailbox), func(name string, _ []byte) bool {
			names = append(names, strings.TrimPrefix(name, receiptRows(f.user.Mailbox)))
			return true
		}))
		digest := digestOf([]byte((&providerMessage{subject: "a"}).text()))
		want := fmt.Sprintf("digests/%s/%s/%s", f.account.id(), digest, messageID(f.account.id(), "1/1"))
		if !slices.Equal(names, []string{want}) {
			f.t.Errorf("the rows are %q, want only %s", names, want)
		}
	})
}
