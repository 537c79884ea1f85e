package backup

import (
	"posthouse/appliance/core/metrics"
	"posthouse/transport/link"
)

// Metrics returns the time of this office's last backup, or nothing if backups are off or none is known.
func (b *Backups) Metrics() []metrics.Metric {
	b.mu.Lock()
	last := b.is.At
	b.mu.Unlock()
	if last.IsZero() {
		return nil
	}
	if _, _, isOn := b.target(link.Copy); !isOn {
		return nil
	}
	return []metrics.Metric{{Name: "backup_last_success_timestamp_seconds", Help: "When this office was last backed up.", IsGauge: true,
		Value: float64(last.Unix())}}
}
