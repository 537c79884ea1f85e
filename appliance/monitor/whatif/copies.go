package whatif

import (
	"cmp"
	"slices"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
)

const (
	// currentLag is how far a current replica or continuous backup may be behind.
	currentLag = time.Minute
	// backupInterval is the time between two nightly backups.
	backupInterval = 24 * time.Hour
	// backupOverdue is the age at which a nightly backup has missed a night.
	backupOverdue = 36 * time.Hour
)

// incompleteReplicas returns the number of the lost office's mailboxes that a failover would leave behind.
func (f fault) incompleteReplicas() int {
	c := f.lost.Copies
	if c.Replicas == apitypes.ReplicasOff || c.Replicas == apitypes.ReplicasUnplaced {
		return f.lost.Mailboxes
	}
	return max(c.Incomplete, f.lost.Mailboxes-c.Mailboxes) // the office's report may be older than a mailbox
}

func (f fault) areReplicasUnknown() bool {
	return f.lost.Copies.Replicas == apitypes.ReplicasUnknown || f.lost.Copies.IsReplicaUnknown
}

func (f fault) hasCompleteReplicas() bool {
	return !f.areReplicasUnknown() && f.incompleteReplicas() == 0
}

// stored describes the mail in the destroyed office's mailboxes. It gives the loss at the worst time of an ordinary day, or the
// present one if that is greater.
func (f fault) stored() apitypes.Answer {
	c := f.lost.Copies
	incomplete := f.incompleteReplicas()
	lag := time.Duration(c.LagSeconds) * time.Second
	replicas := apitypes.Remedy{Code: apitypes.RemedyReplicas}

	switch {
	case f.lost.Mailboxes == 0:
		return answer("stored.empty", note, phrase.New("It stores no mailboxes."))
	case f.areReplicasUnknown():
		return advise("stored.unknown", unknown, phrase.New("The state of its replicas is unknown."), replicas)
	case incomplete >= f.lost.Mailboxes:
		return f.storedWithoutReplicas()
	case incomplete > 0:
		text := phrase.Plural("%d mailbox has no complete replica.|%d mailboxes have no complete replica.", incomplete)
		return advise("stored.incomplete", warning, text, replicas)
	case c.Replicas == apitypes.ReplicasHomeDown:
		since := apitypes.FormatTime(c.ReplicatedUntil, f.Now)
		text := phrase.New("Mail that it has stored since %s would be lost, because it is unreachable.", since)
		return aged(advise("stored.home-down", warning, text, at(apitypes.RemedyInspectOffice, f.lost)), f.Now.Sub(c.ReplicatedUntil))
	case c.Replicas == apitypes.ReplicasDiverged:
		return advise("stored.diverged", warning, phrase.New("Some of its mailboxes and their replicas have diverged."), replicas)
	case c.Replicas != apitypes.ReplicasReplicating:
		return aged(advise("stored.interrupted", warning, phrase.New("Its replicas are not being updated."), replicas), lag)
	case lag > currentLag:
		text := phrase.New("Up to %s of mail is lost, because its replicas are behind.", apitypes.FormatDuration(lag))
		return aged(advise("stored.behind", warning, join(text, f.copyLimit(f.lost.Failover.To)), replicas), lag)
	}
	text := phrase.New("About a minute of mail is at risk, because it has current replicas.")
	return aged(answer("stored.replicated", ok, join(text, f.copyLimit(f.lost.Failover.To))), lag)
}

// addCopy returns the next step toward a current copy of the lost office's mail, which has no replica.
func (f fault) addCopy() apitypes.Remedy {
	c := f.lost.Copies
	keepers := f.others.candidates().where(func(o *Office) bool { return !o.IsRelay })
	switch {
	case !c.HasNoCopy && (c.IsBackupMissing || c.Continuous != nil):
		return apitypes.Remedy{Code: apitypes.RemedyBackups}
	case c.Replicas == apitypes.ReplicasOff && len(keepers) > 0, c.HasNoCopy && !f.HasBackups:
		return apitypes.Remedy{Code: apitypes.RemedyProtect}
	case len(keepers) == 0:
		return f.addCandidate()
	}
	return apitypes.Remedy{Code: apitypes.RemedyReplicas}
}

