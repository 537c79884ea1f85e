package backup

import (
	"context"
	"slices"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
)

// An office remembers its last backup, but only the destination knows whether it still exists. The office therefore asks
// again whenever the storing office connects, when someone looks at the status, and every hour.

const recheckEvery = time.Hour

// recheck has the destination asked for this office's backup within a minute.
func (b *Backups) recheck() { b.isRecheckDue.Store(true) }

func (b *Backups) onPeerUp(peer mesh.NodeID) {
	b.newerWake.Notify()
	if x, ok := b.keeper(); ok && x.ID == peer {
		b.recheck()
		b.keeperUp.Notify()
	}
	if x, ok := ContinuousKeeperOf(b.state, b.Offices.Self()); ok && x.ID == peer {
		b.continuous.isStale.Store(true)
	}
}

// describeOwn returns this office's latest backup at a destination, with only the files that identify it.
func (b *Backups) describeOwn(ctx context.Context, dial Dial) (Summary, error) {
	const limit = time.Minute // a folder may hang, and the reply is short
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return askSummary(ctx, b.Offices.Self(), "brief short", dial)
}

// markMissing corrects the status of each office whose storing office has responded, and has no backup of it.
func (b *Backups) markMissing(offices []apitypes.OfficeBackup) {
	for i, o := range offices {
		keeper := slices.IndexFunc(offices, func(k apitypes.OfficeBackup) bool { return k.Office == o.To })
		x, isKnown := b.state.NodeByName(o.Office)
		if keeper < 0 || !isKnown || o.At.IsZero() {
			continue
		}

		// A first backup may have ended between the two replies.
		isRecent := b.Company.Now().Sub(o.At).Abs() < time.Minute
		if !isRecent && !slices.ContainsFunc(offices[keeper].Stored, func(k apitypes.StoredBackup) bool { return k.Node == x.ID }) {
			setMissing(&offices[i])
		}
	}
}

func setMissing(o *apitypes.OfficeBackup) {
	o.IsMissing = o.IsMissing || !o.At.IsZero()
	o.At, o.Due = time.Time{}, time.Time{}
}

func (b *Backups) missingConditions(add func(alerts.Condition)) {
	b.mu.Lock()
	isMissing := b.is.IsMissing
	b.mu.Unlock()

	if isMissing && b.PublicKey() != "" {
		add(alerts.Warningf(alerts.BackupMissing, "", "The backup of this office is no longer at its location.").
			WithNext("Posthouse makes a new one. To follow it, run: posthouse backup status"))
	}
}
