package localdelivery

import (
	"context"
	"sync"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/task"
	"posthouse/mailstore"
	"posthouse/mesh"
	"posthouse/transport"
)

const (
	// forwardingPatience is how long a mailbox that forwards may hold up this office's queue, which delivers in sequence.
	forwardingPatience = 500 * time.Millisecond
	// releaseTime is how long the deferred messages pass without another wait, which might defer them again.
	releaseTime = 2 * time.Second
)

// backgroundWait is the state of a call of Deps.WaitBeforeForwarding on behalf of deferred messages.
type backgroundWait struct {
	wake task.Signal

	mu        sync.Mutex
	isPending bool
	ended     time.Time
}

func (w *backgroundWait) begin() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.isPending = true
	w.wake.Notify()
}

func (w *backgroundWait) end() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.isPending = false
	w.ended = time.Now()
}

func (w *backgroundWait) state() (isPending, hasJustEnded bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.isPending, time.Since(w.ended) < releaseTime
}

// Part retries the messages that were deferred because their mailbox forwards.
func (s *Store) Part() part.Part {
	retry := task.Task{Name: "deferred forwarding", Wake: &s.wait.wake, Step: s.retryDeferred}
	return part.Part{Name: "local delivery", Tasks: []task.Task{retry}}
}

// retryDeferred also runs at the start, for the messages that were deferred before a stop.
func (s *Store) retryDeferred(ctx context.Context) (time.Duration, error) {
	if isPending, _ := s.wait.state(); isPending {
		if err := s.d.WaitBeforeForwarding(ctx); err != nil {
			return 0, err
		}
		s.wait.end()
	}

	s.h.Store.Queue().Room(transport.Destination{Scope: transport.ScopeLocal})
	return task.UntilWoken, nil
}

// awaitForwarding blocks until a mailbox may forward a message. For one from this office's queue, it returns a deferral
// instead of waiting long, so that the other users get their mail.
func (s *Store) awaitForwarding(ctx context.Context, d *mailstore.Delivery, m mesh.MailboxID) (*transport.Fault, error) {
	if !s.d.ForwardsOutside(m) {
		return nil, nil
	}
	if d.LegSeq == 0 {
		return nil, s.d.WaitBeforeForwarding(ctx)
	}

	isPending, hasJustEnded := s.wait.state()
	if hasJustEnded {
		return nil, nil
	}
	if !isPending {
		limited, cancel := context.WithTimeout(ctx, forwardingPatience)
		defer cancel()
		if err := s.d.WaitBeforeForwarding(limited); err == nil || ctx.Err() != nil {
			return nil, err
		}
		s.wait.begin()
	}
	return transport.Faultf(450, "4.2.0", "The mailbox forwards mail and is waiting for the master"), nil
}
