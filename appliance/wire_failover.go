package appliance

import (
	"context"

	"posthouse/appliance/data/failover"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// newFailover creates the administrator's side of replicas; see package failover.
func newFailover(n *Node) *failover.Service {
	return failover.New(failover.Deps{
		Company: n.company(), Offices: offices{n}, Replicator: n.replicas, CheckStarted: n.life.CheckStarted,
		Publisher: func() failover.Publisher { return n.publisher },
		DiskUsage: func(ctx context.Context) (mailBytes, freeBytes int64, err error) {
			sizes, err := n.mailboxes.sizesHere(ctx)
			for _, size := range sizes {
				mailBytes += size
			}
			if err == nil && !n.space.DiskFull.Load() {
				freeBytes, err = n.journal.View().Free()
			}
			return mailBytes, freeBytes, err
		},
		CanElect: func() bool {
			e := n.elections.Election()
			if e == nil {
				return false
			}
			s := e.State()
			return s.Master != 0 && s.Master != n.id && n.peers.IsReachable(s.Master) || s.Reached >= s.Needs
		},
		ConfirmPromotion: n.confirmations.Promote, Promote: n.elections.Promote,
		HasBackups:       func() bool { return n.backups.PublicKey() != "" },
		VerifyBackups:    n.backups.Verify,
		NotifyPostmaster: func(ctx context.Context, subject, text string) error { return tell(ctx, n, "", subject, text) },
		Log:              n.logger("failover"),
	})
}

// replicaChecks gives access to n.failover to the components that are created before it.
type replicaChecks struct{ n *Node }

// DescribeRevocation implements confirm.Replicas: it returns sentences that explain how revoking
// office x affects mailbox replicas.
func (r replicaChecks) DescribeRevocation(ctx context.Context, x *domain.Node) ([]string, error) {
	return r.n.failover.DescribeRevocation(ctx, x)
}

// DescribeReplicaLoss implements confirm.Replicas: it returns warnings about losing office x as a place
// to store mailbox replicas. Each explains what happens to one office's replicas.
func (r replicaChecks) DescribeReplicaLoss(x *domain.Node) []string {
	return r.n.failover.DescribeReplicaLoss(x)
}

// CheckRehome implements confirm.Replicas: it checks a plan to give the users of a revoked office
// (old) a new home office (to). It fails if a mailbox would start empty although it has a replica
// elsewhere. Otherwise it returns the number of users who have a replica at the new office.
func (r replicaChecks) CheckRehome(ctx context.Context, users []*domain.User, old *domain.Node, to mesh.NodeID) (int, error) {
	return r.n.failover.CheckRehome(ctx, users, old, to)
}
