package listadmin

import (
	"context"
	"testing"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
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

func TestOlderHomesMatchesAreFilteredAgain(t *testing.T) {
	hq := parttest.NewOffice(t)
	home := hq.AddOffice("older", true)
	home.Serve(part.Part{Ops: []api.Route{
		api.ListMembers.Handle(func(_ context.Context, q apitypes.ListMemberSearch) (apitypes.ListMemberPage, error) {
			q.Text = "anna@"
			return selectMembers([]mailinglists.Member{{Address: "alanna@x.test"}, {Address: "anna@x.test"}}, q), nil
		}),
	}})

	ctx := apitypes.WithActor(t.Context(), apitypes.Actor{Name: "admin", Role: apitypes.CompanyAdmin})
	q := apitypes.ListMemberSearch{List: home.AddUser("news").Address, Text: "anna@x.test", Limit: 1}
	got, err := New(hq.Host(), Deps{}).listMembers(ctx, q)
	if err != nil || got.Matches != 1 || got.Members[0].Address != q.Text {
		t.Errorf("got %+v, %v", got, err)
	}
}
