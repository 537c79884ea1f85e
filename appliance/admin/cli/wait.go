package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
)

// restartTime is how long a node that restarts in order to join may be unreachable.
const restartTime = time.Minute

// watchJoin prints each step of a join once, until isJoining returns false, and returns the last status.
// It reconnects when the node restarts.
func (a *app) watchJoin(ctx context.Context, n *api.Client, isJoining func(apitypes.Status) bool) (last apitypes.Status, err error) {
	printed := map[string]bool{}
	return watchThroughRestarts(ctx, n, func(s apitypes.Status) bool {
		for _, line := range s.JoinProgress {
			if !printed[line] {
				printed[line] = true
				fmt.Fprintln(a.Out, multiline(line))
			}
		}
		return isJoining(s)
	})
}

// watchThroughRestarts passes each status to isWaiting until that returns false, and returns the last one.
func watchThroughRestarts(ctx context.Context, n *api.Client, isWaiting func(apitypes.Status) bool) (last apitypes.Status, err error) {
	var lostAt time.Time
	for {
		err := n.Watch(ctx, func(s apitypes.Status) bool {
			last, lostAt = s, time.Time{}
			return isWaiting(s)
		})
		if lostAt.IsZero() {
			lostAt = time.Now()
		}
		if !errors.Is(err, api.ErrNoResponse) || time.Since(lostAt) > restartTime {
			return last, err
		}
		if !mesh.Sleep(ctx, 200*time.Millisecond) {
			return last, context.Cause(ctx)
		}
	}
}
