package simtest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// forEachRole runs f for the master, another candidate and a branch-only office, with and without replicas.
func forEachRole(t *testing.T, f func(t *testing.T, w *World, o, other *Office)) {
	for _, who := range []string{"hq", "plzen", "brno"} {
		for _, hasReplicas := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s replicas %v", who, hasReplicas), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					offices := three
					if who == "brno" {
						offices = []string{"hq", "praha", "brno"}
					}
					w := NewWorld(t, offices...)
					defer w.Close()
					w.Office(who).isBranchOnly = who == "brno"
					w.Found()
					if hasReplicas {
						w.TurnOnReplicas()
					}
					f(t, w, w.Office(who), w.Office("praha"))
				})
			})
		}
	}
}

// namesTwins reports whether every machine's status names both addresses.
func namesTwins(w *World, original, clone *Office) bool {
	for _, o := range append([]*Office{clone}, w.Offices...) {
		text := o.condition(alerts.Twins)
		if !strings.Contains(text, original.Addr.String()+":") || !strings.Contains(text, clone.Addr.String()+":") {
			return false
		}
	}
	return true
}

func TestCloneBesideItsOriginalGetsNoMail(t *testing.T) {
	forEachRole(t, func(t *testing.T, w *World, o, other *Office) {
		validity, _ := w.uids(t, o.Name)
		for i, start := range []func(string) *Office{w.Clone, w.CloneWithMemory} {
			subject := fmt.Sprint("clone", i)
			clone := start(o.Name)
			for n := range 12 {
				if err := w.Submit(other.Name, "somebody@example.net", o.Name+"@"+Domain, fmt.Sprint(subject, " ", n)); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Duration(n*n) * 20 * time.Millisecond)
			}
			time.Sleep(time.Minute)
			w.Until("every status names both addresses", 10*time.Second, func() bool { return namesTwins(w, o, clone) })
			if other.sees(o.Name).QueuedRecipients == 0 {
				t.Error("no mail is queued while two machines answer")
			}
			if err := w.Submit(o.Name, "somebody@example.net", o.Name+"@"+Domain, "direct"); !strings.Contains(fmt.Sprint(err), "451") {
				t.Errorf("mail from the Internet to a twin: %v", err)
			}
			w.Discard(clone)
			w.Until("the original has all mail", time.Minute, func() bool { return w.got(o.Name, subject, 12) })
			w.works("after " + subject)
		}
		if now, _ := w.uids(t, o.Name); now != validity {
			t.Errorf("UIDVALIDITY went from %d to %d", validity, now)
		}
		for _, x := range w.Offices {
			if c := x.condition(alerts.Twins) + x.condition(alerts.RolledBack); c != "" {
				t.Errorf("%s: %s", x.Name, c)
			}
		}
	})
}

func TestCloneContinuesAsAForkWhenItsOriginalIsGone(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		plzen := w.Office("plzen")
		clone := w.Clone("plzen")
		clone.Stop()
		w.Until("the original is back", 2*time.Minute, w.isHealthy)
		w.mail("hq", "plzen", "later", 2)
		time.Sleep(steady)
		clone.Start()
		w.Until("every status names both addresses", 20*time.Second, func() bool { return namesTwins(w, plzen, clone) })
		plzen.Kill()
		w.mail("hq", "plzen", "queued", 2)
		w.Until("the clone knows that it is behind", time.Minute, func() bool { return clone.condition(alerts.RolledBack) != "" })
		w.Until("the clone has the queued mail", time.Minute, func() bool { return w.Office("hq").sees("plzen").QueuedRecipients == 0 })
	})
}

// Both machines have the same queue and the same backup.
func TestCloneSendsNoExternalMailAndNoBackup(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		to := "keep@" + outsideDomain
		backups := newBackupStory(t, w)
		w.Outside.Shut()
		w.Send(1).By("hq").To(to)
		clone := w.Clone("hq")
		w.Outside.Open()
		time.Sleep(5 * time.Minute)
		backups.wantBackup(clone, "Two machines")
		w.Discard(clone)
		w.Until("it is sent", 90*time.Second, func() bool { return len(w.Outside.acceptances(delivery{"c1-0", to})) > 0 })
		time.Sleep(time.Minute)
		if took := w.Outside.acceptances(delivery{"c1-0", to}); len(took) != 1 || took[0].from == clone.Addr {
			t.Errorf("the external server accepted %+v", took)
		}
	})
}

func TestMachineAtANewAddressIsNoClone(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		w.works("before")
		time.Sleep(steady)
		w.Office("plzen").Kill()
		moved := w.Clone("plzen")
		w.mail("hq", "plzen", "moved", 2)
		w.Until("it has its mail", 20*time.Second, func() bool {
			for _, o := range []*Office{moved, w.Office("hq"), w.Office("praha")} {
				if c := o.condition(alerts.Twins) + o.condition(alerts.RolledBack); c != "" {
					t.Fatalf("%s: %s", o.Name, c)
				}
			}
			return w.Office("hq").sees("plzen").QueuedRecipients == 0
		})
	})
}

// The office writes more without its line than it has lost, and its start number and nonce are those that its peers know.
func TestForkIsFoundWhateverTheCountersSay(t *testing.T) {
	forEachRole(t, func(t *testing.T, w *World, o, other *Office) {
		if err := w.Snapshot(o.Name); err != nil {
			t.Fatal(err)
		}
		w.mail(other.Name, o.Name, "lost", 5)
		time.Sleep(steady)
		before, _ := w.uids(t, o.Name)
		w.Cut(o.Name).FromAll()
		if err := w.Resume(o.Name); err != nil {
			t.Fatal(err)
		}
		time.Sleep(steady)
		w.mail(o.Name, o.Name, "isolated", 30)
		w.HealAll()
		w.Until("it says so", 10*time.Second, func() bool { return o.condition(alerts.RolledBack) != "" })
		time.Sleep(time.Second)
		if now, _ := w.uids(t, o.Name); now <= before {
			t.Errorf("UIDVALIDITY %d after %d", now, before)
		}
		w.works("after the revert")
		if !w.got(o.Name, "isolated", 30) {
			t.Error("mail from the time without a line is missing")
		}
	})
}

func TestRevertedOfficeWaitsForDiskSpace(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		plzen := w.Office("plzen")
		succeeds(t, w.Image("plzen"))
		w.works("before the revert")
		time.Sleep(steady)
		plzen.Fill(0)
		succeeds(t, w.Restore("plzen"))
		first := plzen.process()
		time.Sleep(time.Minute)
		hq := w.Office("hq")
		isListedAsReverted := func() bool {
			isReverted := func(m apitypes.Member) bool { return m.Name == "plzen" && m.StateLabel() == "reverted" }
			return slices.ContainsFunc(hq.Status().Members, isReverted)
		}
		health, err := api.OfficeHealth.Call(Ctx(), hq.API(), "plzen")
		if !isListedAsReverted() || !strings.Contains(health.Diagnosis, "is full") { // the cause comes before the revert
			t.Errorf("the master shows %+v and %q, %v", hq.Status().Members, health.Diagnosis, err)
		}

		plzen.Fill(-1)
		w.Until("it says so", time.Minute, func() bool { return plzen.has(alerts.RolledBack) })
		w.works("after the revert")
		if isListedAsReverted() {
			t.Error("the master still lists the office as reverted")
		}
		if plzen.process() != first {
			t.Error("the node has restarted")
		}
	})
}
