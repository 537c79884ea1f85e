package collect

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/mailflow/collect/providertest"
	"posthouse/transport"
)

func TestAMessageWithAReusedIDIsDelivered(t *testing.T) {
	for _, isDeleting := range []bool{true, false} {
		for _, days := range []time.Duration{0, 31} {
			forEachProtocol(t, fmt.Sprintf("after %d days", days), isDeleting, func(f *fixture) {
				f.Put(1, "a")
				f.run(2)
				f.Messages = nil
				f.run(1)
				f.home.ClockOffset.Add(int64(days * 24 * time.Hour))
				f.run(1)

				f.Put(1, "b")
				f.run(4)
				f.expect("a b", f.unlessDeleted("b"))
			})
		}

		forEachProtocol(t, "between two runs", isDeleting, func(f *fixture) {
			for _, subject := range []string{"a", "bb", "ccc", "dddd"} {
				f.Put(1, subject)
				f.run(2)
			}
			f.expect("a bb ccc dddd", f.unlessDeleted("dddd"))
		})

		forEachProtocol(t, "while the first is queued", isDeleting, func(f *fixture) {
			f.isQueueStuck = true
			f.Put(1, "a")
			f.run(1)
			f.Put(1, "bb")
			f.run(2)
			f.expect("", "bb")

			f.isQueueStuck = false
			f.run(3)
			f.expect("a bb", f.unlessDeleted("bb"))
		})

		forEachProtocol(t, "while the first is quarantined", isDeleting, func(f *fixture) {
			f.filter = func(subject string) (bool, error) { return subject == "spam", nil }
			f.Put(1, "spam")
			f.run(2)
			f.Put(1, "b")
			f.Put(2, "spam")
			f.run(3)
			f.expect("b", strings.TrimSpace(f.unlessDeleted("b")+" spam"))
		})
	}

	forEachProtocol(t, "with the same size before the deletion", true, func(f *fixture) {
		f.Put(1, "a")
		f.run(1)
		f.Put(1, "b")
		f.run(1)
		f.expect("a b", "b")

		f.run(1)
		f.expect("a b", "")
	})
}

func TestAMessageIsNotCollectedTwice(t *testing.T) {
	forEachProtocol(t, "when it stays listed", false, func(f *fixture) {
		f.Put(1, "a")
		f.run(3)
		if f.Retrievals != 1 {
			f.t.Errorf("the message was retrieved %d times", f.Retrievals)
		}
	})

	forEachProtocol(t, "when it was hidden", false, func(f *fixture) {
		f.Put(1, "a")
		f.run(2)
		f.Messages = nil
		f.run(1)
		f.Put(1, "a")
		f.run(2)
		f.expect("a", "a")
	})

	forEachProtocol(t, "when all IDs change", false, func(f *fixture) {
		f.Put(1, "a")
		f.Put(2, "b")
		f.Put(3, "b")
		f.run(2)
		f.Generation++
		f.Put(4, "c")
		if last := f.run(2); last.Delivered != 4 {
			f.t.Errorf("the last run is %+v", last)
		}
		f.expect("a b b c", "a b b c")
	})

	forEachProtocol(t, "when the provider marks it as read", true, func(f *fixture) {
		f.OnRetrieve = func(m *providertest.Message) { m.Header = "Status: RO\r\n" }
		f.Put(1, "a")
		f.run(3)
		f.expect("a", "")
	})
}

func TestAMessageThatChangesWithEachRetrievalIsGivenUp(t *testing.T) {
	forEachProtocol(t, "", true, func(f *fixture) {
		f.OnRetrieve = func(m *providertest.Message) { m.Header = fmt.Sprintf("X-Count: %03d\r\n", f.Retrievals) }
		f.Put(1, "a")
		f.run(10)
		f.expect("a a a", "a")
		f.expectAlerts(alerts.CollectionUnverified)
	})
}

