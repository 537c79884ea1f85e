package simtest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/log/simfs"
)

// headOfficeStory loses the only candidate while the branches receive mail. Its seed decides the cause and when machines are killed.
type headOfficeStory struct {
	*onlyCandidateStory
	cause apitypes.LossCause
}

const oldMessages = 60

func runHeadOfficeStory(t *testing.T, f func(*headOfficeStory) (master string)) {
	for _, seed := range lifecycleSeeds(t, 1, 2) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			runWithOnlyCandidate(t, func(base *onlyCandidateStory) {
				s := &headOfficeStory{base, []apitypes.LossCause{apitypes.MachineDead, apitypes.MachineStolen}[seed%2]}
				s.random = rand.New(rand.NewPCG(uint64(seed), 0))
				s.w.mail("brno", "hq", "before", oldMessages)
				s.wantMessages("hq", "hq", 3+oldMessages)
				old := s.subjects("hq", "hq")
				s.backUpTo(apitypes.BackupChange{To: "brno"})
				s.changeUsers()
				s.hq.PowerCut(simfs.LoseAll, DropView)
				s.loseTails()

				finishMail := s.sendMail(uint64(seed))
				defer finishMail("")
				master := f(s)
				finishMail(master)
				s.wantEachOnce(master, "hq", old)
				s.wantAccess(master)
			})
		})
	}
}

// sendMail sends messages to the branches until finish is called. With the name of the master, that checks that each
// accepted message has arrived, and none twice.
func (s *headOfficeStory) sendMail(seed uint64) (finish func(master string)) {
	stop, stopped := make(chan struct{}), make(chan struct{})
	accepted := map[string][]string{}
	go func() {
		defer close(stopped)
		random := rand.New(rand.NewPCG(seed, 1))
		for i := 0; ; i++ {
			select {
			case <-stop:
				return
			case <-time.After(time.Duration(random.IntN(6000)) * time.Millisecond):
			}
			at := []string{"plzen", "brno"}[random.IntN(2)]
			user := []string{"hq", "nina", "brno"}[random.IntN(3)]
			subject := fmt.Sprint("meanwhile ", i)
			if s.w.Submit(at, "somebody@example.net", user+"@"+Domain, subject) == nil {
				accepted[user] = append(accepted[user], subject)
			}
		}
	}()

	return func(master string) {
		select {
		case <-stopped:
		default:
			close(stop)
			<-stopped
		}
		if master == "" {
			return
		}
		for _, user := range []string{"hq", "nina", "brno"} {
			s.wantEachOnce(master, user, accepted[user])
		}
	}
}

func (s *headOfficeStory) wantEachOnce(office, user string, want []string) {
	var have, missing []string
	s.w.within(30*time.Minute, func() bool {
		have = s.subjects(office, user)
		missing = slices.DeleteFunc(slices.Clone(want), func(subject string) bool { return slices.Contains(have, subject) })
		return len(missing) == 0
	})
	slices.Sort(have)
	if len(want) == 0 || len(missing) > 0 || len(slices.Compact(slices.Clone(have))) != len(have) {
		s.t.Errorf("%s lacks %q of %d accepted messages, and has %q", user, missing, len(want), have)
	}
}

func (s *headOfficeStory) pause(limit time.Duration) {
	time.Sleep(time.Duration(s.random.Int64N(int64(limit))))
}

func (s *onlyCandidateStory) restart(o *Office) {
	o.Kill()
	o.Start()
	s.w.Until(o.Name+" has started", time.Minute, func() bool { return o.Status().Code != "" })
}

func TestNewMachineRestoresTheHeadOfficeUnderMail(t *testing.T) {
	runHeadOfficeStory(t, func(s *headOfficeStory) string {
		transfer := &transferStory{lifecycle: s.lifecycle, hq: s.hq, praha: s.brno}
		transfer.replaceHQ()
		s.w.SetLine("hq", "brno", Quality{Latency: 20 * time.Millisecond, Bandwidth: 100_000})
		transfer.send(transfer.await().Code)
		transfer.awaitSender()
		r := transfer.request()
		r.Cause, r.AcceptsUnverified = s.cause, true
		s.must(api.Restore.Do(Ctx(), s.hq.API(), r))
		halfway := s.random.Int64N(10_000)
		transfer.awaitRestore("files arrive", func(state apitypes.RestoreState) bool { return state.FetchedBytes > halfway })
		s.restart(s.hq)
		s.w.SetLine("hq", "brno", Quality{Latency: 20 * time.Millisecond})
		transfer.awaitSender()
		s.restoreEmptyMachine(s.hq, r)
		s.pause(2 * time.Second)
		s.restart(s.hq)

		if s.cause == apitypes.MachineStolen {
			s.introduceNewKey(s.plzen, s.brno)
		} else {
			s.wantNextStep(s.hq, alerts.NoMaster, "At hq, run: posthouse mesh promote.")
			s.pause(time.Minute)
			s.must(s.w.Promote("hq"))
		}
		s.wantNextStep(s.hq, alerts.UsersMissing, "posthouse mesh keep-users plzen")
		s.pause(time.Minute)
		s.must(api.KeepUsers.Do(Ctx(), s.hq.API(), "plzen"))
		s.wantPassedChecks()
		return "hq"
	})
}

