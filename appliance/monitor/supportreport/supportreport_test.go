package supportreport

import (
	"context"
	"net/http"
	"slices"
	"testing"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part/parttest"
)

func TestReportNamesTheMissingOffices(t *testing.T) {
	serve := func(o *parttest.Office) *Service {
		s := New(o.Host(), Deps{
			Node:  func() *api.Client { return api.NewInProcessClient(http.NotFoundHandler()) },
			Check: func(context.Context) []apitypes.Finding { return nil },
		})
		o.Serve(s.Part())
		return s
	}
	hq := parttest.NewOffice(t)
	serve(hq.AddOffice("brno", false))
	hq.AddOffice("cut", false).IsCutOff.Store(true)

	ctx := apitypes.WithActor(t.Context(), apitypes.Actor{Name: "admin", Role: apitypes.CompanyAdmin})
	report, err := serve(hq).create(ctx, api.None{})
	if err != nil || len(report.Offices) != 2 || report.Offices[1].Name != "brno" {
		t.Fatalf("%+v, %v", report, err)
	}
	if !slices.Equal(report.Unreachable, []string{"cut"}) {
		t.Errorf("missing: %+v", report.MissingOffices)
	}
}
