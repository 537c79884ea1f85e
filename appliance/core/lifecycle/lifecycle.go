// Package lifecycle tracks how far a node has started, and groups goroutines that stop together.
package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"posthouse/appliance/core/apitypes"
)

// State is the progress of a node's startup and shutdown. The zero value is a node that is ready.
type State struct {
	// Began is when the node was created.
	Began time.Time
	// Changes signals every change of the stage, the alerts, the company configuration or the mesh.
	Changes Broadcast
	// Running holds the goroutines that run while the node is linked to other offices.
	Running *Group

	stage atomic.Pointer[string]
}

// SetStage records why the node is not ready, in the words that /readyz shows. "" means that it is ready.
func (s *State) SetStage(stage string) { s.stage.Store(&stage); s.Changes.Send() }

// Stage returns the value that was last passed to SetStage.
func (s *State) Stage() string {
	if stage := s.stage.Load(); stage != nil {
		return *stage
	}
	return ""
}

// CheckReady returns nil if the node accepts mail, and otherwise the stage as an error.
func (s *State) CheckReady() error {
	if stage := s.Stage(); stage != "" {
		return errors.New(stage)
	}
	return nil
}

// CheckStarted is like CheckReady, but returns an error for API callers. An operation must call it before
// it uses the store or another component that is created during startup.
func (s *State) CheckStarted() error {
	if stage := s.Stage(); stage != "" {
		return &apitypes.Error{Kind: apitypes.Unavailable, Code: "node.starting", Text: apitypes.FormatSentence(stage),
			NextStep: "Try again when posthouse status shows that the office is running."}
	}
	return nil
}

// WaitUntilReady blocks until the node accepts mail or ctx is done.
func (s *State) WaitUntilReady(ctx context.Context) error {
	for changed := s.Changes.Wait(); s.Stage() != ""; changed = s.Changes.Wait() {
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// Group is a set of goroutines that are stopped together.
type Group struct {
	// Context is done once Cancel or Stop has been called.
	Context context.Context
	// Fail stops the node with the given error.
	Fail func(error)

	cancel context.CancelCauseFunc
	wg     sync.WaitGroup
}

// NewGroup returns a Group that calls fail if one of its goroutines returns an error before Stop is called.
func NewGroup(fail func(error)) *Group {
	g := &Group{Fail: fail}
	g.Context, g.cancel = context.WithCancelCause(context.Background())
	return g
}

// Go calls f in a new goroutine. name is the prefix of its error.
func (g *Group) Go(name string, f func(context.Context) error) {
	g.wg.Go(func() {
		if err := f(g.Context); err != nil && g.Context.Err() == nil {
			g.Fail(fmt.Errorf("%s: %w", name, err))
		}
	})
}

var errStopping = errors.New("this office is stopping")

// Cancel cancels the group's goroutines without waiting for them.
func (g *Group) Cancel() { g.cancel(errStopping) }

// Stop cancels the group's goroutines and waits for them.
func (g *Group) Stop() {
	g.Cancel()
	g.wg.Wait()
}

// AfterGrace calls f in a new goroutine once ctx has been done for the grace period, unless stop is called first.
func AfterGrace(ctx context.Context, grace time.Duration, f func()) (stop func()) {
	stopped := make(chan struct{})
	unhook := context.AfterFunc(ctx, func() {
		select {
		case <-time.After(grace):
			f()
		case <-stopped:
		}
	})
	return func() { unhook(); close(stopped) }
}

// Broadcast wakes any number of waiters. The zero value is ready to use.
type Broadcast struct {
	mu sync.Mutex
	ch chan struct{}
}

// Send wakes the current waiters. It does not block.
func (b *Broadcast) Send() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ch != nil {
		close(b.ch)
		b.ch = nil
	}
}

// Wait returns a channel that the next Send closes.
func (b *Broadcast) Wait() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ch == nil {
		b.ch = make(chan struct{})
	}
	return b.ch
}
