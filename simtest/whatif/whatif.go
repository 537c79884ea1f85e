// Package whatif finds out what a company loses while one of its offices is cut off. It plans short cuts for complete nodes,
// reads from their records which services kept working, and takes the queues of a long cut from package capacity.
//
// It does not run the plans. The posthouse-sim what-if command uses it.
package whatif

import (
	"cmp"
	"slices"
	"time"

	"posthouse/simtest"
	"posthouse/simtest/capacity"
	"posthouse/simtest/record"
	"posthouse/simtest/scenario"
)

// A run begins with a survey without faults. Then each office has a turn: the cut, time to elect a master, a survey, and time
// to recover.
const (
	surveyTime   = 2*time.Minute + 5*time.Second
	settleTime   = 45 * time.Second
	recoveryTime = 90 * time.Second
	turnTime     = settleTime + surveyTime + recoveryTime
)

// The cost of a run grows with the square of its offices. It therefore cuts off at most maxBranches branch-only offices, and
// includes further ones only up to maxOffices in total.
const (
	maxBranches = 3
	maxOffices  = 6
)

// CutAt returns when a plan's turn with the given index begins.
func CutAt(turn int) time.Duration { return surveyTime + time.Duration(turn)*turnTime }

// Plan returns a plan that cuts these offices off in turn, from the other offices and from the Internet. What works does not
// depend on the amount of mail, so the company has few users and little mail.
func Plan(s scenario.Scenario, offices []string) simtest.Plan {
	isOptional := func(o scenario.Office) bool {
		return o.BranchOnly && o.Name != s.Backups && !slices.Contains(offices, o.Name)
	}
	s.Office, s.Line, s.Group = slices.Clone(s.Office), slices.Clone(s.Line), nil
	for i := len(s.Office) - 1; i > 0 && len(s.Office) > maxOffices; i-- {
		if o := s.Office[i]; isOptional(o) {
			s.Office = slices.Delete(s.Office, i, i+1)
			s.Line = slices.DeleteFunc(s.Line, func(l scenario.Line) bool { return slices.Contains(l.Between, o.Name) })
		}
	}
	for i, o := range s.Office {
		s.Office[i].Users, s.Office[i].Rooms = min(o.Users, 2), min(o.Rooms, 1)
	}
	s.Mail = scenario.Mail{PerHour: 120, Inside: 30, Outside: 20, Probe: scenario.Span(turnTime)}
	s.Calendar = scenario.Calendar{}
	s.Length, s.Event = scenario.Span(CutAt(len(offices))-recoveryTime), []scenario.Event{{Survey: "all"}}
	for turn, name := range offices {
		from := scenario.Names{"outside"}
		for _, o := range s.Office {
			if o.Name != name {
				from = append(from, o.Name)
			}
		}
		s.Event = append(s.Event,
			scenario.Event{At: scenario.Span(CutAt(turn)), Cut: scenario.Names{name}, From: from, For: scenario.Span(turnTime - recoveryTime)},
			scenario.Event{At: scenario.Span(CutAt(turn) + settleTime), Survey: "all"})
	}
	return s.Plan(s.Seed, false)
}

// Run is a Plan for some offices, and its outcome.
type Run struct {
	Offices    []string
	Record     *record.Record
	Violations []string
}

// Divide distributes the offices over runs, at least n if there are enough. A master candidate is the last of its run: it may need
// longer than recoveryTime to notice that the Internet is back and to regain the master role, which would disturb the next turn.
func Divide(offices []scenario.Office, n int) []Run {
	var runs []Run
	var branches []string
	for _, o := range offices {
		if o.BranchOnly {
			branches = append(branches, o.Name)
		} else {
			runs = append(runs, Run{Offices: []string{o.Name}})
		}
	}
	for len(runs) < min(n, len(offices)) || len(runs)*maxBranches < len(branches) {
		runs = append(runs, Run{})
	}
	for i, name := range branches {
		run := &runs[len(runs)-1-i%len(runs)]
		run.Offices = slices.Insert(run.Offices, 0, name)
	}
	return runs
}

// Report is the outcome of all cuts. Its JSON form is the output of what-if --json.
type Report struct {
	Title      string           `json:"title"`
	Length     Seconds          `json:"cut_s"`
	Users      int              `json:"users"`
	Held       bool             `json:"held"`
	Cuts       []Cut            `json:"cuts"`
	Weaknesses []Weakness       `json:"single_points_of_failure"`
	Notes      []string         `json:"notes"`
	Violations []string         `json:"violations"`
	Verdicts   []record.Verdict `json:"-"`

	offices int
}

// Cut is what happens without one office. Master and Services are observed; the other figures are estimated.
type Cut struct {
	Office      string   `json:"office"`
	Users       int      `json:"users"`
	Paragraphs  []string `json:"paragraphs"` // about the office, the other offices and the queues
	Master      string   `json:"master"`     // of the other offices; "" if they have none
	Services    []Effect `json:"services"`
	Queued      int      `json:"queued_messages"`
	QueuedBytes float64  `json:"queued_bytes"`
	CopyBytes   float64  `json:"copy_bytes"`
	Drain       Seconds  `json:"drain_s"`
	CopiesDrain Seconds  `json:"copies_drain_s"`
	Bottleneck  string   `json:"bottleneck"`
	Omitted     int      `json:"omitted_offices"` // branch-only offices that were not simulated in this cut

	index        int // in the scenario
	formerMaster string
}

