package apitypes

import (
	"fmt"
	"strings"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/i18n/phrase"
)

// IsBucketURL reports whether a backup location names an S3 bucket, as in s3://bucket/prefix.
func IsBucketURL(location string) bool { return strings.HasPrefix(location, "s3://") }

// BucketAccess specifies how to reach an S3 bucket.
type BucketAccess struct {
	// Endpoint is the URL of the S3 service, such as https://s3.example.com.
	Endpoint string `json:"endpoint"`
	// Region is the bucket's region. If it is omitted, the service is asked for it.
	Region string `json:"region,omitempty"`
	// AccessKey is the ID of the credentials. It is never returned.
	AccessKey string `json:"access_key"`
	// SecretKey is the secret part of the credentials. It is never returned.
	SecretKey string `json:"secret_key"`
}

// BucketStatus describes the S3 bucket to which backups are copied.
type BucketStatus struct {
	// URL names the bucket and the prefix, as in s3://bucket/prefix.
	URL string `json:"url"`
	// Endpoint is the URL of the S3 service.
	Endpoint string `json:"endpoint"`
	// Region is the bucket's region, if one was specified.
	Region string `json:"region,omitempty"`
	// Office is the name of the master candidate that receives the backups and copies them to the bucket.
	Office string `json:"office"`
	// VerifyBudgetBytes is how much the drills may read from the bucket in a calendar month.
	VerifyBudgetBytes int64 `json:"verify_budget_bytes"`
	// IsCompressed is true if the offices compress what they add to their backups.
	IsCompressed bool `json:"compressed,omitempty"`
	// LockDays is the number of days for which the backups stay locked. It is omitted if they are not locked.
	LockDays int `json:"lock_days,omitempty"`
	// IsKnown is true if that office responded. Otherwise, the remaining fields are omitted.
	IsKnown bool `json:"known,omitempty"`
	// Pending lists the offices whose latest backup is not in the bucket yet.
	Pending []string `json:"pending,omitempty"`
	// CompressedLatest lists the offices whose latest backup in the bucket is compressed.
	CompressedLatest []string `json:"compressed_latest,omitempty"`
	// CompressedOlder lists the offices that have a compressed backup there which no new backup replaces, such as a restore point.
	CompressedOlder []string `json:"compressed_older,omitempty"`
	// Running is true while the bucket is being updated.
	Running bool `json:"running,omitempty"`
	// Error is the reason why the last update failed.
	Error string `json:"error,omitempty"`
	// LockedUntil is the end of the earliest lock that was read back. It is omitted until the locks of all backups have been read.
	LockedUntil time.Time `json:"locked_until,omitzero"`
	// LockError is the reason why the last attempt to extend the locks failed.
	LockError string `json:"lock_error,omitempty"`
	// Health says how much of the bucket is known to be readable.
	Health BucketHealth `json:"health,omitzero"`
}

// DescribeCompression returns which backups are compressed, as sentences for display.
func (s BucketStatus) DescribeCompression() (lines []string) {
	if s.IsCompressed {
		return []string{"The backups are compressed."}
	}
	if len(s.CompressedLatest) > 0 {
		lines = append(lines, fmt.Sprintf("Still compressed until the next backup: the latest backup of %s.", FormatList(s.CompressedLatest)))
	}
	if len(s.CompressedOlder) > 0 {
		lines = append(lines, fmt.Sprintf("Still compressed until they expire: older backups of %s.", FormatList(s.CompressedOlder)))
	}
	return lines
}

