package simtest

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// Each of these short scenarios covers one invariant.

// Invariant 2. If a sync fails during a message, it is unknown whether the message survives the restart, so the client
// must get no reply rather than a rejection.
func TestMessageWithUnknownOutcomeIsNotRejected(t *testing.T) {
	runScenario(t, 2, func(w *World) {
		for range 3 {
			hq := w.Office("hq")
			life := hq.process()
			hq.FailWrittenSync()
			w.Send(1).From("hq").To("hq")
			w.Until("hq is back", time.Minute, func() bool { return hq.process() != life && w.isHealthy() })
		}
	})
}

// quota sets every mailbox's quota in bytes; 0 means no limit.
func (w *World) quota(n int64) {
	w.tb.Helper()
	if _, err := api.ChangeSettings.Call(Ctx(), w.Office("hq").API(), apitypes.SettingsChange{Quota: &n}); err != nil {
		w.tb.Fatal(err)
	}
	w.Until("all know the quota", 10*time.Second, w.Equal)
}

// Invariant 3. Mail queued during a cut arrives in the order in which it was sent.
func TestMailQueuedDuringCutArrivesInOrder(t *testing.T) {
	runScenario(t, 2, func(w *World) {
		w.Cut("plzen").From("hq")
		if n := w.Send(100).From("plzen").To("hq"); n != 100 {
			t.Fatalf("%d of 100 taken", n)
		}
		w.HealAll()
		w.Until("what waited is there", drainLimit, w.drained)
		if !w.keepsOrder("hq") {
			t.Error("something was deferred")
		}
	})
}

// A mailbox has room only for small messages. Large ones wait without blocking the others, and arrive once there is
// room. All of them cross a narrow line.
func TestSmallMailPassesLargeMailOverQuota(t *testing.T) {
	runScenario(t, 2, func(w *World) {
		w.quota(1 << 20)
		w.Send(1).From("hq").Sized(900_000).To("hq")
		w.SetLine("hq", "plzen", Quality{Latency: 20 * time.Millisecond, Bandwidth: 64_000})
		if n := w.Send(3).From("plzen").Sized(200_000, 400_000, 500).To("hq"); n != 3 {
			t.Fatalf("%d of 3 taken", n)
		}
		w.Until("the small one is there", 5*time.Minute, func() bool { there, err := w.Inbox("hq"); return err == nil && len(there) == 2 })
		time.Sleep(time.Hour) // the next retry is now far off
		w.quota(0)
		w.Until("all is there at once", 2*time.Minute, w.drained) // the line needs 75 s
	})
}

// Invariant 5. An office that has not heard from the master for minutes still accepts mail for its own users and for
// other offices.
func TestIsolatedOfficeAcceptsMailForKnownUsers(t *testing.T) {
	runScenario(t, 2, func(w *World) {
		w.Cut("plzen").FromAll()
		time.Sleep(3 * time.Minute)
		x := &player{w: w}
		for _, o := range w.Offices {
			x.probe(o)
			w.Send(2).From(o.Name).To("hq", "plzen")
		}
	})
}

// Invariant 6. Mail that was queued for an hour leaves when the line is restored, not at its next scheduled retry.
func TestLongQueuedMailLeavesRightAfterHeal(t *testing.T) {
	runScenario(t, 5, func(w *World) {
		w.Cut(officeNames...).From(officeNames...)
		for i, from := range officeNames { // each office has its own retry schedule
			w.Send(1).From(from).To(officeNames[(i+1)%5], officeNames[(i+3)%5])
			time.Sleep(7 * time.Second)
		}
		time.Sleep(time.Hour)
	})
}

// Invariant 7. A home loses power along with part of its mailbox view. UIDs continue where they were.
func TestUIDsContinueAfterPowerCut(t *testing.T) {
	runScenario(t, 2, func(w *World) {
		for range 3 {
			w.Send(10).From("plzen").To("hq")
			w.Until("it is there", drainLimit, w.drained)
			w.ledger.Look(w.Office("hq"))
			time.Sleep(2 * time.Minute) // the view is written
			w.Kill("hq")
			w.Start("hq")
			w.Until("hq is back", time.Minute, w.isHealthy)
		}
	})
}

// Invariant 8. Outbound mail leaks no resources.
func TestOutboundMailLeaksNothing(t *testing.T) {
	runScenario(t, 2, func(w *World) {
		w.Cut("hq").From("outside")
		w.Send(5).By("hq").To("keep@example.net", "refuse@example.net")
		time.Sleep(time.Minute)
	})
}

// Invariant 4. No guard in the product can be removed to get two masters in one term, because Raft prevents it. So the
// checker is given them directly.
func TestCheckerDetectsTwoMastersInOneTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWorld(t, two...)
		x := &player{w: w, terms: map[[2]uint64]string{}}
		for _, l := range []struct {
			office           string
			generation, term uint64
		}{{"hq", 1, 4}, {"plzen", 1, 5}, {"hq", 1, 4}, {"hq", 2, 5}} {
			x.leads(l.office, l.generation, l.term)
		}
		if len(w.violations) > 0 {
			t.Errorf("a master a term: %v", w.violations)
		}
		if x.leads("hq", 1, 5); len(w.violations) != 1 || w.broken[OneMaster] != 1 {
			t.Errorf("two masters of a term: %v", w.violations)
		}
		w.Close()
	})
}

// Invariant 8. A leaked goroutine ends the bubble with a panic, and a node's files and ports are counted. The checker
// is given counts that show leaks.
func TestCheckerDetectsLeaks(t *testing.T) {
	fresh := func() resourceUsage {
		return resourceUsage{offices: slices.Clone(two), goroutines: map[string]int{"serve": 200}, quic: 2, conns: map[string]conns{},
			files: map[string]int{"hq": 1, "plzen": 1}, kept: map[string]int{"hq": 3, "plzen": 3}}
	}
	before := fresh()
	for what, change := range map[string]func(*resourceUsage){
		"": func(l *resourceUsage) {
			l.goroutines["serve"] += 2 * levelSlack
			l.goroutines[raftEnd] = 8
			l.files["hq"] = 4
		},
		"200 before the faults: 9 more in dial": func(l *resourceUsage) { l.goroutines["dial"] += 2*levelSlack + 1 },
		"11 Raft streams":                       func(l *resourceUsage) { l.goroutines[raftEnd] = 11 },
		"17 QUIC connection endpoints":          func(l *resourceUsage) { l.quic = 17 },
		"plzen has 5 files open":                func(l *resourceUsage) { l.files["plzen"] = 5 },
		"outgoing connections: 1 open":          func(l *resourceUsage) { l.conns["hq"] = conns{dialled: 1} },
		"incoming connections: 1 open":          func(l *resourceUsage) { l.conns["hq"] = conns{accepted: 1} },
	} {
		now := fresh()
		change(&now)
		said := strings.Join(now.above(before), "\n")
		if (said == "") != (what == "") || !strings.Contains(said, what) {
			t.Errorf("wanted %q, said %q", what, said)
		}
	}
	now := fresh()
	if now.offices, now.goroutines["serve"] = append(now.offices, "praha"), 300; len(now.above(before)) > 0 {
		t.Error("a third office is no leak")
	}
}
