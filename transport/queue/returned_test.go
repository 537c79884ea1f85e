package queue

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/transport"
)

const customer = "x@far.example"

// listed describes the recipients that an administrator sees.
func (w *world) listed() (rows []string) {
	w.t.Helper()
	synctest.Wait()
	err := w.q.EachLeg(w.t.Context(), func(_ transport.Destination, l LegRow) error {
		for _, r := range l.Recipients {
			rows = append(rows, l.Destination+" "+r.Address+" "+r.State.String())
		}
		return nil
	})
	if err != nil {
		w.t.Fatal(err)
	}
	return rows
}

// returned fails unless the gateway keeps count recipients.
func (w *world) returned(count int) []Returned {
	w.t.Helper()
	synctest.Wait()
	all, err := w.q.Returned(w.t.Context())
	if err != nil || len(all) != count {
		w.t.Fatalf("the gateway keeps %+v (error %v), want %d recipients", all, err, count)
	}
	return all
}

func (w *world) takeFromPlzen() {
	w.t.Helper()
	env := transport.Envelope{ID: msgID(1), From: anna, Origin: transport.OriginSubmission, EntryTime: time.Now()}
	body := w.draft("Subject: 1\r\n\r\nbody\r\n")
	if _, err := w.q.Take(w.t.Context(), plzen, env, []transport.Recipient{far(customer)}, body, structure(w.t, body)); err != nil {
		w.t.Fatal(err)
	}
	synctest.Wait()
}

func (w *world) giveBack() {
	w.offline.Store(true)
	w.q.Reroute()
	synctest.Wait()
	w.offline.Store(false)
}

// answerWith makes the external domain reply with one result, and returns the number of attempts.
func (w *world) answerWith(result transport.Result) *atomic.Int32 {
	attempts := new(atomic.Int32)
	w.carry(toFar, eachLeg(func(l *transport.Leg) []transport.Result {
		attempts.Add(1)
		return all(len(l.Rcpts), result)
	}))
	return attempts
}

func withGivenBackMessage(t *testing.T, body func(t *testing.T, w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.routes[customer] = toFar
		w.start()
		w.takeFromPlzen()
		w.giveBack()
		w.crash()
		w.start()
		w.carry(local, w.mailstore(nil))
		body(t, w)
		w.crash()
	})
}

func TestGivenBackMailIsKeptUnsentUntilItIsDropped(t *testing.T) {
	withGivenBackMessage(t, func(t *testing.T, w *world) {
		attempts := w.answerWith(sent)
		w.q.Reroute()
		time.Sleep(day)
		want(t, attempts.Load(), int32(0))
		want(t, w.listed(), []string(nil))

		want(t, w.q.DropReturned(t.Context(), w.returned(1)), nil)
		w.returned(0)
		want(t, w.left(), "")
	})
}

func TestTakenOverMailIsHeldAndThenTheGatewaysOwn(t *testing.T) {
	withGivenBackMessage(t, func(t *testing.T, w *world) {
		attempts := w.answerWith(refused)
		want(t, w.q.TakeOverReturned(t.Context(), w.returned(1)), nil)
		time.Sleep(time.Hour)
		want(t, w.listed(), []string{"gateway " + customer + " held"})
		want(t, attempts.Load(), int32(0))

		kept := w.returned(1)
		want(t, kept[0].IsTakenOver, true)
		_, err := w.q.Unhold(t.Context(), ID(kept[0].leg.seq))
		want(t, err, nil)
		time.Sleep(time.Minute)
		want(t, attempts.Load(), int32(1))
		want(t, w.boxes(), []string{anna + " report"})
		want(t, w.left(), "")
	})
}

func TestTakenOverMailEndsWhenItsOriginConfirmsIt(t *testing.T) {
	withGivenBackMessage(t, func(t *testing.T, w *world) {
		want(t, w.q.TakeOverReturned(t.Context(), w.returned(1)), nil)
		want(t, w.q.DropReturned(t.Context(), w.returned(1)), nil)
		w.returned(0)
		want(t, w.left(), "")
	})
}

func TestUnconfirmedMailIsHeldInsteadOfExpiring(t *testing.T) {
	withGivenBackMessage(t, func(t *testing.T, w *world) {
		time.Sleep(6 * day)
		want(t, w.listed(), []string{"gateway " + customer + " held"})
	})
}

func TestDroppingAKeptCopyLeavesALaterOfferAlone(t *testing.T) {
	withGivenBackMessage(t, func(t *testing.T, w *world) {
		want(t, w.returned(1)[0].IsReplaced, false)
		w.takeFromPlzen()
		kept := w.returned(1)
		want(t, kept[0].IsReplaced, true)
		want(t, w.q.DropReturned(t.Context(), kept), nil)

		attempts := w.answerWith(sent)
		synctest.Wait()
		w.takeFromPlzen()
		want(t, attempts.Load(), int32(1))
		want(t, w.left(), "")
	})
}

func TestOneOfTwoKeptCopiesIsReplaced(t *testing.T) {
	withGivenBackMessage(t, func(t *testing.T, w *world) {
		w.takeFromPlzen()
		w.giveBack()
		kept := w.returned(2)
		want(t, []bool{kept[0].IsReplaced, kept[1].IsReplaced}, []bool{false, true})
	})
}

func TestGatewayReportsAFailureForALostOrigin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.start()
		w.carry(local, w.mailstore(nil))
		w.answerWith(refused)
		w.takeFromPlzen()
		kept := w.returned(1)
		want(t, kept[0].IsReplaced, false)
		want(t, w.boxes(), []string{})

		want(t, w.q.TakeOverReturned(t.Context(), kept), nil)
		time.Sleep(time.Minute)
		want(t, w.boxes(), []string{anna + " report"})
		want(t, w.left(), "")
		w.crash()
	})
}

func TestOriginRemembersTheFateOfItsExternalMail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.routes[customer] = gateway
		w.start()
		expect := func(fate Fate) {
			t.Helper()
			time.Sleep(time.Minute)
			synctest.Wait()
			got, err := w.q.Fate(msgID(1), customer)
			want(t, err, nil)
			want(t, got, fate)
		}
		expect(Fate{})

		w.accept(1, anna, transport.OriginSubmission, one(gateway, far(customer)))
		expect(Fate{IsKnown: true})

		w.carry(gateway, eachLeg(func(*transport.Leg) []transport.Result {
			return all(1, transport.Result{Outcome: transport.Taken, Home: plzen})
		}))
		expect(Fate{IsKnown: true, Gateway: plzen})

		w.setHome(customer, toFar)
		w.carry(byPlzen, eachLeg(func(*transport.Leg) []transport.Result { return all(1, transport.Result{Outcome: transport.Moved}) }))
		expect(Fate{IsKnown: true})

		w.answerWith(sent)
		expect(Fate{IsKnown: true, HasEnded: true})
		w.crash()
	})
}

func TestOnlyADeletionChangesKeptMail(t *testing.T) {
	withGivenBackMessage(t, func(t *testing.T, w *world) {
		attempts := w.answerWith(sent)
		act := func(action Action) {
			ids, err := w.q.Find(t.Context(), func(id transport.MessageID) bool { return id == msgID(1) })
			want(t, err, nil)
			_, err = w.q.Act(t.Context(), ids, time.Second, func(Copy) Order { return Order{Action: action} })
			want(t, err, nil)
		}
		for _, action := range []Action{ActionHold, ActionRelease, ActionRetry} {
			act(action)
			w.returned(1)
		}
		act(ActionDelete)
		w.returned(0)
		want(t, attempts.Load(), int32(0))
	})
}
