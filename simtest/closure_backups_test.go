package simtest

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// newPrahaStory is newPointStory with praha as the storing office from the start, so that hq has no backup of plzen.
func newPrahaStory(t *testing.T, w *World) *pointStory {
	const zone = "Pacific/Kiritimati"
	s := &pointStory{lifecycle: &lifecycle{t: t, w: w}, zone: time.FixedZone(zone, 14*3600), at: "hq"}
	s.must(api.ChangeSettings.Do(Ctx(), s.admin(), apitypes.SettingsChange{TimeZone: new(zone)}))
	s.nextDay()
	b, err := api.ChangeBackup.Call(Ctx(), s.admin(), apitypes.BackupChange{To: "praha", Keep: new(apitypes.ProposedRetention())})
	s.must(err)
	s.backupKey = b.Key
	w.Until("all offices have the settings", time.Minute, w.Equal)
	return s
}

// vacate moves an office's only user to hq.
func (s *pointStory) vacate(office string) {
	s.t.Helper()
	s.must(api.MoveMailbox.Do(Ctx(), s.admin(), apitypes.MoveRequest{User: office + "@" + Domain, To: "hq"}))
	s.w.Until("the mailbox has moved", 5*time.Minute, func() bool {
		return s.w.lastMove(s.t, office).State == apitypes.MoveDone && s.w.Equal()
	})
}

// decommission repeats the request while data is being copied, as the command does, and then switches the office off.
func (s *pointStory) decommission(office string) {
	s.t.Helper()
	s.w.Until(office+" is decommissioned", 10*time.Minute, func() bool {
		err := api.RemoveNode.Do(Ctx(), s.admin(), office)
		if e, ok := errors.AsType[*apitypes.Error](err); ok && e.Code == api.CodeCopyingDeleted {
			return false
		}
		s.must(err)
		return true
	})
	s.w.Kill(office)
}

// wantPoints checks that an office stores intact restore points of another for exactly the given days.
func (s *pointStory) wantPoints(at, of string, days ...string) {
	s.t.Helper()
	status, err := api.OfficeBackup.Call(Ctx(), s.w.Office(at).API())
	s.must(err)
	var got []string
	for _, stored := range status.Stored {
		for _, p := range stored.Points {
			if stored.Office == of && !p.IsDamaged {
				got = append(got, p.At.In(s.zone).Format(time.DateOnly))
			}
		}
	}
	got = slices.DeleteFunc(slices.Compact(got), func(day string) bool { return day > days[len(days)-1] }) // a backup may be due at any time
	if !slices.Equal(got, days) {
		s.t.Errorf("%s has the points %q of %s, want %q", at, got, of, days)
	}
}

func TestClosingAnOfficeCopiesTheBackupsThatItStores(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		s := newPrahaStory(t, w)
		w.storeAttachments(t, "hq", "hq", "attachment", 3)
		s.store("hq", "hq", "Bills", 1000, "invoice")
		first := s.endDay(three...)
		s.emptyFolder("hq", "hq", "Bills")
		second := s.endDay(three...)
		s.vacate("praha")

		// The copy takes about a minute, and outlasts a cut line and a power cut.
		s.must(api.ChangeNode.Do(Ctx(), s.admin(), apitypes.NodeChange{Name: "praha", CopyLimit: new("100kbit")}))
		w.Until("all offices know the limit", time.Minute, w.Equal)
		s.wantRefusal(api.CodeCopyingDeleted, api.RemoveNode.Do(Ctx(), s.admin(), "praha"))
		w.Cut("praha").FromAll()
		w.Kill("plzen")
		time.Sleep(time.Minute)
		w.Start("plzen")
		w.HealAll()
		time.Sleep(5 * time.Minute)
		s.wantPoints("plzen", "hq", first, second)
		s.wantPoints("hq", "plzen", first, second)
		s.decommission("praha")

		s.wantRestored(apitypes.RestoreRequest{User: "hq@" + Domain, AsOf: first, Folder: "Bills"}, "hq", first, 1)
		third := s.endDay("hq", "plzen")
		s.wantPoints("plzen", "hq", first, second, third)

		// The last office receives its own backups, and has those of the former office wherever they were.
		s.vacate("plzen")
		s.decommission("plzen")
		s.wantPoints("hq", "hq", first, second, third)
		s.wantPoints("hq", "praha", first, second)
	})
}

func TestClosingAnOfficeLeavesOtherRestorePointsAlone(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		s := newPrahaStory(t, w)
		s.store("plzen", "plzen", "Bills", 1000, "invoice")
		first := s.endDay("plzen")
		s.emptyFolder("plzen", "plzen", "Bills")
		s.must(api.ChangeBackup.Do(Ctx(), s.admin(), apitypes.BackupChange{To: "hq"}))
		w.Until("all offices have the new location", time.Minute, w.Equal)
		second := s.endDay("plzen")

		s.vacate("praha")
		s.decommission("praha")
		s.wantPoints("hq", "plzen", second)
		s.wantPoints("plzen", "plzen", first)
		s.wantRestored(apitypes.RestoreRequest{User: "plzen@" + Domain, AsOf: first, Folder: "Bills"}, "plzen", first, 1)
	})
}

func TestClosingAnOfficeReplacesTheFirstBackupsAtAnotherLocation(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		s := newPointStory(t, w)
		s.endDay("plzen")
		s.must(api.ChangeBackup.Do(Ctx(), s.admin(), apitypes.BackupChange{To: "praha"}))
		w.Until("all offices have the new location", time.Minute, w.Equal)
		second := s.endDay("plzen")
		third := s.endDay("plzen")

		s.vacate("praha")
		s.decommission("praha")
		s.wantPoints("hq", "plzen", second, third)
	})
}

func TestClosingAnOfficeWithoutRoomForItsBackupsNeedsAConfirmation(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		s := newPointStory(t, w)
		s.vacate("plzen")
		s.endDay("hq")
		w.Office("hq").Fill(tooFullForAnyCopy)

		err := api.RemoveNode.Do(Ctx(), s.admin(), "plzen")
		if err == nil || !strings.Contains(err.Error(), "not enough disk space") || !strings.Contains(err.Error(), "--without-backups") {
			t.Fatalf("removing plzen: %v", err)
		}
		confirmation, err := api.RemoveNodeWithoutBackups.FetchConfirmation(Ctx(), s.admin(), "plzen")
		const lost = "The backups and restore points of hq that are stored at plzen will be lost."
		if err != nil || !confirmation.IsIrreversible || !slices.Contains(confirmation.Lines, lost) {
			t.Errorf("the confirmation is %+v, %v", confirmation, err)
		}
		s.must(api.RemoveNodeWithoutBackups.Do(Ctx(), s.admin(), "plzen"))
	})
}

func TestClosingAnOfficeCopiesAnArchiveThatIsTurnedOff(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		archive := newArchiveStory(t, w)
		w.Cut("plzen").FromAll()
		w.storeAttachments(t, "plzen", "plzen", "archived", 1)
		w.Until("the archive is off", time.Minute, func() bool {
			return api.ChangeArchive.Do(Ctx(), archive.admin(), apitypes.ArchiveChange{}) == nil
		})
		time.Sleep(time.Minute)
		w.HealAll()
		time.Sleep(2 * time.Minute)

		s := &pointStory{lifecycle: archive.lifecycle}
		s.vacate("plzen")
		s.decommission("plzen")
		archive.wantArchived("hq", 1)
	})
}
