package status

import (
	"cmp"
	"sync"
	"time"

	"posthouse/appliance/core/alerts"
)

// onsets dates the alerts that are computed on demand and do not know when they began. It is safe for concurrent use.
type onsets struct {
	mu    sync.Mutex
	first map[[2]string]time.Time // by name and subject
}

// date replaces each Since that is zero or now with the time at which the alert first appeared in active.
func (o *onsets) date(active []alerts.Condition, now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()

	first := map[[2]string]time.Time{}
	for i, c := range active {
		if c.Since.IsZero() || c.Since.Equal(now) {
			key := [2]string{c.Name, c.Subject}
			first[key] = cmp.Or(o.first[key], now.UTC())
			active[i].Since = first[key]
		}
	}
	o.first = first
}
