package timeline

import (
	"slices"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// restartSeconds is the assumed length of an outage that no other office noticed.
const restartSeconds = 5

// office is a present or former office with what it has recorded.
type office struct {
	id                mesh.NodeID
	name              string
	admitted, removed domain.Time
	isRevoked         bool
	// isTrusted is true for candidates and for this office. Their reports about others take precedence.
	isTrusted bool
	periods   []period
}

// evidence is what an office's own records say about one moment.
type evidence struct {
	*office
	// running is the period that covers the moment, or nil.
	running *period
	// before and after are the periods around the moment, if it lies between two runs. Without after, the office has not reported since.
	before, after *period
}

func (o *office) evidenceAt(t int64) evidence {
	e, i := evidence{office: o}, countBefore(o.periods, t+1)
	switch {
	case i == 0:
	case t < o.periods[i-1].End:
		e.running = &o.periods[i-1]
	case i == len(o.periods):
		e.before = &o.periods[i-1]
	case o.periods[i].Boot != o.periods[i-1].Boot: // otherwise the clock has jumped
		e.before, e.after = &o.periods[i-1], &o.periods[i]
	}
	return e
}

// isOff reports whether the office's records prove that it did not run.
func (e evidence) isOff() bool { return e.after != nil && e.after.Boot == e.before.Boot+1 }

// sees returns how the running office e sees another one.
func (e evidence) sees(other *office) reach {
	if other.admitted > e.running.LastAdmitted {
		return unsure
	}
	return e.running.Peers[other.id]
}

// isLinked reports whether two running offices reach each other. One office alone can deny a link, but not invent it.
func isLinked(a, b evidence) bool {
	ab, ba := a.sees(b.office), b.sees(a.office)
	return !ab.isDown() && !ba.isDown() && (ab.isUp() || ba.isUp())
}

// mainGroup returns the running offices of the largest connected part of the mesh. Of two equal parts, it chooses the one with
// the older office. Offices that have no records of the moment count for each part that reaches them.
func mainGroup(all []evidence) (main []evidence) {
	isGrouped, mainSize := make([]bool, len(all)), 0
	for first := range all {
		if all[first].running == nil || isGrouped[first] {
			continue
		}
		group := []evidence{all[first]}
		for next := 0; next < len(group); next++ {
			for i := first + 1; i < len(all); i++ {
				if !isGrouped[i] && all[i].running != nil && isLinked(group[next], all[i]) {
					group, isGrouped[i] = append(group, all[i]), true
				}
			}
		}
		size := len(group)
		for _, e := range all {
			if e.running == nil && seenBy(group, e.office).isUp() {
				size++
			}
		}
		if size > mainSize {
			main, mainSize = group, size
		}
	}
	return main
}

// seenBy returns the best reach that a group has to an office. It uses the reports of untrusted offices only if there are no others.
func seenBy(group []evidence, o *office) reach {
	for _, isTrusted := range []bool{true, false} {
		best := unsure
		for _, e := range group {
			if r := e.sees(o); e.isTrusted == isTrusted && r < unsure && (best == unsure || r.isUp() || r == departed && !best.isUp()) {
				best = r
			}
		}
		if best != unsure {
			return best
		}
	}
	return unsure
}

// judge returns the state of an office at a moment and, if it is down, the apparent cause. wasDown is the previous result.
func judge(e evidence, main []evidence, wasDown bool) (apitypes.Availability, apitypes.OutageCause) {
	if slices.ContainsFunc(main, func(m evidence) bool { return m.office == e.office }) {
		return apitypes.AvailabilityOnline, ""
	}
	seen := seenBy(main, e.office)
	switch {
	case e.running != nil && (seen.isDown() || wasDown && !seen.isUp()):
		return apitypes.AvailabilityDown, apitypes.CauseLine
	case e.running != nil || seen.isUp():
		return apitypes.AvailabilityOnline, ""
	case seen == unsure && !e.isOff():
		return apitypes.AvailabilityUnknown, ""
	case seen == departed && e.after == nil:
		return apitypes.AvailabilityDown, apitypes.CauseShutdown
	}
	return apitypes.AvailabilityDown, e.stopCause()
}

// stopCause returns why an office that was not running had stopped, if its records say so.
func (e evidence) stopCause() apitypes.OutageCause {
	switch {
	case e.before != nil && e.before.IsStopped:
		return apitypes.CauseShutdown
	case e.after != nil:
		return apitypes.CausePower
	}
	return apitypes.CauseUnknown
}
