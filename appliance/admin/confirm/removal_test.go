package confirm

import (
	"slices"
	"strings"
	"testing"

	"posthouse/appliance/core/apitypes"
)

func TestRemovalNamesTheBackupsThatAnOfficeStores(t *testing.T) {
	offices := []apitypes.OfficeBackup{{Office: "praha", Stored: []apitypes.StoredBackup{{Office: "plzen"}, {Office: "hq"},
		{Office: "brno", Folder: "/mnt/backup"}}}}
	const stored = "The backups and restore points of hq and plzen that are stored at praha will "
	const copied = stored + "first be copied to another office."
	for _, test := range []struct {
		backup    apitypes.Backup
		office    string
		remaining int
		want      []string
	}{
		{apitypes.Backup{On: true, To: "praha", Offices: offices}, "praha", 2, []string{copied, "New backups will be stored at another office."}},
		{apitypes.Backup{On: true, To: "praha", Offices: offices}, "plzen", 2, nil},
		{apitypes.Backup{Offices: offices}, "praha", 1, []string{copied}},
		{apitypes.Backup{On: true, To: "hq"}, "praha", 1,
			[]string{"No other office will be left to store backups. Choose a backup folder instead."}},
		{apitypes.Backup{On: true, To: "/mnt/backup"}, "praha", 1, nil},
	} {
		if got := backupEffects(test.backup, test.office, test.remaining, false); !slices.Equal(got, test.want) {
			t.Errorf("%+v: got %q", test, got)
		}
	}
	if got := backupEffects(apitypes.Backup{Offices: offices}, "praha", 2, true); !slices.Equal(got, []string{stored + "be lost."}) {
		t.Errorf("without the backups: got %q", got)
	}
}

func TestRemovalNamesTheArchiveCopiesThatAnOfficeStores(t *testing.T) {
	archive := apitypes.Archive{Offices: []apitypes.OfficeArchive{{Office: "hq", Records: 3}, {Office: "plzen"},
		{Office: "praha", CopyOf: []string{"hq", "plzen"}}}}
	if got := archiveEffects(archive, "praha"); len(got) != 1 || !strings.Contains(got[0], "copies of hq that are stored at praha") {
		t.Errorf("got %q", got)
	}
	if got := archiveEffects(archive, "plzen"); got != nil {
		t.Errorf("got %q", got)
	}
}
