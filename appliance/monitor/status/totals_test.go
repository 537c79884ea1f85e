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
}

func TestIsolationIsOneProblem(t *testing.T) {
	s := apitypes.Status{Conditions: []alerts.Condition{{Name: alerts.OfficeIsolated, SeverityName: "warning", Text: "Isolated."},
		{Name: alerts.NoMaster, SeverityName: "warning", Text: "No master."}}}
	s.Health.Summary = "Isolated. No master."
	if got := s.Problems(); len(got) != 1 || got[0].Text != "Isolated. No master." || s.Alerts()[0].Text != "Isolated." {
		t.Errorf("problems: %+v", got)
	}
}
