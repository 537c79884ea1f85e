package command

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/config"
	"posthouse/simtest"
	"posthouse/simtest/record"
	"posthouse/simtest/report"
	"posthouse/simtest/scenario"
	"posthouse/simtest/whatif"
)

// open reads a scenario file or a built-in scenario.
func open(name string) (*scenario.Scenario, error) {
	text, err := os.ReadFile(name)
	if err != nil {
		shipped, notShipped := scenario.Open(name)
		if notShipped != nil {
			if strings.HasSuffix(name, ".toml") {
				return nil, misuse("%v", err)
			}
			return nil, misuse("%v", notShipped)
		}
		text = []byte(shipped)
	}
	s, problems := scenario.Parse(string(text))
	if len(problems) > 0 {
		return nil, &config.Problems{File: filepath.Base(name), List: problems}
	}
	return s, nil
}

// openForEstimate is open for the commands that estimate the mail between the users of different offices.
func openForEstimate(name string) (*scenario.Scenario, error) {
	s, err := open(name)
	if err != nil {
		return nil, err
	}
	hasRelay := slices.ContainsFunc(s.Office, func(o scenario.Office) bool { return o.Relay })
	if len(s.Office) < 2 || hasRelay || len(s.Step) > 0 {
		return nil, misuse("%s: only run accepts a single office, relay = true or [[step]]", name)
	}
	return s, nil
}

func run(t *testing.T, args []string, term Terminal) (int, error) {
	var out string
	var seed uint64
	var short, asJSON bool
	words, err := flags("run", args, 1, 1, func(f *flag.FlagSet) {
		f.StringVar(&out, "report", "", "")
		f.Uint64Var(&seed, "seed", 0, "")
		f.BoolVar(&short, "short", false, "")
		f.BoolVar(&asJSON, "json", false, "")
	})
	if err != nil {
		return 0, err
	}
	s, err := open(words[0])
	if err != nil {
		return 0, err
	}
	if seed == 0 {
		seed = s.Seed
	}
	plan := s.Plan(seed, short)
	v := &view{term: term, length: plan.Length}
	company := report.Count(len(plan.Offices), "office")
	if n := whatif.Users(s); n > len(plan.Offices) {
		company += ", " + report.Count(n, "user")
	}
	var watcher simtest.Watcher
	if !asJSON {
		fmt.Fprintf(term.Out, "%s\n%s, %s, seed %d\n\n", s.Title, company, scenario.Spell(plan.Length), seed)
		watcher = simtest.Watcher{Tell: v.moment, Clock: v.clock}
	}
	var result simtest.Result
	t.Run("scenario", func(t *testing.T) { result = simtest.Run(t, plan, watcher) })
	v.wipe()
	r := result.Record
	if r == nil {
		return exitFailed, fmt.Errorf("the run did not finish")
	}
	r.Title, r.About = s.Title, strings.TrimSpace(s.About+" ("+company+")")
	if out != "" {
		var page bytes.Buffer
		if err := report.Write(&page, r); err != nil {
			return 0, fmt.Errorf("create the report: %w", err)
		}
		if err := write(out, "the report", page.Bytes()); err != nil {
			return 0, err
		}
	}
	if asJSON {
		err = printJSON(term, r, result)
	} else {
		printVerdicts(term, r, result)
	}
	if !r.Held() {
		return exitFailed, err
	}
	return exitOK, err
}

// printJSON prints the result of a run as JSON.
func printJSON(term Terminal, r *record.Record, result simtest.Result) error {
	type verdict struct {
		Number  int    `json:"number"`
		Text    string `json:"text"`
		Says    string `json:"says"`
		Checked int    `json:"checked"`
		Broken  int    `json:"broken"`
	}
	type trial struct {
		At      float64        `json:"at_s"`
		Office  string         `json:"office"`
		Service record.Service `json:"service"`
		Peer    string         `json:"peer,omitempty"`
		Works   bool           `json:"works"`
		Detail  string         `json:"detail,omitempty"`
	}
	out := struct {
		Title      string           `json:"title"`
		Seed       uint64           `json:"seed"`
		Virtual    float64          `json:"virtual_s"`
		Real       float64          `json:"real_s"`
		Held       bool             `json:"held"`
		Sentence   string           `json:"sentence"`
		Mail       record.Mail      `json:"mail"`
		Verdicts   []verdict        `json:"verdicts"`
		Violations []string         `json:"violations"`
		Trials     []trial          `json:"trials,omitempty"`
		Coverage   simtest.Coverage `json:"coverage,omitempty"`
	}{r.Title, r.Seed, r.Length.Seconds(), r.Took.Seconds(), r.Held(), report.Sentence(r), r.Mail, nil,
		append([]string{}, result.Violations...), nil, result.Coverage}
	for _, t := range r.Trials {
		out.Trials = append(out.Trials, trial{t.At.Seconds(), t.Office, t.Service, t.Peer, t.Works, t.Detail})
	}
	for _, v := range r.Verdicts {
		out.Verdicts = append(out.Verdicts, verdict{v.Number, v.Text, v.Says(), v.Checked, v.Broken})
	}
	return encode(term, out)
}

