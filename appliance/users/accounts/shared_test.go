package accounts

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part/parttest"
	"posthouse/mesh"
)

func TestAuditLogNamesChangedMembersOfASharedMailbox(t *testing.T) {
	const sales = "sales@company.test"
	hq := parttest.NewOffice(t)
	acc := New(hq.Host(), Deps{})
	anna, hugo, ida := hq.User("anna").Address, hq.AddUser("hugo").Address, hq.AddUser("ida").Address
	if _, err := acc.CreateSharedMailbox(t.Context(), apitypes.SharedMailboxChange{Address: sales, Add: []string{anna, hugo}}); err != nil {
		t.Fatal(err)
	}
	for _, change := range []apitypes.SharedMailboxChange{{Add: []string{ida}, Remove: []string{hugo}}, {Name: new("Sales")},
		{ReadableByAll: new(true)}, {ReadableByAll: new(false)}} {
		change.Address = sales
		if _, err := acc.ChangeSharedMailbox(t.Context(), change); err != nil {
			t.Fatal(err)
		}
	}
	want := []string{"Removed " + hugo + " from the members of " + sales, "Added " + ida + " to the members of " + sales,
		"Everyone can now read " + sales, "Only its members can now read " + sales}
	if got := hq.Audit(); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// Each request was prepared from base, but another administrator's change to current was committed first.
func TestEditsOfAccessListsPreserveEarlierChanges(t *testing.T) {
	const sales, board, team = "sales@company.test", "board@company.test", "team@company.test"
	hq := parttest.NewOffice(t)
	acc, ctx := New(hq.Host(), Deps{SourceOf: func(mesh.ID) Source { return Source{} }}), t.Context()
	for _, name := range []string{"hugo", "ida", "petr"} {
		hq.AddUser(name)
	}
	for _, address := range []string{sales, board} {
		if _, err := acc.CreateSharedMailbox(ctx, apitypes.SharedMailboxChange{Address: address}); err != nil {
			t.Fatal(err)
		}
	}
	edit := func(base, edited []string) map[string][]string {
		members, err1 := acc.ChangeSharedMailbox(ctx, apitypes.SharedMailboxChange{Address: sales, BaseMembers: base, Members: &edited})
		readers, err2 := acc.ChangeSharedMailbox(ctx, apitypes.SharedMailboxChange{Address: board, BaseReaders: base, Readers: &edited})
		group, err3 := acc.PutGroup(ctx, apitypes.GroupChange{BaseMembers: base, Group: apitypes.Group{Address: team, Members: edited}})
		if err := errors.Join(err1, err2, err3); err != nil {
			t.Fatal(err)
		}
		return map[string][]string{"members": members.Members, "readers": readers.Readers, "group": group.Members}
	}
	for _, c := range []struct{ name, base, current, edited, want string }{
		{"a removal", "anna hugo", "anna", "anna hugo petr", "anna petr"},
		{"an addition", "anna hugo", "anna hugo ida", "anna", "anna ida"},
		{"an addition to an empty list", "", "ida", "petr", "petr ida"},
		{"the same change", "anna hugo", "anna ida", "anna ida", "anna ida"},
		{"another spelling", "anna hugo", "anna", "anna HUGO@company.test", "anna"},
	} {
		edit(nil, strings.Fields(c.current))
		for list, got := range edit(strings.Fields(c.base), strings.Fields(c.edited)) {
			if strings.ReplaceAll(strings.Join(got, " "), "@company.test", "") != c.want {
				t.Errorf("%s: %s: got %q, want %q", c.name, list, got, c.want)
			}
		}
	}
}
