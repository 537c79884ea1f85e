package ui

import (
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
)

func TestBackupsPageSaysWhatIsAtRisk(t *testing.T) {
	at := time.Now().Add(-time.Hour)
	current := &apitypes.ContinuousBackup{To: "plzen"}
	behind := &apitypes.ContinuousBackup{To: "plzen", BehindSince: at, Error: "The line is cut."}
	lost := []apitypes.StoredBackup{{Office: "closed", IsFormer: true, At: at, ContinuousAt: at.Add(time.Minute)}}

	for name, tc := range map[string]struct {
		office apitypes.OfficeBackup
		texts  []string
	}{
		"current":       {apitypes.OfficeBackup{At: at, Continuous: current}, []string{"backed up continuously to plzen", "!behind since"}},
		"behind":        {apitypes.OfficeBackup{At: at, Continuous: behind}, []string{"behind since", "The line is cut.", "!continuously to"}},
		"missing":       {apitypes.OfficeBackup{IsMissing: true, Continuous: current}, []string{"✕ missing", "!none yet", "!continuously to"}},
		"a lost office": {apitypes.OfficeBackup{At: at, Stored: lost}, []string{"with the changes up to"}},
		"restore time":  {apitypes.OfficeBackup{MailBytes: 50 << 30}, []string{"about 11 h at 10 Mbit/s", "only an example", "or a bucket"}},
	} {
		t.Run(name, func(t *testing.T) {
			s, ops := newServer(t)
			tc.office.Office = "hq"
			ops.backup.Store(&apitypes.Backup{On: true, To: "plzen", Offices: []apitypes.OfficeBackup{tc.office}})
			checkPage(t, s, backupsPath, tc.texts...)
		})
	}
}
