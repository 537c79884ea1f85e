package simtest

import (
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

func TestTheftReportListsTheWholeDiskAlsoLater(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		a := replicaAdmin{t, w, w.Office("hq").API()}
		a.replicatePlzenTo("praha")
		a.must(api.ChangeArchive.Do(Ctx(), a.at, apitypes.ArchiveChange{On: true}))
		a.must(api.ChangeBackup.Do(Ctx(), a.at, apitypes.BackupChange{To: "praha"}))
		expect := func(when string, lines []string, err error) {
			t.Helper()
			for _, want := range []string{"The disk contains mail from 1 mailbox.",
				"The disk contains the replicas of the office plzen (1 mailbox).",
				"The disk contains the mail archives of these offices: hq, plzen, praha.",
				"The disk contains encrypted backups of these offices: hq, plzen."} {
				if err != nil || !slices.Contains(lines, want) {
					t.Errorf("%s lacks %q: %q, %v", when, want, lines, err)
				}
			}
		}
		q, err := api.ReportStolen.FetchConfirmation(Ctx(), a.at, "praha")
		expect("the confirmation", q.Lines, err)
		w.LoseDisk("praha")
		a.must(api.ReportStolen.Do(Ctx(), a.at, "praha"))
		a.must(api.ChangeUser.Do(Ctx(), a.at, apitypes.UserChange{Address: "praha@" + Domain, Home: new("hq")}))
		time.Sleep(2 * time.Minute) // the follow-up rewrites the record, and the replicas get another place
		report, err := api.TheftReport.Call(Ctx(), w.Office("plzen").API(), "praha")
		expect("a later report", report.Describe(), err)
		if report.Mailboxes != 0 || report.Disk.IsIncomplete || !strings.Contains(strings.Join(report.Describe(), " "), "quarantined") {
			t.Errorf("the later report is %+v", report)
		}
	})
}
