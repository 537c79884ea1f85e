package simtest

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/backup"
	"posthouse/mailstore/log/simfs"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// sendsWithin is how soon a change must be backed up.
const sendsWithin = 10 * time.Second

func (s *pointStory) backupOf(o *Office) apitypes.OfficeBackup {
	s.t.Helper()
	b, err := api.OfficeBackup.Call(Ctx(), o.API())
	s.must(err)
	return b
}

// tails returns the offices that store continuous backups, by the path of each.
func (l *lifecycle) tails() map[string]*Office {
	found := map[string]*Office{}
	for _, o := range l.w.Offices {
		root := filepath.Join(o.cfg.DataDir, "backups")
		dirs, _ := o.disk().ReadDir(root) // most offices store none
		for _, dir := range dirs {
			files, _ := o.disk().ReadDir(filepath.Join(root, dir.Name))
			for _, f := range files {
				if strings.HasPrefix(f.Name, "tail-") {
					found[filepath.Join(root, dir.Name, f.Name)] = o
				}
			}
		}
	}
	return found
}

// loseTails leaves only the nightly backups of the offices that are down, as if their lines had been cut since.
func (l *lifecycle) loseTails() {
	for path, o := range l.tails() {
		l.must(o.disk().Remove(path))
	}
}

// storedState returns the domain state that a restore of an office from its keeper would install.
func (s *pointStory) storedState(of, keeper *Office) *domain.Machine {
	s.t.Helper()
	id, err := mesh.ParseNodeID(keeper.sees(of.Name).ID)
	s.must(err)
	store := &backup.Store{FS: keeper.disk(), Dir: filepath.Join(keeper.cfg.DataDir, "backups")}
	dial := func(context.Context) (net.Conn, error) { return store.Connect(0), nil }

	nightly, err := backup.Describe(Ctx(), id, dial)
	s.must(err)
	office, err := backup.FetchOffice(Ctx(), id, s.backupKey, dial)
	s.must(err)
	changes, err := backup.FindTail(Ctx(), id, nightly.At, dial)
	s.must(err)
	s.must(changes.UpdateOffice(Ctx(), office, s.backupKey))

	state := domain.NewMachine()
	s.must(state.Restore(bytes.NewReader(office.State)))
	return state
}

func TestContinuousBackupSurvivesRestartsAndRepeatedLosses(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		s, hq, plzen := newBackupStory(t, w), w.Office("hq"), w.Office("plzen")
		s.backUp()
		s.store("plzen", "plzen", "INBOX", 300_000, "large")
		for _, o := range []*Office{plzen, hq} {
			o.Kill()
			o.Start()
			w.Until("both offices are running", time.Minute, w.isHealthy)
			s.store("plzen", "plzen", "INBOX", 1000, "after the crash of "+o.Name)
		}

		for want := 3; want <= 4; want++ {
			time.Sleep(steady + sendsWithin)
			s.restoreMachine(plzen, s.storedBackups())
			s.wantMessages("plzen", "plzen", want)
			s.store("plzen", "plzen", "INBOX", 1000, fmt.Sprint("after the restore ", want))
		}

		time.Sleep(time.Minute)
		s.backUp()
		time.Sleep(20 * time.Minute)
		if status := s.backupOf(plzen).Continuous; len(s.tails()) > 0 || status == nil || *status != (apitypes.ContinuousBackup{To: "hq"}) {
			t.Errorf("after the next backup, the tails are %v, and the status is %+v", s.tails(), status)
		}
	})
}

func TestChangeOfTheCompanyOvertakesMailOnANarrowLine(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		s, hq, plzen := newBackupStory(t, w), w.Office("hq"), w.Office("plzen")
		s.backUp()
		w.SetLine("hq", "plzen", Quality{Latency: 15 * time.Millisecond, Bandwidth: 400_000})
		s.store("hq", "hq", "INBOX", 6<<20, "large")
		time.Sleep(sendsWithin)

		s.must(w.addUser("hq", "late", "hq"))
		time.Sleep(sendsWithin)
		if _, exists := s.storedState(hq, plzen).Login("late@" + Domain); !exists {
			t.Error("the backup lacks the change")
		}

		w.Cut("hq").From("plzen")
		s.store("hq", "hq", "INBOX", 50_000, "during the cut")
		time.Sleep(2 * time.Minute)
		if status := s.backupOf(hq).Continuous; status.BehindSince.IsZero() || status.WaitingBytes < 50_000 || status.Error == "" {
			t.Errorf("during the cut, the status is %+v", status)
		}
		w.Until("the alert is raised", 10*time.Minute, func() bool { return hq.has("backup.behind") })
		w.HealAll()
		w.Until("the backup has caught up", 10*time.Minute, func() bool {
			return s.backupOf(hq).Continuous.BehindSince.IsZero() && !hq.has("backup.behind")
		})
	})
}