func (f fault) storedWithoutReplicas() apitypes.Answer {
	c := f.lost.Copies
	hasNoBackup := !f.HasBackups || c.IsBackupLocal || c.BackupAt.IsZero() && !c.IsBackupUnknown
	down := f.downKeeper()
	switch {
	case c.HasNoCopy, hasNoBackup && !f.AreBackupsHidden:
		return advise("stored.none", problem, phrase.New("All of its mail is lost."), f.addCopy())
	case f.AreBackupsHidden:
		return answer("stored.hidden", unknown, phrase.New("It has no replica, and your role cannot see the state of its backup."))
	case down != nil:
		text := phrase.New("All of its mail is lost unless %s returns, which stores its backup.", down.Name)
		return advise("stored.keeper-down", problem, text, at(apitypes.RemedyInspectOffice, down))
	case c.BackupAt.IsZero(), f.isOwnUploadPending():
		return advise("stored.no-replica", problem, phrase.New("Mail that is in no backup is lost, because it has no replica."), f.addCopy())
	case c.Continuous != nil:
		return f.storedContinuously(c.Continuous)
	}

	age := f.Now.Sub(c.BackupAt)
	text := phrase.New("Up to %s of mail is lost, because it has no replica.", apitypes.FormatDuration(max(age, backupInterval)))
	text = join(text, f.meteredLine(c.BackupTo), notBackedUp(c.NewBytes))
	return aged(advise("stored.no-replica", problem, text, f.addCopy()), age)
}

// downKeeper returns the office that has the lost one's only backup, if that office is down. Otherwise it returns nil.
func (f fault) downKeeper() *Office {
	if f.Bucket != nil {
		return nil
	}
	return find(f.others.named(f.lost.Copies.BackupTo), (*Office).isDown)
}

// isOwnUploadPending reports whether the lost office's latest backup may exist only on its own machine, on the way to the bucket.
func (f fault) isOwnUploadPending() bool {
	b := f.Bucket
	return b != nil && (!b.IsKnown || b.Office == f.lost.Name && slices.Contains(b.Pending, f.lost.Name))
}

// storedContinuously describes an office that has a complete backup and a continuous one.
func (f fault) storedContinuously(c *apitypes.ContinuousBackup) apitypes.Answer {
	limit := f.copyLimit(c.To)
	isKeeperDown := slices.ContainsFunc(f.others.named(c.To), (*Office).isDown)
	switch {
	case !c.BehindSince.IsZero():
		since := apitypes.FormatTime(c.BehindSince, f.Now)
		text := phrase.New("Mail that it has stored since %s is lost, because its continuous backup is behind.", since)
		text = join(text, notBackedUp(c.WaitingBytes), limit)
		return aged(advise("stored.backup-behind", warning, text, f.addCopy()), f.Now.Sub(c.BehindSince))
	case c.Error != "", isKeeperDown:
		text := phrase.New("New mail is at risk, because its continuous backup is interrupted.")
		return advise("stored.backup-interrupted", warning, join(text, notBackedUp(c.WaitingBytes)), f.addCopy())
	}
	text := phrase.New("About a minute of mail is at risk, because it is backed up continuously.")
	return aged(answer("stored.continuous", ok, join(text, limit)), currentLag)
}

// notBackedUp gives the size of a loss, because its duration hides years of imported mail. It returns nil for 0.
func notBackedUp(bytes int64) *phrase.Message {
	if bytes <= 0 {
		return nil
	}
	return phrase.New("Right now, %s of received and imported mail is in no backup.", apitypes.FormatSize(bytes))
}

// copyLimit names the lowest copy limit between the lost office and the one that stores its copy, or returns nil.
// A limit counts also outside its hours.
func (f fault) copyLimit(keeper string) *phrase.Message {
	limited := f.ends(keeper).where(func(o *Office) bool { return o.CopyLimit != nil })
	if len(limited) == 0 {
		return nil
	}
	o := slices.MinFunc(limited, func(a, b *Office) int { return cmp.Compare(a.CopyLimit.BitsPerSecond, b.CopyLimit.BitsPerSecond) })
	return phrase.New("The copy limit of %s (%s) widens the loss after large messages and imports.", o.Name, o.CopyLimit.String())
}

// meteredLine names the metered lines that keep the lost office's backup nightly, or returns nil.
func (f fault) meteredLine(keeper string) *phrase.Message {
	metered := f.ends(keeper).where(func(o *Office) bool { return o.IsMetered })
	if len(metered) == 0 {
		return nil
	}
	return phrase.New("Its backup is only nightly, because of the metered line at %s.", metered.names())
}

// ends returns the lost office and the one that stores its copy. It returns nil for a folder, to which no line leads.
func (f fault) ends(keeper string) offices {
	all := f.others.named(keeper)
	if len(all) == 0 {
		return nil
	}
	return append(all, f.lost)
}

func aged(a apitypes.Answer, age time.Duration) apitypes.Answer {
	a.AgeSeconds = int64(max(age, 0) / time.Second)
	return a
}

