package simtest

import (
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

const backupHeld = "backup.held"

// revertPastABackup backs up two messages that an image of an office lacks, and stops the office with that image on its disk.
func (s *pointStory) revertPastABackup(o *Office, old *image) {
	s.store(o.Name, o.Name, "INBOX", 1000, "only in the backup 1", "only in the backup 2")
	s.wantBackup(o, "")
	time.Sleep(steady)
	o.Stop()
	o.restore(s.t, old)
}

func (s *pointStory) takeImage(o *Office) *image {
	o.Stop()
	old := o.image(s.t)
	o.Start()
	s.w.Until(o.Name+" is running", time.Minute, s.w.isHealthy)
	return old
}

// wantBackup requests a backup, which must fail with the given text or, if that is empty, succeed.
func (s *pointStory) wantBackup(o *Office, failure string) {
	s.t.Helper()
	s.must(api.BackUpNow.Do(Ctx(), o.API(), apitypes.BackupRequest{}))
	var b apitypes.OfficeBackup
	s.w.Until("the backup has ended", 3*time.Minute, func() bool {
		var err error
		b, err = api.OfficeBackup.Call(Ctx(), o.API())
		return err == nil && !b.Running && (b.Bucket == nil || !b.Bucket.Running)
	})
	if !strings.Contains(b.Error, failure) || failure == "" && b.Error != "" {
		s.t.Fatalf("the backup of %s ended with the error %q, want %q", o.Name, b.Error, failure)
	}
}

func TestRevertedOfficeKeepsItsNewerBackupUntilItIsRecovered(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		s := newBackupStory(t, w)
		plzen := w.Office("plzen")
		s.revertPastABackup(plzen, s.takeImage(plzen))
		plzen.Start()
		w.Until("plzen is running", time.Minute, w.isHealthy)
		s.wantBackup(plzen, "posthouse recover plzen")

		s.store("plzen", "plzen", "INBOX", 1000, "after the revert")
		plzen.Stop()
		plzen.Start()
		w.Until("plzen is running", time.Minute, w.isHealthy)
		if !plzen.has(backupHeld) {
			t.Error("the restart ended the alert")
		}
		s.nextDay()
		s.nextDay()
		time.Sleep(2 * time.Minute) // the scheduled backup is overdue

		request := apitypes.RecoveryRequest{Office: "plzen", Cause: apitypes.MachineDead}
		got, err := w.recoverOffice("hq", request)
		if err != nil || !got.NeedsKey || !strings.Contains(got.Error, "posthouse restore plzen --decline") || !plzen.has(backupHeld) {
			t.Fatalf("without the key, the result is %+v, %v", got, err)
		}
		request.Key = s.backupKey
		got, err = w.recoverOffice("hq", request)
		if err != nil || got.Error != "" || len(got.Skipped) > 0 || plzen.has(backupHeld) {
			t.Fatalf("the result is %+v, %v", got, err)
		}
		s.wantMessages("plzen", "plzen", 3)
		s.wantBackup(plzen, "")
	})
}

func TestRevertedOfficeBacksUpAgainWhenTheRestoreIsDeclined(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		s := newBackupStory(t, w)
		plzen := w.Office("plzen")
		s.wantBackup(plzen, "")
		s.revertPastABackup(plzen, s.takeImage(plzen))
		plzen.Start()
		w.Until("the alert is raised without an attempt to back up", 20*time.Second, func() bool { return plzen.has(backupHeld) })
		w.Until("plzen is running", time.Minute, w.isHealthy)

		refusal := apitypes.RestoreRefusal{Office: "plzen"}
		q, err := api.DeclineRestore.FetchConfirmation(Ctx(), w.Office("hq").API(), refusal)
		if err != nil || !strings.Contains(q.Text, "permanently") || !plzen.has(backupHeld) {
			t.Fatalf("the confirmation is %+v, %v", q, err)
		}
		s.must(api.DeclineRestore.Do(Ctx(), w.Office("hq").API(), refusal))
		s.wantBackup(plzen, "")
		if plzen.has(backupHeld) {
			t.Error("the alert remains")
		}
	})
}

// No peer reports this revert, and it includes the backups that the office stores, so only the bucket has the newer one.
func TestRevertedOnlyOfficeKeepsItsNewerBackupInTheBucket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWorld(t, "hq")
		defer w.Close()
		w.otherHosts = map[string]netip.Addr{bucketHost: netip.MustParseAddr("203.0.113.90")}
		w.Found()
		s := &pointStory{lifecycle: &lifecycle{t: t, w: w}, zone: time.UTC, at: "hq"}
		hq := w.Office("hq")
		b, err := api.ChangeBackup.Call(Ctx(), hq.API(), apitypes.BackupChange{To: bucketURL, Bucket: s.startBucket()})
		s.must(err)
		s.backupKey = b.Key
		s.wantBackup(hq, "")
		s.revertPastABackup(hq, s.takeImage(hq))
		hq.Start()
		w.Until("hq is running", time.Minute, w.isHealthy)
		s.wantBackup(hq, "posthouse recover hq")

		plan, err := api.PlanRecovery.Call(Ctx(), hq.API(), apitypes.RecoveryRequest{Office: "hq", Cause: apitypes.MachineDead})
		if err != nil || !plan.NeedsKey || len(plan.Steps) != 1 {
			t.Errorf("the plan is %+v, %v", plan, err)
		}
		s.restore(apitypes.RestoreRequest{Office: "hq", Message: "backup 1"})
		if !hq.has(backupHeld) {
			t.Error("a partial restore ended the alert")
		}
		s.restore(apitypes.RestoreRequest{Office: "hq"})
		s.wantMessages("hq", "hq", 2)
		s.wantBackup(hq, "")
	})
}
