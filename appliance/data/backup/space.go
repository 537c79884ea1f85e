package backup

import (
	"slices"
	"time"

	"posthouse/appliance/core/apitypes"
)

const day = 24 * time.Hour

// Turnover measures how fast files drop out of an office's successive backups because of deleted mail,
// compaction and new checkpoints. Restore points still hold those files, so the rate determines how
// much extra space they need.
type Turnover struct {
	ReplacedBytes int64 `json:"replaced_bytes"` // total size of the files that were in one backup but not in the next
	Seconds       int64 `json:"seconds"`        // length of the period over which ReplacedBytes was measured
}

// turnoverUntil extends the latest backup's turnover to the backup that is about to replace it.
func (h *history) turnoverUntil(next *Summary) Turnover {
	t, elapsed := h.latest.Turnover, next.At.Sub(h.latest.At)
	if len(h.latest.Files) == 0 || elapsed < 0 || elapsed > 31*day {
		return t
	}
	_, oldKey := unkeyed(h.latest.Files[0])
	if _, newKey := unkeyed(next.Files[0]); newKey != oldKey { // a new key replaces everything, but only once
		return t
	}
	isListed := setOf(next.Files)
	for _, name := range h.latest.Files {
		if !isListed[name] {
			t.ReplacedBytes += h.current[name]
		}
	}
	if t.Seconds += int64(elapsed.Seconds()); t.Seconds > int64(60*day/time.Second) { // favor recent weeks
		t.ReplacedBytes, t.Seconds = t.ReplacedBytes/2, t.Seconds/2
	}
	return t
}

// estimate returns the space that a backup takes with all restore points of r, or 0 if its turnover
// was measured for less than two nights. Each point adds what is replaced before the next one is made,
// but never more than a full backup.
func (x *Summary) estimate(r Retention) int64 {
	if x.Turnover.Seconds < int64(36*time.Hour/time.Second) {
		return 0
	}
	ages := []int{0} // of the points in days, at the end of a week and a month
	for _, kind := range []struct{ count, days int }{{r.Daily, 1}, {r.Weekly, 7}, {r.Monthly, 30}} {
		for i := range kind.count {
			ages = append(ages, (i+1)*kind.days-1)
		}
	}
	slices.Sort(ages)
	bytesPerDay := float64(x.Turnover.ReplacedBytes) / float64(x.Turnover.Seconds) * day.Seconds()
	total := x.SizeBytes
	for i, age := range ages[1:] {
		total += int64(min(float64(x.SizeBytes), bytesPerDay*float64(age-ages[i])))
	}
	return total
}

// usedBytes returns the size of all files of the history.
func (h *history) usedBytes() (total int64) {
	for _, sizes := range []map[string]int64{h.current, h.entries} {
		for _, size := range sizes {
			total += size
		}
	}
	return total
}

// totalSpace adds up the space figures that the offices reported.
func totalSpace(offices []apitypes.OfficeBackup) (space apitypes.BackupSpace) {
	type location struct{ office, machine, folder string }
	latest, counted := map[string]apitypes.StoredBackup{}, map[location]bool{}
	for _, o := range offices {
		for _, x := range o.Stored {
			if apitypes.IsBucketURL(x.Folder) { // a copy, which takes no disk space
				continue
			}
			if at := (location{x.Office, x.Machine, x.Folder}); x.Folder == "" || !counted[at] { // offices may mount the same share
				space.UsedBytes += max(x.UsedBytes, x.Bytes)
				counted[at] = true
			}
			if x.At.After(latest[x.Office].At) {
				latest[x.Office] = x
			}
		}
	}
	isMeasured := true
	for _, o := range offices {
		x, ok := latest[o.Office]
		if !ok {
			x.Bytes = o.MailBytes
		}
		space.LatestBytes += x.Bytes
		space.EstimatedBytes += x.EstimatedBytes
		isMeasured = isMeasured && x.EstimatedBytes > 0
	}
	if !isMeasured {
		space.EstimatedBytes = 0
	}
	return space
}
