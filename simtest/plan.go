package simtest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// Plan is a scenario to run. A random one is a pure function of its seed and size.
type Plan struct {
	Company
	Seed     uint64
	Offices  []string
	Apart    []string // the offices that join later, if at all
	Gateways []string // besides the first office
	Lines    []Line   // lines with a quality other than the default Latency
	Uplinks  []Uplink // offices with limited bandwidth
	Routers  []Router // offices behind NAT
	Size     int      // default body size in bytes; 0 means small
	MeanSize int      // of the sizes that RealSizes assigns; 0 means the constant MeanSize
	Follow   bool     // watch each mailbox, and sample queues and masters over time
	Replicas bool     // turn replicas on and complete them before the first event
	Latency  time.Duration
	Length   time.Duration // of the fault phase
	Kinds    []Kind        // the kinds of faults that this seed enables
	Events   []Event       // sorted by time
}

// Line is the quality of the line between two offices.
type Line struct {
	A, B string
	Quality
}

// Uplink is an office's Internet connection, shared by all its traffic with other offices.
type Uplink struct {
	Office    string
	Bandwidth int64 // bits per second, each way
}

// Router is a NAT router in front of an office; see World.Behind.
type Router struct {
	Office   string
	Outer    string // such as "198.51.100.10:50001"
	Forwards bool   // forwards unsolicited packets to the office
}

// Kind is the type of an event.
type Kind string

// The kinds of events.
const (
	EvCut         Kind = "cut"      // cut the lines between A and B; Way is "both" or "one"
	EvHeal        Kind = "heal"     // restore the lines between A and B
	EvSlow        Kind = "slow"     // delay each packet by Span
	EvLossy       Kind = "lossy"    // drop N percent of the packets
	EvKill        Kind = "kill"     // power cut; Way holds the simfs.Mode and the View
	EvCrashAt     Kind = "crash-at" // power cut at the Nth disk operation from now
	EvStop        Kind = "stop"     // SIGTERM
	EvStart       Kind = "start"
	EvFailSync    Kind = "fail-sync"         // the next sync fails
	EvFailWritten Kind = "fail-written-sync" // the next sync writes its data but fails
	EvSlowDisk    Kind = "slow-disk"         // each sync takes Span; 0 ends the fault
	EvFull        Kind = "full"              // N bytes of disk space remain; -1 ends the fault
	EvShut        Kind = "shut"              // the external mail server refuses connections
	EvOpen        Kind = "open"
	EvTransfer    Kind = "transfer" // the master role is transferred to A
	EvMail        Kind = "mail"     // N messages at A to B, Span apart; Way "port25" or "submission"
	EvWrite       Kind = "write"    // a change of the domain state, requested at A
	EvProbe       Kind = "probe"    // one message at A to A's own user, which must arrive within a second
	EvJoin        Kind = "join"     // A joins the mesh with a token, through B or the first office
	EvRevoke      Kind = "revoke"   // A is revoked but keeps running
	EvBurn        Kind = "burn"     // A is permanently destroyed with all its data
	EvPromote     Kind = "promote"  // A becomes the master without a majority; Way "perhaps": only if it soon has no master

	EvTwice   Kind = "twice"   // duplicate N percent of the packets
	EvLate    Kind = "late"    // reorder N percent of the packets
	EvFlipped Kind = "flipped" // flip a bit in N percent of the packets
	EvNarrow  Kind = "narrow"  // drop packets of more than N bytes

	EvReroute Kind = "reroute" // the round trip between A and B is Span above normal, also after the faults end
	EvBusy    Kind = "busy"    // a transfer fills A's uplink in the Direction Way, also after the faults end; N is 1, or 0 to end it

	EvRenumber Kind = "renumber" // A's router gets the public address and port Way; the DNS follows

	EvClock Kind = "clock" // A's wall clock is set to an offset of Span

	EvImage    Kind = "image"     // A is stopped briefly and its disk is copied; Way WithMemory: it is copied while it runs
	EvRestore  Kind = "restore"   // A restarts from that copy, without a line for Span; several offices: all, at once
	EvClone    Kind = "clone"     // a copy of A runs at another address for Span; Way may be WithMemory
	EvHang     Kind = "hang"      // A's disk hangs
	EvThaw     Kind = "thaw"      // A's disk responds again
	EvLoseDisk Kind = "lose-disk" // A's disk is destroyed; after Span a new node with its name replaces it
	EvDestroy  Kind = "destroy"   // A's machine is destroyed, and recovered after the faults; see onlyCandidatePlan for the layout

	EvFailOver     Kind = "failover"      // A's users continue on their replicas; Way "perhaps": if that is possible within a minute
	EvAutoFailover Kind = "auto-failover" // A has automatic failover for Span, with a delay of one minute
	EvMoveBack     Kind = "move-back"     // A's user moves back to A
	EvDrain        Kind = "drain"         // A enters maintenance
	EvResume       Kind = "resume"        // A leaves maintenance
	EvAppend       Kind = "append"        // A's user stores N messages, Span apart, at every office that claims to be the home
	EvDelete       Kind = "delete"        // A's user deletes the N newest messages at every office that claims to be the home

	EvBook     Kind = "book"      // A's user requests the Room B for the slot N; see ContestedSlot
	EvFreeBusy Kind = "free-busy" // A is asked when B's user is free
	EvSurvey   Kind = "survey"    // every running office tries each service; see record.Trial

	EvHonest   Kind = "honest"   // the branch A plays the honestCase Way; N numbers the message
	EvUse      Kind = "use"      // one message from A to B by the Feature Way; N is a Rule; Span is how far ahead it is scheduled
	EvProvider Kind = "provider" // the providers of collected mailboxes get the fault Way; N: see DropSessions

	EvRemove Kind = "remove" // all users get a message at A, which is removed everywhere after Span; N 1: that is undone after Span
	EvHold   Kind = "hold"   // A's user is put on legal hold
)

