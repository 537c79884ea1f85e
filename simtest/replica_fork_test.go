package simtest

import (
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/log/simfs"
)

// forkStory follows the user of an office that loses mail, with a mail client that remembers every UID.
type forkStory struct {
	*homeLoss
	admin    replicaAdmin
	validity uint32
	seen     map[string]string // subjects by UIDVALIDITY and UID
}

func newForkStory(t *testing.T, w *World, o, other *Office) *forkStory {
	return &forkStory{homeLoss: &homeLoss{t: t, w: w, lost: o, survivor: other}, admin: replicaAdmin{t, w, other.API()},
		seen: map[string]string{}}
}

// synchronize reads the inbox as the mail client does.
func (s *forkStory) synchronize() {
	s.t.Helper()
	validity, all := s.w.uids(s.t, s.lost.Name)
	if validity < s.validity {
		s.t.Errorf("UIDVALIDITY went from %d back to %d", s.validity, validity)
	}
	s.validity = validity
	for uid, subject := range all {
		if was, ok := s.seen[uid]; ok && was != subject {
			s.t.Errorf("%s was %q and is now %q", uid, was, subject)
		}
		s.seen[uid] = subject
	}
}

// wantInbox waits for the story's messages, and then for duplicates.
func (s *forkStory) wantInbox(at *Office, want ...string) {
	s.t.Helper()
	mail := func() []string {
		return slices.DeleteFunc(s.subjects(at, "INBOX"), func(x string) bool { return x != strings.ToLower(x) }) // without notices
	}
	for deadline := time.Now().Add(3 * time.Minute); len(mail()) < len(want) && time.Now().Before(deadline); {
		time.Sleep(10 * time.Second)
	}
	time.Sleep(25 * time.Second)
	if got := mail(); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		s.t.Fatalf("the inbox has %q, want %q", got, want)
	}
}

// backUpTo turns on backups, and returns the key and a function that backs up the story's office.
func (s *forkStory) backUpTo(office *Office) (key string, backUp func()) {
	b, err := api.ChangeBackup.Call(Ctx(), office.API(), apitypes.BackupChange{To: office.Name})
	s.must(err)
	s.w.Until("all offices have the settings", time.Minute, s.w.Equal)
	return b.Key, func() { (&pointStory{lifecycle: &lifecycle{t: s.t, w: s.w}}).wantBackup(s.lost, "") }
}

func (s *forkStory) recover(r apitypes.RecoveryRequest) apitypes.Recovery {
	s.t.Helper()
	got, err := s.w.recoverOffice(s.survivor.Name, r)
	if err != nil || got.Error != "" || len(got.Skipped) > 0 {
		s.t.Fatalf("the recovery ended with %+v, %v", got, err)
	}
	return got
}

// The office is resumed without its line, and grows past its copy. Without replicas, that copy is a backup.
func TestBothHistoriesOfAForkAreRecovered(t *testing.T) {
	forEachRole(t, func(t *testing.T, w *World, o, other *Office) {
		s := newForkStory(t, w, o, other)
		request := apitypes.RecoveryRequest{Office: o.Name, Cause: apitypes.MachineDead}
		copyMail := func() { time.Sleep(3 * time.Second) } // usually too short for a peer to learn a mark
		if !w.hasReplicas {
			key, backUp := s.backUpTo(other)
			backUp()
			request.Key = key
			copyMail = func() { time.Sleep(steady); backUp() }
		}
		s.receive(other, "early")
		s.must(w.Snapshot(o.Name))
		s.receive(other, "relayed")
		s.receive(other, "deleted")
		s.receive(o, "local")
		s.synchronize()
		s.expunge(o, "deleted")
		copyMail()

		w.Cut(o.Name).FromAll()
		s.must(w.Resume(o.Name))
		time.Sleep(steady)
		want := []string{"early"}
		for _, letter := range "abcdef" {
			want = append(want, "isolated "+string(letter))
			s.receive(o, want[len(want)-1])
		}
		w.HealAll()
		w.Until("the fork is found", time.Minute, func() bool { return o.has(alerts.RolledBack) })
		time.Sleep(time.Second)
		s.synchronize()
		if w.hasReplicas {
			s.checkDrillStopsAtTheFork()
		}
		s.wantInbox(o, want...)

		s.recover(request)
		want = append(want, "relayed", "local")
		s.wantInbox(o, want...)
		s.synchronize()
		if !w.hasReplicas {
			return
		}

		// After another revert, the administrator declines the replica.
		s.admin.await(o.Name, apitypes.ReplicasReplicating)
		s.must(w.Snapshot(o.Name))
		s.receive(other, "kept by the relay")
		s.synchronize()
		time.Sleep(steady)
		s.must(w.Restore(o.Name))
		s.admin.await(o.Name, apitypes.ReplicasDiverged)
		s.must(api.ResetReplicas.Do(Ctx(), other.API(), o.Name))
		s.wantInbox(o, append(want, "kept by the relay")...)
		s.synchronize()
	})
}

