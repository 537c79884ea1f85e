package restore

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/task"
	"posthouse/appliance/data/replicas"
	"posthouse/mesh"
	"posthouse/transport/queue"
)

// A revert to an older copy of the disk brings back what a restore does, so it gets the same record and report. No office
// knows what was removed after the copy, so the report lists all that is in effect.

const (
	// revertFile holds at most one restoreRecord.
	revertFile = "revert.json"
	// reviewInterval is how often the alert's forwarding and list members are read again, and reviewRetry how soon after a failure.
	reviewInterval = 5 * time.Minute
	reviewRetry    = 15 * time.Second
)

// revertState describes a revert that no administrator has acknowledged.
type revertState struct {
	records  recordStore
	noted    task.Signal
	reviewed atomic.Pointer[apitypes.RestoreReport] // the last result of reviewRevert
}

// NoteRevert starts the report and the alert about this office's revert to a copy of its disk. The copy was made after
// copiedAfter, which is zero if that is unknown. It must be called before the domain state is fetched again.
func (rs *Restorer) NoteRevert(copiedAfter time.Time) error {
	self, now := rs.Offices.Self(), rs.Company.Now()
	r := restoreRecord{Owner: self, Node: self, Office: rs.Offices.Name(), BackupTime: copiedAfter, RestoredAt: now, LostAt: now,
		Mailboxes: hostedAt(rs.Company.State(), self)}
	defer rs.Lifecycle.Changes.Send()
	defer rs.revert.noted.Notify()
	return rs.revert.records.update(func(earlier []restoreRecord) []restoreRecord {
		for _, x := range earlier { // its acknowledgment may have been lost with this revert
			if !x.IsRecovered && x.BackupTime.Before(r.BackupTime) {
				r.EarlierCopyTime = cmp.Or(x.EarlierCopyTime, x.BackupTime)
			}
			maps.Copy(r.Mailboxes, x.Mailboxes)
		}
		return []restoreRecord{r}
	})
}

// recoveredCall tells a reverted office that posthouse recover has completed.
var recoveredCall = peer.Call[peer.None, peer.None]{Path: "/offices/restore/recovered", From: peer.Candidates, MaxBytes: 1,
	Timeout: api.OfficeTimeout}

// NoteRecovered makes the alert about an office's revert say that its mail has been added.
func (rs *Restorer) NoteRecovered(ctx context.Context, office mesh.NodeID) error {
	_, err := recoveredCall.Local(rs.serveRecovered).Do(ctx, rs.Offices, office, peer.None{})
	return err
}

func (rs *Restorer) serveRecovered(context.Context, peer.Caller, peer.None) (peer.None, error) {
	if len(rs.revert.records.list()) == 0 {
		return peer.None{}, nil
	}
	defer rs.Lifecycle.Changes.Send()
	return peer.None{}, rs.revert.records.update(func(records []restoreRecord) []restoreRecord {
		for i := range records {
			records[i].IsRecovered = true
		}
		return records
	})
}

// AcknowledgeRevert deletes the report about this office's revert, which ends its alert.
func (rs *Restorer) AcknowledgeRevert() error {
	return rs.revert.records.update(func([]restoreRecord) []restoreRecord { return nil })
}

// reviewRevert returns the report about this office's revert, or false if there is none.
func (rs *Restorer) reviewRevert(ctx context.Context) (apitypes.RestoreReport, bool) {
	records := rs.revert.records.list()
	if len(records) == 0 {
		return apitypes.RestoreReport{}, false
	}
	report := rs.review(ctx, records[0])
	report.IsRevert = true
	rs.revert.reviewed.Store(&report)
	return report, true
}

// watchRevert is the step of the task that keeps the names in the alert current.
func (rs *Restorer) watchRevert(ctx context.Context) (time.Duration, error) {
	report, ok := rs.reviewRevert(ctx)
	switch {
	case !ok:
		return task.UntilWoken, nil
	case len(report.Unreachable) > 0:
		return reviewRetry, nil
	}
	return reviewInterval, nil
}

