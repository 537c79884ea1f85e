package mailboxmove

import (
	"testing"

	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/users/accounts"
	"posthouse/mesh/domain"
)

func TestAbandonedMoveKeepsAFailedOverUsersOffice(t *testing.T) {
	hq := parttest.NewOffice(t)
	anna := hq.User("anna").ID
	hq.Apply(&domain.UpdateUser{User: anna, Attributes: map[string]string{accounts.FailoverAttribute.Name: accounts.FailoverValue(2, 1)}})
	v := New(hq.Host(), Deps{})
	if err := v.point(t.Context(), &domain.SetHome{User: anna, Home: 1, IfVersion: 1}); err != nil {
		t.Fatal(err)
	}
	if u, _ := hq.State.User(anna); u.OwnNode() != 2 {
		t.Errorf("the user now belongs to %s", u.OwnNode())
	}
}
