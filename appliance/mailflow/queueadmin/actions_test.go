package queueadmin

import (
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/transport"
	"posthouse/transport/queue"
)

const (
	jan  = "jan@example.net"
	zora = "zora@example.org"
)

func TestActionCoversOnlyTheRecipientsOfItsRow(t *testing.T) {
	run(t, func(w *world) {
		w.plzen.submit(w.plzen, jan, zora)
		w.must(w.act(queue.ActionHold, w.hq, jan))
		w.expectQueued("hq "+zora+" waiting", "hq "+jan+" held", "plzen "+jan+" held", "plzen "+zora+" waiting")
		w.must(w.act(queue.ActionDelete, w.hq, zora))
		w.expectQueued("hq "+jan+" held", "plzen "+jan+" held")
		w.expectSent()

		w.must(w.act(queue.ActionRelease, w.hq, jan))
		wait(time.Minute)
		w.expectQueued()
		w.expectSent(jan)
	})
}

func TestRetryReachesTheGateway(t *testing.T) {
	run(t, func(w *world) {
		w.plzen.submit(w.plzen, jan)
		w.isAccepting.Store(true)
		w.must(w.act(queue.ActionRetry, w.plzen, jan))
		wait(10 * time.Second)
		w.expectQueued()
	})
}

func TestRetrySucceedsWithoutTheGateway(t *testing.T) {
	run(t, func(w *world) {
		w.console = w.praha
		w.plzen.submit(w.plzen, jan)
		w.hq.IsCutOff.Store(true)
		w.must(w.act(queue.ActionRetry, w.plzen, jan))
	})
}

func TestActionReportsAMessageThatHasLeft(t *testing.T) {
	for _, action := range []queue.Action{queue.ActionHold, queue.ActionDelete} {
		for _, older := range []string{"none", "hq"} {
			run(t, func(w *world) {
				w.console = w.praha
				w.praha.submit(w.praha, jan)
				wait(10 * time.Minute) // the origin now asks rarely
				w.isAccepting.Store(true)
				entries, err := w.hq.Queue.Waiting(domainOf(jan))
				w.must(err)
				_, err = w.hq.Queue.Retry(w.t.Context(), entries...)
				w.must(err)
				wait(time.Second)

				w.expectError(w.act(action, w.praha, jan), "queue.left", jan)
				w.expectQueued()
			}, older)
		}
	}
}

func TestHoldEndsIfAnUnreachableGatewaySendsTheMessage(t *testing.T) {
	run(t, func(w *world) {
		w.console = w.praha
		w.plzen.submit(w.plzen, jan)
		w.hq.IsCutOff.Store(true)
		w.expectError(w.act(queue.ActionHold, w.plzen, jan), "queue.unconfirmed", w.hq.Name)
		w.expectSent(jan)

		w.hq.IsCutOff.Store(false)
		wait(2 * time.Minute)
		w.expectQueued()
	})
}

func TestOnlyOfficesWithTheMessageMustConfirm(t *testing.T) {
	run(t, func(w *world) {
		w.plzen.submit(w.plzen, jan)
		w.praha.IsCutOff.Store(true)
		w.must(w.act(queue.ActionHold, w.plzen, jan))

		w.plzen.IsCutOff.Store(true)
		w.expectError(w.act(queue.ActionDelete, w.plzen, jan), "queue.office", "plzen")
		w.expectError(w.act(queue.ActionDelete, w.hq, jan), "queue.unconfirmed", "plzen")
		w.plzen.IsCutOff.Store(false)
		w.expectSent()
		w.expectQueued()
	})
}

func TestActionTakesEffectAfterALongAttempt(t *testing.T) {
	run(t, func(w *world) {
		w.isSlow.Store(true)
		w.plzen.submit(w.plzen, jan)
		w.expectError(w.act(queue.ActionHold, w.plzen, jan), "queue.transmitting", jan)
		w.isSlow.Store(false)
		wait(2 * time.Minute)
		w.expectSent()
		w.expectQueued("hq "+jan+" held", "plzen "+jan+" held")
	})
}

