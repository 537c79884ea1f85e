package command

import (
	"encoding/json"
	"flag"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"posthouse/simtest/capacity"
	"posthouse/simtest/report"
	"posthouse/simtest/scenario"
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

// size formats a number of bytes with a unit.
func size(b float64) string {
	for _, u := range []struct {
		of   float64
		name string
	}{{1e12, "TB"}, {1e9, "GB"}, {1e6, "MB"}, {1e3, "kB"}} {
		if b >= u.of {
			return fmt.Sprintf("%.1f %s", b/u.of, u.name)
		}
	}
	return fmt.Sprintf("%.0f bytes", b)
}

func capacities(args []string, term Terminal) error {
	c := capacity.Company{Offices: 5, People: 20, Mail: 40, Size: 75e3, Seed: 1}
	inside, outside, line := scenario.Percent(30), scenario.Percent(40), scenario.Rate(20e6)
	latency, cut := scenario.Span(15*time.Millisecond), scenario.Span(24*time.Hour)
	asJSON := false
	if _, err := flags("capacity", args, 0, func(f *flag.FlagSet) {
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
	}); err != nil {
		return err
	}
	if c.Offices < 2 || c.Offices > 10_000 || c.People < 1 || c.People > 1e6 || !(c.Mail > 0 && c.Mail <= 1e5) || inside+outside >= 100 ||
		cut <= 0 || cut > scenario.Span(60*24*time.Hour) {
		return misuse("capacity: expected 2 to 10,000 offices, users who send mail, some mail between offices, and an outage of up to 60 days")
	}
	c.Inside, c.Outside, c.Bandwidth = float64(inside)/100, float64(outside)/100, float64(line)
	c.Latency, c.Cut = time.Duration(latency), time.Duration(cut)
	a := c.Answer()
	if asJSON {
		e := json.NewEncoder(term.Out)
		e.SetIndent("", "  ")
		return e.Encode(struct {
			Company capacity.Company
			Answer  capacity.Answer
		}{c, a})
	}
	long := func(d time.Duration) string {
		if d == math.MaxInt64 {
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
		c.Offices, c.People, c.Mail, size(c.Size), inside, outside, c.Bandwidth/1e6)
	fmt.Fprintf(term.Out, "On a typical day\n")
	say("messages sent", "%.0f", a.Daily)
	say("messages between offices, peak hour", "%.2f per second", a.Busy)
	say("connection utilization per office, peak hour", "%.1f %% of the time", 100*a.Line)
	say("mean queueing delay (M/D/1)", "%s", long(a.Wait))
	say("load on the master, peak hour", "%.2f messages per second", a.MasterRate)
	say("Internet mail per day, both directions", "%s", size(a.MasterDaily))
	fmt.Fprintf(term.Out, "\nWith one office isolated for %s at the worst time of day\n", cut)
	say("peak number of queued messages", "%.0f", a.Waiting)
	say("disk space needed at the isolated office", "%s", size(a.AtOffice))
	say("disk space needed at each other office", "%s", size(a.AtPeers))
	say("time to drain after reconnecting (fluid limit)", "%s", long(a.Drain))
	say("time to drain (message-level model)", "%s", long(a.Simulated.Drained))
	say("longest delay", "%s", long(a.Simulated.Longest))
	fmt.Fprintf(term.Out, "\nSimulated %d messages without modeling packets. See simtest/DESIGN.md for the limits of the model.\n",
		a.Simulated.Messages)
	if a.Thinned {
		fmt.Fprintln(term.Out, "There were too many messages for one run, so fewer offices were simulated, each at its full load.")
	}
	return nil
}
