package simtest

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// runScenario runs a handwritten scenario: it creates the mesh, calls body, ends all faults, and checks the invariants once
// the mesh is idle.
func runScenario(t *testing.T, offices int, body func(w *World)) {
	t.Helper()
	runScenarioWithPlayer(t, offices, func(x *player) { body(x.w) })
}

// runScenarioWithPlayer is like runScenario but passes the player, whose methods perform multi-step administrative actions.
func runScenarioWithPlayer(t *testing.T, offices int, body func(x *player)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		w := NewWorld(t, officeNames[:offices]...)
		defer w.Close() // also if the scenario aborts
		x := &player{w: w, r: &Result{Plan: Plan{Offices: officeNames[:offices], Length: time.Hour}, Faults: map[Kind]int{}},
			writes: map[string]uint64{}, terms: map[[2]uint64]string{}, lateMailAllowed: map[string]time.Time{}}
		x.features = newFeatureLoad(x)
		w.Found()
		x.before = w.resourceUsage()
		unwatch := x.startWatching()
		defer unwatch()
		w.note("the story begins")
		body(x)
		x.endFaults()
		unwatch()
		x.checkRecovery()
		x.checkResourceUsage()
		mail := w.ledger.Counts()
		t.Logf("%v of virtual time, %d of %d recipients taken", time.Since(began).Round(time.Second), mail.Taken, mail.Sent)
		if len(w.violations) > 0 {
			for _, l := range w.story {
				t.Log(l)
			}
			for _, v := range w.violations {
				t.Error(v)
			}
		}
	})
}

// masters returns the set of masters that the running offices report.
func masters(w *World, offices ...string) map[string]bool {
	out := map[string]bool{}
	for _, n := range offices {
		out[w.Office(n).Status().Master] = true
	}
	return out
}

func TestHeadquartersIsDown(t *testing.T) {
	runScenario(t, 3, func(w *World) {
		if err := api.ChangeNode.Do(Ctx(), w.Office("hq").API(), apitypes.NodeChange{Name: "plzen", MX: new(true)}); err != nil {
			t.Fatal(err)
		}
		w.Send(5).By("praha").To("keep@example.net")
		w.Kill("hq")
		took := w.Until("another master", 15*time.Second, func() bool {
			m := masters(w, "plzen", "praha")
			return len(m) == 1 && !m[""] &&
				!m["hq"]
		})
		w.note("take-over after %v", took)
		for range 5 { // half an hour without headquarters
			if n := w.Send(20).From("praha").To("plzen"); n != 20 {
				t.Errorf("plzen's mail: %d of 20 taken", n)
			}
			w.Send(5).From("plzen").To("hq") // stays queued
			w.Send(5).By("praha").To("keep@example.net", "hq")
			time.Sleep(6 * time.Minute)
		}
		w.Start("hq")
		w.Until("hq leads again", time.Minute, func() bool { return masters(w, "hq", "plzen", "praha")["hq"] && w.isHealthy() })
	})
}

func TestABranchBehindAFlappingLine(t *testing.T) {
	runScenario(t, 3, func(w *World) {
		for i := range 30 {
			w.Cut("plzen").FromAll()
			w.Send(3).From("hq").To("plzen")
			w.Send(3).From("plzen").To("praha", "plzen")
			time.Sleep(time.Duration(2+i) * time.Second)
			w.Heal("plzen").FromAll()
			time.Sleep(time.Duration(30-i) * time.Second)
		}
	})
}

func TestSplitInHalves(t *testing.T) {
	runScenario(t, 5, func(w *World) {
		w.Cut("hq", "plzen").FromAll()
		time.Sleep(30 * time.Second)
		x := &player{w: w, writes: map[string]uint64{}, terms: map[[2]uint64]string{}, lateMailAllowed: map[string]time.Time{}}
		x.write(w.Office("hq"), "lost@"+Domain)   // must fail; write checks that itself
		x.write(w.Office("brno"), "kept@"+Domain) // must succeed
		if x.writes["lost@"+Domain] > 0 || x.writes["kept@"+Domain] == 0 {
			t.Errorf("in the split %v were written", x.writes)
		}
		for _, o := range w.Offices {
			x.probe(o)
			for _, p := range w.Offices {
				w.Send(4).From(o.Name).To(p.Name)
			}
		}
		time.Sleep(20 * time.Minute)
	})
}

