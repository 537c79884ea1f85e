package accounts

import (
	"slices"
	"testing"

	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

func TestNewPeopleBeginWithWhatTheirOfficeSays(t *testing.T) {
	acc := company(t, 0)
	g := domain.Group{ID: identity.NewID(), Address: "drivers@company.test"}
	own := domain.Group{ID: identity.NewID(), Address: "everybody@company.test"}
	first := `{"version":1,"quota":5368709120,"groups":["` + g.ID.String() + `","` + own.ID.String() + `"]}`
	for _, b := range []domain.Body{&domain.PutGroup{Group: g}, &domain.PutGroup{Group: own}, &domain.SetSettings{Values: map[string]string{
		"newcomers." + mesh.NodeID(1).String(): first, GroupScope.Name + own.ID.String(): fillsAll}}} {
		if _, err := acc.h.Company.Propose(t.Context(), b); err != nil {
			t.Fatal(err)
		}
	}
	if quota, groups := acc.OfficeDefaults(1); quota != 5<<30 || !slices.Equal(groups, []string{"drivers@company.test"}) {
		t.Errorf("%d, %q: a group that fills itself needs nobody's hand", quota, groups)
	}
	if quota, groups := acc.OfficeDefaults(2); quota != 0 || groups != nil {
		t.Errorf("at another office %d, %q", quota, groups)
	}
}
