package simtest

import (
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// The months pass by setting the clocks, which costs no idle time.
func TestRestorePointsOverMonths(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		hq, plzen := w.Office("hq"), w.Office("plzen")
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		statusOf := func(o *Office) apitypes.OfficeBackup {
			b, err := api.OfficeBackup.Call(Ctx(), o.API())
			must(err)
			return b
		}
		backUp := func() apitypes.OfficeBackup {
			must(api.BackUpNow.Do(Ctx(), plzen.API(), apitypes.BackupRequest{}))
			w.Until("the backup ends", time.Minute, func() bool { return !statusOf(plzen).Running })
			return statusOf(plzen)
		}
		start := time.Date(time.Now().Year(), time.February, 1, 12, 0, 0, 0, time.UTC)
		checkPoints := func(want string) {
			t.Helper()
			var dates []string
			for _, p := range statusOf(hq).Stored[0].Points {
				dates = append(dates, p.At.Format("01-02"))
			}
			if got := strings.Join(dates, " "); got != want {
				t.Fatalf("restore points = %s, want %s", got, want)
			}
		}
		for _, at := range []time.Time{start, start.AddDate(0, 1, 0), start.AddDate(0, 2, 0), start.AddDate(0, 2, 9), start.AddDate(0, 3, 0)} {
			hq.Clock(time.Until(at))
			plzen.Clock(time.Until(at))
			if at == start {
				must(api.ChangeBackup.Do(Ctx(), hq.API(), apitypes.BackupChange{To: "hq", Keep: &apitypes.BackupRetention{Daily: 2, Monthly: 3}}))
				w.Until("plzen knows the setting", time.Minute, func() bool { return statusOf(plzen).To == "hq" })
			}
			w.mail("plzen", "plzen", at.Format(time.DateOnly), 1)
			if b := backUp(); b.Error != "" {
				t.Fatal(b.Error)
			}
		}
		checkPoints("03-01 04-01 04-10 05-01")

		// The sender's clock has no effect.
		for years := range 3 {
			plzen.Clock(time.Duration(years+1) * year)
			backUp()
		}
		plzen.Clock(time.Until(hq.now()))
		checkPoints("03-01 04-01 04-10 05-01 05-01")

		// A file that all points share is lost while hq is down.
		dir := path.Join(hq.cfg.DataDir, "backups", statusOf(hq).Stored[0].Node.String())
		hq.Stop()
		files, err := hq.disk().ReadDir(dir)
		must(err)
		hq.disk().Poke(path.Join(dir, files[0].Name), nil)
		hq.Start()
		w.Until("hq reports the damage", time.Minute, func() bool { return strings.Contains(hq.condition("backup.damaged"), "-05-01") })
		w.Until("the next backup repairs it", 5*time.Minute, func() bool { return backUp().Error == "" && hq.condition("backup.damaged") == "" })
		if slices.ContainsFunc(statusOf(hq).Stored[0].Points, func(p apitypes.RestorePoint) bool { return p.IsDamaged }) {
			t.Errorf("points = %+v", statusOf(hq).Stored[0].Points)
		}

		// Keeping fewer points deletes none until the administrator of hq insists.
		must(api.ChangeBackup.Do(Ctx(), plzen.API(), apitypes.BackupChange{To: "hq", Keep: &apitypes.BackupRetention{Daily: 1}}))
		backUp()
		checkPoints("03-01 04-01 04-10 05-01 05-01")
		if statusOf(hq).Stored[0].PrunableAt.IsZero() {
			t.Error("the status does not show the pending change")
		}
		must(api.PruneBackups.Do(Ctx(), hq.API(), apitypes.BackupPruning{}))
		checkPoints("05-01 05-01")

		hq.Fill(0)
		w.Until("plzen reports that hq is full", 5*time.Minute, func() bool { return strings.Contains(backUp().Error, "not enough disk space") })
		checkPoints("05-01 05-01")
		hq.Fill(-1)
	})
}
