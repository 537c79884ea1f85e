package migration

import (
	"context"
	"fmt"

	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/imapfetch"
)

// checkDecidable returns an error unless an import waits for a decision about deletions.
func checkDecidable(address string, state apitypes.ImportState) error {
	switch {
	case state.Running:
		return apitypes.Errorf(apitypes.Conflict, "import.running", "An import for %s is already running.", address)
	case state.PendingDeletions == 0:
		return apitypes.Errorf(apitypes.Conflict, "import.deletions", "The import for %s has no deletions that await a decision.", address)
	}
	return nil
}

// confirmDeletions returns the confirmation for api.DecideImportDeletions.
func (o *Importer) confirmDeletions(ctx context.Context, r apitypes.ImportDeletionsDecision) (apitypes.Confirmation, error) {
	state, err := o.status(ctx, apitypes.ImportRequest{User: r.User})
	if err == nil {
		err = checkDecidable(r.User, state)
	}
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	c := apitypes.Confirmf("Items deleted on the old server for %s: %d.", state.User, state.PendingDeletions)
	if !r.Apply {
		return c.WithAction("Keep the items").WithLine("The items are kept, and later imports will not ask about them again."), nil
	}
	return c.WithAction("Delete the items").WithLine("Messages are moved to the folder “%s”.", imapfetch.DeletedFolder).
		WithLine("Events, tasks and contacts can be restored for 30 days."), nil
}

// decideDeletions implements api.DecideImportDeletions at the user's home. The decision holds for one run, so that it cannot
// extend to what is deleted days later; if that run fails, the next one asks again.
func (r *runner) decideDeletions(ctx context.Context, q apitypes.ImportDeletionsDecision) error {
	u, err := r.localUser(q.User)
	if err != nil {
		return err
	}
	state, _, err := r.state(u)
	if err == nil {
		err = checkDecidable(u.Address, state)
	}
	if err != nil {
		return err
	}
	j, text := newNightlyJob(r.d.settings(), u), fmt.Sprintf("Kept the imported items that %s had deleted on the old server", u.Address)
	if j.deletions = imapfetch.KeepDeletions; q.Apply {
		j.deletions, text = imapfetch.ApplyDeletions, fmt.Sprintf("Deleted the imported items that %s had deleted on the old server", u.Address)
	}
	if err := r.enqueue(ctx, j); err != nil {
		return err
	}
	return r.d.Company.RecordAudit(ctx, text)
}
