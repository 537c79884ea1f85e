package appliance

import (
	"context"
	"slices"
	"sync"

	"posthouse/appliance/cluster/maintenance"
	"posthouse/appliance/cluster/reachability"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

// errMaintenance is the reply to mail from the Internet at an office in maintenance.
var errMaintenance = transport.Faultf(451, "4.3.2", "This server is in maintenance, try another MX or try again later")

func maintenancePart(n *Node) Part {
	return maintenance.New(maintenance.Deps{Company: n.company(), Offices: offices{n}, CheckStarted: n.life.CheckStarted,
		Queue:          func() maintenance.Queue { return n.queue },
		Replicas:       n.replicas.Outgoing,
		TransferMaster: func(ctx context.Context, to mesh.NodeID) error { return n.elections.Election().TransferTo(ctx, to) },
		IsReachableMX: func(x *domain.Node) bool {
			result, _ := n.reachability.Of(x.ID)
			return x.MX && result.Mail != reachability.Unreachable
		},
		Log: n.logger("maintenance")}).Part()
}

// CurrentView returns a snapshot of the offices in the mesh and the status of each. Unlike View, it
// first refreshes the snapshot with every configuration change that this node has applied.
func (o offices) CurrentView() *mesh.View {
	o.n.peers.RefreshView()
	return o.View()
}

// relieveGateways ends the gateway role of the offices in maintenance, unless no other office can send.
func relieveGateways(members []mesh.Member) {
	canSend := func(m mesh.Member) bool { return m.Gateway && !m.Maintenance && !m.Offline && m.State == mesh.Serving }
	if !slices.ContainsFunc(members, canSend) {
		return
	}
	for i := range members {
		members[i].Gateway = members[i].Gateway && !members[i].Maintenance
	}
}

// IsRelieved reports whether this office is in maintenance and leaves external mail to the others.
func (ps *peers) IsRelieved() bool {
	self, _ := ps.View.Load().Member(ps.n.id)
	return self.IsRelieved()
}

// gatewayCarrier offers external mail to a gateway, and ends its stream when an office is relieved of that
// role. Otherwise a steady flow of mail would keep the stream open, and the office would defer all of it.
type gatewayCarrier struct{ n *Node }

// Carry implements transport.Carrier: it passes external mail to a gateway, an office that delivers
// to the Internet. If any gateway gives up that role for maintenance during the call, Carry stops
// taking messages from src.
func (c gatewayCarrier) Carry(ctx context.Context, d transport.Destination, src transport.Source) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	pull, end := context.WithCancel(ctx)
	defer end()
	before := c.n.peers.View.Load()
	isNewlyRelieved := func(m mesh.Member) bool {
		was, _ := before.Member(m.ID)
		return m.IsRelieved() && was.Gateway
	}
	wg.Go(func() {
		for {
			changed := c.n.life.Changes.Wait()
			if slices.ContainsFunc(c.n.peers.View.Load().Members, isNewlyRelieved) {
				end()
			}
			select {
			case <-changed:
			case <-pull.Done():
				return
			}
		}
	})
	return c.n.relay.Carry(ctx, d, endingSource{src, pull})
}
