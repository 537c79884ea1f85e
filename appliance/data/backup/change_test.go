package backup

import (
	"testing"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part/parttest"
	"posthouse/mesh/domain"
)

func TestOnlyARequestForANewKeyReplacesTheSetupKey(t *testing.T) {
	hq := newOffsiteOffice(t, parttest.NewOffice(t))
	values := map[string]string{}
	if _, err := CreateSetupKey(values); err != nil {
		t.Fatal(err)
	}
	hq.office.Apply(&domain.SetSettings{Values: values})
	hasWarning := func() (has bool) {
		hq.keyConditions(func(c alerts.Condition) {
			has = c.Name == alerts.BackupKeyUnstored && c.Severity == alerts.SeverityWarning
		})
		return has
	}

	change := apitypes.BackupChange{To: bucketURL, Bucket: &newFakeS3(t).access}
	for range 2 { // the second is what a recovery sends to store new credentials
		if got := hq.mustChange(change); got.Key != "" || hq.PublicKey() != setupKey.Get(hq.state) || !hasWarning() {
			t.Fatalf("the key was replaced, or its warning has ended: %+v", got)
		}
	}
	if IsAsStarted(hq.state) {
		t.Error("backups to a bucket count as having started by themselves")
	}

	change.NewKey = true
	sheet := hq.mustChange(change)
	if !hasWarning() {
		t.Error("a new key has ended the warning")
	}
	if err := hq.confirmKey(t.Context(), apitypes.BackupKeyConfirmation{Key: sheet.Key}); err != nil || hasWarning() {
		t.Errorf("the new key does not end the warning: %v", err)
	}
}

func TestBackupsWithoutRestorePointsGetNoneUnasked(t *testing.T) {
	hq := newOffsiteOffice(t, parttest.NewOffice(t))
	change := apitypes.BackupChange{To: bucketURL, Bucket: &newFakeS3(t).access}
	if got := hq.mustChange(change).Keep; got != apitypes.ProposedRetention() {
		t.Errorf("the first backups keep %v", got)
	}

	hq.office.Apply(settingKeep.Removal()) // as release 1.6 leaves it
	if got := hq.mustChange(change).Keep; !got.IsOff() {
		t.Errorf("the repeated request keeps %v", got)
	}
}
