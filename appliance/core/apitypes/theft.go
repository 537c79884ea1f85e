package apitypes

import (
	"fmt"
	"strings"
	"time"
)

// TheftReport describes the data on an office's stolen machine and the steps that remain to be
// taken.
type TheftReport struct {
	// Office is the name of the office.
	Office string `json:"office"`
	// Since is when the machine was reported stolen and revoked. It is omitted if no theft has been
	// reported.
	Since time.Time `json:"since,omitzero"`
	// WasCandidate is true if the office was a master candidate, which stores the company's secrets
	// and all password hashes. It is also true if the office was removed before the report, because its role is then unknown.
	WasCandidate bool `json:"can_lead"`
	Mailboxes    int  `json:"mailboxes"` // number of mailboxes hosted at the office
	// Disk lists the mail that was on the machine when it was reported stolen.
	Disk DiskContents `json:"disk"`
	// Users lists the addresses of the users who still need a new password.
	Users []string `json:"people"`
	// Administrators lists the names of the administrators who still need a new password.
	Administrators []string `json:"administrators,omitempty"`
	// CredentialResets is the number of accounts whose credentials have yet to be reset. A reset
	// removes app passwords, second factors and single sign-on links. It happens automatically once
	// the theft is reported.
	CredentialResets int `json:"credential_resets,omitempty"`
	// Directories lists the LDAP directories whose users need new passwords because of the theft.
	// Those passwords must be changed in the directory, not in Posthouse.
	Directories []string `json:"directories,omitempty"`
	// RetiredNames lists the names for clients that the report retires, because the machine has keys for them.
	RetiredNames []string `json:"retired_names,omitempty"`
	// Smarthost is the smart host whose password was stored on the machine. It is omitted if there
	// is none.
	Smarthost string `json:"smarthost,omitempty"`
	// RouteHosts lists the smart hosts of other routes whose passwords or client secrets were stored on the machine.
	RouteHosts []string `json:"route_hosts,omitempty"`
	// Bucket is the URL of the backup bucket whose credentials were stored on the machine. It is omitted if
	// there is none.
	Bucket string `json:"bucket,omitempty"`
	// Webhook is the host of the alert webhook whose URL was stored on the machine. It is omitted if there is none.
	Webhook string `json:"webhook,omitempty"`
	// Secrets lists the passwords and keys that an administrator must deal with, including those above.
	Secrets []ExposedSecret `json:"secrets,omitempty"`
	// IsBackupKeyUnconfirmed is true until an administrator confirms or replaces the backup key, which the thief may have set.
	IsBackupKeyUnconfirmed bool `json:"backup_key_unconfirmed,omitempty"`
	// Changes lists what was done through the office before its revocation. It is omitted until the theft is reported, and by
	// branch-only offices.
	Changes *RecentChanges `json:"changes,omitempty"`
}

// RecentChanges is the part of the audit log that originated at a stolen office. A stolen master can falsify the origin and
// the time of a change.
type RecentChanges struct {
	// Since is the start of the period, 30 days before the revocation.
	Since time.Time `json:"since"`
	// Entries are sorted newest first. There are at most 1,000.
	Entries []AuditEntry `json:"entries"`
	// IsIncomplete is true if the period has more entries, or the audit log could not be read.
	IsIncomplete bool `json:"incomplete,omitempty"`
}

// Sentences about a backup key that a thief may have set.
const (
	UnconfirmedBackupKeyText   = "The thief of a master candidate may have replaced the backup key."
	UnconfirmedBackupKeyAdvice = "Enter your printed key to check that: posthouse backup confirm-key"
)

// DiskContents lists the mail that an office's machine stores.
type DiskContents struct {
	Mailboxes int `json:"mailboxes"` // number of mailboxes hosted at the office
	// FormerMailboxes is the number of mailboxes that were moved or failed over from the office.
	FormerMailboxes int `json:"former_mailboxes,omitempty"`
	// Replicas lists the other offices whose mailboxes have replicas on the machine.
	Replicas []OfficeMailboxes `json:"replicas,omitempty"`
	// Archives names the offices whose archives are on the machine.
	Archives []string `json:"archives,omitempty"`
	// Backups names the offices whose encrypted backups are on the machine.
	Backups []string `json:"backups,omitempty"`
	// IsIncomplete is true if the machine may have more replicas, archives and backups than are listed.
	IsIncomplete bool `json:"incomplete,omitempty"`
	// IsEncrypted is true if Posthouse encrypted the disk. That does not show that the thief cannot read it.
	IsEncrypted bool `json:"encrypted,omitempty"`
	// IsKeyOnDisk is true if the encrypted disk holds its whole key, as at a master candidate.
	IsKeyOnDisk bool `json:"key_on_disk,omitempty"`
}

