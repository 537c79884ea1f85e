package appliance

import (
	"context"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/users/references"
	"posthouse/mailstore/rows"
)

func newReferences(n *Node) *references.Service {
	return references.New(references.Deps{State: n.state, Company: n.company(), Offices: offices{n},
		Parts: func() []Part { return n.parts }, Rows: func() *rows.Store { return n.rows }, CheckStarted: n.life.CheckStarted,
		IsForwardingBlocked: n.forwardingPolicy().Blocks, Log: n.logger("references")})
}

// listReferences is for the packages that are created before n.references.
func (n *Node) listReferences(ctx context.Context, q apitypes.ReferenceQuery) (apitypes.ReferenceList, error) {
	return n.references.List(ctx, q)
}