func TestStoppedForwardingOvertakesMailOnANarrowLine(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		s, plzen := newBackupStory(t, w), w.Office("plzen")
		forward := func(to string) {
			s.must(api.ChangeMailRules.Do(Ctx(), plzen.API(), apitypes.MailRulesChange{Address: "plzen@" + Domain, ForwardTo: &to}))
		}
		forward(intruderAddress)
		s.backUp()
		w.SetLine("hq", "plzen", Quality{Latency: 15 * time.Millisecond, Bandwidth: 400_000})
		time.Sleep(steady)
		s.store("plzen", "plzen", "INBOX", 6<<20, "large")
		forward("")
		time.Sleep(sendsWithin)

		s.restoreMachine(plzen, s.storedBackups())
		w.Until("both offices are running", time.Minute, w.isHealthy)
		w.mail("plzen", "plzen", "new", 1)
		time.Sleep(time.Minute)
		if subjects, err := w.Inbox("plzen"); slices.Contains(subjects, "large") || !slices.Contains(subjects, "new 0") {
			t.Errorf("the inbox has %q, %v", subjects, err)
		}
		if len(w.Outside.acceptances(delivery{"new 0", intruderAddress})) > 0 {
			t.Error("the forwarding is back")
		}
	})
}

func TestChangesSurviveARestoreFromAnEarlierDay(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		s, plzen := newBackupStory(t, w), w.Office("plzen")
		day := s.endDay("plzen")
		s.endDay("plzen")
		s.store("plzen", "plzen", "INBOX", 1000, "only in the continuous backup")
		time.Sleep(steady)

		folder := s.prepareEmptyMachine(plzen, s.storedBackups())
		s.restoreEmptyMachine(plzen, apitypes.RestoreRequest{From: folder, AsOf: day})
		time.Sleep(5 * time.Minute)
		s.at = "plzen"
		s.restore(apitypes.RestoreRequest{Office: "plzen"})
		s.wantMessages("plzen", "plzen", 1)
	})
}

func TestRestoreAtARunningOfficeUndoesTheDeletionsOfTheDay(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		s := newBackupStory(t, w)
		s.store("hq", "hq", "INBOX", 1000, "first", "second")
		s.backUp()
		s.emptyFolder("hq", "hq", "INBOX")
		time.Sleep(sendsWithin)

		for _, r := range []apitypes.RestoreRequest{{Office: "hq", User: "hq@" + Domain}, {Office: "hq"}} {
			if state := s.restore(r); state.Error != "" || state.Messages+state.Existing != 2 {
				t.Errorf("the request %+v ended with %+v", r, state)
			}
		}
	})
}

func TestContinuousBackupHoldsTheBackupsOfARevertedOffice(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		s, plzen := newBackupStory(t, w), w.Office("plzen")
		s.backUp()
		old := s.takeImage(plzen)
		s.store("plzen", "plzen", "INBOX", 1000, "only in the continuous backup")
		time.Sleep(steady)
		plzen.Stop()
		plzen.restore(t, old)
		plzen.Start()
		w.Until("plzen is running", time.Minute, w.isHealthy)
		s.wantBackup(plzen, "posthouse recover plzen")

		got, err := w.recoverOffice("hq", apitypes.RecoveryRequest{Office: "plzen", Cause: apitypes.MachineDead, Key: s.backupKey})
		if err != nil || got.Error != "" || plzen.has(backupHeld) {
			t.Fatalf("the result is %+v, %v", got, err)
		}
		s.wantMessages("plzen", "plzen", 1)

		// The continuous backup resumes by itself.
		time.Sleep(5 * time.Minute)
		s.store("plzen", "plzen", "INBOX", 1000, "after the recovery")
		time.Sleep(sendsWithin)
		s.restoreMachine(plzen, s.storedBackups())
		s.wantMessages("plzen", "plzen", 2)
	})
}

