package status

import (
	"maps"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/mesh"
)

// outage combines the alerts about offices that are down into one, or returns nil if there is none. users and queued
// hold the offices' numbers of users and of messages that wait for them.
func outage(conditions []alerts.Condition, users, queued map[string]int, now time.Time) *alerts.Condition {
	var c alerts.Condition
	var names []string
	var affected, messages int
	for _, x := range conditions {
		if apitypes.IsOutage(x) {
			c, names, affected, messages = x, append(names, x.Subject), affected+users[x.Subject], messages+queued[x.Subject]
		}
	}
	people := phrase.Plural("%d user|%d users", affected)
	waiting := phrase.Plural("%d message is queued for its %v.|%d messages are queued for its %v.", messages, people)
	switch since := apitypes.FormatTime(c.Since, now); {
	case len(names) == 0:
		return nil
	case len(names) > 1:
		slices.Sort(names)
		c = c.WithText("%d offices are unreachable: %s.", len(names), apitypes.FormatList(names)).
			WithNext("Check their power and Internet connections. Queued mail is delivered when they are back.")
		c.Name, c.Subject = alerts.OfficeUnreachable, ""
		waiting = phrase.Plural("%d message is queued for their %v.|%d messages are queued for their %v.", messages, people)
	case c.Name == alerts.OfficeShutDown:
		c = c.WithText("%s was shut down at %s.", c.Subject, since)
	default:
		c = c.WithText("%s has been unreachable since %s.", c.Subject, since)
	}
	switch {
	case affected > 0 && messages > 0:
		c = c.WithText("%v %v", c.TextPhrase(), waiting)
	case affected > 0:
		c = c.WithText("%v %v", c.TextPhrase(), phrase.Plural("%d user is affected.|%d users are affected.", affected))
	case messages > 0:
		c = c.WithText("%v %v", c.TextPhrase(), phrase.Plural("%d message is queued.|%d messages are queued.", messages))
	}
	return &c
}

// countQueued sets the members' QueuedAt, from which every screen takes its figures, and returns Report.OutageBacklog.
func countQueued(s *apitypes.Status, w *waits, offices []OfficeReport) (own map[string]int) {
	own = map[string]int{}
	for i := range s.Members {
		m := &s.Members[i]
		id, _ := mesh.ParseNodeID(m.ID)
		here := w.nodes[id]
		if here.Messages > 0 && (m.IsAbsent() || here.Oldest >= ReportDelay) {
			own[m.Name] = here.Messages
		}
		m.QueuedAt = map[string]int{s.Node: here.Messages}
		for _, x := range offices {
			if x.hasCurrentCounts(s.AsOf) {
				m.QueuedAt[x.Name] = x.OutageBacklog[m.Name]
			}
		}
		maps.DeleteFunc(m.QueuedAt, func(_ string, count int) bool { return count == 0 })
	}
	return own
}

// describeOutage returns the value of Health.Outage.
func (o *Monitor) describeOutage(s *apitypes.Status) *alerts.Condition {
	counts := sync.OnceValue(o.d.UserCounts)
	users, queued := map[string]int{}, map[string]int{}
	for _, m := range s.Members {
		if m.IsAbsent() {
			id, _ := mesh.ParseNodeID(m.ID)
			users[m.Name] = counts()[id]
			queued[m.Name] = m.QueuedMessages()
		}
	}

	c := outage(s.Conditions, users, queued, s.AsOf)
	mayBeLocked := func(m apitypes.Member) bool { return m.IsEncrypted && m.IsAbsent() && !m.IsLocked }
	if c != nil && c.Subject == "" && slices.ContainsFunc(s.Members, mayBeLocked) { // a single outage has withUnlockAdvice
		*c = c.WithNext("%v An encrypted office that restarts without reaching the master needs its recovery key.", c.NextPhrase())
	}
	return c
}

// summarize returns the value of Health.Summary: the first problems, with several outages as one, and a count of the rest.
func summarize(s *apitypes.Status) string {
	problems := s.Problems()
	if s.Health.Outage != nil && s.Health.Outage.Subject != "" {
		problems = s.Alerts()
	}
	_, text := alerts.Summarize(problems)
	if more := len(problems) - alerts.MaxSummarized; more > 0 {
		text += " " + phrase.Plural("%d other problem needs attention.|%d other problems need attention.", more).String()
	}
	return text
}
