package outage

import (
	"context"
	"maps"
	"sync"
	"time"

	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/users/portal"
	"posthouse/mesh"
	"posthouse/mesh/panics"
)

const (
	// surveyLifetime spares most clicks a round trip to every office.
	surveyLifetime = 15 * time.Second
	// maxQueued bounds what one office can add to the count.
	maxQueued = 1_000_000
)

// statusCall asks an office what it has for a mailbox. The timeout is short because a page waits.
var statusCall = peer.Call[statusRequest, status]{Path: "/offices/outage/status", From: peer.Candidates, MaxBytes: 1 << 10,
	Timeout: 3 * time.Second}

type statusRequest struct {
	Mailbox mesh.MailboxID `json:"mailbox"`
}

type status struct {
	HasReplica bool          `json:"has_replica"`
	Age        time.Duration `json:"age_ns"`
	// Queued is the number of messages in the office's queue, or -1 if it could not count them.
	Queued int `json:"queued"`
}

func (s *Service) serveStatus(ctx context.Context, _ peer.Caller, q statusRequest) (status, error) {
	if err := s.h.Lifecycle.CheckStarted(); err != nil {
		return status{}, err
	}
	result := status{Queued: -1}
	result.Age, result.HasReplica = s.d.Replicas.ReadableAge(q.Mailbox)
	if b := s.readBacklog(ctx); b.isComplete {
		result.Queued = b.counts[q.Mailbox]
	}
	return result, nil
}

// survey is what the offices other than the home have for one mailbox.
type survey struct {
	holder    mesh.NodeID // has the most current replica; 0 if no office has one
	queued    int
	isPartial bool // queued lacks an office
	at        time.Time
}

func (v survey) isExpired() bool { return time.Since(v.at) >= surveyLifetime }

// survey returns a recent survey for a user.
func (s *Service) survey(ctx context.Context, who portal.User) survey {
	s.mu.Lock()
	result := s.surveys[who.Mailbox]
	s.mu.Unlock()
	if !result.isExpired() {
		return result
	}
	result = s.askOffices(context.WithoutCancel(ctx), who) // other requests use the result too
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.surveys, func(_ mesh.MailboxID, v survey) bool { return v.isExpired() })
	s.surveys[who.Mailbox] = result
	return result
}

// askOffices asks all offices, because the placement does not name the holder while replicas move to another office.
func (s *Service) askOffices(ctx context.Context, who portal.User) (result survey) {
	state := s.h.Company.State()
	offices := state.Members()
	statuses := make([]status, len(offices))
	var calls sync.WaitGroup
	for i, office := range offices {
		if office.ID == who.Home {
			continue
		}
		calls.Go(func() {
			err := panics.Catch(s.h.Log, "outage survey", func() (err error) {
				statuses[i], err = statusCall.Local(s.serveStatus).Do(ctx, s.h.Offices, office.ID, statusRequest{who.Mailbox})
				return err
			})
			if err != nil {
				statuses[i].Queued = -1
			}
		})
	}
	calls.Wait()
	var bestAge time.Duration
	for i, status := range statuses {
		result.isPartial = result.isPartial || status.Queued < 0
		result.queued += min(max(status.Queued, 0), maxQueued)
		// A stolen branch-only office must not attract the user's requests.
		isHolder := status.HasReplica && placement.CanKeepCopies(state, offices[i])
		if isHolder && (result.holder == 0 || status.Age < bestAge) {
			result.holder = offices[i].ID
			bestAge = status.Age
		}
	}
	result.at = time.Now()
	return result
}
