package command

import (
	"flag"
	"fmt"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"posthouse/simtest/capacity"
	"posthouse/simtest/report"
	"posthouse/simtest/scenario"
	"posthouse/simtest/whatif"
)

// text defines a flag that is parsed by an UnmarshalText method.
func text(f *flag.FlagSet, name string, into interface{ UnmarshalText([]byte) error }) {
	f.Func(name, "", func(s string) error { return into.UnmarshalText([]byte(s)) })
}

// parseSize parses a size such as "75 kB" or "2 MB".
func parseSize(s string) (float64, error) {
	word := strings.ToLower(strings.ReplaceAll(s, " ", ""))
	for unit, of := range map[string]float64{"kb": 1e3, "mb": 1e6} {
		if n, ok := strings.CutSuffix(word, unit); ok {
			if f, err := strconv.ParseFloat(n, 64); err == nil && f > 0 && f*of <= 1e9 {
				return f * of, nil
			}
		}
	}
	return 0, fmt.Errorf("%q: expected a size such as \"75 kB\" or \"2 MB\"", s)
}

func capacities(args []string, term Terminal) error {
	c := capacity.Company{Offices: 5, People: 20, Mail: 40, Size: 75e3, Seed: 1}
	inside, outside, line := scenario.Percent(30), scenario.Percent(40), scenario.Rate(20e6)
	latency, cut := scenario.Span(15*time.Millisecond), scenario.Span(24*time.Hour)
	asJSON := false
	var set *flag.FlagSet
	words, err := flags("capacity", args, 0, 1, func(f *flag.FlagSet) {
		set = f
		f.Float64Var(&c.GroupMail, "group-mail", 0, "")
		f.BoolVar(&c.Replicas, "replicas", false, "")
		f.BoolVar(&c.Archive, "archive", false, "")
		f.BoolVar(&c.Backups, "backups", false, "")
		f.IntVar(&c.Offices, "offices", c.Offices, "")
		f.IntVar(&c.People, "people", c.People, "")
		f.Float64Var(&c.Mail, "mail", c.Mail, "")
		f.Uint64Var(&c.Seed, "seed", c.Seed, "")
		f.BoolVar(&asJSON, "json", false, "")
		f.Func("size", "", func(s string) (err error) { c.Size, err = parseSize(s); return err })
		text(f, "inside", &inside)
		text(f, "outside", &outside)
		text(f, "line", &line)
		text(f, "latency", &latency)
		text(f, "cut", &cut)
	})
	if err != nil {
		return err
	}
	if c.Offices < 2 || c.Offices > 10_000 || c.People < 1 || c.People > 1e6 || !(c.Mail > 0 && c.Mail <= 1e5) || inside+outside >= 100 ||
		cut <= 0 || cut > maxCut {
		return misuse("capacity: expected 2 to 10,000 offices, users who send mail, some mail between offices, and an outage of up to 60 days")
	}
	if !(c.GroupMail >= 0 && c.GroupMail <= 1e5) {
		return misuse("capacity: --group-mail must be 0 to 100,000 messages per day")
	}
	if len(words) > 0 {
		set.Visit(func(f *flag.Flag) {
			if f.Name != "cut" && f.Name != "json" {
				err = misuse("capacity: --%s cannot be combined with a scenario; change the file instead", f.Name)
			}
		})
		if err != nil {
			return err
		}
		return scenarioCapacity(words[0], cut, asJSON, term)
	}
	c.Inside, c.Outside, c.Bandwidth = float64(inside)/100, float64(outside)/100, float64(line)
	c.Latency, c.Cut = time.Duration(latency), time.Duration(cut)
	a := c.Answer()
	if asJSON {
		return encode(term, struct {
			Company capacity.Company
			Answer  capacity.Answer
		}{c, a})
	}
	long := func(d time.Duration) string {
		if d == capacity.Never {
			return "never: the load exceeds the bandwidth"
		}
		return report.Spell(d)
	}
	say := func(what, format string, args ...any) {
		fmt.Fprintf(term.Out, "  %-52s %s\n", what, fmt.Sprintf(format, args...))
	}
	fmt.Fprintf(term.Out, "%d offices with %d users each, every user sending %.0f messages of %s per day.\n"+
		"%.0f %% stay within the office and %.0f %% go to the Internet (as many arrive from it).\n"+
		"Each office has a bandwidth of %.1f Mbit/s in each direction.\n\n",
		c.Offices, c.People, c.Mail, report.Size(c.Size), inside, outside, c.Bandwidth/1e6)
	fmt.Fprintf(term.Out, "On a typical day\n")
	say("messages sent", "%.0f", a.Daily)
	say("messages between offices, peak hour", "%.2f per second", a.Busy)
	say("connection utilization per office, peak hour", "%.1f %% of the time", 100*a.Line)
	say("mean queueing delay (M/D/1)", "%s", long(a.Wait))
	say("load on the master, peak hour", "%.2f messages per second", a.MasterRate)
	say("Internet mail per day, both directions", "%s", report.Size(a.MasterDaily))
	fmt.Fprintf(term.Out, "\nWith one office isolated for %s at the worst time of day\n", cut)
	say("peak number of queued messages", "%.0f", a.Waiting)
	say("disk space needed at the isolated office", "%s", report.Size(a.AtOffice))
	say("disk space needed at each other office", "%s", report.Size(a.AtPeers))
	say("time to drain after reconnecting (fluid limit)", "%s", long(a.Drain))
	say("time to drain (message-level model)", "%s", long(a.Simulated.Drained))
	say("longest delay", "%s", long(a.Simulated.Longest))
	printLoads(term, a.Loads, a.Outages, cut)
	fmt.Fprintln(term.Out, "\nOffice 1 is the master, and offices 2 and 3 are master candidates. Further offices are like office 4.")
	fmt.Fprintf(term.Out, "Simulated %d messages without modeling packets. See simtest/capacity/DESIGN.md for the limits of the model.\n",
		a.Simulated.Messages)
	if a.Thinned {
		fmt.Fprintln(term.Out, "There were too many messages for one run, so fewer offices were simulated, each at its full load.")
	}
	return nil
}

