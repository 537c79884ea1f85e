package simtest

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"
)

// firstMachineSeed is the seed from which every random plan is a machinePlan.
const firstMachineSeed = 1_000_000

// machinePlan returns a random plan with hung disks, clones or reverts besides the faults of NewPlan. One in three has
// replicas instead of reverts. It has no narrow uplinks and no other changes of membership.
func machinePlan(seed uint64, nodes int, length time.Duration) Plan {
	p := NewPlan(seed, nodes, length)
	p.Replicas = seed%3 == 0
	m := machinePlanner{Plan: &p, r: rand.New(rand.NewPCG(seed, 16))}
	faults := []func(){m.hangs, m.clones, m.revert}
	if p.Replicas {
		faults = faults[:2]
	}
	selected := 1 + m.r.IntN(1<<len(faults)-1) // one bit for each
	for i, add := range faults {
		if selected>>i&1 == 1 {
			add()
		}
	}
	p.packets(rand.New(rand.NewPCG(seed, 6)))
	p.clocks(rand.New(rand.NewPCG(seed, 8)))
	slices.SortStableFunc(p.Events, func(a, b Event) int { return cmp.Compare(a.At, b.At) })
	p.RealSizes(rand.New(rand.NewPCG(seed, 7)), randomBytes/4)
	return p
}

// machinePlanner adds the faults of virtual machines to a plan.
type machinePlanner struct {
	*Plan
	r *rand.Rand
}

// pick returns an office. It prefers the first one, which starts as the master.
func (m machinePlanner) pick() []string {
	return []string{m.Offices[max(0, m.r.IntN(len(m.Offices)+1)-1)]}
}

// between returns a time between two percentages of the plan's length.
func (m machinePlanner) between(from, to time.Duration) time.Duration {
	spread := time.Duration(m.r.Int64N(int64(m.Length * (to - from) / 100)))
	return (m.Length*from/100 + spread).Round(time.Millisecond)
}

// seconds returns a duration between two numbers of seconds.
func (m machinePlanner) seconds(least, most int) time.Duration {
	return time.Duration(least*1000+m.r.IntN((most-least)*1000)) * time.Millisecond
}

func (m machinePlanner) add(at time.Duration, e Event) {
	e.At = min(at, m.Length)
	m.Events = append(m.Events, e)
	if !slices.Contains(m.Kinds, e.Do) {
		m.Kinds = append(m.Kinds, e.Do)
	}
}

func (m machinePlanner) memory() string { return []string{"", WithMemory}[m.r.IntN(2)] }

func (m machinePlanner) hangs() {
	for range 1 + m.r.IntN(2) {
		office, at := m.pick(), m.between(0, 80)
		m.add(at, Event{Do: EvHang, A: office})
		m.add(at+m.seconds(10, 120), Event{Do: EvThaw, A: office})
	}
}

func (m machinePlanner) clones() {
	m.add(m.between(0, 60), Event{Do: EvClone, A: m.pick(), Way: m.memory(), Span: m.seconds(1, 90)})
}

func (m machinePlanner) revert() {
	if m.r.IntN(4) == 0 {
		for _, office := range m.Offices {
			m.add(m.between(0, 50), Event{Do: EvImage, A: []string{office}, Way: m.memory()})
		}
		m.add(m.between(60, 95), Event{Do: EvRestore, A: m.Offices})
		return
	}
	restore := Event{Do: EvRestore, A: m.pick()}
	if m.r.IntN(2) == 0 {
		restore.Span = m.seconds(5, 60)
	}
	m.add(m.between(0, 40), Event{Do: EvImage, A: restore.A, Way: m.memory()})
	m.add(m.between(50, 80), restore)
}
