package accounts

import (
	"slices"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part/parttest"
)

func TestAuditLogNamesChangedMembersOfASharedMailbox(t *testing.T) {
	const sales = "sales@company.test"
	hq := parttest.NewOffice(t)
	acc := New(hq.Host(), Deps{})
	anna, hugo, ida := hq.User("anna").Address, hq.AddUser("hugo").Address, hq.AddUser("ida").Address
	if _, err := acc.CreateSharedMailbox(t.Context(), apitypes.SharedMailboxChange{Address: sales, Add: []string{anna, hugo}}); err != nil {
		t.Fatal(err)
	}
	for _, change := range []apitypes.SharedMailboxChange{{Add: []string{ida}, Remove: []string{hugo}}, {Name: new("Sales")}} {
		change.Address = sales
		if _, err := acc.ChangeSharedMailbox(t.Context(), change); err != nil {
			t.Fatal(err)
		}
	}
	want := []string{"Removed " + hugo + " from the members of " + sales, "Added " + ida + " to the members of " + sales}
	if got := hq.Audit(); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
