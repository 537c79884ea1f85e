package backup

import (
	"posthouse/appliance/core/metrics"
	"posthouse/transport/link"
)

// Metrics describes this office's backup. It returns nothing if backups are off.
func (b *Backups) Metrics() []metrics.Metric {
	b.mu.Lock()
	last, isMissing := b.is.At, b.is.IsMissing
	b.mu.Unlock()
	if _, _, isOn := b.target(link.Copy); !isOn {
		return nil
	}
	if isMissing {
		return []metrics.Metric{{Name: "backup_missing", Help: "1 if this office's backup has been lost.", IsGauge: true, Value: 1}}
	}
	if last.IsZero() {
		return nil
	}

	all := []metrics.Metric{{Name: "backup_last_success_timestamp_seconds", Help: "When this office was last backed up.", IsGauge: true,
		Value: float64(last.Unix())}}
	if status := b.continuousStatus(last); status != nil {
		behind := metrics.Metric{Name: "backup_behind_seconds", Help: "How far the continuous backup is behind; 0 within a minute.",
			IsGauge: true}
		if !status.BehindSince.IsZero() {
			behind.Value = b.Company.Now().Sub(status.BehindSince).Seconds()
		}
		all = append(all, behind)
	}
	return all
}
