package maintenance

import (
	"context"
	"slices"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/task"
	"posthouse/appliance/data/replicas"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/queue"
	"posthouse/transport/route"
)

const (
	// stepInterval is the time between steps of the handover. They repeat throughout the maintenance,
	// because the office can win an election, and a gateway that was down can return.
	stepInterval = 2 * time.Second
	// transferTimeout covers polling all offices and one election.
	transferTimeout = 30 * time.Second
	// recentLag is the lag up to which a replica counts as current. Users keep working during the
	// handover, so the replicas of a busy office may never all be without lag at once.
	recentLag = 3 * time.Second
)

// handOver performs this office's share of every handover. It is idle while no office is in maintenance.
func (s *Service) handOver(ctx context.Context) (time.Duration, error) {
	v := s.d.CurrentView()
	if self, _ := v.Member(v.Self); !self.Maintenance {
		s.began.Store(nil)
	}
	if !slices.ContainsFunc(v.Members, func(m mesh.Member) bool { return m.Maintenance }) {
		return task.UntilWoken, nil
	}
	s.step(ctx, v)
	return stepInterval, nil
}

func (s *Service) step(ctx context.Context, v *mesh.View) {
	self, _ := v.Member(v.Self)
	if self.Maintenance && v.Master == v.Self {
		s.transferMaster(ctx, v)
	}
	q := s.h.Store.Queue()
	rows, err := q.List()
	if err != nil {
		s.h.Log.Warn("cannot read the queue for a handover", "err", err)
		return
	}
	isFirst := self.Maintenance && s.began.Load() == nil
	hasExternal := false
	for _, r := range rows {
		switch gateway, _ := v.Member(r.Key.Node); {
		case r.Messages == 0:
		case r.Key.Scope == transport.ScopeOutside:
			hasExternal = true
		case r.Key.Scope == transport.ScopeGateway && gateway.IsRelieved() && gateway.State == mesh.Serving:
			q.Room(r.Key) // ask now for the outcomes, and for the mail that it gives back
		case isFirst:
			q.Room(r.Key)
		}
	}
	if hasExternal && self.IsRelieved() {
		q.Reroute() // the queue may have accepted a message just as the routes changed
	}
	if isFirst {
		s.began.Store(new(time.Now()))
	}
}

func (s *Service) transferMaster(ctx context.Context, v *mesh.View) {
	all := successors(v, s.h.Company.State().Members(), v.Self)
	for _, m := range all {
		limited, cancel := context.WithTimeout(ctx, transferTimeout)
		err := s.d.TransferMaster(limited, m.ID)
		cancel()
		if err == nil || ctx.Err() != nil {
			return
		}
		s.h.Log.Info("could not transfer the master role", "to", m.Name, "err", err)
	}
}

// successors returns the available master candidates other than office, best first: those that can
// send to the Internet, then by priority.
func successors(v *mesh.View, members []*domain.Node, office mesh.NodeID) []mesh.Member {
	members = slices.Clone(members)
	slices.SortStableFunc(members, func(a, b *domain.Node) int { return b.Priority - a.Priority })
	var online, offline []mesh.Member
	for _, x := range members {
		switch m, _ := v.Member(x.ID); {
		case x.ID == office || !x.Candidate() || !isAvailable(m):
		case m.Offline:
			offline = append(offline, m)
		default:
			online = append(online, m)
		}
	}
	return append(online, offline...)
}

// officeHandover implements api.OfficeHandover.
func (s *Service) officeHandover(_ context.Context, name string) (apitypes.OfficeHandover, error) {
	if err := s.h.Lifecycle.CheckStarted(); err != nil {
		return apitypes.OfficeHandover{}, err
	}
	x, err := s.h.Company.NodeByName(name)
	if err != nil {
		return apitypes.OfficeHandover{}, err
	}
	v, began := s.d.CurrentView(), s.began.Load()
	if m, _ := v.Member(x.ID); !m.Maintenance || x.ID == v.Self && began == nil {
		return apitypes.OfficeHandover{}, nil
	}
	rows, err := s.h.Store.Queue().List()
	if err != nil {
		return apitypes.OfficeHandover{}, err
	}
	h := apitypes.OfficeHandover{IsKnown: true}
	if x.ID == v.Self {
		countQueue(&h, v, rows)
		countReplicas(&h, v, s.d.Replicas(), time.Since(*began))
		return h, nil
	}
	for _, r := range rows {
		if r.Key == (transport.Destination{Scope: transport.ScopeGateway, Node: x.ID}) {
			h.AwaitingOutcome = r.Messages
		}
	}
	return h, nil
}

// countQueue adds the queue of the office in maintenance to h.
func countQueue(h *apitypes.OfficeHandover, v *mesh.View, rows []queue.DestRow) {
	self, _ := v.Member(v.Self)
	hasGateway := route.Sender(v) != 0
	for _, r := range rows {
		h.Held += r.Held + r.Undeliverable
		isTrying := r.Active || r.Error == ""
		switch scope := r.Key.Scope; {
		case r.Messages == 0:
		case scope == transport.ScopeGateway && r.Key.Node != 0:
			h.AtGateway += r.Messages
		case scope == transport.ScopeGateway && hasGateway, scope == transport.ScopeOutside && (self.IsRelieved() || isTrying):
			h.Moving += r.Messages
		case scope == transport.ScopeGateway, scope == transport.ScopeOutside:
			h.External += r.Messages
		default:
			home := self
			if scope == transport.ScopeNode {
				home, _ = v.Member(r.Key.Node)
			}
			if home.State == mesh.Serving && isTrying {
				h.Moving += r.Messages
			} else if home.Name == "" { // revoked; the status shows such mail as held, too
				h.Held += r.Waiting
			} else {
				if h.Internal == nil {
					h.Internal = map[string]int{}
				}
				h.Internal[home.Name] += r.Messages
			}
		}
	}
}

// countReplicas adds the replicas of the office in maintenance to h. A replica is current only if it has
// every change from before the maintenance, which began elapsed ago.
func countReplicas(h *apitypes.OfficeHandover, v *mesh.View, all []replicas.Outgoing, elapsed time.Duration) {
	for _, r := range all {
		switch place, _ := v.Member(r.Office); {
		case r.State == replicas.Unplaced:
		case r.State == replicas.Replicating && r.Lag <= min(recentLag, elapsed):
		case r.State == replicas.NoRoom, r.State == replicas.Diverged, place.State != mesh.Serving:
			h.ReplicasStuck++
		default:
			h.ReplicasBehind++
		}
	}
}
