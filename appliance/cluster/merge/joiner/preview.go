package joiner

import (
	"posthouse/appliance/core/apitypes"
)

// Preview holds the information that an administrator must confirm before this office joins another
// company with its users.
type Preview struct {
	// Domain is the main mail domain of this office's current company.
	Domain string
	// Company is the main mail domain of the company being joined.
	Company string
	// UserCount is the number of users who will join, not counting rooms, shared mailboxes and deleted users.
	UserCount int
	// BackupFolder is the directory to which this office is backed up before it joins.
	BackupFolder string
	// BackupBytes is the estimated size of the backup that is made before joining.
	BackupBytes int64

	// NotCarriedOver describes, in sentences, the settings and credentials that will be lost.
	NotCarriedOver []string

	// HasArchive is true if this office has a mail archive, even if archiving is now turned off.
	HasArchive bool
	// HasArchiveCopies is true if this office stores the mail archives of offices that were closed.
	HasArchiveCopies bool
	// HasBackups is true if regular backups are turned on.
	HasBackups bool
	// HasOldServer is true if imports from an old mail server are set up.
	HasOldServer bool
}

// Confirmation returns the prompt that explains to the administrator what joining the other company
// does and what is not carried over.
func (p Preview) Confirmation() apitypes.Confirmation {
	c := apitypes.Confirmf("This server has %s in the domain %s.", apitypes.Pluralize(p.UserCount, "user", "users"), p.Domain).
		WithAction("Bring the users along")
	add := func(applies bool, text string) {
		if applies {
			c.Lines = append(c.Lines, text)
		}
	}
	c = c.WithLine("The users will become part of %s after an administrator there approves the list of users.", p.Company)
	add(true, "The users keep their passwords, app passwords, addresses, mail, calendars, contacts, rules and groups. "+
		"The users' mail, including queued, scheduled and quarantined messages, stays on this server.")
	c.Lines = append(c.Lines, p.NotCarriedOver...)
	add(true, "The history of changes to users and settings is not carried over.")
	add(true, "Bounces of messages that were forwarded before the join no longer reach the original senders.")
	add(true, "The other company's retention rules for Trash and Junk apply. This server's rules and exceptions are not carried over.")
	add(p.HasOldServer, "Imports from the old mail server will stop and must be set up again.")
	add(p.HasArchive, "The mail archive is kept. The other company's administrators can search the archive, "+
		"and that company's retention period applies, which may delete older messages.")
	add(p.HasArchiveCopies, "The archives of closed offices can no longer be searched, and the same retention period applies to them. "+
		"Export what you need first.")
	add(p.HasBackups, "Keep your backup key: you need it to restore existing backups and the one that is about to be made.")
	c = c.WithLine("A backup of about %s will first be written to %s.", apitypes.FormatSize(p.BackupBytes), p.BackupFolder)
	add(true, "This server will then restart twice. Meanwhile, users cannot sign in and incoming mail is deferred.")
	return c
}
