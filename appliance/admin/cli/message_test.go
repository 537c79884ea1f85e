package cli

import (
	"context"
	"strings"
	"testing"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

func TestRemovalNamesTheOfficesThatWereNotSearched(t *testing.T) {
	preview := api.PreviewRemoval.Handle(func(context.Context, apitypes.MessageSearch) (apitypes.RemovalPreview, error) {
		return apitypes.RemovalPreview{Unreachable: []string{"plzen"}}, nil
	})
	socket := serveAPI(t, api.Handler([]api.Route{preview}, nil))
	code, _, stderr := runLine(t, socket, "message remove --sender it@example.net --yes")
	if code == exOK || !strings.Contains(stderr, "No response from plzen") {
		t.Errorf("exit code %d: %s", code, stderr)
	}
}
