package listadmin

import (
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/mailflow/mailinglists"
)

func TestWholeAddressSelectsOnlyItsMember(t *testing.T) {
	members := []mailinglists.Member{{Address: "anna@x.test"}, {Address: "joanna@x.test", Name: "joanna@x.test"}}
	for text, want := range map[string]int{"anna@x.test": 1, "@x.test": 2, "": 2} {
		if got := selectMembers(members, apitypes.ListMemberSearch{Text: text}); got.Matches != want {
			t.Errorf("%q selects %+v", text, got)
		}
	}
}
