package simtest

import (
	"errors"
	"maps"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/log/simfs"
)

func (s *pointStory) move(user, from, to string) {
	s.t.Helper()
	s.must(api.MoveMailbox.Do(Ctx(), s.w.Office(from).API(), apitypes.MoveRequest{User: user + "@" + Domain, To: to}))
	s.w.Until("the mailbox has moved", 5*time.Minute, func() bool { return s.w.lastMove(s.t, from).State == apitypes.MoveDone })
}

// loseCompany destroys all offices and returns their nightly backups. Only that of praha knows that Anna has moved there from
// hq, where she had 2 of her 12 messages, and that Ota was offboarded.
func loseCompany(t *testing.T, w *World) (*pointStory, map[string][]byte) {
	s, hq := newBackupStory(t, w), w.Office("hq").API()
	succeeds(t, w.addUser("hq", "anna", "hq"), w.addUser("hq", "ota", "hq"))
	w.Until("the users exist", time.Minute, w.Equal)
	w.mail("hq", "anna", "old", 2)
	s.wantMessages("hq", "anna", 2)
	s.backUp()
	s.move("anna", "hq", "praha")
	w.mail("praha", "anna", "new", 10)
	s.must(api.OffboardUser.Do(Ctx(), hq, apitypes.Offboarding{Address: "ota@" + Domain}))
	changedAt := time.Now()
	w.Until("praha has backed up by itself", 10*time.Minute, func() bool {
		b, err := api.OfficeBackup.Call(Ctx(), w.Office("praha").API())
		return err == nil && !b.Running && b.At.After(changedAt)
	})
	files := s.storedBackups()
	maps.DeleteFunc(files, func(name string, _ []byte) bool { return strings.Contains(name, "/tail-") })
	for _, o := range w.Offices {
		o.PowerCut(simfs.LoseAll, DropView)
	}
	return s, files
}

// wantAdvice checks that the report, the alert and the confirmation of a promotion tell a restored office which one to promote.
func (s *pointStory) wantAdvice(o *Office, want string) {
	s.t.Helper()
	s.w.Until(o.Name+" shows its restore", time.Minute, func() bool { return o.has(alerts.OfficeRestored) })
	reports, err := api.OfficeRestoreReports.Call(Ctx(), o.API())
	s.must(err)
	if order := reports[0].Order; order == nil || order.First != "praha" || order.NewerBranch != "" || len(order.Unchecked) > 0 {
		s.t.Errorf("%s reports the order %+v", o.Name, order)
	}
	q, err := api.Promote.FetchConfirmation(Ctx(), o.API(), apitypes.PromoteRequest{Confirm: true, DiscardsNewer: true})
	s.must(err)
	for _, text := range []string{o.condition(alerts.OfficeRestored), strings.Join(q.Lines, " ")} {
		if !strings.Contains(text, want) {
			s.t.Errorf("%s shows %q, want %q", o.Name, text, want)
		}
	}
}

func TestCompanyRestoreMergesTheMailOfADiscardedMove(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		s, files := loseCompany(t, w)
		hq, praha := w.Office("hq"), w.Office("praha")
		s.restoreMachine(hq, files)
		s.wantAdvice(hq, "restore and promote praha first")
		for _, r := range []apitypes.PromoteRequest{{}, {Confirm: true}, {Confirm: true, Forget: []string{"praha"}}} {
			e, ok := errors.AsType[*apitypes.Error](api.Promote.Do(Ctx(), hq.API(), r))
			if !ok || e.Code != apitypes.CodeNewerBackup || !strings.Contains(e.NextStep, "Restore praha") || hq.Status().Master != "" {
				t.Fatalf("%+v at the office with the older backup: %+v", r, e)
			}
		}
		s.must(w.requestPromotion("hq", apitypes.PromoteRequest{Confirm: true, DiscardsNewer: true}))
		s.restoreMachine(w.Office("plzen"), files)
		s.restoreMachine(praha, files)
		w.Until("Anna has all her mail", 5*time.Minute, func() bool {
			return w.Equal() && w.messageCount("hq", "anna", "INBOX") == 12 && w.lastMove(t, "praha").State == apitypes.MoveDone
		})
		if praha.has(alerts.MoveIncomplete) {
			t.Error(praha.condition(alerts.MoveIncomplete))
		}
		s.move("anna", "hq", "praha")
		s.wantMessages("praha", "anna", 12)
	})
}

