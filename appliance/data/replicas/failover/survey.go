package failover

import (
	"cmp"
	"context"
	"slices"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// survey holds what the reachable offices reported about their replicas at one time.
type survey struct {
	offices map[mesh.NodeID]*apitypes.OfficeReplicas
	stored  map[mesh.MailboxID][]replica // the most current first
	behind  []string                     // see apitypes.OfficeReplicas.Behind
}

func newSurvey() *survey {
	return &survey{offices: map[mesh.NodeID]*apitypes.OfficeReplicas{}, stored: map[mesh.MailboxID][]replica{}}
}

// replica is a replica and the office that stores it.
type replica struct {
	apitypes.StoredReplica
	office *domain.Node
}

// describeOffice implements api.OfficeReplicas.
func (s *Service) describeOffice(ctx context.Context) (o apitypes.OfficeReplicas, err error) {
	if err := s.Lifecycle.CheckStarted(); err != nil {
		return o, err
	}
	for _, r := range s.Replicator.Outgoing() {
		o.Outgoing = append(o.Outgoing, apitypes.OutgoingReplica{Mailbox: r.Mailbox, State: string(r.State), IsComplete: r.IsComplete,
			IsDamaged: r.IsDamaged, Lag: r.Lag, SentBytes: r.SentBytes, TotalBytes: r.TotalBytes, Error: r.Error})
	}
	for _, r := range s.Replicator.Stored() {
		o.Stored = append(o.Stored, apitypes.StoredReplica{Mailbox: r.Mailbox, IsComplete: r.IsComplete, IsDiverged: r.IsDiverged,
			Age: r.Age, Bytes: r.Bytes})
	}
	// A drill stores its result before it clears its progress, so this order never misses both.
	s.mu.Lock()
	o.DrillProgress = s.progress
	s.mu.Unlock()
	o.Drill = s.reportOf(s.Offices.Self()).Drill
	if self, _ := s.Company.State().Node(s.Offices.Self()); self != nil && self.Candidate() {
		o.Behind = s.officesBehind()
	}
	waiting, err := s.WaitingMail(ctx)
	if err != nil {
		return o, err
	}
	o.Waiting = &waiting
	o.MailBytes, o.FreeBytes, err = s.DiskUsage(ctx)
	o.FirstCopy = s.Replicator.FirstCopy(o.MailBytes)
	return o, err
}

// survey asks every reachable office about its replicas. A branch-only office surveys only itself.
func (s *Service) survey(ctx context.Context) (*survey, error) {
	state := s.Company.State()
	v := newSurvey()
	_, err := api.CallAll(ctx, s.Offices, api.OfficeTimeout, api.OfficeReplicas.Call, s.describeOffice,
		func(name string, o apitypes.OfficeReplicas) {
			if x, ok := state.NodeByName(name); ok {
				v.add(x, &o)
			}
		})
	return v, err
}

// add records an office's response. A branch-only office stores no replicas, so any that it claims are
// ignored: its machine may be stolen, and a failover would send it other users' mail.
func (v *survey) add(x *domain.Node, o *apitypes.OfficeReplicas) {
	v.offices[x.ID] = o
	if !x.Candidate() {
		return
	}
	v.behind = append(v.behind, o.Behind...)
	for _, r := range o.Stored {
		all := append(v.stored[r.Mailbox], replica{r, x})
		slices.SortFunc(all, func(a, b replica) int {
			return cmp.Or(cmp.Compare(a.Age, b.Age), cmp.Compare(a.office.Name, b.office.Name))
		})
		v.stored[r.Mailbox] = all
	}
}

// complete returns the replicas of a user's mailbox that a failover can use, the most current first.
func (v *survey) complete(u *domain.User) []replica {
	return slices.DeleteFunc(slices.Clone(v.stored[u.Mailbox]), func(r replica) bool { return !r.IsComplete || r.office.ID == u.Home })
}

// diverged returns the complete replicas that a user's mailbox no longer continues.
func (v *survey) diverged(u *domain.User) []replica {
	return slices.DeleteFunc(v.complete(u), func(r replica) bool { return !r.IsDiverged })
}

// storedBytes returns the size of the given users' replicas at an office, or at all offices if it is 0.
func (v *survey) storedBytes(users []*domain.User, office mesh.NodeID) (bytes int64) {
	for _, u := range users {
		for _, r := range v.stored[u.Mailbox] {
			if office == 0 || r.office.ID == office {
				bytes += r.Bytes
			}
		}
	}
	return bytes
}
