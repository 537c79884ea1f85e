package simtest

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"
)

// firstOnlyCandidateSeed is the seed from which every random plan is an onlyCandidatePlan.
const firstOnlyCandidateSeed = 500_000_000

// onlyCandidate is the kind under which those plans are counted.
const onlyCandidate Kind = "only-candidate"

// onlyCandidatePlan returns a random plan for a company as it is by default: one master candidate, branch-only offices, replicas,
// and backups at a branch. Besides the faults of NewPlan, a machine is destroyed: the candidate's, or for every fourth seed a branch's.
func onlyCandidatePlan(seed uint64, nodes int, length time.Duration) Plan {
	gen := func(concern uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, concern)) }
	p := NewPlan(seed, cmp.Or(nodes, 2+gen(17).IntN(2)), length)
	m := machinePlanner{Plan: &p, r: gen(21)}
	pickBranch := func() string { return p.Offices[1+m.r.IntN(len(p.Offices)-1)] }

	p.Kinds = append(p.Kinds, onlyCandidate)
	p.Gateways = nil
	p.Replicas = true
	p.Backups = pickBranch()
	p.Sites = map[string]Site{}
	for i, name := range p.Offices {
		p.Sites[name] = Site{Users: 2, IsBranchOnly: i > 0}
	}

	doomed := []string{p.Offices[0]}
	if seed%4 == 3 {
		doomed[0] = pickBranch()
	}
	m.add(m.between(35, 75), Event{Do: EvDestroy, A: doomed})
	for at := time.Duration(0); at < length; at += 30 * time.Second { // mail that no other office can send again
		p.Events = append(p.Events, Event{At: at, Do: EvMail, A: doomed, B: doomed, Way: "port25", N: 10, Span: 3 * time.Second})
	}

	p.packets(gen(6))
	p.clocks(gen(8))
	slices.SortStableFunc(p.Events, func(a, b Event) int { return cmp.Compare(a.At, b.At) })
	p.RealSizes(gen(7), randomBytes/4)
	return p
}
