package apitypes

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/i18n/phrase"
	"posthouse/mesh"
)

// Backup holds the backup settings and the backup status of each office.
type Backup struct {
	// On is true if backups are turned on.
	On bool `json:"on"`
	// To is the backup destination: either the name of the office that stores the backups, or a
	// folder path that is the same at every office. The office that stores the backups sends its
	// own backup to another office. If backups go to an S3 bucket, To is its URL.
	To string `json:"to,omitempty"`
	// Bucket describes the S3 bucket. It is omitted if backups do not go to one.
	Bucket *BucketStatus `json:"bucket,omitempty"`
	// Offices holds the status of each office that responded.
	Offices     []OfficeBackup `json:"offices"`
	Unreachable []string       `json:"silent,omitempty"` // names of the offices that did not respond
	// Key is the only key that can decrypt the backups. It is returned only once, when it is
	// created.
	Key string `json:"key,omitempty"`
	// Fingerprint identifies the key of the company's CA. Keep it with the backup key: a restore uses it to detect a forged backup.
	Fingerprint string `json:"fingerprint,omitempty"`
	// KeyMark is a short identifier of the current backup key: the last characters of its public key. A
	// restore point with a different identifier can be restored only with an earlier backup key.
	KeyMark string `json:"key_mark,omitempty"`
	// IsKeyUnconfirmed is true if the key has been neither confirmed nor replaced since a master candidate was reported stolen.
	IsKeyUnconfirmed bool `json:"key_unconfirmed,omitempty"`
	// Keep is the number of daily, weekly and monthly restore points to keep. It is omitted if only
	// the latest backup is kept.
	Keep BackupRetention `json:"keep,omitzero"`
	// Space is the disk space that the backups take, as reported by the offices that responded.
	Space BackupSpace `json:"space,omitzero"`
}

// DescribePlace returns the sentence on the key sheet that says where the backups are.
func (b Backup) DescribePlace() *phrase.Message {
	switch {
	case b.To == "":
		return phrase.New("The backups will be at another office, once one has joined. To see which, run posthouse backup status.")
	case b.Bucket != nil && b.Bucket.Region != "":
		return phrase.New("The backups are in the bucket %s at %s, in the region %s.", b.Bucket.URL, b.Bucket.Endpoint, b.Bucket.Region)
	case b.Bucket != nil:
		return phrase.New("The backups are in the bucket %s at %s.", b.Bucket.URL, b.Bucket.Endpoint)
	case strings.HasPrefix(b.To, "/"):
		return phrase.New("The backups are on the disk or share that each office mounts at %s.", b.To)
	}
	return phrase.New("The backups are at the office %s, whose own backup is at another office.", b.To)
}

// LatestStored returns the newest stored backup of each machine, sorted by office name. It covers
// backups at other offices and in folders. An entry's Error is set if the office that was backed up is
// not responding, was revoked or removed, or was not asked, as at a branch-only office.
func (b Backup) LatestStored() (out []OfficeBackup) {
	named := func(name string) func(OfficeBackup) bool {
		return func(o OfficeBackup) bool { return strings.EqualFold(o.Office, name) }
	}
	for _, keeper := range b.Offices {
		for _, k := range keeper.Stored {
			x := OfficeBackup{Office: k.Office, Machine: k.Machine, To: cmp.Or(k.Folder, keeper.Office), At: k.At, Expires: k.Expires}
			if k.IsFormer {
				x.Error = "revoked or removed"
			}
			switch i := slices.IndexFunc(out, func(o OfficeBackup) bool { return named(k.Office)(o) && o.Machine == k.Machine }); {
			case i < 0:
				out = append(out, x)
			case k.At.After(out[i].At):
				out[i] = x
			}
		}
	}
	for _, name := range b.Unreachable {
		if !slices.ContainsFunc(out, func(o OfficeBackup) bool { return named(name)(o) && o.Error == "" }) {
			out = append(out, OfficeBackup{Office: name})
		}
	}
	for i, x := range out {
		switch {
		case x.Error != "":
		case slices.ContainsFunc(b.Unreachable, func(name string) bool { return strings.EqualFold(name, x.Office) }):
			out[i].Error = "not responding"
		case !slices.ContainsFunc(b.Offices, named(x.Office)):
			out[i].Error = "stored; the office's own status is not known here"
		}
	}
	slices.SortFunc(out, func(a, b OfficeBackup) int { return cmp.Or(strings.Compare(a.Office, b.Office), b.At.Compare(a.At)) })
	return out
}

