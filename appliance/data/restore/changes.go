package restore

import (
	"context"
	"fmt"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/data/backup"
	"posthouse/mesh"
	"posthouse/transport/link"
)

// The restore of a whole office adds the continuous backup to the nightly one, if the office has lost those changes.

// asOf returns the time up to which the backup has all of the office's data.
func (b *keptBackup) asOf() time.Time {
	return latest(b.kept.At, b.changes.CompleteAt()).In(b.kept.At.Location())
}

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// addChanges sets src.changes if the request reads the continuous backup. One for an office that still has those changes does
// not, because it is meant to undo today's deletions, which the continuous backup has too.
func (rs *Restorer) addChanges(ctx context.Context, r apitypes.RestoreRequest, src *keptBackup) (err error) {
	if r.User != "" || r.IsEarlier() {
		return nil
	}
	x, isOurs := rs.Company.State().Node(src.of)
	isRunning := isOurs && x.Member()
	if isRunning {
		newer, err := rs.Backups.Newer(ctx, src.of)
		isRunning = err == nil && newer.IsZero()
	}
	if isRunning && src.of != rs.Offices.Self() {
		return nil
	}

	dial := src.dial
	if r.ChangesFromOffice {
		dial = rs.Incoming.Dial
	}
	if src.changes, err = rs.findChanges(ctx, *src, dial); err != nil {
		return fmt.Errorf("search for the continuous backup: %w", err)
	}
	if isOurs && src.changes.IsEmpty() && backup.BucketURL(rs.Company.State()) != "" {
		rs.askKeepers(ctx, src)
	}

	if isRunning && rs.Backups.Continues(src.changes) { // it does not after a restore from an earlier day, or damage
		src.changes, src.silentKeeper = backup.Tail{}, ""
	}
	return nil
}

func (rs *Restorer) findChanges(ctx context.Context, src keptBackup, dial backup.Dial) (backup.Tail, error) {
	ctx, cancel := context.WithTimeout(ctx, backup.BucketTimeout)
	defer cancel()
	return backup.FindTail(ctx, src.of, src.kept.At, rs.counting(dial))
}

// askKeepers searches for the continuous backup of a bucket's writer. Any office could forge one, so of the branch-only offices
// it asks only the one that the backup itself names.
func (rs *Restorer) askKeepers(ctx context.Context, src *keptBackup) {
	var keeper mesh.NodeID
	if then, err := openLost(ctx, *src); err == nil && backup.IsContinuous(then.company, src.of) { // the restore reports an error
		if x, ok := backup.ContinuousKeeperOf(then.company, src.of); ok {
			keeper = x.ID
		}
	}

	for _, x := range placement.Offices(rs.Company.State()) {
		if !x.Candidate() && x.ID != keeper {
			continue
		}
		found, err := backup.Tail{}, link.ErrUnreachable
		if rs.Offices.IsReachable(x.ID) {
			found, err = rs.findChanges(ctx, *src, rs.Backups.Dialer(x.ID))
		}
		if found.SentAt().After(src.changes.SentAt()) {
			src.changes = found
		}
		if x.ID == keeper && err != nil {
			src.silentKeeper = x.Name
		}
	}
}

// expectChanges handles the restore of a machine from a bucket alone. If another office has its later changes, it returns a
// warning, and makes the restored office keep them until an administrator has added or declined them.
func expectChanges(r apitypes.RestoreRequest, src keptBackup, o *lostOffice) (warning string, err error) {
	keeper, hasKeeper := backup.ContinuousKeeperOf(o.company, src.of)
	isMissed := apitypes.IsBucketURL(r.From) && !r.IsEarlier() && !r.ChangesFromOffice
	if !isMissed || !hasKeeper || !backup.IsContinuous(o.company, src.of) {
		return "", nil
	}

	return fmt.Sprintf("The changes since this backup are at %s. To add their mail after the restore, run: posthouse recover %s",
		keeper.Name, o.self.Name), o.AwaitTail(src.kept.At)
}
