package membership

import (
	"context"
	"sync"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/lifecycle"
)

// changeGate lets a company's only office stop all changes to the domain state, which then all start
// at this node. The zero value is open.
type changeGate struct {
	finished lifecycle.Broadcast

	mu       sync.Mutex // guards what follows
	isFrozen bool
	active   int // proposals in progress
}

var errFrozen = &apitypes.Error{Kind: apitypes.Unavailable, Code: "join.frozen",
	Text: "Nothing was changed because this office is joining another company.", NextStep: "Try again in a few minutes."}

// enter admits a proposal, which must call leave when it ends.
func (g *changeGate) enter() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.isFrozen {
		return errFrozen
	}
	g.active++
	return nil
}

func (g *changeGate) leave() {
	g.mu.Lock()
	g.active--
	g.mu.Unlock()
	g.finished.Send()
}

// setFrozen refuses or admits new proposals, and returns the number of those in progress.
func (g *changeGate) setFrozen(isFrozen bool) (active int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.isFrozen = isFrozen
	return g.active
}

// Freeze refuses changes to the domain state until thaw is called, and waits until those in progress have been
// applied. The caller must call thaw also after an error.
func (cl *Cluster) Freeze(ctx context.Context) (thaw func(), err error) {
	g := &cl.changes
	thaw = func() { g.setFrozen(false) }
	if !waitFor(ctx, &g.finished, func() bool { return g.setFrozen(true) == 0 }) {
		return thaw, context.Cause(ctx)
	}
	return thaw, cl.Elections.WaitUntilCaughtUp(ctx) // a proposal whose caller gave up may still be applied
}