// WithMemory is the Way of an event that copies a machine's memory as well as its disk.
const WithMemory = "memory"

// Event is one step of a Plan. The meaning of its fields depends on Do.
type Event struct {
	At   time.Duration
	Do   Kind
	A, B []string
	Way  string
	Span time.Duration
	N    int
	Size []int // EvMail: the body size of each message; 0 means small
}

func (e Event) String() string {
	s := fmt.Sprintf("%v %s %s", e.At, e.Do, strings.Join(e.A, ","))
	if len(e.B) > 0 {
		s += " / " + strings.Join(e.B, ",")
	}
	if e.Way != "" {
		s += " " + e.Way
	}
	if e.Span != 0 {
		s += " " + e.Span.String()
	}
	if e.N != 0 {
		s += fmt.Sprint(" ", e.N)
	}
	if len(e.Size) > 0 {
		s += fmt.Sprint(" of ", e.Size)
	}
	return s
}

// String formats the plan with one event per line. Equal plans give equal text.
func (p Plan) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "seed %d: offices %v, gateways %v, latency %v, %v, faults %v\n", p.Seed, p.Offices, p.Gateways, p.Latency,
		p.Length, p.Kinds)
	if p.Replicas {
		fmt.Fprintln(&b, "replicas are on")
	}
	if len(p.Sites) > 0 {
		fmt.Fprintf(&b, "company: %+v\n", p.Company)
	}
	for _, u := range p.Uplinks {
		fmt.Fprintf(&b, "%s: the Internet connection is limited to %d bit/s\n", u.Office, u.Bandwidth)
	}
	for _, r := range p.Routers {
		fmt.Fprintf(&b, "%s has the public address %s\n", r.Office, r.Outer)
	}
	for _, e := range p.Events {
		fmt.Fprintln(&b, e)
	}
	return b.String()
}

var officeNames = []string{"hq", "plzen", "praha", "brno", "ostrava"}

// faultKinds are the kinds of faults that a seed enables or disables.
var faultKinds = []Kind{EvCut, EvSlow, EvLossy, EvKill, EvCrashAt, EvStop, EvFailSync, EvSlowDisk, EvFull, EvShut, EvTransfer}

