package hosted

import (
	"context"
	"testing"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
)

func TestOnlyTheHomeReportsAMailboxSize(t *testing.T) {
	hq := parttest.NewOffice(t)
	hq.Open()
	brno := hq.AddOffice("brno", false)
	own, foreign := brno.AddUser("eva").Mailbox.String(), hq.AddUser("jan").Mailbox.String()
	brno.Serve(part.Part{Ops: []api.Route{
		api.MailboxSizes.Handle(func(context.Context) (map[string]int64, error) { return map[string]int64{own: 7, foreign: 7}, nil }),
	}})

	ctx := apitypes.WithActor(t.Context(), apitypes.Actor{Name: "admin", Role: apitypes.CompanyAdmin})
	if got := New(hq.Host(), Deps{}).Sizes(ctx); got[own] != 7 || got[foreign] != 0 {
		t.Errorf("got %v", got)
	}
}
