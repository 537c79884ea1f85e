package api

import "posthouse/appliance/core/apitypes"

var (
	// Backup returns the backup settings and the backup status of every office.
	Backup = newRead[apitypes.Backup]("backup", companyAdmin)
	// OfficeBackup returns the backup status of this office. Internal: used between offices and by
	// the command line.
	OfficeBackup = newRead[apitypes.OfficeBackup]("backup/here", companyAdmin)
	// ChangeBackup turns backups on or off, sets their destination, or replaces the backup key.
	ChangeBackup = newOp[apitypes.BackupChange, apitypes.Backup]("backup/change", companyAdmin, partlyDestructive)
	// ConfirmBackupKey fails unless the given key opens new backups. Success ends the alerts that follow a new key and the
	// theft of a master candidate. The key is not stored.
	ConfirmBackupKey = newOp[apitypes.BackupKeyConfirmation, None]("backup/confirm-key", companyAdmin, harmless)
	// BackUpNow starts a backup of this office, or of all reachable offices.
	BackUpNow = newOp[apitypes.BackupRequest, None]("backup/now", companyAdmin, harmless)
	// PruneBackups immediately deletes this office's restore points that exceed the configured
	// numbers. Without it, lowering those numbers takes effect only after a safety delay. It is
	// accepted only on the office's own control socket.
	PruneBackups = newOp[apitypes.BackupPruning, apitypes.PrunedBackups]("backup/prune", companyAdmin, destructive)
	// Restore starts restoring mail from an office's backup. On a node that has not been set up, it
	// restores the entire office.
	Restore = newOp[apitypes.RestoreRequest, apitypes.RestoreState]("backup/restore", companyAdmin, destructive)
	// RestoreStatus returns the progress of a restore.
	RestoreStatus = newOp[apitypes.RestoreRequest, apitypes.RestoreState]("backup/restoring", companyAdmin, readOnly)
	// AwaitBackups makes a node that has not been set up wait for the office that stores the backups, and returns the state
	// of that wait. Repeat the call until it names a sender.
	AwaitBackups = newOp[apitypes.BackupWait, apitypes.IncomingBackups]("backup/await", companyAdmin, harmless)
	// SendBackups starts sending the encrypted backups that this office stores to the waiting machine with the given code. It
	// replaces an earlier sending. It is accepted only on the office's own control socket.
	SendBackups = newOp[apitypes.BackupSending, None]("backup/send", companyAdmin, harmless)
	// SentBackups returns the progress of the latest sending since this office started.
	SentBackups = newRead[apitypes.SentBackups]("backup/sent", companyAdmin)
	// AwaitedRestores lists the mailboxes whose mail is queued until they are restored from a backup.
	AwaitedRestores = newRead[apitypes.AwaitedRestores]("backup/awaited", companyAdmin)
	// DeclineRestore delivers the mail of mailboxes that await a restore, and returns those that were waiting. Their backup
	// can still be restored later. If none is waiting and the office's backup is newer than its disk, it lets the office
	// replace that backup.
	DeclineRestore = newOp[apitypes.RestoreRefusal, apitypes.AwaitedRestores]("backup/decline", companyAdmin, destructive)
	// RestoreReports returns the reports on office restores that no administrator has acknowledged yet.
	RestoreReports = newRead[apitypes.RestoreReportList]("backup/reports", companyAdmin)
	// OfficeRestoreReports returns the reports of the restores that ran at this office. Internal: used
	// between offices.
	OfficeRestoreReports = newRead[[]apitypes.RestoreReport]("backup/reports/here", companyAdmin)
)
