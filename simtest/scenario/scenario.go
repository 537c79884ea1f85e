// Package scenario parses scenario files (TOML), which describe offices, connections, mail load and
// timed events, and converts them to a simtest.Plan.
//
// It does not run the plan. The same file and seed produce the same plan. The built-in scenarios
// are in shipped/.
package scenario

import (
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/config"
)

// Scenario is a parsed scenario file.
type Scenario struct {
	// Title is a one-line name, such as "Headquarters is down for a day".
	Title string `toml:"title"`
	// About explains in a few sentences what the scenario tests and what to look for.
	About string `toml:"about"`
	// Length is the duration of the fault phase, after which all faults end and the invariants are checked.
	Length Span `toml:"length"`
	// Seed determines the senders, recipients and times of the mail. Default 1.
	Seed uint64 `toml:"seed"`
	// Latency is the one-way latency of every line that Line does not list. Default 10 ms.
	Latency Span `toml:"latency"`
	// Replicas turns replicas on before the first event.
	Replicas bool `toml:"replicas"`
	// Archive turns the archive on before the first event.
	Archive bool `toml:"archive"`
	// Backups names the office that stores the backups. They are made before the first event and after the last one.
	Backups string `toml:"backups"`

	Office   []Office `toml:"office"`
	Line     []Line   `toml:"line"`
	Mail     Mail     `toml:"mail"`
	Group    []Group  `toml:"group"`
	Calendar Calendar `toml:"calendar"`
	Event    []Event  `toml:"event"`
	Step     []Step   `toml:"step"`
	Short    Short    `toml:"short"`
}

// Office is one office with its node. The first one creates the mesh.
type Office struct {
	// Name is a node name, such as "plzen".
	Name string `toml:"name"`
	// Users is the number of users whose mailboxes the office hosts. Default 1.
	Users int `toml:"users"`
	// Rooms is the number of bookable rooms that the office hosts. Default 0.
	Rooms int `toml:"rooms"`
	// BranchOnly keeps the office from becoming the master, voting and receiving Internet mail.
	BranchOnly bool `toml:"branch_only"`
	// Relay makes the office a relay server, which has no users.
	Relay bool `toml:"relay"`
	// Gateway lets the office send Internet mail by itself; others send it through the master.
	Gateway bool `toml:"gateway"`
	// Bandwidth limits the office's Internet connection in each direction, such as "1 Mbit/s". All traffic with other
	// offices shares it; Internet mail does not. Default: only the limits of individual lines apply.
	Bandwidth Rate `toml:"bandwidth"`
	// SeenAt puts the office behind a NAT router with this public address and port, such as "198.51.100.10:50001".
	// Default: no router.
	SeenAt string `toml:"seen_at"`
	// Forwards makes the router forward the mesh port to the office. Default: only replies pass, as with carrier-grade
	// NAT.
	Forwards bool `toml:"forwards"`
}

// Line is the quality of the line between two offices in the absence of faults.
type Line struct {
	Between   Names   `toml:"between"`   // two offices
	Latency   Span    `toml:"latency"`   // one way
	Jitter    Span    `toml:"jitter"`    // maximum random extra delay
	Bandwidth Rate    `toml:"bandwidth"` // "2 Mbit/s", each way; default: no limit
	Loss      Percent `toml:"loss"`      // "0.5 %"
}

// Mail is the background mail load.
type Mail struct {
	// PerHour is how many messages all offices together submit per hour. Default 0.
	PerHour float64 `toml:"per_hour"`
	// Inside is the share that stays in its office. Default none.
	Inside Percent `toml:"inside"`
	// Outside is the share that goes to the Internet, by submission.
	Outside Percent `toml:"outside"`
	// Probe is how often each office's local mail is timed. Default "5 min".
	Probe Span `toml:"probe"`
	// Sizes is the mean of a realistic distribution of message sizes, such as "75 kB". "real" means 70 kB, with a maximum
	// of 6 MB. Beyond 64 MiB in total, messages stay small. Default: small.
	Sizes Size `toml:"sizes"`
}

