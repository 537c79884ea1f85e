package simtest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// wantRecovery recovers an office and compares each mailbox, as "user office source messages".
func (a replicaAdmin) wantRecovery(at string, r apitypes.RecoveryRequest, want ...string) apitypes.Recovery {
	a.t.Helper()
	result, err := a.w.recoverOffice(at, r)
	a.must(err)
	if got := describeMailboxes(result); got != strings.Join(want, "; ") || result.Error != "" {
		a.t.Fatalf("recovered %q, want %q: %+v", got, want, result)
	}
	return result
}

func describeMailboxes(r apitypes.Recovery) string {
	var all []string
	for _, m := range r.Mailboxes {
		text := fmt.Sprintf("%s %s %s", strings.TrimSuffix(m.Address, "@"+Domain), m.To, m.Source)
		if m.Messages != nil {
			text += fmt.Sprint(" ", *m.Messages)
		}
		all = append(all, text)
	}
	return strings.Join(all, "; ")
}

func (a replicaAdmin) replicatePlzenTo(office string) {
	a.must(api.ChangeReplicas.Do(Ctx(), a.at, apitypes.ReplicasChange{On: true}))
	a.must(api.PlaceReplicas.Do(Ctx(), a.at, apitypes.ReplicaPlacement{Office: "plzen", At: office}))
	time.Sleep(30 * time.Second)
	a.await("plzen", apitypes.ReplicasReplicating)
}

// Without replicas, the users first work at praha, without its rights. The key arrives later, and the machine later still.
func TestRecoveryFromABackupContinuesInStages(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		a, s := replicaAdmin{t, w, w.Office("hq").API()}, newBackupStory(t, w)
		a.setUpPlzen()
		a.must(api.ChangeBackup.Do(Ctx(), a.at, apitypes.BackupChange{To: "hq"}))
		w.mail("plzen", "plzen", "old", 5)
		s.wantMessages("plzen", "plzen", 5)
		s.at = "plzen"
		s.backUp()
		time.Sleep(time.Minute)
		a.must(w.addUser("hq", "newbie", "plzen"))
		r := apitypes.RecoveryRequest{Office: "plzen", Cause: apitypes.MachineDead, To: "praha"}
		plan, err := api.PlanRecovery.Call(Ctx(), a.at, r)
		if got := describeMailboxes(plan); err != nil || !plan.IsRehearsal || !plan.NeedsKey || got != "newbie praha none; plzen praha backup" {
			t.Fatalf("the rehearsal is %+v, %v", plan, err)
		}
		expectRefusal(t, api.Recover.Do(Ctx(), a.at, r), "plzen is running")
		a.must(api.DeleteUser.Do(Ctx(), a.at, "newbie@"+Domain))

		w.LoseDisk("plzen")
		w.mail("hq", "plzen", "new", 1)
		if got, err := w.recoverOffice("hq", r); err != nil || got.StepsDone != 2 || !strings.Contains(got.Error, "backup key is needed") {
			t.Fatalf("without the key: %+v, %v", got, err)
		}
		r.Key = s.backupKey
		got, err := w.recoverOffice("hq", r)
		if err != nil || got.Error != "" || len(got.Steps) != 1 || !strings.Contains(fmt.Sprint(got.NextSteps), "west."+Domain) {
			t.Fatalf("with the key: %+v, %v", got, err)
		}
		s.wantMessages("praha", "plzen", 6)
		a.expectRightsOfPlzen("praha", "plzen")

		r = apitypes.RecoveryRequest{Office: "plzen", Cause: apitypes.MachineDead, NewMachine: "plzen"}
		a.wantRecovery("praha", r, "plzen plzen live 6")
		a.expectRightsOfPlzen("plzen", "plzen")
		if m := w.Office("hq").sees("plzen"); !m.Candidate || m.DisplayName != "Pilsen" {
			t.Errorf("the new machine is %+v", m)
		}
		expectRefusal(t, api.Recover.Do(Ctx(), a.at, r), "plzen is running")
	})
}

func TestRecoveryOfAStolenOfficeNeverRevokesItsReplacement(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		a := replicaAdmin{t, w, w.Office("hq").API()}
		a.deliver("plzen", "plzen")
		a.replicatePlzenTo("praha")
		size, stolen := a.inboxSize("plzen", "plzen"), w.Office("hq").sees("plzen").ID
		w.LoseDisk("plzen")
		r := apitypes.RecoveryRequest{Office: "plzen", Cause: apitypes.MachineStolen, NewMachine: "plzen"}
		got := a.wantRecovery("hq", r, fmt.Sprint("plzen plzen replica ", size))
		if !strings.HasPrefix(got.Steps[0], "Report the theft") || got.NeedsKey || !strings.Contains(fmt.Sprint(got.NextSteps), "new password") {
			t.Errorf("the result is %+v", got)
		}
		expectRefusal(t, api.Recover.Do(Ctx(), a.at, r), "plzen has already been recovered")
		w.Until("the notice selects the stolen machine", time.Minute, func() bool {
			return strings.HasSuffix(w.Office("hq").says("office.stolen").NextStep, "office report-stolen "+stolen)
		})
	})
}

