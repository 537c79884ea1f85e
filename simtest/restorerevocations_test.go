package simtest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

func (s *onlyCandidateStory) changeUser(name string, c apitypes.UserChange) {
	s.t.Helper()
	c.Address = name + "@" + Domain
	s.must(api.ChangeUser.Do(Ctx(), s.hq.API(), c))
	s.w.Until("all offices have the change", time.Minute, s.w.Equal)
}

func (s *onlyCandidateStory) wantRejected(user, password string) {
	s.t.Helper()
	if s.w.submits("hq", user, password) == "" {
		s.t.Errorf("%s signs in with a revoked password", user)
	}
}

func (s *onlyCandidateStory) wantNoForward(user, subject string) {
	s.t.Helper()
	s.must(s.w.Submit("hq", "customer@"+outsideDomain, user+"@"+Domain, subject))
	time.Sleep(time.Minute)
	if len(s.w.Outside.acceptances(delivery{subject, intruderAddress})) > 0 {
		s.t.Errorf("the intruder has received %q", subject)
	}
}

// revokeAccess replaces the passwords of the users hq and plzen and of the administrator, revokes brno's app password, and secures
// Ota's account and gives it back.
func (s *onlyCandidateStory) revokeAccess() {
	const ota = "ota@" + Domain
	s.changeUser("hq", apitypes.UserChange{Password: new(newPassword)})
	s.changeUser("plzen", apitypes.UserChange{Password: new(newPassword)})
	s.must(api.ChangeAdministrator.Do(Ctx(), s.hq.API(), apitypes.AdministratorChange{Name: "admin", Password: newPassword}))
	s.must(api.RevokeAppPassword.Do(Ctx(), s.hq.API(), apitypes.AppPasswordRevocation{Address: "brno@" + Domain, All: true}))

	s.must(api.SecureAccount.Do(Ctx(), s.hq.API(), ota))
	s.changeUser("ota", apitypes.UserChange{Password: new(newPassword), Disabled: new(false)})
	s.w.Until("the review is closed", time.Minute, func() bool { return api.CloseAccountReview.Do(Ctx(), s.hq.API(), ota) == nil })
	s.w.Until("all offices have the changes", time.Minute, s.w.Equal)
}

// revokeAccessAfterARestorePoint returns the day of that point, and brno's revoked app password.
func (s *onlyCandidateStory) revokeAccessAfterARestorePoint() (day, appPassword string) {
	app := newAppPassword(s.t, s.w, "brno", "Phone")
	s.must(api.ChangeMailRules.Do(Ctx(), s.hq.API(), apitypes.MailRulesChange{Address: "ota@" + Domain, ForwardTo: new(intruderAddress)}))
	s.backUpTo(apitypes.BackupChange{To: "brno", Keep: &apitypes.BackupRetention{Daily: 7}})
	day = s.endDay("hq")
	s.revokeAccess()
	s.endDay("hq")
	return day, app.Password
}

func (s *onlyCandidateStory) wantNotEnabled(user, access string) {
	s.t.Helper()
	address := user + "@" + Domain
	err := api.ChangeUser.Do(Ctx(), s.hq.API(), apitypes.UserChange{Address: address, Disabled: new(false)})
	expectRefusal(s.t, err, address+" cannot be enabled yet, because this revoked access would be valid again: "+access)
}

func TestRestoreFromAnEarlierPointUndoesNoRevocation(t *testing.T) {
	for _, cause := range []apitypes.LossCause{apitypes.MachineDead, apitypes.MachineStolen} {
		t.Run(fmt.Sprint(cause), func(t *testing.T) {
			runWithOnlyCandidate(t, func(s *onlyCandidateStory) {
				day, appPassword := s.revokeAccessAfterARestorePoint()
				folder := s.prepareEmptyMachine(s.hq, s.storedBackups())
				s.restoreEmptyMachine(s.hq, apitypes.RestoreRequest{From: folder, AsOf: day, Cause: cause, AcceptsUnverified: true})
				if cause == apitypes.MachineStolen { // it promotes itself, and removes all app passwords
					s.introduceNewKey(s.plzen, s.brno)
					s.wantReview("hq", "ota", "plzen")
				} else {
					s.wantNextStep(s.hq, alerts.NoMaster, "At hq, run: posthouse mesh promote.")
					s.must(s.w.Promote("hq"))
					s.wantReview("brno", "hq", "ota", "plzen")
					s.wantNotEnabled("brno", "App password Phone")
				}
				s.wantNotEnabled("hq", "Password of")
				for _, user := range []string{"hq", "plzen", "ota"} {
					s.wantRejected(user, testPassword)
				}
				s.wantRejected("brno", appPassword)

				s.wantNoForward("ota", "while blocked")
				s.changeUser("ota", apitypes.UserChange{Password: new(newPassword)})
				s.wantNotEnabled("ota", "An intruder's access")
				s.must(api.SecureAccount.Do(Ctx(), s.hq.API(), "ota@"+Domain))
				for _, user := range []string{"hq", "ota"} {
					s.changeUser(user, apitypes.UserChange{Password: new(newPassword), Disabled: new(false)})
					if said := s.w.submits("hq", user, newPassword); said != "" {
						s.t.Errorf("the new password of %s does not work: %s", user, said)
					}
				}
				s.wantNoForward("ota", "after enabling")

				q, err := api.DismissDiscardedChanges.FetchConfirmation(Ctx(), s.hq.API(), api.None{})
				if err != nil || !slices.Contains(q.Lines, "Stays active: Password of plzen@"+Domain) {
					s.t.Errorf("the confirmation is %+v, %v", q, err)
				}
				s.must(api.DismissDiscardedChanges.Do(Ctx(), s.hq.API(), api.None{}))
				s.w.Until("the alerts have ended", time.Minute, func() bool { return !s.hq.has(alerts.ChangesDiscarded) })
				s.changeUser("plzen", apitypes.UserChange{Disabled: new(false)})
				s.w.everybody(s.t, []string{"hq"}, []string{"plzen"})
			})
		})
	}
}