// OfficeBackup holds the backup status of one office and lists the backups stored there.
type OfficeBackup struct {
	// Office is the name of the office.
	Office string `json:"office"`
	// Machine is the node ID that selects this backup in a restore. It is omitted unless several machines
	// have had the office's name.
	Machine string `json:"machine,omitempty"`
	// To is the office or folder that stores the last complete backup or, if there is no backup
	// yet, that will store the first one.
	To string `json:"to,omitempty"`
	// NextDestination is the office or folder that will store the next backup. It is omitted if that is
	// where the last one is stored.
	NextDestination string    `json:"next,omitempty"`
	At              time.Time `json:"at"`           // time of the last complete backup; the zero time if there is none
	Due             time.Time `json:"due,omitzero"` // when the next backup starts
	// IsUnknown is true if At is zero only because the office could not ask its backup location yet.
	IsUnknown bool `json:"unknown,omitempty"`
	// IsMissing is true if the office had a backup that its backup location no longer has. At is then the zero time.
	IsMissing bool `json:"missing,omitempty"`
	// Continuous describes the changes that are backed up between two nights. It is omitted if the office has a replica
	// instead, or if an office runs an older version.
	Continuous *ContinuousBackup `json:"continuous,omitempty"`
	// NewBytes is the size of what the office has stored since its last complete backup, including imported mail.
	NewBytes int64 `json:"new_bytes,omitempty"`
	// Running is true while a backup is in progress.
	Running bool   `json:"running,omitempty"`
	Error   string `json:"error,omitempty"` // why the last attempt failed
	// Progress is the progress of a running backup. Files that earlier backups have stored count as copied.
	Progress *CopyProgress `json:"progress,omitempty"`
	// Expires is the time from which the backup can be deleted because the office no longer belongs to the
	// company. Only Backup.LatestStored sets it.
	Expires time.Time `json:"expires,omitzero"`
	// Stored lists the backups that this office stores.
	Stored []StoredBackup `json:"keeps,omitempty"`
	// Bucket describes the S3 bucket. It is omitted unless this office copies the backups there.
	Bucket *BucketStatus `json:"bucket,omitempty"`
	// MailBytes is the size of the office's stored mail, which serves as an estimate of the size of its
	// first backup. It is omitted once the office has a backup.
	MailBytes int64 `json:"mail_bytes,omitempty"`
}

// ContinuousBackup is the state of an office's continuous backup.
type ContinuousBackup struct {
	// To is the office or folder that stores the changes.
	To string `json:"to,omitempty"`
	// BehindSince is the time after which changes may be missing from the backup. It is omitted while all changes that are
	// older than a minute are backed up.
	BehindSince time.Time `json:"behind_since,omitzero"`
	// WaitingBytes is the size of the changes that are not backed up yet.
	WaitingBytes int64 `json:"waiting_bytes,omitempty"`
	// Error says why changes are not being backed up.
	Error string `json:"error,omitempty"`
}

// StoredBackup is a complete backup of an office.
type StoredBackup struct {
	// Office is the name of the office that was backed up.
	Office string `json:"office"`
	// Node is the node ID of the office that was backed up.
	Node mesh.NodeID `json:"node"`
	// Machine is the node ID that selects this backup in a restore. It is omitted unless several machines
	// have had the office's name.
	Machine string `json:"machine,omitempty"`
	// IsFormer is true if the machine that was backed up has been revoked or removed.
	IsFormer bool `json:"former,omitempty"`
	// At is when the backup was made.
	At time.Time `json:"at"`
	// ContinuousAt is the time up to which the office's later changes are stored too. It is omitted if there are none.
	ContinuousAt time.Time `json:"continuous_at,omitzero"`
	// Folder is the folder, or the URL of the bucket, that contains the backup. It is omitted if the backup is in the data
	// directory of the office that stores it.
	Folder string `json:"folder,omitempty"`
	// Bytes is the size of the backup.
	Bytes int64 `json:"bytes"`
	// Expires is the time from which the backup can be deleted. A backup expires only if the office that
	// was backed up no longer belongs to the company. It is omitted if the backup is kept.
	Expires time.Time `json:"expires,omitzero"`
	// Points lists the restore points, oldest first.
	Points []RestorePoint `json:"points,omitempty"`
	// UsedBytes is the space that the backup and its restore points take together.
	UsedBytes int64 `json:"used_bytes,omitempty"`
	// EstimatedBytes is the space that this backup and its restore points are expected to take once all
	// restore points exist. See BackupSpace.EstimatedBytes.
	EstimatedBytes int64 `json:"estimated_bytes,omitempty"`
	// PrunableAt is the time from which surplus restore points can be deleted. Lowering the number of
	// restore points (Backup.Keep) takes effect only after this delay. It is omitted if no reduction is
	// pending.
	PrunableAt time.Time `json:"lowers_at,omitzero"`
}