// describeAccess states whether the thief can read the disk.
func (d DiskContents) describeAccess() string {
	switch {
	case d.IsKeyOnDisk:
		return "The disk is encrypted, but holds its own key, so the thief can read everything except backups."
	case d.IsEncrypted:
		return "The disk is encrypted, and the master never unlocks a revoked machine. The thief can still read everything except backups " +
			"if the machine was taken while running, was unlocked after the theft, or its recovery key was taken too. " +
			"Posthouse cannot rule that out, so all steps apply."
	}
	return "Unless the disk itself is encrypted, the thief can read everything except backups."
}

// OfficeMailboxes is a number of mailboxes of one office.
type OfficeMailboxes struct {
	Office    string `json:"office"`    // name of the office
	Mailboxes int    `json:"mailboxes"` // number of mailboxes
}

// Describe returns sentences that state what a thief finds on the disk. They name every office, for a breach notification.
func (d DiskContents) Describe() (lines []string) {
	if d.Mailboxes > 0 {
		lines = append(lines, fmt.Sprintf("The disk contains mail from %s.", Pluralize(d.Mailboxes, "mailbox", "mailboxes")))
	}
	if d.FormerMailboxes > 0 {
		lines = append(lines, fmt.Sprintf("The disk may still contain mail that has moved to other offices (%s).",
			Pluralize(d.FormerMailboxes, "mailbox", "mailboxes")))
	}
	for _, r := range d.Replicas {
		lines = append(lines, fmt.Sprintf("The disk contains the replicas of the office %s (%s).", r.Office,
			Pluralize(r.Mailboxes, "mailbox", "mailboxes")))
	}
	if len(d.Archives) > 0 {
		lines = append(lines, fmt.Sprintf("The disk contains the mail archives of these offices: %s.", strings.Join(d.Archives, ", ")))
	}
	if len(d.Backups) > 0 {
		lines = append(lines, fmt.Sprintf("The disk contains encrypted backups of these offices: %s.", strings.Join(d.Backups, ", ")))
	}
	if d.IsIncomplete {
		lines = append(lines, "Not all copies on the disk are known. A master candidate can have replicas, archives and backups of any office.")
	}
	return append(lines, "The disk may contain relayed, queued, quarantined and deleted mail, also of users at other offices.",
		"The disk contains the company's address book, password hashes, second-factor secrets and the keys of the machine's certificates.",
		"The disk contains the audit log: the office's own entries or, at a master candidate, those of the whole company.",
		d.describeAccess())
}

// Describe returns sentences that state which data was on the stolen machine and what must be done.
func (t *TheftReport) Describe() (lines []string) {
	lines = t.Disk.Describe()
	if t.WasCandidate {
		lines = append(lines, "The office was a master candidate, so the DKIM keys, the key for second factors and the shared certificate "+
			"are replaced. You must publish the new DKIM records in DNS.")
	}
	if n := len(t.Users); n > 0 {
		who := Pluralize(n, "user needs", "users need")
		lines = append(lines, fmt.Sprintf("%s a new password because the thief can try to crack the old one.", who))
	}
	if n := len(t.Administrators); n > 0 {
		who := Pluralize(n, "administrator needs", "administrators need")
		lines = append(lines, fmt.Sprintf("%s a new password: %s.", who, FormatList(t.Administrators)))
	}
	if t.CredentialResets > 0 {
		lines = append(lines, fmt.Sprintf("App passwords, second factors and single sign-on links are removed from %s.",
			Pluralize(t.CredentialResets, "account", "accounts")))
	}
	if t.IsBackupKeyUnconfirmed {
		lines = append(lines, UnconfirmedBackupKeyText, UnconfirmedBackupKeyAdvice)
	}
	if t.Changes != nil && len(t.Changes.Entries) > 0 {
		lines = append(lines, "The theft report lists the recent changes that were made through the office. Undo any that the thief made.")
	}
	if t.WasCandidate {
		lines = append(lines, "Check the administrators, access rules and other security settings for changes that the thief made.")
	}
	for _, name := range t.RetiredNames {
		lines = append(lines, fmt.Sprintf("The thief has a key for %s, so that name is retired. Remove it from the public and the local DNS, "+
			"and have its users change the server in their clients.", name))
	}
	for _, d := range t.Directories {
		lines = append(lines, fmt.Sprintf("Passwords of users from the directory %s can only be changed in that directory.", d))
	}
	for _, secret := range t.Secrets {
		lines = append(lines, secret.Advice)
	}
	return lines
}
