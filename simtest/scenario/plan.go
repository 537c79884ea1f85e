package scenario

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"posthouse/mailstore/log/simfs"
	"posthouse/simtest"
)

// realBytes limits the total size of realistically sized mail, because simulated disks are in memory.
const realBytes = 64 << 20

// Plan returns the plan for simtest to run. Equal seeds give equal plans. If short is true, the file's Short divisors
// apply.
func (s *Scenario) Plan(seed uint64, short bool) simtest.Plan {
	p := &planner{s: s, time: 1, mail: 1, gen: func(concern uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, concern)) }}
	if short {
		p.time, p.mail = max(1, s.Short.DivideTimeBy), max(1, s.Short.DivideMailBy)
	}
	p.Seed, p.Latency, p.Length = seed, time.Duration(s.Latency), p.span(s.Length)
	p.Replicas, p.MeanSize, p.Company = s.Replicas, int(s.Mail.Sizes), s.company()
	for i, o := range s.Office {
		p.Offices = append(p.Offices, o.Name)
		if o.Gateway && i > 0 {
			p.Gateways = append(p.Gateways, o.Name)
		}
		if o.Bandwidth > 0 {
			p.Uplinks = append(p.Uplinks, simtest.Uplink{Office: o.Name, Bandwidth: int64(o.Bandwidth)})
		}
	}
	for _, o := range s.Office {
		if o.SeenAt != "" {
			p.Routers = append(p.Routers, simtest.Router{Office: o.Name, Outer: o.SeenAt, Forwards: o.Forwards})
		}
	}
	for _, l := range s.Line {
		latency := l.Latency
		if latency == 0 {
			latency = s.Latency
		}
		p.Lines = append(p.Lines, simtest.Line{A: l.Between[0], B: l.Between[1], Quality: simtest.Quality{
			Latency: time.Duration(latency), Jitter: time.Duration(l.Jitter), Bandwidth: int64(l.Bandwidth), Loss: float64(l.Loss) / 100}})
	}
	for _, e := range s.Event {
		p.event(e)
	}
	p.flow()
	p.groupMail()
	p.calendars()
	for _, step := range s.Step {
		p.step(step)
	}
	p.Follow = len(s.Step) == 0 // steps run as in their random plan
	if p.Follow {
		p.probes()
	}
	slices.SortStableFunc(p.Events, func(a, b simtest.Event) int { return int(a.At - b.At) })
	if s.Mail.Sizes > 0 {
		p.RealSizes(p.gen(12), realBytes)
	}
	for _, e := range p.Events {
		if !slices.Contains(p.Kinds, e.Do) {
			p.Kinds = append(p.Kinds, e.Do)
		}
	}
	return p.Plan
}

// planner makes one plan.
type planner struct {
	simtest.Plan
	s          *Scenario
	time, mail float64 // divisors for times and mail
	gen        func(concern uint64) *rand.Rand
	changes    []simtest.Event // membership changes
}

func (p *planner) span(s Span) time.Duration {
	return time.Duration(float64(s) / p.time).Round(time.Millisecond)
}

func (p *planner) add(at time.Duration, e simtest.Event) {
	e.At = at
	if at <= p.Length {
		p.Events = append(p.Events, e)
		if e.Do == simtest.EvJoin || e.Do == simtest.EvBurn || e.Do == simtest.EvRevoke {
			p.changes = append(p.changes, e)
		}
	}
}

// others returns the offices at the far end of the lines that an event affects, and the direction.
func (p *planner) others(e Event) (names []string, way string) {
	switch {
	case len(e.Toward) > 0:
		return e.Toward, "one"
	case len(e.From) > 0:
		return e.From, "both"
	}
	for _, n := range p.Offices {
		if !slices.Contains(e.who(), n) {
			names = append(names, n)
		}
	}
	return names, "both"
}

