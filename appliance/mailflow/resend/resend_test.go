package resend

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/mailstore"
	"posthouse/mailstore/log"
	"posthouse/mesh"
	"posthouse/transport"
)

var atBrno = placement{brno, 2}

func TestOnlyMissingMailIsResentToTheFailedOverMailbox(t *testing.T) {
	for name, to := range map[string]mesh.NodeID{"another office": brno, "this office": hq} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, w *world) {
				w.send("old", eva)
				wait(2 * time.Hour)
				w.send("replicated", eva)
				wait(30 * time.Minute)
				r := w.round(plzen)
				w.send("first", jan, eva)
				w.send("second", eva)
				wait(5 * time.Hour)
				w.offices[to].ClockOffset.Store(int64(-400 * 24 * time.Hour))
				w.failOver(eva, placement{to, 2}, r)
				wait(time.Hour)
				w.expect(to, "eva first", "eva second")
				if got := w.offices[to].offered; got != 3 {
					t.Errorf("the home was asked about %d messages, want the 3 since an hour before the round", got)
				}
				if len(w.hq.events) != 5 {
					t.Errorf("the mail log has %q, want only the 5 original deliveries", w.hq.events)
				}
			})
		})
	}
}

func TestAMoveResendsNothing(t *testing.T) {
	run(t, func(t *testing.T, w *world) {
		w.send("moved", eva)
		w.offices[brno].learn(eva, atBrno)
		w.hq.learn(eva, atBrno)
		w.send("new", eva)
		w.expect(brno, "eva new")
		w.expectPins(2)
	})
}

func TestNothingIsKeptWithoutReplicas(t *testing.T) {
	run(t, func(t *testing.T, w *world) {
		w.send("kept", eva)
		w.hq.isOff.Store(true)
		w.send("not kept", eva)
		w.expectPins(1)
		wait(2 * sweepInterval)
		w.expectPins(0)
	})
}

func TestARelayThatMissedTheFailoverResendsLater(t *testing.T) {
	run(t, func(t *testing.T, w *world) {
		r := w.round(plzen)
		w.send("before", eva)
		w.takeOver(eva, atBrno, r)
		wait(3 * time.Hour)
		w.send("to the old home", eva)
		w.hq.compact()
		w.hq.crash()
		w.hq.Disk.DropView(t)
		w.hq.ClockOffset.Store(int64(365 * 24 * time.Hour))
		w.hq.homes[eva] = atBrno
		w.hq.start()
		wait(time.Second)
		w.expect(brno, "eva before", "eva to the old home")
		w.hq.crash()
		w.hq.start()
		wait(time.Hour)
		w.expect(brno, "eva before", "eva to the old home")
	})
}

func TestAReplyThatArrivesAfterTheFailoverIsResent(t *testing.T) {
	run(t, func(t *testing.T, w *world) {
		r := w.round(plzen)
		w.offices[plzen].slowness.Store(int64(4 * time.Second))
		w.send("in flight", eva)
		w.failOver(eva, atBrno, r)
		w.expect(brno)
		wait(4 * time.Second)
		w.expect(brno, "eva in flight")
	})
}

func TestASecondFailoverLosesNothing(t *testing.T) {
	run(t, func(t *testing.T, w *world) {
		r := w.round(plzen)
		w.send("lost twice", eva)
		wait(5 * time.Hour)
		w.takeOver(eva, atBrno, r)
		r = w.round(brno)
		w.hq.learn(eva, atBrno)
		wait(time.Second)
		w.failOver(eva, placement{hq, 3}, r)
		w.expect(brno, "eva lost twice")
		w.expect(hq, "eva lost twice")
	})
}

func TestQueuedMailDoesNotOvertakeTheResend(t *testing.T) {
	run(t, func(t *testing.T, w *world) {
		r := w.round(plzen)
		var want []string
		for i := range pageRows + 5 {
			w.hq.accept(transport.Envelope{}, fmt.Sprint(i), eva)
			want = append(want, fmt.Sprint("eva ", i))
		}
		wait(time.Second)
		w.offices[plzen].IsCutOff.Store(true)
		w.send("cancellation", eva)
		w.hq.learn(eva, atBrno)
		wait(3 * time.Second) // brno has not caught up
		w.takeOver(eva, atBrno, r)
		wait(5 * time.Second)
		w.expect(brno, append(want, "eva cancellation")...)
	})
}

func TestAFullMailboxGetsItsMailLater(t *testing.T) {
	run(t, func(t *testing.T, w *world) {
		expectTrouble := func(want bool) {
			t.Helper()
			hasAlert := false
			w.hq.s.conditions(time.Now(), func(alerts.Condition) { hasAlert = true })
			blocker, err := w.hq.s.removalBlocker(context.Background(), hq)
			if hasAlert != want || (blocker != "") != want || err != nil {
				t.Errorf("alert %v, removal blocker %q, error %v; want both: %v", hasAlert, blocker, err, want)
			}
		}
		r := w.round(plzen)
		w.send("large", eva)
		w.offices[brno].isFull.Store(true)
		w.failOver(eva, atBrno, r)
		wait(2 * retention)
		expectTrouble(true)
		w.offices[brno].isFull.Store(false)
		wait(lastRetry)
		w.expect(brno, "eva large")
		expectTrouble(false)
	})
}

