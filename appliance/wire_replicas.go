package appliance

import (
	"context"

	"posthouse/appliance/data/replicator"
	"posthouse/appliance/data/takeover"
	"posthouse/mesh"
)

func newReplicas(n *Node) *replicator.Replicator {
	return replicator.New(replicator.Deps{State: n.state, Offices: offices{n}, Store: store{n}, Moves: n.mailboxes.Moves,
		IsRolledBack: func(id mesh.NodeID) bool { return n.rollback.IsRolledBack(id) },
		OnTakeover: func(ctx context.Context, m mesh.MailboxID, r *takeover.Record) error {
			return n.parts.tookOver(ctx, m, r)
		},
		Now: n.now, Log: n.logger("replicas")})
}
