package simtest

import (
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/mailstore/log/simfs"
)

// This file plays the events that save and restore disk images, and checks that the mesh notices.

func (x *player) image(o *Office, hasMemory bool) {
	defer x.w.lockMembership()()
	if o.apart.Load() || !o.Up() {
		return
	}
	save := x.w.Snapshot
	if !hasMemory {
		save = x.w.Image
		x.allowLateMail(o, 40*time.Second)
	}
	if err := save(o.Name); err != nil {
		x.w.note("no disk image is saved: %v", err)
	}
}

// outgrowImage makes sure that an office has changed since its image, and that the other offices have seen that.
// Its counters show this only after a cold image, and only if it starts with its line.
func (x *player) outgrowImage(o *Office, isIsolated bool) bool {
	w := x.w
	if o.kept.nonce == nil && !isIsolated {
		return w.watched(o, x.patience(), func() bool { return true })
	}
	_, ok := w.within(x.patience(), func() bool { return w.Send(1).From(o.Name).To(o.nearestUser()) == 1 })
	return ok && w.watched(o, x.patience(), w.haveSoundDisks)
}

// restore reverts an office, which has no line for the time isolation.
func (x *player) restore(o *Office, isolation time.Duration) {
	w := x.w
	defer w.lockMembership()()
	if o.apart.Load() || o.kept == nil {
		return
	}
	if !x.outgrowImage(o, isolation > 0) {
		w.note("%s is not restored: the other offices never learned its latest state", o.Name)
		return
	}
	x.allowLateMail(o, 40*time.Second+isolation)
	alone := w.onlyVoter(o)
	var cuts []*Lines
	if isolation > 0 {
		cuts = []*Lines{w.Cut(o.Name).FromAll(), w.Cut(o.Name).From("outside")}
		defer w.ledger.awaitRenewal(o)()
		o.isUnaware.Store(true)
	}
	if err := w.Resume(o.Name); err != nil {
		w.violation(MeshRules, "%v", err)
		return
	}
	time.Sleep(isolation)
	for _, cut := range cuts {
		cut.heal()
	}
	if alone != nil { // only the other office has what this one has lost
		x.mustPromote(alone)
	}
	w.checked(MeshRules, 1)
	if took, ok := w.within(x.patience(), func() bool { return o.reportsNewRevert() || !o.Up() && isolation == 0 }); ok {
		w.note("%s detects after %v that its disk was rolled back", o.Name, took)
	} else {
		w.violation(MeshRules, "%s never detected that its disk was rolled back", o.Name)
	}
	if slices.Equal(candidates(w.members()), []*Office{o}) {
		x.promoteOnlyCandidate(o)
	}
	x.allowLateMail(o, 10*time.Second)
	w.within(time.Minute, func() bool { return o.has(alerts.MeshFrozen) || w.isHealthy() })
	w.ledger.noteHeld(o.Name)
	o.isUnaware.Store(false)
	if others := candidates(w.members()); o.has(alerts.MeshFrozen) && len(others) == 2 { // it was the only voter when the image was taken
		other := others[0]
		if other == o {
			other = others[1]
		}
		x.mustPromote(other)
	}
	w.within(2*time.Minute, w.isHealthy) // before another office suffers a similar fault
}

// promoteOnlyCandidate continues with a reverted office's own domain state, which lacks the changes since its image.
func (x *player) promoteOnlyCandidate(o *Office) {
	x.w.within(x.patience(), func() bool { return o.has(alerts.MeshFrozen) })
	x.mustPromote(o)
}

// nearestUser returns the name of the office's user, or for a relay server that of the first office.
func (o *Office) nearestUser() string {
	if o.isRelay {
		return o.w.Offices[0].Name
	}
	return o.Name
}

// restoreAll reverts all offices at once, and promotes the one that their status names.
func (x *player) restoreAll() {
	w := x.w
	defer w.lockMembership()()
	offices := w.members()
	if slices.ContainsFunc(offices, func(o *Office) bool { return o.kept == nil }) {
		w.note("the offices are not restored: one has no disk image")
		return
	}
	for _, o := range offices {
		x.allowLateMail(o, 2*x.patience())
		w.ledger.awaitRenewal(o) // until the end, because an office that no peer recognizes as reverted never renews
	}
	x.revertTogether(offices)
	w.checked(MeshRules, 1)
	isSettled := func() bool {
		if o := w.namedCandidate(); o != nil {
			w.note("the status names %s; promotion: %s", o.Name, outcomeText(w.Promote(o.Name)))
			time.Sleep(10 * time.Second)
		}
		return w.isHealthy() && w.Equal()
	}
	if _, ok := w.within(x.patience(), isSettled); !ok {
		w.explain()
		w.violation(MeshRules, "the company did not recover after all offices were restored")
	}
	for _, o := range offices {
		w.ledger.noteHeld(o.Name)
	}
}

// revertTogether reverts offices while none of them runs, and forgets what only they knew.
func (x *player) revertTogether(offices []*Office) {
	w := x.w
	for _, o := range offices {
		defer o.lock()()
		o.PowerCut(simfs.LoseAll, DropView)
	}
	for _, o := range offices {
		if err := w.putBack(o, true); err != nil {
			w.violation(MeshRules, "%v", err)
		}
		w.ledger.allowSameValidity(o) // no peer may know more than its image
	}
	x.mu.Lock()
	clear(x.writes)
	clear(x.terms)
	x.mu.Unlock()
	for _, o := range offices {
		o.start()
	}
}

// haveSoundDisks reports whether no office has a disk fault, or is about to get one.
func (w *World) haveSoundDisks() bool {
	return !slices.ContainsFunc(w.members(), func(o *Office) bool {
		return o.syncTime.Load() > 0 || o.full.Load() || o.IsDiskHung() || o.crashAt.Load() > 0 || o.failSync.Load() > 0
	})
}

// namedCandidate returns the office that all offices without a master advise promoting, or nil.
func (w *World) namedCandidate() *Office {
	const advice = " has the newest users and settings"
	var names []string
	for _, o := range w.members() {
		s := o.Status()
		i := slices.IndexFunc(s.Conditions, func(c alerts.Condition) bool { return c.Office == "" && strings.Contains(c.NextStep, advice) })
		if i >= 0 {
			name, _, _ := strings.Cut(s.Conditions[i].NextStep, advice)
			names = append(names, name)
		} else if s.Master == "" {
			return nil
		}
	}
	if names = slices.Compact(names); len(names) != 1 || !slices.Contains(w.Names(), names[0]) {
		return nil
	}
	return w.Office(names[0])
}

// mayBeHeldAsRepeat reports whether a message may have been in the first listing after its home noticed a revert. The home
// cannot tell such a message from one whose receipt it has lost.
func (l *Ledger) mayBeHeldAsRepeat(m *markedMail) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.losses, func(x loss) bool { return x.o == m.to && !x.image.IsZero() && !m.retrievedUpTo.After(x.held) })
}