func TestRestoredOfficeStaysPromotedAfterARestart(t *testing.T) {
	runWithOnlyCandidate(t, func(s *onlyCandidateStory) {
		day, _ := s.revokeAccessAfterARestorePoint()
		folder := s.prepareEmptyMachine(s.hq, s.storedBackups())
		s.w.Stop("plzen", "brno")
		s.restoreEmptyMachine(s.hq, apitypes.RestoreRequest{From: folder, AsOf: day, AcceptsUnverified: true})
		s.must(s.w.Promote("hq"))
		s.w.Kill("hq")
		s.w.Start("hq")
		s.w.Until("hq is the master again", time.Minute, func() bool { return s.hq.Status().Master == "hq" })

		s.w.Start("plzen", "brno")
		s.w.Until("the branches follow", 5*time.Minute, func() bool { return s.plzen.Status().Master == "hq" && s.w.Equal() })
		s.wantReview("brno", "hq", "ota", "plzen")
	})
}

// wantReview waits until hq has blocked the users because of the branches' reports, and checks what it tells the administrator.
func (s *onlyCandidateStory) wantReview(users ...string) {
	s.t.Helper()
	var revived []string
	s.w.Until("the users are blocked", time.Minute, func() bool {
		reports, _ := api.BranchReports.Call(Ctx(), s.hq.API())
		var blocked []string
		revived = nil
		for _, r := range reports {
			blocked = append(blocked, r.Blocked...)
			revived = append(revived, r.Revived...)
		}
		isMissing := func(user string) bool { return !slices.Contains(blocked, user+"@"+Domain) }
		return !slices.ContainsFunc(users, isMissing) && s.w.Equal()
	})
	if !slices.Contains(revived, "Password of the administrator admin") {
		s.t.Errorf("valid again are %q", revived)
	}

	conditions := s.hq.Status().Conditions
	namesUsers := func(c alerts.Condition) bool {
		return strings.Contains(c.Text, "ota@") && strings.Contains(c.NextStep, "posthouse user enable")
	}
	isCritical := func(c alerts.Condition) bool {
		return c.SeverityName == "problem" && strings.Contains(c.Text, "valid again")
	}
	if !slices.ContainsFunc(conditions, namesUsers) || !slices.ContainsFunc(conditions, isCritical) {
		s.t.Errorf("the alerts are %+v", conditions)
	}
}

func TestRestoreThatLosesNoChangeBlocksNobody(t *testing.T) {
	runWithOnlyCandidate(t, func(s *onlyCandidateStory) {
		s.backUpTo(apitypes.BackupChange{To: "brno"})
		s.revokeAccess()
		time.Sleep(15 * time.Second) // only the continuous backup has the changes

		folder := s.prepareEmptyMachine(s.hq, s.storedBackups())
		s.restoreEmptyMachine(s.hq, apitypes.RestoreRequest{From: folder, AcceptsUnverified: true})
		s.wantNextStep(s.hq, alerts.NoMaster, "At hq, run: posthouse mesh promote.")
		s.must(s.w.Promote("hq"))
		time.Sleep(time.Minute)
		if reports, err := api.BranchReports.Call(Ctx(), s.hq.API()); err != nil || len(reports) > 0 {
			s.t.Errorf("the reports are %+v, %v", reports, err)
		}
		for _, user := range []string{"hq", "plzen", "ota"} {
			if said := s.w.submits("hq", user, newPassword); said != "" {
				s.t.Errorf("%s does not sign in: %s", user, said)
			}
		}
	})
}
