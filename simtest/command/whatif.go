package command

import (
	"bytes"
	"flag"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"posthouse/simtest"
	"posthouse/simtest/scenario"
	"posthouse/simtest/whatif"
)

// maxCut is the longest outage that the capacity model accepts.
const maxCut = scenario.Span(60 * 24 * time.Hour)

// whatIf cuts off each office of a scenario in turn, and reports the effects.
func whatIf(t *testing.T, args []string, term Terminal) (int, error) {
	var out, only string
	var asJSON bool
	var jobs int
	cut := scenario.Span(24 * time.Hour)
	words, err := flags("what-if", args, 1, 1, func(f *flag.FlagSet) {
		text(f, "cut", &cut)
		f.StringVar(&only, "office", "", "")
		f.StringVar(&out, "report", "", "")
		f.BoolVar(&asJSON, "json", false, "")
		f.IntVar(&jobs, "jobs", min(runtime.GOMAXPROCS(0), 4), "") // each job holds all nodes in memory
	})
	if err != nil {
		return 0, err
	}
	if cut <= 0 || cut > maxCut || jobs < 1 {
		return 0, misuse("what-if: expected a --cut of up to 60 days, and a positive number of --jobs")
	}
	s, err := openForEstimate(words[0])
	if err != nil {
		return 0, err
	}
	offices := slices.DeleteFunc(slices.Clone(s.Office), func(o scenario.Office) bool { return only != "" && o.Name != only })
	if len(offices) == 0 {
		var names []string
		for _, o := range s.Office {
			names = append(names, o.Name)
		}
		return 0, misuse("what-if: unknown office %q; the offices are %s", only, strings.Join(names, ", "))
	}
	runs := cutInTurn(t, s, offices, jobs, term)
	if slices.ContainsFunc(runs, func(r whatif.Run) bool { return r.Record == nil }) {
		return exitFailed, fmt.Errorf("the run did not finish")
	}
	r := whatif.New(s, time.Duration(cut), runs)
	if asJSON {
		err = encode(term, r)
	} else {
		r.WriteText(term.Out)
	}
	if out != "" && err == nil {
		var page bytes.Buffer
		if err = r.WriteHTML(&page); err == nil {
			err = write(out, "the report", page.Bytes())
		}
	}
	if !r.Held {
		return exitFailed, err
	}
	return exitOK, err
}

// cutInTurn divides the offices among parallel runs, and prints the progress on Err.
func cutInTurn(t *testing.T, s *scenario.Scenario, offices []scenario.Office, jobs int, term Terminal) []whatif.Run {
	runs, slots := whatif.Divide(offices, jobs), make(chan struct{}, min(jobs, len(offices)))
	// A run's clock is virtual, so the progress is printed outside of it.
	turns := make(chan string, len(offices))
	go func() {
		defer close(turns)
		var wg sync.WaitGroup
		for i, run := range runs {
			slots <- struct{}{}
			wg.Go(func() {
				defer func() { <-slots }()
				t.Run(run.Offices[0], func(t *testing.T) {
					turn := 0
					result := simulate(t, whatif.Plan(*s, run.Offices), simtest.Watcher{Clock: func(at time.Duration) {
						if turn < len(run.Offices) && at >= whatif.CutAt(turn) {
							turns <- run.Offices[turn]
							turn++
						}
					}})
					runs[i].Record, runs[i].Violations = result.Record, result.Violations
				})
			})
		}
		wg.Wait()
	}()
	began, n := time.Now(), 0
	fmt.Fprintf(term.Err, "%7s  starting %d simulated offices\n", "0s", len(s.Office))
	for name := range turns {
		n++
		fmt.Fprintf(term.Err, "%7s  cutting off %s (%d of %d)\n", time.Since(began).Round(time.Second), name, n, len(offices))
	}
	fmt.Fprintf(term.Err, "%7s  done\n\n", time.Since(began).Round(time.Second))
	return runs
}
