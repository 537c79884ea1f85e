package appliance

import (
	"context"
	"strings"
	"sync"

	"posthouse/appliance/cluster/reachability"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/replicas/failover"
	"posthouse/appliance/monitor/status"
	"posthouse/appliance/monitor/whatif"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

func newWhatIf(n *Node) *whatif.Service {
	client := sync.OnceValue(n.API) // the operations exist only after all parts do
	return whatif.New(n.host("whatif"), whatif.Deps{
		LocalUse:      n.localUse.Report,
		Reachability:  n.portTest,
		InternetState: n.internetMail.State,
		InternetProof: n.internetMail.Proof,
		LastMail:      n.internetMail.LastMail,
		OutageStart:   n.timeline.OutageStart,
		OutageURL:     n.autoconfig.OutageURL,
		WaitingMail:   n.waitingMail,
		Failover:      n.describeFailover,
		Status:        func(ctx context.Context) (apitypes.Status, error) { return n.status.Status(ctx) },
		Protection: func(ctx context.Context) (apitypes.Protection, error) {
			return api.Protection.Call(ctx, client())
		},
		AcceptNoCopy: func(ctx context.Context, r apitypes.RiskAcceptance) error {
			return api.AcceptRisk.Do(ctx, client(), r)
		},
	})
}

// portTest implements whatif.Deps.Reachability.
func (n *Node) portTest(office mesh.NodeID) whatif.PortTest {
	result, _ := n.reachability.Of(office) // without one, the port is untested
	test := whatif.PortTest{IsMeshPortOpen: result.Join == reachability.Reachable, IndirectPeers: result.IndirectPeers}
	switch result.Mail {
	case reachability.Reachable:
		test.SMTP = whatif.PortOpen
	case reachability.Unreachable:
		test.SMTP = whatif.PortClosed
	}
	return test
}

// describeFailover implements whatif.Deps.Failover.
func (n *Node) describeFailover(x *domain.Node) whatif.Failover {
	to, steps := n.failover.DescribeClientSteps(x)
	return whatif.Failover{
		To:          to,
		Delay:       failover.AutomaticDelay(n.state, x.ID),
		IsBeside:    n.failover.IsBesideReplicas(x.ID),
		ClientSteps: strings.Join(steps, " "),
	}
}

// waitingMail counts this office's queue and quarantine. The node must have started.
func (n *Node) waitingMail(ctx context.Context) (apitypes.WaitingMail, error) {
	queued, quarantined, err := n.queueCopies.CountProtected(ctx)
	if err != nil {
		return apitypes.WaitingMail{}, err
	}
	all, err := status.CountWaiting(n.queue)
	return apitypes.WaitingMail{
		Queued:      max(all.Queued-queued, 0),
		Quarantined: max(all.Quarantined-quarantined, 0),
		Protected:   queued + quarantined,
	}, err
}
