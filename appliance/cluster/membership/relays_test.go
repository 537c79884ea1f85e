package membership

import (
	"strings"
	"testing"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/core/part/parttest"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

func TestRelayServersRestrictJoins(t *testing.T) {
	hq := parttest.NewOffice(t)
	formerOffice, formerRelay := hq.AddOffice("plzen", true), hq.AddOffice("old", true)
	relayToken, branchToken := mesh.ID{0xab}, mesh.ID{2}
	hq.Apply(&domain.CreateToken{ID: branchToken, Public: make([]byte, 32), Plain: true})
	// This is the stored format.
	hq.Apply(&domain.SetSettings{Values: map[string]string{
		"office.relays": "0000000000000003 0000000000000004 ab000000000000000000000000000000"}})
	hq.Apply(&domain.RevokeNode{Node: formerOffice.ID})
	hq.Apply(&domain.RevokeNode{Node: formerRelay.ID})
	ms := &Members{cl: &Cluster{state: hq.State}}
	check := func(name string, token mesh.ID, q join.Request, bringsUsers bool, want string) {
		t.Helper()
		got := ms.checkRelayJoin(join.Caller{Key: mesh.KeyHash{9}, Token: token, Request: &q}, bringsUsers)
		if (got == nil) != (want == "") || got != nil && !strings.Contains(got.Text, want) {
			t.Errorf("%s: got %+v, want %q", name, got, want)
		}
	}
	fresh := join.Request{Node: 9, CommandLevel: domain.Level}
	check("new machine", relayToken, fresh, false, "")
	check("merge", relayToken, fresh, true, "has been an office")
	check("former office", relayToken, join.Request{Node: formerOffice.ID, CommandLevel: domain.Level}, false, "has been an office")
	check("former relay server", mesh.ID{}, join.Request{Node: formerRelay.ID, CommandLevel: domain.Level}, false, "")
	check("branch-only token", branchToken, join.Request{Node: formerRelay.ID, CommandLevel: domain.Level}, false, "cannot be branch-only")
	check("join --branch-only", relayToken, join.Request{Node: 9, CommandLevel: domain.Level, BranchOnly: true}, false,
		"cannot be branch-only")

	hq.AddOffice("relay", true)
	check("merge beside a relay server", mesh.ID{}, fresh, true, "")

	rejoin := &domain.AdmitNode{ID: formerRelay.ID}
	if ms.preferRelay(rejoin); !rejoin.Voter || rejoin.Priority != relayLead {
		t.Errorf("a relay server rejoins as %+v", rejoin)
	}
}
