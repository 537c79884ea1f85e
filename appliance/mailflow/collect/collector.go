package collect

import (
	"context"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/task"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// standbyInterval is how often a candidate checks whether it must collect in the master's place.
const standbyInterval = time.Minute

// collector returns the office that fetches the mail, or 0. That is the master, unless its disk is full and another
// candidate can do it. It does no harm if two offices briefly disagree.
func (s *Service) collector() mesh.NodeID {
	master, hasMaster := s.state.Node(s.h.Offices.Master())
	if !hasMaster {
		return 0
	}
	if s.canCollect(master) {
		return master.ID
	}

	for _, x := range s.state.Members() {
		if x.Candidate() && s.canCollect(x) && s.h.Offices.IsOnline(x.ID) {
			return x.ID
		}
	}
	return master.ID // its runs report the disk
}

func (s *Service) canCollect(x *domain.Node) bool {
	return s.d.IsDiskFull == nil || !s.d.IsDiskFull(x.ID)
}

func (s *Service) isCollector() bool { return s.collector() == s.h.Offices.Self() }

// standBy returns how long a worker waits at an office that does not collect.
func (s *Service) standBy() time.Duration {
	if len(accountsKey.Get(s.state)) == 0 || !s.h.Offices.IsCandidate(s.h.Offices.Self()) {
		return task.UntilWoken
	}
	return standbyInterval
}

func (s *Service) becomeMaster(context.Context) (time.Duration, error) {
	s.wakeWorkers()
	return task.UntilWoken, nil
}

// runsCall returns the collector's last runs, by the mailbox's name. It first starts a run of the named mailbox, if any.
var runsCall = peer.Call[apitypes.CollectedMailboxRef, map[string]*apitypes.CollectRun]{Path: "/offices/collect/runs",
	From: peer.Candidates, MaxBytes: 1 << 20, Timeout: statusTimeout}

func (s *Service) serveRuns(_ context.Context, _ peer.Caller, ref apitypes.CollectedMailboxRef) (map[string]*apitypes.CollectRun, error) {
	runs := map[string]*apitypes.CollectRun{}
	for _, a := range accountsKey.Get(s.state) {
		runs[a.Name] = s.lastRun(a)
		if a.Name == ref.Name {
			s.requestRun(a)
		}
	}
	return runs, nil
}

// addLastRuns completes the mailboxes at an office that does not collect. It adds nothing if the collector does not respond.
func (s *Service) addLastRuns(ctx context.Context, all []apitypes.CollectedMailbox) {
	collector := s.collector()
	if collector == s.h.Offices.Master() || collector == s.h.Offices.Self() {
		return
	}

	runs, _ := runsCall.Do(ctx, s.h.Offices, collector, apitypes.CollectedMailboxRef{})
	for i := range all {
		all[i].LastRun = runs[all[i].Name]
	}
}
