package membership

import (
	"context"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/placement"
	"posthouse/mesh/domain"
)

// checkMetered refuses a change that would leave a master candidate metered.
func (ms *Members) checkMetered(x *domain.Node, r apitypes.NodeChange) error {
	isMetered := placement.IsMetered(ms.cl.state, x)
	if r.Metered != nil {
		isMetered = *r.Metered
	}
	isCandidate := x.Candidate()
	if r.Candidate != nil {
		isCandidate = *r.Candidate
	}

	if isMetered && isCandidate {
		return apitypes.Errorf(apitypes.Conflict, "node.metered", "A master candidate cannot have a metered line.").
			WithNext("Make %s a branch-only office, or do not mark its line as metered.", x.Name)
	}
	return nil
}

// setMetered does nothing if isMetered is nil.
func (ms *Members) setMetered(ctx context.Context, x *domain.Node, isMetered *bool) error {
	key := placement.MeteredLine.For(x.ID.String())
	if isMetered == nil || key.Get(ms.cl.state) == *isMetered {
		return nil
	}
	return key.Set(ctx, ms.cl.Company, *isMetered)
}
