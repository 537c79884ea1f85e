package simtest

import (
	"context"
	"fmt"
	"slices"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/log/simfs"
)

// This file plays an EvDestroy, and the recovery that the manual describes for a company with one master candidate.

const (
	// revocationTime is how long before the destruction a password is changed.
	revocationTime = 15 * time.Second
	// changedPassword replaces testPassword for the destroyed office's second user.
	changedPassword = "known-to-one-user"
)

// destruction is the state of a plan's EvDestroy.
type destruction struct {
	exposure
	keySheet apitypes.Backup
	// mustKeepPassword is set if the change of the password was confirmed, and had its time to be copied.
	mustKeepPassword bool
}

// prepareDestruction begins to observe the office that the plan destroys, if any.
func (x *player) prepareDestruction(keySheet apitypes.Backup) {
	w, events := x.w, x.r.Plan.Events
	i := slices.IndexFunc(events, func(e Event) bool { return e.Do == EvDestroy })
	if i < 0 {
		return
	}

	d := &destruction{keySheet: keySheet}
	d.office = w.Office(events[i].A[0])
	d.keeper = w.Office(w.company.Backups)
	if d.office.isBranchOnly {
		d.keeper = w.Offices[0]
	}
	x.destruction = d
	x.wg.Go(d.observe)
}

// destroy changes a password, and destroys the machine revocationTime later. It first waits up to a minute for a line that has
// worked for as long, because the change need not survive otherwise.
func (x *player) destroy() {
	w, d := x.w, x.destruction
	o := d.office
	w.within(time.Minute, func() bool { return d.hasBeenSoundFor(revocationTime) })

	change := apitypes.UserChange{Address: userAddress(o.Name, 2), Password: new(changedPassword)}
	isChanged := w.atMaster(func(ctx context.Context, admin *api.Client) error { return api.ChangeUser.Do(ctx, admin, change) })
	time.Sleep(revocationTime)
	d.mustKeepPassword = isChanged && (o.isBranchOnly || d.hasBeenSoundFor(2*revocationTime))

	defer o.lock()()
	x.allowLateMail(o, x.patience())
	copiedUpTo := d.copiedUpTo()
	w.Burn(o.Name)
	o.apart.Store(true)
	w.ledger.limitLoss(o, copiedUpTo)

	if copiedUpTo.Before(w.began) {
		copiedUpTo = w.began
	}
	w.note("%s may lose the mail of its last %v; the changed password must last: %t", o.Name,
		time.Since(copiedUpTo).Round(time.Second), d.mustKeepPassword)
}

// recoverDestroyed brings the destroyed office back on a new machine, while all offices get mail. Call it after the faults.
func (x *player) recoverDestroyed() {
	w, d := x.w, x.destruction
	if d == nil {
		return
	}
	time.Sleep(time.Minute) // until the other offices run and miss it

	o := d.office
	o.isReplaced.Store(true)
	o.lost.Store(false)
	w.startEmptyMachine(o, simfs.New())
	for _, at := range w.Names() {
		x.wg.Go(func() { w.Send(20).From(at).Every(3 * time.Second).To(w.Names()...) })
	}

	bringBack := x.restoreOnlyCandidate
	if o.isBranchOnly {
		bringBack = x.recoverBranch
	}
	if err := bringBack(o); err != nil {
		w.violation(HealsInTime, "%s could not be recovered: %v", o.Name, err)
	} else {
		w.note("%s is recovered", o.Name)
		x.checkPassword(o)
	}
	x.wg.Wait()
}

// restoreOnlyCandidate has the storing office send the backup to the empty machine, and restores and promotes the office there.
func (x *player) restoreOnlyCandidate(o *Office) error {
	w, d := x.w, x.destruction
	if err := w.sendBackups(d.keeper, o); err != nil {
		return fmt.Errorf("send the backups of %s: %w", d.keeper.Name, err)
	}
	request := apitypes.RestoreRequest{
		Office:      o.Name,
		From:        apitypes.FromOtherOffice,
		Key:         d.keySheet.Key,
		Fingerprint: d.keySheet.Fingerprint,
	}
	if err := w.restoreOnEmptyMachine(o, request); err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	w.ledger.expectRenewal(o)
	o.apart.Store(false)

	time.Sleep(steady)
	x.mustPromote(o)
	w.within(2*time.Minute, func() bool { return w.isHealthy() && w.Equal() })

	time.Sleep(steady) // a branch that reports the old disk puts the mail on hold again
	released, err := api.QueueRelease.Call(Ctx(), o.API(), apitypes.QueueSelector{All: true})
	w.note("%s releases its held mail (%v): %s", o.Name, released, outcomeText(err))
	return nil
}

// recoverBranch runs the recovery at the candidate, and joins the empty machine.
func (x *player) recoverBranch(o *Office) error {
	w, d := x.w, x.destruction
	key := viewKey{o.Name, o.Name}
	letters := w.ledger.shownLetters(key)
	w.ledger.forget(key)
	w.ledger.inherit(key, letters, d.copiedUpTo())

	request := apitypes.RecoveryRequest{Office: o.Name, Cause: apitypes.MachineDead, NewMachine: o.Name, Key: d.keySheet.Key}
	result, err := w.recoverOffice(d.keeper.Name, request)
	if err != nil {
		return err
	}
	return result.AsError("recovery")
}

// checkPassword checks that the changed password works at the recovered office, and the old one does not.
func (x *player) checkPassword(o *Office) {
	if !x.destruction.mustKeepPassword {
		return
	}
	w := x.w
	user := o.Name + ".2"
	works := func(password string) bool {
		c, err := w.LogInAs(o.Name, user, password)
		if err == nil {
			c.Close()
		}
		return err == nil
	}

	w.checked(OneMaster, 2)
	if !works(changedPassword) {
		w.violation(OneMaster, "the password that %s got %v before the destruction does not work", user, revocationTime)
	}
	if works(testPassword) {
		w.violation(OneMaster, "the old password of %s works again", user)
	}
}
