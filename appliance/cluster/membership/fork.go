package membership

import (
	"context"
	"errors"
	"fmt"
	"time"

	"posthouse/appliance/cluster/record"
	"posthouse/appliance/cluster/rollback"
	"posthouse/appliance/core/alerts"
	"posthouse/mailstore"
	"posthouse/mesh"
	"posthouse/transport"
)

// This file has the steps that follow every proof of a fork. rollback.go adds those that readmit the node to the mesh.

// RecoverFromNewerBackup recovers from the revert that a backup with the given time has revealed, unless that is done. The
// domain state stays: a peer with a newer one reports the fork itself, and if all offices were reverted, none has one.
func (r *Recovery) RecoverFromNewerBackup(ctx context.Context, at time.Time) error {
	cl := r.cl
	r.renewing.Lock()
	defer r.renewing.Unlock()
	rec := cl.Record.Get()
	wasClockAhead := rec.RenewedAt.After(cl.Now()) && rec.RenewedAt.After(rec.NewerBackup)
	if !at.After(rec.RenewedAt) && !wasClockAhead {
		return nil
	}

	cl.logger("mesh").Error("this node is running on an older copy of its disk", "backup", at)
	status := rollback.Status{Incarnation: r.incarnation(cl.id())}
	epoch, err := r.claimEpoch(ctx, uint32(status.Incarnation)+1)
	if err != nil { // only the clock can then give a second revert to the same copy other UIDVALIDITYs
		epoch += uint32(cl.Now().Unix() / 60 % (mailstore.EpochsPerRollback - 1))
	}
	return r.renewLocked(ctx, status, epoch)
}

// claimEpoch returns the UIDVALIDITY epoch for a loss that no peer may count. The backups' destination records it, because
// a second loss would take any record on this disk. With an error, the epoch is usable, but may have been used before.
func (r *Recovery) claimEpoch(ctx context.Context, rollbacks uint32) (uint32, error) {
	next, err := r.cl.Store.Mail().NextEpoch(rollbacks)
	if err != nil {
		return next, err
	}
	epoch, err := r.cl.d.Backups.ClaimEpoch(ctx, next)
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		r.cl.logger("mesh").Warn("could not record the new UIDVALIDITY with the backups", "err", err)
	}
	return epoch, err
}

// renew reports the revert, renews every UIDVALIDITY and puts external mail on hold. The gate is closed meanwhile.
// After an error, the node is stopping. A restart before the readmission repeats it, because no peer can tell that from a
// second revert.
func (r *Recovery) renew(ctx context.Context, a rollback.Status) error {
	r.renewing.Lock()
	defer r.renewing.Unlock()
	return r.renewLocked(ctx, a, uint32(a.Incarnation+1)*mailstore.EpochsPerRollback)
}

func (r *Recovery) renewLocked(ctx context.Context, a rollback.Status, epoch uint32) error {
	cl := r.cl
	log := cl.logger("mesh")
	r.isRenewing.Store(true)
	if !cl.d.Restores.IsRestoredOffice() { // a restore has its own notice
		r.reportRollback(a)
		if err := cl.d.Backups.NoteRollback(); err != nil {
			log.Warn("could not record the rollback for the backups", "err", err)
		}
	}

	if err := r.renewNumbers(ctx, epoch); err != nil {
		if ctx.Err() == nil {
			cl.Lifecycle.Running.Fail(fmt.Errorf("renew the mailboxes after a rollback: %w", err))
		}
		return err
	}
	// This waits for the deliveries in progress, so it follows the renewal. The closed gate keeps them from starting again.
	cl.Store.Queue().InterruptExternal()
	if err := r.whileDiskIsFull(ctx, cl.d.Queue.HoldOutbound); err != nil {
		log.Warn("could not put outgoing mail on hold; some may be sent twice", "err", err)
	} else {
		log.Info("put outgoing mail on hold after a rollback")
	}

	err := cl.tryUpdateRecord(func(rec *record.Record) {
		rec.RenewedAt = cl.Now()
		if rec.NewerBackup.After(rec.RenewedAt) {
			rec.RenewedAt = rec.NewerBackup
		}
	})
	if err != nil {
		log.Warn("could not record the recovery from the rollback", "err", err)
	}
	r.isRenewing.Store(false)
	cl.Store.Queue().InternetUp() // new mail may have met the closed gate
	return nil
}

// renewNumbers makes mail clients and other offices fetch this office's data again.
func (r *Recovery) renewNumbers(ctx context.Context, epoch uint32) error {
	store := r.cl.Store
	renewMail := func(ctx context.Context) error { return store.Mail().RenewTo(ctx, epoch) }
	if err := r.whileDiskIsFull(ctx, renewMail); err != nil {
		return err
	}
	if err := r.whileDiskIsFull(ctx, store.Rows().Renew); err != nil {
		return err
	}

	r.mu.Lock()
	cut := r.cutSessions
	r.mu.Unlock()
	if cut != nil {
		cut()
	}
	r.cl.Peers.PublishTags() // announces the rows' new epoch
	return nil
}

// whileDiskIsFull repeats a step of the recovery until it succeeds or fails for another reason.
func (r *Recovery) whileDiskIsFull(ctx context.Context, step func(context.Context) error) error {
	err := step(ctx)
	if errors.Is(err, transport.ErrNoSpace) {
		r.cl.logger("mesh").Error("the recovery from the rollback waits for free disk space", "err", err)
	}
	for errors.Is(err, transport.ErrNoSpace) && mesh.Sleep(ctx, recheckInterval) {
		err = step(ctx)
	}
	return err
}

// reportRollback starts the report and the alert about this node's rollback, which a peer may have described in a.
func (r *Recovery) reportRollback(a rollback.Status) {
	lastSeen := r.cl.Lifecycle.Began
	if a.MarkedAt != 0 {
		lastSeen = time.Unix(a.MarkedAt, 0)
	}
	if err := r.cl.d.Restores.NoteRevert(r.Trail.LastTimeUpTo(lastSeen)); err != nil {
		r.cl.logger("mesh").Warn("could not store the report about the rollback", "err", err)
		r.cl.Alerts.Set(alerts.Criticalf(alerts.RolledBack, "", "This office is running on an older copy of its disk. "+
			"Mail clients will download their mailboxes again. "+
			"Data stored at this office after the copy was made is missing, but a replica or a newer backup may still have it."))
	}
}