// scenarioCapacity prints the estimate for the offices of a scenario.
func scenarioCapacity(name string, cut scenario.Span, asJSON bool, term Terminal) error {
	s, err := openForEstimate(name)
	if err != nil {
		return err
	}
	mesh, notes := capacity.FromScenario(s)
	e := mesh.Estimate()
	var outages []capacity.Outage
	for i := range e.Loads {
		outages = append(outages, e.Outage(i, time.Duration(cut)))
	}
	if asJSON {
		return encode(term, map[string]any{"Loads": e.Loads, "Outages": outages, "Assumptions": append([]string{}, notes...)})
	}
	fmt.Fprintf(term.Out, "%s\n%d offices, %s, with mail at a constant rate\n", s.Title, len(s.Office), report.Count(whatif.Users(s), "user"))
	printLoads(term, e.Loads, outages, cut)
	for _, n := range notes {
		fmt.Fprintln(term.Out)
		report.Wrap(term.Out, "", n)
	}
	return nil
}

// printLoads prints tables of the offices' lines, disks and outages.
func printLoads(term Terminal, loads []capacity.Load, outages []capacity.Outage, cut scenario.Span) {
	w := tabwriter.NewWriter(term.Out, 0, 0, 2, ' ', 0)
	defer w.Flush()
	sizes := func(bytes ...float64) (cells string) {
		for _, b := range bytes {
			if b == 0 {
				cells += "\t-"
			} else {
				cells += "\t" + report.Size(b)
			}
		}
		return cells
	}
	fmt.Fprint(w, "\nTraffic with other offices per day\n  OFFICE\t\tMAIL\tREPLICAS\tARCHIVE\tBACKUPS\tIDLE\tTOTAL\n")
	for _, l := range loads {
		for i, t := range []capacity.Traffic{l.Sent, l.Received} {
			fmt.Fprintf(w, "  %s%s\n", []string{l.Office + "\tsent", "\treceived"}[i],
				sizes(t.Mail, t.Replicas, t.Archive, t.Backups, t.Idle, t.Total()))
		}
	}
	fmt.Fprint(w, "\nUse of the line\n  OFFICE\tPEAK HOUR\tNIGHTLY BACKUPS\n")
	for _, l := range loads {
		fmt.Fprintf(w, "  %s\t%.1f %%\t%v\n", l.Office, 100*l.Line, whatif.Seconds(l.Backup))
	}
	fmt.Fprint(w, "\nDisk space after a year without deletions\n  OFFICE\tMAILBOXES\tREPLICAS\tRELAYED\tARCHIVES\tBACKUPS\tNEEDED\n")
	for _, l := range loads {
		d := l.Disk
		fmt.Fprintf(w, "  %s%s\n", l.Office, sizes(d.Mailboxes, d.Replicas, d.Relayed, d.Archives, d.Backups, d.Total()))
	}
	fmt.Fprintf(w, "\nAfter an outage of %s\n  OFFICE\tMESSAGES\tQUEUED\tCOPIES\tMAIL DRAINS\tCOPIES DRAIN\tSLOWEST LINE\n", cut)
	for _, o := range outages {
		fmt.Fprintf(w, "  %s\t%.0f%s\t%v\t%v\t%s\n", o.Office, o.Waiting, sizes(o.AtOffice+o.AtPeers, o.Copies), whatif.Seconds(o.Drain),
			whatif.Seconds(o.CopiesDrain), o.Bottleneck)
	}
}
