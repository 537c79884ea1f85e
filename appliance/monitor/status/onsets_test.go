package status

import (
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
)

func TestAnAlertIsNotDatedByTheTimeOfViewing(t *testing.T) {
	var o onsets
	own := time.Unix(1, 0)
	check := func(now, want time.Time) {
		t.Helper()
		active := []alerts.Condition{{Name: "undated"}, {Name: "now", Since: now}, {Name: "dated", Since: own}}
		o.date(active, now)
		if !active[0].Since.Equal(want) || !active[1].Since.Equal(want) || !active[2].Since.Equal(own) {
			t.Errorf("got %+v, want %v", active, want)
		}
	}

	check(time.Unix(100, 0), time.Unix(100, 0))
	check(time.Unix(200, 0), time.Unix(100, 0))
	o.date(nil, time.Unix(300, 0))
	check(time.Unix(400, 0), time.Unix(400, 0))
}
