package restore

import (
	"context"
	"testing"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
)

func TestOnlyCandidatesReportAnotherOfficesRestore(t *testing.T) {
	for _, isCandidate := range []bool{false, true} {
		hq := parttest.NewOffice(t)
		eva := hq.AddOffice("plzen", false).AddUser("eva").Address
		hq.AddOffice("brno", isCandidate).Serve(part.Part{Ops: []api.Route{
			api.RestoreStatus.Handle(func(context.Context, apitypes.RestoreRequest) (apitypes.RestoreState, error) {
				return apitypes.RestoreState{User: eva}, nil
			}),
		}})

		ctx := apitypes.WithActor(t.Context(), apitypes.Actor{Name: "admin", Role: apitypes.CompanyAdmin})
		got, err := New(hq.Host(), Deps{}).restoring(ctx, apitypes.RestoreRequest{User: eva})
		if err != nil || (got.User == eva) != isCandidate {
			t.Errorf("candidate %v: got %+v, %v", isCandidate, got, err)
		}
	}
}
