package backup

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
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

func (b *Backups) isKnownDamaged(dir string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.stored[dir].isDamaged
}

// isLatestDamaged looks for the files of a brief summary. The other files are checked by the drill and the pruning.
func (s *Store) isLatestDamaged(dir string, x Summary) bool {
	isMissing := func(file string) bool {
		_, err := s.FS.Stat(filepath.Join(dir, file))
		return errors.Is(err, fs.ErrNotExist)
	}
	isKnown := s.isKnownDamaged != nil && s.isKnownDamaged(dir)
	return isKnown || slices.ContainsFunc(x.Files, isMissing) && s.readTime(dir).Equal(x.At) // unless a commit has replaced it
}

const damagedText = "The backup has missing or damaged files, which the next backup sends again."

// repair shows that this office's backup is damaged, and schedules another.
func (b *Backups) repair() {
	b.mu.Lock()
	isShown := b.is.Error == damagedText
	b.mu.Unlock()

	if !isShown {
		b.set(func(is *apitypes.OfficeBackup) { is.Error = damagedText })
		b.BackUpSoon()
	}
}

// markMissing corrects the status of each office whose storing office has responded, and has no backup of it or a damaged one.
func (b *Backups) markMissing(offices []apitypes.OfficeBackup) {
	for i, o := range offices {
		keeper := slices.IndexFunc(offices, func(k apitypes.OfficeBackup) bool { return k.Office == o.To })
		x, isKnown := b.state.NodeByName(o.Office)
		if keeper < 0 || !isKnown || o.At.IsZero() {
			continue
		}

		stored := offices[keeper].Stored
		j := slices.IndexFunc(stored, func(k apitypes.StoredBackup) bool { return k.Node == x.ID })
		isRecent := b.Company.Now().Sub(o.At).Abs() < api.OfficeTimeout // it may have ended between the two replies
		switch {
		case isRecent:
		case j < 0:
			setMissing(&offices[i])
		case len(stored[j].Points) > 0 && stored[j].Points[len(stored[j].Points)-1].IsDamaged:
			offices[i].Error = cmp.Or(o.Error, damagedText)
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
