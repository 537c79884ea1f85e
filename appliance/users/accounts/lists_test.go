package accounts

import (
	"strings"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh/domain"
)

func TestAListIsRenamedOnlyToAnAddressThatTakesSubaddresses(t *testing.T) {
	p := newProtectedUser(t)
	p.do(&domain.UpdateUser{User: p.id, Attributes: map[string]string{ListAttribute.Name: "eva.company.test"}})
	for local, isValid := range map[string]bool{strings.Repeat("a", 45): true, strings.Repeat("a", 46): false, "c++": false, "zprávy": false} {
		_, err := p.acc.ChangeUser(p.ctx, apitypes.UserChange{Address: evaAddress, NewAddress: new(local + "@company.test")})
		if (err == nil) != isValid {
			t.Errorf("%s: %v", local, err)
		}
	}
}
