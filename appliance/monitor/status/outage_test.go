package status

import (
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
)

func TestSummaryCountsAllProblems(t *testing.T) {
	now := time.Date(2027, 1, 4, 14, 40, 0, 0, time.UTC)
	down := func(name string) alerts.Condition {
		return alerts.Warningf(alerts.OfficeUnreachable, name, "No connection to %s.", name).WithSince(now.Add(-38 * time.Minute))
	}
	full, other := alerts.Criticalf(alerts.DiskFull, "hq", "Full."), alerts.Warningf(alerts.MailboxFull, "", "Other.")
	full.SeverityName = full.Severity.String()
	const three = "3 offices are unreachable: brno, cheb and wien. 15 messages are queued for their 21 users."
	for _, c := range []struct {
		conditions      []alerts.Condition
		outage, summary string
	}{
		{[]alerts.Condition{other}, "", "Other."},
		{[]alerts.Condition{down("brno")}, "brno has been unreachable since 14:02. 14 messages are queued for its 12 users.",
			"No connection to brno."},
		{[]alerts.Condition{down("wien")}, "wien has been unreachable since 14:02. 9 users are affected.", "No connection to wien."},
		{[]alerts.Condition{down("wien"), down("brno"), down("cheb")}, three, three},
		{[]alerts.Condition{full, other, down("wien"), down("brno"), other, down("cheb"), other}, three,
			"Full. " + three + " Other. 2 other problems need attention."},
	} {
		s := apitypes.Status{Conditions: c.conditions}
		_, s.Health.Summary = alerts.Summarize(c.conditions)
		s.Health.Outage = outage(c.conditions, map[string]int{"brno": 12, "wien": 9}, map[string]int{"brno": 14, "cheb": 1}, now)
		if got := s.Health.Outage; (got == nil) != (c.outage == "") || got != nil && got.Text != c.outage {
			t.Errorf("the outage is %+v, want %q", got, c.outage)
		}
		if got := summarize(&s); got != c.summary {
			t.Errorf("the summary is %q, want %q", got, c.summary)
		}
	}
}
