package appliance

import (
	"context"
	"fmt"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/cluster/merge"
	"posthouse/appliance/core/apitypes"
)

func newMergeTarget(n *Node) *merge.Target {
	return merge.New(merge.Deps{Company: n.company(), Offices: offices{n}, NeedsCandidates: n.members.fewCandidates,
		CheckJoin: func(c join.Caller) *join.Verdict {
			_, refusal := n.checkJoin(c.Key, c.Request, c.Admin, c.From.Addr().Unmap())
			return refusal
		}})
}

// identifyCompany implements join.Server.Company. The company must be founded.
func (n *Node) identifyCompany() join.Company {
	return join.Company{ID: n.state.Lineages()[0].ID, Domain: n.state.LocalDomains()[0].Name}
}

// pointToMerge replaces the error for an unknown join request if word names a server that brings users.
func (n *Node) pointToMerge(ctx context.Context, word string, unknown error) error {
	found, err := n.merges.Find(ctx, word)
	if err != nil {
		return unknown
	}
	return &apitypes.Error{Kind: apitypes.Conflict, Code: "pending.merge",
		Text:     fmt.Sprintf("%s has requested to join the company and bring its existing users.", found.Name),
		NextStep: fmt.Sprintf("Review the list of users: posthouse merge show %s.", found.Name)}
}
