package simtest

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/backup"
	"posthouse/mailstore/log"
)

// backupWeek is a company in which hq gets a day of mail, and then one message a day for a week. plzen stores its backups.
type backupWeek struct {
	w         *World
	hq, plzen *Office
}

// backupCost is what a backupWeek has measured.
type backupCost struct {
	idleBytes        int64 // of backups, in ten idle minutes
	sentBytes        int64 // of QUIC packets with copies, from hq during the day and the night after it
	logBytes         int64 // the growth of hq's log during the day
	segments, points int   // in the evening
	files            int   // at plzen after the week, except the tail of the latest backup
}

// The idle hours pass by setting the clocks. With PROVE=full, those of the first day pass in full.
func TestContinuousBackupCostsOneMoreCopyOfTheLog(t *testing.T) {
	with := measureBackupWeek(t, true)
	without := measureBackupWeek(t, false)
	ratio := float64(with.sentBytes) / float64(with.logBytes)
	t.Logf("the backups of a day sent %d kB for %d kB of log: %.2f times", with.sentBytes/1000, with.logBytes/1000, ratio)
	t.Logf("with continuous backups, and without: %d and %d segments, %d and %d restore points, %d and %d files after a week",
		with.segments, without.segments, with.points, without.points, with.files, without.files)

	if ratio < 1 || ratio > 2.2 {
		t.Errorf("the backups sent %.2f times the growth of the log, want 1 to 2.2", ratio)
	}
	if with.idleBytes > 0 {
		t.Errorf("the idle office exchanged %d bytes for its backups", with.idleBytes)
	}
	if with.segments > without.segments || with.points > without.points || with.files > without.files {
		t.Error("continuous backups add segments, restore points or files")
	}
}

// measureBackupWeek runs a backupWeek. Unless isContinuous is set, plzen is a candidate, so that hq has replicas instead.
func measureBackupWeek(t *testing.T, isContinuous bool) (cost backupCost) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWorld(t, two...)
		defer w.Close()
		s := backupWeek{w: w, hq: w.Office("hq"), plzen: w.Office("plzen")}
		s.plzen.isBranchOnly = isContinuous
		w.Found()
		w.TurnOnReplicas()
		change := apitypes.BackupChange{To: "plzen", Keep: new(apitypes.ProposedRetention())}
		w.mustSucceed(api.ChangeBackup.Do(Ctx(), s.hq.API(), change))
		s.awaitBackups(time.Time{})
		if status, _ := s.hq.isBackedUp(time.Time{}); (status.Continuous != nil) != isContinuous {
			t.Fatalf("the continuous backup of hq is %+v", status.Continuous)
		}

		var idleRate float64
		cost.idleBytes, idleRate = s.measureIdleTime()

		began := time.Now()
		sentBefore := s.sentCopyBytes()
		logBefore, _ := s.measureLog()
		s.receiveMailForADay(os.Getenv("PROVE") == "full")
		cost.logBytes, cost.segments = s.measureLog()
		cost.logBytes -= logBefore
		cost.points = len(s.stored().Points)
		s.passNight()
		cost.sentBytes = s.sentCopyBytes() - sentBefore - int64(idleRate*time.Since(began).Seconds())

		for range 7 {
			s.receiveMessage(0)
			s.passNight()
		}
		cost.files = len(slices.DeleteFunc(s.storedFiles(), isTail))
	})
	return cost
}

func isTail(name string) bool { return strings.HasPrefix(name, "tail-") }

// measureIdleTime returns the bytes of backups in ten idle minutes, and the bytes per second that keep the replicas' connection open.
func (s backupWeek) measureIdleTime() (backupBytes int64, copyRate float64) {
	const window = 10 * time.Minute
	time.Sleep(5 * time.Minute) // for the tasks that follow a start
	backupsBefore := s.hq.process().node.Payloads()[backup.Service]
	copiesBefore := s.sentCopyBytes()
	time.Sleep(window)

	backupBytes = s.hq.process().node.Payloads()[backup.Service] - backupsBefore
	return backupBytes, float64(s.sentCopyBytes()-copiesBefore) / window.Seconds()
}

