package simtest

import (
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// revertReport returns the report about an office's revert, as another office shows it.
func revertReport(t *testing.T, o, at *Office) (apitypes.RestoreReport, bool) {
	t.Helper()
	list, err := api.RestoreReports.Call(Ctx(), at.API())
	succeeds(t, err)
	for _, r := range list.Reports {
		if r.IsRevert && r.Office == o.Name {
			return r, true
		}
	}
	return apitypes.RestoreReport{}, false
}

// awaitRevertAlert waits until the alert about an office's revert has all of the given parts.
func awaitRevertAlert(t *testing.T, o *Office, parts ...string) {
	t.Helper()
	var text string
	if _, ok := o.w.within(2*time.Minute, func() bool {
		time.Sleep(time.Second)
		c := o.says(alerts.RolledBack)
		text = c.Text + " " + c.NextStep
		return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(text, part) })
	}); !ok {
		t.Fatalf("the alert is %q, want it to have %q", text, parts)
	}
}

func TestRevertAlertSaysWhatIsMissingAndWhatCameBack(t *testing.T) {
	const eva, private, member = "eva@" + Domain, "private@" + outsideDomain, "member@" + outsideDomain
	forEachRole(t, func(t *testing.T, w *World, o, other *Office) {
		s, admin := &pointStory{lifecycle: &lifecycle{t: t, w: w}}, other.API()
		backups, err := api.ChangeBackup.Call(Ctx(), admin, apitypes.BackupChange{To: other.Name})
		s.must(err)
		s.must(w.addUser(other.Name, "eva", o.Name))
		list := newList(t, w, "news", o.Name, "hq@"+Domain, member)
		s.must(api.ChangeMailRules.Do(Ctx(), admin, apitypes.MailRulesChange{Address: eva, ForwardTo: new(private)}))
		time.Sleep(steady)
		s.must(w.Snapshot(o.Name))
		copied := time.Now()

		time.Sleep(time.Minute)
		s.must(api.ChangeMailRules.Do(Ctx(), admin, apitypes.MailRulesChange{Address: eva, ForwardTo: new("")}))
		s.must(api.RemoveListMembers.Do(Ctx(), admin, apitypes.ListAddresses{List: list, Addresses: []string{member}}))
		w.mail(o.Name, o.Name, "lost", 3) // no relay has a copy
		time.Sleep(steady)
		s.wantBackup(o, "")
		s.must(w.Resume(o.Name))

		parts := []string{"changes from after ", "The backup of ", "posthouse recover " + o.Name, private, member, "posthouse backup report"}
		if w.hasReplicas {
			parts = append(parts, "The replicas of these mailboxes may be newer")
		}
		awaitRevertAlert(t, o, parts...)
		w.Until("the office is readmitted", 2*time.Minute, w.isHealthy)
		o.Stop()
		o.Start()
		awaitRevertAlert(t, o, parts...)
		w.Until("the office has restarted", 2*time.Minute, w.isHealthy)

		report, _ := revertReport(t, o, other)
		if early := copied.Sub(report.BackupTime); early < 0 || early > 2*steady {
			t.Errorf("the copy was made at %v, and the report says %v", copied, report.BackupTime)
		}
		hasForwarding := len(report.Review) == 1 && report.Review[0].Holder == eva && report.Review[0].Target == private
		if !hasForwarding || len(report.Lists) != 1 || !slices.Equal(report.Lists[0].Members, []string{member, "hq@" + Domain}) {
			t.Errorf("the report is %+v", report)
		}

		w.mail(other.Name, o.Name, "new", 2)
		got, err := w.recoverOffice(other.Name, apitypes.RecoveryRequest{Office: o.Name, Cause: apitypes.MachineDead, Key: backups.Key})
		if err != nil || got.Error != "" || len(got.Skipped) > 0 {
			t.Fatalf("the result is %+v, %v", got, err)
		}
		time.Sleep(steady) // for any second copy
		inbox := bySubject(t, w, o.Name, o.Name, "INBOX")
		for _, subject := range []string{"lost 0", "lost 1", "lost 2", "new 0", "new 1"} {
			if n := len(inbox[subject]); n != 1 {
				t.Errorf("the inbox has %q %d times", subject, n)
			}
		}
		awaitRevertAlert(t, o, "no backup or replica is known to have more")
		if report, _ = revertReport(t, o, other); (len(report.Review) == 0) != w.hasReplicas { // only a replica has the removal
			t.Errorf("after the recovery, the report is %+v", report)
		}

		if !w.hasReplicas {
			s.must(api.MoveMailbox.Do(Ctx(), admin, apitypes.MoveRequest{User: list, To: other.Name}))
			time.Sleep(steady)
			if report, _ = revertReport(t, o, other); len(report.Lists)+len(report.Unreachable) != 1 {
				t.Errorf("after the list has moved, the report is %+v", report)
			} else if !o.isBranchOnly && len(report.Lists) == 0 { // a branch-only office cannot ask the new home
				t.Errorf("the report lacks the list that has moved: %+v", report)
			}
		}

		s.must(api.AcknowledgeAlerts.Do(Ctx(), admin, apitypes.AlertAcknowledgment{Office: o.Name, Name: alerts.RolledBack}))
		if _, ok := revertReport(t, o, other); ok || o.has(alerts.RolledBack) {
			t.Error("the report or the alert remains after the acknowledgment")
		}
	})
}

// The second copy still has the first revert's report, whose acknowledgment is lost with the second revert.
func TestTheAlertAboutASecondRevertHasItsOwnTime(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		hq, plzen := w.Office("hq"), w.Office("plzen")
		for _, prefix := range []string{"first", "second"} {
			time.Sleep(3 * time.Minute)
			w.mail("hq", "plzen", prefix+" kept", 1)
			time.Sleep(steady)
			succeeds(t, w.Snapshot("plzen"))
			copied := time.Now()
			if plzen.has(alerts.RolledBack) {
				succeeds(t, api.AcknowledgeAlerts.Do(Ctx(), hq.API(), apitypes.AlertAcknowledgment{Office: "plzen", Name: alerts.RolledBack}))
			}

			w.mail("hq", "plzen", prefix+" lost", 1)
			time.Sleep(steady)
			succeeds(t, w.Resume("plzen"))
			time.Sleep(steady)
			w.Until("the office is readmitted", 2*time.Minute, w.isHealthy)

			report, _ := revertReport(t, plzen, hq)
			if early := copied.Sub(report.BackupTime); early < 0 || early > 2*steady {
				t.Errorf("the %s copy was made at %v, and the report says %v", prefix, copied, report.BackupTime)
			}
			awaitRevertAlert(t, plzen, "changes from after "+apitypes.FormatTime(report.BackupTime, time.Now()))
		}
	})
}
