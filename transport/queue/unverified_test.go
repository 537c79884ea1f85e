package queue

import (
	"testing"
	"testing/synctest"
	"time"

	"posthouse/mesh"
	"posthouse/transport"
)

func forgedEnvelope() transport.Envelope {
	return transport.Envelope{
		ID:         msgID(1),
		From:       anna,
		Origin:     transport.OriginSubmission,
		EntryTime:  time.Now(),
		Unverified: transport.UnverifiedSender{Address: anna, Office: plzen},
	}
}

func (w *world) offerForged() error {
	body := w.draft("Subject: 1\r\n\r\nbody\r\n")
	_, err := w.q.Take(w.t.Context(), plzen, forgedEnvelope(), []transport.Recipient{far(customer)}, body, structure(w.t, body))
	return err
}

// unverified fails unless exactly one leg is quarantined for its sender.
func (w *world) unverified() ID {
	w.t.Helper()
	synctest.Wait()
	legs, err := w.q.QuarantinedExternal()
	if err != nil || len(legs) != 1 || legs[0].Unverified != forgedEnvelope().Unverified {
		w.t.Fatalf("the quarantine has %+v (error %v)", legs, err)
	}
	return legs[0].Queue
}

func TestUnverifiedMailLeavesOnlyAfterItsOwnRelease(t *testing.T) {
	for name, arrive := range map[string]func(*world) error{
		"offered": (*world).offerForged,
		"taken over and released": func(w *world) error {
			w.mu.Lock()
			w.routes[customer] = toFar
			w.mu.Unlock()
			transfer := &Transfer{Envelope: forgedEnvelope(), Rcpts: []transport.Recipient{far(customer)}}
			if err := w.q.Import(w.t.Context(), transfer, w.draft("Subject: 1\r\n\r\nbody\r\n")); err != nil {
				return err
			}
			ids, err := w.q.Find(w.t.Context(), func(transport.MessageID) bool { return true })
			if err == nil {
				_, err = w.q.Unhold(w.t.Context(), ids...)
			}
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				w.start()
				attempts := w.answerWith(transport.Result{Outcome: transport.Relayed, Code: 250})
				if err := arrive(w); err != nil {
					t.Fatal(err)
				}
				id := w.unverified()

				for _, action := range []Action{ActionHold, ActionRelease, ActionRetry, ActionGiveBack, ActionYield} {
					if changed, err := w.q.actOnAll(t.Context(), []ID{id}, Order{Action: action}); changed != 0 || err != nil {
						t.Errorf("%s changed %d recipients (error %v)", action, changed, err)
					}
				}
				w.giveBack()
				w.crash()
				w.start()
				time.Sleep(95 * day)
				want(t, w.unverified(), id)
				want(t, attempts.Load(), int32(0))

				if _, err := w.q.Release(t.Context(), "admin", id); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Minute)
				want(t, attempts.Load(), int32(1))
				w.crash()
			})
		})
	}
}

func TestAFullGatewayDefersOnlyNewUnverifiedMail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.start()
		isFull := true
		w.q.d.HoldsTooMuch = func(office mesh.NodeID) bool { return isFull && office == plzen }

		deferral := transport.AsFault(w.offerForged()).Result("hq")
		if !mustNotExpire(anyGateway(), &deferral) {
			t.Errorf("mail that was deferred with %+v bounces", deferral)
		}

		for _, isFull = range []bool{false, true} {
			if err := w.offerForged(); err != nil {
				t.Fatal(err)
			}
		}
		w.unverified()
		results, err := w.q.Outcomes(plzen, msgID(1), []string{customer})
		want(t, err, nil)
		want(t, results, []transport.Result{{Outcome: transport.Taken, Text: TextAwaitsRelease}})
		w.crash()
	})
}