func (s *forkStory) checkDrillStopsAtTheFork() {
	s.t.Helper()
	if status := s.admin.await(s.lost.Name, apitypes.ReplicasDiverged); !strings.Contains(status.Summary, "mail that the other lacks") {
		s.t.Errorf("the status says %q", status.Summary)
	}
	s.must(api.VerifyReplicas.Do(Ctx(), s.survivor.API(), api.None{}))
	var drill *apitypes.Drill
	s.w.Until("the drill has ended", 2*time.Minute, func() bool {
		time.Sleep(time.Second)
		drill = s.status(s.lost).Drill
		return drill != nil
	})
	if drill.Repaired > 0 || len(drill.Problems) == 0 {
		s.t.Errorf("the drill reports %+v", drill)
	}
}

// The office burns together with the one that stores its replicas. Without replicas, relays keep nothing.
func TestRestoredMailboxGetsWhatTheRelayKeeps(t *testing.T) {
	forEachRole(t, func(t *testing.T, w *World, o, other *Office) {
		s := newForkStory(t, w, o, other)
		lost, want := []*Office{o}, []string{"backed up", "queued"}
		if w.hasReplicas {
			holder := w.Offices[slices.IndexFunc(w.Offices, func(x *Office) bool { return x != o && x != other })]
			s.must(api.PlaceReplicas.Do(Ctx(), other.API(), apitypes.ReplicaPlacement{Office: o.Name, At: holder.Name}))
			s.must(api.PlaceReplicas.Do(Ctx(), other.API(), apitypes.ReplicaPlacement{Office: holder.Name, At: other.Name}))
			time.Sleep(2 * time.Minute) // until the former replicas are dropped
			lost, want = []*Office{holder, o}, append(want, "after the backup")
		}
		key, backUp := s.backUpTo(other)
		s.receive(other, "backed up")
		s.receive(other, "deleted")
		s.expunge(o, "deleted")
		backUp()
		s.receive(other, "after the backup")
		for _, x := range lost {
			w.LoseDisk(x.Name)
		}
		s.send(other, "queued")
		time.Sleep(time.Minute)
		var got apitypes.Recovery
		for _, x := range lost {
			got = s.recover(apitypes.RecoveryRequest{Office: x.Name, Cause: apitypes.MachineDead, Key: key})
		}
		if !strings.Contains(describeMailboxes(got), o.Name+" praha backup") {
			t.Fatalf("recovered %s", describeMailboxes(got))
		}
		s.wantInbox(other, want...)
	})
}

func TestDivergedReplicaOfADeletedUserWaitsForTheUser(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		hq, plzen := w.Office("hq"), w.Office("plzen")
		s := newForkStory(t, w, plzen, hq)
		w.TurnOnReplicas()
		s.must(w.Snapshot("plzen"))
		s.receive(plzen, "only in the replica")
		s.must(api.DeleteUser.Do(Ctx(), hq.API(), "plzen@"+Domain))
		time.Sleep(steady)
		s.must(w.Restore("plzen"))
		const advice = "restore the users and then recover the office plzen"
		w.Until("the alert gives the steps", 2*time.Minute, func() bool {
			return strings.Contains(plzen.says(alerts.ReplicaDiverged).NextStep, advice)
		})
		request := apitypes.RecoveryRequest{Office: "plzen", Cause: apitypes.MachineDead}
		expectRefusal(t, api.Recover.Do(Ctx(), hq.API(), request), "The replicas of these deleted users")

		s.must(api.RestoreUser.Do(Ctx(), hq.API(), "plzen@"+Domain))
		s.admin.await("plzen", apitypes.ReplicasDiverged)
		s.recover(request)
		s.wantInbox(plzen, "only in the replica")
	})
}

func TestUIDValidityGrowsWhenOneSnapshotIsRecoveredTwice(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		plzen := w.Office("plzen")
		s := newForkStory(t, w, plzen, w.Office("hq"))
		w.TurnOnReplicas()
		s.must(w.Snapshot("plzen"))
		s.synchronize()
		subjects := []string{"first", "second"}
		for _, subject := range subjects {
			s.receive(plzen, subject)
			s.synchronize()
			s.replicate(plzen)
			s.must(w.Restore("plzen"))
			s.admin.await("plzen", apitypes.ReplicasDiverged)
			s.receive(plzen, subject+" at the office")
			s.synchronize()
			s.recover(apitypes.RecoveryRequest{Office: "plzen", Cause: apitypes.MachineDead})
			s.synchronize()
		}
		s.wantInbox(plzen, "first", "first at the office", "second", "second at the office")
	})
}

func TestPowerFailureIsNoForkForAReplica(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		plzen := w.Office("plzen")
		s := newForkStory(t, w, plzen, w.Office("hq"))
		w.TurnOnReplicas()
		for _, pause := range []time.Duration{0, 50 * time.Millisecond, 1100 * time.Millisecond} {
			s.send(plzen, pause.String())
			time.Sleep(pause)
			plzen.PowerCut(simfs.LoseAll, DropView)
			plzen.Start()
			w.Until("plzen is back", time.Minute, w.isHealthy)
			s.admin.await("plzen", apitypes.ReplicasReplicating)
		}
		if plzen.has(alerts.RolledBack) {
			t.Error(plzen.condition(alerts.RolledBack))
		}
	})
}