func TestRecoveryFromACutLineNeitherRevokesNorPromotes(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		a := replicaAdmin{t, w, w.Office("hq").API()}
		a.must(api.CreateRoom.Do(Ctx(), a.at, apitypes.RoomChange{Address: "big@" + Domain, Home: new("plzen")}))
		a.replicatePlzenTo("hq")
		a.must(api.PlaceReplicas.Do(Ctx(), a.at, apitypes.ReplicaPlacement{Office: "hq", At: "plzen"}))
		time.Sleep(time.Minute)
		w.Cut("plzen").From("hq", "praha")
		time.Sleep(time.Minute)
		cutOff := apitypes.RecoveryRequest{Office: "hq", Cause: apitypes.LineCut, Promote: true}
		expectRefusal(t, api.Recover.Do(Ctx(), w.Office("plzen").API(), cutOff), "No master is reachable, and a cut line")

		r := apitypes.RecoveryRequest{Office: "plzen", Cause: apitypes.LineCut}
		a.wantRecovery("hq", r, "big plzen original", "plzen hq replica 0")
		w.mail("plzen", "plzen", "there", 1)
		w.mail("hq", "plzen", "here", 2)
		w.HealAll()
		w.Until("plzen is back", time.Minute, func() bool { return w.Office("hq").sees("plzen").State == serving })
		result, err := w.recoverOffice("hq", r)
		if err != nil || result.Error != "" || w.Home("plzen").Name != "plzen" || a.inboxSize("plzen", "plzen") < 3 {
			t.Errorf("after the repair: %+v, %v", result, err)
		}
	})
}

func TestRecoveryOfTheOnlyVoterPromotesWithConsent(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		a := replicaAdmin{t, w, w.Office("hq").API()}
		w.mail("hq", "hq", "replicated", 2)
		a.must(api.ChangeReplicas.Do(Ctx(), a.at, apitypes.ReplicasChange{On: true}))
		time.Sleep(time.Minute)
		a.await("hq", apitypes.ReplicasReplicating)
		w.LoseDisk("hq")
		time.Sleep(time.Minute)
		r := apitypes.RecoveryRequest{Office: "hq", Cause: apitypes.MachineDead}
		expectRefusal(t, api.Recover.Do(Ctx(), w.Office("plzen").API(), r), "No master is reachable")
		got := a.wantRecovery("plzen", r, "admin plzen replica 0", "hq plzen replica 2")
		if got.NeedsKey || w.Office("plzen").Status().Master != "plzen" {
			t.Errorf("the result is %+v", got)
		}
		r.Cause = apitypes.MachineStolen // the machine turns out to be missing
		if got, err := w.recoverOffice("plzen", r); err != nil || got.StepsDone != 1 || !strings.Contains(fmt.Sprint(got.NextSteps), "DKIM") {
			t.Errorf("the late report of a theft: %+v, %v", got, err)
		}
	})
}

func TestRecoveryAddsABackupThatIsNewerThanTheReplica(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		a, s := replicaAdmin{t, w, w.Office("hq").API()}, newBackupStory(t, w)
		w.mail("plzen", "plzen", "replicated", 2)
		a.replicatePlzenTo("praha")
		w.Stop("praha")
		time.Sleep(3 * time.Minute)
		w.mail("plzen", "plzen", "backed up", 3)
		s.wantMessages("plzen", "plzen", 5)
		a.must(api.BackUpNow.Do(Ctx(), w.Office("plzen").API(), apitypes.BackupRequest{}))
		time.Sleep(time.Minute)
		w.LoseDisk("plzen")
		r := apitypes.RecoveryRequest{Office: "plzen", Cause: apitypes.MachineDead, NewMachine: "plzen", Key: s.backupKey}
		time.Sleep(time.Minute)
		expectRefusal(t, api.Recover.Do(Ctx(), a.at, r), "The replicas of plzen are stored at praha")
		w.Start("praha")
		time.Sleep(time.Minute)
		a.wantRecovery("hq", r, "plzen plzen replica+backup 5")
	})
}

func TestRecoveryOfABranchOnlyOfficeRestoresAtTheCandidate(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		a, s := replicaAdmin{t, w, w.Office("hq").API()}, newBackupStory(t, w)
		a.must(api.ChangeNode.Do(Ctx(), a.at, apitypes.NodeChange{Name: "plzen", Candidate: new(false)}))
		w.mail("plzen", "plzen", "old", 3)
		s.wantMessages("plzen", "plzen", 3)
		s.backUp()
		w.LoseDisk("plzen")
		r := apitypes.RecoveryRequest{Office: "plzen", Cause: apitypes.MachineDead, NewMachine: "plzen", Key: s.backupKey}
		a.wantRecovery("hq", r, "plzen plzen backup 3")
		there, err := api.RestoreStatus.Call(Ctx(), w.Office("plzen").API(), apitypes.RestoreRequest{})
		if err != nil || there.Office != "" || w.Office("hq").sees("plzen").Candidate {
			t.Errorf("the new machine is a candidate, or has opened the backup: %+v, %v", there, err)
		}
	})
}

func TestRecoveryMergesDivergedReplicasAndKeepsTheUsersAtHome(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		a, s := replicaAdmin{t, w, w.Office("hq").API()}, newBackupStory(t, w)
		a.replicatePlzenTo("praha")
		a.must(w.Image("plzen"))
		w.Until("plzen is running", time.Minute, w.isHealthy)
		w.mail("plzen", "plzen", "only in the replica", 2)
		time.Sleep(time.Minute)
		a.must(w.Restore("plzen"))
		a.await("plzen", apitypes.ReplicasDiverged)
		w.mail("plzen", "plzen", "only at the office", 1)
		s.wantMessages("plzen", "plzen", 1)
		got, err := w.recoverOffice("hq", apitypes.RecoveryRequest{Office: "plzen", Cause: apitypes.MachineDead})
		if err != nil || got.Error != "" || !got.IsBack || w.Home("plzen").Name != "plzen" || a.inboxSize("plzen", "plzen") < 3 {
			t.Errorf("the result is %+v, %v", got, err)
		}
		a.await("plzen", apitypes.ReplicasReplicating)
	})
}
