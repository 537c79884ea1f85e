package copyrate

import "time"

const (
	// meterWindow is the least time over which the rate of a long copy is measured.
	meterWindow = time.Minute
	// meterWarmup keeps a copy's first burst from passing for its rate.
	meterWarmup = 3 * time.Second
)

// Meter measures the recent rate of a copy. The zero value is ready to use. It is not safe for concurrent use.
type Meter struct {
	older, newer, latest sample
}

type sample struct {
	at    time.Time
	bytes int64 // in all
}

// Resume marks the start of a transfer. After a pause, it discards the earlier measurements.
func (m *Meter) Resume() {
	if time.Since(m.latest.at) > meterWindow {
		start := sample{at: time.Now()}
		*m = Meter{start, start, start}
	}
}

// Add counts bytes that have been copied since Resume.
func (m *Meter) Add(bytes int64) {
	m.latest = sample{time.Now(), m.latest.bytes + bytes}
	if m.latest.at.Sub(m.newer.at) >= meterWindow {
		m.older, m.newer = m.newer, m.latest
	}
}

// BytesPerSecond returns the rate, or 0 if it is not known yet. It falls while nothing is added.
func (m *Meter) BytesPerSecond() int64 {
	elapsed := time.Since(m.older.at)
	if elapsed < meterWarmup {
		return 0
	}
	return int64(float64(m.latest.bytes-m.older.bytes) / elapsed.Seconds())
}
