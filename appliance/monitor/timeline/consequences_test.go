package timeline

import (
	"strings"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
)

func TestElectionsAreFoldedIntoTheirOutage(t *testing.T) {
	down := peers{1: unreachable}
	observed := []period{{Start: 100, End: 295, Master: 1, Election: 1}, {Start: 295, End: 300, Master: 3, Election: 2},
		{Start: 300, End: 360, Master: 3, Election: 2, Peers: down}, {Start: 360, End: 2000, Master: 2, Election: 3, Peers: down},
		{Start: 2000, End: 2060, Master: 2, Election: 3}, {Start: 2060, End: 2100, Master: 1, Election: 4},
		{Start: 2100, End: 3001, Master: 3, Election: 5}}
	timeline := buildTimeline(company(nil, observed, nil), 100, 3000)
	if len(timeline.Incidents) != 5 {
		t.Errorf("the API no longer lists every election: %+v", timeline.Incidents)
	}
	timeline.DropFolded()
	if got, _ := format(timeline); got != "master c a 2100-2100; outage a unknown 300-2000" || timeline.Incidents[1].ActingMaster != "b" {
		t.Errorf("got %q, %+v", got, timeline.Incidents)
	}
}

func TestElectionsOfANearbyOutageAreNotClaimed(t *testing.T) {
	observed := []period{
		{Start: 100, End: 200, Master: 1, Election: 1},
		{Start: 200, End: 300, Master: 1, Election: 1, Peers: peers{3: unreachable}},
		{Start: 300, End: 305, Master: 1, Election: 1},
		{Start: 305, End: 350, Master: 3, Election: 2, Peers: peers{1: unreachable}},
		{Start: 350, End: 400, Master: 1, Election: 3},
		{Start: 400, End: 500, Master: 1, Election: 3, Peers: peers{3: unreachable}},
		{Start: 500, End: 1001, Master: 1, Election: 3},
	}
	timeline := buildTimeline(company(nil, observed, nil), 100, 1000)
	timeline.DropFolded()

	got := ""
	for _, x := range timeline.Incidents {
		got += x.Office + ":" + x.ActingMaster + " "
	}
	if got != "c: a:c c: " {
		t.Errorf("outages and acting masters: %s", got)
	}
}

func TestQuickFailoverAndRevocationLeaveOneOutage(t *testing.T) {
	for _, seen := range []reach{direct, unsure, unreachable} {
		offices := company([]period{{Start: 100, End: 311}, {Start: 311, End: 1001, Peers: peers{2: seen},
			Failovers: map[mesh.NodeID]failover{2: {At: 310, LastContact: 300}}}}, nil)
		offices[1].removed = 312_000
		offices[1].isRevoked = true
		if got, _ := format(buildTimeline(offices, 100, 1000)); got != "revoked b 312-312; failover b a 310-310; outage b unknown 300-312" {
			t.Errorf("seen as %d: %q", seen, got)
		}
	}
}

func TestSampleHistoryIsLabeledAndEndsWhereTheRecordsBegin(t *testing.T) {
	timeline := buildTimeline(company([]period{{Start: 900, End: 1001}}), 100, 1000)
	invented := SampleHistory{Since: unix(200), Until: unix(910), Hours: map[string][]apitypes.Interval{"a": {{}}},
		Outages: []apitypes.Incident{{Kind: apitypes.IncidentOutage, Office: "a", Start: unix(300), End: unix(400)}}}
	invented.prependTo(&timeline)
	_, spans := format(timeline)
	isLabeled := !timeline.SampleUntil.IsZero() && strings.HasSuffix(describe(timeline.Incidents[0]), "This is a sample.")
	if spans["a"] != "unknown<200 online<300 down<400 online<900 online<1000" || !isLabeled {
		t.Errorf("got %q, %+v", spans, timeline)
	}
}