// RandomPlan returns the plan for a seed. If nodes is 0, the seed selects the number of offices.
func RandomPlan(seed uint64, nodes int, length time.Duration) Plan {
	if seed >= firstHonestSeed {
		return honestPlan(seed, nodes, length)
	}
	if seed >= firstOnlyCandidateSeed {
		return onlyCandidatePlan(seed, nodes, length)
	}
	if seed >= firstIncidentSeed {
		return incidentPlan(seed, nodes, length)
	}
	if seed >= firstFeatureFailoverSeed {
		return featureFailoverPlan(seed, nodes, length)
	}
	if seed >= FirstFeatureSeed {
		return featurePlan(seed, nodes, length)
	}
	if nodes == 0 {
		nodes = []int{3, 5, 3, 5, 2}[seed%5]
	}
	if seed < firstFailoverSeed {
		return membershipPlan(seed, nodes, length)
	}
	plan := membershipPlan
	if seed >= firstMachineSeed {
		plan = machinePlan
	} else if seed%3 == 0 {
		plan = FailoverPlan
	}
	p := plan(seed, nodes, length)
	p.conditions(rand.New(rand.NewPCG(seed, 14)))
	if r := rand.New(rand.NewPCG(seed, 15)); seed >= firstCompanySeed && r.IntN(2) == 0 {
		p.company(r)
	}
	return p
}

// membershipPlan returns a random plan without replicas. It adds changes of membership, packet faults, clocks and narrow
// uplinks to NewPlan.
func membershipPlan(seed uint64, nodes int, length time.Duration) Plan {
	p := NewPlan(seed, nodes, length)
	p.members(rand.New(rand.NewPCG(seed, 5)))
	p.packets(rand.New(rand.NewPCG(seed, 6)))
	p.clocks(rand.New(rand.NewPCG(seed, 8)))
	p.uplinks(rand.New(rand.NewPCG(seed, 10)))
	slices.SortStableFunc(p.Events, func(a, b Event) int { return int(a.At - b.At) })
	p.RealSizes(rand.New(rand.NewPCG(seed, 7)), min(randomBytes, p.fits()))
	return p
}

