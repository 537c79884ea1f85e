package accounts

import (
	"slices"
	"testing"

	"posthouse/mesh"
	"posthouse/mesh/domain"
)

func TestAGroupThatFillsItselfHasThoseWhoMayLogIn(t *testing.T) {
	const hq, plzen = mesh.NodeID(1), mesh.NodeID(2)
	person := func(id byte, home mesh.NodeID, change func(*domain.User)) *domain.User {
		u := &domain.User{ID: mesh.ID{id}, Home: home, Attributes: map[string]string{}}
		if change != nil {
			change(u)
		}
		return u
	}
	people := []*domain.User{
		person(1, hq, nil), person(2, plzen, nil),
		person(3, hq, func(u *domain.User) { u.Disabled = true }),
		person(4, hq, func(u *domain.User) { u.Attributes[roomType.Name] = "ROOM" }),
		person(5, plzen, func(u *domain.User) { u.Attributes["shared"] = "yes" }),
	}
	// 1 is in it, 3 has left, 9 is deleted and can be restored, and somebody outside came in by hand at an older office.
	g := &domain.Group{ID: mesh.ID{7}, Members: []domain.Target{{ID: mesh.ID{1}}, {ID: mesh.ID{3}}, {ID: mesh.ID{9}},
		{Address: "x@elsewhere.test"}}}
	inForce := func(id mesh.ID) bool { return id != mesh.ID{9} }
	for _, tc := range []struct {
		f           filling
		add, remove []domain.Target
	}{
		{filling{on: true}, []domain.Target{{ID: mesh.ID{2}}}, []domain.Target{{ID: mesh.ID{3}}, {Address: "x@elsewhere.test"}}},
		{filling{on: true, office: plzen}, []domain.Target{{ID: mesh.ID{2}}},
			[]domain.Target{{ID: mesh.ID{1}}, {ID: mesh.ID{3}}, {Address: "x@elsewhere.test"}}},
	} {
		c := tc.f.change(domain.NewMachine(), g, people, inForce)
		if c == nil || !slices.Equal(c.Add, tc.add) || !slices.Equal(c.Remove, tc.remove) {
			t.Errorf("%+v: %+v", tc.f, c)
		}
		if fillingOf(tc.f.value()) != tc.f {
			t.Errorf("%+v is read as %+v", tc.f, fillingOf(tc.f.value()))
		}
	}
	everybody := filling{on: true}.members(domain.NewMachine(), people)
	whole := &domain.Group{ID: g.ID, Members: append([]domain.Target{{ID: mesh.ID{9}}}, everybody...)}
	if c := (filling{on: true}).change(domain.NewMachine(), whole, people, inForce); c != nil {
		t.Errorf("a group that is right is changed: %+v", c)
	}
}
