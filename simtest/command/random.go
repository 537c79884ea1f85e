package command

import (
	"cmp"
	"flag"
	"fmt"
	"io"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"posthouse/simtest"
	"posthouse/simtest/record"
	"posthouse/simtest/report"
	"posthouse/simtest/scenario"
)

// random runs random plans for consecutive seeds.
func random(t *testing.T, args []string, term Terminal) (int, error) {
	var seeds, nodes, jobs int
	var seed uint64
	var minutes float64
	var length, shrink time.Duration
	var story, trace bool
	var with string
	_, err := flags("random", args, 0, 0, func(f *flag.FlagSet) {
		f.IntVar(&seeds, "seeds", 10, "")
		f.Uint64Var(&seed, "seed", 1, "")
		f.Float64Var(&minutes, "minutes", 0, "")
		f.IntVar(&nodes, "nodes", 0, "")
		f.IntVar(&jobs, "jobs", runtime.GOMAXPROCS(0), "")
		f.DurationVar(&length, "length", 5*time.Minute, "")
		f.DurationVar(&shrink, "shrink", 2*time.Minute, "")
		f.StringVar(&with, "with", "", "")
		f.BoolVar(&story, "story", false, "")
		f.BoolVar(&trace, "trace", false, "")
	})
	if err != nil {
		return 0, err
	}
	if nodes != 0 && (nodes < 2 || nodes > 5) {
		return 0, misuse("random: --nodes must be 2 to 5")
	}
	if length < time.Second || seeds < 1 || minutes < 0 || jobs < 1 {
		return 0, misuse("random: --length, --seeds, --minutes and --jobs must be positive")
	}
	from := &plans{seed: seed, nodes: nodes, length: length, with: simtest.Kind(with)}
	if _, ok := from.peek(); !ok {
		return 0, misuse("random: no plan starting at seed %d has the fault %q", seed, with)
	}
	var watcher simtest.Watcher
	if trace {
		watcher.Trace, jobs = term.Err, 1
	}
	sum := &totals{out: term.Out, began: time.Now(), faults: map[simtest.Kind]int{}, running: map[uint64]time.Duration{}}
	sum.coverage = simtest.Coverage{}
	done := make(chan struct{})
	told := sync.WaitGroup{}
	told.Go(func() { sum.reportProgress(term, done) })
	var wg sync.WaitGroup
	for range jobs {
		wg.Go(func() {
			for {
				p, n := from.next()
				if p == nil || minutes > 0 && time.Since(sum.began).Minutes() >= minutes || minutes == 0 && n > seeds {
					return
				}
				t.Run(fmt.Sprint("seed ", p.Seed), func(t *testing.T) {
					watcher := watcher
					watcher.Clock = func(at time.Duration) { sum.clock(p.Seed, at) }
					watcher.Clock(0)
					r := simulate(t, *p, watcher)
					sum.add(r, story)
					if len(r.Violations) > 0 && shrink > 0 {
						sum.say(shrinkPlan(t, r, shrink))
					}
				})
			}
		})
	}
	wg.Wait()
	close(done)
	told.Wait()
	sum.print(term.Out)
	if sum.violations > 0 || t.Failed() {
		return exitFailed, nil
	}
	return exitOK, nil
}

// simulate runs one of a series of plans, and frees its memory. A sync.Pool keeps the struct that contains it, and with
// it the whole simulated world, alive for two collections. Ended worlds would count as live and raise the collector's
// next target, so that ever more of them would pile up.
func simulate(t *testing.T, p simtest.Plan, watcher simtest.Watcher) simtest.Result {
	r := simtest.Run(t, p, watcher)
	runtime.GC()
	runtime.GC()
	return r
}

// plans yields the random plans from a starting seed. It is safe for concurrent use.
type plans struct {
	nodes  int
	length time.Duration
	with   simtest.Kind // only plans with this fault; "" means all

	mu    sync.Mutex
	seed  uint64 // the next seed to try
	given int
}

// maxSkippedSeeds is how many seeds in a row may lack the requested fault before the search gives up.
const maxSkippedSeeds = 1000

// peek advances to the next matching plan and returns it.
func (s *plans) peek() (*simtest.Plan, bool) {
	for range maxSkippedSeeds {
		if p := simtest.RandomPlan(s.seed, s.nodes, s.length); s.with == "" || slices.Contains(p.Kinds, s.with) {
			return &p, true
		}
		s.seed++
	}
	return nil, false
}

// next returns the next plan, or nil if there is none, and the number of plans returned so far.
func (s *plans) next() (*simtest.Plan, int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p, _ := s.peek()
	s.seed++
	s.given++
	return p, s.given
}

// shrinkAttempts is how often a reduced plan is run before it counts as passing, because runs of one plan differ.
const shrinkAttempts = 3

// shrinkPlan removes events from a failing plan as long as it still fails, within a time limit, and describes the
// result.
func shrinkPlan(t *testing.T, failed simtest.Result, limit time.Duration) string {
	end, runs := time.Now().Add(limit), 0
	fails := func(p simtest.Plan) (same bool) {
		for range shrinkAttempts {
			if time.Now().After(end) {
				return false
			}
			runs++
			t.Run("smaller", func(t *testing.T) { same = simulate(t, p, simtest.Watcher{}).SameAs(failed) })
			if same {
				return true
			}
		}
		return false
	}
	p := simtest.Shrink(failed.Plan, fails)
	if len(p.Events) == len(failed.Plan.Events) {
		return fmt.Sprintf("  seed %d: no smaller plan failed in %s\n", p.Seed, report.Count(runs, "run"))
	}
	return fmt.Sprintf("  seed %d: the failure is reproduced with %d of %s (found in %s). Save this file for posthouse-sim run:\n\n%s\n",
		p.Seed, len(p.Events), report.Count(len(failed.Plan.Events), "event"), report.Count(runs, "run"), scenario.Format(p))
}

