package accounts

import (
	"testing"

	"posthouse/appliance/core/part/parttest"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

func TestTheDirectoryDecidesWhoIsInItsGroup(t *testing.T) {
	acc := New(parttest.NewOffice(t).Host(), Deps{SourceOf: func(mesh.ID) Source { return Source{Name: "company"} }})
	anna, partner := domain.Target{ID: mesh.ID{1}}, domain.Target{Address: "partner@example.net"}
	group := func(members ...domain.Target) *domain.Group {
		return &domain.Group{Address: "sales@company.test", Members: members}
	}
	for _, tc := range []struct {
		name string
		to   *domain.Group
		may  bool
	}{
		{"the same members in another order", group(partner, anna), true},
		{"another colleague", group(domain.Target{ID: mesh.ID{2}}, partner), false},
		{"another contact outside", group(anna, domain.Target{Address: "other@example.net"}), false},
		{"one less", group(anna), false},
	} {
		if err := acc.mayPut(group(anna, partner), tc.to); (err == nil) != tc.may {
			t.Errorf("%s: %v", tc.name, err)
		}
	}
}