func TestMailGoesAroundACutLine(t *testing.T) {
	runScenario(t, 3, func(w *World) {
		w.Cut("plzen").From("praha")
		time.Sleep(30 * time.Second)
		w.Send(50).From("plzen").To("praha")
		w.Send(50).From("praha").To("plzen")
		w.Until("mail goes through headquarters", 10*time.Second, func() bool {
			return inbox(t, w, "plzen") == 50 && inbox(t, w, "praha") == 50
		})
	})
}

func TestRollingRestartOfAll(t *testing.T) {
	runScenario(t, 5, func(w *World) {
		done := make(chan struct{})
		go func() {
			defer close(done)
			for i := range 60 {
				w.Send(2).From(officeNames[i%5]).To(officeNames[(i*3+1)%5])
				time.Sleep(2 * time.Second)
			}
		}()
		for _, n := range w.Names() {
			w.Stop(n)
			w.Start(n)
			w.Until(n+" is back", time.Minute, w.isHealthy)
		}
		<-done
	})
}

func TestDiskFullAtTheMaster(t *testing.T) {
	runScenario(t, 3, func(w *World) {
		hq := w.Office("hq")
		w.Send(20).From("plzen").To("hq")
		hq.Fill(0)
		time.Sleep(200 * time.Millisecond) // statfs is called ten times a second
		if n := w.Send(50).From("hq").To("hq", "plzen"); n != 0 {
			t.Errorf("a full disk took %d messages", n)
		}
		for range 5 {
			w.Send(5).From("hq").To("plzen", "hq")
			w.Send(5).From("plzen").To("hq", "praha")
			time.Sleep(time.Minute)
		}
		if !hq.Up() {
			t.Error("a full disk ended the node")
		}
		hq.Fill(-1)
		w.Until("hq takes mail again", 5*time.Second, func() bool { return w.Send(1).From("hq").To("plzen") == 1 })
		w.Until("what hq had deferred is there", drainLimit, w.drained)
	})
}

// A disk failure during startup needs no administrator: the node reports it and retries.
func TestStartOnFailingDiskIsRetried(t *testing.T) {
	runScenario(t, 2, func(w *World) {
		w.Send(20).From("hq").To("plzen", "hq")
		w.Kill("hq")
		hq := w.Office("hq")
		hq.FailSync()
		began := time.Now()
		hq.Start()
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("hq started after %v", took)
		}
		w.Send(1).From("hq").To("plzen")
		w.Until("all is there", drainLimit, w.drained)
	})
}

// A gateway with a full disk could not record the external server's replies. So it sends nothing, and nothing is sent
// twice if its power fails too.
func TestAGatewayWithAFullDiskSendsNothing(t *testing.T) {
	runScenario(t, 3, func(w *World) {
		hq := w.Office("hq")
		w.Outside.Shut()
		own := w.Send(10).By("hq")
		if own.To("keep@example.net") != 10 || w.Send(10).By("plzen").To("keep@example.net") != 10 {
			t.Error("mail for the outside is refused")
		}
		time.Sleep(10 * time.Second)
		hq.Fill(0)
		time.Sleep(2 * transactionTime)
		w.Outside.Open()
		if _, err := api.QueueRetry.Call(Ctx(), hq.API(), apitypes.QueueSelector{All: true}); err != nil {
			t.Log(err) // it may be unable to record that too
		}
		time.Sleep(10 * time.Minute)
		sent := func() (all []acceptance) {
			for i := range 10 {
				all = append(all, w.Outside.acceptances(delivery{fmt.Sprintf("%s-%d", own.name, i), "keep@example.net"})...)
			}
			return all
		}
		if slices.ContainsFunc(sent(), func(x acceptance) bool { return x.from == hq.Addr }) {
			t.Error("hq has sent, and cannot note it")
		}
		w.Kill("hq")
		hq.Fill(-1)
		w.Start("hq")
		time.Sleep(time.Hour)
		if n := len(sent()); n != 10 {
			t.Errorf("10 messages were sent %d times", n)
		}
	})
}