func TestRetention(t *testing.T) {
	for _, c := range []struct {
		name           string
		change         func(w *world)
		kept, released time.Duration
	}{
		{"usual", func(*world) {}, retention - time.Minute, retention + sweepInterval},
		{"clock set ahead", func(w *world) { w.hq.ClockOffset.Store(int64(9000 * time.Hour)) },
			retention - time.Minute, retention + sweepInterval},
		{"clock set back", func(w *world) { w.hq.ClockOffset.Store(int64(-9000 * time.Hour)) },
			retention - time.Minute, retention + sweepInterval},
		{"user deleted", func(w *world) { w.hq.learn(eva, atBrno); w.hq.mu.Lock(); delete(w.hq.homes, eva); w.hq.mu.Unlock() },
			retention - time.Minute, retention + sweepInterval},
		{"home unreachable", func(w *world) { w.offices[plzen].IsCutOff.Store(true) }, 7 * 24 * time.Hour, maxRetention + sweepInterval},
		{"disk space low", func(w *world) { w.hq.free.Store(1 << 30) }, margin, scarceRetention + sweepInterval},
		{"disk full", func(w *world) { w.hq.free.Store(250 << 20); wait(5 * time.Second); w.hq.s.OnDiskFull() },
			fullRetention - time.Minute, fullRetention + time.Minute},
	} {
		t.Run(c.name, func(t *testing.T) {
			run(t, func(t *testing.T, w *world) {
				w.send("kept", eva)
				accepted := w.pins()[0].Accepted
				if c.change(w); c.kept > 0 {
					wait(c.kept)
					w.expectPins(1)
				}
				wait(c.released - c.kept)
				w.expectPins(0)
				w.hq.compact()
				if _, err := w.hq.Queue.Reread(accepted); !errors.Is(err, log.ErrGone) {
					t.Errorf("reading the message after compaction: %v, want it gone", err)
				}
				if left := w.hq.s.pinned(); len(left) > 0 {
					t.Errorf("the service still tracks %v", left)
				}
			})
		})
	}
}

func TestAMessageIsQueuedOrPinnedAfterAnyCrash(t *testing.T) {
	seen := map[bool]bool{}
	for _, delay := range []time.Duration{0, time.Millisecond, 20 * time.Millisecond, time.Second} {
		run(t, func(t *testing.T, w *world) {
			r := w.round(plzen)
			w.hq.accept(transport.Envelope{}, "accepted", eva)
			wait(delay)
			w.offices[plzen].IsCutOff.Store(true)
			w.hq.crash()
			w.hq.start()
			seen[len(w.pins()) > 0] = true
			w.failOver(eva, atBrno, r)
			w.expect(plzen, "eva accepted")
			w.expect(brno, "eva accepted")
		})
	}
	if len(seen) != 2 {
		t.Errorf("the crashes did not hit both sides of the reply's record: %v", seen)
	}
}

func TestPinsThatAnOlderReleaseHasCompactedAreSkipped(t *testing.T) {
	run(t, func(t *testing.T, w *world) {
		restart := func(isOlder bool) {
			w.hq.crash()
			w.hq.isOlder.Store(isOlder)
			w.hq.start()
		}
		r := w.round(plzen)
		w.send("compacted", eva)
		restart(true)
		w.hq.compact()
		restart(false)
		w.send("intact", eva)
		w.hq.compact()
		w.failOver(eva, atBrno, r)
		w.expect(brno, "eva intact")
		if left := w.hq.s.unsettled(); len(left) > 0 {
			t.Errorf("still unsettled: %v", left)
		}
	})
}

func TestADeliveryWithoutACopyIsNotRepeated(t *testing.T) {
	run(t, func(t *testing.T, w *world) {
		r, home := w.round(plzen), w.offices[brno]
		id := w.send("consumed", eva, jan)
		w.must(home.s.RecordConsumed(context.Background(), &mailstore.Delivery{Envelope: transport.Envelope{ID: id},
			Rcpts: []transport.Recipient{{Mailbox: eva}, {Mailbox: jan}}, Places: []mailstore.Place{{Done: true}, {}}}))
		w.failOver(eva, atBrno, r)
		w.failOver(jan, atBrno, r)
		w.expect(brno, "jan consumed")
		wait(receiptRetention + 2*sweepInterval)
		if has, err := home.s.has(delivery{id, eva}); has || err != nil {
			t.Errorf("the receipt has not expired (%v)", err)
		}
	})
}

func TestAForwardIsKnownByItsOriginal(t *testing.T) {
	run(t, func(t *testing.T, w *world) {
		original := w.send("original", eva)
		r := w.round(plzen)
		w.hq.accept(transport.Envelope{Original: original}, "forward", eva)
		wait(time.Second)
		w.failOver(eva, atBrno, r)
		w.expect(brno)
		w.expectPins(2)
	})
}

func TestAFailingTakeoverDelaysOnlyItsOwnMailbox(t *testing.T) {
	for name, to := range map[string]mesh.NodeID{"another office": brno, "this office": hq} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, w *world) {
				r := w.round(plzen)
				w.send("lost", eva, jan)
				w.offices[to].failing.Store(&jan)
				w.failOver(jan, placement{to, 2}, r)
				w.failOver(eva, placement{to, 2}, r)
				w.expect(to, "eva lost")
				wait(2 * retention)
				w.offices[to].failing.Store(nil)
				wait(lastRetry)
				w.expect(to, "eva lost", "jan lost")
			})
		})
	}
}
