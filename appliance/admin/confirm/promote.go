package confirm

import (
	"context"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/diskstate"
)

// Promote returns the confirmation for api.Promote. It warns that the unreachable voting offices may
// still be running. The administrator must type their names to acknowledge the warning.
func (b *Builder) Promote(ctx context.Context, r apitypes.PromoteRequest) (apitypes.Confirmation, error) {
	if !r.Confirm { // such a request only reports what may be lost
		return apitypes.Confirmation{}, nil
	}
	r.Confirm = false
	would, err := b.d.PromoteToMaster(ctx, r)
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	self, away, now := b.h.Offices.Name(), b.d.UnreachableVoters(), b.h.Company.Now()
	q := apitypes.Confirmf("The other offices will accept %s as the master office.", self).
		WithAction("Promote %s to master", self).WithSuccess("%s is now the master office.", self)
	var names []string
	for _, m := range away {
		names = append(names, m.Name)
		q = q.WithLine("%s has been unreachable since %s.", m.Name, apitypes.FormatTime(m.Since, now))
	}
	if len(away) == 1 {
		q = q.WithText("Is %s permanently lost? If only the connection is down, users there are still working. "+
			"In that case, cancel and have the connection repaired.", names[0])
	} else if len(away) > 1 {
		q = q.WithText("Are %s permanently lost? If only the connection is down, users there are still working. "+
			"In that case, cancel and have the connection repaired.", apitypes.FormatList(names))
	}
	if diskstate.CanLock(b.h.Company.State(), b.h.Offices.Self()) {
		q = q.WithLine("%v", describeKeyOnDisk(self))
	}
	for _, advice := range b.d.PromotionAdvice() {
		q = q.WithLine("%v", advice)
	}
	q.Lines, q.RequiredInput = append(q.Lines, would.PossibleLosses...), strings.Join(names, " ")
	return q, nil
}