// Short shortens the scenario for `make stories`.
type Short struct {
	// DivideTimeBy divides the length and the times of all events. Default 1.
	DivideTimeBy float64 `toml:"divide_time_by"`
	// DivideMailBy divides the number of messages that events send. Default 1.
	DivideMailBy float64 `toml:"divide_mail_by"`
}

// Event is one timed action. Exactly one of the verbs must be set.
type Event struct {
	At  Span `toml:"at"`  // since the beginning
	For Span `toml:"for"` // until it is undone; default: until the end

	// Verbs on lines; From or Toward names the other offices, default all.
	Cut   Names `toml:"cut"`
	Slow  Names `toml:"slow"`  // packets are delayed by By
	Lossy Names `toml:"lossy"` // the share Loss of packets is dropped
	Flap  Names `toml:"flap"`  // repeatedly cut for Down and restored for Up
	Heal  Names `toml:"heal"`

	// Verbs on the conditions of lines. Without For, they outlast the end of the faults.
	Reroute  Names `toml:"reroute"`  // the round trip to the offices From, default all, is longer by By
	Upload   Names `toml:"upload"`   // another user's transfer fills the office's Bandwidth
	Download Names `toml:"download"` // the same toward the office

	Renumber Names `toml:"renumber"` // one office's router moves to the address SeenAt; the DNS follows

	// Verbs on nodes.
	Kill     Names `toml:"kill"` // a power cut; For: until it starts again
	Stop     Names `toml:"stop"` // a clean shutdown
	Start    Names `toml:"start"`
	Restart  Names `toml:"restart"` // one after the other, each for Down; Up between them
	FullDisk Names `toml:"full_disk"`
	FreeDisk Names `toml:"free_disk"`
	SlowDisk Names `toml:"slow_disk"` // each sync takes By
	HangDisk Names `toml:"hang_disk"` // no write ends
	Clock    Names `toml:"clock"`     // the wall clock is By ahead, or behind if negative
	Burn     Names `toml:"burn"`      // the office and its data are permanently destroyed
	Image    Names `toml:"image"`     // stopped briefly while its disk is copied, unless Memory is set
	Restore  Names `toml:"restore"`   // restarts from that copy, once the other offices know its latest state; For: without a line
	Clone    Names `toml:"clone"`     // a copy runs at another address during For
	LoseDisk Names `toml:"lose_disk"` // its disk is gone; after For a new node replaces it

	// Verbs on the mesh.
	Join    Names `toml:"join"`    // an office that has not run until now; From: the office to join through
	Revoke  Names `toml:"revoke"`  // removed from the mesh
	Promote Names `toml:"promote"` // becomes the master without a majority
	Lead    Names `toml:"lead"`    // the master role is transferred to it
	Change  Names `toml:"change"`  // an administrator there changes the domain state every By, during For

	// Verbs on replicas and maintenance.
	FailOver Names `toml:"fail_over"` // the users of an office that is down or cut off continue on their replicas
	MoveBack Names `toml:"move_back"` // the office's user moves back to it
	Drain    Names `toml:"drain"`     // enters maintenance; For: until it is resumed
	Resume   Names `toml:"resume"`

	// Verbs on mail.
	Send     int    `toml:"send"`     // number of messages, from the offices From to the offices To, during For
	Outside  string `toml:"outside"`  // "shut": external mail servers are unreachable
	Use      string `toml:"use"`      // a simtest.Feature, from the offices From to the offices To, during For
	Provider string `toml:"provider"` // one of simtest.ProviderFaults

	// Survey is "all": every running office tries each service that the company uses. It takes up to two minutes.
	Survey string `toml:"survey"`

	From   Names   `toml:"from"`
	Toward Names   `toml:"toward"`
	To     Names   `toml:"to"`
	By     Shift   `toml:"by"`
	Loss   Percent `toml:"loss"`
	Down   Span    `toml:"down"`
	Up     Span    `toml:"up"`
	SeenAt string  `toml:"seen_at"`
	Memory bool    `toml:"memory"`
	Rule   string  `toml:"rule"`
}

// verb lists the keys that an event with this verb may and must have.
type verb struct{ may, must string }

