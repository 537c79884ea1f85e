package simtest

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

const revertedUser = "hq@" + Domain

// revertAndWait takes an office back to its snapshot, and waits until it has been readmitted.
func (s ruleStory) revertAndWait(office string) {
	time.Sleep(2 * steady)
	s.must(s.Resume(office))
	s.Until("the revert is detected", time.Minute, s.Office(office).reportsNewRevert)
	s.Until("the mesh is whole", 3*time.Minute, s.isHealthy)
}

func TestMailThatIsCollectedAgainAfterARevertCausesOnlyHeldMail(t *testing.T) {
	const copyTarget = "copy@" + outsideDomain
	synctest.Test(t, func(t *testing.T) {
		w := NewWorld(t, three...)
		provider := newProvider(w)
		defer provider.close()
		defer w.Close()
		w.Found()
		hq := w.Office("hq")
		s := ruleStory{migration{w, t, hq.API()}}
		s.must(api.ChangeMailRules.Do(Ctx(), s.hq, apitypes.MailRulesChange{Address: revertedUser, ForwardTo: new(forwardTarget)}))
		s.addRule(apitypes.CompanyRule{Name: "Copy", Direction: "incoming", Action: "copy", CopyTo: copyTarget}, "subject", "order")
		provider.addMailbox(POP3, hq)
		inbox := provider.inboxes[inboxName(POP3, hq)]
		collect := func(subjects ...string) {
			for _, subject := range subjects {
				inbox.Locked(func() { inbox.Put(inbox.nextUID(), subject) })
			}
			time.Sleep(settleTime)
		}

		collect()
		s.must(s.Snapshot("hq"))
		collect("first order")
		s.revertAndWait("hq")
		collect()
		s.expectCopies("first order", map[string]int{forwardTarget: 1, copyTarget: 1})
		if held := hq.Status().QueuedOnHold; held != 2 {
			t.Errorf("%d recipients are on hold, want the forward and the copy", held)
		}

		collect("second order")
		s.expectCopies("second order", map[string]int{forwardTarget: 1, copyTarget: 1})

		s.must(api.QueueRelease.Do(Ctx(), hq.API(), apitypes.QueueSelector{All: true}))
		time.Sleep(10 * time.Second)
		s.expectCopies("first order", map[string]int{forwardTarget: 2, copyTarget: 2})
	})
}

func TestMailThatIsReleasedAgainAfterARevertCausesOnlyHeldMail(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		hq := w.Office("hq")
		s := ruleStory{migration{w, t, hq.API()}}
		s.must(api.ChangeMailRules.Do(Ctx(), s.hq, apitypes.MailRulesChange{Address: revertedUser, ForwardTo: new(forwardTarget),
			KeepCopy: new(true), AutoReply: new("I am away.")}))
		s.addRule(apitypes.CompanyRule{Name: "Review", Direction: "incoming", Action: "quarantine"}, "subject", "order")
		s.send("hq", customerAddress, "order", revertedUser)
		s.must(s.Snapshot("hq"))
		s.releaseAll()

		s.revertAndWait("hq")
		s.hq = hq.API()
		s.releaseAll()
		s.expectCopies("order", map[string]int{revertedUser: 1, forwardTarget: 1})
		if held := hq.Status().QueuedOnHold; held != 2 {
			t.Errorf("%d recipients are on hold, want the forward and the automatic reply", held)
		}
	})
}

// The reverts are 15 minutes apart, at which the clock alone gives the same epoch.
func TestEachRevertOfTheOnlyOfficeRaisesUIDValidity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWorld(t, "hq")
		defer w.Close()
		w.otherHosts = map[string]netip.Addr{bucketHost: netip.MustParseAddr("203.0.113.90")}
		w.Found()
		s := &pointStory{lifecycle: &lifecycle{t: t, w: w}, zone: time.UTC, at: "hq"}
		hq := w.Office("hq")
		s.must(api.ChangeBackup.Do(Ctx(), hq.API(), apitypes.BackupChange{To: bucketURL, Bucket: s.startBucket()}))
		s.wantBackup(hq, "")
		snapshot := s.takeImage(hq)
		s.revertPastABackup(hq, snapshot)

		var last uint32
		for range 3 {
			next := time.Now().Add(15 * time.Minute)
			hq.Start()
			w.Until("the revert is detected", time.Minute, hq.reportsNewRevert)
			w.Until("hq is running", time.Minute, w.isHealthy)
			inbox, err := w.Open("hq", false)
			s.must(err)
			if inbox.UIDValidity <= last {
				t.Errorf("UIDVALIDITY is %d after %d", inbox.UIDValidity, last)
			}
			last = inbox.UIDValidity

			hq.Stop()
			hq.restore(t, snapshot)
			time.Sleep(time.Until(next))
		}
	})
}
