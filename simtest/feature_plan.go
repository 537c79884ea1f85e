package simtest

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"
)

// FirstFeatureSeed is the seed from which random plans draw a layout and use the features.
const FirstFeatureSeed = 100_000_000

// The layouts of a company, under which random plans are counted.
const (
	oneOffice       Kind = "one-office"
	twoOffices      Kind = "two-offices"
	withBranches    Kind = "branches" // one master candidate
	withCandidates  Kind = "candidates"
	withRelayServer Kind = "relay-server"
)

// featurePlanner adds the use of features to a plan.
type featurePlanner struct {
	machinePlanner
	homes []string // the offices that have a user
}

// featurePlan returns a random plan with the faults of a machinePlan, lost disks and a misbehaving provider. Most of its
// mail passes through a feature.
func featurePlan(seed uint64, nodes int, length time.Duration) Plan {
	gen := func(concern uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, concern)) }
	p := layoutPlan(gen(17), seed, nodes, length)
	f := featurePlanner{machinePlanner: machinePlanner{Plan: &p, r: gen(16)}}
	f.homes = slices.DeleteFunc(slices.Clone(p.Offices), func(name string) bool { return p.Sites[name].IsRelay })

	f.machineFaults()
	f.r = gen(18)
	f.uses()
	f.r = gen(19)
	f.providerFaults()
	if len(p.Offices) > 1 {
		f.outage()
		p.packets(gen(6))
	}

	p.clocks(gen(8))
	slices.SortStableFunc(p.Events, func(a, b Event) int { return cmp.Compare(a.At, b.At) })
	return p
}

// layoutPlan draws a layout, and adapts NewPlan to it.
func layoutPlan(r *rand.Rand, seed uint64, nodes int, length time.Duration) Plan {
	nodes = cmp.Or(nodes, []int{1, 2, 3, 3, 3}[r.IntN(5)])
	layout := []Kind{withBranches, withCandidates, withRelayServer}[r.IntN(3)]
	if nodes < 3 {
		layout = []Kind{oneOffice, twoOffices}[nodes-1]
	}

	p := NewPlan(seed, max(nodes, 2), length)
	p.Kinds = append(p.Kinds, layout)
	p.Sites = map[string]Site{}
	last := p.Offices[len(p.Offices)-1]
	switch layout {
	case oneOffice:
		p.Offices = p.Offices[:1]
		p.Gateways = nil
		p.Events = slices.DeleteFunc(p.Events, func(e Event) bool { return slices.Contains(slices.Concat(e.A, e.B), last) })
	case withBranches:
		p.Gateways = nil
		for _, name := range p.Offices[1:] {
			p.Sites[name] = Site{IsBranchOnly: true}
		}
	case withRelayServer:
		p.Gateways = nil
		p.Sites[last] = Site{IsRelay: true}
		p.Events = slices.DeleteFunc(p.Events, func(e Event) bool {
			return e.Do == EvMail && (slices.Contains(e.B, last) || e.Way == "submission" && e.A[0] == last)
		})
	}

	p.shortenBursts()
	return p
}

// shortenBursts leaves the bursts of mail to the lower seeds.
func (p *Plan) shortenBursts() {
	for i, e := range p.Events {
		if e.Do == EvMail {
			p.Events[i].N = min(e.N, 3)
		}
	}
}

func (f featurePlanner) machineFaults() {
	if f.r.IntN(3) == 0 {
		f.hangs()
	}
	if f.r.IntN(2) == 0 && len(f.Offices) > 1 { // nothing can notice the clone of a single office
		f.clones()
	}

	hasTwoCandidates := len(f.homes) > 1 && !slices.Contains(f.Kinds, withBranches)
	switch n := f.r.IntN(6); {
	case n < 3:
		f.revert()
	case n == 3 && len(f.Offices) > 1:
		f.add(f.between(30, 80), Event{Do: EvLoseDisk, A: f.pick(), Span: f.between(0, 15)})
	default:
		f.Replicas = hasTwoCandidates
	}
}

// pickHome returns an office that has a user. It prefers the first one.
func (f featurePlanner) pickHome() []string {
	return []string{f.homes[max(0, f.r.IntN(len(f.homes)+1)-1)]}
}

func (f featurePlanner) use(at time.Duration, feature Feature, from, to []string) {
	e := Event{Do: EvUse, Way: string(feature), A: from, B: to}
	if feature != Invitation && f.r.IntN(3) == 0 {
		e.N = int(CopyRule) + f.r.IntN(2)
	}
	if feature == Scheduled {
		e.Span = f.seconds(30, 120)
	}
	f.add(at, e)
	if !slices.Contains(f.Kinds, Kind(feature)) {
		f.Kinds = append(f.Kinds, Kind(feature))
	}
}

// uses adds about two messages a minute for half of the features.
func (f featurePlanner) uses() {
	for _, feature := range Features() {
		if f.r.IntN(2) == 0 {
			continue
		}
		to := f.pickHome()
		for at := f.seconds(0, 30); at < f.Length; at += f.seconds(1, 60) {
			from := f.pickHome()
			if slices.Contains([]Feature{SMTP, List, Forward, Response}, feature) {
				from = f.pick()
			}
			f.use(at, feature, from, to)
		}
	}
}

func (f featurePlanner) providerFaults() {
	for _, fault := range ProviderFaults() {
		if f.r.IntN(3) != 0 {
			continue
		}
		at := f.between(0, 70)
		if fault == DropSessions {
			f.add(at, Event{Do: EvProvider, Way: fault, N: 3 + f.r.IntN(8)})
			at += f.between(10, 40)
		}
		f.add(at, Event{Do: EvProvider, Way: fault})
	}
}

// outage makes an office unreachable in one plan in three, while its user writes at another one.
func (f featurePlanner) outage() {
	if f.r.IntN(3) != 0 {
		return
	}
	order := f.r.Perm(len(f.homes))
	home, front := []string{f.homes[order[0]]}, []string{f.homes[order[1]]}
	others := slices.DeleteFunc(slices.Clone(f.Offices), func(name string) bool { return name == home[0] })
	begin, end := Event{Do: EvCut, A: home, B: others, Way: "both"}, Event{Do: EvHeal, A: home, B: others}
	if f.r.IntN(2) == 0 {
		begin, end = Event{Do: EvKill, A: home, Way: "2 0"}, Event{Do: EvStart, A: home}
	}

	at := f.between(0, 80)
	f.add(at, begin)
	for range 3 {
		at += f.seconds(5, 20)
		f.use(at, OutageReply, home, front)
	}
	f.add(at+f.seconds(1, 20), end)
}
