package simtest

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/migration/oldservertest"
)

// forEachLayout runs f in each kind of company that has at least a number of offices. The first office, hq, is the master.
func forEachLayout(t *testing.T, minOffices int, f func(t *testing.T, w *World, provider *oldservertest.Server)) {
	for _, layout := range []struct {
		name        string
		offices     []string
		hasBranches bool
	}{
		{"one office", []string{"hq"}, false},
		{"two offices", two, false},
		{"one candidate with branches", three, true},
		{"three candidates", three, false},
	} {
		if len(layout.offices) < minOffices {
			continue
		}
		t.Run(layout.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := NewWorld(t, layout.offices...)
				defer w.Close()
				provider, stop := w.serveProvider(t)
				defer stop()
				w.otherHosts[bucketHost] = netip.MustParseAddr("203.0.113.90")
				for _, o := range w.Offices[1:] {
					o.isBranchOnly = layout.hasBranches
				}
				w.Found()
				f(t, w, provider)
			})
		})
	}
}

func (w *World) collectWithDeletion(t *testing.T, provider *oldservertest.Server) {
	provider.AddMessages("shop", "order 0", 1)
	change := collectedShop("hq@" + Domain)
	change.Delete = new(true)
	succeeds(t, api.AddCollectedMailbox.Do(Ctx(), w.Office("hq").API(), change))
	w.awaitCollection(w.Office("hq").API(), func(r apitypes.CollectRun) bool { return r == apitypes.CollectRun{At: r.At} })
}

func TestTwinsOfTheMasterHaveNoEffectOutside(t *testing.T) {
	forEachLayout(t, 2, func(t *testing.T, w *World, provider *oldservertest.Server) {
		hq := w.Office("hq")
		to := "keep@" + outsideDomain
		backups := newBackupStory(t, w)
		w.collectWithDeletion(t, provider)

		for i, start := range []func(string) *Office{w.Clone, w.CloneWithMemory} {
			w.Outside.Shut()
			queued := delivery{fmt.Sprintf("c%d-0", i+1), to}
			w.Send(1).By("hq").To(to)
			provider.AddMessages("shop", fmt.Sprint("order ", i+1), 1)
			clone := start("hq")
			w.Outside.Open()
			time.Sleep(5 * time.Minute) // longer than a branch's report counts without proof

			for _, o := range []*Office{hq, clone} {
				if err := w.Submit(o.Name, "somebody@example.net", "hq@"+Domain, "direct"); !strings.Contains(fmt.Sprint(err), "451") {
					t.Errorf("mail from the Internet to %s: %v", o.Name, err)
				}
				if text := o.condition(alerts.Twins); !strings.Contains(text, "This is the one at") {
					t.Errorf("%s reports %q", o.Name, text)
				}
				backups.wantBackup(o, "Two machines")
			}
			isFromClone := func(s oldservertest.SignIn) bool { return strings.HasPrefix(s.From, clone.Addr.String()+":") }
			if slices.ContainsFunc(provider.SignIns(), isFromClone) {
				t.Errorf("clone %d signed in at the provider", i)
			}

			w.Discard(clone)
			w.Until("the original has all mail", 5*time.Minute, func() bool { return w.got("hq", "order", i+2) })
			w.Until("the original is back", 2*time.Minute, w.isHealthy)
			w.Until("the queued message is sent", 2*time.Minute, func() bool { return len(w.Outside.acceptances(queued)) > 0 })
			if took := w.Outside.acceptances(queued); len(took) != 1 || took[0].from == clone.Addr {
				t.Errorf("the external server accepted %+v", took)
			}
		}
	})
}

