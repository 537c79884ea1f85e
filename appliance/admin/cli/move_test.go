package cli

import (
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
)

func TestWaitingForAMoveThatIsNoLongerListed(t *testing.T) {
	now := time.Date(2027, 1, 4, 9, 0, 0, 0, time.UTC)
	copying := apitypes.Move{User: "eva@x", From: "plzen", To: "hq", State: apitypes.MoveCopying, TotalBytes: 11 << 20, StartedAt: now}
	done := apitypes.Move{User: "jan@x", From: "plzen", To: "hq", State: apitypes.MoveDone, StartedAt: now}
	mine, watcher := []apitypes.Move{done, copying}, moveWatcher{}

	for i, step := range []struct {
		after  time.Duration
		listed []apitypes.Move
		want   string // in the progress of the unfinished move
	}{
		{0, nil, "plzen does not report the move"},
		{unlistedLimit, []apitypes.Move{copying}, "copying 0 of 11 MB"},
		{unlistedLimit, nil, "plzen does not report the move"},
		{unlistedLimit, nil, "plzen does not report the move"},
	} {
		var err error
		now = now.Add(step.after)
		mine, err = watcher.update(mine, step.listed, now)
		if err != nil || len(mine) != 2 || !strings.Contains(mine[1].DescribeProgress(), step.want) {
			t.Fatalf("step %d: got %+v and %v, want %q", i, mine, err, step.want)
		}
	}

	mine, err := watcher.update(mine, nil, now.Add(time.Second))
	if err == nil || !strings.Contains(err.Error(), "eva@x") || len(mine) != 1 || mine[0].State != apitypes.MoveDone {
		t.Errorf("after the limit: got %+v and %v", mine, err)
	}
}