// printVerdicts prints the result of a run as text.
func printVerdicts(term Terminal, r *record.Record, result simtest.Result) {
	if surveys := report.Surveys(r); len(surveys) > 0 {
		fmt.Fprintln(term.Out, "\nSurveys of the services:")
		for _, m := range surveys {
			fmt.Fprintf(term.Out, "%13s  %s\n", clockTime(m.At), m.Text)
		}
	}
	fmt.Fprint(term.Out, result.Coverage)
	fmt.Fprintf(term.Out, "\n%s\n\n", report.Sentence(r))
	for _, v := range r.Verdicts {
		mark := map[string]string{"held": "✓", "broken": "✗", "not touched": "·"}[v.Says()]
		fmt.Fprintf(term.Out, "  %s %2d  %-66s %-11s %16s\n", mark, v.Number, v.Text, v.Label(), report.Count(v.Checked, "check"))
	}
	for _, v := range result.Violations {
		fmt.Fprintf(term.Out, "\n  ✗ %s", v)
	}
	if len(result.Violations) > 0 {
		fmt.Fprintf(term.Out, "\n\nNode logs from the last minute:\n%s\n", strings.Join(result.Logs, "\n"))
	}
	fmt.Fprintf(term.Out, "\n%s of virtual time in %s\n", scenario.Spell(r.Length), r.Took.Round(100*time.Millisecond))
}

// view prints the timeline as the run proceeds, with a progress bar below it on a terminal.
type view struct {
	term   Terminal
	length time.Duration
	bar    string
}

// clockTime formats a scenario time, such as "1d 02:30:05".
func clockTime(d time.Duration) string {
	s := int(d.Seconds())
	text := fmt.Sprintf("%02d:%02d:%02d", s/3600%24, s/60%60, s%60)
	if days := s / 86400; days > 0 {
		text = fmt.Sprintf("%dd %s", days, text)
	}
	return text
}

func (v *view) moment(m record.Moment) {
	bar := v.bar
	v.wipe()
	fmt.Fprintf(v.term.Out, "%13s  %s\n", clockTime(m.At), m.Text)
	v.draw(bar)
}

func (v *view) clock(at time.Duration) {
	const width = 40
	n := min(width, int(width*at/v.length))
	bar := fmt.Sprintf("%13s  %s%s %3d %%", clockTime(at), strings.Repeat("█", n), strings.Repeat("░", width-n), min(100, 100*at/v.length))
	v.wipe()
	v.draw(bar)
}

func (v *view) draw(bar string) {
	if v.term.Bar && bar != "" {
		fmt.Fprint(v.term.Out, bar)
		v.bar = bar
	}
}

func (v *view) wipe() {
	if v.bar != "" {
		fmt.Fprint(v.term.Out, "\r\x1b[K")
		v.bar = ""
	}
}

// list prints the built-in scenarios.
func list(args []string, term Terminal) error {
	if _, err := flags("list", args, 0, 0, func(*flag.FlagSet) {}); err != nil {
		return err
	}
	for _, name := range scenario.Shipped() {
		s, err := open(name)
		if err != nil {
			return err
		}
		fmt.Fprintf(term.Out, "%-20s %s (%s)\n", name, s.Title, s.Length)
	}
	return nil
}

// show prints the text of a built-in scenario.
func show(args []string, term Terminal) error {
	words, err := flags("show", args, 1, 1, func(*flag.FlagSet) {})
	if err != nil {
		return err
	}
	text, err := scenario.Open(words[0])
	if err != nil {
		return misuse("%v", err)
	}
	fmt.Fprint(term.Out, text)
	return nil
}