// BackupChange turns backups on or off, or changes their destination.
type BackupChange struct {
	// To is the name of the office, the path of the folder, or the URL of the S3 bucket (s3://bucket/prefix)
	// that stores the backups. An empty string turns backups off.
	To string `json:"to"`
	// Bucket specifies how to reach the bucket in To, which is tested first. It can be omitted for the
	// bucket that is in use.
	Bucket *BucketAccess `json:"bucket,omitempty"`
	// Via is the name of the master candidate that receives the backups and copies them to the bucket. The
	// default is the one that stores them now, or else the office that receives the request.
	Via string `json:"via,omitempty"`
	// VerifyBudgetBytes sets how much the drills may read from the bucket in a calendar month. 0 turns that off.
	VerifyBudgetBytes *int64 `json:"verify_budget_bytes,omitempty"`
	// Compress turns the compression of backups to a bucket on or off.
	Compress *bool `json:"compress,omitempty"`
	// LockDays keeps every object that a backup in the bucket needs locked for at least this many days, up to 365, with
	// S3 Object Lock. A lock cannot be shortened. 0 stops locking. If it is omitted, the period does not change.
	LockDays *int `json:"lock_days,omitempty"`
	// NewKey creates a new backup key to replace a lost one. All data is then backed up again.
	NewKey bool `json:"new_key,omitempty"`
	// Keep sets the number of daily, weekly and monthly restore points to keep. If it is omitted,
	// the numbers do not change.
	Keep *BackupRetention `json:"keep,omitempty"`
}

// BackupKeyConfirmation is a request to compare the company's copy of the backup key with the key in use.
type BackupKeyConfirmation struct {
	Key string `json:"key"` // the backup key, which starts with AGE-SECRET-KEY
}

// BackupRequest starts a backup of the receiving office immediately.
type BackupRequest struct {
	AllOffices bool `json:"everywhere,omitempty"` // also back up all other offices that respond
}

// CodeBackupKeyAtBranch is the error code for a restore that is requested at a branch-only office, one
// whose machine is assumed to be at risk of theft. Such an office must never receive the backup key.
const CodeBackupKeyAtBranch = "backup.elsewhere"

// CodeRestoreDeletedUser is the error code for an attempt to restore the mail of a deleted user.
// Repeat the request with RestoreRequest.To set to another user, who then receives the mail.
const CodeRestoreDeletedUser = "restore.deleted"

// CodeNoFingerprint is the code of the warning that a backup was not checked, because no fingerprint was given.
const CodeNoFingerprint = "backup.no-fingerprint"

// CodeBackupUnverified is the error code for a backup that does not hold the key that RestoreRequest.Fingerprint names.
// To restore it anyway, repeat the request with RestoreRequest.AcceptsUnverified.
const CodeBackupUnverified = "backup.unverified"

// IsUnverifiedBackup reports whether err has the code CodeNoFingerprint or CodeBackupUnverified.
func IsUnverifiedBackup(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && (e.Code == CodeNoFingerprint || e.Code == CodeBackupUnverified)
}

