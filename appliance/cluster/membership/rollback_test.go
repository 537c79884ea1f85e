package membership

import (
	"slices"
	"testing"

	"posthouse/appliance/core/part/parttest"
	"posthouse/mesh"
)

func TestBranchOnlyOfficeConfirmsAReadmissionOnlyAsALastResort(t *testing.T) {
	hq := parttest.NewOffice(t)
	reverted, candidate, branch := hq.AddOffice("brno", true), hq.AddOffice("praha", true), hq.AddOffice("plzen", false)
	hq.AddUnverifiedOffice("zlin")

	for _, want := range []*parttest.Office{candidate, branch} {
		got := readmissionWitnesses(hq.State, hq.Host().Offices.View(), func(id mesh.NodeID) bool { return id == reverted.ID })
		if !slices.Equal(got, []mesh.NodeID{want.ID}) {
			t.Errorf("got %v, want only %s", got, want.Name)
		}
		want.IsCutOff.Store(true)
	}
}
