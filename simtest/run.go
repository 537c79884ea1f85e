package simtest

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/log/simfs"
	"posthouse/simtest/record"
)

// Limits of the liveness phase (invariant 6).
const (
	agreeLimit   = 60 * time.Second // until all members agree
	drainLimit   = 15 * time.Second // then until no mail is queued for another node
	outsideLimit = 30 * time.Minute // until no external mail is queued, with a forced retry every half minute
	localLimit   = time.Second      // for local delivery when there are only network faults
)

// Result is the outcome of a scenario.
type Result struct {
	Plan       Plan
	Violations []string
	Story      []string // the event log
	Logs       []string // what each node logged in the last minute
	Virtual    time.Duration
	Mail       record.Mail
	Record     *record.Record
	Faults     map[Kind]int
	Coverage   Coverage
}

// Watcher observes a run. Each field may be nil.
type Watcher struct {
	Trace io.Writer           // receives the event log and all node logs as they are written
	Tell  func(record.Moment) // called with each event once the mesh exists
	Clock func(time.Duration) // called periodically with the virtual time since then
}

// Run runs a plan in its own synctest bubble: it creates the mesh, applies the events, ends all faults, and checks the
// invariants once the mesh is idle.
func Run(t *testing.T, p Plan, watcher Watcher) (r Result) {
	r = Result{Plan: p, Faults: map[Kind]int{}, Coverage: Coverage{}}
	real := time.Now()
	synctest.Test(t, func(t *testing.T) {
		before, _ := inBubble()
		w := NewWorld(t, p.Offices...)
		closing := sync.OnceFunc(w.Close)
		defer closing() // also if the run aborts
		w.Latency, w.trace, w.clock = p.Latency, watcher.Trace, watcher.Clock
		w.size = p.Size
		w.configure(p)
		w.keeper = record.NewRecorder(watcher.Tell)
		w.random = rand.New(rand.NewPCG(p.Seed, 9))
		for _, l := range p.Lines {
			w.SetLine(l.A, l.B, l.Quality)
		}
		for _, u := range p.Uplinks {
			w.SetUplink(u.Office, u.Bandwidth)
			r.Faults[narrowUplink]++
		}
		for _, x := range p.Routers {
			w.Behind(x.Office, x.Outer, x.Forwards)
		}
		for _, n := range p.Apart {
			w.Office(n).apart.Store(true)
		}
		began := time.Now()
		x := &player{w: w, r: &r, writes: map[string]uint64{}}
		x.play()
		r.Virtual = time.Since(began)
		r.Mail = w.ledger.Counts()
		x.features.addCounts(&r.Mail)
		if len(w.violations) > 0 {
			for _, o := range w.Offices {
				for _, l := range o.logs.since(time.Now().Add(-time.Minute), 100) {
					r.Logs = append(r.Logs, fmt.Sprintf("%s %12s %s", o.Name, l.at.Sub(w.began).Round(time.Millisecond), l.text))
				}
			}
		}
		closing()
		w.checked(NothingIsLeft, 2)
		if now, _ := inBubble(); sum(now) > sum(before) {
			w.violation(NothingIsLeft, "leaked goroutines: %s", grown(before, now))
		}
		if n := len(w.tcp); n > 0 {
			w.violation(NothingIsLeft, "%d ports are still open", n)
		}
		r.Violations, r.Story = w.violations, w.story
		r.Record = w.keeper.End(r.Mail, w.Verdicts())
	})
	if r.Record != nil { // nil if the run aborted
		r.Record.Seed, r.Record.Took = p.Seed, time.Since(real)
	}
	return r
}

// inBubble counts the goroutines of the calling bubble by their entry function, and those that run a QUIC connection
// endpoint.
func inBubble() (by map[string]int, quic int) {
	buf := make([]byte, 4<<20)
	own, _, _ := strings.Cut(string(buf[:runtime.Stack(buf, false)]), "]")
	_, bubble, ok := strings.Cut(own, "synctest bubble ")
	if !ok {
		panic("not in a bubble")
	}
	n := runtime.Stack(buf, true)
	for ; n == len(buf); n = runtime.Stack(buf, true) {
		buf = make([]byte, 2*len(buf))
	}
	by = map[string]int{}
	for g := range strings.SplitSeq(string(buf[:n]), "\n\n") {
		if strings.Contains(g, "synctest bubble "+bubble+"]") {
			by[starter(g)]++
			if strings.Contains(g, "quic-go.(*Conn).run(") {
				quic++
			}
		}
	}
	return by, quic
}

