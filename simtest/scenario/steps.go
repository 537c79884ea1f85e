package scenario

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"posthouse/simtest"
)

// Step is one event of a plan, exactly as the simulator plays it. Format writes steps; see simtest.Event for the fields.
type Step struct {
	At      Span   `toml:"at"`
	Do      string `toml:"do"`
	Offices Names  `toml:"offices"`
	Others  Names  `toml:"others"`
	Way     string `toml:"way"`
	Span    Shift  `toml:"span"`
	Number  int    `toml:"number"`
	Sizes   []int  `toml:"sizes"`
}

func (p *planner) step(s Step) {
	span := time.Duration(s.Span).Round(time.Millisecond)
	p.add(p.span(s.At), simtest.Event{Do: simtest.Kind(s.Do), A: s.Offices, B: s.Others, Way: s.Way, Span: span, N: s.Number, Size: s.Sizes})
}

// powerCutWay matches a simfs.Mode and a simtest.View.
var powerCutWay = regexp.MustCompile(`^[0-3] [0-2]$`)

func (c *checker) step(i int, s Step) {
	c.names("step.offices", i, s.Offices)
	needsOffices, needsOthers := true, false
	switch simtest.Kind(s.Do) {
	case simtest.EvShut, simtest.EvOpen:
		needsOffices = false
	case simtest.EvProvider:
		needsOffices = false
		oneOf(c, "step.way", i, s.Way, simtest.ProviderFaults())
	case simtest.EvCut, simtest.EvHeal, simtest.EvSlow, simtest.EvLossy, simtest.EvTwice, simtest.EvLate, simtest.EvFlipped,
		simtest.EvNarrow, simtest.EvReroute, simtest.EvFreeBusy:
		needsOthers = true
		if !slices.Equal(s.Others, Names{"outside"}) {
			c.names("step.others", i, s.Others)
		}
	case simtest.EvMail, simtest.EvBook:
		needsOthers = true
	case simtest.EvUse:
		needsOthers = true
		c.names("step.others", i, s.Others)
		oneOf(c, "step.way", i, simtest.Feature(s.Way), simtest.Features())
		oneOf(c, "step.number", i, s.Number, []int{0, 1, 2})
	case simtest.EvHonest:
		oneOf(c, "step.way", i, s.Way, simtest.HonestCases())
		if len(c.s.Office) < 3 {
			c.bad("step.do", i, "requires at least three offices")
		}
	case simtest.EvDestroy:
		c.destruction(i)
	case simtest.EvKill, simtest.EvCrashAt:
		if !powerCutWay.MatchString(s.Way) {
			c.bad("step.way", i, "%q: expected what the disk and the index lose, such as \"2 0\"", s.Way)
		}
	case simtest.EvStop, simtest.EvStart, simtest.EvFailSync, simtest.EvFailWritten, simtest.EvSlowDisk, simtest.EvFull,
		simtest.EvTransfer, simtest.EvWrite, simtest.EvProbe, simtest.EvRevoke, simtest.EvBurn, simtest.EvPromote, simtest.EvBusy,
		simtest.EvClock, simtest.EvImage, simtest.EvRestore, simtest.EvClone, simtest.EvHang, simtest.EvThaw, simtest.EvLoseDisk,
		simtest.EvFailOver, simtest.EvAutoFailover, simtest.EvMoveBack, simtest.EvDrain, simtest.EvResume, simtest.EvAppend, simtest.EvDelete,
		simtest.EvRemove, simtest.EvHold:
	default:
		c.bad("step.do", i, "%q: expected a step that posthouse-sim random has printed; write other actions as an [[event]]", s.Do)
	}

	if needsOffices && len(s.Offices) == 0 {
		c.bad("step.do", i, "also requires \"offices\"")
	}
	if needsOthers && len(s.Others) == 0 {
		c.bad("step.do", i, "also requires \"others\"")
	}
	if s.At > c.s.Length {
		c.bad("step.at", i, "%v is after the end of the scenario at %v", s.At, c.s.Length)
	}
}

// destruction checks that the company is one that the run can recover.
func (c *checker) destruction(i int) {
	s := c.s
	var branches Names
	for _, o := range s.Office {
		if o.BranchOnly {
			branches = append(branches, o.Name)
		}
	}
	if len(branches) != len(s.Office)-1 || !s.Replicas || !slices.Contains(branches, s.Backups) {
		c.bad("step.do", i, "requires a single master candidate, replicas, and backups at a branch")
	}
	if slices.ContainsFunc(s.Step[:i], func(earlier Step) bool { return earlier.Do == s.Step[i].Do }) {
		c.bad("step.do", i, "only one machine can be destroyed")
	}
}

func oneOf[T comparable](c *checker, key string, index int, value T, allowed []T) {
	if !slices.Contains(allowed, value) {
		c.bad(key, index, "%v: expected one of %v", value, allowed)
	}
}

// Format returns a scenario file that plays a random plan, or a part of one, again.
func Format(p simtest.Plan) string {
	var f file
	f.set("title", fmt.Sprint("Seed ", p.Seed))
	f.set("length", p.Length)
	f.set("seed", p.Seed)
	f.set("latency", p.Latency)
	f.set("replicas", p.Replicas)
	f.set("archive", p.Archive)
	f.set("backups", p.Backups)

	for _, name := range p.Offices {
		f.WriteString("\n[[office]]\n")
		f.set("name", name)
		f.set("users", p.Sites[name].Users)
		f.set("rooms", p.Sites[name].Rooms)
		f.set("branch_only", p.Sites[name].IsBranchOnly)
		f.set("relay", p.Sites[name].IsRelay)
		f.set("gateway", slices.Contains(p.Gateways, name))
		for _, u := range p.Uplinks {
			if u.Office == name {
				f.set("bandwidth", fmt.Sprintf("%.3f kbit/s", float64(u.Bandwidth)/1000))
			}
		}
	}
	for _, g := range p.Groups { // that of a random plan has all users
		f.WriteString("\n[[group]]\n")
		f.set("name", g.Name)
	}

	for _, e := range p.Events {
		f.WriteString("\n[[step]]\n")
		f.set("at", e.At)
		f.set("do", string(e.Do))
		f.set("offices", e.A)
		f.set("others", e.B)
		f.set("way", e.Way)
		f.set("span", e.Span)
		f.set("number", e.N)
		f.set("sizes", e.Size)
	}
	return f.String()
}

// file is the text of a scenario file.
type file struct{ strings.Builder }

// set writes a key unless it has its zero value.
func (f *file) set(key string, value any) {
	text := fmt.Sprint(value)
	switch v := value.(type) {
	case string:
		text = fmt.Sprintf("%q", v)
	case time.Duration:
		text = fmt.Sprintf("%q", v.Round(time.Millisecond))
	case []string:
		text = strings.ReplaceAll(fmt.Sprintf("%q", v), " ", ", ")
	case []int:
		text = strings.ReplaceAll(text, " ", ", ")
	}
	if !slices.Contains([]string{`""`, `"0s"`, "[]", "0", "false"}, text) {
		fmt.Fprintf(f, "%s = %s\n", key, text)
	}
}
