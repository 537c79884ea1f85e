package simtest

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/backup"
	"posthouse/mailstore/log/simfs"
	"posthouse/mesh"
	"posthouse/mesh/election"
)

// archiveStory is a company that archives all mail for a year.
type archiveStory struct{ *lifecycle }

func newArchiveStory(t *testing.T, w *World) archiveStory {
	s := archiveStory{&lifecycle{t: t, w: w}}
	_, err := api.ChangeArchive.Call(Ctx(), w.Office("hq").API(), apitypes.ArchiveChange{On: true, Days: 366})
	s.must(err)
	w.Until("the archive is on everywhere", time.Minute, w.Equal)
	return s
}

func (s archiveStory) turnOnBackups() {
	b, err := api.ChangeBackup.Call(Ctx(), s.w.Office("hq").API(), apitypes.BackupChange{To: "hq"})
	s.must(err)
	s.backupKey = b.Key
	s.w.Until("backups are on everywhere", time.Minute, s.w.Equal)
}

// wantArchived checks that a search at an office finds n messages, each once, and that each can be read, as for an export.
func (s archiveStory) wantArchived(office string, n int) {
	s.t.Helper()
	node, ids := s.w.Office(office).API(), map[string]bool{}
	for q := (apitypes.ArchiveSearch{Text: "somebody@example.net", Limit: 4}); ; {
		found, err := api.SearchArchive.Call(Ctx(), node, q)
		s.must(err)
		for _, m := range found.Messages {
			content, err := api.ShowArchived.Call(Ctx(), node, m.Ref())
			if err != nil || ids[m.ID] || !strings.Contains(string(content.Text), m.Subject) {
				s.t.Errorf("%+v is repeated or unreadable: %v", m, err)
			}
			ids[m.ID] = true
		}
		if q.Page = found.NextPage; q.Page == "" {
			break
		}
	}
	if len(ids) != n {
		s.t.Fatalf("%s finds %d archived messages, want %d", office, len(ids), n)
	}
}

// restoreMachine destroys an office's machine and restores it from a copy of the given backup files.
func (s archiveStory) restoreMachine(o *Office, files map[string][]byte) {
	var id mesh.NodeID
	s.must(id.UnmarshalText([]byte(o.sees(o.Name).ID)))
	folder, disk := s.t.TempDir(), simfs.New()
	for name, content := range files {
		dir := filepath.Join(folder, filepath.Dir(name))
		s.must(errors.Join(os.MkdirAll(dir, 0o700), disk.MkdirAll(dir))) // the node checks its permissions on the real file system
		disk.Poke(filepath.Join(folder, name), content)
	}
	o.PowerCut(simfs.LoseAll, DropView)
	o.waitExited()
	o.wipe(disk, election.NewMemStorage())
	s.must(os.RemoveAll(o.cfg.DataDir))
	o.votesOnDisk = true // the restore writes the election's files
	o.Start()
	s.w.Until("the empty machine has started", time.Minute, func() bool { return o.Status().State == "fresh" && o.Status().Code != "" })
	defer o.lock()() // delays the restart
	empty := o.process()
	s.must(api.Restore.Do(Ctx(), empty.api, apitypes.RestoreRequest{Office: o.Name, From: folder, Key: s.backupKey, AcceptsUnverified: true}))
	s.w.Until("the node exits to become the office", time.Minute, func() bool { return !s.isRestoring(empty) && !o.Up() })
	o.waitExited()
	s.must(backup.Install(o.cfg.DataDir))
	s.must(moveStaged(o.disk(), backup.StagingDir(o.cfg.DataDir, id), o.cfg.DataDir))
	o.start()
}

func (s archiveStory) wantNoAlert(name string) {
	s.t.Helper()
	for _, o := range s.w.members() {
		if o.has(name) {
			s.t.Errorf("%s reports: %s", o.Name, o.condition(name))
		}
	}
}

func (s archiveStory) isRetrieving(o *Office) bool {
	a, err := api.OfficeArchive.Call(Ctx(), o.API())
	return err != nil || a.IsRetrieving
}

func TestRestoredMachineKeepsItsArchive(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		s, plzen := newArchiveStory(t, w), w.Office("plzen")
		s.turnOnBackups()
		w.mail("plzen", "plzen", "before the backup", 5)
		files := s.backUp()
		for name := range files {
			if strings.Contains(name, "archive_") {
				t.Errorf("the backups have %s, which has two copies", name)
			}
		}
		w.mail("plzen", "plzen", "after the backup", 20) // the restored log reuses their sequence numbers
		time.Sleep(time.Second)
		w.Until("all copies are complete", 3*time.Minute, w.copied)

		w.Cut("plzen").FromAll()
		s.restoreMachine(plzen, files)
		w.Until("plzen accepts mail", time.Minute, func() bool {
			return w.Submit("plzen", "somebody@example.net", "plzen@"+Domain, "while cut off") == nil
		})
		w.HealAll()
		w.Until("plzen has its records back", 2*time.Minute, func() bool { return w.isHealthy() && !s.isRetrieving(plzen) })
		s.wantArchived("hq", 26)
		w.Until("the new records are copied", 3*time.Minute, w.copied)
		s.wantNoAlert(alerts.ArchiveReplaced)

		// While plzen lacks records that it may still get from praha, a search finds them in the copy at hq.
		w.Stop("praha", "plzen")
		w.Start("plzen")
		time.Sleep(time.Minute)
		plzen.disk().Poke(filepath.Join(plzen.cfg.DataDir, "archive", "000000000001.arc"), nil)
		s.wantArchived("hq", 26)
		w.Start("praha")
		w.Until("plzen has its records again", 2*time.Minute, func() bool { return !s.isRetrieving(plzen) })
		if own, err := api.SearchOfficeArchive.Call(Ctx(), plzen.API(), apitypes.ArchiveSearch{Text: "somebody@"}); err != nil || len(own) != 26 {
			t.Errorf("plzen itself has %d messages, %v", len(own), err)
		}
	})
}

