package cli

import (
	"context"
	"errors"
	"fmt"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
)

// describeSuggestion returns a sentence about the office that the local network's DNS names, or "" if there is none.
func describeSuggestion(ctx context.Context, n *api.Client) string {
	s, err := api.SuggestJoin.Call(ctx, n)
	if err != nil || s.Target == "" { // the command's own result matters more than a failed hint
		return ""
	}
	return printable(fmt.Sprintf("The DNS of this network (%s) suggests %s. If that is your company's master, run: posthouse join %[2]s",
		s.Domain, s.Target))
}

// missingJoinTarget returns the error for a join command without a target.
func missingJoinTarget(ctx context.Context, n *api.Client) error {
	const text = "specify the master's host name or a join token; see posthouse join --help"
	if hint := describeSuggestion(ctx, n); hint != "" {
		return &ExitError{exUsage, fmt.Errorf("%s\n%s", text, hint)}
	}
	return &ExitError{exUsage, errors.New(text)}
}

// suggestIfFresh prints the suggestion at an office that has not been set up.
func (a *app) suggestIfFresh(ctx context.Context, n *api.Client, s apitypes.Status) {
	if !isStarted(s) || s.State != string(mesh.Fresh) {
		return
	}
	if hint := describeSuggestion(ctx, n); hint != "" {
		a.line(hint)
	}
}