func TestBranchCannotActOnTheMailOfOthers(t *testing.T) {
	run(t, func(w *world) {
		w.praha.submit(w.praha, jan)
		forged := target{Message: messageID, Origin: w.praha.ID, Entry: w.praha.ID, Keys: []string{jan}}
		for _, o := range []*office{w.hq, w.praha} {
			_, err := orderCall.Do(w.t.Context(), w.plzen.Host().Offices, o.ID, order{Action: queue.ActionDelete, Targets: []target{forged}})
			w.must(err)
		}

		// An administrator deletes the gateway's row of a message that the branch has offered under the same ID.
		w.plzen.submit(w.praha, jan, zora)
		w.must(w.act(queue.ActionRelease, w.plzen, jan))
		wait(5 * time.Second)
		entries, err := w.hq.m.ListLocal(w.t.Context())
		w.must(err)
		for _, e := range entries {
			if e.Destination == "example.org" {
				_, err := w.hq.m.actOnOwnRows(w.t.Context(), queue.ActionDelete, apitypes.QueueSelector{ID: e.ID})
				w.must(err)
			}
		}
		w.expectQueued("hq "+jan+" waiting", "praha "+jan+" waiting")
	})
}

func TestBranchCannotDeleteMailThatIsHeldForItsSender(t *testing.T) {
	run(t, func(w *world) {
		m := &queue.Message{Envelope: transport.Envelope{ID: messageID, From: "eva@company.test", EntryNode: w.plzen.ID}}
		m.Envelope.Unverified = transport.UnverifiedSender{Address: m.Envelope.From, Office: w.plzen.ID} // this relay checks nothing
		m.Body, m.Structure = w.plzen.draft()
		leg := transport.Bundle{Dest: w.plzen.route(jan), Rcpts: []transport.Recipient{{Address: jan}}}
		_, err := w.plzen.Queue.Accept(w.t.Context(), m, []transport.Bundle{leg})
		w.must(err)
		wait(5 * time.Second)

		w.expectError(w.act(queue.ActionDelete, w.plzen, jan), "queue.unconfirmed", "hq")
		w.expectSent()
		held, err := w.hq.Queue.QuarantinedExternal()
		if err != nil || len(held) != 1 || held[0].Unverified.Office != w.plzen.ID {
			w.t.Errorf("the gateway holds %+v (error %v)", held, err)
		}
	})
}

func TestTakenOverMessageIsSentOnce(t *testing.T) {
	run(t, func(w *world) {
		w.plzen.submit(w.plzen, jan)
		w.praha.submit(w.plzen, jan)
		w.plzen.IsCutOff.Store(true)
		w.expectError(w.act(queue.ActionHold, w.praha, jan), "queue.unconfirmed", "plzen")
		w.expectSent()

		w.must(w.act(queue.ActionRelease, w.praha, jan))
		w.expectSent(jan)
		w.expectQueued("plzen " + jan + " waiting")
	})
}

func TestDeletionCoversATakenOverCopy(t *testing.T) {
	run(t, func(w *world) {
		w.plzen.submit(w.plzen, jan)
		w.praha.submit(w.plzen, jan)
		w.must(w.act(queue.ActionDelete, w.hq, jan))
		w.expectQueued()
	})
}

func TestOlderGateway(t *testing.T) {
	run(t, func(w *world) {
		w.console = w.praha
		w.praha.submit(w.praha, jan, zora)
		w.expectError(w.act(queue.ActionHold, w.hq, jan), "queue.older", w.hq.Name)
		w.must(w.act(queue.ActionHold, w.praha, jan))
		w.expectSent()
		w.must(w.act(queue.ActionRelease, w.praha, jan))
		w.expectSent(jan, zora)
	}, "hq")

	run(t, func(w *world) {
		w.console = w.praha
		w.plzen.submit(w.plzen, jan)
		w.expectError(w.act(queue.ActionHold, w.plzen, jan), "queue.unconfirmed", "older version")
		w.must(w.act(queue.ActionHold, w.hq, jan))
		w.expectSent()
	}, "hq")
}

func TestOlderOrigin(t *testing.T) {
	run(t, func(w *world) {
		w.plzen.submit(w.plzen, jan)
		w.must(w.act(queue.ActionHold, w.plzen, jan))
		w.expectSent()
		w.must(w.act(queue.ActionRelease, w.plzen, jan))
		w.expectSent(jan)
		w.expectQueued()
	}, "plzen")
}
