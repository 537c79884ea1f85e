package membership

import (
	"slices"
	"time"

	"posthouse/appliance/data/replicas"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

// This file decides who sends the external mail that a gateway had accepted when it was failed over, so that only one does.

var failedOverUsers = domain.Select(func(u *domain.User) bool { return u.OwnNode() != u.Home })

// MayHaveGivenUp reports whether a reachable office may have treated this gateway as lost, because it was failed over.
// That office has then sent its mail through another gateway, and otherwise it can offer the mail again. The users may
// have moved back before that office reconnects, so a recent failover counts during a connection's first minute.
func (ps *Peers) MayHaveGivenUp(origin mesh.NodeID) bool {
	if !ps.IsDestinationOnline(transport.Destination{Scope: transport.ScopeNode, Node: origin}) {
		return false
	}
	m, _ := ps.View.Load().Member(origin)
	at := ps.failedOverAt.Load()
	return ps.isFailedOver() || at != nil && time.Since(*at) < gatewayLostAfter && time.Since(m.Since) < time.Minute
}

// isFailedOver reports whether one of this office's users works at another office after a failover.
func (ps *Peers) isFailedOver() bool {
	return slices.ContainsFunc(ps.cl.state.Selected(failedOverUsers), func(u *domain.User) bool { return u.OwnNode() == ps.cl.id() })
}

// noteFailovers records what a new view shows about the failovers of this office and of others.
func (ps *Peers) noteFailovers(old, now *mesh.View) {
	if ps.isFailedOver() {
		ps.failedOverAt.Store(new(time.Now()))
	}
	for _, m := range now.Members {
		was, _ := old.Member(m.ID)
		_, hasReturned := ps.returned.Load(m.ID)
		switch {
		case !replicas.IsLost(ps.cl.state, m.ID):
			ps.returned.Delete(m.ID)
		case m.State == mesh.Serving && (hasReturned || was.State != mesh.Serving):
			ps.returned.Store(m.ID, ps.cl.state.LastChange(domain.Moves))
		}
	}
}

// isGivenUp reports whether an administrator has failed an office over since it was last connected. The master removes
// the mark of an earlier failover only after up to a minute, in which the office may accept mail and lose its line again.
func (ps *Peers) isGivenUp(id mesh.NodeID) bool {
	lastMove, hasReturned := ps.returned.Load(id)
	isEarlier := hasReturned && lastMove == ps.cl.state.LastChange(domain.Moves)
	return replicas.IsLost(ps.cl.state, id) && !isEarlier
}
