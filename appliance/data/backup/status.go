package backup

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/appliance/core/laststatus"
	"posthouse/transport/link"
)

// lastBackup is the part of this office's backup status that outlasts a restart.
type lastBackup struct {
	IsKnown   bool      `json:"known"`
	IsMissing bool      `json:"missing,omitempty"`
	At        time.Time `json:"at,omitzero"`
	To        string    `json:"to,omitempty"`
	Key       string    `json:"key,omitempty"` // the public key
	Error     string    `json:"error,omitempty"`
}

const lastBackupKey laststatus.Key[lastBackup] = "backup"

// restoreStatus loads and returns the status from before the restart.
func (b *Backups) restoreStatus() lastBackup {
	last := lastBackupKey.Get(b.LastStatus)

	b.mu.Lock()
	b.is.IsUnknown = !last.IsKnown
	b.is.IsMissing = last.IsMissing
	b.is.At = last.At
	b.is.To = last.To
	b.is.Error = last.Error
	b.key = last.Key
	b.mu.Unlock()

	if b.PublicKey() != "" {
		b.judge()
	}
	return last
}

// set changes and stores the status. It calls edit with b.mu held.
func (b *Backups) set(edit func(*apitypes.OfficeBackup)) {
	b.mu.Lock()
	edit(&b.is)
	if b.key != "" { // otherwise the status may not have been restored yet
		lastBackupKey.Set(b.LastStatus, lastBackup{IsKnown: !b.is.IsUnknown, IsMissing: b.is.IsMissing, At: b.is.At, To: b.is.To,
			Key: b.key, Error: b.is.Error})
	}
	b.mu.Unlock()

	b.Lifecycle.Changes.Send()
}

// noteListed records the backup that a destination has, which may be none.
func (b *Backups) noteListed(to string, x Summary) {
	b.mu.Lock()
	isKnown := b.is.To == to && b.is.At.Equal(x.At) && !b.is.IsUnknown
	hadBackup := b.is.To == to && !b.is.At.IsZero()
	b.start = x.Start
	b.mu.Unlock()
	if x.Tail != b.continuous.currentProgress().sent && b.writerSettings() == "" { // an idle office would not notice a lost tail
		b.continuous.isStale.Store(true)
	}
	if isKnown {
		return
	}

	if x.At.IsZero() && hadBackup {
		b.Log.Warn("the backup and its restore points are no longer at their location", "to", to)
	}
	b.set(func(is *apitypes.OfficeBackup) {
		if x.At.After(is.At) { // the failed attempt may have been due only because this backup was unknown
			is.Error = ""
		}
		if !x.At.IsZero() {
			is.At, is.To, is.IsMissing = x.At, to, false
		} else if is.To == to {
			setMissing(is)
		}
		is.IsUnknown = false
	})
}

// judge raises an alert if the last successful backup is too old.
func (b *Backups) judge() {
	b.mu.Lock()
	is := b.is
	b.mu.Unlock()
	if is.Error == "" || b.Company.Now().Sub(is.At).Abs() < old {
		b.Alerts.Clear(alerts.BackupOverdue, "")
		return
	}
	text := phrase.New("This office has no backup yet.")
	if is.IsUnknown {
		text = phrase.New("The time of this office's last backup is unknown.")
	} else if !is.At.IsZero() {
		text = phrase.New("This office was last backed up on %s.", is.At.In(b.Company.TimeZone()).Format("2 January"))
	}
	b.Alerts.Set(alerts.Warningf(alerts.BackupOverdue, "", "%v Last attempt: %s", text, is.Error).
		WithNext("Check that the backup location is available and has free space. The backup is retried automatically."))
}

// isGone reports whether a backup location is an office that has left the company.
func (b *Backups) isGone(location string) bool {
	_, isOffice := b.state.NodeByName(location)
	return !isOffice && !filepath.IsAbs(location)
}

// OfficeStatus implements api.OfficeBackup.
func (b *Backups) OfficeStatus(ctx context.Context) (apitypes.OfficeBackup, error) {
	b.recheck()
	b.mu.Lock()
	out, isLoaded, progress, start := b.is, b.isLoaded, b.progress, b.start
	progress.BytesPerSecond = b.meter.BytesPerSecond()
	b.mu.Unlock()
	if out.Running && progress.TotalBytes > 0 {
		if x, ok := b.keeper(); ok {
			progress.LimitBitsPerSecond = b.SaturatedLimit(x.ID)
		}
		out.Progress = progress.WithEstimate()
	}
	to, dial, on := b.target(link.Bulk)
	isUnconfirmed := !isLoaded && (out.At.IsZero() || out.To == to) // in the first minute after a start
	mayHaveMoved := !out.At.IsZero() && b.isGone(out.To)
	if on && (isUnconfirmed || mayHaveMoved) && b.Lifecycle.CheckReady() == nil {
		ctx, cancel := context.WithTimeout(ctx, time.Second) // a page is waiting
		defer cancel()
		if x, err := b.describeOwn(ctx, dial); err == nil {
			if x.At.IsZero() && b.writerSettings() == "" {
				setMissing(&out)
			}
			out.At, out.To, start = x.At, to, x.Start
			out.IsUnknown = false
		}
	}
	out.IsUnknown = out.IsUnknown && on
	out.Office = b.Offices.Name()
	if err := b.checkNotHeld(); err != nil {
		out.Error = err.Error()
	}
	if DestinationOf(b.state).IsLost {
		out.Error = "No other office is available to store the backup."
	}
	if b.isGone(out.To) {
		setMissing(&out) // it was lost with the office that stored it
	}
	out.IsMissing = out.IsMissing && out.At.IsZero() && b.PublicKey() != ""
	out.Continuous = b.continuousStatus(out.At)
	if start != nil && !out.At.IsZero() {
		out.NewBytes = b.Store.Journal().BytesAfter(start.Log)
	}
	if out.At.IsZero() {
		out.To = to
	} else if to != out.To {
		out.NextDestination = to
		out.Continuous = nil // it begins after the first backup there
	}
	if on && !out.At.IsZero() {
		out.Due = next(out.At.In(b.Company.TimeZone()))
	}
	for id, x := range b.kept.All() {
		if m, ok := b.state.Node(id); ok && m.Member() {
			x.Office = m.Name // it may have been renamed since
		}
		dir := b.kept.lastDir(id)
		b.mu.Lock()
		cached := b.stored[dir]
		b.mu.Unlock()
		changes, _ := b.kept.lastFrame(dir, x.At.UnixNano()) // an unreadable tail protects nothing
		out.Stored = append(out.Stored, apitypes.StoredBackup{
			Office: x.Office, Node: id, At: x.At, Folder: b.kept.folderOf(id), Bytes: x.SizeBytes, Expires: b.earliestExpiry(id, x.At),
			ContinuousAt: timeOf(changes.State.CompleteAt),
			Points:       cached.points, UsedBytes: cached.usedBytes, PrunableAt: cached.policy.lowersAt(),
			EstimatedBytes: x.estimate(cmp.Or(b.retention(), apitypes.ProposedRetention())),
		})
	}
	if out.At.IsZero() && progress.TotalBytes > 0 { // a first backup can take weeks, and listing its files takes seconds
		out.MailBytes = progress.TotalBytes
	} else if out.At.IsZero() {
		var err error
		if out.MailBytes, err = b.estimateSizeBytes(); err != nil {
			return out, err
		}
	}
	b.describeBucket(&out)
	slices.SortStableFunc(out.Stored, func(a, b apitypes.StoredBackup) int { return strings.Compare(a.Office, b.Office) })
	return out, nil
}