// starter returns a goroutine's entry function: the outermost frame that is not a standard library wrapper.
func starter(stack string) string {
	lines := strings.Split(strings.TrimSpace(stack), "\n")
	for i := len(lines) - 1; i > 0; i-- {
		f := lines[i]
		if strings.HasPrefix(f, "\t") || strings.HasPrefix(f, "created by ") || strings.HasPrefix(f, "sync.(*WaitGroup).Go") {
			continue
		}
		if args := strings.LastIndexByte(f, '('); args > 0 {
			f = f[:args]
		}
		return f
	}
	return "unknown"
}

// player runs one plan.
type player struct {
	w  *World
	r  *Result
	wg sync.WaitGroup // load and faults in progress

	features    *featureLoad
	destruction *destruction // nil unless the plan has an EvDestroy

	mu              sync.Mutex
	writes          map[string]uint64    // successfully created aliases, with the generation at the time of the request
	terms           map[[2]uint64]string // the master by generation and term
	revoked         []*revokedOffice
	lateMailAllowed map[string]time.Time // by office with a local fault: until when local mail may be late
	clone           *runningClone        // nil if there is none
	falseAlarms     map[string]bool      // the names of those that were reported
	before          resourceUsage        // resource usage before the first fault
}

func (x *player) play() {
	w, p := x.w, x.r.Plan
	x.terms, x.lateMailAllowed = map[[2]uint64]string{}, map[string]time.Time{}
	x.falseAlarms = map[string]bool{}
	x.features = newFeatureLoad(x)
	defer x.features.provider.close()
	w.Found()
	first := w.Offices[0]
	for _, n := range p.Gateways {
		if err := api.ChangeNode.Do(Ctx(), first.API(), apitypes.NodeChange{Name: n, Outbound: new("direct")}); err != nil {
			w.tb.Fatal(err)
		}
	}
	w.populate()
	x.features.prepare()
	w.Until("all replicas of the domain state match", w.joiningTime(), w.Equal)
	if p.usesCalendars() {
		w.makeAppointments()
	}
	if p.Replicas {
		w.TurnOnReplicas()
	}
	x.prepareDestruction(w.turnOnCopies())
	w.resetTraffic()
	x.before = w.resourceUsage()
	w.note("the fault phase begins: %v", p.Kinds)
	begin := time.Now()
	w.keeper.Begin(p.Offices)
	for _, o := range w.Offices {
		o.recordState(map[bool]record.Power{true: record.Away, false: record.On}[o.apart.Load()])
	}
	unwatch := x.startWatching()
	defer unwatch()
	if p.Follow {
		for _, o := range withUsers(w.Offices) {
			w.readers.Go(func() { w.read(o) })
		}
		w.readers.Go(func() { w.sample(p.Length) })
	}
	for _, e := range p.Events {
		time.Sleep(time.Until(begin.Add(e.At)))
		if w.clock != nil && !p.Follow { // otherwise sample reports the time
			w.clock(e.At)
		}
		x.do(e)
	}
	time.Sleep(time.Until(begin.Add(p.Length)))
	x.endFaults()
	unwatch()
	x.recoverDestroyed()
	x.checkRecovery()
	w.stopReading()
	_, busy := w.traffic()
	x.checkResourceUsage()
	_, total := w.traffic()
	x.checkTraffic(time.Since(begin), float64(total-busy)/levelTime.Seconds())
	w.keeper.Stop()
}

// run counts an event and runs f concurrently.
func (x *player) run(k Kind, f func()) {
	x.r.Faults[k]++
	x.wg.Go(f)
}