// BucketHealth is what listing a bucket and reading it back have shown.
type BucketHealth struct {
	// TotalBytes is the size of all backups and restore points in the bucket.
	TotalBytes int64 `json:"total_bytes"`
	// VerifiedBytes is the part that was intact when it was last read back.
	VerifiedBytes int64 `json:"verified_bytes"`
	// FullCheckMonths is how many months the drills need to read all of it within their monthly limit.
	FullCheckMonths int `json:"full_check_months,omitempty"`
	// ArchivedBytes is the part in a storage class that cannot be read.
	ArchivedBytes int64 `json:"archived_bytes,omitempty"`
	// DamagedOffices lists the offices whose backups have missing or damaged objects that could not be sent again.
	DamagedOffices []string `json:"damaged_offices,omitempty"`
	// CheckedAt is when the last drill ended. It is omitted if there was none.
	CheckedAt time.Time `json:"checked_at,omitzero"`
	// CheckError is the reason why that drill could not read the bucket.
	CheckError string `json:"check_error,omitempty"`
	// KeepsDeleted is true if the bucket is versioned, and no lifecycle rule is known to expire old versions.
	KeepsDeleted bool `json:"keeps_deleted,omitempty"`
}

// VerifiedPercent returns the verified share, rounded down.
func (h BucketHealth) VerifiedPercent() int { return int(100 * h.VerifiedBytes / max(h.TotalBytes, 1)) }

// Problem returns the alert for a bucket from which a restore would be incomplete.
func (h BucketHealth) Problem() (c alerts.Condition, hasProblem bool) {
	switch {
	case h.ArchivedBytes > 0:
		return alerts.Warningf(alerts.BucketUnreadable, "", "The provider has archived %s of the bucket, which cannot be restored.",
			FormatSize(h.ArchivedBytes)).
			WithNext("At the provider, remove the rule that archives objects, and move them back to the standard storage class."), true
	case h.CheckError != "":
		return alerts.Warningf(alerts.BucketUnreadable, "", "The bucket could not be verified. %s", h.CheckError).
			WithNext("Then verify the backups again: posthouse replica verify."), true
	case len(h.DamagedOffices) > 0:
		return alerts.Warningf(alerts.BucketUnreadable, "", "Backups of %s in the bucket have damaged objects that could not be sent again.",
			FormatList(h.DamagedOffices)).
			WithNext("Recover the objects at the provider, or wait until the damaged restore points expire."), true
	}
	return c, false
}

// Describe returns the verified share and any problems, as sentences for display.
func (h BucketHealth) Describe() (lines []string) {
	if h.VerifiedBytes > 0 {
		lines = append(lines, fmt.Sprintf("Of the %s in the bucket, %s have been read back and verified.",
			FormatSize(h.TotalBytes), FormatSize(h.VerifiedBytes)))
	} else if h.TotalBytes > 0 {
		lines = append(lines, "The backups in the bucket have not been verified yet.")
	}
	if h.FullCheckMonths > 1 {
		lines = append(lines, fmt.Sprintf("Months needed to verify the whole bucket within the monthly limit: %d.", h.FullCheckMonths))
	}
	if c, hasProblem := h.Problem(); hasProblem {
		lines = append(lines, c.Text, c.NextStep)
	}
	if h.KeepsDeleted {
		lines = append(lines, "The bucket is versioned, so it keeps deleted backups unless a lifecycle rule expires noncurrent versions.")
	}
	return lines
}

// BucketVerification is the result of reading a bucket back.
type BucketVerification struct {
	ReadBytes int64 `json:"read_bytes"`         // size of the objects that were read
	Repaired  int   `json:"repaired,omitempty"` // number of missing or damaged objects that were sent again
	// IsBudgetSpent is true if the monthly limit has ended the reading.
	IsBudgetSpent bool `json:"budget_spent,omitempty"`
	// Health is the state of the bucket afterward.
	Health BucketHealth `json:"health,omitzero"`
}

// Describe returns what was read and repaired, as sentences for display.
func (v *BucketVerification) Describe() []string {
	lines := []string{fmt.Sprintf("Read %s back from the bucket.", FormatSize(v.ReadBytes))}
	if v.Repaired > 0 {
		lines = append(lines, fmt.Sprintf("Damaged objects that were sent again: %d.", v.Repaired))
	}
	if v.IsBudgetSpent {
		lines = append(lines, "The monthly limit for verifying the bucket has been reached.")
	}
	return lines
}

// DescribeDamagedFiles names the backup files that a restore could read only in part, or not at all.
func DescribeDamagedFiles(files []string) *phrase.Message {
	return phrase.New("The damaged parts of these backup files were left out: %s.", FormatList(files))
}