// RestoreRequest restores mail from the backup of an office. The mail is restored for the users who
// are now hosted at the office that receives the request.
type RestoreRequest struct {
	// Office is the name of the office whose backup is read. It can be omitted if User is set: the
	// backup of the office that hosted the mailbox is then read. The name of a replaced machine selects that
	// machine's backup until it has been restored and the replacement has made a new one. A node ID in place
	// of the name selects one machine.
	Office string `json:"office"`
	// Key is the backup key.
	Key string `json:"key"`
	// Fingerprint is the fingerprint on the key sheet. It is accepted only by a node that has not been set up, which refuses a
	// backup that lacks the matching private key. Without it, AcceptsUnverified is required.
	Fingerprint string `json:"fingerprint,omitempty"`
	// AcceptsUnverified restores a backup without a matching Fingerprint.
	AcceptsUnverified bool `json:"accept_unverified,omitempty"`
	// AcceptsUnencrypted restores an encrypted branch-only office onto an empty machine, whose disk is then not encrypted.
	AcceptsUnencrypted bool `json:"accept_unencrypted,omitempty"`
	// Cause is what happened to the office's machine: "dead" (the default) or "stolen". It is accepted only by a node that has
	// not been set up. After a theft, the office gets a new key, and the theft is reported.
	Cause LossCause `json:"cause,omitempty"`
	// From is the path of the backup folder to restore from, on the receiving machine. The default is the
	// configured backup destination. A node that has not joined a company yet restores the whole office:
	// it takes that office's identity and restores the company, its users and all mail. There, the value "incoming"
	// selects the backups of the office that has connected after the operation backup/await.
	From string `json:"from,omitempty"`
	// ChangesFromOffice adds the changes that are newer than the bucket in From. They come from the office that has connected
	// after the operation backup/await.
	ChangesFromOffice bool `json:"changes_from_office,omitempty"`
	// Bucket specifies how to reach the S3 bucket, if From is a URL such as s3://bucket/prefix instead of a path.
	// It can be omitted for the company's bucket.
	Bucket *BucketAccess `json:"bucket,omitempty"`
	// Before reads only what was stored in a versioned bucket before this time, even if it has since been deleted or
	// overwritten. The bucket is From, or else the company's.
	Before time.Time `json:"before,omitzero"`
	// WebProxy is the URL of the web proxy through which to reach that bucket. The default is the company's.
	WebProxy string `json:"web_proxy,omitempty"`
	// User limits the restore to the user with this address. Only missing messages are restored,
	// into a folder named "Restored".
	User string `json:"user,omitempty"`
	// Folder limits the restore to this mail folder and its subfolders.
	Folder string `json:"folder,omitempty"`
	// Message limits the restore to messages whose subject or sender contains this text.
	Message string `json:"message,omitempty"`
	// Missing restores only the mailboxes that were absent from the backup when Office was restored
	// earlier. Each is taken from the newest backup that contains it, whichever office that backup belongs
	// to. It cannot be combined with User.
	Missing bool `json:"missing,omitempty"`
	// AsOf restores from an earlier day, such as 2026-12-18 in the company's time zone, instead of from
	// the latest backup. The newest restore point on or before that day is used. User may be the address
	// that the user had then. If another office hosted the mailbox then, that office's backup is read.
	AsOf string `json:"as_of,omitempty"`
	// To is the address of another user who receives the restored mail, for example because User
	// has been deleted. If it is omitted, the mail goes to User.
	To string `json:"to,omitempty"`
	// IsRecovery limits the restore to the mailboxes that lack the backup's mail because their machine was lost: those that
	// started empty, and those that continue from an older replica. Internal: used by the operation recovery/start.
	IsRecovery bool `json:"recovery,omitempty"`
}

// IsEarlier reports whether the request can select another backup than the latest one.
func (r RestoreRequest) IsEarlier() bool { return r.AsOf != "" || !r.Before.IsZero() }

// RestoreState is the progress of the current or most recent restore at an office.
type RestoreState struct {
	Progress
	User       string    `json:"user,omitempty"` // address of the user being restored; omitted for all users
	BackupTime time.Time `json:"of,omitzero"`    // when the backup was made
	// Office is the name of the office whose backup is read.
	Office string `json:"office,omitempty"`
	// Machine is the node ID that selects this backup in a restore. It is omitted unless several machines
	// have had the office's name.
	Machine string `json:"machine,omitempty"`
	// IsFormer is true if the machine that was backed up has been revoked or removed.
	IsFormer bool `json:"former,omitempty"`
	// BackupBytes is the size of the backup.
	BackupBytes int64 `json:"backup_bytes,omitempty"`
	// FetchedBytes is the number of bytes of the backup downloaded so far.
	FetchedBytes int64 `json:"fetched_bytes,omitempty"`
	// Users is the number of users processed so far.
	Users int `json:"people"`
	// Messages is the number of messages restored.
	Messages int `json:"messages"`
	Existing int `json:"there"`   // number of messages skipped because they already existed
	Entries  int `json:"entries"` // number of calendar and address book entries restored
	// InTrash is the number of the existing messages that are in Trash or one of its subfolders.
	InTrash int `json:"in_trash,omitempty"`
	// RestartsAsOffice is true if a whole office has been restored onto this node, which now restarts to
	// take over that office's identity.
	RestartsAsOffice bool `json:"returns,omitempty"`
	// Warning explains why the backup that is restored onto this node may not be genuine. It is set only in the response that
	// starts the restore.
	Warning string `json:"warning,omitempty"`
	// Order says which office to promote if all offices were lost. It is set when one of several offices is restored
	// onto this node, before its mail is fetched.
	Order *RestoreOrder `json:"order,omitempty"`
}

// AsError returns the job's failure as an Error with the given code, or nil if the job has not
// failed.
func (p Progress) AsError(code string) error {
	if p.Error == "" {
		return nil
	}
	return &Error{Kind: cmp.Or(p.Kind, Unavailable), Code: code, Text: p.Error}
}

// Progress is the state of a long-running job at an office.
type Progress struct {
	// Running is true until the job ends.
	Running bool      `json:"running"`
	Step    string    `json:"step,omitempty"`  // current step, in English
	Skipped []string  `json:"left,omitempty"`  // items that were skipped, each with the reason
	Error   string    `json:"error,omitempty"` // why the job ended early
	Kind    ErrorKind `json:"kind,omitempty"`  // kind of the error; 0 or omitted if unknown
}
