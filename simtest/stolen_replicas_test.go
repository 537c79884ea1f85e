package simtest

import (
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore"
	"posthouse/mesh"
)

// wipedBranch is a company whose branch praha has destroyed its user's only message. plzen stores the replica.
type wipedBranch struct {
	replicaAdmin
	mailbox mesh.MailboxID
}

func newWipedBranch(t *testing.T, w *World) wipedBranch {
	s := wipedBranch{replicaAdmin: replicaAdmin{t, w, w.Office("hq").API()}}
	s.deliver("praha", "praha")
	s.must(api.ChangeReplicas.Do(Ctx(), s.at, apitypes.ReplicasChange{On: true}))
	s.placeReplicas("plzen")

	user, _ := w.Office("praha").process().node.Company().State().Login("praha@" + Domain)
	s.mailbox = user.Mailbox
	s.must(s.store("praha").Empty(Ctx(), s.mailbox))
	w.Until("the replica is empty", time.Minute, func() bool {
		messages, _ := s.box("plzen").Usage()
		return messages == 0
	})
	return s
}

func (s wipedBranch) placeReplicas(office string) {
	s.must(api.PlaceReplicas.Do(Ctx(), s.at, apitypes.ReplicaPlacement{Office: "praha", At: office}))
	time.Sleep(2 * time.Minute)
	s.await("praha", apitypes.ReplicasReplicating)
}

func (s wipedBranch) store(office string) *mailstore.Store {
	return s.w.Office(office).process().node.Mail()
}

func (s wipedBranch) box(office string) *mailstore.Mailbox {
	box, err := s.store(office).Mailbox(s.mailbox)
	s.must(err)
	return box
}

func (s wipedBranch) recoverable(office string) []mailstore.DeletedMessage {
	deleted, err := s.box(office).Deleted()
	s.must(err)
	return deleted
}

func (s wipedBranch) safeguarded(office string) int {
	all, err := s.store(office).Safeguarded(func(*mailstore.DeletedMessage) bool { return true })
	s.must(err)
	return len(all[s.mailbox])
}

// expectRestore restores the user's deleted messages at the new home.
func (s wipedBranch) expectRestore(home string) {
	s.t.Helper()
	s.w.Until("the mail is offered", 2*time.Minute, func() bool { return len(s.recoverable(home)) > 0 && s.safeguarded("plzen") == 0 })
	inbox, err := s.box(home).Folder("INBOX")
	s.must(err)
	restored, err := inbox.Restore(Ctx(), s.recoverable(home))
	if err != nil || restored == 0 {
		s.t.Errorf("restored %d messages: %v", restored, err)
	}
}

func TestStolenBranchCannotEmptyItsReplicas(t *testing.T) {
	for name, holder := range map[string]string{"at the same holder": "plzen", "after the replica was superseded": "hq"} {
		t.Run(name, func(t *testing.T) {
			runWithBranchOffice(t, func(t *testing.T, w *World) {
				s := newWipedBranch(t, w)
				s.placeReplicas(holder)
				w.Until("only one replica is left", 5*time.Minute, func() bool { return s.store("plzen").Has(s.mailbox) == (holder == "plzen") })

				w.LoseDisk("praha")
				s.await("praha", apitypes.ReplicasHomeDown)
				result, err := w.recoverOffice("hq", apitypes.RecoveryRequest{Office: "praha", Cause: apitypes.MachineStolen})
				if err != nil || result.Error != "" {
					t.Fatalf("recovery: %v, %+v", err, result)
				}
				s.expectRestore(holder)
			})
		})
	}
}

func TestFailoverOffersRemovedMailOnlyOnceTheTheftIsReported(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		s := newWipedBranch(t, w)
		w.LoseDisk("praha")
		s.await("praha", apitypes.ReplicasHomeDown)
		s.must(api.FailOver.Do(Ctx(), s.at, apitypes.FailoverRequest{Office: "praha"}))
		time.Sleep(2 * time.Minute)
		if n := len(s.recoverable("plzen")); n > 0 || s.inboxSize("plzen", "praha") > 0 {
			t.Errorf("an ordinary failover has brought mail back; %d messages are recoverable", n)
		}

		s.must(api.ReportStolen.Do(Ctx(), s.at, "praha"))
		s.expectRestore("plzen")
	})
}

func TestAdministratorErasesWhatABranchHasRemoved(t *testing.T) {
	for name, erase := range map[string]func(s wipedBranch) error{
		"erasure request": func(s wipedBranch) error {
			return api.ReclaimDisk.Do(Ctx(), s.at, apitypes.ReclaimRequest{User: "praha@" + Domain})
		},
		"replicas off": func(s wipedBranch) error { return api.ChangeReplicas.Do(Ctx(), s.at, apitypes.ReplicasChange{}) },
	} {
		t.Run(name, func(t *testing.T) {
			runWithBranchOffice(t, func(t *testing.T, w *World) {
				s := newWipedBranch(t, w)
				if s.safeguarded("plzen") == 0 {
					t.Fatal("nothing is safeguarded")
				}
				s.must(erase(s))
				w.Until("the holder has erased the mail", 2*time.Minute, func() bool { return s.safeguarded("plzen") == 0 })
			})
		})
	}
}
