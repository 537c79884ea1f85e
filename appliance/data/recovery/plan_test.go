package recovery

import (
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
)

func TestPlanNamesTheTimeUpToWhichMailIsRestored(t *testing.T) {
	night := time.Date(2027, 1, 4, 2, 0, 0, 0, time.UTC)
	nightly := apitypes.StoredBackup{Node: 1, At: night}
	continuous := apitypes.StoredBackup{Node: 1, At: night, ContinuousAt: night.Add(9 * time.Hour)}
	later := apitypes.StoredBackup{Node: 1, At: night.Add(10 * time.Hour)}

	for want, stored := range map[string][]apitypes.StoredBackup{
		"The backup lacks mail and changes from after 02:00.": {nightly},
		"Mail is restored up to 11:00,":                       {continuous, nightly},
		"The backup lacks mail and changes from after 12:00.": {continuous, later},
	} {
		p := &plan{backups: map[mesh.NodeID]time.Time{}}
		for _, b := range stored {
			p.noteBackup(b)
		}
		p.Mailboxes = []apitypes.MailboxRecovery{{Source: apitypes.FromBackup, AsOf: p.backups[1]}}
		if got := p.describeBackupTime(night).String(); !strings.HasPrefix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
