package restore

import (
	"context"
	"fmt"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/data/backup"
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

// needsChanges reports whether a request reads the continuous backup. One for a running office does not, because it is meant to
// undo today's deletions, which the continuous backup has too.
func (rs *Restorer) needsChanges(ctx context.Context, r apitypes.RestoreRequest, src keptBackup) bool {
	if r.User != "" || r.IsEarlier() {
		return false
	}
	if x, isOurs := rs.Company.State().Node(src.of); !isOurs || !x.Member() {
		return true
	}
	newer, err := rs.Backups.Newer(ctx, src.of)
	return err != nil || !newer.IsZero()
}

// findChanges sets src.changes. The office that writes a bucket has its continuous backup at another office.
func (rs *Restorer) findChanges(ctx context.Context, r apitypes.RestoreRequest, src *keptBackup) (err error) {
	find := func(dial backup.Dial) (backup.Tail, error) {
		ctx, cancel := context.WithTimeout(ctx, backup.BucketTimeout)
		defer cancel()
		return backup.FindTail(ctx, src.of, src.kept.At, dial)
	}

	dial := src.dial
	if r.ChangesFromOffice {
		dial = rs.Incoming.Dial
	}
	if src.changes, err = find(dial); err != nil {
		return fmt.Errorf("search for the continuous backup: %w", err)
	}

	state := rs.Company.State()
	if !src.changes.IsEmpty() || backup.BucketURL(state) == "" {
		return nil
	}
	keeper, _ := backup.KeeperOf(state, src.of, src.of)
	for _, x := range placement.Offices(state) {
		var found backup.Tail
		isReachable := rs.Offices.IsReachable(x.ID)
		if isReachable {
			found, err = find(rs.Backups.Dialer(x.ID))
		}
		if found.SentAt().After(src.changes.SentAt()) {
			src.changes = found
		}
		if x == keeper && (!isReachable || err != nil) {
			src.silentKeeper = x.Name
		}
	}
	return nil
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
		keeper.Name, o.self.Name), o.KnowBackupsUntil(src.kept.At)
}