func (x *player) do(e Event) {
	w := x.w
	x.protectOriginal(e)
	switch e.Do {
	case EvCut, EvHeal, EvSlow, EvLossy, EvTwice, EvLate, EvFlipped, EvNarrow:
		l := w.Heal(e.A...)
		switch e.Do {
		case EvCut:
			l = w.Cut(e.A...)
		case EvSlow:
			l = w.Slow(e.Span, e.A...)
		case EvLossy:
			l = w.Lossy(float64(e.N)/100, e.A...)
		case EvTwice:
			l = w.Twice(float64(e.N)/100, e.A...)
		case EvLate:
			l = w.Late(float64(e.N)/100, e.A...)
		case EvFlipped:
			l = w.Flipped(float64(e.N)/100, e.A...)
		case EvNarrow:
			l = w.Narrow(e.N, e.A...)
		}
		if e.Way == "one" {
			l.Toward(e.B...)
		} else {
			l.From(e.B...)
		}
		x.r.Faults[e.Do]++
		return
	case EvReroute, EvBusy:
		x.setCondition(e)
		x.r.Faults[e.Do]++
		return
	case EvShut:
		w.note("external mail servers become unreachable")
		w.Outside.Shut()
		x.r.Faults[e.Do]++
		return
	case EvOpen:
		w.note("external mail servers are reachable again")
		w.Outside.Open()
		return
	case EvUse:
		x.run(e.Do, func() { x.features.use(e) })
		return
	case EvProvider:
		x.run(e.Do, func() { x.features.provider.misbehave(e.Way, e.N) })
		return
	case EvRemove:
		x.run(e.Do, func() { x.features.remove(e) })
		return
	case EvHold:
		x.run(e.Do, func() { w.hold(w.Office(e.A[0])) })
		return
	case EvSurvey:
		x.run(e.Do, x.survey)
		return
	}
	o := w.Office(e.A[0])
	switch e.Do {
	case EvKill, EvCrashAt:
		var mode, view int
		fmt.Sscanf(e.Way, "%d %d", &mode, &view)
		if !o.Up() {
			return
		}
		x.allowLateMail(o, 20*time.Second)
		if e.Do == EvKill {
			x.run(e.Do, func() { o.PowerCut(simfs.Mode(mode), View(view)) })
			return
		}
		x.r.Faults[e.Do]++
		o.CrashAtOp(e.N, simfs.Mode(mode), View(view), func() {
			x.allowLateMail(o, 20*time.Second)
			time.Sleep(time.Second)
			o.Start()
		})
	case EvStop:
		if o.Up() {
			x.allowLateMail(o, 40*time.Second)
			x.run(e.Do, o.Stop)
		}
	case EvStart:
		x.allowLateMail(o, 10*time.Second)
		x.run(e.Do, o.Start)
	case EvFailSync, EvFailWritten:
		if o.Up() {
			x.allowLateMail(o, x.r.Plan.Length)
			if e.Do == EvFailSync {
				o.FailSync()
			} else {
				o.FailWrittenSync()
			}
			x.r.Faults[e.Do]++
		}
	case EvSlowDisk:
		x.allowLateMail(o, 2*time.Minute)
		if e.Span > 0 {
			x.allowLateMail(o, x.r.Plan.Length)
			x.r.Faults[e.Do]++
		}
		o.SlowDisk(e.Span)
	case EvFull:
		x.allowLateMail(o, 2*time.Minute)
		if e.N >= 0 {
			x.allowLateMail(o, x.r.Plan.Length)
			x.r.Faults[e.Do]++
		}
		o.Fill(int64(e.N))
	case EvClock:
		x.r.Faults[e.Do]++
		o.Clock(e.Span)
	case EvRenumber:
		x.r.Faults[e.Do]++
		w.Renumber(o.Name, e.Way)
	case EvHonest:
		x.run(e.Do, func() { w.newHonestBranch(o).play(e.Way, e.N) })
	case EvTransfer:
		x.run(e.Do, func() {
			for _, m := range w.Offices {
				if p := m.process(); p != nil && m.Status().Master == m.Name && m != o && !o.isBranchOnly {
					ctx, cancel := context.WithTimeout(Ctx(), 20*time.Second)
					w.note("transfer of the master role to %s: %s", o.Name, outcomeText(api.TransferMaster.Do(ctx, p.api, o.Name)))
					cancel()
					return
				}
			}
		})
	case EvMail:
		x.run(e.Do, func() {
			m := w.Send(e.N).From(e.A[0]).Every(e.Span).Sized(e.Size...)
			if e.Way == "submission" {
				m.By(e.A[0])
			}
			m.To(e.B...)
		})
	case EvWrite:
		x.run(e.Do, func() { x.write(o, fmt.Sprintf("alias-%d@%s", e.N, Domain)) })
	case EvProbe:
		x.run(e.Do, func() { x.probe(o) })
	case EvFreeBusy:
		x.run(e.Do, func() { x.checkFreeBusy(o, w.Office(e.B[0])) })
	case EvBook:
		x.run(e.Do, func() { w.book(o, e.B[0], e.N) }) // a request that fails is not repeated
	case EvJoin:
		x.run(e.Do, func() { x.join(o, e.B...) })
	case EvRevoke:
		x.run(e.Do, func() { x.revoke(o) })
	case EvBurn:
		x.run(e.Do, func() { w.Burn(o.Name) })
	case EvPromote:
		x.run(e.Do, func() {
			defer w.lockMembership()()
			if e.Way != "perhaps" {
				x.mustPromote(o)
			} else if !x.promote(o, time.Minute) {
				w.note("%s is not promoted because it has a master", o.Name)
			}
		})
	case EvImage:
		x.run(e.Do, func() { x.image(o, e.Way == WithMemory) })
	case EvRestore:
		if len(e.A) > 1 || len(w.Offices) == 1 {
			x.run(e.Do, x.restoreAll)
		} else {
			x.run(e.Do, func() { x.restore(o, e.Span) })
		}
	case EvClone:
		x.run(e.Do, func() { x.runClone(o, e.Way == WithMemory, e.Span) })
	case EvHang:
		x.r.Faults[e.Do]++
		w.HangDisk(o.Name)
		x.allowLateMail(o, 2*time.Second) // a probe may be in progress
	case EvThaw:
		x.allowLateMail(o, 20*time.Second)
		w.ThawDisk(o.Name)
	case EvLoseDisk:
		x.run(e.Do, func() { x.loseDisk(o, e.Span) })
	case EvDestroy:
		x.run(e.Do, x.destroy)
	default:
		x.doFailoverEvent(o, e)
	}
}

