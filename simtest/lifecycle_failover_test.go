package simtest

import (
	"os"
	"slices"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/log/simfs"
	"posthouse/mesh/election"
)

var (
	failOverOffice = lifecycleEvent{name: "fail over an office that returns", do: (*lifecycle).failOverAndReturn,
		isPossible: func(*lifecycle) bool { return true }}
	// Deleted users have no replicas, so Eva must exist.
	burnOffice = lifecycleEvent{name: "recover an office that has burned down", do: (*lifecycle).burnOffice,
		isPossible: func(l *lifecycle) bool { return evaExists(l) && len(l.w.members()) > 3 }}
)

// replicate turns replicas on, discards those that a restore has left behind, and waits until all are current.
func (l *lifecycle) replicate() {
	l.must(api.ChangeReplicas.Do(Ctx(), l.admin(), apitypes.ReplicasChange{On: true}))
	l.hasReplicas = true
	problems := l.w.awaitReplicaReport(func(list apitypes.Replicas, members []string) []string {
		for _, s := range list.Offices {
			if len(s.Diverged) > 0 { // the home lists them until its next round, so a repeated reset finds none
				l.note("reset of the replicas of %s: %s", s.Office, outcomeText(api.ResetReplicas.Do(Ctx(), l.admin(), s.Office)))
			}
		}
		return replicaProblems(list, members)
	})
	if len(problems) > 0 {
		l.t.Fatalf("the replicas are not current: %q", problems)
	}
}

// failOver fails over an office that has just become unreachable, and updates the model.
func (l *lifecycle) failOver(o *Office) {
	hq := l.w.Office("hq")
	l.w.Until("the other offices carry on", 2*time.Minute, func() bool {
		master := hq.Status().Master
		return master != "" && master != o.Name && hq.sees(o.Name).State != serving
	})
	result, err := api.FailOver.Call(Ctx(), l.admin(), apitypes.FailoverRequest{Office: o.Name})
	if l.must(err); len(result.Staying)+len(result.Failed) > 0 {
		l.t.Fatalf("the failover is incomplete: %+v", result)
	}
	if l.eva.home == o.Name && !l.eva.isDeleted {
		l.hasEvaFailedOver, l.scheduled.isStopped = true, true
	}
	l.readHomes()
	time.Sleep(10 * time.Second) // the limit within which users can work again
}

// failOverAndReturn fails over an office that is stopped or disconnected. A disconnected one keeps accepting mail for
// Eva. Her own data is checked before the office returns, so that it must have come from the replica.
func (l *lifecycle) failOverAndReturn() {
	l.replicate()
	o, isStopped := l.affectedOffice(), l.random.IntN(3) == 0
	if l.offline = o; isStopped {
		l.note("%s is stopped and failed over", o.Name)
		o.Stop()
	} else {
		l.note("%s is disconnected and failed over", o.Name)
		l.w.Cut(o.Name).FromAll()
		l.workAtDisconnectedOffice(o)
	}
	l.failOver(o)
	if l.eva.canSignIn() {
		l.checkOwnData()
	}
	l.probe(l.address(l.ota), "waiting", l.ota)
	if l.offline = nil; isStopped {
		o.Start()
	} else {
		l.w.Heal(o.Name).FromAll()
	}
	l.settle()
	time.Sleep(returnLimit)
}

// workAtDisconnectedOffice gives Eva mail that her replica lacks.
func (l *lifecycle) workAtDisconnectedOffice(o *Office) {
	if l.eva.home != o.Name || !l.eva.canSignIn() {
		return
	}
	to, received, stored := l.address(l.eva), l.newSubject("invoice"), l.newSubject("stored")
	if code := l.send(o.Name, nil, customerAddress, to, bulkText(customerAddress, to, received)); code != 250 {
		l.t.Errorf("the disconnected office refuses mail for Eva: %d", code)
	}
	l.deliver(l.eva, nil, received)
	c := l.imap(l.eva)
	defer c.Close()
	l.appendMail(c, "Projects", text(customerAddress, to, stored))
	l.eva.store("Projects", stored)
}

// burnOffice destroys an office whose replicas are current, and recovers it at the other offices.
func (l *lifecycle) burnOffice() {
	l.replicate()
	l.burnAndRecover(l.affectedOffice(), false)
}

// burnAndRecover destroys an office, runs "posthouse recover", and updates the model.
func (l *lifecycle) burnAndRecover(o *Office, hasNewMachine bool) apitypes.Recovery {
	l.note("%s burns down", o.Name)
	r := apitypes.RecoveryRequest{Office: o.Name, Cause: apitypes.MachineDead, Key: l.backupKey}
	o.PowerCut(simfs.LoseAll, DropView)
	if o.apart.Store(true); hasNewMachine {
		r.NewMachine = o.Name
		o.waitExited()
		o.wipe(simfs.New(), election.NewMemStorage())
		l.must(os.RemoveAll(o.cfg.DataDir))
	}
	result, err := l.w.recoverOffice("hq", r)
	if l.must(err); result.Error != "" || len(result.Skipped) > 0 {
		l.t.Fatalf("the recovery failed: %+v", result)
	}
	if l.eva.home == o.Name {
		l.hasEvaFailedOver, l.scheduled.isStopped = l.hasEvaFailedOver || l.hasReplicas && !l.eva.isDeleted, true
	}
	l.readHomes()
	deleted, err := api.DeletedUsers.Call(Ctx(), l.admin())
	l.must(err)
	for _, a := range []*account{l.eva, l.security.vera} {
		if i := slices.IndexFunc(deleted, func(u apitypes.User) bool { return u.Mailbox == a.mailbox }); i >= 0 {
			a.home = deleted[i].Home
		}
	}
	return result
}

// Eva is failed over, restored from a backup, and failed over again when the room's office burns down.
func TestLifecycleFailover(t *testing.T) {
	runLifecycle(t, 0, func(l *lifecycle) {
		moveToRoom := lifecycleEvent{name: "move to the room's office", isPossible: evaExists, do: func(l *lifecycle) {
			if l.eva.home != "praha" {
				l.move(l.address(l.eva), l.eva.home, "praha")
			}
		}, doToVera: (*lifecycle).moveVera}
		for _, e := range []lifecycleEvent{failOverOffice, restoreOffice, moveToRoom, burnOffice} {
			l.apply(lifecycleStep{event: e})
		}
	})
}