func TestAlertsLeaveATwin(t *testing.T) {
	forEachLayout(t, 2, func(t *testing.T, w *World, _ *oldservertest.Server) {
		hq := w.Office("hq")
		to := "keep@" + outsideDomain
		it := apitypes.Group{Address: "it@" + Domain, Name: "IT", Members: []string{"hq@" + Domain, to}}
		succeeds(t, api.PutGroup.Do(Ctx(), hq.API(), apitypes.GroupChange{Group: it}))
		succeeds(t, api.ChangeSettings.Do(Ctx(), hq.API(), apitypes.SettingsChange{Postmaster: &it.Address}))
		w.Until("all offices have the settings", time.Minute, w.Equal)

		clone := w.Clone("hq")
		defer w.Discard(clone)
		w.Until("the alert arrives", 7*time.Minute, func() bool {
			time.Sleep(10 * time.Second)
			w.Outside.mu.Lock()
			defer w.Outside.mu.Unlock()
			for d := range w.Outside.got {
				if strings.HasPrefix(d.subject, "Two machines are running") {
					return true
				}
			}
			return false
		})
	})
}

func TestACutOffMasterCollectsButDeletesNothing(t *testing.T) {
	forEachLayout(t, 1, func(t *testing.T, w *World, provider *oldservertest.Server) {
		hq := w.Office("hq")
		w.collectWithDeletion(t, provider)
		if len(w.Offices) == 1 {
			return // it has deleted the first message without any peer
		}

		for _, o := range w.Offices[1:] {
			o.Kill()
		}
		provider.AddMessages("shop", "order 1", 1)
		if hasMajority := len(candidates(w.Offices)) < 3; hasMajority {
			w.awaitCollection(hq.API(), func(r apitypes.CollectRun) bool { return r.Delivered == 1 && r.IsDeletionWaiting })
		}
		time.Sleep(3 * time.Minute)
		if left := provider.Count("shop"); left != 1 {
			t.Errorf("the provider has %d messages", left)
		}

		w.Start(w.Names()[1:]...)
		w.Until("the message is deleted", 3*time.Minute, func() bool { return provider.Count("shop") == 0 })
		w.Until("both messages have arrived", time.Minute, func() bool { return w.got("hq", "order", 2) })
	})
}

func TestAHungDiskStopsCollecting(t *testing.T) {
	forEachLayout(t, 1, func(t *testing.T, w *World, provider *oldservertest.Server) {
		hq := w.Office("hq")
		w.collectWithDeletion(t, provider)
		w.HangDisk("hq")
		time.Sleep(time.Minute)

		before := len(provider.SignIns())
		time.Sleep(3 * time.Minute)
		for _, signIn := range provider.SignIns()[before:] {
			if strings.HasPrefix(signIn.From, hq.Addr.String()+":") {
				t.Errorf("hq signed in at %v", signIn.At)
			}
		}

		w.ThawDisk("hq")
		provider.AddMessages("shop", "order 1", 1)
		w.Until("the next message arrives", 5*time.Minute, func() bool { return w.got("hq", "order", 2) })
	})
}

func TestAnotherCandidateCollectsWhileTheMastersDiskIsFull(t *testing.T) {
	forEachLayout(t, 2, func(t *testing.T, w *World, provider *oldservertest.Server) {
		hq := w.Office("hq")
		provider.AddMessages("shop", "welcome", 1)
		succeeds(t, api.AddCollectedMailbox.Do(Ctx(), hq.API(), collectedShop(plzenUser)))
		w.awaitCollection(hq.API(), func(r apitypes.CollectRun) bool { return r.Delivered == 1 })

		hq.Fill(0)
		provider.AddMessages("shop", "order 0", 1)
		time.Sleep(5 * time.Minute)
		if hasSubstitute := len(candidates(w.Offices)) > 1; w.got("plzen", "order", 1) != hasSubstitute {
			t.Errorf("another candidate exists: %t, but the message has arrived: %t", hasSubstitute, !hasSubstitute)
		}

		hq.Fill(-1)
		time.Sleep(2 * time.Minute)
		provider.AddMessages("shop", "order 1", 1)
		w.Until("each message has arrived once", 5*time.Minute, func() bool { return w.got("plzen", "order", 2) })
	})
}

