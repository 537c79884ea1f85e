package relay

import (
	"context"
	"slices"
	"sync"
	"time"

	"posthouse/transport"
)

// The sender deletes its copy when it gets a result, so a revert of this node must be noticed from then on. Deps.Confirm
// ensures that, but costs a sync and a round trip. One call therefore covers a burst, whose last result waits for it.
const (
	// burstGap is the pause that ends a burst.
	burstGap = 10 * time.Millisecond
	// maxBurst ends a burst that has no pause.
	maxBurst = time.Second
)

// burst is a series of messages that a stream has stored since its last call of Deps.Confirm.
type burst struct {
	mu    sync.Mutex
	began time.Time     // zero between bursts
	next  chan struct{} // closed when another message is stored
}

// isLast adds a stored message to the burst, and reports whether it ends that. It waits for at most burstGap.
func (b *burst) isLast() bool {
	next := make(chan struct{})
	b.mu.Lock()
	if b.next != nil {
		close(b.next)
	}
	b.next = next
	if b.began.IsZero() {
		b.began = time.Now()
	}
	isOverdue := time.Since(b.began) >= maxBurst
	if isOverdue {
		b.began = time.Time{}
	}
	b.mu.Unlock()
	if isOverdue {
		return true
	}

	pause := time.NewTimer(burstGap)
	defer pause.Stop()
	select {
	case <-next:
		return false
	case <-pause.C:
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	b.began = time.Time{}
	return true
}

// confirm precedes the response to a message.
func (s *server) confirm(ctx context.Context, results []transport.Result) {
	isStored := func(r transport.Result) bool { return r.Outcome == transport.Delivered || r.Outcome == transport.Taken }
	if s.r.d.Confirm != nil && slices.ContainsFunc(results, isStored) && s.burst.isLast() {
		s.r.d.Confirm(ctx, s.peer)
	}
}
