package confirm

import (
	"context"
	"fmt"
	"strings"

	"posthouse/appliance/core/apitypes"
)

// Promote returns the confirmation for api.Promote. It warns that the unreachable voting offices may
// still be running. The administrator must type their names to acknowledge the warning.
func (qs *Builder) Promote(ctx context.Context, r apitypes.PromoteRequest) (apitypes.Confirmation, error) {
	if !r.Confirm { // it only says what may be lost
		return apitypes.Confirmation{}, nil
	}
	r.Confirm = false
	would, err := qs.d.PromoteToMaster(ctx, r)
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	self, away, now := qs.h.Offices.Name(), qs.d.UnreachableVoters(), qs.h.Company.Now()
	q := apitypes.Confirmation{Text: "The other offices will accept " + self + " as the master office.", Lines: would.PossibleLosses,
		ActionLabel: "Promote " + self + " to master", SuccessMessage: self + " is now the master office."}
	if len(away) == 0 {
		return q, nil
	}
	var names, since []string
	for _, m := range away {
		names = append(names, m.Name)
		since = append(since, fmt.Sprintf("No connection to %s since %s.", m.Name, apitypes.FormatTime(m.Since, now)))
	}
	is := "Is"
	if len(away) > 1 {
		is = "Are"
	}
	q.Text = is + " " + apitypes.FormatList(names) + " permanently lost? If only the connection is down, users there are still working. " +
		"In that case, cancel and have the connection repaired."
	q.Lines, q.RequiredInput = append(since, would.PossibleLosses...), strings.Join(names, " ")
	return q, nil
}
