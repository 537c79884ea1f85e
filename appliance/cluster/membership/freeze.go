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

// freeze refuses new proposals until thaw is called, and waits for those in progress.
func (g *changeGate) freeze(ctx context.Context) error {
	for {
		finished := g.finished.Wait()
		g.mu.Lock()
		g.isFrozen = true
		active := g.active
		g.mu.Unlock()
		if active == 0 {
			return nil
		}
		select {
		case <-finished:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (g *changeGate) thaw() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.isFrozen = false
}

// Freeze refuses changes to the domain state until thaw is called, and waits until those in progress have been
// applied. The caller must call thaw also after an error.
func (cl *Cluster) Freeze(ctx context.Context) (thaw func(), err error) {
	if err = cl.changes.freeze(ctx); err == nil {
		err = cl.Elections.WaitUntilCaughtUp(ctx) // a proposal whose caller gave up may still be applied
	}
	return cl.changes.thaw, err
}
