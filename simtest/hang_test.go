package simtest

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/mailstore/log/simfs"
)

const outsider = "keep@" + outsideDomain

// namesHungDisk reports whether every running office's status names the office's disk.
func namesHungDisk(w *World, o *Office) bool {
	for _, x := range w.Offices {
		if x.Up() && x.says(alerts.DiskHung).Subject != o.Name {
			return false
		}
	}
	return strings.Contains(o.condition(alerts.DiskHung), o.cfg.DataDir)
}

// countSent returns how often the external server has accepted the first message of m.
func countSent(m *Mail) int { return len(m.w.Outside.acceptances(delivery{m.name + "-0", outsider})) }

// checkResumed checks that the queues drain by themselves, and that no mail was lost, sent twice, or sent although it was refused.
func checkResumed(t *testing.T, w *World) {
	t.Helper()
	w.Until("the queues are empty and no disk is named", time.Minute, func() bool {
		for _, o := range w.Offices {
			if o.Status().QueuedMessages > 0 || o.condition(alerts.DiskHung) != "" {
				return false
			}
		}
		return true
	})
	w.works("after the hang")
	time.Sleep(2 * time.Minute)
	w.ledger.Check()
	for _, v := range w.violations {
		t.Error(v)
	}
}

func TestHungDiskStopsOnlyItsOwnOffice(t *testing.T) {
	forEachRole(t, func(t *testing.T, w *World, o, other *Office) {
		// The hang begins while mail flows in every direction.
		var clients sync.WaitGroup
		defer clients.Wait()
		for _, m := range []*Mail{w.Send(6).By(o.Name), w.Send(6).By(other.Name)} {
			clients.Go(func() { m.Every(time.Second).To(outsider, o.Name, other.Name) })
		}
		time.Sleep(2500 * time.Millisecond)
		w.HangDisk(o.Name)
		hungAt := time.Now()
		external := w.Send(2).By(other.Name).Sized(0, 300<<10) // a gateway writes the second while it arrives
		external.To(outsider)
		if err := w.Submit(o.Name, "somebody@example.net", o.Name+"@"+Domain, "waiting 0"); fmt.Sprint(err) != "rejected with 451" {
			t.Errorf("a message that waits for the disk: %v", err)
		}
		w.Until("every status names the disk", 5*time.Second, func() bool { return namesHungDisk(w, o) })
		w.Until("the other office's external mail has left", time.Minute, func() bool { return countSent(external) > 0 })
		if took := w.Outside.acceptances(delivery{external.name + "-0", outsider})[0].at.Sub(hungAt); took > 90*time.Second {
			t.Errorf("it left after %v", took)
		}
		w.Until("a user can be added", 30*time.Second, func() bool { return w.addUser(other.Name, "new", other.Name) == nil })

		refusedAt := time.Now()
		if n := w.Send(1).From(o.Name).To(other.Name) + w.Send(1).By(o.Name).To(outsider); n > 0 || time.Since(refusedAt) > 5*time.Second {
			t.Errorf("%d messages were accepted in %v", n, time.Since(refusedAt))
		}
		w.Send(3).From(other.Name).To(o.Name)
		time.Sleep(2 * time.Minute)
		if n := other.sees(o.Name).QueuedRecipients; n < 3 {
			t.Errorf("%d recipients are queued for the hung office", n)
		}
		w.ThawDisk(o.Name)
		checkResumed(t, w)
		if !w.got(o.Name, "waiting", 0) {
			t.Error("the refused message was delivered")
		}
	})
}

// The office is idle, so only its probe writes. With a second candidate, it is the only voter; otherwise also the only gateway.
func TestOnlyVoterAndGatewayKeepsItsRolesWhileItsDiskHangs(t *testing.T) {
	for _, isOnlyGateway := range []bool{false, true} {
		t.Run(fmt.Sprint("only gateway ", isOnlyGateway), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := NewWorld(t, two...)
				defer w.Close()
				hq, plzen := w.Office("hq"), w.Office("plzen")
				plzen.isBranchOnly = isOnlyGateway
				w.Found()
				time.Sleep(2 * time.Minute)
				term := hq.Status().Term
				w.HangDisk("hq")
				w.Until("every status names the disk", 45*time.Second, func() bool { return namesHungDisk(w, hq) })
				external := w.Send(1).By("plzen")
				external.To(outsider)
				time.Sleep(15 * time.Minute)
				if isSent := countSent(external) > 0; isSent == isOnlyGateway {
					t.Errorf("sent during the hang: %v", isSent)
				}
				if err := w.addUser("hq", "new", "hq"); !strings.Contains(fmt.Sprint(err), "disk at the office hq") {
					t.Errorf("adding a user: %v", err)
				}
				w.ThawDisk("hq")
				checkResumed(t, w)
				for _, o := range w.Offices {
					if s := o.Status(); s.Master != "hq" || s.Term != term {
						t.Errorf("%s reports master %q in term %d, after term %d", o.Name, s.Master, s.Term, term)
					}
				}
			})
		})
	}
}

// The hung office cannot store the new start of its peer, before and after it has noticed the hang.
func TestRestartedOfficeConnectsToAHungOne(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		w.HangDisk("hq")
		for range 2 {
			w.Kill("plzen")
			w.Start("plzen")
			w.Until("every status names the disk", 90*time.Second, func() bool { return namesHungDisk(w, w.Office("hq")) })
		}
		w.ThawDisk("hq")
		checkResumed(t, w)
	})
}

func TestHangEndsWithItsProcess(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		hq := w.Office("hq")
		for _, end := range []func(){hq.Stop, hq.Kill, func() { hq.PowerCut(simfs.KeepAll, DropView) }} {
			w.HangDisk("hq")
			var clients sync.WaitGroup
			for _, office := range two {
				clients.Go(func() { w.Send(2).By(office).To(outsider, "hq", "praha") })
			}
			time.Sleep(time.Minute)
			end()
			clients.Wait()
			hq.Start()
			w.HangDisk("hq") // during the start
			time.Sleep(time.Minute)
			end()
			hq.Start()
			w.Until("hq leads again", 3*time.Minute, func() bool { return w.isHealthy() && hq.Status().Master == "hq" })
		}
		checkResumed(t, w)
		if err := w.Image("hq"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(steady)
		w.HangDisk("hq")
		time.Sleep(time.Minute)
		if err := w.Restore("hq"); err != nil || hq.IsDiskHung() {
			t.Fatalf("restore: %v; hung: %v", err, hq.IsDiskHung())
		}
		w.works("after the restore")
		w.HangDisk("plzen") // until Close
		time.Sleep(time.Minute)
	})
}
