package apitypes

import (
	"fmt"
	"strings"
	"time"

	"posthouse/appliance/core/i18n/phrase"
)

// RestoreReport is the outcome of restoring an office, or of reverting it to an older copy of its disk. It is kept
// until an administrator acknowledges it.
type RestoreReport struct {
	// Office is the name of the office whose backup was restored.
	Office string `json:"office"`
	// Machine is the ID of the machine that made the backup. It is set only if another current or
	// former machine has the same name.
	Machine string `json:"machine,omitempty"`
	// ReportedBy is the name of the office at which the restore ran.
	ReportedBy string `json:"reported_by"`
	// IsRevert is true if the office was not restored from a backup, but found to run on an older copy of its disk.
	IsRevert bool `json:"revert,omitempty"`
	// BackupTime is when the backup was made. After a revert, it is the earliest time at which the copy can have been
	// made, or the zero time if that is unknown.
	BackupTime time.Time `json:"backup_time"`
	// LostAt is when the office was lost or, if that is not known exactly, the latest possible
	// time. A mailbox that is missing from the office's backup is recovered only from a backup made
	// before this time. Later backups hold only the empty mailbox that replaced it.
	LostAt time.Time `json:"lost_at"`
	// IsPending is true while the report is incomplete: Missing and Outdated are not known yet.
	// They are determined once the restored office has received the current list of users from the
	// master.
	IsPending bool `json:"pending,omitempty"`
	// Order says which office to promote if all offices were lost. It is set only while IsPending is true.
	Order *RestoreOrder `json:"order,omitempty"`
	// Recovered lists the mailboxes that were taken from the backups of other offices.
	Recovered []RecoveredMailbox `json:"recovered,omitempty"`
	// Missing lists the mailboxes that the backup does not contain and that have not been recovered.
	Missing []MissingMailbox `json:"missing,omitempty"`
	// Outdated lists the addresses of the users whose restored mailboxes may be out of date. Either
	// the user moved to another office and back after the backup, or the backup contains only a
	// replica of the mailbox. The backup of another office may have a newer copy.
	Outdated []string `json:"outdated,omitempty"`
	// DamagedFiles lists the files of the backup that could not be restored completely onto an empty machine.
	DamagedFiles []string `json:"damaged_files,omitempty"`
	// Review lists the external forwarding, shares and public links of the restored mailboxes, for
	// an administrator to review. Any that were removed after the backup may be in effect again.
	Review []Reference `json:"review,omitempty"`
	// Lists holds the restored mailing lists that have members. Members who were removed after the backup may be back.
	Lists []ReviewedList `json:"lists,omitempty"`
	// Unreachable names the offices that could not be asked for their forwarding, shares and public
	// links. Review and Lists lack the entries for their mailboxes.
	Unreachable []string `json:"unreachable,omitempty"`
	// Warnings says in English what else a restore after a theft, or from an earlier backup, may have undone.
	Warnings []string `json:"warnings,omitempty"`
	// Checks holds the current checks of sign-in, signing, certificates and backups. It is set once a master candidate that
	// was restored onto an empty machine has a master.
	Checks []Finding `json:"checks,omitempty"`
}

// ReviewedList names the members of a mailing list that was restored or reverted.
type ReviewedList struct {
	// Address is the address of the mailing list.
	Address string `json:"address"`
	// Members holds the addresses of up to 100 members, external ones first.
	Members []string `json:"members"`
	// Omitted is the number of further members.
	Omitted int `json:"omitted,omitempty"`
}

// Describe returns the sentences that name the members.
func (l ReviewedList) Describe() string {
	text := phrase.New("The mailing list %s has these members: %s.", l.Address, strings.Join(l.Members, ", "))
	if l.Omitted > 0 {
		text = phrase.New("%v Further members: %d.", text, l.Omitted)
	}
	return text.String()
}

// RestoreReportList holds the unacknowledged restore reports of all offices.
type RestoreReportList struct {
	// Reports lists the reports, sorted by office name.
	Reports []RestoreReport `json:"reports"`
	// Unreachable names the offices that did not respond.
	Unreachable []string `json:"unreachable,omitempty"`
}

// RecoveredMailbox is a mailbox that was restored from the backup of a previous home office.
type RecoveredMailbox struct {
	// User is the user's email address.
	User string `json:"user"`
	// Office is the name of the office that made the backup.
	Office string `json:"office"`
	// BackupTime is when the backup was made.
	BackupTime time.Time `json:"backup_time"`
}

// MissingMailbox is a mailbox that could not be restored.
type MissingMailbox struct {
	// User is the user's email address.
	User string `json:"user"`
	// PreviousOffices names the offices whose backups may contain the mailbox. It is omitted if the
	// user was created after the backup and has never been hosted elsewhere.
	PreviousOffices []string `json:"previous_offices,omitempty"`
}

// AlertAcknowledgment marks alerts about past events as read by an administrator. Its fields select
// the alerts.
type AlertAcknowledgment struct {
	// Office is the name of the office that reports the alerts. The default is the office that
	// handles the request.
	Office string `json:"office,omitempty"`
	// Name limits the request to alerts with this name, such as "office.restored".
	Name string `json:"name,omitempty"`
	// Subject limits the request to alerts about this subject, such as an office, as given in the
	// alert's "about" field.
	Subject string `json:"about,omitempty"`
}

// Describe returns a sentence that names the restored office and the time of the backup. The time
// is formatted in the time zone of the argument now.
func (r RestoreReport) Describe(now time.Time) string {
	switch {
	case r.IsRevert && r.BackupTime.IsZero():
		return fmt.Sprintf("%s is running on an older copy of its disk, so mail and changes from after that copy may be missing.", r.Office)
	case r.IsRevert:
		return fmt.Sprintf("%s is running on an older copy of its disk, so mail and changes from after %s may be missing.",
			r.Office, FormatTime(r.BackupTime, now))
	}
	return fmt.Sprintf("%s was restored from the backup of %s.", r.Office, FormatTime(r.BackupTime, now))
}

// Describe returns a sentence that names the backup from which the mailbox was restored. The time
// is formatted in the time zone of the argument now.
func (m RecoveredMailbox) Describe(now time.Time) string {
	return fmt.Sprintf("The mailbox of %s was taken from the backup that %s made at %s.", m.User, m.Office, FormatTime(m.BackupTime, now))
}

// Describe returns a sentence that says why the mailbox is missing.
func (m MissingMailbox) Describe() string {
	if len(m.PreviousOffices) == 0 {
		return fmt.Sprintf("%s was created after the backup, so no backup contains this mailbox.", m.User)
	}
	return fmt.Sprintf("%s was moved after the backup; the mailbox may be in another office's backup: %s.",
		m.User, FormatList(m.PreviousOffices))
}

// CanRetry reports whether another attempt to restore the missing mailboxes could succeed. That is
// the case if the backup of another office may contain one of them.
func (r RestoreReport) CanRetry() bool {
	for _, m := range r.Missing {
		if len(m.PreviousOffices) > 0 {
			return true
		}
	}
	return false
}

// AwaitsRestore returns the error for a removal that the pending restore of a mailbox would undo.
func AwaitsRestore(address string) error {
	return Errorf(Unavailable, "restore.awaited", "%s is waiting to be restored from a backup.", address).
		WithNext("Repeat this change after the restore.")
}