// verbs holds the verbs by their key in the file.
var verbs = map[string]verb{
	"cut": {may: "for from toward"}, "slow": {"for from toward by", "by"}, "lossy": {"for from toward loss", "loss"},
	"flap": {"for from down up", "for down up"}, "heal": {may: "from"},
	"reroute": {"for from by", "by"}, "upload": {may: "for"}, "download": {may: "for"},
	"renumber": {"seen_at", "seen_at"},
	"kill":     {may: "for"}, "stop": {may: "for"}, "start": {}, "restart": {may: "down up"},
	"full_disk": {may: "for"}, "free_disk": {}, "slow_disk": {"for by", "by"}, "clock": {"for by", "by"}, "burn": {},
	"hang_disk": {may: "for"}, "image": {may: "memory"}, "restore": {may: "for"}, "clone": {"for memory", "for"}, "lose_disk": {may: "for"},
	"join": {may: "from"}, "revoke": {}, "promote": {}, "lead": {}, "change": {"for by", "for by"},
	"fail_over": {}, "move_back": {}, "drain": {may: "for"}, "resume": {},
	"send": {"for from to", "from to"}, "outside": {may: "for"}, "survey": {},
	"use": {"for from to rule", "from to"}, "provider": {may: "for"},
}

// given returns the keys that are set in an event, except "at".
func (e Event) given() (keys []string) {
	v := reflect.ValueOf(e)
	for i := range v.NumField() {
		if k := v.Type().Field(i).Tag.Get("toml"); k != "at" && !v.Field(i).IsZero() {
			keys = append(keys, k)
		}
	}
	return keys
}

// verb returns the event's verb, or "" if it has none or several.
func (e Event) verb() (name string) {
	for _, k := range e.given() {
		if _, ok := verbs[k]; ok {
			if name != "" {
				return ""
			}
			name = k
		}
	}
	return name
}

// who returns the offices that the verb names.
func (e Event) who() Names {
	v := reflect.ValueOf(e)
	for i := range v.NumField() {
		if v.Type().Field(i).Tag.Get("toml") == e.verb() {
			n, _ := v.Field(i).Interface().(Names)
			return n
		}
	}
	return nil
}

// Parse parses a scenario file. The Scenario must not be used if there are problems.
func Parse(text string) (*Scenario, []config.Problem) {
	s := &Scenario{}
	problems, ok := config.Decode(text, s)
	if !ok {
		return nil, problems
	}
	c := &checker{s: s, text: text, problems: problems}
	c.check()
	if s.Latency == 0 {
		s.Latency = Span(10 * time.Millisecond)
	}
	if s.Mail.Probe == 0 {
		s.Mail.Probe = Span(5 * time.Minute)
	}
	if s.Seed == 0 {
		s.Seed = 1
	}
	s.setCompanyDefaults()
	slices.SortStableFunc(c.problems, func(a, b config.Problem) int { return a.Line - b.Line })
	return s, c.problems
}

// checker collects the problems of a syntactically valid file.
type checker struct {
	s        *Scenario
	text     string
	problems []config.Problem
}

// bad records a problem with a key. index is the position of its table in an array of tables.
func (c *checker) bad(key string, index int, format string, args ...any) {
	line := config.LineOf(c.text, key, index)
	if table, _, ok := strings.Cut(key, "."); ok && line == 0 {
		line = config.LineOf(c.text, table, index)
	}
	c.problems = append(c.problems, config.Problem{Key: key, Line: line, Text: fmt.Sprintf(format, args...)})
}

// names checks that the file defines each office in list.
func (c *checker) names(key string, index int, list Names) {
	for _, n := range list {
		if slices.ContainsFunc(c.s.Office, func(o Office) bool { return o.Name == n }) {
			continue
		}
		var all []string
		for _, o := range c.s.Office {
			all = append(all, o.Name)
		}
		c.bad(key, index, "%q: unknown office; the offices are %s", n, strings.Join(all, ", "))
	}
}

