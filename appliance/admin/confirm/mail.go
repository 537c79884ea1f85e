package confirm

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/backup"
)

// ChangeArchive returns the confirmation for api.ChangeArchive. Confirmation is required if less
// mail would be archived or the retention period would be shortened.
func (b *Builder) ChangeArchive(ctx context.Context, r apitypes.ArchiveChange) (apitypes.Confirmation, error) {
	if err := b.h.Company.CheckCanAdminister(); err != nil {
		return apitypes.Confirmation{}, err
	}
	now, err := b.d.ArchiveStatus(ctx)
	if err != nil || !now.On {
		return apitypes.Confirmation{}, err
	}
	records := 0
	for _, o := range now.Offices {
		records += int(o.Records)
	}
	kept := apitypes.Pluralize(records, "record", "records")
	then := apitypes.Archive{On: r.On, ExternalOnly: r.ExternalOnly, Days: r.Days}
	switch {
	case !r.On:
		return apitypes.Confirmf("New mail will no longer be archived at any office. The existing archive (%s) will be kept.", kept).
			WithAction("Turn off archiving").WithSuccess("New mail is no longer archived."), nil
	case r.Days > 0 && (now.Days == 0 || r.Days < now.Days):
		q := apitypes.Confirmf("The archive contains %s. Records older than %s will be permanently deleted at all offices.",
			kept, apitypes.FormatRetention(r.Days)).WithAction("Shorten retention period").WithSuccess("%s", then.DescribePolicy())
		q.IsIrreversible = true
		return q, nil
	case r.ExternalOnly && !now.ExternalOnly:
		return apitypes.Confirmation{Text: "Internal mail will no longer be archived.", ActionLabel: "Stop archiving internal mail",
			SuccessMessage: then.DescribePolicy()}, nil
	}
	return apitypes.Confirmation{}, nil
}

// ChangeBackup returns the confirmation for api.ChangeBackup. Confirmation is required to turn off
// backups or replace the backup key.
func (b *Builder) ChangeBackup(ctx context.Context, r apitypes.BackupChange) (apitypes.Confirmation, error) {
	if err := b.h.Company.CheckCanAdminister(); err != nil {
		return apitypes.Confirmation{}, err
	}
	now, err := b.d.BackupStatus(ctx)
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	c := withBucket(b.backupChange(now, r), now, r)
	c = withCompression(c, now, r)
	if c, err = withLock(c, now, r); err != nil {
		return c, err
	}
	return withRestorePoints(c, now, r), nil
}

func (b *Builder) backupChange(now apitypes.Backup, r apitypes.BackupChange) apitypes.Confirmation {
	switch {
	case r.NewKey && r.To != "" && backup.IsSetupKeyUnconfirmed(b.h.Company.State()):
		q := apitypes.Confirmf("Nobody has confirmed the backup key from the company's setup, so a new key will replace it, " +
			"and all mail will be backed up again. To keep that key, cancel and confirm it first: posthouse backup confirm-key.").
			WithAction("Create new key")
		q.IsIrreversible = true
		return q
	case !now.On:
	case r.To == "":
		last := time.Time{}
		for _, o := range now.Offices {
			if !o.At.IsZero() && (last.IsZero() || o.At.Before(last)) {
				last = o.At
			}
		}
		q := apitypes.Confirmf("Without backups, an office's mail will be lost if its machine fails or is destroyed.")
		if !last.IsZero() {
			q = q.WithText("If an office's machine fails or is destroyed, all mail received since its last backup will be lost. "+
				"Existing backups will be kept; the oldest is from %s.", last.In(b.h.Company.TimeZone()).Format("2 January"))
		}
		return q.WithAction("Turn off backups").WithSuccess("Backups are turned off. Existing backups have been kept.")
	case r.NewKey:
		q := apitypes.Confirmf("The old key will stop working. All mail at %s will be backed up again with the new key. "+
			"You cannot restore from a backup until the new backups are complete.", apitypes.Pluralize(len(now.Offices), "office", "offices")).
			WithAction("Create new key")
		q.IsIrreversible = true
		return q
	}
	return apitypes.Confirmation{}
}

// QueueDelete returns the confirmation shown before queued messages are deleted (api.QueueDelete).
func (b *Builder) QueueDelete(ctx context.Context, a apitypes.QueueSelector) (apitypes.Confirmation, error) {
	at := cmp.Or(a.Office, b.h.Offices.Name())
	a.Office = at
	waiting, err := b.d.FindQueued(ctx, a)
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	oldest := time.Time{}
	var ids, people []string
	from := ""
	for _, e := range waiting.Entries {
		for _, r := range e.Recipients {
			people = append(people, r.Address)
		}
		from = cmp.Or(e.From, "(no sender)")
		if !slices.Contains(ids, e.ID) {
			ids = append(ids, e.ID)
		}
		if oldest.IsZero() || e.Accepted.Before(oldest) {
			oldest = e.Accepted
		}
	}
	switch len(ids) {
	case 0:
		return apitypes.Confirmation{}, nil // the operation reports the error
	case 1:
		return apitypes.Confirmf("The message from %s to %s will be permanently deleted without notifying the sender or recipients. "+
			"It has been queued at the office %s since %s.", from, apitypes.FormatList(people), at, apitypes.FormatTime(oldest, b.h.Company.Now())).
			WithAction("Delete message").WithSuccess("The message was deleted."), nil
	}
	more := waiting.Unlisted()
	what := apitypes.Pluralize(len(ids)+more, "message", "messages")
	whom := "for " + apitypes.Pluralize(len(people), "recipient", "recipients")
	if more > 0 {
		whom = fmt.Sprintf("for more than %d recipients", len(people))
	}
	return apitypes.Confirmf("%s queued at the office %s %s will be permanently deleted (the oldest is from %s). "+
		"Senders and recipients will not be notified.", what, at, whom, apitypes.FormatTime(oldest, b.h.Company.Now())).
		WithAction("Delete %s", what).WithSuccess("%s deleted.", what), nil
}

// DeleteQuarantined returns the confirmation shown before a quarantined message is deleted
// (api.DeleteQuarantined).
func (b *Builder) DeleteQuarantined(ctx context.Context, a apitypes.QueueSelector) (apitypes.Confirmation, error) {
	kept, err := b.d.ListQuarantined(ctx)
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	for _, e := range kept.Entries {
		if e.ID == a.ID && strings.EqualFold(e.Office, cmp.Or(a.Office, b.h.Offices.Name())) {
			return apitypes.Confirmf("“%s” from %s to %s will be permanently deleted without notifying the sender or recipients.",
				cmp.Or(e.Subject, "(no subject)"), cmp.Or(e.From, "(no sender)"), apitypes.FormatList(e.Recipients)).
				WithAction("Delete message").WithSuccess("The message was deleted."), nil
		}
	}
	return apitypes.Confirmation{}, nil // the operation reports the error
}
