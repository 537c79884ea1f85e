package backup

import (
	"cmp"
	"errors"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/mailstore/log"
	"posthouse/transport/link"
)

const (
	// behindAfter is the loss that the status accepts without saying so.
	behindAfter = time.Minute
	// alertAfter keeps a restart of the storing office from raising an alert.
	alertAfter = 10 * time.Minute
)

// explainTailFailure returns nil if err is.
func explainTailFailure(err error, to string) *phrase.Message {
	e, isForUser := errors.AsType[*apitypes.Error](err)
	switch {
	case err == nil:
		return nil
	case isForUser:
		return e.TextPhrase()
	case needsBackup(err), errors.Is(err, errNoBase), errors.Is(err, errBaseChanged):
		return phrase.New("The continuous backup waits for the next complete backup.")
	case errors.Is(err, link.ErrUnreachable):
		return phrase.New("%s, which stores the backup, is unreachable.", to)
	case errors.Is(err, ErrFull):
		return phrase.New("There is not enough disk space for the backup at %s.", to)
	}
	return phrase.New("%s", apitypes.FormatSentence(err.Error()))
}

// needsBackup reports whether an error lasts until the next complete backup.
func needsBackup(err error) bool { return isFinal(err) || errors.Is(err, errOtherKey) }

// behindSince returns the time after which changes may be missing from the backup, or zero if that is less than limit ago.
// lastBackup is the time of the last complete backup.
func (p tailProgress) behindSince(lastBackup, now time.Time, limit time.Duration) time.Time {
	if p.since.IsZero() || lastBackup.IsZero() {
		return time.Time{}
	}

	safeAt := cmp.Or(p.completeAt, lastBackup)
	isStarting := p.completeAt.IsZero() && now.Sub(p.since) < limit && (p.problem == nil || limit > behindAfter)
	if isStarting || now.Sub(safeAt).Abs() < limit {
		return time.Time{}
	}
	return safeAt
}

func (c *continuous) currentProgress() tailProgress {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.progress
}

// continuousStatus returns nil if this office has no continuous backup.
func (b *Backups) continuousStatus(lastBackup time.Time) *apitypes.ContinuousBackup {
	if b.PublicKey() == "" || !b.needsTail() {
		return nil
	}

	p := b.continuous.currentProgress()
	status := &apitypes.ContinuousBackup{BehindSince: p.behindSince(lastBackup, b.Company.Now(), behindAfter)}
	status.To, _ = b.continuousTarget()
	if p.hasEnded && !lastBackup.IsZero() {
		status.BehindSince = cmp.Or(p.completeAt, lastBackup)
	}
	if status.BehindSince.IsZero() {
		return status
	}

	if p.problem != nil {
		status.Error = p.problem.String()
	}
	if p.end != (log.Cursor{}) {
		status.WaitingBytes = b.Store.Journal().BytesAfter(p.end)
	}
	return status
}

func (b *Backups) continuousConditions(add func(alerts.Condition)) {
	b.mu.Lock()
	lastBackup := b.is.At
	b.mu.Unlock()

	p := b.continuous.currentProgress()
	now := b.Company.Now()
	since := p.behindSince(lastBackup, now, alertAfter)
	if since.IsZero() || !b.HeldFor().IsZero() { // a hold has its own alert
		return
	}

	cause := cmp.Or(p.problem, phrase.New("The line or the copy limit is too slow for the new mail."))
	at := apitypes.FormatTime(since, now)
	add(alerts.Warningf(alerts.BackupBehind, "", "Changes at this office since %s are not backed up. %v", at, cause).
		WithNext("Check the line and the backup location. If they work, start a complete backup: posthouse backup now"))
}