// State is how well a service works during a cut. It is empty if the service is not used there.
type State string

// The states of a service.
const (
	Works  State = "works"
	Partly State = "partly"
	Waits  State = "waits" // it is delayed until the line returns
	Stops  State = "stops"
)

// Effect is what a cut does to one service.
type Effect struct {
	Service    record.Service `json:"service"`
	AtOffice   State          `json:"at_office"`            // for the isolated office
	Toward     State          `json:"toward_office"`        // for other offices, with the users and rooms of the isolated one
	Elsewhere  State          `json:"elsewhere"`            // for other offices, apart from that
	FailsAt    []string       `json:"fails_at,omitempty"`   // the other offices that lose the service
	Limitation string         `json:"limitation,omitempty"` // of what works at the isolated office
}

// Weakness is a service that other offices lose with a single office.
type Weakness struct {
	Service  record.Service `json:"service"`
	Offices  []string       `json:"offices"` // each of them is a single point of failure
	Text     string         `json:"text"`
	NextStep string         `json:"next_step"`
}

// New evaluates the runs, and estimates the queues after cuts of the given length.
func New(s *scenario.Scenario, length time.Duration, runs []Run) *Report {
	mesh, notes := capacity.FromScenario(s)
	r := &Report{Title: s.Title, Length: Seconds(length), Users: Users(s), Held: true, Weaknesses: []Weakness{}, Violations: []string{},
		offices: len(s.Office)}
	estimate := mesh.Estimate()
	for _, run := range runs {
		for turn, name := range run.Offices {
			i := slices.IndexFunc(s.Office, func(o scenario.Office) bool { return o.Name == name })
			o := estimate.Outage(i, length)
			c := Cut{Office: name, Users: s.Office[i].Users, Services: effects(run.Record, name, turn),
				Master: master(run.Record, name, CutAt(turn+1)-recoveryTime), index: i, formerMaster: master(run.Record, name, CutAt(turn)),
				Queued: int(o.Waiting + 0.5), QueuedBytes: o.AtOffice + o.AtPeers, CopyBytes: o.Copies,
				Drain: Seconds(o.Drain), CopiesDrain: Seconds(o.CopiesDrain), Bottleneck: o.Bottleneck,
				Omitted: len(s.Office) - len(run.Record.Offices)}
			c.Paragraphs = []string{r.describeOffice(c), r.describeOthers(c), describeQueues(c)}
			r.Cuts = append(r.Cuts, c)
		}
		for i, v := range run.Record.Verdicts {
			if i == len(r.Verdicts) {
				r.Verdicts = append(r.Verdicts, record.Verdict{Number: v.Number, Text: v.Text})
			}
			r.Verdicts[i].Checked += v.Checked
			r.Verdicts[i].Broken += v.Broken
		}
		r.Held, r.Violations = r.Held && run.Record.Held(), append(r.Violations, run.Violations...)
	}
	slices.SortFunc(r.Cuts, func(a, b Cut) int { return a.index - b.index })
	r.findWeaknesses(s)
	r.addNotes(s, runs[0].Record, notes)
	return r
}

// Users returns the number of users in a scenario.
func Users(s *scenario.Scenario) (n int) {
	for _, o := range s.Office {
		n += o.Users
	}
	return n
}

// effects evaluates the survey of a turn. What failed without a cut, too, is no effect of the cut.
func effects(r *record.Record, office string, turn int) (all []Effect) {
	for _, service := range services {
		e, failedBefore := Effect{Service: service.name}, map[string]bool{}
		for _, t := range r.Trials { // by time
			if t.Service != service.name {
				continue
			}
			if t.At < CutAt(0) && !t.Works {
				failedBefore[t.Office] = true
			}
			if t.At < CutAt(turn) || t.At >= CutAt(turn+1) || failedBefore[t.Office] {
				continue
			}
			state := Works
			if !t.Works {
				state = service.failure
			}
			switch {
			case t.Office == office:
				if e.AtOffice = combine(e.AtOffice, state); t.Works && t.Detail != "" {
					e.Limitation = t.Detail
				}
			case t.Peer == office && service.toward != "":
				e.Toward = combine(e.Toward, state)
			default:
				if e.Elsewhere = combine(e.Elsewhere, state); !t.Works && !slices.Contains(e.FailsAt, t.Office) {
					e.FailsAt = append(e.FailsAt, t.Office)
				}
			}
		}
		slices.Sort(e.FailsAt)
		if cmp.Or(e.AtOffice, e.Toward, e.Elsewhere) != "" {
			all = append(all, e)
		}
	}
	return all
}

func combine(a, b State) State {
	if a != "" && a != b {
		return Partly
	}
	return b
}

// master returns the master that the offices other than the isolated one reported last before a time, or "".
func master(r *record.Record, office string, at time.Duration) string {
	n, _ := slices.BinarySearchFunc(r.Samples, at, func(s record.Sample, at time.Duration) int { return cmp.Compare(s.At, at) })
	if n == 0 {
		return ""
	}
	isolated := slices.Index(r.Offices, office)
	return cmp.Or(slices.Delete(slices.Clone(r.Samples[n-1].Master), isolated, isolated+1)...)
}
