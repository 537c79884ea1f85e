package membership

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"posthouse/appliance/core/lifecycle"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

const (
	// isolationLimit is how long a starting office looks for any other office before it concludes
	// that it is isolated. It covers a few lost handshake packets.
	isolationLimit = 4 * time.Second
	// catchUpLimit bounds the wait if other offices are reachable. It covers an election, or Raft's
	// longest pause between attempts to reach a follower.
	catchUpLimit = 15 * time.Second
	// signOutsLimit bounds the further wait for the other offices' publications, which hold their
	// sign-outs.
	signOutsLimit = 2 * time.Second
	// confirmedFor is how long forwarding trusts a domain state that the master has confirmed. It is
	// shorter than it takes to notice a cut line.
	confirmedFor = 2 * time.Second
	// unconfirmedFor is how long forwarding does not ask again after the master was unavailable,
	// unless a peer connects.
	unconfirmedFor = 10 * time.Minute
	// currentFor is the age up to which sending trusts the domain state. An idle master confirms it every 1 to 2 s.
	currentFor = 3 * time.Second
)

// CatchUp holds back sign-ins and web requests after a start, because users may have been disabled, changed their
// passwords or signed out while this office was off. Incoming mail waits only if it may be forwarded out of the
// company; see WaitBeforeForwarding.
type CatchUp struct {
	cl      *Cluster
	pending atomic.Bool   // set before the stored domain state is loaded
	done    chan struct{} // closed when run returns
	aborted error         // set before that if a stop has ended run

	reconnected atomic.Bool   // a peer has connected since the domain state was last confirmed
	confirming  chan struct{} // holds a token during WaitBeforeForwarding
	nextConfirm time.Time     // guarded by that token

	mu           sync.Mutex
	sendingWaits time.Time // since when WaitBeforeSending has waited; zero after a peer has connected
}

// notePeerUp makes mail wait for the domain state again.
func (c *CatchUp) notePeerUp() {
	c.reconnected.Store(true)

	c.mu.Lock()
	defer c.mu.Unlock()
	c.sendingWaits = time.Time{}
}

// start begins to hold back requests. It is called once, before a member loads its domain state.
func (c *CatchUp) start(g *lifecycle.Group) {
	c.pending.Store(true)
	g.Go("catch-up", c.run)
}

// run returns when this office has caught up, is isolated, or has waited for the longest time allowed.
func (c *CatchUp) run(ctx context.Context) error {
	defer close(c.done)
	defer func() { c.aborted = context.Cause(ctx) }()
	cl, startedAt := c.cl, c.cl.Now()
	if !await(ctx, cl.Elections.restored) {
		return nil
	}
	if self, ok := cl.state.Node(cl.id()); len(cl.state.Members()) < 2 || ok && !self.Member() {
		return nil
	}
	if !pollUntil(ctx, isolationLimit, cl.Link.Connected) {
		cl.Log.Warn("no other office is reachable; using the users and passwords last known here")
		return nil
	}
	if err := c.waitForLineageAndState(ctx); err != nil && ctx.Err() == nil {
		cl.Log.Warn("could not catch up with the master; using the users and passwords last known here", "err", err)
	}
	pollUntil(ctx, signOutsLimit, func() bool {
		return !slices.ContainsFunc(cl.state.Members(), func(x *domain.Node) bool {
			return x.ID != cl.id() && cl.Peers.IsReachable(x.ID) && cl.Store.Publisher().AsOf(x.ID).Before(startedAt)
		})
	})
	return nil
}

// waitForLineageAndState is waitForState at a start. An office that had the only vote is its own master again, also
// if another has been promoted meanwhile and has taken over its users. So it first waits until the candidates
// that it reaches follow the same lineage.
func (c *CatchUp) waitForLineageAndState(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, catchUpLimit)
	defer cancel()
	cl, e := c.cl, c.cl.Elections.Election()
	if e != nil && !pollUntil(ctx, catchUpLimit, func() bool {
		return !slices.ContainsFunc(cl.OtherCandidates(), func(x *domain.Node) bool { return e.FollowsOtherLineage(ctx, x.ID) })
	}) {
		return errors.New("this office or another was promoted manually, and they do not agree yet")
	}
	return c.waitForState(ctx)
}

