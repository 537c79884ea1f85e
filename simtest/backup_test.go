package simtest

import (
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

func TestOfficeBacksUpAfterReceivingAMailbox(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		lastBackup := func(office string) time.Time {
			b, err := api.OfficeBackup.Call(Ctx(), w.Office(office).API())
			if err != nil {
				t.Fatal(err)
			}
			return b.At
		}
		if _, err := api.ChangeBackup.Call(Ctx(), w.Office("hq").API(), apitypes.BackupChange{To: "hq"}); err != nil {
			t.Fatal(err)
		}
		w.Until("both offices have a backup", 3*time.Minute, func() bool { return !lastBackup("hq").IsZero() && !lastBackup("plzen").IsZero() })
		atHQ, atPlzen := lastBackup("hq"), lastBackup("plzen")

		if _, err := api.MoveMailbox.Call(Ctx(), w.Office("hq").API(), apitypes.MoveRequest{User: "plzen@" + Domain, To: "hq"}); err != nil {
			t.Fatal(err)
		}
		w.Until("the new home is backed up", 5*time.Minute, func() bool { return lastBackup("hq").After(atHQ) })
		if got := lastBackup("plzen"); !got.Equal(atPlzen) {
			t.Errorf("the old home replaced its backup of %v at %v", atPlzen, got)
		}
	})
}
