package simtest

import (
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

func TestFreeBusyHasNoGapWhenTheHomeChanges(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		s, h := newHallStory(t, w, "hq"), newHomeLoss(t, w, "plzen", "hq")
		s.book(s.plzen, "meeting", 0)
		h.replicate(s.plzen)
		watch := func(change func()) {
			done, stopped := make(chan struct{}), make(chan struct{})
			defer func() { close(done); <-stopped }()
			go func() {
				defer close(stopped)
				for {
					f, err := api.FreeBusy.Call(Ctx(), s.praha.API(), apitypes.FreeBusyRequest{Address: plzenUser, From: s.day(0), To: s.day(1)})
					if err != nil || len(f.Busy) != 1 {
						t.Errorf("praha has the busy times %v: %v", f.Busy, err)
						return
					}
					select {
					case <-done:
						return
					case <-time.After(100 * time.Millisecond):
					}
				}
			}()
			change()
			time.Sleep(5 * time.Second)
		}
		w.Cut("plzen").FromAll()
		watch(h.failOver)
		w.HealAll()
		h.waitForHandover()
		watch(func() {
			s.must(api.MoveMailbox.Do(Ctx(), s.hq.API(), apitypes.MoveRequest{User: plzenUser, To: "plzen"}))
			w.Until("the mailbox is back", 2*time.Minute, func() bool { return w.lastMove(t, "plzen").State == apitypes.MoveDone })
		})
	})
}
