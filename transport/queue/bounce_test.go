package queue

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/mesh"
	"posthouse/transport"
)

// bouncer reports a mailbox as moved to another node until a message has made its number of hops.
type bouncer struct {
	mu   sync.Mutex
	hops map[transport.MessageID]int
}

func (b *bouncer) setHops(id transport.MessageID, n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.hops[id] = n
}

func (b *bouncer) answer(id transport.MessageID, other mesh.NodeID) transport.Result {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.hops[id] == 0 {
		return transport.Result{Outcome: transport.Delivered}
	}
	b.hops[id]--
	return transport.Result{Outcome: transport.Moved, Home: other, Version: homeVersion + 1}
}

// carrier answers concurrently and in any order, as the relay does.
func (b *bouncer) carrier(other mesh.NodeID) carrier {
	return func(ctx context.Context, _ transport.Destination, src transport.Source) error {
		var answers sync.WaitGroup
		defer answers.Wait()
		for {
			l, err := src.Next(ctx)
			if errors.Is(err, io.EOF) {
				return nil
			} else if err != nil {
				return err
			}
			answers.Go(func() { src.Finish(l, all(1, b.answer(l.Envelope.ID, other))) })
		}
	}
}

// During a mailbox move, the old and the new home briefly refer to each other. Older messages then
// enter a destination while it is being scanned. None of them may have to wait for a later event.
func TestMessagesThatBounceBetweenTwoHomesArriveWithoutDelay(t *testing.T) {
	const rounds, messages = 500, 12
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.policy.MovedMax = 1000 // every reroute is immediate
		w.start()
		defer w.crash()
		b := &bouncer{hops: map[transport.MessageID]int{}}
		random := rand.New(rand.NewPCG(1, 2))
		w.carry(local, b.carrier(plzen))
		for round := range rounds {
			w.carry(toPlzen, nil)
			for i := range messages {
				n := round*messages + i + 1
				b.setHops(msgID(n), random.IntN(4))
				w.accept(n, anna, transport.OriginSubmission, one(toPlzen, user(bob)))
			}
			w.carry(toPlzen, b.carrier(self))
			time.Sleep(time.Millisecond)
			synctest.Wait()
			if left := w.left(); left != "" {
				t.Fatalf("round %d left messages in the queue: %s", round, left)
			}
		}
	})
}

// A new home that has not heard of a failover names the dead office.
func TestAnOutdatedHintIsNotFollowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.start()
		defer w.crash()
		w.setHome(bob, toPlzen)
		results := []transport.Result{{Outcome: transport.Moved, Home: brno, Version: homeVersion - 1}, {Outcome: transport.Delivered}}
		w.carry(toPlzen, func(ctx context.Context, _ transport.Destination, src transport.Source) error {
			if l, err := src.Next(ctx); err == nil {
				src.Finish(l, results[:1])
				results = results[1:]
			}
			return nil
		})

		w.accept(1, anna, transport.OriginSubmission, one(toPlzen, user(bob)))
		time.Sleep(5 * time.Second)
		synctest.Wait()
		if len(results) > 0 {
			t.Error("the message has not reached its new home")
		}
	})
}
