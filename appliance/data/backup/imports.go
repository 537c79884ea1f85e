package backup

// BackUpImportedMail schedules an extra backup after an import, unless a replica or a continuous backup copies the mail anyway.
// It does not block.
func (b *Backups) BackUpImportedMail() {
	if !hasReplica(b.state, b.Offices.Self()) && !b.needsTail() {
		b.BackUpSoon()
	}
}
