package appliance

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/monitor/alerts"
)

// lifecycle is how far the start of a node is, and what is wrong with it. live tells of
// each change, also of those in the mesh.
type lifecycle struct {
	Began   time.Time // of New
	Changes broadcast
	alerts  *alerts.Registry
	// stage says how far the start is, for /readyz; "" when the node is ready.
	stage atomic.Pointer[string]
	// Running is what runs while the node is linked with others; an error of it ends the node.
	Running *group
}

func (lc *lifecycle) SetStage(s string) { lc.stage.Store(&s); lc.Changes.Send() }

// CheckReady returns nil when the node takes mail.
func (lc *lifecycle) CheckReady() error {
	if s := *lc.stage.Load(); s != "" {
		return errors.New(s)
	}
	return nil
}

// CheckStarted is ready in the words of an operation: while the node starts, its parts
// are not all there.
func (lc *lifecycle) CheckStarted() error {
	if err := lc.CheckReady(); err != nil {
		return &apitypes.Error{Kind: apitypes.Unavailable, Code: "node.starting", Text: sentence(err.Error()),
			NextStep: "Try again when posthouse status shows that the office is running."}
	}
	return nil
}

// group is goroutines that are stopped as one.
type group struct {
	Context context.Context
	cancel  context.CancelCauseFunc
	wg      sync.WaitGroup
	Fail    func(error)
}

func newGroup(fail func(error)) *group {
	g := &group{Fail: fail}
	g.Context, g.cancel = context.WithCancelCause(context.Background())
	return g
}

// Go starts f; an error of it before the group is stopped ends the node.
func (g *group) Go(what string, f func(context.Context) error) {
	g.wg.Go(func() {
		if err := f(g.Context); err != nil && g.Context.Err() == nil {
			g.Fail(fmt.Errorf("%s: %w", what, err))
		}
	})
}

var errStopping = errors.New("this office is stopping")

// Stop ends the group and waits for it.
func (g *group) Stop() {
	g.cancel(errStopping)
	g.wg.Wait()
}

// broadcast tells several waiters that something changed.
type broadcast struct {
	mu sync.Mutex
	ch chan struct{}
}

func (b *broadcast) Send() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ch != nil {
		close(b.ch)
		b.ch = nil
	}
}

// Wait returns a channel that is closed at the next change.
func (b *broadcast) Wait() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ch == nil {
		b.ch = make(chan struct{})
	}
	return b.ch
}
