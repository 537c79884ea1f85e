package election

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"posthouse/mesh"
)

// quietLimit is the longest that the master sends nothing to a non-voter. By default it equals the longest pause between
// Raft's periodic appends, so an idle non-voter needs almost no heartbeats.
func (c Config) quietLimit() time.Duration { return c.Heartbeat * 2 / 3 }

// nonVoterGrace is how long after the last contact a non-voter still reports its master. It leaves a late packet as much
// time beyond quietLimit as a voter's timeout does beyond the pause between heartbeats.
func (c Config) nonVoterGrace() time.Duration { return c.Heartbeat * 3 / 2 }

// sparseHeartbeats is Raft's transport without the heartbeats that non-voters do not need. Raft sends them to every
// member at the voters' rate, in addition to the periodic appends, which also prove that the master is alive.
// Heartbeats are only delayed; no reply is made up.
type sparseHeartbeats struct {
	*guarded
	l *raftInstance

	mu        sync.Mutex                   // guards followers
	followers map[raft.ServerID]lastAppend // the members that replied to the latest poll
}

// lastAppend describes the latest request that a follower accepted.
type lastAppend struct {
	term uint64
	sent time.Time
}

// setResponding records whether a member replied to a poll. One that did not gets every heartbeat.
func (s *sparseHeartbeats) setResponding(node mesh.NodeID, isResponding bool) {
	id := raft.ServerID(node.String())
	s.mu.Lock()
	defer s.mu.Unlock()
	if !isResponding {
		delete(s.followers, id)
	} else if _, ok := s.followers[id]; !ok {
		s.followers[id] = lastAppend{}
	}
}

// record notes a completed request. A rejected one does not count as contact at the follower.
func (s *sparseHeartbeats) record(id raft.ServerID, a *raft.AppendEntriesRequest, r *raft.AppendEntriesResponse, sent time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if last, ok := s.followers[id]; ok && r.Success && sent.After(last.sent) {
		s.followers[id] = lastAppend{a.Term, sent}
	}
}

// untilDue returns how long a heartbeat can wait. It counts from when the last request was sent, so that a long round
// trip does not add to the follower's silence.
func (s *sparseHeartbeats) untilDue(id raft.ServerID, term uint64) time.Duration {
	s.mu.Lock()
	last := s.followers[id]
	s.mu.Unlock()
	if last.term != term {
		return 0
	}
	if !s.l.isNonVoter(id) {
		return 0
	}
	isPair := len(s.l.raft.GetConfiguration().Configuration().Servers) < 3
	if isPair && !slices.ContainsFunc(s.l.e.d.Members(), func(m Member) bool { return m.IsMetered }) {
		return 0
	}
	return time.Until(last.sent.Add(s.l.e.cfg.quietLimit()))
}

func (l *raftInstance) isNonVoter(id raft.ServerID) bool {
	servers := l.raft.GetConfiguration().Configuration().Servers
	return slices.ContainsFunc(servers, func(x raft.Server) bool { return x.ID == id && x.Suffrage == raft.Nonvoter })
}

// AppendEntries implements raft.Transport.
func (s *sparseHeartbeats) AppendEntries(id raft.ServerID, at raft.ServerAddress, a *raft.AppendEntriesRequest,
	r *raft.AppendEntriesResponse) error {
	// Raft sends heartbeats from a goroutine of their own, so a delay holds up no entry.
	if isHeartbeat := a.PrevLogEntry == 0 && len(a.Entries) == 0 && a.LeaderCommitIndex == 0; isHeartbeat {
		for wait := s.untilDue(id, a.Term); wait > 0; wait = s.untilDue(id, a.Term) {
			select {
			case <-time.After(wait):
			case <-s.l.streams.closed:
				return errStopped
			}
			if !s.l.leads() || s.l.raft.CurrentTerm() != a.Term {
				return ErrNotMaster
			}
		}
	}
	sent := time.Now()
	err := s.guarded.AppendEntries(id, at, a, r)
	if err == nil {
		s.record(id, a, r, sent)
	}
	return err
}

// AppendEntriesPipeline implements raft.Transport.
func (s *sparseHeartbeats) AppendEntriesPipeline(id raft.ServerID, at raft.ServerAddress) (raft.AppendPipeline, error) {
	inner, err := s.guarded.AppendEntriesPipeline(id, at)
	if err != nil {
		return nil, err
	}
	p := &recordedPipeline{AppendPipeline: inner, replies: make(chan raft.AppendFuture), closed: make(chan struct{})}
	p.wg.Go(func() {
		for {
			select {
			case f := <-inner.Consumer():
				s.record(id, f.Request(), f.Response(), f.Start())
				select {
				case p.replies <- f:
				case <-p.closed:
					return
				}
			case <-p.closed:
				return
			}
		}
	})
	return p, nil
}

// recordedPipeline passes a pipeline's replies on to Raft after they have been recorded.
type recordedPipeline struct {
	raft.AppendPipeline
	replies chan raft.AppendFuture
	closed  chan struct{}
	wg      sync.WaitGroup
}

// Consumer implements raft.AppendPipeline.
func (p *recordedPipeline) Consumer() <-chan raft.AppendFuture { return p.replies }

// Close implements raft.AppendPipeline. Raft calls it once.
func (p *recordedPipeline) Close() error {
	close(p.closed)
	p.wg.Wait()
	return p.AppendPipeline.Close()
}
