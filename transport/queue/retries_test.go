package queue

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/transport"
)

// Unresponsive hosts take minutes each. Other domains get their mail meanwhile.
func TestDeadDomainsDoNotBlockOthers(t *testing.T) {
	w := newWorld(t)
	w.policy.OutsideRetry = []time.Duration{time.Millisecond}
	w.start()
	var mu sync.Mutex
	tries, hanging := map[string]int{}, 0
	enough, release := make(chan struct{}), make(chan struct{})
	dead := func(_ context.Context, d transport.Destination, _ transport.Source) error {
		mu.Lock()
		if tries[d.Domain]++; tries[d.Domain] > 1 {
			if hanging++; hanging == maxRetries {
				close(enough)
			}
			mu.Unlock()
			<-release
			return errors.New("no answer")
		}
		mu.Unlock()
		return errors.New("no answer")
	}
	to := func(name string, i int) transport.Destination {
		return transport.Destination{Scope: transport.ScopeOutside, Domain: fmt.Sprintf("%s%d.example", name, i)}
	}
	const n = maxOutside + 20
	for i := range n {
		w.carry(to("dead", i), dead)
		w.accept(i+1, anna, transport.OriginSubmission, one(to("dead", i), far("x@"+to("dead", i).Domain)))
	}
	<-enough
	good := make(chan struct{}, n)
	for i := range n {
		w.carry(to("good", i), eachLeg(func(*transport.Leg) []transport.Result {
			good <- struct{}{}
			return []transport.Result{{Outcome: transport.Relayed, Code: 250}}
		}))
		w.accept(n+i+1, anna, transport.OriginSubmission, one(to("good", i), far("x@"+to("good", i).Domain)))
	}
	for range n {
		<-good
	}
	mu.Lock()
	if hanging != maxRetries {
		t.Errorf("%d domains that failed are tried at once", hanging)
	}
	mu.Unlock()
	close(release)
	w.stop()
}

func TestPanicInDeliveryDefersOnlyThatMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.start()
		defer w.crash()
		w.carry(local, w.mailstore(nil))
		w.accept(1, anna, transport.OriginSubmission, one(toFar, far("bad@far.example")))
		w.accept(2, anna, transport.OriginSubmission, one(toFar, far("good@far.example")))
		var attempts atomic.Int32
		w.carry(toFar, eachLeg(func(l *transport.Leg) []transport.Result {
			if l.Envelope.ID == msgID(1) {
				attempts.Add(1)
				panic("bad message")
			}
			return all(1, sent)
		}))
		synctest.Wait()
		legs, err := w.q.Legs(t.Context(), toFar, 0, 10)
		if err != nil || len(legs) != 1 || legs[0].Message != msgID(1) || legs[0].Recipients[0].RetryIn < 48*time.Second {
			t.Fatalf("the queue holds %+v, %v; want only the first message, deferred", legs, err)
		}
		time.Sleep(2 * time.Minute)
		want(t, attempts.Load(), int32(2))
		time.Sleep(6 * day)
		want(t, w.boxes(), []string{anna + " report", anna + " report"}) // delayed, then failed
		want(t, w.left(), "")
		w.q.mu.Lock()
		defer w.q.mu.Unlock()
		want(t, w.q.running, 0)
	})
}

func TestPanicInReportLeavesItDueAndBlocksNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		var isBroken atomic.Bool
		isBroken.Store(true)
		w.translate = func(reader, text string) string {
			if reader == anna && isBroken.Load() {
				panic("bad report")
			}
			return text
		}
		w.start()
		defer w.crash()
		w.carry(local, w.mailstore(nil))
		w.carry(toFar, eachLeg(func(*transport.Leg) []transport.Result { return all(1, transport.Result{Outcome: transport.Failed}) }))
		w.accept(1, anna, transport.OriginSubmission, one(toFar, far("x@far.example")))
		w.accept(2, bob, transport.OriginSubmission, one(toFar, far("x@far.example")))
		synctest.Wait()
		want(t, w.boxes(), []string{bob + " report"})
		isBroken.Store(false)
		time.Sleep(sweepEvery + time.Second)
		want(t, w.boxes(), []string{bob + " report", anna + " report"})
		want(t, w.left(), "")
	})
}
