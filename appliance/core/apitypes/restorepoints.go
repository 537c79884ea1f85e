package apitypes

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// BackupRetention sets how many daily, weekly and monthly restore points are kept. If all three
// numbers are zero, only the latest backup is kept.
type BackupRetention struct {
	Daily   int `json:"daily"`   // number of daily restore points (a day's first backup) to keep; at most 90
	Weekly  int `json:"weekly"`  // number of weekly restore points (a week's first backup) to keep; at most 104
	Monthly int `json:"monthly"` // number of monthly restore points (a month's first backup) to keep; at most 120
}

// ProposedRetention returns the numbers of restore points that the admin console and the command
// line suggest: 7 daily, 4 weekly and 12 monthly.
func ProposedRetention() BackupRetention { return BackupRetention{Daily: 7, Weekly: 4, Monthly: 12} }

// ParseRetention parses the result of BackupRetention.String, such as "7,4,12" or "off".
func ParseRetention(text string) (r BackupRetention, err error) {
	if text == "off" {
		return r, nil
	}
	fields := strings.Split(text, ",")
	if len(fields) != 3 {
		return r, errRetention()
	}
	for i, count := range []*int{&r.Daily, &r.Weekly, &r.Monthly} {
		if *count, err = strconv.Atoi(strings.TrimSpace(fields[i])); err != nil {
			return BackupRetention{}, errRetention()
		}
	}
	if err := r.Check(); err != nil {
		return BackupRetention{}, err
	}
	return r, nil
}

// Check returns an error if a count is out of range.
func (r BackupRetention) Check() error {
	if min(r.Daily, r.Weekly, r.Monthly) < 0 || r.Daily > 90 || r.Weekly > 104 || r.Monthly > 120 {
		return errRetention()
	}
	return nil
}

func errRetention() error {
	return &Error{Kind: Usage, Code: "backup.keep", Text: "Specify up to 90 daily, 104 weekly and 120 monthly restore points.",
		NextStep: "Enter three numbers (daily, weekly, monthly), such as 7,4,12."}
}

// IsOff reports whether only the latest backup is kept.
func (r BackupRetention) IsOff() bool { return r == BackupRetention{} }

// Covers reports whether r keeps every restore point that other keeps.
func (r BackupRetention) Covers(other BackupRetention) bool {
	return r.Daily >= other.Daily && r.Weekly >= other.Weekly && r.Monthly >= other.Monthly
}

// String returns the daily, weekly and monthly counts separated by commas, or "off".
func (r BackupRetention) String() string {
	if r.IsOff() {
		return "off"
	}
	return fmt.Sprintf("%d,%d,%d", r.Daily, r.Weekly, r.Monthly)
}

// RestorePoint is a stored backup that can be restored on its own. If IsDaily, IsWeekly and
// IsMonthly are all false, it is the latest backup and is kept only until the next backup.
type RestorePoint struct {
	// ID is the backup's sequence number. Backups are numbered separately for each office and each
	// place where they are stored.
	ID int `json:"id"`
	// At is when the backup was completed, by the clock of the office that stores it.
	At        time.Time `json:"at"`
	IsDaily   bool      `json:"daily,omitempty"`   // kept as the first backup of its day
	IsWeekly  bool      `json:"weekly,omitempty"`  // kept as the first backup of its week
	IsMonthly bool      `json:"monthly,omitempty"` // kept as the first backup of its month
	// Bytes is the size of the restore point's files, including files shared with other restore
	// points.
	Bytes int64 `json:"bytes"`
	// KeyMark identifies the backup key that decrypts the restore point, by the last characters of
	// its public key. Compare it with Backup.KeyMark.
	KeyMark string `json:"key_mark,omitempty"`
	// IsDamaged is true if one of the restore point's files is missing or did not match its
	// checksum.
	IsDamaged bool `json:"damaged,omitempty"`
}

// BackupSpace reports how much disk space the backups of all offices use and are expected to use.
type BackupSpace struct {
	// LatestBytes is the total size of one backup of each office. For an office that has no backup
	// yet, the size of its stored mail is used instead.
	LatestBytes int64 `json:"latest_bytes"`
	// UsedBytes is the space that the stored backups and their restore points take.
	UsedBytes int64 `json:"used_bytes"`
	// EstimatedBytes is the space that the backups are expected to take once all restore points
	// exist. It assumes the current amount of mail and the retention in Backup.Keep. If that
	// retention is off, it assumes 7 daily, 4 weekly and 12 monthly points. It is omitted until the
	// backups of every office span two nights.
	EstimatedBytes int64 `json:"estimated_bytes,omitempty"`
}

// BackupPruning is a request to delete surplus restore points now, at the office that handles it. A
// point is surplus if the backup retention no longer includes it. Without this request, lowering
// the retention takes effect only after a safety delay.
type BackupPruning struct {
	// Damaged is true to delete damaged restore points as well. The latest backup is always kept.
	Damaged bool `json:"damaged,omitempty"`
}

// PrunedBackups reports what a BackupPruning request deleted.
type PrunedBackups struct {
	Points     int   `json:"points"`      // number of restore points deleted
	FreedBytes int64 `json:"freed_bytes"` // disk space freed
}

// BackupVerification is the result of checking the backup files that an office stores.
type BackupVerification struct {
	Files int   `json:"files"` // number of files checked, including those without a checksum
	Bytes int64 `json:"bytes"` // size of the files that were compared with their checksums
	// WithoutChecksum is the number of files that have no checksum because an older version stored
	// them. Only their presence was checked.
	WithoutChecksum int `json:"without_checksum"`
	// Damaged lists the backups that have missing or damaged files.
	Damaged []DamagedBackup `json:"damaged,omitempty"`
	// Bucket is set at the office that copies the backups to a bucket.
	Bucket *BucketVerification `json:"bucket,omitempty"`
}

// DamagedBackup describes the missing or damaged files found in the backups of one office's data.
type DamagedBackup struct {
	Office        string      `json:"office"`                   // name of the office that was backed up
	Files         int         `json:"files"`                    // number of missing or damaged files
	Points        []time.Time `json:"points,omitempty"`         // times of the affected restore points
	AffectsLatest bool        `json:"affects_latest,omitempty"` // true if the latest backup is affected
}

// PrunableAt returns when a lowered backup retention (b.Keep) first takes effect and starts to delete
// restore points. It returns the zero time if no reduction is pending.
func (b Backup) PrunableAt() (at time.Time) {
	for _, keeper := range b.Offices {
		for _, x := range keeper.Stored {
			if !x.PrunableAt.IsZero() && (at.IsZero() || x.PrunableAt.Before(at)) {
				at = x.PrunableAt
			}
		}
	}
	return at
}

// ProposedKeep returns the backup retention to suggest to an administrator: the current one, or
// ProposedRetention if retention is off. b.Space.EstimatedBytes assumes this retention.
func (b Backup) ProposedKeep() BackupRetention { return cmp.Or(b.Keep, ProposedRetention()) }