func (c *checker) check() {
	s := c.s
	if s.Title == "" {
		c.bad("title", 0, "specify a title, such as \"Headquarters is down for a day\"")
	}
	if s.Length <= 0 {
		c.bad("length", 0, "specify the length of the scenario, such as \"2h\"")
	}
	if n := len(s.Office); n < 1 || n > 60 {
		c.bad("office", 0, "expected 1 to 60 offices, each in an [[office]] table with a name; found %d", n)
	}
	for i, o := range s.Office {
		if !validName(o.Name) {
			c.bad("office.name", i, "%q: expected lowercase letters, digits and hyphens, such as \"plzen\"", o.Name)
		}
		if slices.ContainsFunc(s.Office[:i], func(x Office) bool { return x.Name == o.Name }) {
			c.bad("office.name", i, "%q is listed twice", o.Name)
		}
	}
	c.routers()
	c.company()
	for i, l := range s.Line {
		if len(l.Between) != 2 || l.Between[0] == l.Between[1] {
			c.bad("line.between", i, "expected two offices, such as [\"hq\", \"plzen\"]")
		}
		c.names("line.between", i, l.Between)
	}
	if s.Mail.PerHour < 0 || s.Mail.PerHour > 1e6 {
		c.bad("mail.per_hour", 0, "expected 0 to 1,000,000 messages per hour")
	}
	if s.Mail.Inside+s.Mail.Outside > 100 {
		c.bad("mail.outside", 0, "inside and outside add up to more than 100 %%")
	}
	for _, d := range []struct {
		key string
		by  float64
	}{{"short.divide_time_by", s.Short.DivideTimeBy}, {"short.divide_mail_by", s.Short.DivideMailBy}} {
		if d.by != 0 && d.by < 1 {
			c.bad(d.key, 0, "expected 1 or more")
		}
	}
	for i, e := range s.Event {
		c.event(i, e)
	}
	for i, step := range s.Step {
		c.step(i, step)
	}
	c.features()
	c.relays()
	c.members()
	c.failovers()
}

func (c *checker) event(i int, e Event) {
	name := e.verb()
	if name == "" {
		var have []string
		for _, k := range e.given() {
			if _, ok := verbs[k]; ok {
				have = append(have, k)
			}
		}
		if len(have) > 1 {
			c.bad("event."+have[1], i, "an event can have only one action; this event has %s", strings.Join(have, " and "))
		} else if !c.misspelled(i) {
			c.bad("event", i, "the event has no action: add one, such as cut = \"plzen\" or kill = \"hq\"")
		}
		return
	}
	v := verbs[name]
	for _, k := range e.given() {
		if k != name && !slices.Contains(strings.Fields(v.may), k) {
			c.bad("event."+k, i, "cannot be combined with %s", name)
		}
	}
	for _, k := range strings.Fields(v.must) {
		if !slices.Contains(e.given(), k) {
			c.bad("event."+name, i, "also requires %q", k)
		}
	}
	if e.At > c.s.Length {
		c.bad("event.at", i, "%v is after the end of the scenario at %v", e.At, c.s.Length)
	}
	if e.By < 0 && name != "clock" {
		c.bad("event.by", i, "%v: a negative value is allowed only for clock", e.By)
	}
	if e.Outside != "" && e.Outside != "shut" {
		c.bad("event.outside", i, "%q: expected \"shut\"", e.Outside)
	}
	if e.Survey != "" && e.Survey != "all" {
		c.bad("event.survey", i, "%q: expected \"all\"", e.Survey)
	}
	if e.Send < 0 || e.Send > 1_000_000 {
		c.bad("event.send", i, "expected 1 to 1,000,000 messages")
	}
	for _, o := range c.s.Office {
		if o.Bandwidth == 0 && (slices.Contains(e.Upload, o.Name) || slices.Contains(e.Download, o.Name)) {
			c.bad("event."+name, i, "%s also requires \"bandwidth\" in its [[office]] table", o.Name)
		}
	}
	c.names("event."+name, i, e.who())
	c.names("event.toward", i, e.Toward)
	c.names("event.to", i, e.To)
	if !slices.Equal(e.From, Names{"outside"}) {
		c.names("event.from", i, e.From)
	}
}

