package backup

import (
	"testing"
	"time"
)

// Each attempt first sends a new checkpoint, and then files of the log until its time is up.
func TestSlowBackupFinishes(t *testing.T) {
	for _, tt := range []struct {
		name                                string
		checkpointHours, logHours, wantHold time.Duration
	}{
		{"small checkpoint", 0, 100, 2},
		{"checkpoint that takes longer than the first hold", 3, 100, 8},
	} {
		var h holdSchedule
		left := tt.logHours
		for attempt := 0; left > 0 && attempt < 100; attempt++ {
			sent := max(h.next()/time.Hour, tt.checkpointHours)
			left -= sent - tt.checkpointHours
			h.recordPause(int64(sent), int64(left))
		}
		if left > 0 || h.next() != tt.wantHold*time.Hour {
			t.Errorf("%s: %d hours are left, with attempts of %v", tt.name, left, h.next())
		}
	}
}

func TestAttemptThatSendsNothingGetsLonger(t *testing.T) {
	var h holdSchedule
	h.recordPause(0, 100)
	h.recordPause(0, 100)
	if h.next() != 2*firstHold {
		t.Errorf("the third attempt gets %v", h.next())
	}
}
