package resend

import (
	"testing"
	"time"

	"posthouse/mesh/domain"
)

// rollBack makes plzen forget what it has received since a round.
func (w *world) rollBack(to replica) {
	o := w.offices[plzen]
	o.mu.Lock()
	o.ids, o.received = to.ids, nil
	o.mu.Unlock()
	w.hq.Apply(&domain.RenewNode{Node: plzen, Incarnation: 1})
	w.hq.s.wake.Notify()
	wait(time.Second)
}

func TestARolledBackHomeGetsWhatItLacksOnce(t *testing.T) {
	for name, isRelayOff := range map[string]bool{"the relay is running": false, "the relay is off": true} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, w *world) {
				w.send("in the image", eva)
				image := w.round(plzen)
				w.send("lost", eva)
				wait(24 * time.Hour)
				if isRelayOff {
					w.hq.crash()
				}
				w.rollBack(image)
				if isRelayOff {
					w.hq.start()
					wait(time.Second)
				}
				w.expect(plzen, "eva lost")
				w.hq.crash()
				w.hq.start()
				wait(time.Hour)
				if got := w.offices[plzen].offered; got != 2 {
					t.Errorf("the home was asked about %d messages, want each of the 2 once", got)
				}
			})
		})
	}
}

func TestTheResendWaitsForABetterCopy(t *testing.T) {
	for _, c := range []struct {
		awaits        awaited
		during, after []string
	}{
		{awaitedBackup, nil, []string{"eva lost", "eva new"}},
		{awaitedReplica, []string{"eva new"}, []string{"eva new", "eva lost"}},
	} {
		t.Run(string(c.awaits), func(t *testing.T) {
			run(t, func(t *testing.T, w *world) {
				home := w.offices[plzen]
				image := w.round(plzen)
				w.send("lost", eva)
				home.awaitsRestore.Store(c.awaits == awaitedBackup)
				home.hasDiverged.Store(c.awaits == awaitedReplica)
				w.rollBack(image)
				wait(retention + sweepInterval)
				w.send("new", eva)
				wait(5 * time.Second)
				w.expect(plzen, c.during...)
				home.awaitsRestore.Store(false)
				home.hasDiverged.Store(false)
				wait(time.Hour)
				w.expect(plzen, c.after...)
			})
		})
	}
}
