package apitypes

import "time"

// Protection summarizes the replicas and backups of all offices. Its size does not depend on the number of users.
type Protection struct {
	// HasBackups is true if backups are turned on. The fields about backups are set only for company administrators.
	HasBackups bool `json:"backups,omitempty"`
	// Bucket describes the bucket, if backups go to one. Only its URL is set if its state is unknown.
	Bucket *BucketStatus `json:"bucket,omitempty"`
	// Offices has an entry for each office. A branch-only office lists only itself.
	Offices []OfficeProtection `json:"offices"`
}

// OfficeProtection summarizes the copies of one office's mail.
type OfficeProtection struct {
	Office string `json:"office"` // name of the office
	// Replicas is the most severe state among the replicas of the office's mailboxes.
	Replicas ReplicaState `json:"replicas"`
	// IsReplicaUnknown is true if neither the office nor the one that stores its replicas has responded.
	IsReplicaUnknown bool `json:"replica_unknown,omitempty"`
	// Mailboxes is the number of users, shared mailboxes and rooms that the office hosts.
	Mailboxes int `json:"mailboxes"`
	// Incomplete is the number of those mailboxes that have no complete replica.
	Incomplete int `json:"incomplete,omitempty"`
	// LagSeconds is how far the least current complete replica is behind its mailbox.
	LagSeconds int64 `json:"lag_s"`
	// ReplicatedUntil is when the least current replica was last up to date. It is set only while the office is down.
	ReplicatedUntil time.Time `json:"replicated_until,omitzero"`
	// BackupAt is the time of the last complete backup. It is omitted if there is none or it is unknown.
	BackupAt time.Time `json:"backup_at,omitzero"`
	// BackupTo is the office or folder that stores that backup. It is omitted if it is unknown.
	BackupTo string `json:"backup_to,omitempty"`
	// IsBackupUnknown is true if BackupAt is omitted although the office may have a backup.
	IsBackupUnknown bool `json:"backup_unknown,omitempty"`
	// IsBackupMissing is true if the office had a backup that its backup location no longer has.
	IsBackupMissing bool `json:"backup_missing,omitempty"`
	// NewBytes is the size of what the office has stored since that backup, including imported mail.
	NewBytes int64 `json:"new_bytes,omitempty"`
	// Continuous describes the office's continuous backup. It is omitted if there is none.
	Continuous *ContinuousBackup `json:"continuous,omitempty"`
	// IsBackupLocal is true if the backup is in a folder on the office's own machine.
	IsBackupLocal bool `json:"backup_local,omitempty"`
	// BackupCheckedAt is when a drill last found the stored backup intact. It is omitted if none has.
	BackupCheckedAt time.Time `json:"backup_checked_at,omitzero"`
	// VerifiedAt is when the office's last drill without problems ended. It is omitted if there was none.
	VerifiedAt time.Time `json:"verified_at,omitzero"`
	// HasNoCopy is true if the office has mail, and neither replicas nor a backup on another machine are set up for it.
	HasNoCopy bool `json:"no_copy,omitempty"`
	// IsRiskAccepted is true if an administrator has accepted that the office's mail has no copy.
	IsRiskAccepted bool `json:"risk_accepted,omitempty"`
}

// OfficeCopies holds the totals of the copies that one office sends and stores.
type OfficeCopies struct {
	// Own describes the office's own mailboxes, as far as the office can tell by itself.
	Own OfficeProtection `json:"own"`
	// Bucket is set at the office that copies the backups to a bucket.
	Bucket *BucketStatus `json:"bucket,omitempty"`
	// Stored has an entry for each office whose backup this office stores. It counts replicas only for offices that are down.
	Stored []StoredCopies `json:"stored,omitempty"`
}

// StoredCopies describes the copies that an office stores for another one.
type StoredCopies struct {
	Office   string `json:"office"`   // name of the other office
	Replicas int    `json:"replicas"` // number of complete replicas
	// AgeSeconds is the time since the least current of them was last up to date.
	AgeSeconds int64     `json:"age_s"`
	BackupAt   time.Time `json:"backup_at,omitzero"` // time of the last complete backup
	// ContinuousAt is the time up to which the office's later changes are stored too. It is omitted if there are none.
	ContinuousAt time.Time `json:"continuous_at,omitzero"`
}