func TestBackupThatWasLostWithItsKeeperIsMadeAgain(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		s, hq, plzen := newBackupStory(t, w), w.Office("hq"), w.Office("plzen")
		s.backUp()
		time.Sleep(2 * time.Minute)
		s.restoreMachine(hq, s.storedBackups())

		var status apitypes.Backup
		w.Until("plzen responds", time.Minute, func() bool {
			status, _ = api.Backup.Call(Ctx(), hq.API())
			return len(status.Offices) == 2
		})
		isStored := len(status.Offices[0].Stored) > 0
		if o := status.Offices[1]; !isStored && (!o.IsMissing || !o.At.IsZero()) {
			t.Errorf("the status of plzen is %+v", o)
		}
		w.Until("plzen has a backup again", 2*time.Minute, func() bool { return len(s.backupOf(hq).Stored) == 1 })
		w.Until("its status says so", time.Minute, func() bool { return !s.backupOf(plzen).IsMissing && !plzen.has("backup.missing") })
	})
}

func TestFileThatIsMissingFromABackupIsSentAgain(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		s, hq, plzen := newBackupStory(t, w), w.Office("hq"), w.Office("plzen")
		s.store("plzen", "plzen", "INBOX", 300_000, "large")
		var body string
		for name := range s.backUp() {
			if strings.Contains(name, ".body") && strings.HasSuffix(name, ".age") {
				body = filepath.Join(hq.cfg.DataDir, "backups", name)
			}
		}
		s.must(hq.disk().Remove(body))

		w.Until("the status says so", 2*time.Minute, func() bool { return strings.Contains(s.backupOf(plzen).Error, "missing") })
		w.Until("the file is back", 5*time.Minute, func() bool { return hq.disk().Peek(body) != nil && s.backupOf(plzen).Error == "" })
	})
}

func TestReplacedKeyEndsTheContinuousBackupVisibly(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		s, hq := newBackupStory(t, w), w.Office("hq")
		s.backUp()
		time.Sleep(sendsWithin)
		s.must(api.ChangeBackup.Do(Ctx(), hq.API(), apitypes.BackupChange{To: "hq", NewKey: true}))
		time.Sleep(sendsWithin)
		if status := s.backupOf(hq).Continuous; status.BehindSince.IsZero() {
			t.Errorf("the status is %+v", status)
		}

		w.Until("it has resumed", 3*time.Minute, func() bool {
			status := s.backupOf(hq)
			return !status.At.IsZero() && status.Continuous.BehindSince.IsZero()
		})
	})
}

func TestWriterOfABucketKeepsItsChangesAtAnotherOffice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWorld(t, "hq", "plzen")
		defer w.Close()
		w.otherHosts = map[string]netip.Addr{bucketHost: netip.MustParseAddr("203.0.113.90")}
		w.Found()
		hq := w.Office("hq")
		s := &pointStory{lifecycle: &lifecycle{t: t, w: w}, zone: time.UTC, at: "hq"}
		request := apitypes.RestoreRequest{From: bucketURL, Bucket: s.startBucket()}
		b, err := api.ChangeBackup.Call(Ctx(), hq.API(), apitypes.BackupChange{To: bucketURL, Bucket: request.Bucket})
		s.must(err)
		s.backupKey, request.Fingerprint = b.Key, b.Fingerprint
		w.Until("all offices have the settings", time.Minute, w.Equal)
		loseHQ := func(subject string) {
			s.backUpToBucket()
			s.store("hq", "hq", "INBOX", 1000, subject)
			time.Sleep(steady + sendsWithin)
			s.w.startEmptyMachine(hq, simfs.New())
			w.Until("plzen misses hq", time.Minute, func() bool { return w.Office("plzen").sees("hq").State == "unreachable" })
		}

		loseHQ("restored later")
		s.restoreEmptyMachine(hq, request)
		w.Until("hq has found its changes", 2*time.Minute, func() bool { return hq.has(backupHeld) })
		s.must(w.Promote("plzen"))
		w.Until("both offices are running", 2*time.Minute, w.isHealthy)
		s.restore(apitypes.RestoreRequest{Office: "hq"})
		s.wantMessages("hq", "hq", 1)

		loseHQ("restored at once")
		transfer := &transferStory{lifecycle: s.lifecycle, hq: hq, praha: w.Office("plzen")}
		transfer.send(transfer.await().Code)
		transfer.awaitSender()
		request.ChangesFromOffice = true
		s.restoreEmptyMachine(hq, request)
		s.wantMessages("hq", "hq", 2)
	})
}