func (p *planner) event(e Event) {
	at, lasts, who := p.span(e.At), p.span(e.For), []string(e.who())
	end := at + lasts
	others, way := p.others(e)
	undo := func(u simtest.Event) {
		if e.For > 0 {
			p.add(end, u)
		}
	}
	// each applies an event at each office, and schedules the event that undoes it.
	each := func(do, u simtest.Event) {
		for _, n := range who {
			do.A, u.A = []string{n}, []string{n}
			p.add(at, do)
			if u.Do != "" {
				undo(u)
			}
		}
	}
	down, up := time.Duration(e.Down), time.Duration(e.Up) // flapping intervals are not shortened
	memory := ""
	if e.Memory {
		memory = simtest.WithMemory
	}
	switch e.verb() {
	case "cut":
		p.add(at, simtest.Event{Do: simtest.EvCut, A: who, B: others, Way: way})
		undo(simtest.Event{Do: simtest.EvHeal, A: who, B: others})
	case "slow":
		p.add(at, simtest.Event{Do: simtest.EvSlow, A: who, B: others, Way: way, Span: time.Duration(e.By)})
		undo(simtest.Event{Do: simtest.EvSlow, A: who, B: others, Way: way})
	case "lossy":
		p.add(at, simtest.Event{Do: simtest.EvLossy, A: who, B: others, Way: way, N: int(e.Loss)})
		undo(simtest.Event{Do: simtest.EvLossy, A: who, B: others, Way: way})
	case "reroute":
		p.add(at, simtest.Event{Do: simtest.EvReroute, A: who, B: others, Span: time.Duration(e.By)})
		undo(simtest.Event{Do: simtest.EvReroute, A: who, B: others})
	case "upload", "download": // the verb is the simtest.Direction
		each(simtest.Event{Do: simtest.EvBusy, Way: e.verb(), N: 1}, simtest.Event{Do: simtest.EvBusy, Way: e.verb()})
	case "flap":
		dice := p.gen(11)
		some := func(d time.Duration) time.Duration { // 0.5 to 1.5 times d
			return d/2 + time.Duration(dice.Int64N(int64(d)+1))
		}
		for t := at; t < end; {
			p.add(t, simtest.Event{Do: simtest.EvCut, A: who, B: others, Way: way})
			t = min(t+some(down), end)
			p.add(t, simtest.Event{Do: simtest.EvHeal, A: who, B: others})
			t += some(up)
		}
	case "heal":
		p.add(at, simtest.Event{Do: simtest.EvHeal, A: who, B: others})
	case "kill":
		each(simtest.Event{Do: simtest.EvKill, Way: fmt.Sprintf("%d %d", simfs.Random, simtest.KeepView)}, simtest.Event{Do: simtest.EvStart})
	case "stop":
		each(simtest.Event{Do: simtest.EvStop}, simtest.Event{Do: simtest.EvStart})
	case "start":
		each(simtest.Event{Do: simtest.EvStart}, simtest.Event{})
	case "restart":
		for i, n := range who {
			t := at + time.Duration(i)*(max(down, time.Second)+max(up, time.Minute))
			p.add(t, simtest.Event{Do: simtest.EvStop, A: []string{n}})
			p.add(t+max(down, time.Second), simtest.Event{Do: simtest.EvStart, A: []string{n}})
		}
	case "full_disk":
		each(simtest.Event{Do: simtest.EvFull}, simtest.Event{Do: simtest.EvFull, N: -1})
	case "free_disk":
		each(simtest.Event{Do: simtest.EvFull, N: -1}, simtest.Event{})
	case "slow_disk":
		each(simtest.Event{Do: simtest.EvSlowDisk, Span: time.Duration(e.By)}, simtest.Event{Do: simtest.EvSlowDisk})
	case "clock":
		each(simtest.Event{Do: simtest.EvClock, Span: time.Duration(e.By)}, simtest.Event{Do: simtest.EvClock})
	case "renumber":
		each(simtest.Event{Do: simtest.EvRenumber, Way: e.SeenAt}, simtest.Event{})
	case "burn":
		each(simtest.Event{Do: simtest.EvBurn}, simtest.Event{})
	case "image":
		each(simtest.Event{Do: simtest.EvImage, Way: memory}, simtest.Event{})
	case "restore":
		if len(who) == len(p.Offices) {
			p.add(at, simtest.Event{Do: simtest.EvRestore, A: who})
		} else {
			each(simtest.Event{Do: simtest.EvRestore, Span: lasts}, simtest.Event{})
		}
	case "clone":
		each(simtest.Event{Do: simtest.EvClone, Way: memory, Span: lasts}, simtest.Event{})
	case "hang_disk":
		each(simtest.Event{Do: simtest.EvHang}, simtest.Event{Do: simtest.EvThaw})
	case "lose_disk":
		each(simtest.Event{Do: simtest.EvLoseDisk, Span: lasts}, simtest.Event{})
	case "join":
		p.Apart = append(p.Apart, who...)
		each(simtest.Event{Do: simtest.EvJoin, B: e.From}, simtest.Event{})
	case "revoke":
		each(simtest.Event{Do: simtest.EvRevoke}, simtest.Event{})
	case "promote":
		each(simtest.Event{Do: simtest.EvPromote}, simtest.Event{})
	case "fail_over":
		each(simtest.Event{Do: simtest.EvFailOver}, simtest.Event{})
	case "move_back":
		each(simtest.Event{Do: simtest.EvMoveBack}, simtest.Event{})
	case "drain":
		each(simtest.Event{Do: simtest.EvDrain}, simtest.Event{Do: simtest.EvResume})
	case "resume":
		each(simtest.Event{Do: simtest.EvResume}, simtest.Event{})
	case "lead":
		each(simtest.Event{Do: simtest.EvTransfer}, simtest.Event{})
	case "change":
		for i, t := 0, at; t < end; i, t = i+1, t+max(time.Second, p.span(Span(e.By))) {
			p.add(t, simtest.Event{Do: simtest.EvWrite, A: []string{who[i%len(who)]}, N: int(at/time.Second)*1000 + i})
		}
	case "send":
		p.send(at, lasts, e)
	case "use":
		p.use(at, end, e)
	case "provider":
		p.add(at, simtest.Event{Do: simtest.EvProvider, Way: e.Provider, N: droppedCommand})
		undo(simtest.Event{Do: simtest.EvProvider, Way: e.Provider})
	case "outside":
		p.add(at, simtest.Event{Do: simtest.EvShut})
		undo(simtest.Event{Do: simtest.EvOpen})
	case "survey":
		p.add(at, simtest.Event{Do: simtest.EvSurvey})
	}
}

