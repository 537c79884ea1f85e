package status

import (
	"slices"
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

// describeOutage returns the value of Health.Outage, and the value of Report.OutageBacklog.
func (o *Monitor) describeOutage(s *apitypes.Status, w *waits, offices []OfficeReport) (*alerts.Condition, map[string]int) {
	var counts map[mesh.NodeID]int
	users, queued, own := map[string]int{}, map[string]int{}, map[string]int{}
	for _, m := range o.h.Offices.View().Members {
		if m.State != mesh.Unreachable && m.State != mesh.Left {
			continue
		}
		if counts == nil {
			counts = o.d.UserCounts()
		}
		if users[m.Name], queued[m.Name] = counts[m.ID], w.nodes[m.ID].Messages; queued[m.Name] > 0 {
			own[m.Name] = queued[m.Name]
		}
		for _, x := range offices {
			if !x.IsStale(s.AsOf) {
				queued[m.Name] += min(max(x.OutageBacklog[m.Name], 0), maxBacklog)
			}
		}
	}
	return outage(s.Conditions, users, queued, s.AsOf), own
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
