package cli

import (
	"bytes"
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// wantUpdateOutput runs a subcommand of update against an office with the given operations.
func wantUpdateOutput(t *testing.T, routes []api.Route, args string, wantCode int, want string) {
	t.Helper()
	var out bytes.Buffer
	words := append([]string{"update", "--socket", serveAPI(t, api.Handler(routes, nil))}, strings.Fields(args)...)
	code := Main(t.Context(), "1.5", words, Streams{In: strings.NewReader(""), Out: &out, Err: &out})
	if text := strings.Join(strings.Fields(out.String()), " "); code != wantCode || !strings.Contains(text, want) {
		t.Errorf("exit code %d, want %d and %q:\n%s", code, wantCode, want, out.String())
	}
}

func TestUpdateThatInstallsNothingIsAnError(t *testing.T) {
	all := apitypes.Updates{Offices: []apitypes.OfficeUpdate{{Office: "hq", Version: "1.5", Newest: "1.6", State: apitypes.UpdateIdle}}}
	wantUpdateOutput(t, []api.Route{
		api.Status.Handle(func(context.Context) (apitypes.Status, error) { return apitypes.Status{Node: "hq"}, nil }),
		api.StartUpdate.Handle(api.NoResult(func(context.Context, string) error { return nil })),
		api.Updates.Handle(func(context.Context) (apitypes.Updates, error) { return all, nil }),
	}, "now", exUnavailable, "hq is running version 1.5, but 1.6 is available; run the command again")
}

func TestUpdateStatusTellsARestartFromAnOutage(t *testing.T) {
	all := apitypes.Updates{Unreachable: []string{"brno", "plzen"}, Restarting: []string{"plzen"}}
	wantUpdateOutput(t, []api.Route{api.Updates.Handle(func(context.Context) (apitypes.Updates, error) { return all, nil })},
		"status", 0, "brno - - not responding plzen - - restarting")
}

func TestUpdateOfAllOfficesSaysWhatItWaitsFor(t *testing.T) {
	all := apitypes.Updates{IsRollingOut: true, Unreachable: []string{"plzen"},
		Offices: []apitypes.OfficeUpdate{{Office: "hq", Problem: "The disk is full."}}}
	routes := []api.Route{
		api.Updates.Handle(func(context.Context) (apitypes.Updates, error) { return all, nil }),
		api.ChangeUpdates.Handle(func(context.Context, apitypes.UpdatesChange) (apitypes.Updates, error) { return all, nil }),
	}
	for _, args := range []string{"status", "now --all"} {
		wantUpdateOutput(t, routes, args, 0, "waiting for plzen: The office is not responding. The update is waiting for hq: The disk is full.")
	}
}

func TestUploadPrintsTheNotesOfTheVerifiedFile(t *testing.T) {
	var isVerified atomic.Bool
	wantUpdateOutput(t, []api.Route{
		api.UploadUpdate.Handle(func(context.Context, apitypes.UpdateChunk) (apitypes.UpdateFile, error) {
			return apitypes.UpdateFile{Version: "1.6"}, nil
		}),
		api.OfficeUpdate.Handle(func(context.Context) (apitypes.OfficeUpdate, error) {
			if !isVerified.Swap(true) {
				return apitypes.OfficeUpdate{Newest: "1.6", File: apitypes.UpdateFileArriving}, nil
			}
			return apitypes.OfficeUpdate{Newest: "1.6", ReleaseNotes: []string{"New\x1b[2J."}}, nil
		}),
	}, "upload ../../cluster/updates/updatefile/testdata/sample.update", 0,
		"Release notes: - New?[2J. Version 1.6 is uploaded, and its signature is valid.")
}