func TestARevertRightAfterADeliveryIsFound(t *testing.T) {
	forEachLayout(t, 2, func(t *testing.T, w *World, _ *oldservertest.Server) {
		hq, plzen := w.Office("hq"), w.Office("plzen")
		w.mail("hq", "plzen", "kept", 1)
		w.Until("it is delivered", time.Minute, w.drained)
		before, _ := w.uids(t, "plzen")
		succeeds(t, w.Snapshot("plzen"))

		w.mail("hq", "plzen", "lost", 3)
		for hq.Status().QueuedMessages > 0 {
			time.Sleep(time.Millisecond)
		}
		succeeds(t, w.Resume("plzen"))

		w.Until("it says so", 10*time.Second, func() bool { return plzen.has(alerts.RolledBack) })
		w.Until("the office is readmitted", 2*time.Minute, w.isHealthy)
		if now, _ := w.uids(t, "plzen"); now <= before {
			t.Errorf("UIDVALIDITY %d after %d", now, before)
		}
	})
}

// All offices return to the same moment, so only the bucket knows of the later history.
func TestANewerBackupStartsTheRecovery(t *testing.T) {
	forEachLayout(t, 1, func(t *testing.T, w *World, _ *oldservertest.Server) {
		hq := w.Office("hq")
		to := "keep@" + outsideDomain
		s := &pointStory{lifecycle: &lifecycle{t: t, w: w}, zone: time.UTC, at: "hq"}
		b, err := api.ChangeBackup.Call(Ctx(), hq.API(), apitypes.BackupChange{To: bucketURL, Bucket: s.startBucket()})
		s.must(err)
		s.backupKey = b.Key
		s.wantBackup(hq, "")
		time.Sleep(steady)

		w.Stop(w.Names()...)
		images := map[*Office]*image{}
		for _, o := range w.Offices {
			images[o] = o.image(t)
		}
		w.Start(w.Names()...)
		w.Until("all offices are running", time.Minute, w.isHealthy)
		validity, _ := w.uids(t, "hq")
		validities := []uint32{validity}
		s.store("hq", "hq", "INBOX", 1000, "only in the backup")
		s.wantBackup(hq, "")

		for range 2 {
			time.Sleep(time.Minute)
			w.Stop(w.Names()...)
			for o, old := range images {
				o.restore(t, old)
			}
			w.Start(w.Names()...)
			w.Until("the revert is reported", time.Minute, func() bool { return hq.has(alerts.RolledBack) })
			w.Until("all offices are running", time.Minute, w.isHealthy)
			validity, _ = w.uids(t, "hq")
			if slices.Contains(validities, validity) {
				t.Errorf("UIDVALIDITY %d after %d", validity, validities)
			}
			validities = append(validities, validity)
		}

		hq.Stop()
		hq.Start()
		w.Until("all offices are running", time.Minute, w.isHealthy)
		if now, _ := w.uids(t, "hq"); now != validity {
			t.Errorf("a restart changed UIDVALIDITY from %d to %d", validity, now)
		}
		w.Send(1).By("hq").To(to)
		w.Until("new mail leaves", time.Minute, func() bool { return len(w.Outside.acceptances(delivery{"c1-0", to})) == 1 })

		got, err := w.recoverOffice("hq", apitypes.RecoveryRequest{Office: "hq", Cause: apitypes.MachineDead, Key: b.Key})
		if err != nil || got.Error != "" || len(got.Skipped) > 0 {
			t.Fatalf("the result is %+v, %v", got, err)
		}
		if text := hq.condition(alerts.RolledBack); !strings.Contains(text, "has been recovered") || strings.Contains(text, "missing") {
			t.Errorf("after the recovery, the alert is %q", text)
		}
	})
}

