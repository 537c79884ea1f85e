package cli

import (
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
)

func TestBackupStateIsOKOnlyIfNothingIsAtRisk(t *testing.T) {
	at := time.Date(2027, 1, 4, 2, 0, 0, 0, time.Local)
	current := &apitypes.ContinuousBackup{To: "plzen"}
	behind := &apitypes.ContinuousBackup{To: "plzen", BehindSince: at.Add(time.Hour), WaitingBytes: 20 << 20, Error: "plzen is unreachable."}
	const behindText = "behind since 2027-01-04 03:00 (20 MB to send): plzen is unreachable."

	for want, o := range map[string]apitypes.OfficeBackup{
		"ok":                                    {At: at},
		"ok; the next backup goes to praha":     {At: at, NextDestination: "praha"},
		"ok; current, with a continuous backup": {At: at, To: "plzen", Continuous: current},

		"ok; current, with a continuous backup at plzen": {At: at, To: "hq", Continuous: current},

		behindText:                         {At: at, Continuous: behind},
		"running; " + behindText:           {At: at, Running: true, Continuous: behind},
		"starts in a few minutes":          {Continuous: current},
		"missing; starts in a few minutes": {IsMissing: true, Continuous: current},
		"missing; The disk is full.":       {IsMissing: true, Error: "The disk is full."},
	} {
		if got := backupState(nil, o); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestStateOfALostOfficeNamesItsLastChange(t *testing.T) {
	at := time.Date(2027, 1, 4, 2, 0, 0, 0, time.Local)
	stored := []apitypes.StoredBackup{
		{Office: "hq", At: at, ContinuousAt: at.Add(time.Hour)},
		{Office: "praha", At: at, ContinuousAt: at.Add(2 * time.Hour)},
	}
	all := apitypes.Backup{Offices: []apitypes.OfficeBackup{{Office: "plzen", Stored: stored}}, Unreachable: []string{"hq"}}

	const want = "not responding; with the changes up to 2027-01-04 03:00"
	if got := storedState(all, all.LatestStored()[0]); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
