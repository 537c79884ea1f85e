package membership

import (
	"context"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/cluster/stateorder"
	"posthouse/appliance/core/placement"
	"posthouse/mesh"
)

const (
	// behindLimit is how long an office has to apply a change before it is named.
	behindLimit    = 3 * time.Second
	behindInterval = 50 * time.Millisecond
)

// officesBehind implements api.OfficesBehind. It leaves out the machines at which no user can sign in.
func (cl *Cluster) officesBehind(ctx context.Context) ([]string, error) {
	if err := cl.Lifecycle.CheckStarted(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, behindLimit)
	defer cancel()
	position := stateorder.PositionOf(cl.state)

	names := []string{}
	var mu sync.Mutex
	var calls sync.WaitGroup
	for _, x := range placement.Offices(cl.state) {
		calls.Go(func() {
			if x.ID != cl.id() && !cl.awaitPosition(ctx, x.ID, position) {
				mu.Lock()
				defer mu.Unlock()
				names = append(names, x.Name)
			}
		})
	}
	calls.Wait()
	slices.Sort(names)
	return names, nil
}

// awaitPosition reports whether an office has reached a position before ctx ends.
func (cl *Cluster) awaitPosition(ctx context.Context, office mesh.NodeID, wanted stateorder.Position) bool {
	for cl.Peers.IsReachable(office) {
		body, err := cl.Ask(ctx, office, Call{Method: callState})
		var report stateReport
		if err == nil && callDecoder.Unmarshal(body, &report) == nil {
			at := report.Position
			if at.Generation == wanted.Generation && at.Index >= wanted.Index {
				return true
			}
		}
		if !mesh.Sleep(ctx, behindInterval) {
			break
		}
	}
	return false
}
