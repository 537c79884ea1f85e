package confirm

import (
	"strings"
	"testing"

	"posthouse/appliance/core/apitypes"
)

func TestOnlyTheEndOfCompressionIsConfirmed(t *testing.T) {
	const bucket = "s3://offsite/mail"
	for _, c := range []struct {
		isOn   bool
		change apitypes.BackupChange
		want   string
	}{
		{false, apitypes.BackupChange{To: bucket, Compress: new(true)}, ""},
		{false, apitypes.BackupChange{To: bucket, Compress: new(false)}, ""},
		{true, apitypes.BackupChange{To: bucket}, ""},
		{true, apitypes.BackupChange{To: bucket, Compress: new(false)}, "again at full size"},
		{true, apitypes.BackupChange{To: "praha"}, "again at full size"},
	} {
		now := apitypes.Backup{Bucket: &apitypes.BucketStatus{URL: bucket, IsCompressed: c.isOn}}
		got := withCompression(apitypes.Confirmation{}, now, c.change)
		if (got.Text == "") != (c.want == "") || !strings.Contains(strings.Join(got.Lines, " "), c.want) {
			t.Errorf("%+v: %+v", c, got)
		}
	}
}

func TestOnlyAChangeOfTheLockIsConfirmed(t *testing.T) {
	const bucket = "s3://offsite/mail"
	for _, c := range []struct {
		days   int
		change apitypes.BackupChange
		want   string
	}{
		{0, apitypes.BackupChange{To: bucket, LockDays: new(30)}, "up to 40 days after it was last needed. The provider bills"},
		{0, apitypes.BackupChange{To: bucket, LockDays: new(0)}, ""},
		{30, apitypes.BackupChange{To: bucket + "/"}, ""},
		{30, apitypes.BackupChange{To: bucket, LockDays: new(30)}, ""},
		{30, apitypes.BackupChange{To: "s3://other"}, "cannot be shortened or removed"},
		{30, apitypes.BackupChange{To: bucket, LockDays: new(7)}, "end within 40 days"},
		{30, apitypes.BackupChange{}, "end within 40 days"},
	} {
		now := apitypes.Backup{Bucket: &apitypes.BucketStatus{URL: bucket, LockDays: c.days}}
		got, err := withLock(apitypes.Confirmation{}, now, c.change)
		if err != nil || (got.Text == "") != (c.want == "") || !strings.Contains(strings.Join(got.Lines, " "), c.want) {
			t.Errorf("%+v: %+v, %v", c, got, err)
		}
	}
}
