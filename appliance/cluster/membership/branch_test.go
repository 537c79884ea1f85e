package membership

import (
	"testing"

	"posthouse/appliance/cluster/record"
	"posthouse/appliance/core/laststatus"
	"posthouse/appliance/core/part/parttest"
	"posthouse/mesh"
)

func TestBranchLinksOnlyToACandidateWhoseNameResolves(t *testing.T) {
	hq := parttest.NewOffice(t)
	brno, plzen := hq.AddOffice("brno", true), hq.AddOffice("plzen", false)
	cl := New(plzen.Host(), &record.File{}, "1")
	members := []mesh.Member{{ID: hq.ID, State: mesh.Serving}, {ID: brno.ID, State: mesh.Serving}}
	cl.Peers.View.Store(&mesh.View{Master: hq.ID, Members: members})

	for want, resolves := range map[string]map[string]bool{
		"https://hq.company.test/":   {"hq.company.test": true, "brno.company.test": true},
		"https://brno.company.test/": {"brno.company.test": true},
		"":                           {},
	} {
		laststatus.Key[map[string]bool]("hosts.resolve").Set(plzen.LastStatus, resolves)
		if got := cl.Members.CandidateURL(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
