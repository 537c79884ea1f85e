package apitypes

import (
	"math"
	"strconv"
)

// CopyLimit is the highest rate at which an office sends copies (replicas, backups, archive copies
// and moved mailboxes), and at which each other office sends copies to it.
type CopyLimit struct {
	// BitsPerSecond is the rate on the line.
	BitsPerSecond int64 `json:"bits_per_second"`
	// Hours is the part of each day in which the limit applies, such as "07:00-18:00". It is in the
	// company's time zone unless the name of another follows. It is omitted if the limit always applies.
	Hours string `json:"hours,omitempty"`
	// IsActive is true if the limit applies now.
	IsActive bool `json:"active"`
	// IgnoredBy is never set. It remains for programs that read it.
	IgnoredBy []string `json:"ignored_by,omitempty"`
}

// String returns the rate and the hours, as in "1 Mbit/s, 07:00-18:00".
func (l *CopyLimit) String() string {
	if l.Hours == "" {
		return FormatBitRate(l.BitsPerSecond)
	}
	return FormatBitRate(l.BitsPerSecond) + ", " + l.Hours
}

// FormatBitRate formats a rate without rounding it, as in "1.5 Mbit/s".
func FormatBitRate(bitsPerSecond int64) string {
	unit, bits := " kbit/s", 1e3
	if bitsPerSecond >= 1e6 {
		unit, bits = " Mbit/s", 1e6
	}
	return strconv.FormatFloat(float64(bitsPerSecond)/bits, 'f', -1, 64) + unit
}

// CopyProgress is the progress of a long copy. Its sizes are those before compression.
type CopyProgress struct {
	// CopiedBytes is the part of TotalBytes that the destination has.
	CopiedBytes int64 `json:"copied_bytes"`
	// TotalBytes is the size of the complete copy.
	TotalBytes int64 `json:"total_bytes"`
	// BytesPerSecond is the rate of the last minute or two. It is omitted if it is not known yet.
	BytesPerSecond int64 `json:"bytes_per_second,omitempty"`
	// SecondsLeft is the time that the rest takes at that rate. It is omitted if the rate is.
	SecondsLeft int64 `json:"left_s,omitempty"`
	// LimitBitsPerSecond is the copy limit that holds the copy back. It is omitted if none does.
	LimitBitsPerSecond int64 `json:"limit_bits_per_second,omitempty"`
}

// WithEstimate returns p with SecondsLeft computed, and the other fields within their ranges.
func (p CopyProgress) WithEstimate() *CopyProgress {
	p.TotalBytes, p.BytesPerSecond, p.SecondsLeft = max(p.TotalBytes, 0), max(p.BytesPerSecond, 0), 0
	p.CopiedBytes = min(max(p.CopiedBytes, 0), p.TotalBytes)
	if p.BytesPerSecond > 0 {
		p.SecondsLeft = min((p.TotalBytes-p.CopiedBytes)/p.BytesPerSecond, math.MaxInt32) + 1
	}
	return &p
}