// NewPlan returns the base plan for a seed. Regression tests depend on its output, so new kinds of faults belong in
// RandomPlan. Each concern has its own generator, so that a change in one does not affect the others' choices.
func NewPlan(seed uint64, nodes int, length time.Duration) Plan {
	gen := func(concern uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, concern)) }
	world, net, disk, load, syncs := gen(1), gen(2), gen(3), gen(4), gen(5)
	p := Plan{Seed: seed, Offices: officeNames[:nodes], Length: length, Latency: time.Duration(1+world.IntN(60)) * time.Millisecond}
	for _, n := range p.Offices[1:] {
		if world.IntN(3) == 0 {
			p.Gateways = append(p.Gateways, n)
		}
	}
	on := map[Kind]bool{}
	for _, k := range faultKinds {
		if world.IntN(2) == 0 {
			on[k] = true
			p.Kinds = append(p.Kinds, k)
		}
	}
	// The mean time between two faults of a kind is roughly log-uniform. Longer runs have the density of a half-hour run.
	rate := map[Kind]time.Duration{}
	for _, k := range faultKinds {
		rate[k] = time.Duration(float64(min(length, 30*time.Minute)) / []float64{1.5, 2, 3, 4, 6, 8}[world.IntN(6)])
	}
	pick := func(r *rand.Rand) string { return p.Offices[r.IntN(nodes)] }
	short := func(r *rand.Rand, most time.Duration) time.Duration { // log-uniform from 100 ms
		d := 100 * time.Millisecond
		for d < most && r.IntN(4) != 0 {
			d = d*2 + time.Duration(r.Int64N(int64(d)))
		}
		return min(d, most)
	}
	add := func(at time.Duration, e Event) {
		e.At = at.Round(time.Millisecond)
		if at < length {
			p.Events = append(p.Events, e)
		}
	}
	times := func(r *rand.Rand, k Kind, f func(at time.Duration)) {
		if !on[k] {
			return
		}
		for at := time.Duration(r.Int64N(int64(rate[k]))); at < length; at += rate[k]/2 + time.Duration(r.Int64N(int64(rate[k]))) {
			f(at)
		}
	}
	split := func(r *rand.Rand) (a, b []string) {
		for len(a) == 0 || len(b) == 0 {
			a, b = nil, nil
			for _, n := range p.Offices {
				if r.IntN(2) == 0 {
					a = append(a, n)
				} else {
					b = append(b, n)
				}
			}
		}
		return a, b
	}
	times(net, EvCut, func(at time.Duration) {
		a, b := split(net)
		way := "both"
		switch net.IntN(6) {
		case 0:
			way = "one"
		case 1: // one line only
			a, b = a[:1], b[:1]
		case 2: // an office loses Internet access
			a, b = a[:1], []string{"outside"}
		}
		turns := 1
		if net.IntN(4) == 0 {
			turns = 2 + net.IntN(10)
		}
		for range turns {
			d := short(net, length/2/time.Duration(turns))
			add(at, Event{Do: EvCut, A: a, B: b, Way: way})
			add(at+d, Event{Do: EvHeal, A: a, B: b})
			at += d + short(net, 20*time.Second)
		}
	})
	times(net, EvSlow, func(at time.Duration) {
		a, b := split(net)
		add(at, Event{Do: EvSlow, A: a, B: b, Span: time.Duration(20+net.IntN(780)) * time.Millisecond})
		add(at+short(net, length/3), Event{Do: EvSlow, A: a, B: b})
	})
	times(net, EvLossy, func(at time.Duration) {
		a, b := split(net)
		add(at, Event{Do: EvLossy, A: a, B: b, N: 1 + net.IntN(30)})
		add(at+short(net, length/3), Event{Do: EvLossy, A: a, B: b})
	})
	down := func(r *rand.Rand) time.Duration {
		if r.IntN(3) == 0 {
			return 0
		}
		return short(r, length/3)
	}
	times(disk, EvKill, func(at time.Duration) {
		who := []string{pick(disk)}
		if disk.IntN(5) == 0 { // several offices at once
			for _, n := range p.Offices {
				if n != who[0] && disk.IntN(2) == 0 {
					who = append(who, n)
				}
			}
		}
		for _, n := range who {
			add(at+time.Duration(disk.IntN(100))*time.Millisecond,
				Event{Do: EvKill, A: []string{n}, Way: fmt.Sprintf("%d %d", disk.IntN(4), []int{0, 0, 1, 2}[disk.IntN(4)])})
			add(at+100*time.Millisecond+down(disk), Event{Do: EvStart, A: []string{n}})
		}
	})
	times(disk, EvCrashAt, func(at time.Duration) {
		n := []string{pick(disk)}
		add(at, Event{Do: EvCrashAt, A: n, N: 1 + disk.IntN(40), Way: fmt.Sprintf("%d %d", disk.IntN(4), []int{0, 0, 1, 2}[disk.IntN(4)])})
	})
	times(disk, EvStop, func(at time.Duration) {
		n := []string{pick(disk)}
		add(at, Event{Do: EvStop, A: n})
		add(at+100*time.Millisecond+down(disk), Event{Do: EvStart, A: n})
	})
	times(disk, EvFailSync, func(at time.Duration) { add(at, Event{Do: EvFailSync, A: []string{pick(disk)}}) })
	if k := EvFailWritten; syncs.IntN(3) == 0 {
		on[k], rate[k] = true, length/time.Duration(1+syncs.IntN(4))
		p.Kinds = append(p.Kinds, k)
		times(syncs, k, func(at time.Duration) { add(at, Event{Do: k, A: []string{pick(syncs)}}) })
	}
	times(disk, EvSlowDisk, func(at time.Duration) {
		n := []string{pick(disk)}
		add(at, Event{Do: EvSlowDisk, A: n, Span: short(disk, 8*time.Second)})
		add(at+short(disk, length/3), Event{Do: EvSlowDisk, A: n})
	})
	times(disk, EvFull, func(at time.Duration) {
		n := []string{pick(disk)}
		add(at, Event{Do: EvFull, A: n, N: disk.IntN(20000)})
		add(at+short(disk, length/3), Event{Do: EvFull, A: n, N: -1})
	})
	times(world, EvShut, func(at time.Duration) {
		add(at, Event{Do: EvShut})
		add(at+short(world, length/2), Event{Do: EvOpen})
	})
	times(world, EvTransfer, func(at time.Duration) { add(at, Event{Do: EvTransfer, A: []string{pick(world)}}) })

	for at := time.Duration(0); at < length; at += time.Duration(1+load.IntN(20)) * time.Second {
		e := Event{Do: EvMail, A: []string{pick(load)}, B: []string{pick(load)}, Way: "port25", N: 1 + load.IntN(8),
			Span: time.Duration(load.IntN(4)) * 300 * time.Millisecond}
		switch load.IntN(10) {
		case 0, 1, 2: // from the office's user, also to external recipients
			e.Way = "submission"
			kind := []string{"keep", "keep", "refuse", "later", "drop"}[load.IntN(5)]
			e.B = append(e.B, kind+"@"+outsideDomain)
			if load.IntN(2) == 0 {
				e.B = e.B[1:]
			}
		case 3:
			e.B = append(e.B, pick(load))
			slices.Sort(e.B)
			e.B = slices.Compact(e.B)
		case 4:
			e.Way, e.B = "submission", []string{"all"}
		case 5:
			e.N = 30 + load.IntN(100)
			e.Span = 0
		}
		add(at, e)
		if load.IntN(6) == 0 {
			add(at+time.Duration(load.IntN(5000))*time.Millisecond, Event{Do: EvProbe, A: []string{pick(load)}})
		}
		if load.IntN(8) == 0 {
			add(at+time.Duration(load.IntN(5000))*time.Millisecond, Event{Do: EvWrite, A: []string{pick(load)}, N: load.IntN(1 << 30)})
		}
	}
	slices.SortStableFunc(p.Events, func(a, b Event) int { return int(a.At - b.At) })
	return p
}