// printStory prints one seed's events and violations.
func printStory(w io.Writer, r simtest.Result) {
	fmt.Fprintf(w, "seed %d, %d offices, faults %v:\n%s\n", r.Plan.Seed, len(r.Plan.Offices), r.Plan.Kinds, strings.Join(r.Story, "\n"))
	if len(r.Violations) > 0 {
		fmt.Fprintf(w, "\nlogs from the last minute:\n%s\n\n", strings.Join(r.Logs, "\n"))
	}
	for _, v := range r.Violations {
		fmt.Fprintf(w, "  ✗ seed %d: %s\n", r.Plan.Seed, v)
	}
}

// totals accumulates the results of all seeds.
type totals struct {
	mu                sync.Mutex
	out               io.Writer
	began             time.Time
	seeds, violations int
	virtual, nodes    time.Duration
	mail              record.Mail
	faults            map[simtest.Kind]int
	coverage          simtest.Coverage
	running           map[uint64]time.Duration // virtual time reached by each running seed
}

// stallTimeout is how long a seed's virtual time may stand still, in real time, before its goroutines are dumped. The
// likely cause is a busy loop.
const stallTimeout = 5 * time.Minute

// stalls records each running seed's virtual time and when that last advanced.
type stalls map[uint64]stall

type stall struct {
	at    time.Duration
	since time.Time
}

// check returns the seeds that have just exceeded stallTimeout.
func (w stalls) check(under map[uint64]time.Duration, now time.Time) (still []uint64) {
	for seed, at := range under {
		x, ok := w[seed]
		if !ok || x.at != at {
			x.at, x.since = at, now
		} else if now.Sub(x.since) > stallTimeout {
			still = append(still, seed)
			x.since = now
		}
		w[seed] = x
	}
	maps.DeleteFunc(w, func(seed uint64, _ stall) bool {
		_, ok := under[seed]
		return !ok
	})
	return still
}

// reportProgress prints the progress periodically until done is closed. Seeds take minutes, and those that pass print
// nothing.
func (s *totals) reportProgress(term Terminal, done <-chan struct{}) {
	tick := time.NewTicker(cmp.Or(term.ProgressInterval, 30*time.Second))
	defer tick.Stop()
	watched := stalls{}
	for {
		select {
		case <-tick.C:
			fmt.Fprint(term.Err, s.progressLine())
			s.mu.Lock()
			still := watched.check(s.running, time.Now())
			s.mu.Unlock()
			for _, seed := range still {
				stacks := make([]byte, 8<<20)
				stacks = stacks[:runtime.Stack(stacks, true)]
				fmt.Fprintf(term.Err, "seed %d is stuck: virtual time has not advanced for %v. All goroutines:\n%s\n", seed, stallTimeout, stacks)
			}
		case <-done:
			return
		}
	}
}

// progressLine returns one line of progress.
func (s *totals) progressLine() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	virtual := s.virtual
	for _, at := range s.running {
		virtual += at
	}
	return fmt.Sprintf("%7s  %s done, %d running, %.1f virtual hours; %d deliveries attempted, %d accepted; %s\n",
		time.Since(s.began).Round(time.Second), report.Count(s.seeds, "seed"), len(s.running), virtual.Hours(),
		s.mail.Sent, s.mail.Taken, report.Count(s.violations, "violation"))
}

// clock records the virtual time that a seed has reached.
func (s *totals) clock(seed uint64, at time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running[seed] = at
}

// say prints text without interleaving it with other seeds' output.
func (s *totals) say(text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fmt.Fprint(s.out, text)
}

// add adds one seed's result, and prints its events if it failed or story is true.
func (s *totals) add(r simtest.Result, story bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if story || len(r.Violations) > 0 {
		printStory(s.out, r)
	}
	delete(s.running, r.Plan.Seed)
	s.coverage.Add(r.Coverage)
	s.seeds++
	s.violations += len(r.Violations)
	s.virtual += r.Virtual
	s.nodes += r.Virtual * time.Duration(len(r.Plan.Offices))
	s.mail.Sent += r.Mail.Sent
	s.mail.Taken += r.Mail.Taken
	for k, n := range r.Faults {
		s.faults[k] += n
	}
}

func (s *totals) print(w io.Writer) {
	took := time.Since(s.began)
	fmt.Fprintf(w,
		"%s, %.1f virtual hours (%.1f node-hours) in %v: %.2f virtual hours per minute; %d deliveries attempted, %d accepted; %s\n",
		report.Count(s.seeds, "seed"), s.virtual.Hours(), s.nodes.Hours(), took.Round(time.Second), s.virtual.Hours()/took.Minutes(),
		s.mail.Sent, s.mail.Taken, report.Count(s.violations, "violation"))
	for _, k := range slices.Sorted(maps.Keys(s.faults)) {
		fmt.Fprintf(w, "  %-10s %d\n", k, s.faults[k])
	}
	fmt.Fprint(w, s.coverage)
}
