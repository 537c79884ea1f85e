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
	handler := api.Handler([]api.Route{api.PlanRecovery.Handle(plan), api.Recover.HandleWithConfirmation(confirm, start),
		api.RecoveryStatus.Handle(status)}, nil)
	socket := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	asAdmin := apitypes.WithActor(t.Context(), apitypes.Actor{Role: apitypes.CompanyAdmin})
	server := http.Server{Handler: handler, BaseContext: func(net.Listener) context.Context { return asAdmin }}
	go server.Serve(l)
	defer server.Close()

	var out bytes.Buffer
	args := []string{"recover", "plzen", "--cause", "dead", "--yes", "--socket", socket}
	code := Main(t.Context(), "1.2.3", args, Streams{In: strings.NewReader("the key\n"), Out: &out, Err: &out})
	if code != 0 || key.Load() != "the key" || !strings.Contains(out.String(), "\n\nThere is nothing to do now.\n") {
		t.Errorf("the command sent the key %q and exited with %d:\n%s", key.Load(), code, &out)
	}
}