func TestBranchRecoversTheHeadOfficeUnderMail(t *testing.T) {
	runHeadOfficeStory(t, func(s *headOfficeStory) string {
		r := s.takeOverAtPlzen()
		s.followPlzen()
		r.Key = s.backupKey
		r.Cause = s.cause
		s.must(api.Recover.Do(Ctx(), s.plzen.API(), r))
		halfway := s.random.IntN(4)
		s.w.Until("the recovery has begun", time.Minute, func() bool {
			status, _ := api.RecoveryStatus.Call(Ctx(), s.plzen.API())
			return status.StepsDone >= halfway
		})
		s.restart(s.plzen)
		s.w.Until("plzen is the master again", time.Minute, func() bool {
			return s.brno.Status().Master == "plzen" && s.plzen.Status().Master == "plzen"
		})
		s.wantFailedChecks(r, "backups")
		return "plzen"
	})
}

// subjects returns the subjects in a user's inbox, or nil if it cannot be read.
func (s *onlyCandidateStory) subjects(office, user string) (all []string) {
	c, err := s.w.LogInAs(office, user, testPassword)
	if err != nil {
		return nil
	}
	defer c.Close()
	if box, err := c.Select("INBOX", nil).Wait(); err != nil || box.NumMessages == 0 {
		return nil
	}
	messages, _ := c.Fetch(imap.SeqSet{{Start: 1}}, &imap.FetchOptions{Envelope: true}).Collect()
	for _, m := range messages {
		all = append(all, m.Envelope.Subject)
	}
	return all
}

// introduceNewKey runs the command from the alert at hq at each branch.
func (s *onlyCandidateStory) introduceNewKey(branches ...*Office) {
	s.wantNextStep(s.hq, alerts.StolenKeyTrusted, "posthouse join")
	_, command, _ := strings.Cut(s.hq.says(alerts.StolenKeyTrusted).NextStep, "posthouse join ")
	words := strings.Fields(command)
	for _, o := range branches {
		s.must(api.Join.Do(Ctx(), o.API(), apitypes.JoinRequest{Target: words[0], Code: words[2]}))
		s.w.Until("hq no longer names "+o.Name, time.Minute, func() bool {
			return !strings.Contains(s.hq.condition(alerts.StolenKeyTrusted), o.Name)
		})
	}
}

func (s *onlyCandidateStory) wantPassedChecks() {
	s.must(api.BackUpNow.Do(Ctx(), s.hq.API(), apitypes.BackupRequest{AllOffices: true}))
	time.Sleep(time.Minute)
	list, err := api.RestoreReports.Call(Ctx(), s.hq.API())
	s.must(err)
	checks := list.Reports[0].Checks
	if len(checks) != 4 || slices.ContainsFunc(checks, func(f apitypes.Finding) bool { return !f.OK }) {
		s.t.Errorf("the checks are %+v", checks)
	}
}

