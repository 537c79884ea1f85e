package queue

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/transport"
)

func TestMovedIsReroutedAndNeverBounced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.start()
		var times []time.Duration
		start := time.Now()
		moved := func(l *transport.Leg) []transport.Result {
			times = append(times, time.Since(start))
			return all(len(l.Rcpts), transport.Result{Outcome: transport.Moved, Home: plzen, Version: 1})
		}
		w.carry(toPlzen, eachLeg(moved))
		w.setHome(bob, toPlzen)
		w.accept(1, anna, transport.OriginSubmission, one(toPlzen, user(bob)))
		time.Sleep(20 * time.Second)
		synctest.Wait()
		want(t, times, []time.Duration{0, time.Second, 3 * time.Second, 13 * time.Second, 14 * time.Second, 16 * time.Second})
		w.setHome(bob, toBrno)
		got := 0
		w.carry(toBrno, eachLeg(func(l *transport.Leg) []transport.Result {
			got++
			return all(len(l.Rcpts), transport.Result{Outcome: transport.Delivered})
		}))
		w.q.Reroute()
		synctest.Wait()
		want(t, got, 1)
		want(t, w.left(), "")
		w.crash()
	})
}

// The home is revoked during the attempt, so it will never return Moved.
func TestLegInFlightFollowsHomeChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.start()
		w.carry(toPlzen, eachLeg(func(l *transport.Leg) []transport.Result {
			time.Sleep(5 * time.Second)
			return nil
		}))
		w.setHome(bob, toPlzen)
		w.accept(1, anna, transport.OriginSubmission, one(toPlzen, user(bob)))
		time.Sleep(time.Second)
		w.setHome(bob, toBrno)
		got := time.Duration(0)
		start := time.Now()
		w.carry(toBrno, eachLeg(func(l *transport.Leg) []transport.Result {
			got = time.Since(start)
			return all(len(l.Rcpts), transport.Result{Outcome: transport.Delivered})
		}))
		w.q.Reroute()
		time.Sleep(10 * time.Minute)
		synctest.Wait()
		want(t, got, 4*time.Second)
		want(t, w.left(), "")
		w.crash()
	})
}

// The message is routed before the home changes and synced afterward. A sync may take seconds.
func TestMessageBeingAcceptedFollowsHomeChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.start()
		w.carry(toPlzen, eachLeg(func(*transport.Leg) []transport.Result { return nil }))
		got := []string{}
		w.carry(toBrno, eachLeg(func(l *transport.Leg) []transport.Result {
			w.mu.Lock()
			got = append(got, fmt.Sprint(l.Envelope.ID[7]))
			w.mu.Unlock()
			return all(len(l.Rcpts), transport.Result{Outcome: transport.Delivered})
		}))
		body := w.draft("Subject: 1\r\n\r\nbody\r\n")
		first := &Message{Envelope: transport.Envelope{ID: msgID(1), From: anna, Origin: transport.OriginSubmission, EntryTime: time.Now()},
			Body: body, Structure: structure(t, body), Routes: w.q.Routes()}
		w.setHome(bob, toBrno)
		w.q.Reroute()
		synctest.Wait()
		if _, err := w.q.Accept(context.Background(), first, []transport.Bundle{one(toPlzen, user(bob))}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Millisecond)
		w.accept(2, anna, transport.OriginSubmission, one(toBrno, user(bob)))
		time.Sleep(time.Second)
		synctest.Wait()
		want(t, got, []string{"1", "2"})
		want(t, w.left(), "")
		w.crash()
	})
}

func TestHeldMessageFollowsHomeChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.start()
		w.setHome(bob, toPlzen)
		w.carry(toPlzen, eachLeg(func(*transport.Leg) []transport.Result { return nil }))
		id := w.accept(1, anna, transport.OriginSubmission, one(toPlzen, user(bob)))
		time.Sleep(time.Minute)
		if _, err := w.q.Hold(t.Context(), id); err != nil {
			t.Fatal(err)
		}
		w.setHome(bob, toBrno)
		w.q.Reroute()
		w.carry(toBrno, eachLeg(func(l *transport.Leg) []transport.Result {
			return all(len(l.Rcpts), transport.Result{Outcome: transport.Delivered})
		}))
		time.Sleep(time.Minute)
		if _, err := w.q.Unhold(t.Context(), id); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		synctest.Wait()
		want(t, w.left(), "")
		w.crash()
	})
}

// The home is revoked, so it cannot confirm that the mailbox is gone.
func TestMailForDeletedUserAtRevokedHomeBounces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.start()
		w.carry(local, w.mailstore(nil))
		w.carry(toPlzen, eachLeg(func(*transport.Leg) []transport.Result { return nil }))
		w.setHome(bob, toPlzen)
		w.accept(1, anna, transport.OriginSubmission, one(toPlzen, user(bob)))
		time.Sleep(time.Minute)
		w.setHome(bob, transport.Destination{}) // gone
		w.q.Reroute()
		time.Sleep(time.Minute)
		want(t, len(w.boxes()), 0) // plzen may still have the mailbox
		w.mu.Lock()
		delete(w.members, plzen)
		w.mu.Unlock()
		w.q.Reroute()
		time.Sleep(time.Minute)
		want(t, w.boxes(), []string{anna + " report"})
		want(t, w.left(), "")
		w.crash()
	})
}

func TestAMailboxThatIsGoneIsReportedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.start()
		w.carry(local, w.mailstore(nil))
		w.setHome(bob, transport.Destination{}) // gone
		w.carry(toPlzen, eachLeg(func(l *transport.Leg) []transport.Result {
			return all(len(l.Rcpts), transport.Result{Outcome: transport.Moved})
		}))
		w.accept(1, anna, transport.OriginSubmission, one(toPlzen, user(bob)))
		synctest.Wait()
		want(t, w.boxes(), []string{anna + " report"})
		want(t, w.left(), "")
		w.crash()
	})
}