func TestAWrongClockDuringARecoveryHidesNoLaterRevert(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWorld(t, "hq")
		defer w.Close()
		w.otherHosts = map[string]netip.Addr{bucketHost: netip.MustParseAddr("203.0.113.90")}
		w.Found()
		hq := w.Office("hq")
		s := &pointStory{lifecycle: &lifecycle{t: t, w: w}, zone: time.UTC, at: "hq"}
		s.must(api.ChangeBackup.Do(Ctx(), hq.API(), apitypes.BackupChange{To: bucketURL, Bucket: s.startBucket()}))
		s.wantBackup(hq, "")

		for _, offset := range []time.Duration{10 * time.Minute, 0} {
			before, _ := w.uids(t, "hq")
			hq.Stop()
			old := hq.image(t)
			hq.Start()
			time.Sleep(steady)
			s.wantBackup(hq, "")

			hq.Stop()
			hq.restore(t, old)
			hq.Clock(offset)
			hq.Start()
			time.Sleep(steady)
			if now, _ := w.uids(t, "hq"); now <= before {
				t.Errorf("with the clock %v ahead, UIDVALIDITY is %d after %d", offset, now, before)
			}
			s.must(api.DeclineRestore.Do(Ctx(), hq.API(), apitypes.RestoreRefusal{Office: "hq"}))
			hq.Clock(0)
		}
	})
}

func TestMailSubmittedAfterAWithdrawalIsHeld(t *testing.T) {
	forEachLayout(t, 2, func(t *testing.T, w *World, _ *oldservertest.Server) {
		hq, plzen := w.Office("hq"), w.Office("plzen")
		to := "keep@" + outsideDomain
		hasLeft := func(subject string) bool { return len(w.Outside.acceptances(delivery{subject, to})) > 0 }
		warningAfter := func(change apitypes.UserChange) string {
			ctx, withdrawals := api.TrackWithdrawals(Ctx())
			succeeds(t, api.ChangeUser.Do(ctx, hq.API(), change))
			return withdrawals.Warning(ctx, hq.API())
		}
		if got := warningAfter(apitypes.UserChange{Address: "hq@" + Domain, Password: new(testPassword)}); got != "" {
			t.Errorf("while all offices are connected: %s", got)
		}

		w.Outside.Shut()
		w.Cut("plzen").FromAll()
		time.Sleep(steady)
		warningAfter(apitypes.UserChange{Address: "hq@" + Domain, Password: new(testPassword)}) // not the author's
		time.Sleep(time.Second)
		w.Send(1).By("plzen").To(to)
		time.Sleep(time.Second)
		if got := warningAfter(apitypes.UserChange{Address: "plzen@" + Domain, Disabled: new(true)}); !strings.HasSuffix(got, "there: plzen.") {
			t.Errorf("the warning is %q", got)
		}
		time.Sleep(time.Second)
		w.Send(1).By("plzen").To(to, "hq@"+Domain)

		w.HealAll()
		time.Sleep(10 * time.Second)
		w.Outside.Open()
		w.Until("the earlier message leaves", time.Hour, func() bool { return hasLeft("c1-0") })
		time.Sleep(10 * time.Minute)
		inbox, err := w.Inbox("hq")
		succeeds(t, err)
		if hasLeft("c2-0") || slices.Contains(inbox, "c2-0") {
			t.Fatalf("the later message has left; hq has %q", inbox)
		}

		w.Outside.Shut()
		w.Cut("plzen").FromAll()
		released, err := api.QueueRelease.Call(Ctx(), plzen.API(), apitypes.QueueSelector{All: true})
		if err != nil || released != 2 {
			t.Fatalf("released %d, %v; the queue of plzen has %d messages", released, err, plzen.Status().QueuedMessages)
		}
		plzen.Stop()
		w.HealAll()
		w.Outside.Open()
		plzen.Start()
		w.Until("the released message leaves", 10*time.Minute, func() bool { return hasLeft("c2-0") })
	})
}