func TestArchiveOutlivesEveryMachineThatHadIt(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		s := newArchiveStory(t, w)
		w.mail("plzen", "plzen", "first machine", 5)
		time.Sleep(time.Second)
		w.Until("all copies are complete", 3*time.Minute, w.copied)
		for _, office := range []string{"plzen", "praha", "hq"} {
			w.LoseDisk(office)
			s.must(w.Replace(office, 5*time.Minute))
			w.Until("the company has recovered", 2*time.Minute, w.isHealthy)
			w.mail(office, office, "new "+office, 1)
			time.Sleep(2 * time.Minute)
			s.wantNoAlert(alerts.ArchiveReplaced)
		}
		s.wantArchived("plzen", 8)
	})
}

func TestBackupIncludesAnArchiveWithoutACopy(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		s, hq := newArchiveStory(t, w), w.Office("hq")
		wantWarning := func(want bool) {
			t.Helper()
			a, err := api.ChangeArchive.Call(Ctx(), hq.API(), apitypes.ArchiveChange{On: true})
			if got := a.DescribeMissingCopies(); err != nil || strings.HasPrefix(got, "The archive of hq has no second copy") != want {
				t.Fatalf("the warning is %q, %v", got, err)
			}
		}
		wantWarning(false)
		s.must(api.ChangeNode.Do(Ctx(), hq.API(), apitypes.NodeChange{Name: "plzen", Candidate: new(false)}))
		wantWarning(true)
		s.turnOnBackups()
		wantWarning(false)
		for _, subject := range []string{"first night", "second night"} {
			w.mail("hq", "hq", subject, 3)
			time.Sleep(time.Second)
			s.backUp()
		}
		s.restoreMachine(hq, s.backUp())
		w.Until("hq accepts mail", time.Minute, func() bool { return w.Submit("hq", "somebody@example.net", "hq@"+Domain, "restored") == nil })
		s.wantArchived("hq", 7)
		check, err := api.VerifyArchive.Call(Ctx(), hq.API())
		i := slices.IndexFunc(check.Archives, func(a apitypes.VerifiedArchive) bool { return a.Office == "hq" && !a.Copy })
		if err != nil || i < 0 || len(check.Archives[i].Problems) > 0 {
			t.Errorf("%+v, %v", check, err)
		}
	})
}

func TestWrongDateDeletesNothingAndIsReported(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		s, hq, praha := newArchiveStory(t, w), w.Office("hq"), w.Office("praha")
		s.turnOnBackups()
		w.mail("praha", "praha", "old", 8)
		w.mail("plzen", "plzen", "copied", 2)
		time.Sleep(time.Second)
		w.Until("all copies are complete", 3*time.Minute, w.copied)
		backedUp := func() time.Duration {
			b, _ := api.OfficeBackup.Call(Ctx(), praha.API())
			return time.Until(b.At)
		}

		praha.Stop()
		praha.Clock(400 * 24 * time.Hour)
		praha.Start()
		w.Until("praha backs up with the wrong date", 3*time.Minute, func() bool { return backedUp() > year })
		w.Until("hq shows the alert", 2*time.Minute, func() bool { return hq.has(alerts.ClockDiffers) })
		want := "praha: The clock at the office praha differs by 400 days from the time at hq and plzen."
		if got := hq.condition(alerts.ClockDiffers); strings.Replace(got, "399", "400", 1) != want || !praha.has(alerts.ClockJumped) {
			t.Errorf("hq reports %q, and praha %+v", got, praha.Status().Conditions)
		}

		praha.Clock(0)
		w.Until("praha backs up again", 3*time.Minute, func() bool { return backedUp().Abs() < time.Hour })
		w.Until("the alerts have ended", 3*time.Minute, func() bool {
			return !slices.ContainsFunc(w.Offices, func(o *Office) bool { return o.has(alerts.ClockDiffers) || o.has(alerts.ClockJumped) })
		})
		s.wantArchived("hq", 10)
		w.Until("all copies are complete", 3*time.Minute, w.copied)
	})
}

func TestWrongDateAtTheMasterPurgesNoDeletedUser(t *testing.T) {
	runMesh(t, []string{"hq"}, func(t *testing.T, w *World) {
		l, hq := &lifecycle{t: t, w: w}, w.Office("hq")
		l.must(w.addUser("hq", "anna", "hq"))
		l.must(api.DeleteUser.Do(Ctx(), hq.API(), "anna@"+Domain))
		hq.Clock(400 * 24 * time.Hour)
		l.must(w.addUser("hq", "boris", "hq"))
		if err := api.DeleteUser.Do(Ctx(), hq.API(), "boris@"+Domain); err == nil || !strings.Contains(err.Error(), "clock has jumped") {
			t.Errorf("deleting another user: %v", err)
		}
		hq.Clock(0)
		l.must(api.DeleteUser.Do(Ctx(), hq.API(), "boris@"+Domain))
		_, err := api.RestoreUser.Call(Ctx(), hq.API(), "anna@"+Domain)
		l.must(err)
	})
}
