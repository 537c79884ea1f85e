package membership

import (
	"context"
	"time"

	"posthouse/appliance/core/lifecycle"
	"posthouse/mesh"
)

// await waits for a value from c, or for c to be closed. It returns false if ctx ends first.
func await[T any](ctx context.Context, c <-chan T) bool {
	select {
	case <-c:
		return true
	case <-ctx.Done():
		return false
	}
}

// waitFor checks condition now and after each of changes, until it is true. It returns false if ctx ends first.
func waitFor(ctx context.Context, changes *lifecycle.Broadcast, condition func() bool) bool {
	for changed := changes.Wait(); !condition(); changed = changes.Wait() {
		if !await(ctx, changed) {
			return false
		}
	}
	return true
}

// pollUntil reports whether a condition whose changes are not broadcast became true within the limit.
func pollUntil(ctx context.Context, limit time.Duration, condition func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for !condition() {
		if !mesh.Sleep(ctx, 50*time.Millisecond) {
			return false
		}
	}
	return true
}