// routers checks the offices' public addresses. The simulator looks up line properties by the offices' own addresses,
// so with routers all lines have the same latency.
func (c *checker) routers() {
	behind := func(name string) bool {
		return slices.ContainsFunc(c.s.Office, func(o Office) bool { return o.Name == name && o.SeenAt != "" })
	}
	taken := map[netip.Addr]string{}
	address := func(key string, i int, office, seenAt string) {
		a, err := netip.ParseAddrPort(seenAt)
		switch {
		case err != nil || a.Port() == 0:
			c.bad(key, i, "%q: expected an address and a port, such as \"198.51.100.10:50001\"", seenAt)
		case taken[a.Addr()] != "" && taken[a.Addr()] != office:
			c.bad(key, i, "%v is already the address of %s", a.Addr(), taken[a.Addr()])
		default:
			taken[a.Addr()] = office
		}
	}
	some := false
	for i, o := range c.s.Office {
		switch {
		case o.SeenAt != "" && o.Bandwidth > 0:
			c.bad("office.bandwidth", i, "cannot be combined with seen_at")
		case o.SeenAt != "":
			some = true
			address("office.seen_at", i, o.Name, o.SeenAt)
		case o.Forwards:
			c.bad("office.forwards", i, "also requires \"seen_at\"")
		}
	}
	if some && len(c.s.Line) > 0 {
		c.bad("line", 0, "cannot be combined with offices that have seen_at")
	}
	for i, e := range c.s.Event {
		switch e.verb() {
		case "slow", "reroute", "clone":
			if some {
				c.bad("event."+e.verb(), i, "cannot be combined with offices that have seen_at")
			}
		case "renumber":
			if len(e.Renumber) != 1 || !behind(e.Renumber[0]) {
				c.bad("event.renumber", i, "expected one office that has seen_at")
			} else if e.SeenAt != "" {
				address("event.seen_at", i, e.Renumber[0], e.SeenAt)
			}
		}
	}
}

// misspelled reports whether an unknown key has already been reported for an event.
func (c *checker) misspelled(i int) bool {
	begin, end := config.LineOf(c.text, "event", i), config.LineOf(c.text, "event", i+1)
	return slices.ContainsFunc(c.problems, func(p config.Problem) bool {
		return p.Line > begin && (end == 0 || p.Line < end) && strings.HasPrefix(p.Key, "event.")
	})
}

// members checks the membership events.
func (c *checker) members() {
	for i, e := range c.s.Event {
		for _, n := range e.Join {
			if len(c.s.Office) > 0 && n == c.s.Office[0].Name {
				c.bad("event.join", i, "%s creates the mesh; only other offices can join", n)
			}
		}
		if len(e.Restore) > 1 && len(e.Restore) == len(c.s.Office) && e.For > 0 {
			c.bad("event.for", i, "cannot be combined with restoring all offices at once")
		}
		for _, n := range e.Burn {
			if !slices.ContainsFunc(c.s.Event, func(r Event) bool { return slices.Contains(r.Revoke, n) && r.At > e.At }) {
				c.bad("event.burn", i, "%s is lost permanently: revoke it in a later event, as an administrator would", n)
			}
		}
	}
}

// failovers checks the events that need replicas, and those that the simulator cannot judge with replicas on.
func (c *checker) failovers() {
	for i, e := range c.s.Event {
		switch verb := e.verb(); verb {
		case "fail_over", "move_back":
			if !c.s.Replicas {
				c.bad("event."+verb, i, "requires replicas = true at the top of the file")
			}
		case "restore", "lose_disk":
			if c.s.Replicas {
				c.bad("event."+verb, i, "cannot be combined with replicas; use burn to destroy an office's disk")
			}
		}
		for _, n := range e.MoveBack {
			if !slices.ContainsFunc(c.s.Event, func(f Event) bool { return slices.Contains(f.FailOver, n) && f.At < e.At }) {
				c.bad("event.move_back", i, "%s has no earlier fail_over event", n)
			}
		}
	}
}

// validName reports whether s is a valid office name.
func validName(s string) bool {
	return s != "" && len(s) <= 40 && s[0] != '-' && s != "outside" && s != "all" && strings.IndexFunc(s, func(r rune) bool {
		return !(r >= 'a' && r <= 'z' || r >= '0' && r <= '9' || r == '-')
	}) < 0
}
