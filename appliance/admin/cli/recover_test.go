package cli

import (
	"bytes"
	"context"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

func TestRecoverOfAnOfficeThatFailsDuringThePlan(t *testing.T) {
	var hasFailed atomic.Bool
	var key atomic.Value
	plan := func(context.Context, apitypes.RecoveryRequest) (apitypes.Recovery, error) {
		return apitypes.Recovery{Office: "plzen", NeedsKey: true, IsRehearsal: !hasFailed.Swap(true)}, nil
	}
	confirm := func(context.Context, apitypes.RecoveryRequest) (apitypes.Confirmation, error) {
		return apitypes.Confirmation{}, nil
	}
	start := func(_ context.Context, r apitypes.RecoveryRequest) (apitypes.Recovery, error) {
		key.Store(r.Key)
		return apitypes.Recovery{}, nil
	}
	status := func(context.Context) (apitypes.Recovery, error) { return apitypes.Recovery{Office: "plzen"}, nil }
	socket := serveRoutes(t, api.PlanRecovery.Handle(plan), api.Recover.HandleWithConfirmation(confirm, start),
		api.RecoveryStatus.Handle(status))

	var out bytes.Buffer
	args := []string{"recover", "plzen", "--cause", "dead", "--yes", "--socket", socket}
	code := Main(t.Context(), "1.2.3", args, Streams{In: strings.NewReader("the key\n"), Out: &out, Err: &out})
	if code != 0 || key.Load() != "the key" || !strings.Contains(out.String(), "\n\nThere is nothing to do now.\n") {
		t.Errorf("the command sent the key %q and exited with %d:\n%s", key.Load(), code, &out)
	}
}

// serveRoutes returns a control socket with the given operations.
func serveRoutes(t *testing.T, routes ...api.Route) (socket string) {
	socket = filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	asAdmin := apitypes.WithActor(t.Context(), apitypes.Actor{Role: apitypes.CompanyAdmin})
	server := &http.Server{Handler: api.Handler(routes, nil), BaseContext: func(net.Listener) context.Context { return asAdmin }}
	go server.Serve(l)
	t.Cleanup(func() { server.Close() })
	return socket
}