// queued describes the destroyed office's queue and quarantine.
func (f fault) queued() (all []apitypes.Answer) {
	waiting := f.lost.Waiting
	switch {
	case !f.HasQueues:
		return nil
	case f.lost.IsLocked:
		return append(all, answer("queued.locked", unknown, phrase.New("Its queue is unknown, because it is locked.")))
	case waiting == nil && f.lost.isDown():
		return append(all, f.unreachable("queued.unreachable", func(since string) *phrase.Message {
			return phrase.New("Its queue is unknown: it has been unreachable since %s.", since)
		}))
	case waiting == nil:
		return append(all, answer("queued.unknown", unknown, phrase.New("Its queue is unknown: it has not responded, or runs an older version.")))
	case waiting.Total() == 0 && waiting.Protected > 0:
		return append(all, answer("queued.copied", ok, phrase.New("All mail that is queued or quarantined there has a second copy.")))
	case waiting.Total() == 0:
		return append(all, answer("queued.none", ok, phrase.New("No mail is queued or quarantined there now.")))
	}

	if waiting.Queued > 0 {
		text := phrase.Plural("%d queued message has no second copy.|%d queued messages have no second copy.", waiting.Queued)
		all = append(all, advise("queued.waiting", warning, text, at(apitypes.RemedyQueue, f.lost)))
	}
	if waiting.Quarantined > 0 {
		text := phrase.Plural("%d quarantined message has no second copy.|%d quarantined messages have no second copy.", waiting.Quarantined)
		all = append(all, advise("queued.quarantined", warning, text, at(apitypes.RemedyQuarantine, f.lost)))
	}
	return all
}

// backup describes the destroyed office's backup, if it needs one and the caller may know.
func (f fault) backup() []apitypes.Answer {
	c := f.lost.Copies
	if c.Office == "" || f.AreBackupsHidden {
		return nil
	}

	backups := apitypes.Remedy{Code: apitypes.RemedyBackups}
	down := f.downKeeper()
	var a apitypes.Answer
	switch {
	case !f.HasBackups:
		a = advise("backup.off", warning, phrase.New("Backups are off."), apitypes.Remedy{Code: apitypes.RemedyProtect})
	case c.IsBackupLocal:
		a = advise("backup.local", warning, phrase.New("Its backup is on the same machine."), backups)
	case c.IsBackupUnknown:
		a = advise("backup.unknown", unknown, phrase.New("The state of its backup is unknown."), backups)
	case c.IsBackupMissing:
		a = advise("backup.gone", problem, phrase.New("Its backup is missing from the backup location."), backups)
	case down != nil:
		text := phrase.New("Its backup is at %s, which is unreachable.", down.Name)
		a = advise("backup.unreachable", warning, text, at(apitypes.RemedyInspectOffice, down))
	case c.BackupAt.IsZero():
		a = advise("backup.missing", warning, phrase.New("It has no backup yet."), backups)
	default:
		age := f.Now.Sub(c.BackupAt)
		a = aged(f.existingBackup(age), age)
	}
	return []apitypes.Answer{a}
}

// existingBackup describes a backup on another machine. If there is a bucket, the backup counts only once it is there.
func (f fault) existingBackup(age time.Duration) apitypes.Answer {
	backups := apitypes.Remedy{Code: apitypes.RemedyBackups}
	ageText := apitypes.FormatDuration(age)
	checkedAt := f.lost.Copies.BackupCheckedAt
	isVerified := !checkedAt.IsZero()

	if b := f.Bucket; b != nil {
		_, hasProblem := b.Health.Problem()
		switch {
		case !b.IsKnown:
			return advise("backup.unknown", unknown, phrase.New("The state of the bucket is unknown."), backups)
		case hasProblem:
			return advise("backup.damaged", warning, phrase.New("The bucket cannot be restored completely."), backups)
		case slices.Contains(b.Pending, f.lost.Name) || b.Error != "":
			return advise("backup.pending", warning, phrase.New("The bucket is not up to date."), backups)
		}
		isVerified = b.Health.VerifiedBytes > 0
	}

	switch {
	case age >= backupOverdue:
		return advise("backup.old", warning, phrase.New("Its backup is %s old, so it has missed a night.", ageText), backups)
	case !isVerified:
		text := phrase.New("Its backup is %s old, and not verified.", ageText)
		return advise("backup.unverified", warning, text, apitypes.Remedy{Code: apitypes.RemedyVerify})
	case f.Bucket != nil:
		return answer("backup.verified", ok, phrase.New("Its backup is %s old, and %d%% verified.", ageText, f.Bucket.Health.VerifiedPercent()))
	}
	sinceCheck := apitypes.FormatDuration(f.Now.Sub(checkedAt))
	return answer("backup.verified", ok, phrase.New("Its backup is %s old. The last verification was %s ago.", ageText, sinceCheck))
}
