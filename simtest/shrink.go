package simtest

import "slices"

// Shrink removes events from a plan, in chunks from half down to single events, as long as fails returns true. It
// returns the smallest failing plan that it found. Any event can be removed, because all faults end at the end of a
// run. Runs of one plan differ, so fails may run it several times; fails also limits the total time.
func Shrink(p Plan, fails func(Plan) bool) Plan {
	for size := max(1, len(p.Events)/2); ; size /= 2 {
		for at := 0; at < len(p.Events); {
			q := p
			q.Events = slices.Delete(slices.Clone(p.Events), at, min(at+size, len(p.Events)))
			if fails(q) {
				p = q
			} else {
				at += size
			}
		}
		if size <= 1 {
			return p
		}
	}
}

// SameAs reports whether r violated one of the invariants that was did.
func (r Result) SameAs(was Result) bool {
	if r.Record == nil || was.Record == nil {
		return r.Record == was.Record // true if both runs aborted
	}
	for i, v := range was.Record.Verdicts {
		if v.Broken > 0 && r.Record.Verdicts[i].Broken > 0 {
			return true
		}
	}
	return false
}
