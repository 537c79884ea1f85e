package protect

import (
	"math"
	"strings"
	"testing"

	"posthouse/appliance/core/apitypes"
)

func TestRestoreTimeOfAPlace(t *testing.T) {
	members := []apitypes.Member{{Name: "hq"}, {Name: "plzen", CopyLimit: &apitypes.CopyLimit{BitsPerSecond: 2e6}}}
	off := apitypes.Backup{Offices: []apitypes.OfficeBackup{{Office: "hq", MailBytes: 5 * gib}, {Office: "plzen", MailBytes: gib}}}
	atHQ := apitypes.Backup{To: "hq", Offices: []apitypes.OfficeBackup{
		{Office: "hq", To: "plzen"},
		{Office: "plzen", To: "hq", Stored: []apitypes.StoredBackup{{Office: "hq", Bytes: 10 * gib}}},
	}}
	absurd := apitypes.Backup{Offices: []apitypes.OfficeBackup{{Office: "hq", MailBytes: math.MaxInt64}}}

	for name, tc := range map[string]struct {
		backups    apitypes.Backup
		to, want   string
		wantAdvice bool
	}{
		"the place has a limit":              {off, "plzen", "about 5 h at 2 Mbit/s. That rate is the copy limit of the office plzen", false},
		"the place of hq's backup is open":   {off, "hq", "about 71 min at 10 Mbit/s. That rate is only an example", false},
		"the place's own backup is slowest":  {atHQ, "hq", "office hq (10.0 GB) from another office takes about 11 h at 2 Mbit/s", true},
		"an office reports an absurd size":   {absurd, "plzen", "about 10000 days", true},
		"a folder needs no line":             {off, "/mnt/backup", "", false},
		"a bucket needs no office to upload": {off, "s3://offsite/mail", "", false},
		"there is no mail":                   {apitypes.Backup{}, "plzen", "", false},
	} {
		var got apitypes.Finding
		if estimate := EstimateRestore(tc.backups, members, tc.to); estimate.Duration > 0 {
			got = estimate.Finding()
		}
		isTextRight := strings.Contains(got.Text, tc.want) && (tc.want != "" || got.Text == "")
		if !isTextRight || (got.NextStep != "") != tc.wantAdvice {
			t.Errorf("%s: got %q and %q, want %q", name, got.Text, got.NextStep, tc.want)
		}
	}
}
