package connections

import (
	"context"
	"net/http"
	"net/netip"
	"slices"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
)

// fakeOffices is hq with an older office, an unreachable one, and praha, which reports the given connections.
type fakeOffices struct {
	part.Offices
	praha []apitypes.Connection
}

func (fakeOffices) Name() string { return "hq" }

func (o fakeOffices) CallOthers(ctx context.Context, _ time.Duration, call func(context.Context, string, *api.Client) error) []string {
	list := api.OfficeConnections.Handle(func(context.Context, apitypes.OfficeConnectionFilter) (apitypes.ConnectionList, error) {
		return apitypes.ConnectionList{Connections: o.praha}, nil
	})
	ctx = apitypes.WithActor(ctx, apitypes.Actor{Name: "hq", Role: apitypes.CompanyAdmin})
	unreachable := []string{"brno"}
	for name, h := range map[string]http.Handler{"old": http.NotFoundHandler(), "praha": api.Handler([]api.Route{list}, nil)} {
		if call(ctx, name, api.NewInProcessClient(h)) != nil {
			unreachable = append(unreachable, name)
		}
	}
	return unreachable
}

func TestListNamesMissingOfficesAndDistrustsOthers(t *testing.T) {
	h := parttest.NewOffice(t).Host()
	h.Offices = fakeOffices{praha: []apitypes.Connection{
		{ID: "praha:a-1", Protocol: "smtp", Office: "hq", User: "\x1b[2J", From: "fe80::1%\x1b", Via: "<b>"},
		{ID: "hq:a-2", Protocol: "smtp"},
		{ID: "praha:a-3", Protocol: "\x1b[2J"},
	}}
	list, err := New(h, new(Registry)).List(t.Context(), apitypes.ConnectionFilter{})
	want := []apitypes.Connection{{ID: "praha:a-1", Protocol: "smtp", Office: "praha"}}
	if err != nil || !slices.Equal(list.Connections, want) || list.Total != 1 ||
		!slices.Equal(list.Unreachable, []string{"brno"}) || !slices.Equal(list.Outdated, []string{"old"}) {
		t.Errorf("got %+v, %v", list, err)
	}
}

func TestListIsBounded(t *testing.T) {
	var r Registry
	for range maxListed + 5 {
		r.Add(Connection{Protocol: IncomingSMTP, Client: netip.MustParseAddr("203.0.113.7")}, nil)
	}
	r.Add(Connection{Protocol: IncomingSMTP}, nil)()
	list, err := New(parttest.NewOffice(t).Host(), &r).List(t.Context(), apitypes.ConnectionFilter{})
	if err != nil || len(list.Connections) != maxListed || list.Total != maxListed+5 {
		t.Errorf("got %d of %d connections, %v", len(list.Connections), list.Total, err)
	}
}

// BenchmarkRegistration measures the cost per connection while 10,000 others are open.
func BenchmarkRegistration(b *testing.B) {
	var r Registry
	for range 10_000 {
		r.Add(Connection{}, nil)
	}
	for b.Loop() {
		r.Tracker(Connection{})(nil)()
	}
}
