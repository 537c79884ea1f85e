package queue

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/transport"
)

// A message whose sync outlasts its context is not sent, also after a restart. Its sender's next attempt is.
func TestMessageThatWaitsForAHungDiskIsWithdrawn(t *testing.T) {
	x := far("x@far.example")
	env := transport.Envelope{ID: msgID(1), From: anna, Origin: transport.OriginSubmission}
	for name, submit := range map[string]func(context.Context, *world) error{
		"Accept": func(ctx context.Context, w *world) error {
			body := w.draft("Subject: 1\r\n\r\nbody\r\n")
			m := &Message{Envelope: env, Body: body, Structure: structure(w.t, body)}
			_, err := w.q.Accept(ctx, m, []transport.Bundle{one(local, user(bob)), one(toFar, x)})
			return err
		},
		"Take": func(ctx context.Context, w *world) error {
			body := w.draft("Subject: 1\r\n\r\nbody\r\n")
			_, err := w.q.Take(ctx, plzen, env, []transport.Recipient{x}, body, structure(w.t, body))
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				w.start()
				var attempts atomic.Int32
				w.carry(local, w.mailstore(nil))
				w.carry(toFar, eachLeg(func(l *transport.Leg) []transport.Result {
					attempts.Add(1)
					return all(len(l.Rcpts), sent)
				}))
				w.disk.FS.SetSyncTime(time.Minute)
				ctx, cancel := context.WithTimeoutCause(t.Context(), 30*time.Second, ErrDiskHung)
				defer cancel()
				if err := submit(ctx, w); !errors.Is(err, ErrDiskHung) || errors.Is(err, transport.ErrUncertain) {
					t.Errorf("the error is %v", err)
				}
				time.Sleep(10 * time.Minute)
				w.disk.FS.SetSyncTime(0)
				want(t, w.left(), "")
				w.crash()
				w.start()
				time.Sleep(time.Minute)
				want(t, attempts.Load(), int32(0))
				want(t, w.boxes(), []string{})

				if err := submit(t.Context(), w); err != nil {
					t.Error(err)
				}
				time.Sleep(time.Minute)
				want(t, attempts.Load(), int32(1))
				w.stop()
			})
		})
	}
}
