package mailboxmove

import (
	"context"
	"sync"
	"time"

	"posthouse/mesh"
	"posthouse/transport/link"
)

// A transfer that sends and receives nothing for stallCheck is logged. The interval then doubles, up to stallCheckMax.
const (
	stallCheck    = 30 * time.Second
	stallCheckMax = time.Hour
)

// activity is what a transfer is doing. It travels in the context, because the transfers share most of their steps.
type activity struct {
	mu      sync.Mutex
	phase   string
	lastErr error
	stream  *link.Conn
}

type activityKey struct{}

// watchStalls logs a warning with attrs whenever the transfer that uses the returned context makes no progress, until stop
// is called.
func (v *Mover) watchStalls(ctx context.Context, attrs ...any) (_ context.Context, stop func()) {
	a := &activity{phase: "start"}
	watching, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		var seenBytes int64
		progressAt := time.Now()
		for wait := stallCheck; mesh.Sleep(watching, wait); {
			phase, bytes, err := a.read()
			if bytes != seenBytes {
				seenBytes = bytes
				progressAt = time.Now()
				wait = stallCheck
				continue
			}
			idle := time.Since(progressAt).Round(time.Second)
			v.Log.With(attrs...).Warn("mailbox transfer is making no progress", "phase", phase, "for", idle.String(), "err", err)
			wait = min(2*wait, stallCheckMax)
		}
	})
	return context.WithValue(ctx, activityKey{}, a), func() {
		cancel()
		wg.Wait()
	}
}

func (a *activity) read() (phase string, streamBytes int64, lastErr error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.stream != nil {
		streamBytes = a.stream.BytesRead() + a.stream.BytesWritten()
	}
	return a.phase, streamBytes, a.lastErr
}

// updateActivity does nothing if ctx is not from watchStalls.
func updateActivity(ctx context.Context, update func(*activity)) {
	if a, ok := ctx.Value(activityKey{}).(*activity); ok {
		a.mu.Lock()
		defer a.mu.Unlock()
		update(a)
	}
}

// setPhase names the step that a transfer is about to take.
func setPhase(ctx context.Context, phase string) {
	updateActivity(ctx, func(a *activity) { a.phase = phase })
}

// noteError records an error that a transfer survives. It ignores nil.
func noteError(ctx context.Context, err error) {
	if err != nil {
		updateActivity(ctx, func(a *activity) { a.lastErr = err })
	}
}

// followStream makes the traffic on s count as a transfer's progress.
func followStream(ctx context.Context, s *link.Conn) {
	updateActivity(ctx, func(a *activity) { a.stream = s })
}
