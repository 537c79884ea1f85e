package whatif

import (
	"slices"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
)

const (
	// maxLag is the lag from which replicas raise an alert.
	maxLag = time.Hour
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

// stored describes the mail in the destroyed office's mailboxes.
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
	case lag > maxLag:
		text := phrase.New("Up to %s of mail is lost, because its replicas are behind.", apitypes.FormatDuration(lag))
		return aged(advise("stored.behind", warning, text, replicas), lag)
	case lag > 0:
		return aged(answer("stored.replicated", ok, phrase.New("At most %s of stored mail is lost.", apitypes.FormatDuration(lag))), lag)
	}
	return answer("stored.replicated", ok, phrase.New("Its mailboxes have current replicas."))
}

func (f fault) storedWithoutReplicas() apitypes.Answer {
	c := f.lost.Copies
	keepers := f.others.candidates().where(func(o *Office) bool { return !o.IsRelay })
	remedy := apitypes.Remedy{Code: apitypes.RemedyReplicas}
	switch {
	case c.Replicas == apitypes.ReplicasOff && (len(keepers) > 0 || c.HasNoCopy):
		remedy.Code = apitypes.RemedyProtect
	case len(keepers) == 0:
		remedy = f.addCandidate()
	}

	hasNoBackup := !f.HasBackups || c.IsBackupLocal || c.BackupAt.IsZero() && !c.IsBackupUnknown
	isBucketBehind := f.Bucket != nil && (!f.Bucket.IsKnown || slices.Contains(f.Bucket.Pending, f.lost.Name))
	switch {
	case c.HasNoCopy, hasNoBackup && !f.AreBackupsHidden:
		return advise("stored.none", problem, phrase.New("All of its mail is lost."), remedy)
	case c.BackupAt.IsZero(), isBucketBehind:
		return advise("stored.no-replica", problem, phrase.New("Mail that is in no backup is lost, because it has no replica."), remedy)
	}
	age := f.Now.Sub(c.BackupAt)
	text := phrase.New("Up to %s of mail is lost, because it has no replica.", apitypes.FormatDuration(age))
	return aged(advise("stored.no-replica", problem, text, remedy), age)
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
	var a apitypes.Answer
	switch {
	case !f.HasBackups:
		a = advise("backup.off", warning, phrase.New("Backups are off."), apitypes.Remedy{Code: apitypes.RemedyProtect})
	case c.IsBackupLocal:
		a = advise("backup.local", warning, phrase.New("Its backup is on the same machine."), backups)
	case c.IsBackupUnknown:
		a = advise("backup.unknown", unknown, phrase.New("The state of its backup is unknown."), backups)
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
