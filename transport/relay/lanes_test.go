package relay

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/mesh"
	"posthouse/transport"
)

// A large message takes longer than the server keeps an idle stream. Small mail passes it at any time, and neither the
// idle lane nor a dial that fails makes it start over.
func TestSmallMailPassesWithoutRestartingALargeMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, rate = 2 << 20, 2 << 10
		start, arrived := time.Now(), map[byte]time.Duration{}
		w, o := homes(t, func(env transport.Envelope, _ transport.Recipient, _ string) transport.Result {
			arrived[env.ID[0]] = time.Since(start).Truncate(time.Second)
			return transport.Result{Outcome: transport.Delivered}
		})
		defer w.nodes[gw1].kill()
		defer o.kill()
		var failures atomic.Int32
		o.r.d.Dial = func(ctx context.Context, node mesh.NodeID, service string) (Conn, error) {
			if failures.Add(-1) >= 0 {
				return nil, errors.New("the handshake timed out")
			}
			return o.dial(ctx, node, service)
		}
		w.rate, w.pad = rate, size
		o.acceptFrom(0, "anna@ours.example", toHome, user("bob@ours.example"))
		w.pad = 0
		o.acceptFrom(1, "anna@ours.example", toHome, user("bob@ours.example"))
		o.acceptFrom(2, "carl@ours.example", toHome, user("bob@ours.example"))
		time.Sleep(idleStream + time.Minute)
		failures.Store(2)
		o.acceptFrom(3, "carl@ours.example", toHome, user("bob@ours.example"))
		time.Sleep(time.Hour)
		w.mu.Lock()
		defer w.mu.Unlock()
		const large = size / rate * time.Second
		for i, want := range []time.Duration{large, large, 0, idleStream + time.Minute + 2*redialAfter} {
			if got, ok := arrived[byte(i)]; !ok || got != want {
				t.Errorf("message %d arrived after %v (%v), want %v", i, got, ok, want)
			}
		}
	})
}
