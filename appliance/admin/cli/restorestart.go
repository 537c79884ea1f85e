package cli

import (
	"context"
	"errors"
	"fmt"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// beginRestore starts a restore. A backup that cannot be verified needs an answer on a terminal, or r.AcceptsUnverified.
// --yes is not enough, because scripts pass it without knowing the question.
func (a *app) beginRestore(ctx context.Context, n *api.Client, r apitypes.RestoreRequest) (apitypes.RestoreState, error) {
	begun, err := api.Restore.Call(ctx, n, r)
	doubt, ok := errors.AsType[*apitypes.Error](err)
	if !ok || !apitypes.IsUnverifiedBackup(doubt) {
		return begun, err
	}
	if !isTerminal(a.In) {
		return begun, apitypes.Errorf(doubt.Kind, doubt.Code, "%s", doubt.Text).
			WithNext("%s To continue, add --accept-unverified.", doubt.NextStep)
	}

	fmt.Fprintln(a.Err, multiline(doubt.Text+"\n"+doubt.NextStep))
	if err := a.confirmOrSuggest("Restore this backup although it could not be verified? (yes/no)", "yes", "--accept-unverified"); err != nil {
		return begun, err
	}
	r.AcceptsUnverified = true
	return api.Restore.Call(ctx, n, r)
}

// checkFromOffice refuses the flags that contradict --from-office.
func checkFromOffice(r apitypes.RestoreRequest, declines bool) error {
	switch {
	case r.User != "" || r.Missing || declines:
		return &ExitError{exUsage, errors.New("--from-office cannot be combined with --user, --missing or --decline")}
	case r.From != "" && !apitypes.IsBucketURL(r.From):
		return &ExitError{exUsage, errors.New("--from-office can be combined with a bucket in --from, but not with a folder")}
	case r.From != "" && r.IsEarlier():
		return &ExitError{exUsage, errors.New("the newest changes do not fit an earlier backup; with --as-of or --before, omit --from-office")}
	}
	return nil
}