// send divides a burst evenly among all pairs of sender and recipient.
func (p *planner) send(at, lasts time.Duration, e Event) {
	n := max(1, int(float64(e.Send)/p.mail))
	pairs := len(e.From) * len(e.To)
	for i := range pairs {
		share := n / pairs
		if i < n%pairs {
			share++
		}
		if share > 0 {
			p.add(at, simtest.Event{Do: simtest.EvMail, A: []string{e.From[i%len(e.From)]}, B: []string{e.To[i/len(e.From)]}, Way: "port25",
				N: share, Span: lasts / time.Duration(share)})
		}
	}
}

// flow adds the background mail: small groups of messages at random times.
func (p *planner) flow() {
	m := p.s.Mail
	if m.PerHour <= 0 {
		return
	}
	dice := p.gen(10)
	pause := time.Duration(float64(time.Hour) / m.PerHour)
	for at := time.Duration(0); ; {
		n := 1 + dice.IntN(3)
		at += time.Duration(dice.ExpFloat64() * float64(n) * float64(pause)).Round(time.Millisecond)
		if at >= p.Length {
			return
		}
		there := p.members(at)
		from := p.pick(dice, there)
		e := simtest.Event{Do: simtest.EvMail, A: []string{from}, Way: "port25", N: n, Span: 200 * time.Millisecond}
		switch x := Percent(dice.Float64() * 100); {
		case x < m.Inside || len(p.users(there)) == 1:
			e.B = []string{from}
		case x < m.Inside+m.Outside:
			e.Way, e.B = "submission", []string{"keep@example.net"}
		default:
			e.B = []string{p.pickOther(dice, p.users(there), from)}
		}
		p.add(at, e)
	}
}

// members returns the offices with users that may be members at a given time.
func (p *planner) members(at time.Duration) (names []string) {
	for _, n := range p.Offices {
		if !p.s.isRelay(n) && !slices.ContainsFunc(p.changes, func(e simtest.Event) bool {
			return e.A[0] == n && (e.Do == simtest.EvJoin && e.At >= at || e.Do != simtest.EvJoin && e.At <= at)
		}) {
			names = append(names, n)
		}
	}
	return names
}

// users returns the users who get mail: those of the given members and of the offices that are failed over.
func (p *planner) users(members []string) []string {
	return slices.DeleteFunc(slices.Clone(p.Offices), func(n string) bool {
		return !slices.Contains(members, n) && !slices.ContainsFunc(p.s.Event, func(e Event) bool { return slices.Contains(e.FailOver, n) })
	})
}

// probes adds the events that time each office's local delivery.
func (p *planner) probes() {
	pause := max(time.Minute, p.span(p.s.Mail.Probe))
	for i, n := range p.Offices {
		for at := pause/2 + time.Duration(i)*time.Second; at < p.Length; at += pause {
			if slices.Contains(p.members(at), n) {
				p.add(at, simtest.Event{Do: simtest.EvProbe, A: []string{n}})
			}
		}
	}
}
