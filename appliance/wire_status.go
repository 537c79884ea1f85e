package appliance

import (
	"context"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/monitor/alerts"
	"posthouse/appliance/monitor/status"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
	"posthouse/transport"
)

// newStatus makes what tells people how this office and the company are: see package status.
func newStatus(n *Node) *status.Monitor {
	return status.New(n.company(), offices{n}, store{n}, status.Deps{
		Host: n.cfg.Host, StartTime: n.life.Began, NodeStatus: n.self, Alerts: n.alerts, NextChange: n.life.Changes.Wait, Log: n.logger("status"),
		SetupPage:             func() (page, code string) { return n.setup.page(), n.setup.Access.Code },
		CollectOutboundAlerts: n.sending.Conditions,
		CollectAlerts: func(now time.Time, add func(alerts.Condition)) {
			for _, p := range n.parts {
				if p.Conditions != nil {
					p.Conditions(now, add)
				}
			}
		},
		NotifyPostmaster: func(ctx context.Context, subject, text string) (transport.MessageID, error) {
			return letter(ctx, n, "", subject, text)
		},
		DeliveryStatus: func(id transport.MessageID, to []domain.Recipient) ([]apitypes.RecipientDelivery, error) {
			return n.history.DeliveryStatus(historyDeps(n), id, to)
		},
	})
}

// self is what this node says of itself, with Health while it does not take mail yet.
func (n *Node) self() apitypes.Status {
	s := apitypes.Status{Node: n.cfg.Name, Host: n.cfg.Host, State: string(*n.peers.Phase.Load()), Version: n.version,
		AsOf: n.company().Now(), UptimeSeconds: int64(time.Since(n.life.Began).Seconds()), JoinProgress: n.members.JoinProgress()}
	s.JoiningCompany = n.switchover.Plan().Company
	if ds := n.state.LocalDomains(); len(ds) > 0 {
		s.Domain = ds[0].Name
	} else {
		s.Domain = n.record.Get().Domain
	}
	if err := n.life.CheckReady(); err != nil {
		s.Health = apitypes.Health{Level: alerts.SeverityCritical.String(), Summary: sentence(err.Error())}
		return s
	}
	s.Code = identity.KeyCode(n.key.Hash())
	n.storage.showStore()
	disk := n.journal.Disk()
	s.StoreBytes, s.StoreLiveBytes = disk.Bytes, disk.Live
	return s
}

// RefreshMesh implements status.Offices: it updates and returns the state of this office's
// connections to the other offices and of the master election.
func (o offices) RefreshMesh(now time.Time) status.MeshSnapshot {
	n := o.n
	n.peers.RefreshView()
	m := status.MeshSnapshot{Links: n.link.Peers(), IsRejected: n.peers.IsRejected(), ReachableCandidate: n.elections.ReachableCandidate(),
		IsUnreadable: n.elections.DataError() != nil}
	m.HubCondition, m.Spokes = n.reachability.Hub(now)
	m.OutdatedCondition, _ = n.members.Behind(now)
	if e := n.elections.Election(); e != nil {
		es := e.State()
		es.Damaged = n.rollback.ReportableDamage(es.Damaged)
		if m.Election = &es; es.Stopped != "" {
			m.FrozenCondition = n.elections.Frozen(es.Stopped, now)
		}
	}
	return m
}
