package queue

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/transport"
)

func (w *world) filtered(n int, legs ...transport.Bundle) ID {
	w.t.Helper()
	body := w.draft("Subject: spam\r\n\r\nbuy\r\n")
	id, err := w.q.Accept(context.Background(),
		&Message{Envelope: transport.Envelope{ID: msgID(n), From: "x@far.example", Origin: transport.OriginOutside},
			Body: body, Structure: structure(w.t, body), Quarantine: "spam score 15"}, legs)
	if err != nil {
		w.t.Fatal(err)
	}
	return id
}

func TestQuarantinedMessageWaitsForRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.start()
		w.carry(local, w.mailstore(nil))
		released := w.filtered(1, one(local, user(bob)), one(toPlzen, user(carl)))
		deleted := w.filtered(2, one(local, user(bob)))
		for range 2 { // a power failure changes nothing
			time.Sleep(29 * day)
			synctest.Wait()
			want(t, w.boxes(), []string{})
			for _, end := range []func(context.Context, ...ID) (int, error){w.q.Unhold, w.q.Retry, w.q.Hold} {
				if n, err := end(t.Context(), released); n != 0 || err != nil {
					t.Errorf("the queue's own commands touched it: %d %v", n, err)
				}
			}
			rows, err := w.q.Legs(t.Context(), local, 0, 10)
			if err != nil || len(rows) != 2 || !rows[0].Quarantined() || rows[0].Recipients[0].Error != "spam score 15" {
				t.Fatalf("%+v, %v", rows, err)
			}
			if n, err := w.q.QuarantineLength(); n != 2 || err != nil {
				t.Errorf("%d messages in quarantine, %v; want 2", n, err)
			}
			w.crash()
			w.start()
		}
		b, err := w.q.Body(released)
		if err != nil || b == nil {
			t.Fatal(err)
		}
		r, err := b.Open()
		if err != nil {
			t.Fatal(err)
		}
		text, _ := io.ReadAll(r)
		r.Close()
		want(t, string(text), "Subject: spam\r\n\r\nbuy\r\n")
		if n, err := w.q.Release(t.Context(), "karel", released); n != 2 || err != nil {
			t.Fatalf("released %d, %v", n, err)
		}
		if n, err := w.q.Delete(t.Context(), "karel", deleted); n != 1 || err != nil {
			t.Fatalf("deleted %d, %v", n, err)
		}
		synctest.Wait()
		dests, _ := w.q.List()
		if n, _ := w.q.QuarantineLength(); n != 0 || len(dests) != 1 || dests[0].Queued != 1 {
			t.Errorf("%d messages in quarantine, queued %+v; want only the released one, queued for plzen", n, dests)
		}
		w.carry(toPlzen, eachLeg(func(l *transport.Leg) []transport.Result {
			return all(len(l.Rcpts), transport.Result{Outcome: transport.Relayed})
		}))
		time.Sleep(time.Second)
		synctest.Wait()
		want(t, w.boxes(), []string{bob + " 0001"})
		want(t, w.left(), "")
		if b, err := w.q.Body(deleted); b != nil || err != nil {
			t.Errorf("its text is still there: %v", err)
		}
		w.crash()
	})
}

func TestReleaseToReleasesOneRecipient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.start()
		w.carry(local, w.mailstore(nil))
		id := w.filtered(1, one(local, user(bob), user(carl)))
		time.Sleep(time.Second) // it is visible once its record is applied
		synctest.Wait()
		for _, who := range []string{carl, bob} {
			if n, err := w.q.ReleaseTo(t.Context(), who, user(who).Mailbox, id); n != 1 || err != nil {
				t.Fatalf("released %d to %s, %v", n, who, err)
			}
			time.Sleep(time.Second)
			synctest.Wait()
			if who == carl {
				want(t, w.boxes(), []string{carl + " 0001"})
				w.crash()
				w.start()
			}
		}
		want(t, w.boxes(), []string{carl + " 0001", bob + " 0001"})
		want(t, w.left(), "")
		w.crash()
	})
}

func TestVerifiedExternalSenderGetsFailureReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.start()
		told := 0
		w.carry(local, w.mailstore(func(*transport.Leg, *transport.Recipient) *transport.Result {
			return &transport.Result{Outcome: transport.Failed, Code: 550, Text: "disabled"}
		}))
		w.carry(toFar, eachLeg(func(l *transport.Leg) []transport.Result {
			told++
			return all(len(l.Rcpts), transport.Result{Outcome: transport.Relayed})
		}))
		for n, proven := range []bool{false, true} {
			body := w.draft("\r\nx")
			_, err := w.q.Accept(t.Context(),
				&Message{Envelope: transport.Envelope{ID: msgID(n + 1), From: "x@far.example", Origin: transport.OriginOutside, Proven: proven},
					Body: body, Structure: structure(t, body)}, []transport.Bundle{one(local, user(bob))})
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute)
			synctest.Wait()
			want(t, told, n)
		}
		rows, err := w.q.Legs(t.Context(), local, 0, 10)
		if err != nil || len(rows) != 1 || rows[0].Recipients[0].State != Undeliverable {
			t.Errorf("what nobody can be told of is not held: %+v, %v", rows, err)
		}
		w.crash()
	})
}

func TestReleaseToIncludesHiddenRecipients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.start()
		w.carry(local, w.mailstore(nil))
		hidden := user(carl)
		hidden.IsHidden = true
		id := w.filtered(1, one(local, user(bob), hidden))
		w.crash()
		w.start()
		if _, err := w.q.ReleaseTo(t.Context(), bob, user(bob).Mailbox, id); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		want(t, w.boxes(), []string{bob + " 0001", carl + " 0001"})
		w.crash()
	})
}