// The thief runs the machine elsewhere, and the branches take it for the master.
func TestStolenHeadOfficeIsRefusedAfterItsRestore(t *testing.T) {
	runWithOnlyCandidate(t, func(s *onlyCandidateStory) {
		files := s.backUpTo(apitypes.BackupChange{To: "brno"})
		s.changeUsers()
		stolenCode := s.hq.Status().Code
		s.w.Cut("hq").From("plzen", "brno")
		thief := s.w.Clone("hq")
		folder := s.prepareEmptyMachine(s.hq, files)
		s.w.Heal("hq").From("plzen", "brno")
		s.w.Until("the branches follow the thief", 10*time.Minute, func() bool {
			return thief.sees("plzen").State == serving && thief.sees("brno").State == serving
		})
		mallory := apitypes.AdministratorChange{Name: "mallory", Password: testPassword, Role: apitypes.CompanyAdmin}
		s.must(api.CreateAdministrator.Do(Ctx(), thief.API(), mallory))

		s.restoreEmptyMachine(s.hq, apitypes.RestoreRequest{From: folder, Cause: apitypes.MachineStolen})
		if s.hq.Status().Code == stolenCode {
			t.Fatal("the office has kept its key")
		}
		s.wantNextStep(s.hq, alerts.PasswordsExposed, "posthouse office report-stolen")
		_, err := api.AcknowledgeAlerts.Call(Ctx(), s.hq.API(), apitypes.AlertAcknowledgment{})
		expectRefusal(t, err, "The restore is not complete while offices trust the stolen machine.")
		s.introduceNewKey(s.plzen, s.brno)
		s.restart(s.plzen)
		s.w.Until("the thief is refused", 2*time.Minute, func() bool {
			return thief.sees("plzen").State != serving && thief.sees("brno").State != serving && s.plzen.Status().Master == "hq"
		})
		time.Sleep(5 * time.Minute)
		admins, err := api.Administrators.Call(Ctx(), s.hq.API())
		if err != nil || strings.Contains(fmt.Sprint(admins), "mallory") || thief.sees("plzen").State == serving {
			t.Errorf("the administrators are %v, %v, and the thief sees %+v", admins, err, thief.sees("plzen"))
		}

		// As a candidate, brno recreates Nina. It has her password only under the stolen key, so plzen must seal it again.
		s.must(api.ChangeNode.Do(Ctx(), s.hq.API(), apitypes.NodeChange{Name: "brno", Candidate: new(true)}))
		time.Sleep(time.Minute)
		s.wantCompanyBack("hq")
		report, err := api.TheftReport.Call(Ctx(), s.hq.API(), s.hq.says(alerts.PasswordsExposed).Subject)
		keys, _ := api.DKIMKeys.Call(Ctx(), s.hq.API())
		hasNewKey := keys[len(keys)-1].State == "waiting"
		if err != nil || !report.IsBackupKeyUnconfirmed || !slices.Contains(report.Users, "brno@"+Domain) || !hasNewKey {
			t.Errorf("the theft report is %+v, %v, and the DKIM keys are %+v", report, err, keys)
		}
		if second, err := api.TheftReport.Call(Ctx(), s.hq.API(), "hq"); err != nil || !second.Since.IsZero() {
			t.Errorf("the new machine counts as stolen: %+v, %v", second, err)
		}
	})
}

func TestRevocationAfterTheBackupRaisesAnAlert(t *testing.T) {
	runWithOnlyCandidate(t, func(s *onlyCandidateStory) {
		files := s.backUpTo(apitypes.BackupChange{To: "plzen"})
		s.must(api.RevokeNode.Do(Ctx(), s.hq.API(), "brno"))
		s.w.Stop("brno")
		s.restoreEmptyMachine(s.hq, apitypes.RestoreRequest{From: s.prepareEmptyMachine(s.hq, files), Cause: apitypes.MachineStolen})
		s.introduceNewKey(s.plzen)
		s.wantNextStep(s.hq, alerts.ChangesDiscarded, "posthouse office revoke brno")

		s.must(api.RevokeNode.Do(Ctx(), s.hq.API(), "brno"))
		if s.hq.has(alerts.StolenKeyTrusted) || strings.Contains(s.hq.condition(alerts.ChangesDiscarded), "brno") {
			t.Errorf("hq still reports %+v", s.hq.Status().Conditions)
		}
	})
}

func TestBranchRecoversAStolenCandidateFromAnEarlierRestorePoint(t *testing.T) {
	runWithOnlyCandidate(t, func(s *onlyCandidateStory) {
		s.backUpTo(apitypes.BackupChange{To: "brno", Keep: &apitypes.BackupRetention{Daily: 7}})
		day := s.endDay("hq")
		s.w.mail("plzen", "hq", "planted", 2)
		s.wantMessages("hq", "hq", 5)
		s.changeUsers()
		s.endDay("hq")

		r := s.takeOverAtPlzen()
		s.followPlzen()
		r.Cause = apitypes.MachineStolen
		r.Key = s.backupKey
		plan, err := api.PlanRecovery.Call(Ctx(), s.plzen.API(), r)
		if err != nil || !strings.Contains(fmt.Sprint(plan.Warnings), "choose an earlier restore point") {
			t.Errorf("the plan is %+v, %v", plan, err)
		}
		r.AsOf = day
		s.wantFailedChecks(r, "backups")
		s.wantCompanyBack("plzen")
		if s.plzen.has(alerts.BackupKeyUnconfirmed) {
			t.Error("the backup key must be entered a second time")
		}
	})
}