// packets adds packet faults other than loss and delay.
func (p *Plan) packets(r *rand.Rand) {
	for _, k := range []Kind{EvTwice, EvLate, EvFlipped, EvNarrow} {
		if r.IntN(4) != 0 {
			continue
		}
		p.Kinds = append(p.Kinds, k)
		for range 1 + r.IntN(3) {
			i, j := r.IntN(len(p.Offices)), r.IntN(len(p.Offices)-1)
			if j >= i {
				j++
			}
			e := Event{At: time.Duration(r.Int64N(int64(p.Length))).Round(time.Millisecond), Do: k, A: p.Offices[i : i+1], B: p.Offices[j : j+1],
				N: 1 + r.IntN(30)}
			if k == EvNarrow {
				e.N = []int{1100, 1200, 1280, 1400, 300}[r.IntN(5)] // QUIC requires 1,200
			}
			end := e
			end.At, end.N = min(p.Length, e.At+time.Duration(r.Int64N(int64(p.Length)/3))).Round(time.Millisecond), 0
			p.Events = append(p.Events, e, end)
		}
	}
}

// members adds lasting membership faults: lost or rolled-back disks, revocations and promotions. Their number is
// limited, because with too many at once no node would know the true state, in reality as here.
func (p *Plan) members(r *rand.Rand) {
	some := func() []string { return []string{p.Offices[r.IntN(len(p.Offices))]} }
	at := func(from, to time.Duration) time.Duration { // percentages of the length
		return (p.Length*from/100 + time.Duration(r.Int64N(int64(p.Length*(to-from)/100)))).Round(time.Millisecond)
	}
	add := func(at time.Duration, e Event) {
		e.At = at
		p.Events = append(p.Events, e)
		if !slices.Contains(p.Kinds, e.Do) {
			p.Kinds = append(p.Kinds, e.Do)
		}
	}
	budget := map[bool]int{true: 1, false: 2}[len(p.Offices) < 5]
	if r.IntN(4) == 0 { // not combined with other membership faults: two lineages are enough
		n := some()
		var others []string
		for _, o := range p.Offices {
			if o != n[0] {
				others = append(others, o)
			}
		}
		t, d := at(5, 60), 40*time.Second+at(0, 20)
		add(t, Event{Do: EvCut, A: n, B: others, Way: "both"})
		add(min(t+20*time.Second, p.Length), Event{Do: EvPromote, A: n, Way: "perhaps"})
		add(min(t+d, p.Length), Event{Do: EvHeal, A: n, B: others})
		return
	}
	if r.IntN(4) == 0 && budget > 0 {
		n := some()
		budget--
		add(at(0, 50), Event{Do: EvImage, A: n})
		add(at(60, 95), Event{Do: EvRestore, A: n})
	}
	if r.IntN(4) == 0 && budget > 0 {
		budget--
		add(at(5, 80), Event{Do: EvLoseDisk, A: some(), Span: at(0, 15)})
	}
	if r.IntN(4) == 0 && budget > 0 && len(p.Offices) > 2 {
		n := some()
		if n[0] != p.Offices[0] || len(p.Gateways) > 0 { // a gateway must remain
			add(at(20, 80), Event{Do: EvRevoke, A: n})
		}
	}
}
