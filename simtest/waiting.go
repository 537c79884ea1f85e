package simtest

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// This file decides which mail must survive the destruction of the office where it waits. It relies on the faults alone,
// and not on what the office reports.

// copyTime is how long an office has to deliver a message or to copy it: it must notice the outage, and then make a round.
const copyTime = 30 * time.Second

// calm is a period in which an office could copy its waiting mail, and nothing waited for bandwidth.
type calm struct {
	since time.Time
	// processes has each member's process, or nil for one that is down or cut off.
	processes []*process
}

// observeCopies advances Office.copiedUpTo. Only one goroutine may call it, every few seconds.
func (w *World) observeCopies() {
	if !w.hasReplicas {
		return
	}
	for _, o := range w.members() {
		processes := w.surroundings(o)
		if processes == nil || !slices.Equal(processes, o.calm.processes) {
			o.calm = calm{since: time.Now(), processes: processes}
		} else if time.Since(o.calm.since) >= copyTime {
			o.copiedUpTo.Store(time.Now().Add(-copyTime).UnixNano())
		}
	}
}

// surroundings returns calm.processes if every member is either sound or out of reach, and another master candidate is
// sound. Otherwise it returns nil.
func (w *World) surroundings(o *Office) (processes []*process) {
	reached := w.component(o)
	hasHolder := false
	for _, other := range w.members() {
		if !slices.Contains(reached, other) {
			processes = append(processes, nil)
			continue
		}
		if !other.isSound() || !w.areLinesSound(o.Addr, other.Addr) {
			return nil
		}
		processes = append(processes, other.process())
		hasHolder = hasHolder || other != o && !other.isBranchOnly && !other.isRelay
	}
	if !hasHolder {
		return nil
	}
	return processes
}

func (o *Office) isSound() bool {
	hasSoundDisk := o.syncTime.Load() == 0 && !o.full.Load() && !o.IsDiskHung()
	return o.Up() && hasSoundDisk && !o.isAway.Load()
}

func (w *World) areLinesSound(a, b netip.Addr) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	isUnlimited := w.uplinks[a] == nil && w.uplinks[b] == nil
	return isUnlimited && w.lines[[2]netip.Addr{a, b}] == line{} && w.lines[[2]netip.Addr{b, a}] == line{}
}

// hadCopied reports whether a destroyed office had to have delivered or copied the mail that it had at a time.
func (o *Office) hadCopied(t time.Time) bool {
	return o.burnt.Load() && t.UnixNano() < o.copiedUpTo.Load()
}

// queuedMessage is a message in one office's queue.
type queuedMessage struct{ office, queueID string }

// gatewayHandover is what an origin has logged about a message that a gateway has taken.
type gatewayHandover struct{ takenAt, failedAt time.Time }

// noteQueued records the queue ID under which a message was accepted.
func (l *Ledger) noteQueued(subject, queueID string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.queueIDs[subject] = queueID
}

// noteMailLog records a line that an office has logged about a message.
func (l *Ledger) noteMailLog(m queuedMessage, line string) {
	isTaken := line == "taken by a gateway"
	if !isTaken && line != "failed" {
		return
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	h := l.handovers[m]
	if isTaken {
		h.takenAt = time.Now()
	} else {
		h.failedAt = time.Now()
	}
	l.handovers[m] = h
}

// isSafeAtGateway reports whether an external recipient must have an outcome although its origin was destroyed, because a
// gateway had taken the message and no other office has lost data since. The caller holds l.mu.
func (l *Ledger) isSafeAtGateway(a *attempt, r string) bool {
	origin := l.w.Office(a.at)
	handover := l.handovers[queuedMessage{a.at, l.queueIDs[a.subject]}]
	isOtherLoss := func(x loss) bool {
		isDestruction := x.o == origin && x.image.IsZero()
		return !isDestruction && (x.at.After(a.when) || x.held.After(a.when))
	}
	if handover.takenAt.Before(a.when) || !origin.burnt.Load() || slices.ContainsFunc(l.losses, isOtherLoss) {
		return false
	}
	if !strings.HasPrefix(r, "refuse") {
		return true
	}

	// A report needs the sender's mailbox, and the origin may have stored its own after the replica's last round.
	failover := l.lastFailover(a.from, origin)
	return failover != nil && handover.failedAt.Before(failover.asOf.Add(-time.Second))
}

// releaseTakenOver releases the mail that is on hold since its office was destroyed or reverted, as an administrator would.
func (x *player) releaseTakenOver() {
	w := x.w
	if !slices.ContainsFunc(w.Offices, func(o *Office) bool { return o.burnt.Load() || o.rolledBack.Load() }) {
		return
	}
	time.Sleep(transitTime) // a holder may have just returned

	for _, o := range w.members() {
		entries, err := api.Queue.Call(Ctx(), o.API())
		if err != nil {
			w.violation(HealsInTime, "%s: list the queue: %v", o.Name, err)
		}
		for _, e := range entries {
			if !strings.HasPrefix(e.Reason, "taken over") {
				continue
			}
			_, err := api.QueueRelease.Call(Ctx(), o.API(), apitypes.QueueSelector{ID: e.ID})
			w.note("message %s, which %s has taken over, is released: %s", e.ID, o.Name, outcomeText(err))
			w.ledger.noteReleased(queuedMessage{o.Name, e.ID}, e.Subject)
		}
	}
}

// releaseMisdated releases the mail that an office has set aside as too old, if its clock was changed. After a restart, it cannot
// tell a corrected clock from a long stop.
func (x *player) releaseMisdated() {
	w := x.w
	if !slices.Contains(x.r.Plan.Kinds, EvClock) {
		return
	}

	for _, o := range w.members() {
		entries, _ := api.Queue.Call(Ctx(), o.API()) // mail that stays on hold is a violation
		for _, e := range entries {
			if strings.Contains(e.Reason, "because this office was off") && o.clockSetBack.Load() > 0 {
				_, err := api.QueueRelease.Call(Ctx(), o.API(), apitypes.QueueSelector{ID: e.ID})
				w.note("message %s, which %s has set aside as too old, is released: %s", e.ID, o.Name, outcomeText(err))
			}
		}
	}
}

// noteReleased records that an administrator has released a copy from hold.
func (l *Ledger) noteReleased(m queuedMessage, subject string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.releasedCopies[m] = subject
}

// releasesAfterRevert counts the released copies of a message whose origin was reverted after the attempt. The origin may
// have sent the message before that, so each of them can add one outcome. The caller holds l.mu.
func (l *Ledger) releasesAfterRevert(a *attempt) (count int) {
	origin := l.w.Office(a.at)
	if !origin.rolledBack.Load() || !l.lostSince(origin, a.when) {
		return 0
	}
	for _, subject := range l.releasedCopies {
		if subject == a.subject || strings.HasSuffix(subject, " "+a.subject) { // a list may add a prefix
			count++
		}
	}
	return count
}

// mayComeFromCopy reports whether a message may have been queued at an office that was destroyed. Its copies may then have been at
// several holders, which send them independently.
func (w *World) mayComeFromCopy(a *attempt) bool {
	o := w.Office(a.at)
	return w.hasReplicas && o.burnt.Load() && a.when.UnixNano() > o.emptySince.Load()-int64(time.Second)
}
