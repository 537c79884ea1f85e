package cli

import (
	"bytes"
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

func TestBackupOfAllNamesTheOfficesThatTheBucketLacks(t *testing.T) {
	const timeout = "The bucket does not respond."
	var isStarted atomic.Bool
	status := func(context.Context) (apitypes.Status, error) {
		return apitypes.Status{Node: "hq", Members: []apitypes.Member{{Name: "hq", Candidate: true}, {Name: "plzen"}}}, nil
	}
	start := func(context.Context, apitypes.BackupRequest) error {
		isStarted.Store(true)
		return nil
	}
	backups := func(context.Context) (apitypes.Backup, error) {
		b := apitypes.Backup{Offices: []apitypes.OfficeBackup{{Office: "hq"}, {Office: "plzen", To: "hq"}}}
		if isStarted.Load() {
			b.Offices[0].Error = timeout
			b.Offices[1].At = time.Now()
			b.Bucket = &apitypes.BucketStatus{URL: "s3://offsite", IsKnown: true, Pending: []string{"plzen"}, Error: timeout}
		}
		return b, nil
	}
	socket := serveRoutes(t, api.Status.Handle(status), api.BackUpNow.Handle(api.NoResult(start)), api.Backup.Handle(backups))

	var out bytes.Buffer
	code := Main(t.Context(), "1.2.3", []string{"backup", "now", "--all", "--socket", socket}, Streams{Out: &out, Err: &out})
	for _, want := range []string{"Not backed up: hq. " + timeout, "latest backup of plzen is not in s3://offsite. " + timeout} {
		if code != 75 || !strings.Contains(out.String(), want) {
			t.Errorf("want %q; the command exited with %d:\n%s", want, code, &out)
		}
	}
}
