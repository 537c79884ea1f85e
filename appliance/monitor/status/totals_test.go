package status

import (
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
	"posthouse/transport/queue"
)

func TestCompanyTotalsUseOnlyCurrentAndPlausibleCounts(t *testing.T) {
	now := time.Now()
	office := func(published string, age time.Duration) OfficeReport {
		r, err := Decode([]byte(published))
		if err != nil {
			t.Fatal(err)
		}
		return OfficeReport{Report: r, AsOf: now.Add(-age)}
	}
	queued, quarantined := companyTotals(Report{Queue: Backlog{Messages: 1}, Quarantined: 2}, []OfficeReport{
		office(`{"v":1,"queue":{"messages":10},"quarantined":20}`, 0),
		office(`{"v":1}`, 0), // a report without totals
		office(`{"v":1,"queue":{"messages":100},"quarantined":200}`, time.Hour),
		office(`{"v":1,"queue":{"messages":-5},"quarantined":9000000000000000000}`, 0),
	}, now)
	if queued != 11 || quarantined != 22+maxBacklog {
		t.Errorf("%d queued and %d quarantined messages", queued, quarantined)
	}
}

func TestAChangedQuarantineCountIsPublishedWithinAMinute(t *testing.T) {
	var r Reporter
	start := time.Now()
	for _, c := range []struct {
		after time.Duration
		count int
		isDue bool
	}{{0, 0, true}, {time.Second, 1, true}, {2 * time.Second, 2, false}, {61 * time.Second, 2, true}, {time.Hour, 2, false}} {
		if _, isDue := r.Next(start.Add(c.after), Report{Quarantined: c.count}); isDue != c.isDue {
			t.Errorf("%+v: due is %v", c, isDue)
		}
	}
}

func TestBannerTableAndSidebarCountTheSameMail(t *testing.T) {
	now := time.Now()
	young, err := Decode([]byte(`{"v":1,"outage":{"plzen":2}}`))
	if err != nil {
		t.Fatal(err)
	}
	offices := []OfficeReport{{Name: "praha", Report: young, AsOf: now}, {Name: "dead", Report: young, AsOf: now, IsAbsent: true}}
	s := apitypes.Status{Node: "hq", AsOf: now, Members: []apitypes.Member{{Name: "plzen", ID: mesh.NodeID(2).String(), State: "unreachable"}}}
	countQueued(&s, &waits{nodes: map[mesh.NodeID]queue.DestRow{2: {Counts: queue.Counts{Messages: 1}}}}, offices)
	total, _ := companyTotals(Report{Queue: Backlog{Messages: 1}}, offices, now)
	if got := s.Members[0].QueuedMessages(); got != 3 || total != 3 {
		t.Errorf("%d messages wait for plzen, and %d in all; want 3", got, total)
	}

	line := withQueued(alerts.Warningf(alerts.OfficeUnreachable, "plzen", "Down."), s.Members[0])
	if want := "Down. 3 messages are queued for that office."; line.Text != want {
		t.Errorf("the office's alert is %q, want %q", line.Text, want)
	}
}

func TestHeldMailIsLeftOnlyToAGatewayThatReportsIt(t *testing.T) {
	const alert = `"conditions":[{"name":"mail.held","severity":"warning"}]`
	for name, c := range map[string]struct {
		fields   string // of the gateway's report
		isAbsent bool
		age      time.Duration
		want     int
	}{
		"held at both":             {fields: alert + `,"held_for":{"plzen":2}`, want: 1},
		"one only at the origin":   {fields: alert + `,"held_for":{"plzen":1}`, want: 2},
		"another origin's mail":    {fields: alert + `,"held_for":{"praha":2}`, want: 3},
		"the gateway's own mail":   {fields: alert, want: 3},
		"no alert yet":             {fields: `"held_for":{"plzen":2}`, want: 3},
		"offline gateway":          {fields: alert + `,"held_for":{"plzen":2}`, isAbsent: true, want: 3},
		"stale report":             {fields: alert + `,"held_for":{"plzen":2}`, age: time.Hour, want: 3},
		"more than it was offered": {fields: alert + `,"held_for":{"plzen":9}`, want: 1},
		"negative count":           {fields: alert + `,"held_for":{"plzen":-9}`, want: 3},
	} {
		report, err := Decode([]byte(`{"v":1,` + c.fields + `}`))
		if err != nil {
			t.Fatal(err)
		}
		gateway := OfficeReport{Name: "hq", Report: report, AsOf: now.Add(-c.age), IsAbsent: c.isAbsent}
		w := waits{heldRecipients: 3, heldAt: map[string]int{"hq": 2}}

		w.omitHeldAtGateways("plzen", []OfficeReport{gateway}, now)
		if w.heldRecipients != c.want {
			t.Errorf("%s: the origin reports %d recipients, want %d", name, w.heldRecipients, c.want)
		}
	}
}

func TestAChangedCountOfHeldMailIsPublishedAtOnce(t *testing.T) {
	var r Reporter
	r.Next(now, Report{HeldFor: map[string]int{"plzen": 2}})
	if _, isDue := r.Next(now.Add(time.Second), Report{HeldFor: map[string]int{"plzen": 1}}); !isDue {
		t.Error("the origin does not learn that the gateway holds less of its mail")
	}
}

func TestIsolationIsOneProblem(t *testing.T) {
	s := apitypes.Status{Conditions: []alerts.Condition{{Name: alerts.OfficeIsolated, SeverityName: "warning", Text: "Isolated."},
		{Name: alerts.NoMaster, SeverityName: "warning", Text: "No master."}}}
	s.Health.Summary = "Isolated. No master."
	if got := s.Problems(); len(got) != 1 || got[0].Text != "Isolated. No master." || s.Alerts()[0].Text != "Isolated." {
		t.Errorf("problems: %+v", got)
	}
}
