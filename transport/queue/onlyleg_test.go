package queue

import (
	"testing"
	"testing/synctest"
	"time"

	"posthouse/transport"
)

// A message that was accepted with one leg must stay listed when that leg ends after a recipient has moved to another.
func TestMessageOutlivesItsFirstLeg(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.start()
		defer w.crash()
		w.setHome(bob, toPlzen)
		w.carry(local, eachLeg(func(l *transport.Leg) []transport.Result {
			return []transport.Result{{Outcome: transport.Delivered}, {Outcome: transport.Moved}}
		}))
		id := w.accept(1, anna, transport.OriginSubmission, transport.Bundle{Dest: local, Rcpts: []transport.Recipient{user(anna), user(bob)}})
		time.Sleep(time.Second)
		var dests []transport.Destination
		if err := w.q.legsOf(id, func(n legID) error { dests = append(dests, n.dest); return nil }); err != nil {
			t.Fatal(err)
		}
		want(t, dests, []transport.Destination{toPlzen})
	})
}
