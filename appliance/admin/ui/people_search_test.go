package ui

import (
	"testing"

	"posthouse/appliance/core/apitypes"
)

// A bulk action applies to all users that the search matches.
func TestWholeAddressSelectsOnlyItsUser(t *testing.T) {
	for search, want := range map[string]int{"anna@company.test": 1, "info@company.test": 1, "anna": 2, "@company.test": 2, "": 2} {
		users := []apitypes.User{{Address: "anna@company.test", Aliases: []string{"info@company.test"}}, {Address: "joanna@company.test"}}
		if got := keepMatchingUsers(users, search); len(got) != want || got[0].Address != "anna@company.test" {
			t.Errorf("%q selects %d users, want %d", search, len(got), want)
		}
	}
}
