package backup

import (
	"cmp"
	"context"
	"errors"
	"time"

	"posthouse/appliance/cluster/record"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/gate"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/task"
	"posthouse/mesh"
	"posthouse/transport/link"
)

// An office on an older copy of its disk would replace its latest backup, which may be the only copy of the mail since then.
// The disk therefore records when each backup or piece of a tail began. A backup with a later time is a *newer backup*,
// and the office makes no other until an administrator has restored or declined it.

// HeldFor returns the time of the newer backup, or zero if there is none.
func (b *Backups) HeldFor() time.Time {
	if r := b.Record.Get(); r.NewerBackup.After(r.KnownBackup) {
		return r.NewerBackup
	}
	return time.Time{}
}

// markKnown records that the backups up to a time may be replaced. The stored time never falls when the clock does.
func (b *Backups) markKnown(at time.Time) error {
	if !at.After(b.Record.Get().KnownBackup) {
		return nil
	}
	defer b.Lifecycle.Changes.Send()
	return b.Record.Update(func(r *record.Record) { r.KnownBackup = later(r.KnownBackup, at) })
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// NoteRollback must be called when it turns out that this office is running on an older copy of its disk. If the disk has
// no usable time, any backup then counts as newer.
func (b *Backups) NoteRollback() error {
	defer b.newerWake.Notify()
	defer b.isNewerCheckDue.Store(true)
	now := b.Company.Now()
	return b.Record.Update(func(r *record.Record) {
		if b.isKnownAssumed.Swap(false) || r.KnownBackup.IsZero() || r.KnownBackup.After(now) {
			r.KnownBackup = time.Unix(0, 0)
		}
	})
}

// compareLatest takes the time of a destination's latest backup of this office, and records it if that is a newer backup.
func (b *Backups) compareLatest(at time.Time) error {
	if r := b.Record.Get(); !r.KnownBackup.IsZero() && !at.After(later(r.KnownBackup, r.NewerBackup)) {
		return nil
	}
	defer b.Lifecycle.Changes.Send()
	defer b.newerWake.Notify()
	now := b.Company.Now()
	return b.Record.Update(func(r *record.Record) {
		if r.KnownBackup.IsZero() { // the machine is new or restored, or ran a version that stores no time
			r.KnownBackup = later(at, now)
			b.isKnownAssumed.Store(true)
		} else if at.After(r.KnownBackup) {
			r.NewerBackup = later(r.NewerBackup, at)
		}
	})
}

// findNewer searches a destination for a newer backup.
func (b *Backups) findNewer(ctx context.Context, dial Dial) error {
	x, err := b.describeOwn(ctx, dial)
	if err != nil {
		return err
	}
	copied, err := b.latestCopied(ctx)
	if err != nil && b.writerSettings() != "" { // the writer's own store is always rolled back with it
		return err
	}
	if err := b.compareLatest(later(later(x.At, copied), timeOf(x.Tail.SentAt))); err != nil {
		return err
	}
	return b.findNewerTail(ctx, copied)
}

// findNewerTail searches the office that has the tail of a bucket's writer. Its outage stops the backups only after a restore.
func (b *Backups) findNewerTail(ctx context.Context, base time.Time) error {
	keeper, hasKeeper := ContinuousKeeperOf(b.state, b.Offices.Self())
	if !hasKeeper || b.writerSettings() == "" {
		return nil
	}

	changes, err := Tail{}, link.ErrUnreachable
	if b.Offices.IsReachable(keeper.ID) {
		limited, cancel := context.WithTimeout(ctx, api.OfficeTimeout)
		defer cancel()
		changes, err = FindTail(limited, b.Offices.Self(), base, b.Dialer(keeper.ID))
	}
	if !b.Record.Get().AwaitsTail {
		return b.compareLatest(changes.SentAt())
	}

	if err != nil {
		return apitypes.Errorf(apitypes.Unavailable, "backup.changes", "%s has the changes since the restored backup, and does not respond.",
			keeper.Name).WithNext("Reconnect or recover that office.")
	}
	if err := b.compareLatest(changes.SentAt()); err != nil {
		return err
	}
	return b.Record.Update(func(r *record.Record) { r.AwaitsTail = false })
}

// latestCopied returns the time of this office's latest backup in the bucket, or zero if the office has no access to one.
func (b *Backups) latestCopied(ctx context.Context) (time.Time, error) {
	if BucketURL(b.state) == "" || !b.Offices.IsCandidate(b.Offices.Self()) {
		return time.Time{}, nil
	}
	bucket, err := openBucket(b.Host)
	if err != nil {
		return time.Time{}, err
	}
	if _, err := listOffices(ctx, bucket); err != nil {
		return time.Time{}, err
	}
	ix, err := readIndex(ctx, bucket, b.Offices.Self())
	return ix.latest().MadeAt, err
}

// startCheckLimit is how long a start waits for the destination. checkNewer continues the search.
const startCheckLimit = 500 * time.Millisecond

// CheckAtStart searches a folder or a bucket for a newer backup, before the office serves its users or sends its queue.
// An office that stores the backups reports a revert itself.
func (b *Backups) CheckAtStart(ctx context.Context) error {
	receiver, _ := Receiver(b.state)
	_, dial, isOn := b.target(link.Bulk)
	if !isOn || receiver != 0 && receiver != b.Offices.Self() {
		return nil
	}

	limited, cancel := context.WithTimeout(ctx, startCheckLimit)
	defer cancel()
	if err := b.findNewer(limited, dial); err != nil {
		b.Log.Debug("could not search for a newer backup at the start", "err", err)
	}
	return b.recoverIfReverted(ctx)
}

func (b *Backups) recoverIfReverted(ctx context.Context) error {
	if b.RecoverFromRevert == nil || b.HeldFor().IsZero() {
		return nil
	}
	return b.RecoverFromRevert(ctx, b.HeldFor())
}

// checkNewer is the step of the task that raises the alert without waiting for the next backup, and starts the recovery.
func (b *Backups) checkNewer(ctx context.Context) (time.Duration, error) {
	if err := b.recoverIfReverted(ctx); err != nil {
		return 0, err
	}

	to, dial, ok := b.target(link.Bulk)
	if !ok {
		return task.UntilWoken, b.compareLatest(time.Time{})
	}
	destination := to + " " + BucketURL(b.state)
	if !b.isNewerCheckDue.Swap(false) && b.newerChecked == destination {
		return task.UntilWoken, nil
	}
	b.newerChecked = ""
	if b.findNewer(ctx, dial) != nil { // the next backup reports the failure
		return retry, nil
	}
	b.newerChecked = destination
	return task.UntilWoken, nil
}

// claimDestination must be called before a backup with the given time writes to a destination.
func (b *Backups) claimDestination(ctx context.Context, at time.Time, dial Dial) error {
	if err := b.checkNoTwin(); err != nil {
		return err
	}
	err := b.findNewer(ctx, dial)
	if err := cmp.Or(b.checkNotHeld(), err); err != nil {
		return err
	}
	b.isKnownAssumed.Store(false)
	return b.markKnown(at)
}

// claimPiece records and returns the time of a tail's next piece. The caller has compared the destination's times.
func (b *Backups) claimPiece() (at time.Time, err error) {
	b.isKnownAssumed.Store(false)
	now := b.Company.Now().Round(0)
	err = b.Record.Update(func(r *record.Record) {
		at = later(now, r.KnownBackup.Add(time.Nanosecond))
		if !r.NewerBackup.After(r.KnownBackup) { // a hold that has just begun stays
			r.KnownBackup = at
		}
	})
	return at, cmp.Or(err, b.checkNotHeld())
}

// checkNoTwin is needed because a folder or a bucket cannot refuse twins, as an office does.
func (b *Backups) checkNoTwin() error {
	err := b.Gate.Check()
	if errors.Is(err, gate.ErrTwins) {
		return apitypes.Errorf(apitypes.Conflict, "backup.twins", "Two machines are running as %s.", b.Offices.Name()).
			WithNext("Switch off the copy. The other machine then continues by itself within a minute.")
	}
	return err
}

// checkNotHeld returns an error while there is a newer backup.
func (b *Backups) checkNotHeld() error {
	newer := b.HeldFor()
	if newer.IsZero() {
		return nil
	}
	c := b.heldCondition(newer)
	return apitypes.Errorf(apitypes.Conflict, "backup.held", "%v", c.TextPhrase()).WithNext("%v", c.NextPhrase())
}

func (b *Backups) heldCondition(newer time.Time) alerts.Condition {
	name := b.Offices.Name()
	return alerts.Criticalf(alerts.BackupHeld, "", "The backup of %s (backup time: %s) is newer than the office's disk. "+
		"To protect it, the office makes no new backups.", name, apitypes.FormatTime(newer, b.Company.Now())).
		WithNext("To keep that mail, run: posthouse recover %s. To discard it, run: posthouse restore %s --decline.", name, name)
}

type newerQuery struct {
	// Releases, unless zero, is the time of a backup that was restored or declined.
	Releases time.Time `json:"releases,omitzero"`
}

// newerCall returns the time of the newer backup that an office still keeps, or zero.
var newerCall = peer.Call[newerQuery, time.Time]{Path: "/offices/backup/newer", From: peer.Candidates, MaxBytes: 1 << 10,
	Timeout: api.OfficeTimeout}

func (b *Backups) serveNewer(_ context.Context, _ peer.Caller, q newerQuery) (time.Time, error) {
	wasHeld := !b.HeldFor().IsZero()
	if err := b.markKnown(q.Releases); err != nil {
		return time.Time{}, err
	}
	newer := b.HeldFor()
	if wasHeld && newer.IsZero() {
		b.set(func(is *apitypes.OfficeBackup) { is.Error = "" })
		b.abandonTails()
	}
	return newer, nil
}

func (b *Backups) askNewer(ctx context.Context, office mesh.NodeID, q newerQuery) (time.Time, error) {
	return newerCall.Local(b.serveNewer).Do(ctx, b.Offices, office, q)
}

// Newer returns the time of the backup that is newer than an office's disk and holds back its backups, or zero if there is none.
func (b *Backups) Newer(ctx context.Context, office mesh.NodeID) (time.Time, error) {
	return b.askNewer(ctx, office, newerQuery{})
}

// ReleaseNewer lets an office replace its backup with the given time, which has been restored or declined.
func (b *Backups) ReleaseNewer(ctx context.Context, office mesh.NodeID, at time.Time) error {
	_, err := b.askNewer(ctx, office, newerQuery{Releases: at})
	return err
}
