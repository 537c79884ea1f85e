package link

import (
	"sync"
	"time"
)

// uplink is what the pacers of one node share, because they probably share a line. It keeps one from measuring its
// baseline behind the bytes of another.
type uplink struct {
	mu       sync.Mutex
	emptyAt  time.Time // when all bytes that were sent so far will have left the path
	pauseEnd time.Time // of the latest pause in which the pacers drain
}

func (u *uplink) occupy(until time.Time) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if until.After(u.emptyAt) {
		u.emptyAt = until
	}
}

func (u *uplink) busyUntil() time.Time {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.emptyAt
}

// joinPause makes the pause of the period that began at start last for at least d more. It reports false if that pause is over.
func (u *uplink) joinPause(start, now time.Time, d time.Duration) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.pauseEnd.After(start) && u.pauseEnd.Before(now) {
		return false
	}
	if end := now.Add(d); end.After(u.pauseEnd) {
		u.pauseEnd = end
	}
	return true
}

func (u *uplink) pausedUntil() time.Time {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.pauseEnd
}
