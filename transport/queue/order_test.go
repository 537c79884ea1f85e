package queue

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/transport"
)

// rounds installs a carrier for plzen that repeatedly pulls all available legs and answers each by its index in the
// round. The result lists the message numbers of each round; read it only while the queue is idle.
func rounds(w *world, answer func(i int, l *transport.Leg) transport.Result) *[]string {
	tries := new([]string)
	w.carry(toPlzen, func(ctx context.Context, _ transport.Destination, src transport.Source) error {
		for {
			var under []*transport.Leg
			for {
				soon, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
				l, err := src.Next(soon)
				cancel()
				if err != nil {
					break
				}
				under = append(under, l)
			}
			if len(under) == 0 {
				return nil
			}
			try := ""
			for i, l := range under {
				try += fmt.Sprint(l.Envelope.ID[7])
				src.Finish(l, all(1, answer(i, l)))
			}
			*tries = append(*tries, try)
		}
	})
	return tries
}

func TestDeferralDoesNotBlockOtherMail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.start()
		full := true
		w.carry(local, w.mailstore(func(l *transport.Leg, r *transport.Recipient) *transport.Result {
			if full && r.Address == bob {
				return &transport.Result{Outcome: transport.Deferred, Code: 452, Enhanced: "4.2.2", Text: "full"}
			}
			return nil
		}))
		w.accept(1, anna, transport.OriginSubmission, one(local, user(bob), user(carl)))
		synctest.Wait()
		full = false
		w.accept(2, anna, transport.OriginSubmission, one(local, user(bob), user(carl)))
		synctest.Wait()
		want(t, w.boxes(), []string{carl + " 0001", bob + " 0002", carl + " 0002"})
		time.Sleep(time.Minute)
		synctest.Wait()
		want(t, w.boxes(), []string{carl + " 0001", bob + " 0002", carl + " 0002", bob + " 0001"})
		want(t, w.left(), "")
		w.crash()
	})
}

// Messages deferred by a full disk are retried together, in order, once there is space.
func TestMailDeferredByFullDiskIsRetriedInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.start()
		var full atomic.Bool
		full.Store(true)
		tries := rounds(w, func(i int, l *transport.Leg) transport.Result {
			if full.Load() {
				return transport.ErrNoSpace.Result("plzen")
			}
			return transport.Result{Outcome: transport.Delivered, Code: 250}
		})
		for i := range 6 {
			w.accept(i+1, anna, transport.OriginSubmission, one(toPlzen, user(bob)))
		}
		time.Sleep(20 * time.Second)
		full.Store(false)
		w.q.Room(toPlzen)
		time.Sleep(time.Second)
		synctest.Wait()
		want(t, *tries, []string{"123456", "123456"})
		want(t, w.left(), "")
		w.crash()
	})
}

func TestReroutingPreservesOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.routing = time.Second
		w.start()
		for i := range 3 {
			w.accept(i+1, anna, transport.OriginSubmission, one(toPlzen, user(bob)))
		}
		w.q.Reroute()
		synctest.Wait() // maintenance is rerouting the first message
		var got []string
		w.carry(toPlzen, eachLeg(func(l *transport.Leg) []transport.Result {
			got = append(got, fmt.Sprint(l.Envelope.ID[7]))
			return all(1, transport.Result{Outcome: transport.Delivered})
		}))
		time.Sleep(time.Minute)
		synctest.Wait()
		want(t, got, []string{"1", "2", "3"})
		want(t, w.left(), "")
		w.crash()
	})
}