// revertConditions adds the alert that says what is missing after a revert, where it still exists, and what has come back.
func (rs *Restorer) revertConditions(add func(alerts.Condition)) {
	records := rs.revert.records.list()
	if len(records) == 0 {
		return
	}
	report := rs.report(records[0])
	report.IsRevert = true
	text := []*phrase.Message{phrase.For(report.Describe(rs.Company.Now()), nil)}
	var next []*phrase.Message
	if rs.Lifecycle.CheckStarted() == nil {
		copies := rs.describeNewerCopies()
		if len(copies) == 0 && records[0].IsRecovered {
			text[0] = phrase.New("%s was reverted to an older copy of its disk, and has been recovered from its backup or replicas.", report.Office)
		}
		text = append(text, copies...)
		if len(copies) > 0 {
			next = append(next, phrase.New("To keep that mail, run: posthouse recover %s.", report.Office))
		} else {
			text = append(text, phrase.New("At present, no backup or replica is known to have more."))
		}
		if rs.hasHeldMail() {
			next = append(next, phrase.New("Outgoing external mail that may already have been sent is on hold. "+
				"Review it with posthouse queue list, then release or delete it."))
		}
	}
	if at := records[0].EarlierCopyTime; !at.IsZero() {
		text = append(text, phrase.New("That copy was made after an earlier revert, to the state of %s.",
			apitypes.FormatTime(at, rs.Company.Now())))
	}
	if reviewed := rs.revert.reviewed.Load(); reviewed != nil && reviewed.LostAt.Equal(report.LostAt) {
		text = append(text, describeRecipients(reviewed)...)
	}
	text = append(text, phrase.New("Mail clients will download their mailboxes again."))
	next = append(next, phrase.New("Review the forwarding, shares and list members: posthouse backup report."))
	next = append(next, phrase.New("Then end this alert: posthouse office acknowledge %s.", report.Office))
	add(alerts.Criticalf(alerts.RolledBack, "", "%v", joinSentences(text)).WithNext("%v", joinSentences(next)).WithSince(report.LostAt.UTC()))
}

// describeNewerCopies names the backup and the replicas that have data which this office lacks.
func (rs *Restorer) describeNewerCopies() (text []*phrase.Message) {
	if at := rs.Backups.HeldFor(); !at.IsZero() {
		text = append(text, phrase.New("The backup of %s is newer.", apitypes.FormatTime(at, rs.Company.Now())))
	}
	var diverged []mesh.MailboxID
	for _, r := range rs.OutgoingReplicas() {
		if r.State == replicas.Diverged {
			diverged = append(diverged, r.Mailbox)
		}
	}
	var addresses []string
	for _, u := range rs.users(diverged) {
		addresses = append(addresses, u.Address)
	}
	if len(addresses) > 0 {
		text = append(text, phrase.New("The replicas of these mailboxes may be newer: %s.", apitypes.FormatList(addresses)))
	}
	return text
}

// hasHeldMail also returns true if the queue cannot be read.
func (rs *Restorer) hasHeldMail() bool {
	queues, err := rs.Store.Queue().List()
	return err != nil || slices.ContainsFunc(queues, func(q queue.DestRow) bool { return q.Held > 0 })
}

// describeRecipients names the external forwarding and the list members of a report.
func describeRecipients(r *apitypes.RestoreReport) (text []*phrase.Message) {
	var targets, members []string
	isNamed := map[string]bool{}
	for _, ref := range r.Review {
		if ref.Kind == apitypes.RefForwarding || ref.Kind == apitypes.RefRuleForward {
			targets = append(targets, ref.Target)
		}
	}
	for _, list := range r.Lists {
		for _, address := range list.Members {
			if !isNamed[address] {
				isNamed[address] = true
				members = append(members, address)
			}
		}
	}
	slices.Sort(targets)
	if len(targets) > 0 {
		text = append(text, phrase.New("Forwarding to these addresses is set up, even if it was removed after the copy: %s.",
			apitypes.FormatList(slices.Compact(targets))))
	}
	if len(members) > 0 {
		text = append(text, phrase.New("Mailing lists have these members, even if they were removed after the copy: %s.",
			apitypes.FormatList(members)))
	}
	return text
}

// joinSentences returns one message with all of the given ones.
func joinSentences(sentences []*phrase.Message) *phrase.Message {
	var args []any
	for _, s := range sentences {
		args = append(args, s)
	}
	return phrase.New(strings.TrimSpace(strings.Repeat("%v ", len(args))), args...)
}