// waitForState blocks until the domain state is current, for at most catchUpLimit.
func (c *CatchUp) waitForState(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, catchUpLimit)
	defer cancel()
	for {
		err := c.cl.Elections.WaitUntilCaughtUp(ctx) // gives up sooner than catchUpLimit
		if err == nil || c.cl.Elections.DataError() != nil || !mesh.Sleep(ctx, time.Second) {
			return err
		}
	}
}

// Wait blocks until credentials may be checked. It fails only if ctx ends or the office stops first.
func (c *CatchUp) Wait(ctx context.Context) error {
	if !c.pending.Load() {
		return nil
	}
	if !await(ctx, c.done) {
		return context.Cause(ctx)
	}
	return c.aborted
}

// untilStop returns a context that also ends with the election, after which no master can confirm the domain state.
func (c *CatchUp) untilStop(ctx context.Context) (context.Context, context.CancelFunc) {
	running := c.cl.Lifecycle.Running.Context
	ctx, cancel := context.WithCancelCause(ctx)
	unhook := context.AfterFunc(running, func() { cancel(context.Cause(running)) })
	return ctx, func() {
		unhook()
		cancel(nil)
	}
}

// WaitBeforeForwarding blocks until the domain state is current. After an outage, queued mail arrives
// sooner than the changes that this office has missed, such as an offboarding, and a message that has
// left the company cannot be taken back. An isolated office does not wait, and one without a master
// gives up after catchUpLimit. It fails only if ctx ends or the office stops first.
func (c *CatchUp) WaitBeforeForwarding(ctx context.Context) error {
	ctx, cancel := c.untilStop(ctx)
	defer cancel()
	if err := c.Wait(ctx); err != nil {
		return err
	}
	select {
	case c.confirming <- struct{}{}:
		defer func() { <-c.confirming }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if c.cl.Link.IsIsolated() || c.cl.Link.Connected() && !c.reconnected.Swap(false) && time.Now().Before(c.nextConfirm) {
		return nil
	}
	switch err := c.waitForState(ctx); {
	case ctx.Err() != nil:
		c.nextConfirm = time.Time{}
		return context.Cause(ctx)
	case err != nil:
		c.cl.Log.Warn("could not catch up with the master; forwarding mail as last known here", "err", err)
		c.nextConfirm = time.Now().Add(unconfirmedFor)
	default:
		c.nextConfirm = time.Now().Add(confirmedFor)
	}
	return nil
}

// WaitBeforeSending blocks until the domain state is current, or catchUpLimit has passed since the office reconnected. The
// caller must have reached a host outside this office: the first call after the loss of the master counts as a reconnection,
// as does a peer that connects. Later mail thus flows without a master. Its only error is that of ctx.
func (c *CatchUp) WaitBeforeSending(ctx context.Context) error {
	if len(c.cl.state.Members()) > 1 {
		pollUntil(ctx, 2*catchUpLimit, c.maySend) // peers that keep reconnecting must not stop the mail
	}
	return context.Cause(ctx)
}

func (c *CatchUp) maySend() bool {
	age := c.cl.Elections.StateAge()
	if age <= currentFor {
		return true
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.sendingWaits) > age { // the state has been confirmed since the last wait, or there was none
		c.sendingWaits = time.Now()
	}
	return time.Since(c.sendingWaits) >= catchUpLimit
}

// Hold delays the requests to h, except for those of monitoring systems.
func (c *CatchUp) Hold(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if path := r.URL.Path; path != "/livez" && path != "/readyz" && path != "/metrics" {
			if err := c.Wait(r.Context()); err != nil {
				w.Header().Set("Retry-After", "5")
				http.Error(w, "This office is starting.", http.StatusServiceUnavailable)
				return
			}
		}
		h.ServeHTTP(w, r)
	})
}

// HoldAll applies Hold to each of the handlers, in place.
func (c *CatchUp) HoldAll(handlers map[string]http.Handler) map[string]http.Handler {
	for pattern, h := range handlers {
		handlers[pattern] = c.Hold(h)
	}
	return handlers
}
