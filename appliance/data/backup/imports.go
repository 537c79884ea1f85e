package backup

import "posthouse/appliance/data/replicas"

// BackUpImportedMail schedules an extra backup after an import, unless a replica or a continuous backup copies the mail anyway.
// It does not block.
func (b *Backups) BackUpImportedMail() {
	self := b.Offices.Self()
	hasReplica := replicas.IsEnabled(b.state) && replicas.PlacementOf(b.state, self).Office != 0
	if !hasReplica && !IsContinuous(b.state, self) {
		b.BackUpSoon()
	}
}
