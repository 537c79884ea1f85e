package simtest

import (
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// endFaults ends all faults.
func (x *player) endFaults() {
	w := x.w
	// Virtual time advances only once the last events have begun. A stop that began after the start below would last.
	time.Sleep(time.Millisecond)
	w.note("all faults end")
	w.keeper.FaultsEnd()
	w.HealAll()
	w.Outside.Open()
	x.features.provider.misbehave(DropSessions, 0)
	for _, o := range w.Offices {
		o.crashAt.Store(0)
		o.failSync.Store(0)
		o.thawDisk()
		if o.full.Load() {
			o.Fill(-1)
		}
		if o.syncTime.Load() != 0 {
			o.SlowDisk(0)
		}
	}
	for _, o := range w.members() {
		x.wg.Go(o.Start)
	}
	x.wg.Wait() // wait for the load in progress; no new load starts
	for _, o := range w.members() {
		o.Start()
	}
	for _, o := range w.members() {
		x.resume(o)
	}
}

// checkRecovery runs the liveness phase and the final checks.
func (x *player) checkRecovery() {
	w := x.w
	w.checked(HealsInTime, 3)
	took, ok := w.within(agreeLimit, w.rejoin)
	w.note("all members agree after %v", took)
	if !ok {
		w.explain()
		w.violation(HealsInTime, "the members still disagree %v after all faults ended", took)
		took, ok = w.within(10*time.Minute, w.isHealthy)
		w.note("waited another %v; members agree: %v", took, ok)
	}
	limit := drainLimit + w.drainTime()
	took, ok = w.within(limit, w.drained)
	w.note("waited %v for the queues between offices to drain (limit %v)", took, limit)
	if !ok {
		w.explain()
		w.violation(HealsInTime, "mail is still queued for another office %v after all members agreed", took)
		took, ok = w.within(10*time.Minute, w.drained)
		w.note("waited another %v; queues drained: %v", took, ok)
	}
	w.keeper.Drained()
	x.awaitCopies()
	w.checked(OneMaster, 1)
	// Raft's backoff toward a node that was cut off grows to about ten seconds.
	if took, ok = w.within(15*time.Second, w.Equal); ok {
		w.note("the replicas of the domain state match after %v", took)
	} else {
		w.violation(OneMaster, "the replicas of the domain state differ")
	}
	for _, o := range w.members() {
		aliases, err := api.Aliases.Call(Ctx(), o.API())
		if err != nil {
			w.violation(OneMaster, "%s: list aliases: %v", o.Name, err)
			continue
		}
		there := map[string]bool{}
		for _, a := range aliases {
			there[a.Address] = true
		}
		for a, generation := range x.writes {
			if generation < w.promoted.Load() {
				continue // a write in an abandoned lineage may be lost; it is listed for administrators
			}
			w.checked(OneMaster, 1)
			if !there[a] {
				w.violation(OneMaster, "%s is missing the alias %s, although its creation was confirmed", o.Name, a)
			}
		}
	}
	x.releaseTakenOver()
	x.releaseMisdated()
	x.features.settle()
	began, asked := time.Now(), time.Time{}
	_, ok = w.within(outsideLimit, func() bool {
		if time.Since(asked) > 30*time.Second {
			asked = time.Now()
			for _, o := range w.members() {
				if _, err := api.QueueRetry.Call(Ctx(), o.API(), apitypes.QueueSelector{All: true}); err != nil {
					w.violation(HealsInTime, "%s: retry queued mail: %v", o.Name, err)
				}
			}
		}
		// A gateway that was restored from an old image holds mail for an administrator, so the origins of that mail
		// keep waiting.
		held := w.ledger.restoredGateway() && time.Since(began) > 2*time.Minute
		for _, o := range w.members() {
			if o.Status().QueuedExternal > 0 && !held {
				return false
			}
		}
		return w.drained()
	})
	if !ok {
		w.explain()
		w.violation(HealsInTime, "mail is still queued %v after recovery", time.Since(began))
	}
	for _, o := range w.members() {
		// Mail may be on hold if it is for a revoked node's users, or may already have been sent.
		if n := o.Status().QueuedOnHold; n > 0 && len(x.revoked) == 0 && !o.rolledBack.Load() {
			entries, _ := api.Queue.Call(Ctx(), o.API()) // only for the message
			w.violation(HealsInTime, "%s has mail on hold (recipients: %d): %+v", o.Name, n, entries)
		}
	}
	x.checkSpeed()
	time.Sleep(2 * time.Second)
	x.checkLineage()
	x.checkRevoked()
	x.checkReplicas()
	w.ledger.Check()
	w.ledger.checkFiling()
	x.features.check()
	x.checkGreen()
	for _, o := range w.members() {
		w.checkSenderAlarms(o, o.Status())
	}
	w.checkBookings()
	w.checkArchive()
	x.checkHolds()
	w.checkBackups()
}

// checkGreen checks that no office reports good health while mail is stuck in its queue, or is missing after a revert
// that it has noticed.
func (x *player) checkGreen() {
	for _, o := range x.w.members() {
		var s apitypes.Status
		_, isTrue := x.w.within(drainLimit, func() bool { // an alert may be on its way
			s = o.Status()
			return s.Health.Level != "ok" || waiting(s) == 0
		})
		x.w.checked(GreenIsTrue, 1)
		if !isTrue {
			x.w.violation(GreenIsTrue, "%s reports %q, but its mail for %d recipients is stuck", o.Name, s.Health.Summary, waiting(s))
		}
		if s.Health.Level == "ok" && o.knowsOfLoss.Load() {
			x.w.violation(GreenIsTrue, "%s reports %q, but no one has acknowledged its revert", o.Name, s.Health.Summary)
		}
	}
}

// drained reports whether no office has mail queued for a node or a mailbox.
func (w *World) drained() bool {
	for _, o := range w.members() {
		for _, m := range o.Status().Members {
			if m.QueuedRecipients > 0 {
				return false
			}
		}
	}
	return true
}