// receiveMailForADay delivers a message of random data to hq every five minutes, from 7:00.
func (s backupWeek) receiveMailForADay(waitsInFull bool) {
	random := rand.New(rand.NewPCG(1, 1))
	morning := s.hq.now().Truncate(24 * time.Hour).Add(7 * time.Hour)
	for i := range 200 {
		due := morning.Add(time.Duration(i) * 5 * time.Minute)
		if waitsInFull {
			time.Sleep(due.Sub(s.hq.now()))
		} else {
			s.setClocks(due)
		}
		s.receiveMessage(realSize(random))
	}
}

// receiveMessage delivers a message to hq, and gives the continuous backup the time to send it alone.
func (s backupWeek) receiveMessage(sizeBytes int) {
	if s.w.Send(1).From("hq").Sized(sizeBytes).To("hq") != 1 {
		s.w.tb.Fatal("hq has refused a message")
	}
	time.Sleep(4 * time.Second)
}

func (s backupWeek) setClocks(to time.Time) {
	for _, o := range s.w.Offices {
		o.Clock(time.Until(to))
	}
}

// passNight waits for the next nightly backups, which must delete the day's tail.
func (s backupWeek) passNight() {
	tails := slices.DeleteFunc(s.storedFiles(), func(name string) bool { return !isTail(name) })
	if hasTail := len(tails) > 0; hasTail != s.plzen.isBranchOnly {
		s.w.tb.Fatalf("in the evening, plzen stores the tails %q", tails)
	}

	s.setClocks(s.hq.now().Truncate(24 * time.Hour).Add(25 * time.Hour))
	s.awaitBackups(time.Now())
	time.Sleep(10 * time.Second) // a late piece must not bring the tail back
	for _, name := range s.storedFiles() {
		if slices.Contains(tails, name) {
			s.w.tb.Errorf("the nightly backup has left %s", name)
		}
	}
}

func (s backupWeek) awaitBackups(after time.Time) {
	if problems := s.w.await(5*time.Minute, func() []string { return s.w.backupProblems(after) }); len(problems) > 0 {
		s.w.tb.Fatal(problems)
	}
}

// sentCopyBytes returns what hq has sent on the connections for backups and replicas.
func (s backupWeek) sentCopyBytes() int64 {
	health, err := api.OfficeHealth.Call(Ctx(), s.hq.API(), "")
	s.w.mustSucceed(err)
	i := slices.IndexFunc(health.Traffic, func(t apitypes.OfficeTraffic) bool { return t.Kind == "copies" })
	return health.Traffic[i].SentBytes
}

// measureLog returns the size of hq's log, without the zeros that are written ahead, and the number of its segments.
func (s backupWeek) measureLog() (sizeBytes int64, segments int) {
	dir := filepath.Join(s.hq.cfg.DataDir, "log")
	files, err := s.hq.disk().ReadDir(dir)
	s.w.mustSucceed(err)
	for _, f := range files {
		sizeBytes += int64(len(bytes.TrimRight(s.hq.disk().Peek(filepath.Join(dir, f.Name)), "\x00")))
		if log.IsSegmentName(f.Name) {
			segments++
		}
	}
	return sizeBytes, segments
}

// stored returns the backup of hq, as plzen describes it.
func (s backupWeek) stored() apitypes.StoredBackup {
	status, err := api.OfficeBackup.Call(Ctx(), s.plzen.API())
	if err != nil || len(status.Stored) != 1 {
		s.w.tb.Fatalf("plzen stores %+v: %v", status.Stored, err)
	}
	return status.Stored[0]
}

// storedFiles returns the names of the files in all directories of plzen's backup store.
func (s backupWeek) storedFiles() (names []string) {
	for dirs := []string{filepath.Join(s.plzen.cfg.DataDir, "backups")}; len(dirs) > 0; dirs = dirs[1:] {
		files, err := s.plzen.disk().ReadDir(dirs[0])
		s.w.mustSucceed(err)
		for _, f := range files {
			if f.Dir {
				dirs = append(dirs, filepath.Join(dirs[0], f.Name))
			} else {
				names = append(names, f.Name)
			}
		}
	}
	return names
}
