package simtest

import (
	"slices"
	"strings"
	"sync"
	"time"
)

// This file decides what may be lost with a machine that is destroyed and recovered. It relies on the faults alone, and not on
// what the office reports.

// lossTime is how much sound time an office has to copy new mail to its replica or its backup.
const lossTime = time.Minute

// soundPeriod is a time in which two offices ran on sound disks, with a sound line between them.
type soundPeriod struct {
	from, to  time.Time
	processes [2]*process
}

// exposure records when an office could copy its mail. It is safe for concurrent use.
type exposure struct {
	office *Office
	keeper *Office // stores its replicas or its backup

	mu      sync.Mutex
	periods []soundPeriod // oldest first
	isSound bool          // the last period continues
}

// observe records the sound periods until the office is destroyed.
func (e *exposure) observe() {
	const interval = 50 * time.Millisecond // half of the shortest fault
	for !e.office.burnt.Load() && !e.office.w.closing.Load() {
		isSound := e.office.isSound() && e.keeper.isSound() && e.office.w.areLinesSound(e.office.Addr, e.keeper.Addr)
		e.record(isSound, [2]*process{e.office.process(), e.keeper.process()})
		time.Sleep(interval)
	}
}

func (e *exposure) record(isSound bool, processes [2]*process) {
	e.mu.Lock()
	defer e.mu.Unlock()
	now := time.Now()
	last := len(e.periods) - 1
	if isSound && e.isSound && e.periods[last].processes == processes {
		e.periods[last].to = now
	} else if isSound {
		e.periods = append(e.periods, soundPeriod{from: now, to: now, processes: processes})
	}
	e.isSound = isSound
}

// hasBeenSoundFor reports whether the current period has lasted for d.
func (e *exposure) hasBeenSoundFor(d time.Duration) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.isSound && time.Since(e.periods[len(e.periods)-1].from) >= d
}

// copiedUpTo returns the time up to which the keeper must have everything, or zero. Since then, there has been lossTime of sound
// time in total. copyTime of it was in one period, because offices need some of each period to reconnect.
func (e *exposure) copiedUpTo() time.Time {
	e.mu.Lock()
	defer e.mu.Unlock()
	total, unbroken := lossTime, copyTime
	for _, p := range slices.Backward(e.periods) {
		length := p.to.Sub(p.from)
		if needed := max(total, unbroken); length >= needed {
			return p.to.Add(-needed)
		}

		total -= length
		if length >= unbroken {
			unbroken = 0
		}
	}
	return time.Time{}
}

// limitLoss records that a destroyed office will be recovered with all that it had at a time.
func (l *Ledger) limitLoss(o *Office, copiedUpTo time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range l.losses {
		if l.losses[i].o == o {
			l.losses[i].isRecovered = true
			l.losses[i].copiedUpTo = copiedUpTo
		}
	}
}

// mayHaveHeldAlone reports whether a recovered loss may include the only copy of a message for a recipient. The caller holds l.mu.
func (l *Ledger) mayHaveHeldAlone(x loss, a *attempt, r string) bool {
	isOrigin := a.at == x.o.Name
	isHome := r == userAddress(x.o.Name, 1)
	isRecent := a.after.After(x.copiedUpTo)
	switch {
	case a.when.After(x.at):
		return false
	case !x.o.isBranchOnly: // a backup has the mailboxes and the queue
		return isRecent && (isOrigin || isHome)
	case !isOrigin: // after a failover, relays send their mail again
		return false
	case isRecent:
		return true
	case strings.HasPrefix(r, "refuse"): // its report may be newer than the replica
		return l.handovers[queuedMessage{a.at, l.queueIDs[a.subject]}].failedAt.After(x.copiedUpTo)
	}

	// Mail that is on a slow way to a third office is not stalled, so it has no copy.
	home := l.w.officeOf(r)
	isForThirdOffice := home != nil && !isHome && home.isBranchOnly
	return isForThirdOffice && !x.o.hadCopied(a.after) && a.after.After(x.emptied.Add(-time.Second))
}