// A home tells the other offices which of its mailboxes are full. They then reply 452 immediately, and mail that they
// accepted earlier arrives as soon as there is room.
func TestAFullMailboxIsRefusedEverywhereAndFreedEverywhere(t *testing.T) {
	runScenario(t, 2, func(w *World) {
		quota := func(n int64) {
			if _, err := api.ChangeSettings.Call(Ctx(), w.Office("hq").API(), apitypes.SettingsChange{Quota: &n}); err != nil {
				t.Fatal(err)
			}
			w.Until("all know the quota", 10*time.Second, w.Equal)
		}
		quota(1 << 20)
		w.Send(1).From("hq").Sized(1<<20 - 20_000).To("hq")
		refused := false
		for range 200 { // plzen accepts them, and their home hq stores as many as fit
			if refused = w.Send(1).From("plzen").To("hq") == 0; refused {
				break
			}
			time.Sleep(3 * time.Second)
		}
		if !refused {
			t.Fatal("plzen takes mail for a full mailbox without end")
		}
		had := inbox(t, w, "hq")
		for _, n := range w.Names() {
			if w.Send(3).From(n).To("hq") != 0 || w.Send(3).By(n).To("hq") != 0 {
				t.Errorf("%s takes mail for a mailbox whose home says that it is full", n)
			}
			if w.Send(1).From(n).To("plzen") != 1 {
				t.Errorf("%s refuses mail for another mailbox", n)
			}
		}
		if w.Send(2).By("plzen").To("all") != 2 {
			t.Error("a group is refused for one full mailbox")
		}
		if n := inbox(t, w, "hq"); n != had || w.drained() {
			t.Errorf("hq's mailbox had %d messages and has %d; something must wait", had, n)
		}
		quota(0)
		w.Until("what waited is there", 5*time.Second, w.drained)
		w.Until("mail is taken again", 5*time.Second, func() bool { return w.Send(1).From("plzen").To("hq") == 1 })
	})
}

func TestAStormAfterTheHeal(t *testing.T) {
	runScenario(t, 3, func(w *World) {
		w.Cut("plzen").FromAll()
		time.Sleep(20 * time.Second)
		for _, n := range []string{"hq", "praha"} {
			if got := w.Send(1500).From(n).To("plzen"); got != 1500 {
				t.Errorf("%s took %d of 1500", n, got)
			}
		}
		w.HealAll()
		took := w.Until("nothing waits", agreeLimit+drainLimit, w.drained)
		w.note("3,000 messages were there %v after the heal", took)
	})
}

// found lists the scenarios that have failed once, each with the fault that it found.
var found = []struct {
	seed   uint64
	what   string
	nodes  int
	length time.Duration
}{
	{1, "a gateway that kept its first outside message fell over", 5, 5 * time.Minute},
	{2, "a record in transit to a slow disk: the leg's carry ran without a pause", 3, 5 * time.Minute},
	{4, "a node whose log had failed never ended: a relay waited for a record", 2, 5 * time.Minute},
	{12, "a home whose log failed let others wait for minutes", 3, 5 * time.Minute},
	{14, "a full disk refused a record: its leg was stuck for ever", 2, 5 * time.Minute},
	{5089, "a sync that failed once at a start kept the node from ever starting", 2, 5 * time.Minute},
	{20, "refused with 451 and yet delivered: the sync had failed", 3, 5 * time.Minute},
}

func TestRandomScenarioRegressions(t *testing.T) {
	for _, f := range found {
		t.Run(fmt.Sprint(f.seed), func(t *testing.T) {
			report(t, Run(t, NewPlan(f.seed, f.nodes, f.length), Watcher{}))
		})
	}
}
