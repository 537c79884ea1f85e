package alerts

// OldMailboxSubject, followed by a mailbox ID, is the subject of the MailLost alert about an old mailbox.
const OldMailboxSubject = "old "

// CanAcknowledge reports whether an administrator can dismiss c by acknowledging it. That is true of
// alerts about past events, which no change of state ends.
func (c Condition) CanAcknowledge() bool {
	switch c.Name {
	case OfficeRestored, RolledBack, KeyRestored, MeshDamaged, ArchiveUnreadable, JoinFailed, FailedOver, SenderMarked:
		return true
	case StoreDamaged, MailLost, MailRepaired, BackupKeyReplaced, BucketEmptied, DeletedMailGivenUp, BranchSendsMore, PhishingReported:
		return true
	}
	return false
}