func TestCollectingSurvivesARestartAfterEachStep(t *testing.T) {
	forEachProtocol(t, "", true, func(f *fixture) {
		for _, subject := range []string{"a", "b"} {
			f.Put(1, subject)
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

func TestCollectingAfterRelease14(t *testing.T) {
	forEachProtocol(t, "a receipt without a digest deletes nothing", true, func(f *fixture) {
		f.Put(1, "a")
		f.runRelease14()
		f.Put(1, "b")
		f.Put(2, "c")
		f.run(3)
		f.expect("a c", "b")
		f.expectAlerts(alerts.CollectionUnverified)
	})

	for _, isDeleting := range []bool{true, false} {
		forEachProtocol(t, "an ID returns", isDeleting, func(f *fixture) {
			f.Put(1, "a")
			f.runRelease14()
			f.Messages = nil
			f.runRelease14()
			f.Put(1, "b")
			f.run(3)
			f.expect("a b", f.unlessDeleted("b"))
			f.expectAlerts()
		})
	}

	forEachProtocol(t, "its messages are not collected again", false, func(f *fixture) {
		f.Put(1, "a")
		f.runRelease14()
		f.Put(2, "b")
		f.run(2)

		listed := f.Messages
		f.Messages = nil
		f.run(1)
		f.Messages = listed
		f.run(2)

		f.Put(2, "cc")
		f.run(2)
		f.home.ClockOffset.Add(int64(31 * 24 * time.Hour))
		f.run(1)
		f.expect("a b cc", "a cc")
		f.expectAlerts()
	})
}

func TestASessionWithARefusedMessageIsNotCommitted(t *testing.T) {
	for name, fault := range map[string]error{"filter": errFilterDown, "size": transport.Faultf(552, "5.3.4", "Too large")} {
		for _, isDeleting := range []bool{true, false} {
			forEachProtocol(t, name, isDeleting, func(f *fixture) {
				f.HidesRetrieved = true
				f.refuse(fault)
				f.Put(1, "bad")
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
		f.HidesRetrieved = true
		f.refuse(errFilterDown)
		f.Put(1, "bad1")
		f.Put(2, "a")
		f.run(1)
		f.Put(3, "bad2")
		f.run(2)
		f.expect("a", "bad1 bad2")
		f.expectAlerts(alerts.CollectionFailing)
	})

	forEachProtocol(t, "refused under a reused ID", true, func(f *fixture) {
		f.refuse(errFilterDown)
		f.Put(1, "aaa")
		f.Put(2, "b")
		f.run(1)
		f.HidesRetrieved = true
		f.Put(1, "bad")
		f.run(2)
		f.expect("aaa b", "bad")
	})

	forEachProtocol(t, "ten are not returned", true, func(f *fixture) {
		for uid := range 10 {
			f.Put(1+uid, "x").Failure = "refuse"
		}
		f.Put(11, "a")
		f.run(2)
		f.expect("a", "x x x x x x x x x x")
	})

	for _, failure := range []string{"refuse", "disconnect"} {
		forEachProtocol(t, failure+" at the comparison", true, func(f *fixture) {
			f.Put(1, "a")
			damaged := f.Put(2, "b")
			f.Put(3, "c")
			f.run(1)
			damaged.Failure = failure
			f.run(2)
			f.expect("a b c", "b")
		})
	}

	forEachProtocol(t, "not listed with its size", true, func(f *fixture) {
		f.Put(1, "a")
		damaged := f.Put(2, "b")
		damaged.IsUnreadable = true
		damaged.Failure = "refuse"
		f.Put(3, "c")
		f.run(3)
		f.expect("a c", "b")
		f.expectAlerts(alerts.CollectionFailing)

		f.Put(2, "b")
		f.run(2)
		f.expect("a b c", "")
	})

	forEachProtocol(t, "listed before mail that 1.4 has collected", false, func(f *fixture) {
		for uid, subject := range strings.Fields("a b c d") {
			f.Put(2+uid, subject)
		}
		f.runRelease14()
		f.run(1)
		f.Put(1, "x").IsUnreadable = true
		f.run(2)
		f.expect("a b c d x", "a b c d x")
	})

	t.Run("DELE is refused", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := newFixture(t, "pop3s", true)
			f.Put(1, "a").IsLocked = true
			f.Put(2, "b")
			f.run(2)
			f.expect("a b", "a")
		})
	})
}

func TestATwinCollectsNothing(t *testing.T) {
	forEachProtocol(t, "from the start", true, func(f *fixture) {
		f.Put(1, "a")
		f.run(1)
		f.Put(2, "b")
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
		f.HidesRetrieved = true
		f.OnRetrieve = func(*providertest.Message) { f.isTwin = f.Retrievals == 2 }
		f.Put(1, "a")
		f.Put(2, "b")
		f.Put(3, "c")
		f.run(1)
		f.expect("a", "a b c")
	})

	forEachProtocol(t, "during the comparison", true, func(f *fixture) {
		f.Put(1, "a")
		f.Put(2, "b")
		f.run(1)
		f.OnRetrieve = func(m *providertest.Message) { f.isTwin = m.Subject == "b" }
		f.run(1)
		f.expect("a b", "a b")
	})
}

func TestADigestOutlastsTheDeliveryHistory(t *testing.T) {
	forEachProtocol(t, "", false, func(f *fixture) {
		f.refuse(errFilterDown)
		f.Put(1, "a")
		f.Put(2, "bad")
		f.run(2)
		f.Messages = nil
		f.run(1)
		f.home.ClockOffset.Add(int64(31 * 24 * time.Hour))
		f.run(1)

		var names []string
		f.must(f.home.Rows.Scan(receiptRows(f.user.Mailbox), func(name string, _ []byte) bool {
			names = append(names, strings.TrimPrefix(name, receiptRows(f.user.Mailbox)))
			return true
		}))
		digest, err := digestOf(nil, strings.NewReader((&providertest.Message{Subject: "a"}).Text()))
		f.must(err)
		want := fmt.Sprintf("digests/%s/%s/%s", f.account.id(), digest, messageID(f.account.id(), "1/1"))
		if !slices.Equal(names, []string{want, "repeats/" + f.account.id()}) {
			f.t.Errorf("the rows are %q, want only %s and the account's epoch", names, want)
		}
	})
}

func TestOnlyTheFirstListingAfterALossHasPossibleRepeats(t *testing.T) {
	forEachProtocol(t, "", false, func(f *fixture) {
		expectKeys := func(when string, want int) {
			row, err := f.home.Rows.Get(repeatRows.Key(f.user.Mailbox) + f.account.id())
			f.must(err)
			if len(row) != 4+16*want {
				f.t.Errorf("%s, the row has %d bytes, want %d keys", when, len(row), want)
			}
		}
		f.Put(1, "a")
		f.run(2)
		expectKeys("without a loss", 0)

		f.must(f.home.Mail.Renew(f.t.Context()))
		f.Put(2, "b")
		f.run(1)
		expectKeys("after the loss", 1)

		f.run(1)
		f.Put(3, "c")
		f.run(1)
		expectKeys("after the delivery", 0)
	})
}
