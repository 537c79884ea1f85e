package apitypes

import "time"

// AwaitingMailbox is an empty mailbox that has replaced a lost one. Its mail is queued until it is restored from a
// backup, or until an administrator declines the restore.
type AwaitingMailbox struct {
	// User is the email address of the user, shared mailbox, mailing list or room.
	User string `json:"user"`
	// Office is the name of the office at which the mailbox was lost.
	Office string `json:"office"`
	// Home is the name of the office that hosts the mailbox now.
	Home string `json:"home"`
}

// AwaitedRestores lists mailboxes that await a restore.
type AwaitedRestores struct {
	// Mailboxes is sorted by office and address.
	Mailboxes []AwaitingMailbox `json:"mailboxes"`
	// Unreachable names the offices that did not respond and may have more such mailboxes.
	Unreachable []string `json:"unreachable,omitempty"`
	// NewerBackup is the time of the backup that was declined for an office that runs on an older copy of its disk.
	NewerBackup time.Time `json:"newer_backup,omitzero"`
}

// DescribeUsers returns the mailboxes' addresses as a short list.
func (a AwaitedRestores) DescribeUsers() string {
	var addresses []string
	for _, m := range a.Mailboxes {
		addresses = append(addresses, m.User)
	}
	return FormatList(addresses)
}

// RestoreRefusal selects the mailboxes that stop waiting for a restore. At least one field must be set.
type RestoreRefusal struct {
	// Office is the name or machine ID of the office at which the mailboxes were lost.
	Office string `json:"office,omitempty"`
	// User limits the request to the mailbox with this address.
	User string `json:"user,omitempty"`
}