func TestCompanyRestoreInTheAdvisedOrderKeepsAnOffboarding(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		s, files := loseCompany(t, w)
		s.restoreMachine(w.Office("praha"), files)
		s.wantAdvice(w.Office("praha"), "promote this one")
		s.must(w.Promote("praha"))
		s.restoreMachine(w.Office("hq"), files)
		w.Until("hq has handed over Anna's old mailbox", 5*time.Minute,
			func() bool { return w.Equal() && w.lastMove(t, "hq").State == apitypes.MoveDone })
		s.wantMessages("praha", "anna", 12)
		if w.messageCount("hq", "ota", "INBOX") >= 0 || w.messageCount("hq", "hq", "INBOX") < 0 {
			t.Error("the offboarded user can sign in, or a colleague cannot")
		}
	})
}

func TestCompanyRestoreDoesNotTrustABranchOffice(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		hq, praha, plzenID := w.Office("hq"), w.Office("praha"), w.Office("hq").sees("plzen").ID
		s, files := loseCompany(t, w)
		maps.DeleteFunc(files, func(name string, _ []byte) bool { return strings.HasPrefix(name, plzenID) })
		s.restoreMachine(hq, files)
		w.Until("hq shows its restore", time.Minute, func() bool { return hq.has(alerts.OfficeRestored) })
		for _, want := range []string{"promote this one", "branch-only office praha has later changes", "backups of plzen could not be read"} {
			if text := hq.condition(alerts.OfficeRestored); !strings.Contains(text, want) {
				t.Errorf("hq shows %q, want %q", text, want)
			}
		}
		s.must(w.Promote("hq", "plzen"))
		s.restoreMachine(praha, files)
		w.Until("praha names the next step", 5*time.Minute,
			func() bool {
				return strings.Contains(praha.condition(alerts.MoveIncomplete), "make this office a master candidate")
			})
		s.wantMessages("hq", "anna", 2)
		s.must(api.ChangeNode.Do(Ctx(), hq.API(), apitypes.NodeChange{Name: "praha", Candidate: new(true)}))
		w.Until("Anna has all her mail", 5*time.Minute, func() bool { return w.messageCount("hq", "anna", "INBOX") == 12 })
	})
}

func TestMailboxThatMovedToARestoredMachineWaitsForItsBackup(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		s, plzen := newBackupStory(t, w), w.Office("plzen")
		s.at = "plzen"
		s.must(w.addUser("hq", "anna", "hq"))
		w.mail("hq", "anna", "old", 2)
		s.wantMessages("hq", "anna", 2)
		files := s.backUp()
		s.move("anna", "hq", "plzen")
		time.Sleep(steady)
		folder := s.restoreMachine(plzen, files)
		w.mail("hq", "anna", "new", 1)
		w.Until("the alert names the next step", 2*time.Minute,
			func() bool {
				return strings.Contains(plzen.says(alerts.RestoreAwaited).NextStep, "restore plzen --missing")
			})
		time.Sleep(time.Minute)
		s.wantMessages("plzen", "anna", 0)
		s.restoreMissingMailboxes(plzen, folder)
		s.wantMessages("plzen", "anna", 3)
	})
}

func TestFailoverEndsTheWarningAboutAMailboxThatNoBackupHas(t *testing.T) {
	for _, isReplaced := range []bool{false, true} {
		runMesh(t, two, func(t *testing.T, w *World) {
			s, hq, plzen := newBackupStory(t, w), w.Office("hq"), w.Office("plzen")
			s.must(api.ChangeReplicas.Do(Ctx(), hq.API(), apitypes.ReplicasChange{On: true}))
			files := s.backUp()
			s.must(w.addUser("hq", "newbie", "plzen"))
			w.Until("the user exists", time.Minute, w.Equal)
			w.mail("plzen", "newbie", "welcome", 1)
			time.Sleep(2 * time.Minute) // for the replica
			namesNewbie := func(o *Office) bool { return strings.Contains(o.condition(alerts.OfficeRestored), "newbie") }
			if isReplaced {
				s.burnAndRevoke()
				s.replacePlzenWith("hq")
				if got := s.restore(apitypes.RestoreRequest{Office: "plzen"}); len(got.Skipped) > 0 || namesNewbie(hq) {
					t.Errorf("the restore ended with %+v and %q", got, hq.condition(alerts.OfficeRestored))
				}
			} else {
				s.restoreMachine(plzen, files)
				w.Until("the mailbox is reported as missing", 2*time.Minute, func() bool { return namesNewbie(plzen) })
				time.Sleep(2 * time.Minute) // until all replicas have diverged
				s.must(api.FailOver.Do(Ctx(), hq.API(), apitypes.FailoverRequest{Office: "plzen"}))
				w.Until("the warning has ended", 2*time.Minute, func() bool { return !namesNewbie(plzen) })
			}
			s.wantMessages("hq", "newbie", 1)
		})
	}
}