// allowLateMail permits an office's local mail to be late for the duration d.
func (x *player) allowLateMail(o *Office, d time.Duration) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if until := time.Now().Add(d); until.After(x.lateMailAllowed[o.Name]) {
		x.lateMailAllowed[o.Name] = until
	}
}

func (x *player) mayBeLate(o *Office) bool {
	if o.syncTime.Load() > 0 || o.full.Load() || o.IsDiskHung() { // also if the node has been replaced since
		return true
	}
	if o.isAway.Load() || o.defersExternalMail() {
		return true
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return time.Now().Before(x.lateMailAllowed[o.Name])
}

// probe checks invariant 5: local mail arrives within a second, regardless of partitions.
func (x *player) probe(o *Office) {
	p := o.process()
	if p == nil || o.isRelay || x.mayBeLate(o) || time.Since(p.began) < 10*time.Second {
		return
	}
	began := time.Now()
	mail := x.w.Send(1).From(o.Name)
	mail.probe = true
	taken := mail.To(o.Name)
	answered := time.Now()
	if o.process() != p || x.mayBeLate(o) || o.stopped.Load() { // its power is failing right now
		return
	}
	x.w.checked(LocalMailFlows, 1)
	if taken != 1 {
		x.w.violation(LocalMailFlows, "%s did not accept local mail", o.Name)
		return
	}
	time.Sleep(localLimit - time.Since(began))
	b, err := x.w.ledger.readInbox(o.Name, o)
	if o.process() != p || x.mayBeLate(o) {
		return
	}
	if err != nil {
		x.w.violation(LocalMailFlows, "%s's INBOX cannot be read: %v", o.Name, err)
		return
	}
	subject := mail.name + "-0"
	for _, m := range b.Messages {
		if m.Subject == subject {
			return
		}
	}
	x.w.violation(LocalMailFlows, "%s: local message %s had not arrived %v after it was sent (accepted after %v)", o.Name, subject,
		time.Since(began), answered.Sub(began))
}

// write requests a change of the domain state at an office. The change must fail if no majority is reachable at any
// time between the request and the reply.
func (x *player) write(o *Office, alias string) (isDone bool) {
	p := o.process()
	if p == nil || o.isBranchOnly {
		return false
	}
	w := x.w
	quorum := func() bool {
		return len(candidates(w.component(o))) > w.voters()/2 || w.voters() == 1 || w.promoting.Load()
	}
	generation := o.Status().Generation
	ctx, cancel := context.WithTimeout(Ctx(), 30*time.Second)
	defer cancel()
	could := quorum()
	done := make(chan error, 1)
	go func() {
		_, err := api.CreateAlias.Call(ctx, p.api, apitypes.Alias{Address: alias, Target: o.nearestUser() + "@" + Domain})
		done <- err
	}()
	var err error
	for waiting := true; waiting; {
		select {
		case err = <-done:
			waiting = false
		case <-time.After(100 * time.Millisecond):
			could = could || quorum()
		}
	}
	w.checked(OneMaster, 1)
	if err != nil {
		return false
	}
	if !could && !quorum() {
		w.violation(OneMaster, "%s changed the domain state without a reachable majority", o.Name)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.writes[alias] = generation
	return true
}

// startWatching starts watch and returns a function that stops it.
func (x *player) startWatching() (end func()) {
	stop, done := make(chan struct{}), make(chan struct{})
	go func() { defer close(done); x.watch(stop) }()
	return sync.OnceFunc(func() { close(stop); <-done })
}

// watch checks the masters of all nodes every few seconds, and an INBOX less often.
func (x *player) watch(stop chan struct{}) {
	since := map[[2]string]time.Time{}
	for i := 0; ; i++ {
		select {
		case <-stop:
			return
		case <-time.After(5 * time.Second):
		}
		for _, o := range x.w.Offices {
			p, s := o.process(), o.Status()
			if p != nil && o.process() == p {
				o.noteEmptyQueues(s)
				x.checkAlarms(o, s)
				x.w.checkSenderAlarms(o, s)
			}
			if s.Master == o.Name && s.Master != "" && !o.isUnaware.Load() {
				x.leads(o.Name, s.Generation, s.Term)
			}
		}
		x.features.observeFaults()
		x.w.observeCopies()
		if x.r.Plan.Follow {
			x.detours(since)
		}
		if i%6 == 5 {
			x.w.ledger.Look(x.w.Offices[i/6%len(x.w.Offices)])
		}
	}
}

// checkAlarms checks that an office reports no clone, revert or hung disk unless there was one.
func (x *player) checkAlarms(o *Office, s apitypes.Status) {
	events := x.r.Plan.Events
	isHang := func(e Event) bool { return e.Do == EvHang || e.Do == EvSlowDisk && e.Span >= 30*time.Second }
	isClone := func(e Event) bool { return e.Do == EvClone }
	isUnfounded := map[string]func() bool{
		alerts.Twins:      func() bool { return !slices.ContainsFunc(events, isClone) },
		alerts.DiskHung:   func() bool { return !slices.ContainsFunc(events, isHang) },
		alerts.RolledBack: func() bool { return !o.rolledBack.Load() },
	}
	for _, c := range s.Conditions {
		if check := isUnfounded[c.Name]; check != nil && c.Office == "" && check() && !x.falseAlarms[c.Name] {
			x.falseAlarms[c.Name] = true
			x.w.violation(MeshRules, "%s raises a false alarm: %s", o.Name, c.Text)
		}
	}
}

// leads records that an office claims to be the master of a term.
func (x *player) leads(office string, generation, term uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.w.checked(OneMaster, 1)
	k := [2]uint64{generation, term}
	was, ok := x.terms[k]
	if !ok {
		x.w.note("%s is the master, term %d", office, term)
	}
	if ok && was != office {
		x.w.violation(OneMaster, "%s and %s are both master in term %d", was, office, term)
	}
	x.terms[k] = office
}
