package scenario

import (
	"slices"
	"time"

	"posthouse/simtest"
)

const (
	useInterval = 20 * time.Second
	// droppedCommand is where a provider drops its sessions: after the listing, and about at the first message.
	droppedCommand = 7
)

// ruleNames has the value of the key "rule" for each simtest.Rule.
var ruleNames = []string{simtest.NoRule.String(), simtest.CopyRule.String(), simtest.QuarantineRule.String()}

func (s *Scenario) isRelay(office string) bool {
	return slices.ContainsFunc(s.Office, func(o Office) bool { return o.Name == office && o.Relay })
}

// features checks the events that use a feature or a provider.
func (c *checker) features() {
	for i, e := range c.s.Event {
		switch e.verb() {
		case "provider":
			oneOf(c, "event.provider", i, e.Provider, simtest.ProviderFaults())
			if e.For > 0 && e.Provider != simtest.DropSessions {
				c.bad("event.for", i, "can be combined only with %q", simtest.DropSessions)
			}
		case "use":
			oneOf(c, "event.use", i, simtest.Feature(e.Use), simtest.Features())
			if e.Rule != "" {
				oneOf(c, "event.rule", i, e.Rule, ruleNames[1:])
			}
			if e.Rule != "" && simtest.Feature(e.Use) == simtest.Invitation {
				c.bad("event.rule", i, "cannot be combined with an invitation")
			}
			lacksUser := func(name string) bool { return name == "outside" || c.s.isRelay(name) || c.s.joinsLater(name) }
			if slices.ContainsFunc(slices.Concat(e.From, e.To), lacksUser) {
				c.bad("event.use", i, "expected offices in \"from\" and \"to\" that have a user from the start")
			}
		}
	}
}

// relays checks that nothing needs a user at a relay server.
func (c *checker) relays() {
	s := c.s
	for i, o := range s.Office {
		switch {
		case !o.Relay:
		case i == 0 || o.BranchOnly || o.Users > 0 || o.Rooms > 0 || s.Backups == o.Name || s.joinsLater(o.Name):
			c.bad("office.relay", i, "a relay server is not the first office, not branch-only, does not join later, and stores nothing")
		case s.Archive || s.Backups != "" || len(s.Group) > 0 || s.Calendar != Calendar{}:
			c.bad("office.relay", i, "cannot be combined with the archive, backups, groups or [calendar]")
		}
	}
	for i, e := range s.Event {
		hasRelay := slices.ContainsFunc(s.Office, func(o Office) bool { return o.Relay })
		needsUsers := slices.Contains([]string{"survey", "reroute", "upload", "download", "fail_over", "move_back"}, e.verb())
		if hasRelay && needsUsers || e.Send > 0 && slices.ContainsFunc(e.To, s.isRelay) {
			c.bad("event."+e.verb(), i, "needs a user at each office concerned, and a relay server has none")
		}
	}
}

// use adds a message for each pair of offices, and repeats that while the event lasts.
func (p *planner) use(at, end time.Duration, e Event) {
	use := simtest.Event{Do: simtest.EvUse, Way: e.Use, N: slices.Index(ruleNames, e.Rule), Span: time.Minute}
	for ; at <= min(end, p.Length); at += useInterval {
		for _, from := range e.From {
			for _, to := range e.To {
				use.A = []string{from}
				use.B = []string{to}
				p.add(at, use)
			}
		}
	}
}
