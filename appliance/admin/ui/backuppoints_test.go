package ui

import (
	"io"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
)

func TestPartRestorePointsAreProposedAndListed(t *testing.T) {
	s, ops := newServer(t)
	at := time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)
	ops.backup.Store(&apitypes.Backup{KeyMark: "new", Space: apitypes.BackupSpace{UsedBytes: 3 << 30, EstimatedBytes: 5 << 30},
		Offices: []apitypes.OfficeBackup{{Office: "hq", To: "plzen", At: at, Stored: []apitypes.StoredBackup{{Office: "plzen", At: at,
			Points: []apitypes.RestorePoint{
				{At: at, IsMonthly: true, KeyMark: "old", Bytes: 2 << 30},
				{At: at.AddDate(0, 0, 1), IsDaily: true, KeyMark: "new", Bytes: 2 << 30, IsDamaged: true},
			}}}}}})
	b, node := signedInBrowser(t, s)
	b.Open(node.URL + backupsPath)
	b.WaitText("#backup", "7 daily, 4 weekly and 12 monthly restore points need about 5")
	b.Fill("#backup [name=folder]", "/mnt/backup")
	b.ClickText("#backup button", "Turn on backups")
	b.WaitText("#restore-points", "Backups now use 3")

	b.Click("#restore-points details:not(.add) summary")
	b.WaitText("#restore-points tbody", "needs an earlier backup key")
	b.WaitText("#restore-points tbody", "damaged")
	b.Click("#restore-points .add summary")
	b.Fill("#restore-points [name=daily]", "14")
	b.ClickText("#restore-points button", "Save")
	b.WaitText("#restore-points", "14 daily, 4 weekly and 12 monthly")
}

func TestBackupsPageNamesWhatIsStillCompressed(t *testing.T) {
	s, ops := newServer(t)
	bucket := &apitypes.BucketStatus{URL: "s3://offsite", Office: "hq", IsKnown: true, CompressedLatest: []string{"plzen"}}
	ops.backup.Store(&apitypes.Backup{On: true, To: bucket.URL, Bucket: bucket})
	checkPage(t, s, backupsPath, "Still compressed until the next backup: the latest backup of plzen.")
}

func TestBucketIsChosenInTheConsole(t *testing.T) {
	s, ops := newServer(t)
	ops.backup.Store(&apitypes.Backup{})
	h := s.PublicHandler()
	cookie := login(t, h)
	browser(h, "POST", "/act/backup",
		"to=s3://offsite/mail&endpoint=https://s3.example.com&access_key=access&secret_key=secret&daily=7&weekly=0&monthly=0", cookie)
	page, _ := io.ReadAll(browser(h, "GET", backupsPath, "", cookie).Body)
	for _, want := range []string{"which copies the backups to s3://offsite/mail", "not in the bucket yet", `value="https://s3.example.com"`} {
		if !strings.Contains(string(page), want) {
			t.Errorf("the page lacks %q", want)
		}
	}
}
