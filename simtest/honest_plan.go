package simtest

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"
)

// firstHonestSeed is the seed from which every random plan is an honestPlan.
const firstHonestSeed = 600_000_000

// honestPlan returns a random plan with features, whose last office is branch-only and plays all honest cases. An even seed
// has failovers, and an odd one has a single master candidate.
func honestPlan(seed uint64, nodes int, length time.Duration) Plan {
	r := rand.New(rand.NewPCG(seed, 21))
	var p Plan
	if seed%2 == 0 {
		p = featureFailoverPlan(seed, max(nodes, 4), length)
	}
	for seed%2 == 1 && !slices.Contains(p.Kinds, withBranches) {
		p = featurePlan(r.Uint64(), max(nodes, 3), length)
	}
	p.Seed = seed
	p.Kinds = append(p.Kinds, EvHonest)

	f := featurePlanner{machinePlanner: machinePlanner{Plan: &p, r: r}}
	branch := p.Offices[len(p.Offices)-1:]
	for _, c := range (honestBranch{}).cases() {
		for at := f.between(0, 40); at < p.Length; at += f.seconds(30, 180) {
			f.add(at, Event{Do: EvHonest, A: branch, Way: c.name, N: len(p.Events)})
			if c.afterwards != nil {
				break
			}
		}
	}

	slices.SortStableFunc(p.Events, func(a, b Event) int { return cmp.Compare(a.At, b.At) })
	return p
}

// HonestCases lists the ways of an EvHonest.
func HonestCases() (names []string) {
	for _, c := range (honestBranch{}).cases() {
		names = append(names, c.name)
	}
	return names
}
